//! What the libraries say on stderr: why something was refused, and what `D_IL_REPORT` asks for, in upstream's words.
//!
//! Lines are kept until the call's work has ended: stderr may be a file that only we can write to.

use crate::process::locked;
use crate::{Library, settings};
use daos_dfs::errno::{Errno, Result};
use std::fmt::Write as _;
use std::io::Write as _;
use std::sync::Mutex;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};

/// What is counted, by the system calls that count for it.
const KINDS: [(&str, &[i64]); 14] = [
    ("read", &[libc::SYS_read, libc::SYS_readv, libc::SYS_pread64, libc::SYS_preadv, libc::SYS_preadv2]),
    ("write", &[libc::SYS_write, libc::SYS_writev, libc::SYS_pwrite64, libc::SYS_pwritev, libc::SYS_pwritev2]),
    ("open", &[libc::SYS_open, libc::SYS_openat, libc::SYS_openat2, libc::SYS_creat]),
    ("stat", &[libc::SYS_stat, libc::SYS_lstat, libc::SYS_fstat, libc::SYS_newfstatat, libc::SYS_statx]),
    ("opendir", &[]),
    ("readdir", &[libc::SYS_getdents64]),
    ("link", &[libc::SYS_link, libc::SYS_linkat, libc::SYS_symlink, libc::SYS_symlinkat]),
    ("unlink", &[libc::SYS_unlink, libc::SYS_unlinkat]),
    ("rdlink", &[libc::SYS_readlink, libc::SYS_readlinkat]),
    ("seek", &[libc::SYS_lseek]),
    ("mkdir", &[libc::SYS_mkdir, libc::SYS_mkdirat]),
    ("rmdir", &[libc::SYS_rmdir]),
    ("rename", &[libc::SYS_rename, libc::SYS_renameat, libc::SYS_renameat2]),
    ("mmap", &[libc::SYS_mmap]),
];
/// Places of the reads and writes in [`KINDS`].
const READS: usize = 0;
const WRITES: usize = 1;

static COUNTS: [AtomicU64; KINDS.len()] = [const { AtomicU64::new(0) }; KINDS.len()];
/// Files of mounts that were read or written directly.
static FILES: AtomicU64 = AtomicU64::new(0);
/// Text that waits to be written, and the lines that were said once.
static LINES: Mutex<(String, Vec<String>)> = Mutex::new((String::new(), Vec::new()));
static HAS_LINES: AtomicBool = AtomicBool::new(false);

/// Says something, unless this process has said it.
pub fn say_once(line: String) {
    if !locked(&LINES).1.contains(&line) {
        say(&format!("{}: {line}", settings::get().library.name()));
        locked(&LINES).1.push(line);
    }
}

/// Refuses what only a mount can do.
///
/// # Errors
/// `errno`, always.
pub fn refuse<T>(errno: i32, what: &str) -> Result<T> {
    say_once(format!("{what} can't be done without a mount: mount the container with dfuse"));
    Errno::err(errno)
}

fn say(line: &str) {
    let _ = writeln!(locked(&LINES).0, "{line}");
    HAS_LINES.store(true, Ordering::Release);
}

/// Writes what was said; called outside of the work.
pub fn flush() {
    if HAS_LINES.load(Ordering::Relaxed) && HAS_LINES.swap(false, Ordering::Acquire) {
        let text = std::mem::take(&mut locked(&LINES).0);
        // SAFETY: only borrowed. The standard library's own handle has a lock, which a fork may have left taken.
        let stderr = std::mem::ManuallyDrop::new(unsafe { <std::fs::File as std::os::fd::FromRawFd>::from_raw_fd(2) });
        let _ = (&*stderr).write_all(text.as_bytes());
    }
}

/// Counts a call that was answered here; `bytes` are those that a read or write asked for.
pub fn count(number: i64, bytes: usize) {
    let settings = settings::get();
    let Some(logged) = settings.report else { return };
    let Some(at) = KINDS.iter().position(|(_, numbers)| numbers.contains(&number)) else { return };
    if COUNTS[at].fetch_add(1, Ordering::Relaxed) < logged && settings.library == Library::Ioil {
        say(&format!("[libioil] Intercepting {} of size {bytes}", KINDS[at].0));
    }
}

/// Counts a file of a mount that is read or written directly, as an opening.
pub fn count_file() {
    FILES.fetch_add(1, Ordering::Relaxed);
    if settings::get().library == Library::Pil4dfs {
        count(libc::SYS_open, 0);
    }
}

/// Whether any call was counted.
pub fn has_counts() -> bool {
    COUNTS.iter().any(|count| count.load(Ordering::Relaxed) > 0)
}

/// Says the summary, once, if it is wanted.
pub fn summarise() {
    static IS_SAID: AtomicBool = AtomicBool::new(false);
    if settings::get().report.is_none() || IS_SAID.swap(true, Ordering::Relaxed) {
        return;
    }
    let counts = COUNTS.each_ref().map(|count| count.load(Ordering::Relaxed));
    if settings::get().library == Library::Ioil {
        let (reads, writes, files) = (counts[READS], counts[WRITES], FILES.load(Ordering::Relaxed));
        if files > 0 {
            say(&format!("[libioil] Performed {reads} reads and {writes} writes from {files} files"));
        }
        return;
    }
    say("libpil4dfs intercepting summary for ops on DFS:");
    for (at, ((name, _), count)) in KINDS.iter().zip(counts).enumerate() {
        say(&format!("[{name:<7}]  {count}{}", if at == WRITES { "\n" } else { "" }));
    }
    say(&format!("\n[op_sum ]  {}", counts.iter().sum::<u64>()));
}
