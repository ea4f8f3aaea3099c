//! System calls made here rather than in the C library: nothing intercepts them, and `errno` stays as it is.

use daos_dfs::errno::{Errno, Result};
use std::arch::asm;

/// Makes a system call; negative errno values are errors.
///
/// # Safety
/// As the system call asks.
pub unsafe fn call(number: i64, arguments: [u64; 6]) -> i64 {
    let [a, b, c, d, e, f] = arguments;
    let result;
    // SAFETY: the kernel changes rax, rcx and r11 alone; memory as the caller answers for.
    unsafe {
        asm!(
            "syscall",
            inlateout("rax") number => result,
            in("rdi") a, in("rsi") b, in("rdx") c, in("r10") d, in("r8") e, in("r9") f,
            lateout("rcx") _, lateout("r11") _,
            options(nostack),
        );
    }
    result
}

/// As [`call`] for those of up to three numbers that reach no memory.
pub fn numbers(number: i64, a: u64, b: u64, c: u64) -> i64 {
    // SAFETY: used with calls that take numbers only.
    unsafe { call(number, [a, b, c, 0, 0, 0]) }
}

/// The result of a system call as a count or an error.
///
/// # Errors
/// Its errno.
pub fn checked(result: i64) -> Result<u64> {
    u64::try_from(result).map_err(|_| Errno(-result as i32))
}

/// The address of something, as an argument of a system call.
pub fn address<T: ?Sized>(pointer: *const T) -> u64 {
    pointer.cast::<u8>().expose_provenance() as u64
}

/// What an argument of a system call points to.
pub fn pointer<T>(argument: u64) -> *mut T {
    std::ptr::with_exposed_provenance_mut(argument as usize)
}

/// Moves the kernel's offset of a descriptor; where it is then.
pub fn seek(fd: i32, offset: i64, whence: i32) -> i64 {
    numbers(libc::SYS_lseek, fd as u64, offset as u64, whence as u64)
}

/// `statx` of a descriptor's type, number and size, with `AT_STATX_*` flags.
///
/// # Errors
/// EBADF.
pub fn stat(fd: i32, sync: i32) -> Result<libc::statx> {
    // SAFETY: a structure of numbers.
    let mut found: libc::statx = unsafe { std::mem::zeroed() };
    let (flags, wanted) =
        (libc::AT_EMPTY_PATH | sync, libc::STATX_TYPE | libc::STATX_MODE | libc::STATX_INO | libc::STATX_SIZE);
    let arguments = [fd as u64, address(c""), flags as u64, wanted.into(), address(&raw mut found), 0];
    // SAFETY: a C string, and the structure is live.
    checked(unsafe { call(libc::SYS_statx, arguments) }).map(|_| found)
}

/// The soft limit of a resource.
pub fn limit(resource: u32) -> u64 {
    let mut limits = [u64::MAX; 2];
    // SAFETY: the kernel's `struct rlimit` is two numbers.
    unsafe { call(libc::SYS_getrlimit, [resource.into(), address(&raw mut limits), 0, 0, 0, 0]) };
    limits[0]
}

/// Closes a descriptor.
pub fn close(fd: i32) -> i64 {
    numbers(libc::SYS_close, fd as u64, 0, 0)
}

/// `fcntl` with a number.
pub fn fcntl(fd: i32, command: i32, argument: u64) -> i64 {
    numbers(libc::SYS_fcntl, fd as u64, command as u64, argument)
}

/// This process's id, also in a child that borrows its parent's memory.
pub fn process() -> i64 {
    numbers(libc::SYS_getpid, 0, 0, 0)
}
