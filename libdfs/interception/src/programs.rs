//! Other processes and programs: started from this one or in its place; and the end of this one.

use crate::calls::{Outcome, at_work};
use crate::hook::gate::Frame;
use crate::hook::raw;
use crate::{mounted, process, report, settings, standalone};
use daos_dfs::errno::{Errno, Result};
use std::ffi::{CStr, CString, c_char};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};

/// The first thread has ended, and libdaos goes with it.
static IS_ENDING: AtomicBool = AtomicBool::new(false);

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

/// Whether the process is ending.
pub fn is_ending() -> bool {
    IS_ENDING.load(Ordering::Relaxed)
}

/// The end of the process: what is mapped is written, connections are closed.
pub fn exit(frame: &mut Frame) {
    if !process::is_borrower() {
        frame.hold_signals();
        process::busy(|| {
            standalone::leave();
            report::summarise();
        });
        report::flush();
        process::busy(disconnect);
    }
}

fn disconnect() {
    IS_ENDING.store(true, Ordering::Relaxed);
    mounted::close_all();
    standalone::disconnect();
}

/// Does most of that at the end of a thread, when it is the first one: the thread's connections and the fabric library are gone
/// soon after. What the program still does then works, over new ones, but takes its time; so its buffers are written now.
struct FirstThread;

impl Drop for FirstThread {
    fn drop(&mut self) {
        if !is_first_thread_at_rest() {
            return;
        }
        flush_and_summarise();
        process::busy(|| {
            standalone::write_back_mappings();
            disconnect();
        });
    }
}

/// Says the summary of a program whose first thread never connects.
struct Summary;

impl Drop for Summary {
    fn drop(&mut self) {
        // Without a mount every call that is served is counted, so a wrapper such as timeout(1) has nothing to tell.
        if is_first_thread_at_rest() && (settings::get().standalone.is_none() || report::has_counts()) {
            flush_and_summarise();
        }
    }
}

fn is_first_thread_at_rest() -> bool {
    raw::numbers(libc::SYS_gettid, 0, 0, 0) == raw::process() && !process::is_busy()
}

fn flush_and_summarise() {
    // SAFETY: NULL is for all streams.
    unsafe { libc::fflush(std::ptr::null_mut()) };
    process::busy(report::summarise);
    report::flush();
}

/// Has the summary said before the program's exit handlers run, in which many close stderr. To be called by the first thread.
pub fn summarise_at_exit() {
    thread_local! {
        static SUMMARY: Summary = const { Summary };
    }
    SUMMARY.with(|_| ());
}

/// To be called when a thread has connected: what is registered last is dropped first.
pub fn watch_thread() {
    thread_local! {
        static FIRST_THREAD: FirstThread = const { FirstThread };
    }
    let _ = FIRST_THREAD.try_with(|_| ());
}

/// What a process is about to become, with the strings that the pointers lead to.
pub struct Program {
    /// The directory that `path` starts at, or the program itself.
    pub from: i32,
    /// The path.
    pub path: CString,
    /// `AT_*`
    pub flags: u64,
    /// `from` is a copy of a program of the container, which nothing else closes.
    pub is_copy: bool,
    /// The arguments, without the NULL behind them.
    pub arguments: Vec<Pointer>,
    environment: Vec<Pointer>,
    strings: Vec<CString>,
}

/// A C string of the caller or of a [`Program`].
#[derive(Clone, Copy)]
#[repr(transparent)]
pub struct Pointer(*const c_char);

// SAFETY: looked at by the kernel alone, when the thread that made it becomes another program.
unsafe impl Send for Pointer {}
// SAFETY: as above.
unsafe impl Sync for Pointer {}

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
    let (arguments, environment) = unsafe { (pointers(arguments), pointers(environment)) };
    let mut program =
        Program { from: from as i32, path, flags, is_copy: false, arguments, environment, strings: Vec::new() };
    program.keep_variables()?;
    if settings::get().standalone.is_some() {
        standalone::prepare_program(&mut program)?;
    }
    program.arguments.push(Pointer(std::ptr::null()));
    program.environment.push(Pointer(std::ptr::null()));
    Ok(program)
}

/// # Safety
/// `address` is that of an array that ends in NULL, or 0.
unsafe fn pointers(address: u64) -> Vec<Pointer> {
    let array: *const Pointer = std::ptr::with_exposed_provenance(address as usize);
    let mut found = Vec::new();
    if !array.is_null() {
        // SAFETY: the caller's promise: there is an element up to the first NULL.
        while let Pointer(pointer) = unsafe { array.add(found.len()).read() }
            && !pointer.is_null()
        {
            found.push(Pointer(pointer));
        }
    }
    found
}

impl Program {
    /// Keeps a string until the program has started.
    ///
    /// # Errors
    /// EINVAL: it has a NUL.
    pub fn keep(&mut self, text: Vec<u8>) -> Result<Pointer> {
        let text = CString::new(text).map_err(|_| Errno(libc::EINVAL))?;
        let pointer = Pointer(text.as_ptr());
        self.strings.push(text);
        Ok(pointer)
    }

    /// Sets a variable, or removes it.
    ///
    /// # Errors
    /// As [`Program::keep`].
    pub fn set_variable(&mut self, name: &[u8], value: Option<&[u8]>) -> Result<()> {
        self.environment.retain(|pair| pair.value_of(name).is_none());
        let pair = value.map(|value| self.keep([name, b"=", value].concat())).transpose()?;
        self.environment.extend(pair);
        Ok(())
    }

    /// Adds the variables that must not be missing.
    fn keep_variables(&mut self) -> Result<()> {
        for kept in settings::get().keep.iter().map(|pair| pair.to_bytes()) {
            let Some((name, value)) = memchr::memchr(b'=', kept).map(|at| (&kept[..at], &kept[at + 1..])) else {
                continue;
            };
            match self.environment.iter().find_map(|pair| pair.value_of(name)).map(<[u8]>::to_vec) {
                None => self.set_variable(name, Some(value))?,
                // Libraries to be loaded first come together.
                Some(given) if name == b"LD_PRELOAD" && memchr::memmem::find(&given, b"libpil4dfs").is_none() => {
                    self.set_variable(name, Some(&[&given, &b":"[..], value].concat()))?;
                }
                Some(_) => {}
            }
        }
        Ok(())
    }
}

impl Pointer {
    /// The value, if it is `NAME=VALUE` with this name.
    fn value_of(&self, name: &[u8]) -> Option<&[u8]> {
        // SAFETY: a C string of the caller or the program.
        unsafe { CStr::from_ptr(self.0) }.to_bytes().strip_prefix(name)?.strip_prefix(b"=")
    }
}
