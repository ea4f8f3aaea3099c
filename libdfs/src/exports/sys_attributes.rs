//! Attributes and extended attributes by paths. Flags are open flags: O_NOFOLLOW means a symlink itself.

use super::attributes::{change_from, store_stat};
use super::sys_mounts::paths;
use super::{guard, not_null, text};
use daos_dfs::errno::{Errno, Result};
use daos_dfs::layout::entry::Time;
use daos_dfs::mount::node::NodeKind;
use daos_dfs::ops::setattr;
use daos_dfs::ops::setattr::Change;
use daos_dfs::ops::xattr;
use daos_export::export;
use daos_sys as sys;
use libc::{c_char, c_int, c_void};

export! { Errno;
    fn dfs_sys_access(
        dfs_sys: *mut sys::dfs_sys_t,
        path: *const c_char,
        mask: c_int,
        flags: c_int,
    ) -> c_int {
        guard(|| {
            // SAFETY: the caller's promise.
            let (fs, path) = unsafe { (paths(dfs_sys)?, text(path)?) };
            if flags & libc::AT_EACCESS != 0 {
                return Errno::err(libc::ENOTSUP);
            }
            if flags & libc::O_NOFOLLOW != 0
                && let NodeKind::Symlink(_) = fs.lookup(path, libc::O_RDONLY | libc::O_NOFOLLOW)?.node.kind
            {
                // A link itself has no permissions.
                return Ok(());
            }
            fs.at_target(path, |parent, name| setattr::access(fs.dfs(), parent, name, mask))
        })
    }
}

export! { Errno;
    fn dfs_sys_chmod(dfs_sys: *mut sys::dfs_sys_t, path: *const c_char, mode: sys::mode_t) -> c_int {
        guard(|| {
            // SAFETY: the caller's promise.
            let (fs, path) = unsafe { (paths(dfs_sys)?, text(path)?) };
            fs.at_target(path, |parent, name| setattr::chmod(fs.dfs(), parent, name, mode))
        })
    }
}

export! { Errno;
    fn dfs_sys_chown(
        dfs_sys: *mut sys::dfs_sys_t,
        path: *const c_char,
        uid: sys::uid_t,
        gid: sys::gid_t,
        flags: c_int,
    ) -> c_int {
        guard(|| {
            // SAFETY: the caller's promise.
            let (fs, path) = unsafe { (paths(dfs_sys)?, text(path)?) };
            fs.at_target(path, |parent, name| setattr::chown(fs.dfs(), parent, name, uid, gid, flags))
        })
    }
}

export! { Errno;
    fn dfs_sys_stat(
        dfs_sys: *mut sys::dfs_sys_t,
        path: *const c_char,
        flags: c_int,
        stbuf: *mut sys::stat,
    ) -> c_int {
        guard(|| {
            not_null(stbuf)?;
            // SAFETY: the caller's promise.
            let (fs, path) = unsafe { (paths(dfs_sys)?, text(path)?) };
            // SAFETY: checked above.
            unsafe { store_stat(stbuf, &fs.stat(path, flags)?) };
            Ok(())
        })
    }
}

export! { Errno;
    fn dfs_sys_setattr(
        dfs_sys: *mut sys::dfs_sys_t,
        path: *const c_char,
        stbuf: *mut sys::stat,
        flags: c_int,
        sflags: c_int,
    ) -> c_int {
        guard(|| {
            not_null(stbuf)?;
            // SAFETY: checked, and the caller's promise.
            unsafe {
                let change = change_from(&*stbuf.cast::<libc::stat>(), flags)?;
                let fs = paths(dfs_sys)?;
                let found = fs.lookup(text(path)?, libc::O_RDWR | (sflags & libc::O_NOFOLLOW))?;
                store_stat(stbuf, &setattr::set(fs.dfs(), &found.node, change)?);
            }
            Ok(())
        })
    }
}

export! { Errno;
    fn dfs_sys_utimens(
        dfs_sys: *mut sys::dfs_sys_t,
        path: *const c_char,
        times: *const sys::timespec,
        flags: c_int,
    ) -> c_int {
        guard(|| {
            // SAFETY: the caller's promise: NULL or two times. The access time is not kept.
            let (fs, path) = unsafe { (paths(dfs_sys)?, text(path)?) };
            // SAFETY: as above.
            let mtime = if times.is_null() { Some(Time::now()) } else { time_to_set(unsafe { &*times.add(1) })? };
            let found = fs.lookup(path, libc::O_RDWR | (flags & libc::O_NOFOLLOW))?;
            setattr::set(fs.dfs(), &found.node, Change { mtime, ..Change::default() }).map(drop)
        })
    }
}

/// A time as utimensat(2) takes it: `None` leaves what is there.
fn time_to_set(time: &sys::timespec) -> Result<Option<Time>> {
    match (u64::try_from(time.tv_sec), u64::try_from(time.tv_nsec)) {
        (_, Ok(nanos)) if nanos == libc::UTIME_OMIT as u64 => Ok(None),
        (_, Ok(nanos)) if nanos == libc::UTIME_NOW as u64 => Ok(Some(Time::now())),
        (Ok(seconds), Ok(nanos)) if nanos < 1_000_000_000 => Ok(Some(Time { seconds, nanos })),
        _ => Errno::err(libc::EINVAL),
    }
}

export! { Errno;
    fn dfs_sys_setxattr(
        dfs_sys: *mut sys::dfs_sys_t,
        path: *const c_char,
        name: *const c_char,
        value: *const c_void,
        size: sys::daos_size_t,
        flags: c_int,
        sflags: c_int,
    ) -> c_int {
        guard(|| {
            if size > 0 {
                not_null(value)?;
            }
            // SAFETY: checked, and the caller's promise.
            unsafe {
                let value = if size == 0 { &[][..] } else { std::slice::from_raw_parts(value.cast::<u8>(), size as usize) };
                let fs = paths(dfs_sys)?;
                let found = fs.lookup(text(path)?, libc::O_RDWR | (sflags & libc::O_NOFOLLOW))?;
                xattr::set(fs.dfs(), &found.node, text(name)?, value, flags)
            }
        })
    }
}

export! { Errno;
    fn dfs_sys_getxattr(
        dfs_sys: *mut sys::dfs_sys_t,
        path: *const c_char,
        name: *const c_char,
        value: *mut c_void,
        size: *mut sys::daos_size_t,
        flags: c_int,
    ) -> c_int {
        guard(|| {
            not_null(size)?;
            // SAFETY: checked, and the caller's promise.
            unsafe {
                let (fs, name) = (paths(dfs_sys)?, text(name)?);
                let node = fs.lookup(text(path)?, libc::O_RDONLY | (flags & libc::O_NOFOLLOW))?.node;
                let room: &mut [u8] = if value.is_null() || *size == 0 {
                    &mut []
                } else {
                    std::slice::from_raw_parts_mut(value.cast::<u8>(), *size as usize)
                };
                let got = xattr::get(fs.dfs(), &node, name, room);
                // Too small a buffer also learns how much there is.
                let found = if got == Errno::err(libc::ERANGE) { xattr::get(fs.dfs(), &node, name, &mut []) } else { got };
                *size = found? as u64;
                got.map(drop)
            }
        })
    }
}

export! { Errno;
    fn dfs_sys_listxattr(
        dfs_sys: *mut sys::dfs_sys_t,
        path: *const c_char,
        list: *mut c_char,
        size: *mut sys::daos_size_t,
        flags: c_int,
    ) -> c_int {
        guard(|| {
            not_null(size)?;
            // SAFETY: checked, and the caller's promise.
            unsafe {
                let fs = paths(dfs_sys)?;
                let node = fs.lookup(text(path)?, libc::O_RDONLY | (flags & libc::O_NOFOLLOW))?.node;
                let names = xattr::list(fs.dfs(), &node)?;
                let room = if list.is_null() { 0 } else { *size as usize };
                *size = names.len() as u64;
                // As listxattr(2) and release 0.1; upstream tells the size with ERANGE.
                if room == 0 {
                    return Ok(());
                }
                if room < names.len() {
                    return Errno::err(libc::ERANGE);
                }
                std::ptr::copy_nonoverlapping(names.as_ptr().cast(), list, names.len());
            }
            Ok(())
        })
    }
}

export! { Errno;
    fn dfs_sys_removexattr(
        dfs_sys: *mut sys::dfs_sys_t,
        path: *const c_char,
        name: *const c_char,
        flags: c_int,
    ) -> c_int {
        guard(|| {
            // SAFETY: the caller's promise.
            let (fs, path, name) = unsafe { (paths(dfs_sys)?, text(path)?, text(name)?) };
            let found = fs.lookup(path, libc::O_RDWR | (flags & libc::O_NOFOLLOW))?;
            xattr::remove(fs.dfs(), &found.node, name)
        })
    }
}
