//! Calls with a path: opening, making, removing, renaming, looking.
//!
//! [`PATHS`] says where each call has its path. One that leads elsewhere, but not by the kernel's way (from a working
//! directory of ours, or through `..`), is made again with the path from the root.

use super::attributes::{self, put};
use super::{Outcome, at_work, data, folders};
use crate::gate::Frame;
use crate::open_file::{OWN_FLAGS, OpenFile, give_descriptor};
use crate::walk::{self, Place, Spot};
use crate::{process, raw};
use daos_common::flags;
use daos_dfs::entry::PATH_MAX;
use daos_dfs::errno::{Errno, Result};
use daos_dfs::mount::Ids;
use daos_dfs::names;
use daos_dfs::node::{self, Node, OpenRequest};
use daos_dfs::reader::Reader;
use std::ffi::CStr;
use std::sync::Arc;

/// Where a call has its path: `(number, argument, whether a descriptor is before it)`.
const PATHS: [(i64, usize, bool); 42] = [
    (libc::SYS_open, 0, false),
    (libc::SYS_creat, 0, false),
    (libc::SYS_stat, 0, false),
    (libc::SYS_lstat, 0, false),
    (libc::SYS_access, 0, false),
    (libc::SYS_truncate, 0, false),
    (libc::SYS_chdir, 0, false),
    (libc::SYS_mkdir, 0, false),
    (libc::SYS_rmdir, 0, false),
    (libc::SYS_unlink, 0, false),
    (libc::SYS_readlink, 0, false),
    (libc::SYS_chmod, 0, false),
    (libc::SYS_chown, 0, false),
    (libc::SYS_lchown, 0, false),
    (libc::SYS_utime, 0, false),
    (libc::SYS_utimes, 0, false),
    (libc::SYS_mknod, 0, false),
    (libc::SYS_statfs, 0, false),
    (libc::SYS_setxattr, 0, false),
    (libc::SYS_lsetxattr, 0, false),
    (libc::SYS_getxattr, 0, false),
    (libc::SYS_lgetxattr, 0, false),
    (libc::SYS_listxattr, 0, false),
    (libc::SYS_llistxattr, 0, false),
    (libc::SYS_removexattr, 0, false),
    (libc::SYS_lremovexattr, 0, false),
    (libc::SYS_openat, 1, true),
    (libc::SYS_openat2, 1, true),
    (libc::SYS_mkdirat, 1, true),
    (libc::SYS_mknodat, 1, true),
    (libc::SYS_fchownat, 1, true),
    (libc::SYS_futimesat, 1, true),
    (libc::SYS_newfstatat, 1, true),
    (libc::SYS_unlinkat, 1, true),
    (libc::SYS_readlinkat, 1, true),
    (libc::SYS_fchmodat, 1, true),
    (libc::SYS_fchmodat2, 1, true),
    (libc::SYS_faccessat, 1, true),
    (libc::SYS_faccessat2, 1, true),
    (libc::SYS_utimensat, 1, true),
    (libc::SYS_statx, 1, true),
    (libc::SYS_symlinkat, 2, true),
];
/// Calls with two paths, or a path behind what is none.
const OTHERS: [i64; 6] =
    [libc::SYS_symlink, libc::SYS_rename, libc::SYS_renameat, libc::SYS_renameat2, libc::SYS_link, libc::SYS_linkat];

/// The numbers of all calls with a path.
pub fn numbers() -> impl Iterator<Item = i64> {
    PATHS.into_iter().map(|(number, ..)| number).chain(OTHERS)
}

/// A path as a call has it.
#[derive(Clone, Copy)]
pub struct Given<'a> {
    /// The directory's descriptor, or AT_FDCWD.
    pub from: i32,
    /// The path.
    pub path: &'a [u8],
}

/// The path at `argument`, with the descriptor before it if `at`; `None` for NULL.
///
/// # Safety
/// The argument is NULL or a C string.
pub unsafe fn given<'a>(frame: &Frame, argument: usize, at: bool) -> Option<Given<'a>> {
    let from = if at { frame.arguments[argument - 1] as i32 } else { libc::AT_FDCWD };
    let path = frame.arguments[argument] as usize;
    if path == 0 {
        return None;
    }
    // SAFETY: the caller's promise.
    let path = unsafe { CStr::from_ptr(std::ptr::with_exposed_provenance(path)) }.to_bytes();
    Some(Given { from, path })
}

/// Answers any call with a path.
pub fn by_path(frame: &mut Frame) -> Outcome {
    let number = frame.number as i64;
    if number == libc::SYS_symlink {
        return one_path(frame, 1, false);
    }
    if OTHERS.contains(&number) {
        return two_paths(frame);
    }
    match PATHS.iter().find(|(one, ..)| *one == number) {
        Some((_, argument, at)) => one_path(frame, *argument, *at),
        None => Outcome::Pass,
    }
}

fn one_path(frame: &mut Frame, argument: usize, at: bool) -> Outcome {
    // SAFETY: what the call asks for.
    let given = unsafe { given(frame, argument, at) };
    let Some(path) = given.filter(|given| !given.path.is_empty()) else {
        // The file behind the descriptor itself is meant.
        let fd = if at { frame.arguments[argument - 1] as i32 } else { -1 };
        return if at && process::is_ours(fd) {
            at_work(frame, |frame| on_descriptor(frame, fd))
        } else {
            Outcome::Pass
        };
    };
    if !walk::concerns_us(path.from, path.path) {
        return Outcome::Pass;
    }
    at_work(frame, |frame| {
        let number = frame.number as i64;
        if matches!(number, libc::SYS_readlink | libc::SYS_readlinkat)
            && let Some(file) = walk::descriptor_in(path.path).and_then(process::file)
        {
            return Ok(copy_text(&file.path, frame.arguments[argument + 1], frame.arguments[argument + 2]));
        }
        if process::is_borrower() {
            return for_borrower(frame, path, argument);
        }
        let reader = match number {
            libc::SYS_stat | libc::SYS_lstat | libc::SYS_newfstatat | libc::SYS_statx => Reader::for_stat(),
            _ => Reader::default(),
        };
        match walk::find_with(reader, path.from, path.path, follows(frame))? {
            Place::Elsewhere(text) => Ok(elsewhere(frame, argument, at, text)),
            Place::Here(spot) => here(frame, argument, spot),
        }
    })
}

/// Makes the call with the path from the root.
fn elsewhere(frame: &Frame, argument: usize, at: bool, mut text: Vec<u8>) -> Outcome {
    text.push(0);
    let mut arguments = frame.arguments;
    arguments[argument] = text.as_ptr().addr() as u64;
    if at {
        arguments[argument - 1] = libc::AT_FDCWD as u64;
    }
    // SAFETY: the caller's call with another path.
    let result = unsafe { raw::call(frame.number as i64, arguments) };
    if frame.number as i64 == libc::SYS_chdir { folders::leave(result) } else { Outcome::Done(result) }
}

/// Whether a symlink at the end of the path is followed.
fn follows(frame: &Frame) -> bool {
    let [_, second, third, fourth, fifth, _] = frame.arguments;
    let open = |flags: u64| {
        let flags = flags as i32;
        flags & libc::O_NOFOLLOW == 0 && flags & (libc::O_CREAT | libc::O_EXCL) != libc::O_CREAT | libc::O_EXCL
    };
    let at = |flags: u64| flags as i32 & libc::AT_SYMLINK_NOFOLLOW == 0;
    match frame.number as i64 {
        libc::SYS_open => open(second),
        libc::SYS_openat => open(third),
        // SAFETY: the caller's `struct open_how`, flags first.
        libc::SYS_openat2 => open(unsafe { std::ptr::with_exposed_provenance::<u64>(third as usize).read() }),
        libc::SYS_newfstatat | libc::SYS_utimensat | libc::SYS_faccessat2 | libc::SYS_fchmodat2 => at(fourth),
        libc::SYS_statx => at(third),
        libc::SYS_fchownat => at(fifth),
        libc::SYS_lstat
        | libc::SYS_mkdir
        | libc::SYS_mkdirat
        | libc::SYS_mknod
        | libc::SYS_mknodat
        | libc::SYS_rmdir
        | libc::SYS_unlink
        | libc::SYS_unlinkat
        | libc::SYS_readlink
        | libc::SYS_readlinkat
        | libc::SYS_lchown
        | libc::SYS_symlink
        | libc::SYS_symlinkat
        | libc::SYS_lsetxattr
        | libc::SYS_lgetxattr
        | libc::SYS_llistxattr
        | libc::SYS_lremovexattr => false,
        _ => true,
    }
}

/// Answers a call about a place of ours. `argument`: where the path was; what follows it has the same order in both forms
/// of a call.
fn here(frame: &mut Frame, argument: usize, mut spot: Spot) -> Result<Outcome> {
    let after = |position: usize| frame.arguments[argument + position];
    let dfs = &spot.connection.dfs;
    match frame.number as i64 {
        libc::SYS_open | libc::SYS_openat => return open(spot, after(1) as i32, after(2) as u32),
        libc::SYS_creat => return open(spot, libc::O_CREAT | libc::O_WRONLY | libc::O_TRUNC, after(1) as u32),
        libc::SYS_openat2 => {
            // SAFETY: the caller's `struct open_how`: flags, mode, how to resolve.
            let [flags, mode, _] = unsafe { std::ptr::with_exposed_provenance::<[u64; 3]>(after(1) as usize).read() };
            return open(spot, flags as i32, mode as u32);
        }
        libc::SYS_stat | libc::SYS_lstat | libc::SYS_newfstatat => {
            // SAFETY: the caller's structure.
            unsafe { put(after(1), stat(&mut spot)?) };
        }
        // SAFETY: the caller's structure.
        libc::SYS_statx => unsafe { put(after(3), attributes::to_statx(&stat(&mut spot)?)) },
        libc::SYS_access | libc::SYS_faccessat | libc::SYS_faccessat2 => {
            let effective = frame.number as i64 == libc::SYS_faccessat2 && after(2) as i32 & libc::AT_EACCESS != 0;
            let (inode, _) = spot.entry()?;
            if after(1) as i32 & libc::W_OK != 0 && !dfs.writable {
                return Errno::err(libc::EROFS);
            }
            attributes::check_access(&inode, after(1) as i32, effective)?;
        }
        libc::SYS_chdir => {
            let (inode, _) = spot.entry()?;
            if inode.kind() != libc::S_IFDIR {
                return Errno::err(libc::ENOTDIR);
            }
            attributes::check_access(&inode, libc::X_OK, true)?;
            return folders::enter(Arc::new(open_file(spot, libc::O_DIRECTORY, 0)?));
        }
        libc::SYS_mkdir | libc::SYS_mkdirat => {
            if spot.dots > 0 {
                spot.entry()?;
                return Errno::err(libc::EEXIST);
            }
            let name = spot.name.as_deref().ok_or(Errno(libc::EEXIST))?;
            let mode = after(1) as u32 & 0o777 & !process::umask();
            names::mkdir(dfs, &spot.parent, name, mode, 0, Ids::of_process())?;
        }
        libc::SYS_mknod | libc::SYS_mknodat => {
            make_node(spot, after(1) as u32, after(2) as u32)?;
        }
        libc::SYS_rmdir => remove(spot, true)?,
        libc::SYS_unlink => remove(spot, false)?,
        libc::SYS_unlinkat => remove(spot, after(1) as i32 & libc::AT_REMOVEDIR != 0)?,
        libc::SYS_symlink | libc::SYS_symlinkat => {
            // SAFETY: the caller's C string.
            let target = unsafe { CStr::from_ptr(std::ptr::with_exposed_provenance(frame.arguments[0] as usize)) };
            symlink(&spot, target.to_bytes())?;
        }
        libc::SYS_readlink | libc::SYS_readlinkat => {
            let (inode, target) = spot.entry()?;
            if inode.kind() != libc::S_IFLNK {
                return Errno::err(libc::EINVAL);
            }
            return Ok(copy_text(&target, after(1), after(2)));
        }
        // SAFETY: the caller's structure.
        libc::SYS_statfs => unsafe { put(after(1), attributes::space(spot.connection)?) },
        libc::SYS_truncate => {
            let node = spot.open()?;
            let file = OpenFile::new(spot.mount, spot.path, libc::O_RDWR, spot.connection, node)?;
            if file.is_directory() {
                return Errno::err(libc::EISDIR);
            }
            return data::resize(&file, after(1));
        }
        _ => {
            let node = spot.open()?;
            return change(frame, argument, &spot, &node);
        }
    }
    Ok(Outcome::Done(0))
}

/// Calls that change attributes, and those about extended ones.
fn change(frame: &mut Frame, argument: usize, spot: &Spot, node: &Node) -> Result<Outcome> {
    let after = |position: usize| frame.arguments[argument + position];
    let connection = spot.connection;
    match frame.number as i64 {
        libc::SYS_chmod | libc::SYS_fchmodat | libc::SYS_fchmodat2 => {
            attributes::change_mode(connection, node, after(1) as u32)?;
        }
        libc::SYS_chown | libc::SYS_lchown | libc::SYS_fchownat => {
            attributes::change_owner(connection, node, after(1) as u32, after(2) as u32)?;
        }
        // SAFETY: the caller's times, or NULL.
        libc::SYS_utimensat => unsafe { attributes::change_times(connection, node, after(1)) }?,
        libc::SYS_utime | libc::SYS_utimes | libc::SYS_futimesat => {
            // Both forms as `timespec`s: seconds alone, or with microseconds.
            let (words, scale) = if frame.number as i64 == libc::SYS_utime { (2, 0) } else { (4, 1000) };
            let mut times = [libc::timespec { tv_sec: 0, tv_nsec: 0 }; 2];
            let given: *const i64 = std::ptr::with_exposed_provenance(after(1) as usize);
            if !given.is_null() {
                for (at, time) in times.iter_mut().enumerate() {
                    // SAFETY: the caller's structure of two or four numbers.
                    unsafe {
                        time.tv_sec = given.add(at * words / 2).read();
                        time.tv_nsec = if scale == 0 { 0 } else { given.add(at * 2 + 1).read() * scale };
                    }
                }
            }
            let times = if given.is_null() { 0 } else { times.as_ptr().expose_provenance() as u64 };
            // SAFETY: live, or 0.
            unsafe { attributes::change_times(connection, node, times) }?;
        }
        _ => return attributes::extended(frame, connection, node),
    }
    Ok(Outcome::Done(0))
}

/// A call with a descriptor and no path: it is about that file.
fn on_descriptor(frame: &mut Frame, fd: i32) -> Result<Outcome> {
    let file = process::file(fd).ok_or(Errno(libc::EBADF))?;
    let [_, _, third, fourth, fifth, _] = frame.arguments;
    match frame.number as i64 {
        // SAFETY: the caller's structures, for all of these.
        libc::SYS_newfstatat => unsafe { put(third, attributes::stat_open(&file)?) },
        // SAFETY: as above.
        libc::SYS_statx => unsafe { put(fifth, attributes::to_statx(&attributes::stat_open(&file)?)) },
        number => {
            let (connection, node) = file.open_node()?;
            match number {
                // SAFETY: as above.
                libc::SYS_utimensat => unsafe { attributes::change_times(connection, &node, third) }?,
                libc::SYS_fchownat => attributes::change_owner(connection, &node, third as u32, fourth as u32)?,
                libc::SYS_fchmodat2 => attributes::change_mode(connection, &node, third as u32)?,
                _ => return Errno::err(libc::ENOENT),
            }
        }
    }
    Ok(Outcome::Done(0))
}

/// A borrower opens files and changes its directory before it becomes another program; a process of its own looks there.
fn for_borrower(frame: &mut Frame, path: Given<'_>, argument: usize) -> Result<Outcome> {
    let number = frame.number as i64;
    let after = |position: usize| frame.arguments[argument + position];
    let found = process::in_helper(|| match walk::find(path.from, path.path, follows(frame))? {
        Place::Elsewhere(text) => Ok([b"E", &text[..]].concat()),
        Place::Here(spot) if number == libc::SYS_chdir => {
            Ok([b"D", &crate::inherit::packed(&open_file(spot, libc::O_DIRECTORY, 0)?)[..]].concat())
        }
        Place::Here(spot) if matches!(number, libc::SYS_open | libc::SYS_openat) => {
            let file = open_file(spot, after(1) as i32, after(2) as u32)?;
            Ok([b"F", &crate::inherit::packed(&file)[..]].concat())
        }
        Place::Here(_) => Errno::err(libc::ENOTSUP),
    })?;
    match found.split_first() {
        Some((b'E', text)) => Ok(elsewhere(frame, argument, argument == 1, text.to_vec())),
        Some((kind @ (b'D' | b'F'), file)) => {
            let file = Arc::new(crate::inherit::unpacked(file).ok_or(Errno(libc::EIO))?);
            if *kind == b'D' {
                return folders::enter(file);
            }
            Ok(Outcome::Done(give_descriptor(file, after(1) as i32)?.into()))
        }
        _ => Errno::err(libc::EIO),
    }
}

fn stat(spot: &mut Spot) -> Result<libc::stat> {
    let (inode, stat) = spot.stat()?;
    Ok(attributes::to_stat(spot.connection, inode.oid, &stat))
}

fn copy_text(text: &[u8], room: u64, bytes: u64) -> Outcome {
    let bytes = text.len().min(bytes as usize);
    let room: *mut u8 = std::ptr::with_exposed_provenance_mut(room as usize);
    // SAFETY: the caller's buffer, within its length.
    unsafe { std::ptr::copy_nonoverlapping(text.as_ptr(), room, bytes) };
    Outcome::Done(bytes as i64)
}

fn open(spot: Spot, flags: i32, mode: u32) -> Result<Outcome> {
    let file = open_file(spot, flags, mode)?;
    Ok(Outcome::Done(give_descriptor(Arc::new(file), flags)?.into()))
}

fn open_file(mut spot: Spot, flags: i32, mode: u32) -> Result<OpenFile> {
    if flags & libc::O_TMPFILE == libc::O_TMPFILE {
        return Errno::err(libc::EOPNOTSUPP);
    }
    let writes = flags & libc::O_ACCMODE != libc::O_RDONLY;
    let create_flags = libc::O_CREAT | libc::O_EXCL;
    let mut made = None;
    if flags & libc::O_CREAT != 0 && flags & libc::O_PATH == 0 && spot.name.is_some() {
        if spot.directory_wanted {
            return Errno::err(libc::EISDIR);
        }
        let created =
            if spot.is_taken() { Errno::err(libc::EEXIST) } else { create(&spot, flags | create_flags, mode) };
        match created {
            // Somebody else may have made it since it was looked for.
            Err(Errno(libc::EEXIST)) if flags & libc::O_EXCL == 0 => spot.doubt_absence(),
            done => made = Some(done?),
        }
    }
    let node = match made {
        Some(node) => node,
        None => {
            let (inode, _) = spot.entry()?;
            match inode.kind() {
                libc::S_IFLNK if flags & libc::O_PATH == 0 => return Errno::err(libc::ELOOP),
                libc::S_IFDIR if writes || flags & (libc::O_CREAT | libc::O_TRUNC) != 0 => {
                    return Errno::err(libc::EISDIR);
                }
                libc::S_IFDIR => {}
                _ if flags & libc::O_DIRECTORY != 0 => return Errno::err(libc::ENOTDIR),
                _ => {}
            }
            if flags & libc::O_PATH == 0 {
                let wanted =
                    [libc::R_OK, libc::W_OK, libc::R_OK | libc::W_OK][(flags & libc::O_ACCMODE).min(2) as usize];
                let truncates = if flags & libc::O_TRUNC != 0 { libc::W_OK } else { 0 };
                attributes::check_access(&inode, wanted | truncates, true)?;
                // What is behind them is the kernel's, which knows nothing of the entry.
                if inode.is_special() {
                    return Errno::err(libc::ENXIO);
                }
            }
            let node = spot.open()?;
            if flags & libc::O_TRUNC != 0 && node.file().is_ok() {
                spot.connection.dfs.check_writable()?;
                node.file()?.set_size(daos_sys::DAOS_TX_NONE, 0)?;
            }
            node
        }
    };
    OpenFile::new(spot.mount, spot.path, flags & OWN_FLAGS, spot.connection, node)
}

/// Makes a file that must not be there yet.
fn create(spot: &Spot, flags: i32, mode: u32) -> Result<Node> {
    let request = OpenRequest {
        mode: libc::S_IFREG | mode & 0o7777 & !process::umask(),
        flags: flags & (libc::O_CREAT | libc::O_EXCL) | libc::O_RDWR,
        class: 0,
        chunk_bytes: 0,
        target: None,
        owner: Ids::of_process(),
    };
    let name = spot.name.as_deref().ok_or(Errno(libc::EEXIST))?;
    Ok(node::open(&spot.connection.dfs, &spot.parent, name, request)?.0)
}

/// `mknod`: a file, FIFO, socket or device. That the name is taken comes before all other reasons to refuse.
fn make_node(mut spot: Spot, mode: u32, device: u32) -> Result<()> {
    let kind = mode & libc::S_IFMT;
    let is_device = matches!(kind, libc::S_IFBLK | libc::S_IFCHR);
    let refused = match kind {
        _ if spot.directory_wanted => Some(libc::ENOENT),
        libc::S_IFDIR => Some(libc::EPERM),
        // SAFETY: it can't fail.
        _ if is_device && unsafe { libc::geteuid() } != 0 => Some(libc::EPERM),
        0 | libc::S_IFREG | libc::S_IFIFO | libc::S_IFSOCK | libc::S_IFBLK | libc::S_IFCHR => None,
        _ => Some(libc::EINVAL),
    };
    if let Some(errno) = refused {
        spot.directory_wanted = false;
        return Errno::err(if spot.entry().is_ok() { libc::EEXIST } else { errno });
    }
    if matches!(kind, 0 | libc::S_IFREG) {
        return create(&spot, libc::O_CREAT | libc::O_EXCL, mode).map(drop);
    }
    let name = spot.name.as_deref().ok_or(Errno(libc::EEXIST))?;
    let mode = kind | mode & 0o7777 & !process::umask();
    let device = if is_device { device.into() } else { 0 };
    node::make_special(&spot.connection.dfs, &spot.parent, name, mode, device, Ids::of_process()).map(drop)
}

fn symlink(spot: &Spot, target: &[u8]) -> Result<()> {
    let request = OpenRequest {
        mode: libc::S_IFLNK | 0o777,
        flags: libc::O_CREAT | libc::O_EXCL | libc::O_RDWR,
        class: 0,
        chunk_bytes: 0,
        target: Some(target),
        owner: Ids::of_process(),
    };
    if target.is_empty() {
        return Errno::err(libc::ENOENT);
    }
    if target.len() >= PATH_MAX {
        return Errno::err(libc::ENAMETOOLONG);
    }
    let name = spot.name.as_deref().ok_or(Errno(libc::EEXIST))?;
    node::open(&spot.connection.dfs, &spot.parent, name, request).map(drop)
}

fn remove(mut spot: Spot, directory: bool) -> Result<()> {
    match spot.dots {
        0 => {}
        _ if !directory => return Errno::err(libc::EISDIR),
        1 => return Errno::err(libc::EINVAL),
        _ => return Errno::err(libc::ENOTEMPTY),
    }
    if !directory && remove_open(&mut spot)? {
        return Ok(());
    }
    let name = spot.changeable_name()?;
    names::remove_if(&spot.connection.dfs, &spot.parent, name, false, |inode| {
        match (inode.kind() == libc::S_IFDIR, directory) {
            (true, false) => Errno::err(libc::EISDIR),
            (false, true) => Errno::err(libc::ENOTDIR),
            _ => Ok(()),
        }
    })?;
    Ok(())
}

/// Removes the only name of a file that this process has open: what it holds stays until it is closed, and for good when
/// the process has forked or becomes another program, which may be at it still. Whether there is such a file.
fn remove_open(spot: &mut Spot) -> Result<bool> {
    let open: Vec<Arc<OpenFile>> =
        process::with(|process| process.files.values().filter(|file| !file.is_directory()).cloned().collect());
    if open.is_empty() {
        return Ok(false);
    }
    let (inode, _) = spot.entry()?;
    let is_it = |file: &&Arc<OpenFile>| file.open_node().is_ok_and(|(_, node)| node.oid == inode.oid);
    let Some(file) = open.iter().find(is_it).filter(|_| inode.kind() == libc::S_IFREG && inode.shared().is_none())
    else {
        return Ok(false);
    };
    spot.connection.dfs.check_writable()?;
    spot.parent.directory()?.object.punch_dkey(daos_sys::DAOS_TX_NONE, flags::COND_PUNCH, spot.changeable_name()?)?;
    file.lose_name(inode);
    Ok(true)
}

/// Renaming and linking.
fn two_paths(frame: &mut Frame) -> Outcome {
    let number = frame.number as i64;
    let at = matches!(number, libc::SYS_renameat | libc::SYS_renameat2 | libc::SYS_linkat);
    let places = if at { [1, 3] } else { [0, 1] };
    // SAFETY: what the calls ask for.
    let [Some(old), Some(new)] = places.map(|argument| unsafe { given(frame, argument, at) }) else {
        return Outcome::Pass;
    };
    if ![old, new].iter().any(|one| !one.path.is_empty() && walk::concerns_us(one.from, one.path)) {
        return Outcome::Pass;
    }
    at_work(frame, |frame| {
        if process::is_borrower() {
            return Errno::err(libc::ENOTSUP);
        }
        let flags = if number == libc::SYS_renameat2 || number == libc::SYS_linkat { frame.arguments[4] } else { 0 };
        let links = matches!(number, libc::SYS_link | libc::SYS_linkat);
        let follow = links && flags as i32 & libc::AT_SYMLINK_FOLLOW != 0;
        match (walk::find(old.from, old.path, follow)?, walk::find(new.from, new.path, false)?) {
            (Place::Here(old), Place::Here(new)) if old.mount != new.mount => Errno::err(libc::EXDEV),
            (Place::Here(old), Place::Here(new)) if links => link(old, &new),
            (Place::Here(old), Place::Here(new)) => rename(old, &new, flags as u32),
            (Place::Elsewhere(mut old), Place::Elsewhere(mut new)) => {
                old.push(0);
                new.push(0);
                let cwd = libc::AT_FDCWD as u64;
                let (old, new) = (old.as_ptr().addr() as u64, new.as_ptr().addr() as u64);
                let number = if links { libc::SYS_linkat } else { libc::SYS_renameat2 };
                // SAFETY: C strings, and the caller's flags.
                Ok(Outcome::Done(unsafe { raw::call(number, [cwd, old, cwd, new, flags, 0]) }))
            }
            _ => Errno::err(libc::EXDEV),
        }
    })
}

fn link(mut old: Spot, new: &Spot) -> Result<Outcome> {
    let name = new.name.as_deref().ok_or(Errno(libc::EEXIST))?;
    names::link(&new.connection.dfs, &old.open()?, &new.parent, name)?;
    Ok(Outcome::Done(0))
}

fn rename(mut old: Spot, new: &Spot, flags: u32) -> Result<Outcome> {
    let (from, to) = (old.changeable_name()?.to_vec(), new.changeable_name()?.to_vec());
    if old.directory_wanted || new.path == old.path {
        old.entry()?;
    }
    if new.path == old.path {
        return Ok(Outcome::Done(0));
    }
    if new.path.starts_with(&[&old.path[..], b"/"].concat()) {
        return Errno::err(libc::EINVAL);
    }
    let dfs = &old.connection.dfs;
    match flags {
        libc::RENAME_EXCHANGE => names::exchange(dfs, &old.parent, &from, &new.parent, &to)?,
        0 | libc::RENAME_NOREPLACE => {
            names::rename_if(dfs, (&old.parent, &from), (&new.parent, &to), |_, moved, replaced| match replaced {
                Some(_) if flags != 0 => Errno::err(libc::EEXIST),
                Some(there) if there.kind() == libc::S_IFDIR && moved.kind() != libc::S_IFDIR => {
                    Errno::err(libc::EISDIR)
                }
                _ => Ok(()),
            })?;
        }
        _ => return Errno::err(libc::EINVAL),
    }
    Ok(Outcome::Done(0))
}
