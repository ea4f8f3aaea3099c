//! Following a path through the machine's own file systems, to see whether it leads into the container.
//!
//! This runs for every path of every program, also inside `malloc` and in signal handlers: it takes no lock, allocates nothing, and
//! uses a large stack only for long paths.
//!
//! Cost: a `readlink` for each name that isn't on the way to the container's directory.

use super::connection::served;
use super::cwd;
use super::placeholder::{self, Name};
use crate::hook::raw;
use daos_dfs::layout::entry::PATH_MAX;
use std::ffi::CStr;

/// Symlinks followed in one path.
pub const LINKS_MAX: usize = 40;
/// Bytes of the buffers for most paths.
const SHORT_BYTES: usize = 384;

/// Where a path enters the container.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Start {
    /// At its root.
    Root,
    /// At the working directory.
    WorkingDirectory,
    /// At an open file or directory.
    Descriptor(Name),
}

/// The C string at an address that a program gave; `None` where the kernel would say EFAULT.
pub fn path_at<'a>(address: u64) -> Option<&'a CStr> {
    let mut nothing = 0u8;
    // SAFETY: the kernel checks the path; with no directory it fails for a relative one, and else writes at most a byte.
    let result =
        unsafe { raw::call(libc::SYS_readlinkat, [u64::MAX, address, raw::address(&raw mut nothing), 1, 0, 0]) };
    // SAFETY: the kernel has read it to its NUL, or as far as a path may go.
    (address != 0 && result != -i64::from(libc::EFAULT)).then(|| unsafe { CStr::from_ptr(raw::pointer(address)) })
}

/// Calls `enter` with the place where a path enters the container and what is left of it; `None` if it doesn't. `from` is the directory
/// that a relative path starts at, or AT_FDCWD. `follow`: also through a symlink at its end.
pub fn leads_in<T>(from: i32, path: &[u8], follow: bool, mut enter: impl FnMut(Start, &[u8]) -> T) -> Option<T> {
    if path.len() >= PATH_MAX {
        return None;
    }
    if path.first() != Some(&b'/') {
        match from {
            libc::AT_FDCWD if cwd::may_be_ours() => return Some(enter(Start::WorkingDirectory, path)),
            0.. if let Some(name) = placeholder::name_of(from) => return Some(enter(Start::Descriptor(name), path)),
            _ if path.is_empty() => return None,
            _ => {}
        }
    }
    match resolve::<SHORT_BYTES, T>(from, path, follow, &mut enter) {
        Err(Stop::TooLong) => resolve::<{ 2 * PATH_MAX }, T>(from, path, follow, &mut enter).ok(),
        found => found.ok(),
    }
}

enum Stop {
    /// The path doesn't lead in, or nowhere at all.
    Outside,
    TooLong,
}

/// A path that is being followed.
struct Way<const BYTES: usize> {
    /// What is done, without symlinks and dots, from the start; what is left, up to the end. The root is empty.
    bytes: [u8; BYTES],
    done: usize,
    left: usize,
}

#[inline(never)]
fn resolve<const BYTES: usize, T>(
    from: i32,
    path: &[u8],
    follow: bool,
    enter: &mut dyn FnMut(Start, &[u8]) -> T,
) -> Result<T, Stop> {
    let (point, mut way, mut links) = (&served().point[..], Way { bytes: [0; BYTES], done: 0, left: BYTES }, 0);
    way.put_before(path)?;
    if path[0] != b'/' {
        way.put_before(b"/")?;
        way.put_start(from)?;
    }
    // Of the working directory, or of the directory that was given, no name is a symlink.
    let mut plain_until = BYTES - path.len();
    loop {
        let is_plain = way.left < plain_until;
        let Some(is_last) = way.advance()? else { return Err(Stop::Outside) };
        let (done, left) = (&way.bytes[..way.done], &way.bytes[way.left..]);
        if done == point {
            return Ok(enter(Start::Root, left));
        }
        if let Some(start) = own_link(done) {
            return Ok(enter(start, left));
        }
        if is_last && !follow {
            return Err(Stop::Outside);
        }
        let is_on_the_way = point.strip_prefix(done).is_some_and(|rest| rest[0] == b'/');
        let is_no_link = is_on_the_way || is_plain && way.left <= plain_until;
        if !is_no_link && way.follow_link()? {
            (links, plain_until) = (links + 1, 0);
            if links > LINKS_MAX {
                return Err(Stop::Outside);
            }
        }
    }
}

impl<const BYTES: usize> Way<BYTES> {
    fn put_before(&mut self, text: &[u8]) -> Result<(), Stop> {
        // Two bytes stay free, for a slash and a NUL.
        self.left = self.left.checked_sub(text.len()).filter(|left| *left > self.done + 2).ok_or(Stop::TooLong)?;
        self.bytes[self.left..][..text.len()].copy_from_slice(text);
        Ok(())
    }

    /// Puts the path of the directory `from` before what is left.
    fn put_start(&mut self, from: i32) -> Result<(), Stop> {
        if from != libc::AT_FDCWD {
            use std::io::Write as _;
            let mut link = [0u8; 32];
            write!(&mut link[..], "/proc/self/fd/{from}").map_err(|_| Stop::Outside)?;
            return self
                .put_target(raw::address(&link))
                .and_then(|target| target.filter(|is_absolute| *is_absolute).map(drop).ok_or(Stop::Outside));
        }
        // SAFETY: the free part of the buffer, with its length.
        let length = unsafe {
            raw::call(libc::SYS_getcwd, [raw::address(&raw mut self.bytes), self.left as u64 - 3, 0, 0, 0, 0])
        };
        match length {
            2.. if self.bytes[0] == b'/' => self.move_before(0, length as usize - 1),
            _ if length == -i64::from(libc::ERANGE) => Err(Stop::TooLong),
            _ => Err(Stop::Outside),
        }
    }

    /// Takes the next name into what is done; whether it is the last, and no slash follows. `None`: there is none.
    fn advance(&mut self) -> Result<Option<bool>, Stop> {
        loop {
            let Some(start) = self.bytes[self.left..].iter().position(|byte| *byte != b'/').map(|at| self.left + at)
            else {
                return Ok(None);
            };
            self.left = self.bytes[start..].iter().position(|byte| *byte == b'/').map_or(BYTES, |at| start + at);
            match &self.bytes[start..self.left] {
                b"." => {}
                b".." => self.drop_name(),
                _ => {
                    self.bytes.copy_within(start..self.left, self.done + 1);
                    self.bytes[self.done] = b'/';
                    self.done += 1 + self.left - start;
                    return if self.done + 2 < self.left { Ok(Some(self.left == BYTES)) } else { Err(Stop::TooLong) };
                }
            }
        }
    }

    fn drop_name(&mut self) {
        self.done = self.bytes[..self.done].iter().rposition(|byte| *byte == b'/').unwrap_or(0);
    }

    /// If the last name is a symlink, puts its target in its place; whether it is.
    fn follow_link(&mut self) -> Result<bool, Stop> {
        self.bytes[self.done] = 0;
        match self.put_target(raw::address(&raw const self.bytes))? {
            Some(true) => self.done = 0,
            Some(false) => self.drop_name(),
            None => return Ok(false),
        }
        Ok(true)
    }

    /// Puts the target of the symlink with the path at `link` before what is left; whether it is absolute. `None`: it is no symlink.
    fn put_target(&mut self, link: u64) -> Result<Option<bool>, Stop> {
        let (start, capacity) = (self.done + 1, self.left - self.done - 1);
        let buffer = raw::address(self.bytes[start..].as_mut_ptr());
        // SAFETY: a C string, and the free part of the buffer with its length.
        match unsafe { raw::call(libc::SYS_readlink, [link, buffer, capacity as u64, 0, 0, 0]) } {
            length @ 1.. if length as usize + 2 >= capacity => Err(Stop::TooLong),
            length @ 1.. => self.move_before(start, length as usize).map(|()| Some(self.bytes[self.left] == b'/')),
            error if error == -i64::from(libc::EINVAL) => Ok(None),
            _ => Err(Stop::Outside),
        }
    }

    fn move_before(&mut self, start: usize, length: usize) -> Result<(), Stop> {
        self.left = self.left.checked_sub(length).ok_or(Stop::TooLong)?;
        self.bytes.copy_within(start..start + length, self.left);
        Ok(())
    }
}

/// What `/proc/PID/fd/N` or `/proc/PID/cwd` leads to, if the process is this one and that is in the container.
fn own_link(path: &[u8]) -> Option<Start> {
    let number = |digits: &[u8]| std::str::from_utf8(digits).ok()?.parse::<i32>().ok();
    let mut names = path.strip_prefix(b"/proc/")?.split(|byte| *byte == b'/').peekable();
    number(names.next()?).filter(|pid| i64::from(*pid) == raw::process())?;
    if names.next_if_eq(&&b"task"[..]).is_some() {
        names.next();
    }
    match (names.next()?, names.next(), names.next()) {
        (b"cwd", None, _) if cwd::may_be_ours() => Some(Start::WorkingDirectory),
        (b"fd", Some(fd), None) => placeholder::name_of(number(fd)?).map(Start::Descriptor),
        _ => None,
    }
}
