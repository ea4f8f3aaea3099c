//! Numbers that no other process is likely to choose. They come from the kernel, so a forked child draws its own.

use crate::loader::fatal;

pub fn random_number() -> u64 {
    let mut number = 0u64;
    // SAFETY: a place of this size. So few bytes are given whole.
    while unsafe { libc::getrandom((&raw mut number).cast(), size_of::<u64>(), 0) } < 0 {
        let error = std::io::Error::last_os_error();
        if error.kind() != std::io::ErrorKind::Interrupted {
            fatal(&format!("the system call getrandom fails: {error}. Allow it to this program"));
        }
    }
    number
}
