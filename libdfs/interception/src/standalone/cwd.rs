//! The working directory, while it is in the container.
//!
//! The kernel's is then *parked* in the `/proc` directory of a process that has ended. Every relative path fails there, `..` too and
//! for root too, so a program that isn't intercepted can't mistake another directory for it. That it is parked also shows that no call
//! which we didn't see has changed it.

use super::connection::served;
use super::open_file::OpenFile;
use crate::hook::filter::BORROWERS;
use crate::hook::frame::{Frame, Outcome};
use crate::hook::raw;
use crate::memory::check_memory;
use crate::process::{self, locked};
use crate::settings::DIRECTORY_VARIABLE;
use crate::work::at_work;
use daos_common::hex;
use daos_dfs::errno::{Errno, Result};
use daos_dfs::ops::ancestry;
use std::arch::asm;
use std::os::unix::ffi::OsStrExt;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, Mutex};

/// Whether the process has one, for those who must not wait for a lock.
static IS_OURS: AtomicBool = AtomicBool::new(false);
/// The directory as it was last opened.
static OPENED: Mutex<Option<Described>> = Mutex::new(None);

/// A description, and the directory that was opened from it.
type Described = (Arc<[u8]>, Arc<OpenFile>);

/// Whether the working directory may be in the container. Takes no lock and no memory.
pub fn may_be_ours() -> bool {
    if !IS_OURS.load(Ordering::Relaxed) && BORROWERS.load(Ordering::Relaxed) == 0 {
        return false;
    }
    let mut text = [0u8; 24];
    // SAFETY: the buffer has the length given.
    let length = unsafe { raw::call(libc::SYS_getcwd, [raw::address(&raw mut text), text.len() as u64, 0, 0, 0, 0]) };
    length == -i64::from(libc::ENOENT) || (length > 0 && text.starts_with(b"/proc/"))
}

/// The description of the working directory, if it is in the container.
pub fn description() -> Option<Arc<[u8]>> {
    process::with(|process| process.directory.clone()).filter(|_| may_be_ours())
}

/// The working directory, if it is in the container.
///
/// # Errors
/// What connecting gives.
pub fn open() -> Result<Option<Arc<OpenFile>>> {
    let Some(description) = description() else { return Ok(None) };
    super::connection::get()?;
    let known = locked(&OPENED).clone().filter(|(known, _)| Arc::ptr_eq(known, &description));
    if let Some((_, directory)) = known
        && directory.is_current()?
    {
        return Ok(Some(directory));
    }
    let directory = Arc::new(OpenFile::from_description(&description)?);
    *locked(&OPENED) = Some((description, directory.clone()));
    Ok(Some(directory))
}

/// Makes a directory of the container the working directory.
///
/// # Errors
/// What parking gives.
pub fn enter(directory: Vec<u8>) -> Result<()> {
    if description().is_none() {
        park()?;
    }
    set(Some(directory.into()));
    Ok(())
}

/// Notes the result of a call that has changed the kernel's working directory, if it worked.
pub fn leave(result: i64) -> Outcome {
    if result == 0 {
        set(None);
    }
    Outcome::Done(result)
}

/// Takes over the working directory of the program before, if that was of this session.
pub fn take_over(is_of_this_session: bool) {
    let Some(text) = std::env::var_os(DIRECTORY_VARIABLE) else { return };
    // SAFETY: before `main`, with no other thread about.
    unsafe { std::env::remove_var(DIRECTORY_VARIABLE) };
    let is_parked = std::fs::read_link("/proc/self/cwd").is_ok_and(|path| path.starts_with("/proc"))
        && std::fs::metadata(".").is_err();
    if is_of_this_session && is_parked {
        set(hex::decode(text.as_bytes()).map(Arc::from));
    }
}

/// The value of [`DIRECTORY_VARIABLE`] for the next program.
pub fn hand_on() -> Option<Vec<u8>> {
    Some(hex::encode(&description()?).into_bytes())
}

/// `getcwd`
pub fn get(frame: &mut Frame) -> Outcome {
    if !may_be_ours() {
        return Outcome::Pass;
    }
    at_work(frame, |frame| {
        if description().is_none() {
            return Ok(Outcome::Pass);
        }
        let find = || path_of(&*open()?.ok_or(Errno(libc::ENOENT))?);
        let mut path = if process::is_borrower() { process::in_helper(find) } else { find() }?;
        path.push(0);
        let [buffer, capacity, ..] = frame.arguments;
        if path.len() > capacity as usize {
            return Errno::err(libc::ERANGE);
        }
        check_memory(buffer, path.len(), true)?;
        // SAFETY: the caller's buffer, within its length.
        unsafe { std::ptr::copy_nonoverlapping(path.as_ptr(), raw::pointer(buffer), path.len()) };
        Ok(Outcome::Done(path.len() as i64))
    })
}

/// The absolute path that an open file has now.
///
/// # Errors
/// ENOENT: it was removed.
pub fn path_of(file: &OpenFile) -> Result<Vec<u8>> {
    Ok([&served().point[..], &ancestry::path_of(&file.connection.dfs, &file.node)?].concat())
}

fn set(directory: Option<Arc<[u8]>>) {
    if !process::is_borrower() {
        IS_OURS.store(directory.is_some(), Ordering::Relaxed);
    }
    process::with(|process| process.directory = directory);
}

/// Has a child that shares the working directory change to its own directory in `/proc`, and end.
fn park() -> Result<()> {
    // No signal at its end: the program's handlers and waits don't see it.
    const FLAGS: i32 = libc::CLONE_VM | libc::CLONE_VFORK | libc::CLONE_FS | libc::CLONE_FILES | libc::CLONE_UNTRACED;
    let child: i64;
    // SAFETY: the child makes two system calls and touches no memory, while this thread waits for it. Signals with handlers are held.
    unsafe {
        asm!(
            "syscall",
            "test rax, rax",
            "jnz 2f",
            "mov eax, {chdir}",
            "mov rdi, r9",
            "syscall",
            "mov edi, eax",
            "neg edi",
            "mov eax, {exit}",
            "syscall",
            "2:",
            chdir = const libc::SYS_chdir,
            exit = const libc::SYS_exit,
            inlateout("rax") libc::SYS_clone => child,
            in("rdi") i64::from(FLAGS), in("rsi") 0u64, in("rdx") 0u64, in("r10") 0u64, in("r8") 0u64, in("r9") c"/proc/self".as_ptr(),
            out("rcx") _, out("r11") _,
            options(nostack),
        );
    }
    let mut status = 0i32;
    // SAFETY: the status is live.
    raw::checked(unsafe {
        raw::call(libc::SYS_wait4, [raw::checked(child)?, raw::address(&raw mut status), libc::__WALL as u64, 0, 0, 0])
    })?;
    if status == 0 {
        Ok(())
    } else {
        crate::report::refuse(libc::ENOTSUP, "changing the working directory without /proc")
    }
}
