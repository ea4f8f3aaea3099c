//! Files and symlinks by paths.

use super::nodes::store_target;
use super::sys_mounts::paths;
use super::{give, guard, not_null, open_node, optional_text, store, text};
use daos_api::{Buffers, Event, Transfer};
use daos_dfs::errno::{Errno, Result};
use daos_dfs::mount::dfs::Ids;
use daos_dfs::mount::node::Node;
use daos_dfs::ops::io;
use daos_dfs::ops::open;
use daos_dfs::ops::open::OpenRequest;
use daos_dfs::ops::paths::PathFs;
use daos_dfs::ops::size;
use daos_export::export;
use daos_sys as sys;
use libc::{c_char, c_int, c_void};

export! { Errno;
    fn dfs_sys_open(
        dfs_sys: *mut sys::dfs_sys_t,
        path: *const c_char,
        mode: sys::mode_t,
        flags: c_int,
        cid: sys::daos_oclass_id_t,
        chunk_size: sys::daos_size_t,
        value: *const c_char,
        obj: *mut *mut sys::dfs_obj_t,
    ) -> c_int {
        guard(|| {
            not_null(obj)?;
            let mode = if mode & libc::S_IFMT == 0 { mode | libc::S_IFREG } else { mode };
            // SAFETY: the caller's promise.
            let (fs, path, target) = unsafe { (paths(dfs_sys)?, text(path)?, optional_text(value)) };
            let request = OpenRequest { mode, flags, class: cid, chunk_bytes: chunk_size, target, owner: Ids::of_process() };
            // SAFETY: checked above.
            unsafe { store(obj, give(fs.dfs(), open(fs, path, request)?)) };
            Ok(())
        })
    }
}

/// Opens or creates what is at a path. Only an open that can't create follows a symlink.
fn open(fs: &PathFs, path: &[u8], request: OpenRequest<'_>) -> Result<Node> {
    if request.flags & (libc::O_CREAT | libc::O_NOFOLLOW) != 0 {
        let (parent, name) = fs.parent(path)?;
        if let Some(name) = name {
            return open::open(fs.dfs(), &parent, &name, request).map(|(node, _)| node);
        }
        if request.flags & libc::O_CREAT != 0 {
            return Errno::err(libc::EEXIST);
        }
    }
    let node = fs.lookup(path, request.flags)?.node;
    match (node.mode & libc::S_IFMT, request.mode & libc::S_IFMT) {
        (found, wanted) if found == wanted => Ok(node),
        _ if node.oid == fs.dfs().root.oid => Errno::err(libc::ENOTDIR),
        _ => Errno::err(libc::EINVAL),
    }
}

export! { Errno;
    fn dfs_sys_close(obj: *mut sys::dfs_obj_t) -> c_int {
        guard(|| {
            not_null(obj)?;
            // SAFETY: it came from a box, and the caller gives it back here.
            drop(unsafe { Box::from_raw(obj.cast::<Node>()) });
            Ok(())
        })
    }
}

export! { Errno;
    fn dfs_sys_mknod(
        dfs_sys: *mut sys::dfs_sys_t,
        path: *const c_char,
        mode: sys::mode_t,
        cid: sys::daos_oclass_id_t,
        chunk_size: sys::daos_size_t,
    ) -> c_int {
        guard(|| {
            // SAFETY: the caller's promise.
            let (fs, path) = unsafe { (paths(dfs_sys)?, text(path)?) };
            create(fs, path, mode, cid, chunk_size, None)
        })
    }
}

export! { Errno;
    fn dfs_sys_symlink(
        dfs_sys: *mut sys::dfs_sys_t,
        target: *const c_char,
        path: *const c_char,
    ) -> c_int {
        guard(|| {
            // SAFETY: the caller's promise.
            let (fs, target, path) = unsafe { (paths(dfs_sys)?, text(target)?, text(path)?) };
            create(fs, path, libc::S_IFLNK, 0, 0, Some(target))
        })
    }
}

/// Makes an entry that is not there yet.
fn create(fs: &PathFs, path: &[u8], mode: u32, class: u32, chunk_bytes: u64, target: Option<&[u8]>) -> Result<()> {
    let (parent, name) = fs.parent(path)?;
    let flags = libc::O_RDWR | libc::O_CREAT | libc::O_EXCL;
    let request = OpenRequest { mode, flags, class, chunk_bytes, target, owner: Ids::of_process() };
    open::open(fs.dfs(), &parent, &name.ok_or(Errno(libc::EEXIST))?, request).map(drop)
}

export! { Errno;
    fn dfs_sys_readlink(
        dfs_sys: *mut sys::dfs_sys_t,
        path: *const c_char,
        buf: *mut c_char,
        size: *mut sys::daos_size_t,
    ) -> c_int {
        guard(|| {
            // SAFETY: the caller's promise.
            unsafe {
                let found = paths(dfs_sys)?.lookup(text(path)?, libc::O_RDONLY | libc::O_NOFOLLOW)?;
                store_target(&found.node, buf, size)
            }
        })
    }
}

export! { Errno;
    fn dfs_sys_read(
        dfs_sys: *mut sys::dfs_sys_t,
        obj: *mut sys::dfs_obj_t,
        buf: *mut c_void,
        off: sys::daos_off_t,
        size: *mut sys::daos_size_t,
        ev: *mut sys::daos_event_t,
    ) -> c_int {
        guard(|| {
            not_null(buf)?;
            not_null(size)?;
            // SAFETY: checked, and the caller's promise.
            unsafe {
                let transfer = Transfer::at(off, Buffers::from_raw(buf, *size as usize))?;
                super::data::read(paths(dfs_sys)?.dfs(), open_node(obj)?, transfer, size, ev)
            }
        })
    }
}

export! { Errno;
    fn dfs_sys_write(
        dfs_sys: *mut sys::dfs_sys_t,
        obj: *mut sys::dfs_obj_t,
        buf: *const c_void,
        off: sys::daos_off_t,
        size: *mut sys::daos_size_t,
        ev: *mut sys::daos_event_t,
    ) -> c_int {
        guard(|| {
            not_null(buf)?;
            not_null(size)?;
            // All is written or nothing: `*size` stays as it is.
            // SAFETY: checked, and the caller's promise.
            unsafe {
                let transfer = Transfer::at(off, Buffers::from_raw(buf.cast_mut(), *size as usize))?;
                io::write(paths(dfs_sys)?.dfs(), open_node(obj)?, transfer, Event::from_raw(ev))
            }
        })
    }
}

export! { Errno;
    fn dfs_sys_punch(
        dfs_sys: *mut sys::dfs_sys_t,
        path: *const c_char,
        offset: sys::daos_off_t,
        len: sys::daos_off_t,
    ) -> c_int {
        guard(|| {
            // SAFETY: the caller's promise.
            let (fs, path) = unsafe { (paths(dfs_sys)?, text(path)?) };
            size::punch(fs.dfs(), &fs.lookup(path, libc::O_RDWR)?.node, offset, len)
        })
    }
}
