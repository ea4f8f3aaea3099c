//! Reads and writes of files on dfuse mounts, past the kernel ([`daos_dfs::direct`]).
//!
//! The descriptor is the kernel's, and is asked anew in each call which file it is, with which flags and at which offset. So nothing
//! here can be out of date, and whatever is in doubt is passed to the kernel: appends, set-id files, limits, the end of the file, errors.
//!
//! A read first has the kernel write back what programs stored through mappings. A write needs a lease from dfuse, which keeps the
//! page cache empty meanwhile.
//!
//! libpil4dfs leaves the writes that make a small file to dfuse. Asking for the file and a lease takes more round trips than such a
//! write, and the mount would lose what it has cached of the directory's files.
//!
//! Cost: six system calls that stay in the kernel for each call, and a round trip to dfuse for each lease and each second of reading.

mod connection;

use crate::hook::bitmap::Bitmap;
use crate::hook::frame::{Frame, Outcome};
use crate::hook::raw;
use crate::process::{self, locked};
use crate::transfer::Transfer;
use crate::work::at_work;
use crate::{Library, report, settings, teardown};
use connection::Connection;
use daos_api::Array;
use daos_common::head::HEAD_BYTES;
use daos_dfs::direct::{self, LEASE_TIME, Lease};
use daos_dfs::errno::{Errno, Result};
use rustc_hash::FxHashMap;
use std::ops::RangeInclusive;
use std::sync::{Arc, LazyLock, Mutex};
use std::time::{Duration, Instant};

pub use connection::close_all;

/// How long writes go through the kernel after a lease was refused.
const REFUSED_FOR: Duration = Duration::from_millis(100);

/// The files behind descriptors; an entry counts only while its descriptor is in [`KNOWN`].
static FILES: LazyLock<Mutex<FxHashMap<i32, Arc<File>>>> = LazyLock::new(Mutex::default);
static KNOWN: Bitmap = Bitmap::new();
/// Descriptors whose file is longer than the kernel knows.
static EXTENDED: Bitmap = Bitmap::new();

/// A file that is read or written directly.
struct File {
    /// Device and inode number.
    identity: (u32, u32, u64),
    /// [`process::generation`] when it was opened.
    generation: u32,
    /// `None`: it is left to the kernel.
    array: Option<(&'static Connection, Array)>,
    /// The last answer about a lease, and until when it holds.
    lease: Mutex<Option<(Lease, Instant)>>,
    /// When dfuse was last asked whether it may be read.
    described: Mutex<Instant>,
}

/// What the kernel remembers of a descriptor, if it is a regular file of a mount.
pub fn file_of(fd: i32) -> Option<libc::statx> {
    let mounts = &settings::get().mounts;
    let stat = raw::stat(Some(fd).filter(|fd| *fd >= 0 && !mounts.is_empty())?, libc::AT_STATX_DONT_SYNC).ok()?;
    let is_file = u32::from(stat.stx_mode) & libc::S_IFMT == libc::S_IFREG;
    (is_file && mounts.contains(&(stat.stx_dev_major, stat.stx_dev_minor))).then_some(stat)
}

/// Notes that a descriptor is being closed.
pub fn forget(fd: i32) {
    if EXTENDED.contains(fd) && !process::is_borrower() {
        // A duplicate may stay.
        refresh_size(fd);
    }
    KNOWN.remove(fd);
}

/// As [`forget`] for several.
pub fn forget_range(closed: &RangeInclusive<u64>) {
    KNOWN.iter().filter(|fd| closed.contains(&(*fd as u64))).for_each(forget);
}

/// Has the kernel ask for the size of a file of a mount, before something that relies on what it remembers.
pub fn refresh_size(fd: i32) {
    if file_of(fd).is_some() {
        EXTENDED.remove(fd);
        // dfuse lets it remember nothing of a file that is written directly.
        let _ = raw::stat(fd, 0);
    }
}

/// As [`refresh_size`] for all that were extended, before another process or program gets them.
pub fn refresh_sizes() {
    EXTENDED.iter().for_each(refresh_size);
}

/// Before an `mmap`: a descriptor that is mapped gets no leases, and the mapping has to know the file's size.
pub fn before_mapping(frame: &Frame) {
    let [.., flags, fd, _] = frame.arguments.map(|argument| argument as i32);
    if flags & libc::MAP_ANONYMOUS == 0 && file_of(fd).is_some() {
        if raw::fcntl(fd, libc::F_GETFL, 0) as i32 & libc::O_ACCMODE != libc::O_RDONLY {
            ask(fd, direct::MAPPED);
        }
        refresh_size(fd);
    }
}

/// Answers a read or write of a file of a mount, or passes it.
pub fn transfer(frame: &mut Frame, fd: i32, stat: &libc::statx) -> Outcome {
    let flags = raw::fcntl(fd, libc::F_GETFL, 0) as i32;
    // Stderr is written to by programs that are crashing, where nothing can be allocated.
    if flags & (libc::O_APPEND | libc::O_PATH) != 0
        || fd == libc::STDERR_FILENO
        || process::is_borrower()
        || teardown::is_ending()
    {
        if flags & libc::O_APPEND != 0 {
            refresh_size(fd);
        }
        return Outcome::Pass;
    }
    at_work(frame, |frame| {
        let is_direct = |transfer: &Transfer| is_plain(transfer, flags, stat) && !makes_small_file(fd, transfer, stat);
        let done = Transfer::of(frame).ok().filter(is_direct).and_then(|transfer| {
            let done = direct(fd, stat, &transfer);
            teardown::watch_thread();
            let bytes = done.ok().filter(|bytes| *bytes > 0)?;
            report::count(frame.call(), transfer.bytes);
            Some(bytes)
        });
        Ok(done.map_or(Outcome::Pass, |bytes| Outcome::Done(bytes as i64)))
    })
}

/// Whether a transfer only moves bytes: the kernel would neither refuse it nor do more.
fn is_plain(transfer: &Transfer, flags: i32, stat: &libc::statx) -> bool {
    const HARMLESS: i32 = libc::RWF_HIPRI | libc::RWF_DSYNC | libc::RWF_SYNC;
    let is_allowed = match transfer.is_write {
        false => matches!(flags & libc::O_ACCMODE, libc::O_RDONLY | libc::O_RDWR),
        true => {
            matches!(flags & libc::O_ACCMODE, libc::O_WRONLY | libc::O_RDWR)
                && u32::from(stat.stx_mode) & (libc::S_ISUID | libc::S_ISGID) == 0
                && raw::limit(libc::RLIMIT_FSIZE) == libc::RLIM_INFINITY
        }
    };
    let fits = transfer.offset.is_none_or(|offset| i64::try_from(offset + transfer.bytes as u64).is_ok());
    is_allowed && fits && transfer.bytes > 0 && transfer.flags & !HARMLESS == 0
}

/// Whether libpil4dfs has a write at the end of a file that stays small, through a descriptor that it hasn't used directly.
fn makes_small_file(fd: i32, transfer: &Transfer, stat: &libc::statx) -> bool {
    transfer.is_write
        && settings::get().library == Library::Pil4dfs
        && !KNOWN.contains(fd)
        && stat.stx_size.saturating_add(transfer.bytes as u64) <= HEAD_BYTES
        && transfer.offset.or_else(|| raw::checked(raw::seek(fd, 0, libc::SEEK_CUR)).ok()) == Some(stat.stx_size)
}

/// Transfers directly; how many bytes. With 0 or an error, the kernel is to do it from the start.
fn direct(fd: i32, stat: &libc::statx, transfer: &Transfer) -> Result<usize> {
    let file = file(fd, stat)?;
    let (connection, array) = file.array.as_ref().ok_or(Errno(libc::ENOTSUP))?;
    let lease = if transfer.is_write { Some(file.lease(fd)?) } else { None };
    if !transfer.is_write {
        file.check_locks(fd)?;
        raw::checked(raw::numbers(libc::SYS_fdatasync, fd as u64, 0, 0))?;
    }
    // Others that share the offset get the bytes behind ours.
    let wanted = transfer.bytes as i64;
    let offset = match transfer.offset {
        Some(offset) => offset,
        None => raw::checked(raw::seek(fd, wanted, libc::SEEK_CUR))? - wanted as u64,
    };
    let done = connection.transfer(array, transfer, offset);
    let missing = wanted - done.unwrap_or(0) as i64;
    if transfer.offset.is_none() && missing > 0 {
        raw::seek(fd, -missing, libc::SEEK_CUR);
    }
    if let Some((mut lease, until)) = lease {
        if Instant::now() >= until {
            lease = file.ask_for_lease(fd, direct::LEASE_AFTER_WRITE).0;
        }
        if offset + wanted as u64 > stat.stx_size {
            EXTENDED.insert(fd);
            if lease != Lease::Granted {
                refresh_size(fd);
            }
        }
    }
    done
}

fn file(fd: i32, stat: &libc::statx) -> Result<Arc<File>> {
    crate::library::attach()?;
    let (identity, generation) = ((stat.stx_dev_major, stat.stx_dev_minor, stat.stx_ino), process::generation());
    let known =
        locked(&FILES).get(&fd).filter(|file| (file.identity, file.generation) == (identity, generation)).cloned();
    if let Some(file) = known.filter(|_| KNOWN.contains(fd)) {
        return Ok(file);
    }
    let described = Mutex::new(Instant::now());
    let array = connection::open(fd).inspect(|_| report::count_file()).ok();
    let file = Arc::new(File { identity, generation, array, lease: Mutex::default(), described });
    if let Some(parents) = locked(&FILES).insert(fd, file.clone()).filter(|old| old.generation != generation) {
        std::mem::forget(parents);
    }
    KNOWN.insert(fd);
    Ok(file)
}

impl File {
    /// Fails if the descriptor has lost a lock.
    fn check_locks(&self, fd: i32) -> Result<()> {
        let now = Instant::now();
        if now >= *locked(&self.described) + direct::DESCRIPTION_TIME {
            connection::describe(fd)?;
            *locked(&self.described) = now;
        }
        Ok(())
    }

    /// A lease that holds now, and its end.
    fn lease(&self, fd: i32) -> Result<(Lease, Instant)> {
        let known = locked(&self.lease).filter(|(_, until)| Instant::now() < *until);
        match known.unwrap_or_else(|| self.ask_for_lease(fd, direct::LEASE)) {
            (Lease::Refused, _) => Errno::err(libc::EAGAIN),
            granted => Ok(granted),
        }
    }

    fn ask_for_lease(&self, fd: i32, command: u32) -> (Lease, Instant) {
        let (asked, lease) = (Instant::now(), Lease::of_result(ask(fd, command)));
        *locked(&self.lease).insert((lease, asked + if lease == Lease::Refused { REFUSED_FOR } else { LEASE_TIME }))
    }
}

/// An ioctl without data.
fn ask(fd: i32, command: u32) -> i64 {
    raw::numbers(libc::SYS_ioctl, fd as u64, command.into(), 0)
}
