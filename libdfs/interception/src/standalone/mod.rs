//! A container below `D_IL_MOUNT_POINT` without any mount: every call about it is answered here.
//!
//! The kernel knows nothing of these files, so what it gets in their place can only fail: an unconnected socket for a descriptor
//! ([`placeholder`]), the directory of a dead process for the working directory ([`cwd`]). A program that isn't intercepted gets errors
//! from both. The processes that descend from the first preloaded one are one client: they share offsets, open files and mapped pages
//! through a file in memory ([`session`]).
//!
//! [`outside`] and [`walk`] follow paths; [`paths`] and [`descriptors`] hand calls to [`names`], [`open`], [`attributes`], [`data`],
//! [`maps`], [`aio`] and [`programs`].

mod aio;
mod attributes;
mod cache;
mod connection;
mod cwd;
mod data;
mod descriptors;
mod maps;
mod names;
mod open;
mod open_file;
mod outside;
mod paths;
mod permissions;
mod placeholder;
mod programs;
mod removed_directories;
mod session;
mod unlinked;
mod walk;

use crate::hook::filter::Look;
use crate::hook::frame::{Frame, Outcome};
use crate::hook::raw;
use crate::process;

pub use connection::disconnect;
pub use descriptors::{close, on_descriptor};
pub use maps::write_back_all as write_back_mappings;
pub use outside::path_at;
pub use placeholder::name_of;
pub use programs::prepare as prepare_program;

/// Calls that are looked at for other reasons than a path or a first descriptor.
const OTHERS: [i64; 7] = [
    libc::SYS_getcwd,
    libc::SYS_fchdir,
    libc::SYS_umask,
    libc::SYS_munmap,
    libc::SYS_msync,
    libc::SYS_mremap,
    libc::SYS_io_submit,
];

/// What the gate has to look at for this.
pub fn looks() -> impl Iterator<Item = (i64, Look)> {
    let always = OTHERS.into_iter().chain(paths::numbers()).map(|number| (number, Look::Always));
    descriptors::NUMBERS.into_iter().map(|number| (number, Look::AtDescriptor)).chain(always)
}

/// Joins the session of the program before, or begins one.
///
/// # Errors
/// Why there can be none.
pub fn start() -> Result<(), String> {
    let umask = raw::numbers(libc::SYS_umask, 0o077, 0, 0);
    raw::numbers(libc::SYS_umask, umask as u64, 0, 0);
    process::with(|process| process.umask = umask as u32);
    let is_inherited = session::start()?;
    cwd::take_over(is_inherited);
    Ok(())
}

/// Answers a call, or passes it.
pub fn answer(frame: &mut Frame) -> Outcome {
    let first = frame.arguments[0];
    match frame.call() {
        libc::SYS_umask => {
            frame.hold_signals();
            process::with(|process| process.umask = first as u32 & 0o777);
            Outcome::Pass
        }
        libc::SYS_getcwd => cwd::get(frame),
        libc::SYS_fchdir => paths::change_to_descriptor(frame),
        libc::SYS_mmap => maps::map(frame),
        libc::SYS_munmap | libc::SYS_msync | libc::SYS_mremap => maps::change(frame),
        libc::SYS_io_submit => aio::submit(frame),
        libc::SYS_sendfile | libc::SYS_copy_file_range | libc::SYS_splice => data::between(frame),
        number if descriptors::NUMBERS.contains(&number) => descriptors::answer(frame),
        _ => paths::answer(frame),
    }
}

/// The end of the process: its mappings are written back, and files without a name go if it was the last to have them open.
pub fn leave() {
    if session::get().is_some() {
        maps::write_back_all();
        maps::unmap_orphans();
        unlinked::close_all();
    }
}
