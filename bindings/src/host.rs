//! Calls of the C library that libdfs needs. They aren't direct system calls, so that preloaded libraries see them.

use std::ffi::{CStr, CString};
use std::io::{Error, Result};
use std::os::unix::ffi::OsStrExt;
use std::path::Path;

/// The effective user and group.
pub fn effective_ids() -> (u32, u32) {
    // SAFETY: neither call can fail.
    unsafe { (libc::geteuid(), libc::getegid()) }
}

/// The real user and group.
pub fn real_ids() -> (u32, u32) {
    // SAFETY: neither call can fail.
    unsafe { (libc::getuid(), libc::getgid()) }
}

fn c_path(path: &Path) -> Result<CString> {
    CString::new(path.as_os_str().as_bytes()).map_err(|_| Error::from_raw_os_error(libc::EINVAL))
}

/// `lgetxattr`: the part of `buffer` that has the value.
///
/// # Errors
/// Its errno.
pub fn get_xattr<'a>(path: &Path, name: &CStr, buffer: &'a mut [u8]) -> Result<&'a [u8]> {
    // SAFETY: both strings are NUL-terminated, and the buffer has the length given.
    let size =
        unsafe { libc::lgetxattr(c_path(path)?.as_ptr(), name.as_ptr(), buffer.as_mut_ptr().cast(), buffer.len()) };
    usize::try_from(size).map(|size| &buffer[..size]).map_err(|_| Error::last_os_error())
}

/// `lsetxattr`.
///
/// # Errors
/// Its errno.
pub fn set_xattr(path: &Path, name: &CStr, value: &[u8]) -> Result<()> {
    // SAFETY: both strings are NUL-terminated, and the value has its length.
    let rc = unsafe { libc::lsetxattr(c_path(path)?.as_ptr(), name.as_ptr(), value.as_ptr().cast(), value.len(), 0) };
    if rc == 0 { Ok(()) } else { Err(Error::last_os_error()) }
}

/// A time in the local zone.
pub fn local_time(seconds: libc::time_t) -> libc::tm {
    // SAFETY: plain data whose zero value is valid; both live through the call.
    unsafe {
        let mut parts = std::mem::zeroed();
        libc::localtime_r(&seconds, &mut parts);
        parts
    }
}

/// The name of a user in access control lists.
///
/// # Errors
/// `NONEXIST`: there is no such user.
pub fn principal(uid: u32) -> daos_common::Result<String> {
    let mut name = std::ptr::null_mut();
    // SAFETY: `name` is live; on success it is a C string from malloc that is ours.
    unsafe {
        crate::check(daos_sys::daos_acl_uid_to_principal(uid, &mut name), "daos_acl_uid_to_principal")?;
        let text = CStr::from_ptr(name).to_string_lossy().into_owned();
        libc::free(name.cast());
        Ok(text)
    }
}
