//! Directories by paths, and removing what is at one.

use super::directories::store_dirent;
use super::sys_mounts::paths;
use super::{c_oid, guard, not_null, store, text};
use daos_api::{Anchor, Keys};
use daos_dfs::errno::{Errno, Result};
use daos_dfs::layout::entry::Inode;
use daos_dfs::mount::dfs::Ids;
use daos_dfs::mount::node::Node;
use daos_dfs::ops::{dir, names};
use daos_export::export;
use daos_sys as sys;
use libc::{c_char, c_int};

/// Names that are listed at a time.
const BATCH: usize = 64;

/// What a `DIR *` of this library points to.
struct Stream {
    node: Node,
    anchor: Anchor,
    /// Names listed last.
    names: Keys,
    /// How many of them were given.
    given: usize,
    /// The entry that the caller looks at.
    entry: libc::dirent,
}

export! { Errno;
    fn dfs_sys_mkdir(
        dfs_sys: *mut sys::dfs_sys_t,
        dir: *const c_char,
        mode: sys::mode_t,
        cid: sys::daos_oclass_id_t,
    ) -> c_int {
        // SAFETY: the caller's promise.
        guard(|| unsafe { paths(dfs_sys)?.mkdir(text(dir)?, mode, cid, Ids::of_process()) })
    }
}

export! { Errno;
    fn dfs_sys_mkdir_p(
        dfs_sys: *mut sys::dfs_sys_t,
        dir_path: *const c_char,
        mode: sys::mode_t,
        cid: sys::daos_oclass_id_t,
    ) -> c_int {
        // SAFETY: the caller's promise.
        guard(|| unsafe { paths(dfs_sys)?.mkdir_all(text(dir_path)?, mode, cid, Ids::of_process()) })
    }
}

export! { Errno;
    fn dfs_sys_remove(
        dfs_sys: *mut sys::dfs_sys_t,
        path: *const c_char,
        force: bool,
        oid: *mut sys::daos_obj_id_t,
    ) -> c_int {
        // SAFETY: the caller's promise.
        guard(|| unsafe { remove(dfs_sys, path, force, 0, oid) })
    }
}

export! { Errno;
    fn dfs_sys_remove_type(
        dfs_sys: *mut sys::dfs_sys_t,
        path: *const c_char,
        force: bool,
        mode: sys::mode_t,
        oid: *mut sys::daos_obj_id_t,
    ) -> c_int {
        // SAFETY: the caller's promise.
        guard(|| unsafe { remove(dfs_sys, path, force, mode & libc::S_IFMT, oid) })
    }
}

/// Removes what is at a path, if it is of `kind`; 0 for any.
///
/// # Safety
/// Each pointer is as `daos_fs_sys.h` asks.
unsafe fn remove(
    dfs_sys: *mut sys::dfs_sys_t,
    path: *const c_char,
    force: bool,
    kind: u32,
    oid: *mut sys::daos_obj_id_t,
) -> Result<()> {
    // SAFETY: the caller's promise.
    let (fs, path) = unsafe { (paths(dfs_sys)?, text(path)?) };
    let (parent, name) = fs.parent(path)?;
    let check = |inode: &Inode| match (kind, inode.kind()) {
        (0, _) => Ok(()),
        (wanted, found) if wanted == found => Ok(()),
        (libc::S_IFDIR, _) => Errno::err(libc::ENOTDIR),
        (_, libc::S_IFDIR) => Errno::err(libc::EISDIR),
        _ => Errno::err(libc::EINVAL),
    };
    let removed = names::remove_if(fs.dfs(), &parent, &name.ok_or(Errno(libc::EBUSY))?, force, check)?;
    // SAFETY: the caller's promise.
    unsafe { store(oid, c_oid(removed)) };
    Ok(())
}

export! { Errno;
    fn dfs_sys_opendir(
        dfs_sys: *mut sys::dfs_sys_t,
        dir: *const c_char,
        flags: c_int,
        dirp: *mut *mut sys::DIR,
    ) -> c_int {
        guard(|| {
            not_null(dirp)?;
            // SAFETY: the caller's promise.
            let (fs, path) = unsafe { (paths(dfs_sys)?, text(dir)?) };
            let node = fs.lookup(path, libc::O_RDONLY | (flags & libc::O_NOFOLLOW))?.node;
            node.directory()?;
            // SAFETY: a dirent is plain data.
            let entry = unsafe { std::mem::zeroed() };
            let stream = Stream { node, anchor: Anchor::default(), names: Keys::default(), given: 0, entry };
            // SAFETY: checked above.
            unsafe { store(dirp, Box::into_raw(Box::new(stream)).cast()) };
            Ok(())
        })
    }
}

export! { Errno;
    fn dfs_sys_readdir(
        dfs_sys: *mut sys::dfs_sys_t,
        dirp: *mut sys::DIR,
        dirent: *mut *mut sys::dirent,
    ) -> c_int {
        guard(|| {
            not_null(dirent)?;
            // SAFETY: the caller's promise, who makes no other call on `dirp` meanwhile.
            let (fs, stream) =
                unsafe { (paths(dfs_sys)?, dirp.cast::<Stream>().as_mut().ok_or(Errno(libc::EINVAL))?) };
            if stream.given == stream.names.len() {
                (stream.names, stream.given) = (dir::read(fs.dfs(), &stream.node, &mut stream.anchor, BATCH)?, 0);
            }
            let Some(name) = stream.names.get(stream.given) else {
                // SAFETY: checked above.
                unsafe { store(dirent, std::ptr::null_mut()) };
                return Ok(());
            };
            let entry: *mut sys::dirent = (&raw mut stream.entry).cast();
            // SAFETY: both are valid for a write.
            unsafe {
                store_dirent(entry, name, 0);
                store(dirent, entry);
            }
            stream.given += 1;
            Ok(())
        })
    }
}

export! { Errno;
    fn dfs_sys_closedir(dirp: *mut sys::DIR) -> c_int {
        guard(|| {
            not_null(dirp)?;
            // SAFETY: it came from a box, and the caller gives it back here.
            drop(unsafe { Box::from_raw(dirp.cast::<Stream>()) });
            Ok(())
        })
    }
}
