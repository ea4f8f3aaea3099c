//! Principals of access control lists, and the system's users and groups: `name@` is the local user or group.

use crate::{der, memory};
use daos_common::Der;
use daos_common::acl::{self, Principal};
use daos_export::export;
use daos_os::{principals, users};
use daos_sys as sys;
use libc::{c_char, c_int, gid_t, uid_t};
use std::ffi::CString;
use std::{io, ptr};

/// The answer of the user database, with the code of its failure.
fn found<T>(answer: io::Result<Option<T>>) -> Result<T, Der> {
    match answer {
        Ok(entry) => entry.ok_or(Der::NONEXIST),
        Err(error) if error.raw_os_error() == Some(libc::ENOMEM) => Err(Der::NOMEM),
        Err(_) => Err(Der::MISC),
    }
}

/// The text of a principal, if it has the form of one.
///
/// # Safety
/// NULL or a C string.
unsafe fn valid_principal(principal: *const c_char) -> Option<String> {
    // SAFETY: as the caller says.
    let principal = unsafe { memory::text(principal) }?;
    acl::check_principal(principal).ok()?;
    Some(principal.to_owned())
}

/// # Safety
/// `name` is writable.
unsafe fn put_principal(local: Result<CString, Der>, name: *mut *mut c_char) -> c_int {
    let local = match local {
        Ok(local) => local,
        Err(code) => return der(code),
    };
    let principal = match local.to_str() {
        Ok(local) => memory::c_string(principals::of_name(local).as_bytes()),
        Err(_) => memory::c_string(&[local.as_bytes(), b"@"].concat()),
    };
    // SAFETY: as the caller says.
    unsafe { name.write(principal) };
    if principal.is_null() { der(Der::NOMEM) } else { 0 }
}

/// # Safety
/// `out` is writable.
unsafe fn put_id(id: Result<u32, Der>, out: *mut u32) -> c_int {
    match id {
        Err(code) => der(code),
        Ok(id) => {
            // SAFETY: as the caller says.
            unsafe { out.write(id) };
            0
        }
    }
}

export! { Der;
    fn daos_acl_principal_is_valid(name: *const c_char) -> bool {
        // SAFETY: NULL or a C string.
        unsafe { memory::text(name) }.is_some_and(|name| acl::check_principal(name).is_ok())
    }

    fn daos_acl_uid_to_principal(uid: uid_t, name: *mut *mut c_char) -> c_int {
        if name.is_null() {
            return der(Der::INVAL);
        }
        let local = found(users::raw_user_name(uid));
        // SAFETY: not NULL.
        unsafe { put_principal(local, name) }
    }

    fn daos_acl_gid_to_principal(gid: gid_t, name: *mut *mut c_char) -> c_int {
        if name.is_null() {
            return der(Der::INVAL);
        }
        let local = found(users::raw_group_name(gid));
        // SAFETY: not NULL.
        unsafe { put_principal(local, name) }
    }

    fn daos_acl_principal_to_uid(principal: *const c_char, uid: *mut uid_t) -> c_int {
        // SAFETY: NULL or a C string.
        let (Some(name), false) = (unsafe { valid_principal(principal) }, uid.is_null()) else { return der(Der::INVAL) };
        let id = found(principals::user_id(&name));
        // SAFETY: not NULL.
        unsafe { put_id(id, uid) }
    }

    fn daos_acl_principal_to_gid(principal: *const c_char, gid: *mut gid_t) -> c_int {
        // SAFETY: NULL or a C string.
        let (Some(name), false) = (unsafe { valid_principal(principal) }, gid.is_null()) else { return der(Der::INVAL) };
        let id = found(principals::group_id(&name));
        // SAFETY: not NULL.
        unsafe { put_id(id, gid) }
    }

    fn daos_acl_principal_from_str(
        principal_str: *const c_char, type_: *mut sys::daos_acl_principal_type, name: *mut *mut c_char,
    ) -> c_int {
        // SAFETY: NULL or a C string.
        let text = unsafe { memory::text(principal_str) };
        let (Some(text), false, false) = (text, type_.is_null(), name.is_null()) else { return der(Der::INVAL) };
        let principal = match Principal::parse(text) {
            Ok(principal) => principal,
            Err(error) => return error.rc(),
        };
        let string = match &principal {
            Principal::User(who) | Principal::Group(who) => {
                let string = memory::c_string(who.as_bytes());
                if string.is_null() {
                    return der(Der::NOMEM);
                }
                string
            }
            _ => ptr::null_mut(),
        };
        // SAFETY: not NULL.
        unsafe {
            type_.write(principal.number().into());
            name.write(string);
        }
        0
    }
}
