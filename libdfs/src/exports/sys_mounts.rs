//! Mounts whose calls name their objects by paths: `dfs_sys_t`.

use super::{global_bytes, guard, mounts, not_null, optional_text, store, store_global};
use daos_api::{ContRef, PoolRef, PropList};
use daos_common::ids::EPOCH_MAX;
use daos_dfs::admin::{cont, global};
use daos_dfs::errno::{Errno, Result};
use daos_dfs::mount::dfs::{Dfs, Moment, Owner};
use daos_dfs::ops::paths::PathFs;
use daos_export::export;
use daos_sys as sys;
use libc::{c_char, c_int};

/// `DFS_SYS_NO_CACHE`: every path is looked up from the root. So it is without this.
const NO_CACHE: c_int = 1;
/// `DFS_SYS_NO_LOCK`: the caller promises to use one thread. Locks are taken all the same; nobody waits for them then.
const NO_LOCK: c_int = 2;

/// The mount behind a pointer.
///
/// # Safety
/// NULL, or from a call of this library that mounts and not yet unmounted.
pub(super) unsafe fn paths<'a>(dfs_sys: *mut sys::dfs_sys_t) -> Result<&'a PathFs> {
    // SAFETY: the caller's promise.
    unsafe { dfs_sys.cast::<PathFs>().as_ref() }.ok_or(Errno(libc::EINVAL))
}

/// Mounts with `mount` and gives the result to the caller. Wrong flags are found before.
///
/// # Safety
/// `out` is NULL or valid for a write.
unsafe fn give(out: *mut *mut sys::dfs_sys_t, sflags: c_int, mount: impl FnOnce() -> Result<Dfs>) -> Result<()> {
    not_null(out)?;
    if sflags & !(NO_CACHE | NO_LOCK) != 0 {
        return Errno::err(libc::EINVAL);
    }
    let paths = PathFs::new(Box::new(mount()?))?;
    // SAFETY: checked above.
    unsafe { store(out, Box::into_raw(Box::new(paths)).cast()) };
    Ok(())
}

/// Takes a mount back from the caller, if it may end now.
///
/// # Safety
/// As [`paths`]; after success the pointer is no longer valid.
unsafe fn take(dfs_sys: *mut sys::dfs_sys_t, owner: Owner) -> Result<Box<Dfs>> {
    // SAFETY: the caller's promise.
    let mounted = unsafe { paths(dfs_sys) }?.dfs();
    if mounted.owner() != owner {
        return Errno::err(libc::EINVAL);
    }
    if mounted.handles_in_use() {
        return Errno::err(libc::EBUSY);
    }
    // SAFETY: it came from a box, and the caller gives it back here.
    Ok(unsafe { Box::from_raw(dfs_sys.cast::<PathFs>()) }.into_dfs())
}

export! { Errno;
    fn dfs_sys_mount(
        poh: sys::daos_handle_t,
        coh: sys::daos_handle_t,
        mflags: c_int,
        sflags: c_int,
        dfs_sys: *mut *mut sys::dfs_sys_t,
    ) -> c_int {
        let mount = || Dfs::mount(PoolRef::from_raw(poh), ContRef::from_raw(coh), mflags, EPOCH_MAX);
        // SAFETY: the caller's promise.
        guard(|| unsafe { give(dfs_sys, sflags, mount) })
    }
}

export! { Errno;
    fn dfs_sys_umount(dfs_sys: *mut sys::dfs_sys_t) -> c_int {
        // SAFETY: the caller's promise.
        guard(|| unsafe { take(dfs_sys, Owner::Caller) }.map(drop))
    }
}

export! { Errno;
    fn dfs_sys_connect(
        pool: *const c_char,
        sys_name: *const c_char,
        cont: *const c_char,
        mflags: c_int,
        sflags: c_int,
        attr: *mut sys::dfs_attr_t,
        dfs_sys: *mut *mut sys::dfs_sys_t,
    ) -> c_int {
        // SAFETY: the caller's promise.
        let mount = || unsafe { mounts::connect(pool, sys_name, cont, mflags, Moment::Newest, attr) };
        // SAFETY: likewise.
        guard(|| unsafe { give(dfs_sys, sflags, mount) })
    }
}

export! { Errno;
    fn dfs_sys_disconnect(dfs_sys: *mut sys::dfs_sys_t) -> c_int {
        // SAFETY: the caller's promise.
        guard(|| unsafe { take(dfs_sys, Owner::Library) }.map(cont::disconnect))
    }
}

export! { Errno;
    fn dfs_sys_set_prefix(dfs_sys: *mut sys::dfs_sys_t, prefix: *const c_char) -> c_int {
        // SAFETY: the caller's promise.
        guard(|| unsafe { paths(dfs_sys)?.dfs().set_prefix(optional_text(prefix).unwrap_or_default()) })
    }
}

export! { Errno;
    fn dfs_sys2base(dfs_sys: *mut sys::dfs_sys_t, dfs: *mut *mut sys::dfs_t) -> c_int {
        guard(|| {
            not_null(dfs)?;
            // SAFETY: the caller's promise. The mount stays where it is as long as `dfs_sys` lives.
            unsafe { store(dfs, std::ptr::from_ref(paths(dfs_sys)?.dfs()).cast_mut().cast()) };
            Ok(())
        })
    }
}

export! { Errno;
    fn dfs_sys_local2global(dfs_sys: *mut sys::dfs_sys_t, glob: *mut sys::d_iov_t) -> c_int {
        // SAFETY: the caller's promise.
        guard(|| unsafe { store_global(glob, global::pack_mount(paths(dfs_sys)?.dfs())) })
    }
}

export! { Errno;
    fn dfs_sys_global2local(
        poh: sys::daos_handle_t,
        coh: sys::daos_handle_t,
        mflags: c_int,
        sflags: c_int,
        glob: sys::d_iov_t,
        dfs_sys: *mut *mut sys::dfs_sys_t,
    ) -> c_int {
        let mount = || {
            let (pool, cont) = (PoolRef::from_raw(poh), ContRef::from_raw(coh));
            let uuid = cont.query(&mut PropList::new())?.uuid;
            // SAFETY: the caller's promise.
            global::unpack_mount(pool, cont, uuid, mflags, unsafe { global_bytes(&glob) }?)
        };
        // SAFETY: the caller's promise.
        guard(|| unsafe { give(dfs_sys, sflags, mount) })
    }
}

export! { Errno;
    fn dfs_sys_local2global_all(dfs_sys: *mut sys::dfs_sys_t, glob: *mut sys::d_iov_t) -> c_int {
        // SAFETY: the caller's promise.
        guard(|| unsafe { store_global(glob, global::pack_all(paths(dfs_sys)?.dfs())?) })
    }
}

export! { Errno;
    fn dfs_sys_global2local_all(
        mflags: c_int,
        sflags: c_int,
        glob: sys::d_iov_t,
        dfs_sys: *mut *mut sys::dfs_sys_t,
    ) -> c_int {
        let mount = || {
            mounts::check_initialised()?;
            // SAFETY: the caller's promise.
            global::unpack_all(mflags, unsafe { global_bytes(&glob) }?)
        };
        // SAFETY: likewise.
        guard(|| unsafe { give(dfs_sys, sflags, mount) })
    }
}
