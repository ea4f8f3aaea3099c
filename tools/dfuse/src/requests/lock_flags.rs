//! Whether a lock request is one of flock(2) or of fcntl(2).
//!
//! The kernel says so in `fuse_lk_in.lk_flags`, which `fuser` 0.19 doesn't pass on. Its `Request` is the header of the message in the
//! buffer that the message was read into, so the body follows it. That is read through `/proc/self/mem`, and believed only if the
//! handle and the owner in it are those of the request. Else the lock counts as one of fcntl, with which flock then conflicts.

use fuser::Request;
use std::fs::File;
use std::os::unix::fs::FileExt;
use std::sync::LazyLock;

/// Bytes of `fuse_lk_in`: handle, owner, a lock of 24 bytes, flags, padding.
const BODY_BYTES: usize = 48;
const FLAGS_AT: usize = 40;
/// `FUSE_LK_FLOCK`.
const FLOCK: u32 = 1;

/// Whether a SETLK request with this handle and owner comes from flock(2).
pub fn is_flock(request: &Request, handle: u64, owner: u64) -> bool {
    static MEMORY: LazyLock<std::io::Result<File>> = LazyLock::new(|| File::open("/proc/self/mem"));
    let (address, mut body) = (std::ptr::from_ref(request).addr() + size_of::<Request>(), [0; BODY_BYTES]);
    MEMORY.as_ref().is_ok_and(|memory| memory.read_exact_at(&mut body, address as u64).is_ok())
        && body.starts_with([handle, owner].map(u64::to_ne_bytes).as_flattened())
        && body[FLAGS_AT..].first_chunk().is_some_and(|flags| u32::from_ne_bytes(*flags) & FLOCK != 0)
}
