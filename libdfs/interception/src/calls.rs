//! System calls that the gate looks at: which are ours, and who answers them.
//!
//! A call is *passed*, and happens as if nobody had looked, or *done*, with the kernel's kind of result. Looking must be quick
//! and may happen anywhere, inside `malloc` and in signal handlers too: no lock, no memory. Only what is ours goes through
//! [`at_work`], where signals wait and forks do, too.

use crate::hook::gate::{self, BORROWERS, FOREIGN, Frame, Look};
use crate::hook::raw;
use crate::own::{self, HIDDEN};
use crate::settings::{self, Settings};
use crate::{mounted, process, programs, report, standalone};
use daos_dfs::errno::{Errno, Result};
use std::panic::{AssertUnwindSafe, catch_unwind};
use std::sync::atomic::Ordering;

/// What becomes of a system call.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Outcome {
    /// It happens as it stands.
    Pass,
    /// It is over with this result.
    Done(i64),
}

impl Outcome {
    /// The call has failed.
    pub fn failed(errno: i32) -> Outcome {
        Outcome::Done(-i64::from(errno))
    }
}

/// Reads and writes.
pub const TRANSFERS: [i64; 10] = [
    libc::SYS_read,
    libc::SYS_write,
    libc::SYS_pread64,
    libc::SYS_pwrite64,
    libc::SYS_readv,
    libc::SYS_writev,
    libc::SYS_preadv,
    libc::SYS_pwritev,
    libc::SYS_preadv2,
    libc::SYS_pwritev2,
];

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
        libc::SYS_rt_sigaction => gate::note_handler(),
        libc::SYS_clone | libc::SYS_clone3 | libc::SYS_vfork => programs::before_child(frame),
        libc::SYS_execve | libc::SYS_execveat => return programs::execute(frame),
        libc::SYS_exit_group => programs::exit(frame),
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
            note_foreign(fd);
            Outcome::Pass
        }
    }
}

/// Notes that a descriptor is neither of the container without a mount nor a file of a mount, if it is open.
pub fn note_foreign(fd: i32) {
    if BORROWERS.load(Ordering::Relaxed) != 0 {
        if process::is_borrower() {
            return;
        }
        process::take_back();
    }
    if raw::fcntl(fd, libc::F_GETFD, 0) >= 0 {
        FOREIGN.insert(fd);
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

/// Does what is ours to do: signals with handlers wait, forks wait, and what the work itself calls is not looked at.
pub fn at_work(frame: &mut Frame, work: impl FnOnce(&mut Frame) -> Result<Outcome>) -> Outcome {
    frame.hold_signals();
    let done = process::busy(|| work(frame));
    report::flush();
    done.unwrap_or_else(|Errno(errno)| Outcome::failed(errno))
}

/// A read or write, in any of its forms.
pub struct Transfer {
    /// It writes.
    pub is_write: bool,
    /// The buffers that aren't empty.
    pub buffers: Vec<libc::iovec>,
    /// Their bytes.
    pub bytes: usize,
    /// Where; `None` for the descriptor's offset.
    pub offset: Option<u64>,
    /// `RWF_*`
    pub flags: i32,
}

impl Transfer {
    /// Most buffers of one call (`UIO_MAXIOV`).
    const BUFFERS_MAX: u64 = 1024;
    /// Most bytes that Linux transfers in one call.
    const BYTES_MAX: usize = 0x7fff_f000;

    /// Takes a call of [`TRANSFERS`] apart.
    ///
    /// # Errors
    /// As [`Transfer::new`].
    pub fn of(frame: &Frame) -> Result<Transfer> {
        let (number, [_, address, count, offset, _, flags]) = (frame.call(), frame.arguments);
        let is_write = [libc::SYS_write, libc::SYS_writev, libc::SYS_pwrite64, libc::SYS_pwritev, libc::SYS_pwritev2]
            .contains(&number);
        let is_vector = ![libc::SYS_read, libc::SYS_write, libc::SYS_pread64, libc::SYS_pwrite64].contains(&number);
        let (offset, flags) = match number {
            libc::SYS_read | libc::SYS_write | libc::SYS_readv | libc::SYS_writev => (None, 0),
            libc::SYS_preadv2 | libc::SYS_pwritev2 => ((offset != u64::MAX).then_some(offset), flags as i32),
            _ => (Some(offset), 0),
        };
        Ok(Transfer { flags, ..Transfer::new(is_write, is_vector, (address, count), offset)? })
    }

    /// A transfer of one buffer, or of a vector of them, by address and length as the program gave them.
    ///
    /// # Errors
    /// EINVAL: too many buffers, or a negative offset; EFAULT: memory that the program doesn't have.
    pub fn new(is_write: bool, is_vector: bool, (address, count): (u64, u64), offset: Option<u64>) -> Result<Transfer> {
        if offset.is_some_and(|offset| (offset as i64) < 0)
            || (count as i64) < 0
            || is_vector && count > Transfer::BUFFERS_MAX
        {
            return Errno::err(libc::EINVAL);
        }
        let one = [libc::iovec { iov_base: raw::pointer(address), iov_len: count as usize }];
        let given = match is_vector {
            true if count == 0 => &[][..],
            true => {
                check_memory(address, count as usize * size_of::<libc::iovec>(), false)?;
                // SAFETY: the program's vector, which is there.
                unsafe { std::slice::from_raw_parts(raw::pointer(address), count as usize) }
            }
            false => &one,
        };
        let (mut buffers, mut bytes) = (Vec::with_capacity(given.len()), 0);
        for buffer in given {
            let iov_len = buffer.iov_len.min(Transfer::BYTES_MAX - bytes);
            if iov_len > 0 {
                check_memory(raw::address(buffer.iov_base), iov_len, !is_write)?;
                buffers.push(libc::iovec { iov_len, ..*buffer });
                bytes += iov_len;
            }
        }
        Ok(Transfer { is_write, buffers, bytes, offset, flags: 0 })
    }

    /// Calls `io` with the buffers as libdaos takes them.
    pub fn with_list<T>(&self, io: impl FnOnce(*mut daos_sys::d_sg_list_t) -> T) -> T {
        let iov =
            |it: &libc::iovec| daos_sys::d_iov_t { iov_buf: it.iov_base, iov_buf_len: it.iov_len, iov_len: it.iov_len };
        let mut iovs: Vec<_> = self.buffers.iter().map(iov).collect();
        io(&mut daos_sys::d_sg_list_t { sg_nr: iovs.len() as u32, sg_nr_out: 0, sg_iovs: iovs.as_mut_ptr() })
    }
}

/// Checks the first and last page of a buffer, where the kernel can tell (Linux 5.14): a bad pointer is an error, not a crash.
///
/// # Errors
/// EFAULT.
pub fn check_memory(address: u64, bytes: usize, is_written: bool) -> Result<()> {
    const PAGE: u64 = 4096;
    let advice = if is_written { libc::MADV_POPULATE_WRITE } else { libc::MADV_POPULATE_READ } as u64;
    let advise = |page: u64, pages: u64| raw::numbers(libc::SYS_madvise, page * PAGE, pages * PAGE, advice);
    // Without pages only the advice is checked.
    let is_bad = |page: u64, pages: u64| advise(page, pages) != 0 && advise(0, 0) == 0;
    let (first, last) = (address / PAGE, address.checked_add(bytes as u64 - 1).ok_or(Errno(libc::EFAULT))? / PAGE);
    let is_bad = if last - first < 2 { is_bad(first, last - first + 1) } else { is_bad(first, 1) || is_bad(last, 1) };
    if address == 0 || is_bad { Errno::err(libc::EFAULT) } else { Ok(()) }
}
