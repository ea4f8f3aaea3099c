//! `clone`, `vfork` and `execve`: what a child process or a new program needs from this one.

use crate::hook::frame::{Frame, Outcome};
use crate::hook::raw;
use crate::program::Program;
use crate::work::at_work;
use crate::{mounted, process, settings, standalone};
use daos_dfs::errno::{Errno, Result};
use std::sync::Arc;

/// A child that will run in this process's memory is told apart.
pub fn before_child(frame: &Frame) {
    let flags = match frame.call() {
        libc::SYS_vfork => libc::CLONE_VM as u64,
        // Programs ask with NULL whether the kernel has this call.
        libc::SYS_clone3 if frame.arguments[0] == 0 => return,
        // SAFETY: the caller's `struct clone_args`, flags first.
        libc::SYS_clone3 => unsafe { raw::pointer::<u64>(frame.arguments[0]).read() },
        _ => frame.arguments[0],
    };
    if flags & libc::CLONE_THREAD as u64 == 0 {
        mounted::refresh_sizes();
        // Not in a fork, which holds the locks of `malloc` by now.
        if flags & libc::CLONE_VM as u64 != 0 {
            process::lend();
        }
    }
}

/// `execve`, `execveat`: the new program gets the variables that bring it to us.
pub fn execute(frame: &mut Frame) -> Outcome {
    mounted::refresh_sizes();
    if settings::get().keep.is_empty() && settings::get().standalone.is_none() {
        return Outcome::Pass;
    }
    let mut prepared = None;
    let outcome = at_work(frame, |frame| {
        let program = Arc::new(prepare(frame)?);
        process::with(|process| process.next = Some(program.clone()));
        prepared = Some(program);
        Ok(Outcome::Pass)
    });
    // What follows may not come back. A borrower's parent must then find its thread as if nothing had been held, and frees the program.
    let Some(program) = prepared else { return outcome };
    let lists = [&program.arguments, &program.environment].map(|list| raw::address(list.as_ptr()));
    let (from, path, flags, is_copy) =
        (program.from, raw::address(program.path.as_ptr()), program.flags, program.is_copy);
    drop(program);
    frame.release_signals();
    // SAFETY: C strings, and arrays of them that end in NULL, which the state of the process keeps.
    let error = unsafe {
        match (from, flags) {
            (libc::AT_FDCWD, 0) => raw::call(libc::SYS_execve, [path, lists[0], lists[1], 0, 0, 0]),
            _ => raw::call(libc::SYS_execveat, [from as u64, path, lists[0], lists[1], flags, 0]),
        }
    };
    if is_copy {
        raw::close(from);
    }
    Outcome::Done(error)
}

fn prepare(frame: &Frame) -> Result<Program> {
    let [from, path, arguments, environment, flags] = match (frame.call(), frame.arguments) {
        (libc::SYS_execveat, [from, path, arguments, environment, flags, _]) => {
            [from, path, arguments, environment, flags]
        }
        (_, [path, arguments, environment, ..]) => [libc::AT_FDCWD as u64, path, arguments, environment, 0],
    };
    let path = standalone::path_at(path).ok_or(Errno(libc::EFAULT))?.to_owned();
    // SAFETY: what the call asks for.
    let mut program = unsafe { Program::new(from as i32, path, flags, arguments, environment) };
    program.keep_variables()?;
    if settings::get().standalone.is_some() {
        standalone::prepare_program(&mut program)?;
    }
    program.terminate_lists();
    Ok(program)
}
