//! Calls whose first argument is a descriptor of ours: who answers them, and those about the descriptor itself.

use super::attributes::{self, inode_number};
use super::open_file::{self, Descriptor};
use super::placeholder::{self, Name};
use super::walk::Spot;
use super::{cache, data, unlinked};
use crate::hook::filter::FOREIGN;
use crate::hook::frame::{Frame, Outcome};
use crate::hook::raw;
use crate::memory::{put, put_bytes};
use crate::process::{self, locked, note_foreign};
use crate::transfer::{TRANSFERS, Transfer};
use crate::work::at_work;
use crate::{library, mounted, report};
use daos_dfs::errno::{Errno, Result};
use daos_dfs::ops::listing::Listing;
use daos_dfs::ops::size;
use std::sync::atomic::Ordering::{Relaxed, SeqCst};

/// The calls, beside reads and writes.
pub const NUMBERS: [i64; 23] = [
    libc::SYS_fstat,
    libc::SYS_lseek,
    libc::SYS_ioctl,
    libc::SYS_fcntl,
    libc::SYS_dup,
    libc::SYS_flock,
    libc::SYS_fsync,
    libc::SYS_fdatasync,
    libc::SYS_sync_file_range,
    libc::SYS_syncfs,
    libc::SYS_ftruncate,
    libc::SYS_getdents,
    libc::SYS_getdents64,
    libc::SYS_fchmod,
    libc::SYS_fchown,
    libc::SYS_fstatfs,
    libc::SYS_fsetxattr,
    libc::SYS_fgetxattr,
    libc::SYS_flistxattr,
    libc::SYS_fremovexattr,
    libc::SYS_fadvise64,
    libc::SYS_fallocate,
    libc::SYS_readahead,
];

/// `FICLONE`, `FICLONERANGE`: nothing shares its blocks.
const CLONE_REQUESTS: [u64; 2] = [0x4004_9409, 0x4020_940d];
/// Commands of `fcntl` about locks of files, with those of open file descriptions.
const LOCK_COMMANDS: [i32; 6] =
    [libc::F_GETLK, libc::F_SETLK, libc::F_SETLKW, libc::F_OFD_GETLK, libc::F_OFD_SETLK, libc::F_OFD_SETLKW];
/// Flags that `F_SETFL` changes.
const SETTABLE: i32 = libc::O_APPEND | libc::O_NONBLOCK | libc::O_DIRECT | libc::O_NOATIME;
/// Flags that count only when a file is opened.
const OF_OPENING: i32 = libc::O_CREAT | libc::O_EXCL | libc::O_NOCTTY | libc::O_TRUNC | libc::O_CLOEXEC;
/// The kernel's `O_LARGEFILE`, which every file has on 64 bits.
const LARGE_FILE: i32 = 0o100_000;
/// Position of a directory's first entry; `.` and `..` come before.
const FIRST_ENTRY: u64 = 2;

/// Answers a call of [`NUMBERS`] about a descriptor that isn't known to be foreign.
pub fn answer(frame: &mut Frame) -> Outcome {
    let fd = frame.arguments[0] as i32;
    match placeholder::name_of(fd) {
        Some(name) => return on_descriptor(frame, fd, name),
        None if mounted::file_of(fd).is_none() => note_foreign(fd),
        None => {}
    }
    Outcome::Pass
}

/// Answers a call about a placeholder.
pub fn on_descriptor(frame: &mut Frame, fd: i32, name: Name) -> Outcome {
    at_work(frame, |frame| {
        if let Some(outcome) = without_container(frame, fd, name)? {
            return Ok(outcome);
        }
        let work = || with_container(frame, &Descriptor::of(name)?);
        if !process::is_borrower() {
            return work().map(Outcome::Done);
        }
        // Such a child says why it could not start its program.
        if !matches!(frame.call(), libc::SYS_write | libc::SYS_writev | libc::SYS_lseek) {
            return report::refuse(libc::ENOTSUP, "reading a file between vfork and exec");
        }
        let result = process::in_helper(|| work().map(|result| result.to_ne_bytes().to_vec()))?;
        Ok(Outcome::Done(i64::from_ne_bytes(result.try_into().map_err(|_| Errno(libc::EIO))?)))
    })
}

/// Answers what the session knows by itself.
fn without_container(frame: &Frame, fd: i32, name: Name) -> Result<Option<Outcome>> {
    let (slot, [_, second, third, ..]) = (name.slot()?, frame.arguments);
    let flags = slot.flags.load(Relaxed);
    let duplicated = |made: i64| {
        FOREIGN.remove(made as i32);
        Outcome::Done(made)
    };
    let outcome = match (frame.call(), second as i32) {
        (libc::SYS_dup, _) => duplicated(raw::numbers(libc::SYS_dup, fd as u64, 0, 0)),
        (libc::SYS_fcntl, command @ (libc::F_DUPFD | libc::F_DUPFD_CLOEXEC)) => {
            duplicated(raw::fcntl(fd, command, third))
        }
        (libc::SYS_fcntl, libc::F_GETFD | libc::F_SETFD) => Outcome::Pass,
        (libc::SYS_fcntl, libc::F_GETFL) => {
            Outcome::Done((flags & !OF_OPENING | if flags & libc::O_PATH == 0 { LARGE_FILE } else { 0 }).into())
        }
        (libc::SYS_fstat | libc::SYS_fstatfs, _) => return Ok(None),
        _ if flags & libc::O_PATH != 0 => return Errno::err(libc::EBADF),
        (libc::SYS_fcntl, libc::F_SETFL) => {
            slot.flags.store(flags & !SETTABLE | third as i32 & SETTABLE, Relaxed);
            Outcome::Done(0)
        }
        // They would not keep other clients out: nothing here could renew their lease.
        (libc::SYS_fcntl, command) if LOCK_COMMANDS.contains(&command) => {
            return report::refuse(libc::ENOTSUP, "locking files");
        }
        // As on Lustre without locks: HDF5 and netCDF go on after this error, and after no other.
        (libc::SYS_flock, _) => return report::refuse(libc::ENOSYS, "locking files"),
        (libc::SYS_fcntl, libc::F_GETOWN | libc::F_SETOWN) => Outcome::Pass,
        (libc::SYS_fcntl, _) => return Errno::err(libc::EINVAL),
        (libc::SYS_ioctl, _) => match u64::from(second as u32) {
            libc::FIOCLEX | libc::FIONCLEX | libc::FIONBIO => Outcome::Pass,
            libc::FIONREAD => return Ok(None),
            request => {
                return Errno::err(if CLONE_REQUESTS.contains(&request) { libc::EOPNOTSUPP } else { libc::ENOTTY });
            }
        },
        (libc::SYS_lseek, _) if matches!(third as i32, libc::SEEK_SET | libc::SEEK_CUR) => {
            report::count(libc::SYS_lseek, 0);
            let moved = |from: u64| {
                (if third as i32 == libc::SEEK_CUR { from as i64 } else { 0 })
                    .checked_add(second as i64)
                    .filter(|to| *to >= 0)
            };
            let before = slot.offset.try_update(SeqCst, SeqCst, |from| moved(from).map(|to| to as u64));
            Outcome::Done(before.ok().and_then(moved).ok_or(Errno(libc::EINVAL))?)
        }
        // There is no cache to advise.
        (libc::SYS_fadvise64 | libc::SYS_readahead, _) => Outcome::Done(0),
        _ => return Ok(None),
    };
    Ok(Some(outcome))
}

fn with_container(frame: &Frame, descriptor: &Descriptor) -> Result<i64> {
    let (number, [_, second, third, fourth, ..], file) = (frame.call(), frame.arguments, &descriptor.file);
    report::count(number, 0);
    match number {
        _ if TRANSFERS.contains(&number) => data::transfer(descriptor, &Transfer::of(frame)?).map(|bytes| bytes as i64),
        libc::SYS_lseek => data::seek(descriptor, second as i64, third as i32),
        libc::SYS_ftruncate if (second as i64) < 0 || !descriptor.is_writable() => Errno::err(libc::EINVAL),
        libc::SYS_ftruncate => data::truncate(file, second).map(|()| 0),
        libc::SYS_fallocate => data::allocate(descriptor, second as i32, third, fourth).map(|()| 0),
        // What was written is safe when its call returns; what was stored in a mapping is not.
        libc::SYS_fsync | libc::SYS_fdatasync | libc::SYS_sync_file_range | libc::SYS_syncfs => {
            cache::write_back_file(file).map(|()| 0)
        }
        libc::SYS_ioctl => {
            let left = size::of(&file.connection.dfs, &file.node)?.saturating_sub(descriptor.slot.offset.load(SeqCst));
            put(third, left.min(i32::MAX as u64) as i32).map(|()| 0)
        }
        libc::SYS_getdents64 => list(descriptor, second, third as u32 as usize),
        libc::SYS_getdents => report::refuse(libc::ENOSYS, "the old system call getdents"),
        _ => attributes::call(number, &frame.arguments[1..], Spot::of_descriptor(descriptor)),
    }
}

/// `close`, `dup2` or `dup3` that closes a placeholder. What was stored in a mapping of its file is written back.
pub fn close(frame: &mut Frame, name: Name) -> Outcome {
    at_work(frame, |frame| {
        let is_mapped = !process::is_borrower() && name.slot().is_ok_and(|slot| cache::exists(slot.file.oid()));
        let written =
            if is_mapped { Descriptor::of(name).and_then(|it| cache::write_back_file(&it.file)) } else { Ok(()) };
        let [first, second, third, ..] = frame.arguments;
        let result = raw::numbers(frame.call(), first, second, third);
        // A borrower leaves its slots to others.
        if !process::is_borrower() && unlinked::closed(name) && library::is_attached() {
            open_file::forget(name);
        }
        if frame.call() == libc::SYS_close { written } else { Ok(()) }.map(|()| Outcome::Done(result))
    })
}

/// `getdents64`: as many entries as the buffer holds, with types and numbers.
fn list(descriptor: &Descriptor, buffer: u64, capacity: usize) -> Result<i64> {
    let (file, mut records) = (&descriptor.file, Vec::new());
    file.node.directory()?;
    let (mut listing, mut position) = (locked(&file.listing), descriptor.slot.offset.load(SeqCst));
    if position == 0 {
        *listing = Listing::default();
    }
    let mut add = |name: &[u8], number: u64, mode: u32, behind: u64| {
        // Two numbers of 64 bits, a length, a type; the name with its NUL; whole words.
        let (start, length) = (records.len(), (19 + name.len() + 1).next_multiple_of(8));
        let fits = start + length <= capacity;
        if fits {
            records.extend(
                [
                    &number.to_ne_bytes()[..],
                    &behind.to_ne_bytes(),
                    &(length as u16).to_ne_bytes(),
                    &[(mode >> 12) as u8],
                    name,
                ]
                .concat(),
            );
            records.resize(start + length, 0);
        }
        fits
    };
    let above = file.node.location().parent;
    let dots = [
        (&b"."[..], file.node.oid),
        (b"..", if file.node.oid == file.connection.root.oid { file.node.oid } else { above }),
    ];
    let mut is_full = false;
    while !is_full {
        let listed: Vec<_> = match dots.get(position as usize) {
            Some((name, oid)) => vec![(*name, *oid, libc::S_IFDIR, position + 1)],
            None => {
                let entries = listing.from(&file.connection.dfs, &file.node, position - FIRST_ENTRY)?;
                entries
                    .into_iter()
                    .map(|(behind, (name, inode))| (&name[..], inode.oid, inode.mode, behind + FIRST_ENTRY))
                    .collect()
            }
        };
        if listed.is_empty() {
            break;
        }
        is_full = !listed.into_iter().all(|(name, oid, mode, behind)| {
            add(name, inode_number(oid), mode, behind).then(|| position = behind).is_some()
        });
    }
    if records.is_empty() && is_full {
        return Errno::err(libc::EINVAL);
    }
    put_bytes(&records, buffer).inspect(|_| descriptor.slot.offset.store(position, SeqCst))
}
