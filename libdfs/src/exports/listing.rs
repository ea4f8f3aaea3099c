//! Listing directories in parts, from a name on, and through a filter.

use super::directories::store_dirent;
use super::{c_oid, guard, mount, not_null, open_node, store, text};
use daos_api::Anchor;
use daos_api::Filter;
use daos_dfs::errno::{Errno, Result};
use daos_dfs::layout::entry::check_name;
use daos_dfs::layout::filter;
use daos_dfs::layout::filter::Predicate;
use daos_dfs::mount::node::Directory;
use daos_export::export;
use daos_sys as sys;
use libc::{c_char, c_int};
use std::ptr::null_mut;

export! { Errno;
    fn dfs_obj_anchor_split(obj: *mut sys::dfs_obj_t, nr: *mut u32, anchors: *mut sys::daos_anchor_t) -> c_int {
        guard(|| {
            not_null(nr)?;
            // SAFETY: the caller's promise.
            let rc = unsafe { sys::daos_obj_anchor_split(directory(obj)?.object.raw(), nr, anchors) };
            Ok(daos_api::check(rc, "daos_obj_anchor_split")?)
        })
    }
}

export! { Errno;
    fn dfs_obj_anchor_set(obj: *mut sys::dfs_obj_t, index: u32, anchor: *mut sys::daos_anchor_t) -> c_int {
        guard(|| {
            not_null(anchor)?;
            // SAFETY: the caller's promise.
            let rc = unsafe { sys::daos_obj_anchor_set(directory(obj)?.object.raw(), index, anchor) };
            Ok(daos_api::check(rc, "daos_obj_anchor_set")?)
        })
    }
}

export! { Errno;
    fn dfs_dir_anchor_set(obj: *mut sys::dfs_obj_t, name: *const c_char, anchor: *mut sys::daos_anchor_t) -> c_int {
        guard(|| {
            not_null(anchor)?;
            // SAFETY: the caller's promise.
            let (directory, name) = unsafe { (directory(obj)?, text(name)?) };
            check_name(name)?;
            let mut dkey =
                sys::d_iov_t { iov_buf: name.as_ptr().cast_mut().cast(), iov_buf_len: name.len(), iov_len: name.len() };
            let none = sys::daos_handle_t { cookie: 0 };
            // SAFETY: the key lives through the call, which only reads it; `anchor` is checked.
            let rc = unsafe {
                sys::daos_obj_key2anchor(directory.object.raw(), none, &mut dkey, null_mut(), anchor, null_mut())
            };
            Ok(daos_api::check(rc, "daos_obj_key2anchor")?)
        })
    }
}

/// An open directory; EINVAL for anything else.
///
/// # Safety
/// As [`open_node`].
unsafe fn directory<'a>(obj: *mut sys::dfs_obj_t) -> Result<&'a Directory> {
    // SAFETY: the caller's promise.
    unsafe { open_node(obj) }?.directory().map_err(|_| Errno(libc::EINVAL))
}

export! { Errno;
    fn dfs_pipeline_create(
        dfs: *mut sys::dfs_t,
        pred: sys::dfs_predicate_t,
        flags: u64,
        dpipe: *mut *mut sys::dfs_pipeline_t,
    ) -> c_int {
        guard(|| {
            not_null(dpipe)?;
            // SAFETY: the caller's promise.
            unsafe { mount(dfs) }?;
            let wants = |bit: u32| flags & u64::from(bit) != 0;
            let name: Vec<u8> = pred.dp_name.iter().map(|c| *c as u8).take_while(|byte| *byte != 0).collect();
            let filter = Predicate::filter(&Predicate {
                name: wants(sys::DFS_FILTER_NAME).then_some(name),
                newer_than: wants(sys::DFS_FILTER_NEWER).then_some(pred.dp_newer as u64),
                filters_directories: wants(sys::DFS_FILTER_INCLUDE_DIRS),
            });
            // SAFETY: checked above.
            unsafe { store(dpipe, Box::into_raw(Box::new(filter)).cast()) };
            Ok(())
        })
    }
}

export! { Errno;
    fn dfs_pipeline_destroy(dpipe: *mut sys::dfs_pipeline_t) -> c_int {
        if !dpipe.is_null() {
            // SAFETY: it came from a box, and the caller gives it back here.
            drop(unsafe { Box::from_raw(dpipe.cast::<Filter>()) });
        }
        0
    }
}

export! { Errno;
    fn dfs_readdir_with_filter(
        dfs: *mut sys::dfs_t,
        obj: *mut sys::dfs_obj_t,
        dpipe: *mut sys::dfs_pipeline_t,
        anchor: *mut sys::daos_anchor_t,
        nr: *mut u32,
        dirs: *mut sys::dirent,
        oids: *mut sys::daos_obj_id_t,
        csizes: *mut sys::daos_size_t,
        nr_scanned: *mut u64,
    ) -> c_int {
        guard(|| {
            not_null(nr)?;
            not_null(anchor)?;
            not_null(dirs)?;
            not_null(dpipe)?;
            // SAFETY: checked, and the caller's promise: each array has room for `*nr` elements, or is NULL.
            unsafe {
                let (mounted, directory) = (mount(dfs)?, open_node(obj)?.directory()?);
                let filter = &*dpipe.cast::<Filter>();
                let (mut position, mut scanned, mut found) = (Anchor(*anchor), 0, 0);
                let limit = *nr as usize;
                while !position.is_eof() && found < limit {
                    let object = &directory.object;
                    for (name, inode) in
                        filter::list(mounted.cont, mounted.tx, object, filter, &mut position, limit - found, &mut scanned)?
                    {
                        store_dirent(dirs.add(found), &name, inode.mode);
                        if !oids.is_null() {
                            store(oids.add(found), c_oid(inode.oid));
                        }
                        if !csizes.is_null() {
                            store(csizes.add(found), inode.chunk_bytes);
                        }
                        found += 1;
                    }
                }
                *nr = found as u32;
                *anchor = position.0;
                store(nr_scanned, scanned);
            }
            Ok(())
        })
    }
}
