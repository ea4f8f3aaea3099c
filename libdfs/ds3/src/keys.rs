//! Keys and names: which are valid, and how versions are spelled.

use daos_dfs::errno::{Errno, Result};
use daos_dfs::layout::entry::check_name;

/// Longest key in bytes.
pub const KEY_MAX_BYTES: usize = daos_sys::DS3_MAX_KEY as usize - 1;
/// What the link to the latest version has in the place of an instance.
pub const LATEST: &[u8] = b"[latest]";

/// Whether a directory entry can have this name. The dots can't, so no name leads out of its directory.
pub fn is_name(name: &[u8]) -> bool {
    check_name(name).is_ok() && name != b"." && name != b".."
}

/// Checks the name of something that is to be made.
///
/// # Errors
/// EINVAL.
pub fn check_new_name(name: &[u8]) -> Result<()> {
    if is_name(name) { Ok(()) } else { Errno::err(libc::EINVAL) }
}

/// A path up to and with its last slash, and the rest.
pub fn split(path: &[u8]) -> (&[u8], &[u8]) {
    path.split_at(path.iter().rposition(|byte| *byte == b'/').map_or(0, |at| at + 1))
}

/// The names in a path; leading and repeated slashes count for nothing.
pub fn names(path: &[u8]) -> impl Iterator<Item = &[u8]> {
    path.split(|byte| *byte == b'/').filter(|name| !name.is_empty())
}

/// Whether an object can have this key.
pub fn is_key(key: &[u8]) -> bool {
    is_name(split(key).1) && names(key).all(is_name)
}

/// A name without the `[INSTANCE]` at its end.
pub fn without_instance(name: &[u8]) -> &[u8] {
    let open = name.iter().rposition(|byte| *byte == b'[').filter(|_| name.ends_with(b"]"));
    &name[..open.unwrap_or(name.len())]
}
