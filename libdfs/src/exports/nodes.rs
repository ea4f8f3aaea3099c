//! Looking up, opening and releasing nodes; what an open node knows of itself.

use super::attributes::store_stat;
use super::{
    c_oid, give, global_bytes, guard, mount, not_null, open_node, optional_text, parent_of, store, store_global, text,
};
use daos_dfs::admin::global;
use daos_dfs::errno::{Errno, Result};
use daos_dfs::mount::dfs::{Dfs, Ids};
use daos_dfs::mount::node::{Node, NodeKind};
use daos_dfs::ops::info;
use daos_dfs::ops::open;
use daos_dfs::ops::open::OpenRequest;
use daos_dfs::ops::{attr, lookup};
use daos_export::export;
use daos_sys as sys;
use libc::{c_char, c_int};

export! { Errno;
    fn dfs_obj_local2global(
        dfs: *mut sys::dfs_t,
        obj: *mut sys::dfs_obj_t,
        glob: *mut sys::d_iov_t,
    ) -> c_int {
        // SAFETY: the caller's promise.
        guard(|| unsafe { store_global(glob, global::pack_node(mount(dfs)?, open_node(obj)?)?) })
    }
}

export! { Errno;
    fn dfs_obj_global2local(
        dfs: *mut sys::dfs_t,
        flags: c_int,
        glob: sys::d_iov_t,
        obj: *mut *mut sys::dfs_obj_t,
    ) -> c_int {
        guard(|| {
            not_null(obj)?;
            // SAFETY: the caller's promise.
            unsafe { store(obj, give(mount(dfs)?, global::unpack_node(mount(dfs)?, flags, global_bytes(&glob)?)?)) };
            Ok(())
        })
    }
}

export! { Errno;
    fn dfs_lookup(
        dfs: *mut sys::dfs_t,
        path: *const c_char,
        flags: c_int,
        obj: *mut *mut sys::dfs_obj_t,
        mode: *mut sys::mode_t,
        stbuf: *mut sys::stat,
    ) -> c_int {
        guard(|| {
            not_null(obj)?;
            // SAFETY: the caller's promise.
            unsafe {
                let (dfs, path) = (mount(dfs)?, text(path)?);
                let with_stat = || lookup::lookup_with_stat(dfs, path, flags);
                store_found(dfs, || lookup::lookup(dfs, path, flags), with_stat, obj, mode, stbuf)
            }
        })
    }
}

export! { Errno;
    fn dfs_lookup_rel(
        dfs: *mut sys::dfs_t,
        parent: *mut sys::dfs_obj_t,
        name: *const c_char,
        flags: c_int,
        obj: *mut *mut sys::dfs_obj_t,
        mode: *mut sys::mode_t,
        stbuf: *mut sys::stat,
    ) -> c_int {
        guard(|| {
            not_null(obj)?;
            // SAFETY: the caller's promise.
            unsafe {
                let dfs = mount(dfs)?;
                let (parent, name) = (parent_of(dfs, parent)?, text(name)?);
                let with_stat = || lookup::lookup_in_with_stat(dfs, parent, name, flags);
                store_found(dfs, || lookup::lookup_in(dfs, parent, name, flags), with_stat, obj, mode, stbuf)
            }
        })
    }
}

/// Looks up, with attributes if the caller wants them, and gives the caller what is found.
///
/// # Safety
/// `obj` is valid for a write; `mode` and `stbuf` are, or NULL.
unsafe fn store_found(
    dfs: &Dfs,
    alone: impl FnOnce() -> Result<lookup::Found>,
    with_stat: impl FnOnce() -> Result<(lookup::Found, attr::Stat)>,
    obj: *mut *mut sys::dfs_obj_t,
    mode: *mut sys::mode_t,
    stbuf: *mut sys::stat,
) -> Result<()> {
    let (found, stat) =
        if stbuf.is_null() { (alone()?, None) } else { with_stat().map(|(found, stat)| (found, Some(stat)))? };
    // SAFETY: the caller's promise.
    unsafe {
        store(mode, found.node.mode);
        if let Some(stat) = stat {
            store_stat(stbuf, &stat);
        }
        store(obj, give(dfs, found.node));
    }
    Ok(())
}

export! { Errno;
    fn dfs_open(
        dfs: *mut sys::dfs_t,
        parent: *mut sys::dfs_obj_t,
        name: *const c_char,
        mode: sys::mode_t,
        flags: c_int,
        cid: sys::daos_oclass_id_t,
        chunk_size: sys::daos_size_t,
        value: *const c_char,
        obj: *mut *mut sys::dfs_obj_t,
    ) -> c_int {
        guard(|| {
            not_null(obj)?;
            // SAFETY: the caller's promise.
            unsafe {
                let mounted = mount(dfs)?;
                let request = OpenRequest {
                    mode,
                    flags,
                    class: cid,
                    chunk_bytes: chunk_size,
                    target: optional_text(value),
                    owner: Ids::of_process(),
                };
                let (opened, _) = open::open(mounted, parent_of(mounted, parent)?, text(name)?, request)?;
                store(obj, give(mounted, opened));
            }
            Ok(())
        })
    }
}

export! { Errno;
    fn dfs_dup(
        dfs: *mut sys::dfs_t,
        obj: *mut sys::dfs_obj_t,
        flags: c_int,
        new_obj: *mut *mut sys::dfs_obj_t,
    ) -> c_int {
        guard(|| {
            not_null(new_obj)?;
            if flags & libc::O_APPEND != 0 {
                return Errno::err(libc::ENOTSUP);
            }
            // SAFETY: the caller's promise.
            unsafe { store(new_obj, give(mount(dfs)?, open_node(obj)?.duplicate(mount(dfs)?, flags)?)) };
            Ok(())
        })
    }
}

export! { Errno;
    fn dfs_release(obj: *mut sys::dfs_obj_t) -> c_int {
        guard(|| {
            not_null(obj)?;
            // SAFETY: it came from a box, and the caller gives it back here.
            drop(unsafe { Box::from_raw(obj.cast::<Node>()) });
            Ok(())
        })
    }
}

export! { Errno;
    fn dfs_obj2id(obj: *mut sys::dfs_obj_t, oid: *mut sys::daos_obj_id_t) -> c_int {
        guard(|| {
            not_null(oid)?;
            // SAFETY: the caller's promise.
            unsafe { store(oid, c_oid(open_node(obj)?.oid)) };
            Ok(())
        })
    }
}

export! { Errno;
    fn dfs_get_mode(obj: *mut sys::dfs_obj_t, mode: *mut sys::mode_t) -> c_int {
        guard(|| {
            not_null(mode)?;
            // SAFETY: the caller's promise.
            unsafe { store(mode, open_node(obj)?.mode) };
            Ok(())
        })
    }
}

export! { Errno;
    fn dfs_get_file_oh(obj: *mut sys::dfs_obj_t, oh: *mut sys::daos_handle_t) -> c_int {
        guard(|| {
            not_null(oh)?;
            // SAFETY: the caller's promise.
            unsafe { store(oh, open_node(obj)?.file()?.raw()) };
            Ok(())
        })
    }
}

export! { Errno;
    fn dfs_get_chunk_size(obj: *mut sys::dfs_obj_t, chunk_size: *mut sys::daos_size_t) -> c_int {
        guard(|| {
            not_null(chunk_size)?;
            // SAFETY: the caller's promise.
            unsafe { store(chunk_size, open_node(obj)?.file()?.chunk_cells()?) };
            Ok(())
        })
    }
}

export! { Errno;
    fn dfs_get_symlink_value(
        obj: *mut sys::dfs_obj_t,
        buf: *mut c_char,
        size: *mut sys::daos_size_t,
    ) -> c_int {
        // SAFETY: the caller's promise.
        guard(|| unsafe { store_target(open_node(obj)?, buf, size) })
    }
}

/// Gives a symlink's target to the caller. The size counts the NUL; a smaller buffer gets what fits with one.
///
/// # Safety
/// `buf` is NULL or has room for `*size` bytes; `size` is NULL or valid.
pub(super) unsafe fn store_target(node: &Node, buf: *mut c_char, size: *mut sys::daos_size_t) -> Result<()> {
    not_null(size)?;
    let NodeKind::Symlink(target) = &node.kind else { return Errno::err(libc::EINVAL) };
    // SAFETY: the caller's promise.
    unsafe {
        if !buf.is_null() && *size > 0 {
            let copied = target.len().min(*size as usize - 1);
            std::ptr::copy_nonoverlapping(target.as_ptr().cast(), buf, copied);
            *buf.add(copied) = 0;
        }
        *size = target.len() as u64 + 1;
    }
    Ok(())
}

export! { Errno;
    fn dfs_obj_get_info(
        dfs: *mut sys::dfs_t,
        obj: *mut sys::dfs_obj_t,
        info: *mut sys::dfs_obj_info_t,
    ) -> c_int {
        guard(|| {
            not_null(info)?;
            // SAFETY: the caller's promise; the structure is plain data.
            unsafe {
                let found = info::of(mount(dfs)?, open_node(obj)?)?;
                let mut out: sys::dfs_obj_info_t = std::mem::zeroed();
                out.doi_oid = c_oid(found.oid);
                out.doi_oclass_id = found.class;
                out.doi_dir_oclass_id = found.dir_class;
                out.doi_file_oclass_id = found.file_class;
                out.doi_chunk_size = found.chunk_bytes;
                store(info, out);
            }
            Ok(())
        })
    }
}

export! { Errno;
    fn dfs_update_parent(
        obj: *mut sys::dfs_obj_t,
        src_obj: *mut sys::dfs_obj_t,
        name: *const c_char,
    ) -> c_int {
        guard(|| {
            // SAFETY: the caller's promise.
            unsafe {
                let source = open_node(src_obj)?;
                open_node(obj)?.follow(source, optional_text(name));
            }
            Ok(())
        })
    }
}
