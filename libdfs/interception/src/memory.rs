//! Checked access to the calling program's memory: a bad pointer gives EFAULT, as it would from the kernel.

use crate::hook::raw;
use daos_dfs::errno::{Errno, Result};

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

/// Writes a result to where the caller wants it.
///
/// # Errors
/// EFAULT.
pub fn put<T>(to: u64, value: T) -> Result<()> {
    check_memory(to, size_of::<T>(), true)?;
    // SAFETY: the caller's memory for this call's result.
    unsafe { raw::pointer::<T>(to).write_unaligned(value) };
    Ok(())
}

/// Reads an argument from the caller's memory; `T` is made of numbers.
///
/// # Errors
/// EFAULT.
pub fn get<T>(from: u64) -> Result<T> {
    check_memory(from, size_of::<T>(), false)?;
    // SAFETY: the caller's memory, which is there.
    Ok(unsafe { raw::pointer::<T>(from).read_unaligned() })
}

/// Copies bytes to the caller's buffer, which is large enough; how many.
///
/// # Errors
/// EFAULT.
pub fn put_bytes(bytes: &[u8], to: u64) -> Result<i64> {
    if !bytes.is_empty() {
        check_memory(to, bytes.len(), true)?;
        // SAFETY: the caller's buffer, within its length.
        unsafe { std::ptr::copy_nonoverlapping(bytes.as_ptr(), raw::pointer(to), bytes.len()) };
    }
    Ok(bytes.len() as i64)
}
