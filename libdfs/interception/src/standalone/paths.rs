//! Calls with a path: where each has it, whether it leads into the container, and who answers it there.
//!
//! One that leaves the container again, by `..` or a symlink, is made with the path from the root.

use super::outside::{self, Start, path_at};
use super::permissions::{self, User};
use super::walk::{self, Last, Place, Spot};
use super::{attributes, cwd, names, open, placeholder, session};
use crate::hook::frame::{Frame, Outcome};
use crate::hook::raw;
use crate::memory::check_memory;
use crate::work::at_work;
use crate::{process, report};
use daos_dfs::errno::{Errno, Result};
use daos_dfs::ops::walk::Reader;
use std::sync::atomic::Ordering::SeqCst;

/// What tells a call whether to follow a symlink at the end of its path.
#[derive(Clone, Copy)]
enum Follows {
    Fixed(Last),
    /// The `AT_*` flags in this argument, which may also allow an empty path.
    ByFlags(usize),
    /// The `O_*` flags behind the path.
    ByOpenFlags,
}

use Follows::{ByFlags, ByOpenFlags, Fixed};
use Last::{Changed, Followed, Itself};

/// Number of a call, the argument with its path, whether a descriptor is before that, and whether it follows.
const PATHS: [(i64, usize, bool, Follows); 46] = [
    (libc::SYS_open, 0, false, ByOpenFlags),
    (libc::SYS_creat, 0, false, Fixed(Followed)),
    (libc::SYS_stat, 0, false, Fixed(Followed)),
    (libc::SYS_lstat, 0, false, Fixed(Itself)),
    (libc::SYS_access, 0, false, Fixed(Followed)),
    (libc::SYS_truncate, 0, false, Fixed(Followed)),
    (libc::SYS_chdir, 0, false, Fixed(Followed)),
    (libc::SYS_chroot, 0, false, Fixed(Followed)),
    (libc::SYS_mkdir, 0, false, Fixed(Changed)),
    (libc::SYS_rmdir, 0, false, Fixed(Changed)),
    (libc::SYS_unlink, 0, false, Fixed(Changed)),
    (libc::SYS_readlink, 0, false, Fixed(Itself)),
    (libc::SYS_chmod, 0, false, Fixed(Followed)),
    (libc::SYS_chown, 0, false, Fixed(Followed)),
    (libc::SYS_lchown, 0, false, Fixed(Itself)),
    (libc::SYS_utime, 0, false, Fixed(Followed)),
    (libc::SYS_utimes, 0, false, Fixed(Followed)),
    (libc::SYS_mknod, 0, false, Fixed(Changed)),
    (libc::SYS_statfs, 0, false, Fixed(Followed)),
    (libc::SYS_setxattr, 0, false, Fixed(Followed)),
    (libc::SYS_lsetxattr, 0, false, Fixed(Itself)),
    (libc::SYS_getxattr, 0, false, Fixed(Followed)),
    (libc::SYS_lgetxattr, 0, false, Fixed(Itself)),
    (libc::SYS_listxattr, 0, false, Fixed(Followed)),
    (libc::SYS_llistxattr, 0, false, Fixed(Itself)),
    (libc::SYS_removexattr, 0, false, Fixed(Followed)),
    (libc::SYS_lremovexattr, 0, false, Fixed(Itself)),
    (libc::SYS_symlink, 1, false, Fixed(Changed)),
    (libc::SYS_inotify_add_watch, 1, false, Fixed(Followed)),
    (libc::SYS_openat, 1, true, ByOpenFlags),
    (libc::SYS_openat2, 1, true, Fixed(Followed)),
    (libc::SYS_name_to_handle_at, 1, true, Fixed(Itself)),
    (libc::SYS_mkdirat, 1, true, Fixed(Changed)),
    (libc::SYS_mknodat, 1, true, Fixed(Changed)),
    (libc::SYS_fchownat, 1, true, ByFlags(4)),
    (libc::SYS_futimesat, 1, true, Fixed(Followed)),
    (libc::SYS_newfstatat, 1, true, ByFlags(3)),
    (libc::SYS_unlinkat, 1, true, Fixed(Changed)),
    (libc::SYS_readlinkat, 1, true, Fixed(Itself)),
    (libc::SYS_fchmodat, 1, true, Fixed(Followed)),
    (libc::SYS_fchmodat2, 1, true, ByFlags(3)),
    (libc::SYS_faccessat, 1, true, Fixed(Followed)),
    (libc::SYS_faccessat2, 1, true, ByFlags(3)),
    (libc::SYS_utimensat, 1, true, ByFlags(3)),
    (libc::SYS_statx, 1, true, ByFlags(2)),
    (libc::SYS_symlinkat, 2, true, Fixed(Changed)),
];
/// Calls with two paths.
const TWO_PATHS: [i64; 5] =
    [libc::SYS_rename, libc::SYS_renameat, libc::SYS_renameat2, libc::SYS_link, libc::SYS_linkat];

/// The numbers of all calls with a path.
pub fn numbers() -> impl Iterator<Item = i64> {
    PATHS.into_iter().map(|(number, ..)| number).chain(TWO_PATHS).chain([libc::SYS_bind])
}

/// Answers any call with a path.
pub fn answer(frame: &mut Frame) -> Outcome {
    match (frame.call(), PATHS.iter().find(|(number, ..)| *number == frame.call())) {
        (_, Some((_, argument, is_at, follows))) => one_path(frame, *argument, *is_at, *follows),
        (libc::SYS_bind, _) => bind(frame),
        (number, _) if TWO_PATHS.contains(&number) => two_paths(frame),
        _ => Outcome::Pass,
    }
}

fn one_path(frame: &mut Frame, argument: usize, is_at: bool, follows: Follows) -> Outcome {
    let (number, address) = (frame.call(), frame.arguments[argument]);
    let from = if is_at { frame.arguments[argument - 1] as i32 } else { libc::AT_FDCWD };
    let (last, mut may_be_empty) = match follows {
        Fixed(last) => (last, number == libc::SYS_readlinkat),
        ByFlags(at) => {
            let flags = frame.arguments[at] as i32;
            (if flags & libc::AT_SYMLINK_NOFOLLOW == 0 { Followed } else { Itself }, flags & libc::AT_EMPTY_PATH != 0)
        }
        ByOpenFlags => (open::last_name(frame.arguments[argument + 1] as i32), false),
    };
    may_be_empty |= address == 0 && from >= 0 && matches!(number, libc::SYS_utimensat | libc::SYS_futimesat);
    let given = if address == 0 && may_be_empty { Some(c"") } else { path_at(address) };
    let Some(path) = given.map(|path| path.to_bytes()).filter(|path| may_be_empty || !path.is_empty()) else {
        return Outcome::Pass;
    };
    let mut elsewhere = None;
    let answered = outside::leads_in(from, path, last.follows(), |start, rest| {
        at_work(frame, |frame| {
            let is_link = start != Start::Root && rest.is_empty() && !path.is_empty();
            match carry_out(frame, argument, start, rest, last, is_link)? {
                Carried::Elsewhere(path) => elsewhere = path,
                Carried::Done(result) => return Ok(Outcome::Done(result)),
                Carried::Opened(opened) => return Ok(Outcome::Done(opened.give_descriptor()?.into())),
                Carried::Entered(directory) => return cwd::enter(directory).map(|()| Outcome::Done(0)),
            }
            Ok(Outcome::Pass)
        })
    });
    let mut arguments = frame.arguments;
    match (answered, &mut elsewhere) {
        (Some(Outcome::Done(result)), _) => return Outcome::Done(result),
        (_, Some(path)) => {
            path.push(0);
            arguments[argument] = raw::address(path.as_ptr());
        }
        _ if number == libc::SYS_chdir && cwd::may_be_ours() => {}
        _ => return Outcome::Pass,
    }
    if number != libc::SYS_chdir {
        // It may wait, as the opening of a FIFO does.
        frame.release_signals();
    }
    // SAFETY: the caller's call, perhaps with another path.
    let result = unsafe { raw::call(number, arguments) };
    if number == libc::SYS_chdir { at_work(frame, |_| Ok(cwd::leave(result))) } else { Outcome::Done(result) }
}

/// What the container's part of a call comes to. What is left belongs to the process, which may be a borrower.
enum Carried {
    Elsewhere(Option<Vec<u8>>),
    Done(i64),
    Opened(open::Opened),
    /// With the description of the new working directory.
    Entered(Vec<u8>),
}

/// `is_link`: the path is a link of `/proc` to an open file.
fn carry_out(frame: &Frame, argument: usize, start: Start, path: &[u8], last: Last, is_link: bool) -> Result<Carried> {
    let number = frame.call();
    let is_stat = matches!(number, libc::SYS_stat | libc::SYS_lstat | libc::SYS_newfstatat | libc::SYS_statx);
    let is_readlink = matches!(number, libc::SYS_readlink | libc::SYS_readlinkat);
    if is_link && last != Followed && !is_readlink {
        return Ok(Carried::Elsewhere(None));
    }
    let work = || {
        let changes = session::tables().permission_changes.load(SeqCst);
        let mut spot =
            match walk::find(if is_stat { Reader::for_stat() } else { Reader::default() }, start, path, last)? {
                Place::Elsewhere(path) => return Ok(Carried::Elsewhere(path)),
                Place::Here(spot) => spot,
            };
        report::count(number, 0);
        let after = &frame.arguments[argument + 1..];
        match number {
            libc::SYS_open | libc::SYS_openat => {
                open::open(spot, after[0] as i32, after[1] as u32).map(Carried::Opened)
            }
            libc::SYS_creat => {
                open::open(spot, libc::O_CREAT | libc::O_WRONLY | libc::O_TRUNC, after[0] as u32).map(Carried::Opened)
            }
            libc::SYS_chdir => directory_to_enter(&mut spot, changes).map(Carried::Entered),
            _ if is_readlink && is_link => attributes::path_of_link(&spot, after).map(Carried::Done),
            _ => here(frame, after, spot).map(Carried::Done),
        }
    };
    if !process::is_borrower() {
        return work();
    }
    if is_stat || is_readlink || attributes::GIVES_DATA.contains(&number) {
        return report::refuse(libc::ENOTSUP, "reading attributes between vfork and exec");
    }
    for_borrower(work)
}

/// Has a helper process do the work of a borrower.
fn for_borrower(work: impl FnOnce() -> Result<Carried> + Send) -> Result<Carried> {
    let told = process::in_helper(|| {
        Ok(match work()? {
            Carried::Elsewhere(path) => [b"E", &path.unwrap_or_default()[..]].concat(),
            Carried::Done(result) => [&b"D"[..], &result.to_ne_bytes()].concat(),
            Carried::Opened(opened) => [&b"O"[..], &opened.flags.to_ne_bytes(), &opened.description].concat(),
            Carried::Entered(directory) => [b"C", &directory[..]].concat(),
        })
    })?;
    let broken = Errno(libc::EIO);
    Ok(match told.split_first().ok_or(broken)? {
        (b'E', path) => Carried::Elsewhere((!path.is_empty()).then(|| path.to_vec())),
        (b'D', result) => Carried::Done(i64::from_ne_bytes(result.try_into().map_err(|_| broken)?)),
        (b'O', opened) => {
            let (flags, description) = opened.split_first_chunk().ok_or(broken)?;
            Carried::Opened(open::Opened {
                flags: i32::from_ne_bytes(*flags),
                description: description.to_vec(),
                file: None,
            })
        }
        (_, directory) => Carried::Entered(directory.to_vec()),
    })
}

/// Answers a call about a spot; `after` are the arguments behind its path.
fn here(frame: &Frame, after: &[u64], spot: Spot) -> Result<i64> {
    match frame.call() {
        libc::SYS_mkdir | libc::SYS_mkdirat => names::make(spot, libc::S_IFDIR | after[0] as u32 & 0o1777, &[], 0),
        libc::SYS_mknod | libc::SYS_mknodat => names::make_node(spot, after[0] as u32, after[1] as u32),
        libc::SYS_symlink | libc::SYS_symlinkat => {
            names::make_symlink(spot, path_at(frame.arguments[0]).ok_or(Errno(libc::EFAULT))?.to_bytes())
        }
        libc::SYS_rmdir => names::remove_directory(&spot),
        libc::SYS_unlinkat if after[0] as i32 == libc::AT_REMOVEDIR => names::remove_directory(&spot),
        libc::SYS_unlinkat if after[0] as i32 != 0 => Errno::err(libc::EINVAL),
        libc::SYS_unlink | libc::SYS_unlinkat => names::unlink(&spot),
        // Programs go on with `openat`, as on kernels before 5.6.
        libc::SYS_openat2 => Errno::err(libc::ENOSYS),
        libc::SYS_name_to_handle_at => Errno::err(libc::EOPNOTSUPP),
        libc::SYS_inotify_add_watch => report::refuse(libc::ENOTSUP, "watching files"),
        libc::SYS_chroot => report::refuse(libc::ENOTSUP, "chroot"),
        number => return attributes::call(number, after, spot),
    }
    .map(|()| 0)
}

/// The description of a directory that may become the working directory. `changes`: see [`permissions::remember`].
fn directory_to_enter(spot: &mut Spot, changes: u32) -> Result<Vec<u8>> {
    let directory = spot.open_file()?;
    directory.node.directory()?;
    User::effective().check_file(&directory, libc::X_OK)?;
    if spot.name.is_some() {
        permissions::remember(&directory.inode, changes);
    }
    Ok(directory.describe())
}

/// `fchdir`
pub fn change_to_descriptor(frame: &mut Frame) -> Outcome {
    let fd = frame.arguments[0];
    let Some(name) = placeholder::name_of(fd as i32) else {
        let change = |_: &mut Frame| Ok(cwd::leave(raw::numbers(libc::SYS_fchdir, fd, 0, 0)));
        return if cwd::may_be_ours() { at_work(frame, change) } else { Outcome::Pass };
    };
    at_work(frame, |_| {
        let find = || directory_to_enter(&mut Spot::of_descriptor(&super::open_file::Descriptor::of(name)?), 0);
        cwd::enter(if process::is_borrower() { process::in_helper(find) } else { find() }?).map(|()| Outcome::Done(0))
    })
}

/// Renaming and linking.
fn two_paths(frame: &mut Frame) -> Outcome {
    let (number, cwd) = (frame.call(), libc::AT_FDCWD as u64);
    let mut arguments = match (number, frame.arguments) {
        (libc::SYS_rename | libc::SYS_link, [old, new, ..]) => [cwd, old, cwd, new, 0, 0],
        (libc::SYS_renameat, [old_from, old, new_from, new, ..]) => [old_from, old, new_from, new, 0, 0],
        (_, all) => all,
    };
    let (is_link, flags) = (matches!(number, libc::SYS_link | libc::SYS_linkat), arguments[4] as i32);
    let Some(old) = path_at(arguments[1]) else { return Outcome::Pass };
    let Some(new) = path_at(arguments[3]) else {
        let refuse = |_, _: &[u8]| Outcome::failed(libc::EFAULT);
        return outside::leads_in(arguments[0] as i32, old.to_bytes(), false, refuse).unwrap_or(Outcome::Pass);
    };
    if new.is_empty() || (old.is_empty() && !(is_link && flags & libc::AT_EMPTY_PATH != 0)) {
        return Outcome::Pass;
    }
    let last = match is_link {
        true if flags & libc::AT_SYMLINK_FOLLOW != 0 => Followed,
        true => Itself,
        false => Changed,
    };
    let both = [(arguments[0] as i32, old.to_bytes(), last), (arguments[2] as i32, new.to_bytes(), Changed)];
    if both.iter().all(|(from, path, last)| outside::leads_in(*from, path, *last == Followed, |_, _| ()).is_none()) {
        return Outcome::Pass;
    }
    at_work(frame, |_| {
        if process::is_borrower() {
            return report::refuse(libc::ENOTSUP, "renaming and linking between vfork and exec");
        }
        let find = |(from, path, last)| -> Result<Place> {
            let mut place = walk::find_given(from, path, last)?;
            // What is wrong with the first path comes first, and EXDEV last.
            match &mut place {
                Place::Elsewhere(other) => check_outside(from, other.as_deref().unwrap_or(path), last)?,
                Place::Here(spot) if last != Changed => drop(spot.entry()?),
                Place::Here(_) => {}
            }
            Ok(place)
        };
        let outside = match (find(both[0])?, find(both[1])?) {
            (Place::Here(old), Place::Here(new)) => {
                report::count(number, 0);
                let done = if is_link { names::link(old, new) } else { names::rename(&old, new, flags as u32) };
                return done.map(|()| Outcome::Done(0));
            }
            (Place::Elsewhere(old), Place::Elsewhere(new)) => {
                [old, new].map(|path| path.map(|path| [path, vec![0]].concat()))
            }
            (_, new) => {
                let is_taken = match new {
                    Place::Here(mut spot) => is_link && spot.entry().is_ok(),
                    Place::Elsewhere(path) => {
                        is_link && check_outside(both[1].0, path.as_deref().unwrap_or(both[1].1), Itself).is_ok()
                    }
                };
                return Errno::err(if is_taken { libc::EEXIST } else { libc::EXDEV });
            }
        };
        for (path, at) in outside.iter().zip([1, 3]) {
            arguments[at] = path.as_ref().map_or(arguments[at], |path| raw::address(path.as_ptr()));
        }
        // SAFETY: C strings, and the caller's flags.
        Ok(Outcome::Done(unsafe { raw::call(if is_link { libc::SYS_linkat } else { libc::SYS_renameat2 }, arguments) }))
    })
}

/// What the kernel finds wrong with a path outside the container; with the way to its last name, if that is to be changed.
fn check_outside(from: i32, path: &[u8], last: Last) -> Result<()> {
    let named = path.iter().rposition(|byte| *byte != b'/').unwrap_or(0);
    let path = match path[..named].iter().rposition(|byte| *byte == b'/') {
        _ if last != Changed => [path, b"\0"].concat(),
        slash => [&path[..slash.map_or(0, |at| at + 1)], b".\0"].concat(),
    };
    let flags = libc::AT_EMPTY_PATH | if last == Followed { 0 } else { libc::AT_SYMLINK_NOFOLLOW };
    let mut stat = std::mem::MaybeUninit::<libc::stat>::uninit();
    let arguments = [from as u64, raw::address(path.as_ptr()), raw::address(stat.as_mut_ptr()), flags as u64, 0, 0];
    // SAFETY: a C string, and a buffer of the right size.
    raw::checked(unsafe { raw::call(libc::SYS_newfstatat, arguments) }).map(drop)
}

/// A socket can't be bound to a name in the container: the kernel would make it in the directory underneath.
fn bind(frame: &mut Frame) -> Outcome {
    let [_, address, length, ..] = frame.arguments;
    let length = length as u32 as usize;
    if !(3..=size_of::<libc::sockaddr_un>()).contains(&length) || check_memory(address, length, false).is_err() {
        return Outcome::Pass;
    }
    // SAFETY: the caller's address, with its length.
    let (family, path) = unsafe { std::slice::from_raw_parts(raw::pointer::<u8>(address), length) }.split_at(2);
    let path = path.split(|byte| *byte == 0).next().unwrap_or_default();
    if family != (libc::AF_UNIX as u16).to_ne_bytes() || path.is_empty() {
        return Outcome::Pass;
    }
    let refuse = |_: &mut Frame| report::refuse(libc::EOPNOTSUPP, "binding a socket");
    outside::leads_in(libc::AT_FDCWD, path, false, |_, _| at_work(frame, refuse)).unwrap_or(Outcome::Pass)
}
