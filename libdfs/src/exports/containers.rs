//! Containers as a whole: checking, counting, owners.

use super::{guard, not_null, optional_text, text, utf8};
use daos_api::{ContRef, PoolRef};
use daos_dfs::admin::check;
use daos_dfs::admin::check::Wanted;
use daos_dfs::admin::cont;
use daos_dfs::errno::{Errno, Result};
use daos_export::export;
use daos_sys as sys;
use libc::{c_char, c_int};
use std::time::Instant;

export! { Errno;
    fn dfs_cont_check(
        poh: sys::daos_handle_t,
        cont: *const c_char,
        flags: u64,
        name: *const c_char,
    ) -> c_int {
        guard(|| {
            // SAFETY: the caller's promise.
            let (cont, name) = unsafe { (utf8(text(cont)?)?, optional_text(name)) };
            let wants = |bit: u32| flags & u64::from(bit) != 0;
            let wanted = Wanted {
                print: wants(sys::DFS_CHECK_PRINT),
                remove: wants(sys::DFS_CHECK_REMOVE),
                relink: wants(sys::DFS_CHECK_RELINK),
                verify: wants(sys::DFS_CHECK_VERIFY),
                evict: wants(sys::DFS_CHECK_EVICT_ALL),
                directory: name.map(<[u8]>::to_vec),
            };
            let began = Instant::now();
            println!("DFS checker: Start ({})", check::time_name());
            let found = check::check(PoolRef::from_raw(poh), cont, &wanted, &mut |line| println!("{line}"))?;
            println!("DFS checker: Done! (runtime: {} sec)\n{found}", began.elapsed().as_secs());
            if found.damaged > 0 || found.kept > 0 || found.split > 0 || found.leaves_miscounted(&wanted) {
                return Errno::err(libc::EIO);
            }
            Ok(())
        })
    }
}

export! { Errno;
    fn dfs_cont_scan(
        poh: sys::daos_handle_t,
        cont: *const c_char,
        _flags: u64,
        name: *const c_char,
    ) -> c_int {
        guard(|| {
            // SAFETY: the caller's promise.
            let (cont, name) = unsafe { (utf8(text(cont)?)?, optional_text(name)) };
            println!("{}", check::scan(PoolRef::from_raw(poh), cont, name.unwrap_or(b"/"))?);
            Ok(())
        })
    }
}

export! { Errno;
    fn dfs_cont_set_owner(
        coh: sys::daos_handle_t,
        user: sys::d_string_t,
        uid: sys::uid_t,
        group: sys::d_string_t,
        gid: sys::gid_t,
    ) -> c_int {
        guard(|| {
            not_null(if user.is_null() { group } else { user })?;
            // SAFETY: the caller's promise, for both names and both look-ups.
            let (user, group) = unsafe {
                (
                    principal(user, uid, |name, id| sys::daos_acl_principal_to_uid(name, id))?,
                    principal(group, gid, |name, id| sys::daos_acl_principal_to_gid(name, id))?,
                )
            };
            cont::set_owner(ContRef::from_raw(coh), user, group)
        })
    }
}

/// A principal with its number, which is looked up on this machine if it is -1.
///
/// # Safety
/// NULL, or NUL-terminated.
unsafe fn principal<'a>(
    name: sys::d_string_t,
    id: u32,
    look_up: impl FnOnce(*const c_char, *mut u32) -> c_int,
) -> Result<Option<(&'a str, u32)>> {
    // SAFETY: the caller's promise.
    let Some(text) = (unsafe { optional_text(name) }) else { return Ok(None) };
    let mut id = id;
    if id == u32::MAX && look_up(name, &mut id) != 0 {
        return Errno::err(libc::EINVAL);
    }
    Ok(Some((utf8(text)?, id)))
}
