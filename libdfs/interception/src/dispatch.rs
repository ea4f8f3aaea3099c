//! Dispatch of the system calls that the gate intercepts.
//!
//! A call is *passed* to the kernel unchanged, or *done*, with the kernel's kind of result. The decision must be quick and may be made
//! anywhere, also inside `malloc` and in signal handlers: it takes no lock and allocates nothing. Only calls that are served here go through
//! [`at_work`](crate::work::at_work), where signals and forks wait.

use crate::hook::filter::{FOREIGN, Look};
use crate::hook::frame::{Frame, Outcome, note_handler};
use crate::hook::raw;
use crate::own::{self, HIDDEN};
use crate::settings::{self, Settings};
use crate::transfer::TRANSFERS;
use crate::{exec, exit, mounted, process, standalone};
use std::panic::{AssertUnwindSafe, catch_unwind};

/// Calls that are looked at in every program.
const ALWAYS: [i64; 16] = [
    libc::SYS_close,
    libc::SYS_dup2,
    libc::SYS_dup3,
    libc::SYS_close_range,
    libc::SYS_mmap,
    libc::SYS_sendfile,
    libc::SYS_copy_file_range,
    libc::SYS_splice,
    libc::SYS_execve,
    libc::SYS_execveat,
    libc::SYS_clone,
    libc::SYS_clone3,
    libc::SYS_vfork,
    libc::SYS_rt_sigaction,
    libc::SYS_exit_group,
    // For `own`.
    libc::SYS_openat,
];

/// What the gate has to look at.
pub fn looks(settings: &Settings) -> Vec<(i64, Look)> {
    let always = ALWAYS.into_iter().chain(own::MAKERS).map(|number| (number, Look::Always));
    let mut looks: Vec<_> = TRANSFERS.into_iter().map(|number| (number, Look::AtDescriptor)).chain(always).collect();
    if settings.standalone.is_some() {
        looks.extend(standalone::looks());
    }
    looks
}

/// Where the gate ends.
pub extern "C" fn on_call(frame: &mut Frame) {
    if process::is_busy() {
        if let Outcome::Done(result) = own::call(frame) {
            frame.finish(result);
        }
        return;
    }
    // SAFETY: the C library's variable of this thread. The caller doesn't expect it to change when a call succeeds.
    let errno = unsafe { libc::__errno_location() };
    // SAFETY: as above.
    let before = unsafe { *errno };
    let outcome = catch_unwind(AssertUnwindSafe(|| answer(frame))).unwrap_or(Outcome::failed(libc::EIO));
    // SAFETY: as above.
    unsafe { *errno = before };
    if let Outcome::Done(result) = outcome {
        frame.finish(result);
    }
}

fn answer(frame: &mut Frame) -> Outcome {
    let (number, [first, second, ..]) = (frame.call(), frame.arguments);
    match number {
        libc::SYS_rt_sigaction => note_handler(),
        libc::SYS_clone | libc::SYS_clone3 | libc::SYS_vfork => exec::before_child(frame),
        libc::SYS_execve | libc::SYS_execveat => return exec::execute(frame),
        libc::SYS_exit_group => exit::exit(frame),
        libc::SYS_close | libc::SYS_close_range | libc::SYS_dup2 | libc::SYS_dup3 => return close(frame),
        libc::SYS_mmap => mounted::before_mapping(frame),
        libc::SYS_sendfile => mounted::refresh_size(second as i32),
        libc::SYS_copy_file_range | libc::SYS_splice => mounted::refresh_size(first as i32),
        _ if TRANSFERS.contains(&number) => return transfer(frame, first as i32),
        _ => {}
    }
    if settings::get().standalone.is_some() { standalone::answer(frame) } else { Outcome::Pass }
}

/// A read or write of a descriptor that isn't known to be foreign.
fn transfer(frame: &mut Frame, fd: i32) -> Outcome {
    if let Some(name) = standalone::name_of(fd) {
        return standalone::on_descriptor(frame, fd, name);
    }
    match mounted::file_of(fd) {
        Some(stat) => mounted::transfer(frame, fd, &stat),
        None => {
            process::note_foreign(fd);
            Outcome::Pass
        }
    }
}

/// Calls that close descriptors. What is known about their numbers ends, and those of libdaos are left out.
fn close(frame: &mut Frame) -> Outcome {
    /// `CLOSE_RANGE_CLOEXEC`
    const ONLY_ON_EXEC: u64 = 4;
    let [first, second, flags, ..] = frame.arguments.map(|argument| u64::from(argument as u32));
    let closed = match frame.call() {
        libc::SYS_close_range if flags & ONLY_ON_EXEC == 0 && first <= second => first..=second,
        libc::SYS_dup2 | libc::SYS_dup3 if first != second => second..=second,
        libc::SYS_close => first..=first,
        _ => return Outcome::Pass,
    };
    if closed.start() == closed.end() && frame.call() != libc::SYS_close_range {
        let fd = *closed.start() as i32;
        let name = if FOREIGN.contains(fd) && !process::is_borrower() { None } else { standalone::name_of(fd) };
        FOREIGN.remove(fd);
        mounted::forget(fd);
        return match name {
            _ if HIDDEN.contains(fd) => Outcome::failed(libc::EBADF),
            Some(name) => standalone::close(frame, name),
            None => Outcome::Pass,
        };
    }
    let is_closed = |fd: &i32| closed.contains(&(*fd as u64));
    FOREIGN.iter().filter(is_closed).for_each(|fd| FOREIGN.remove(fd));
    mounted::forget_range(&closed);
    let mut start = first;
    for hidden in HIDDEN.iter().filter(is_closed).map(|fd| fd as u64) {
        if hidden > start {
            raw::numbers(libc::SYS_close_range, start, hidden - 1, flags);
        }
        start = hidden + 1;
    }
    Outcome::Done(if start <= second { raw::numbers(libc::SYS_close_range, start, second, flags) } else { 0 })
}
