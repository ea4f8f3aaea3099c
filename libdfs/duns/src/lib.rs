//! `libduns.so`: the unified name space, which finds the pool and container that a path stands for.
//!
//! Called by C programs through `daos_uns.h`. A path is either direct (`daos://pool/container/dir/file`) or lies on a file
//! system below a folder or file whose extended attribute `user.daos` names a container.

daos_export::stubs!();

use daos_api::{PoolRef, PropList};
use daos_common::props::co;
use daos_dfs::errno::{Errno, Result};
use daos_dfs::layout::superblock::Attributes;
use daos_dfs::uns;
use daos_dfs::uns::Wanted;
use daos_dfs::uns::{Options, Resolved};
use daos_export::export;
use daos_sys as sys;
use libc::{c_char, c_int};
use std::ffi::{CStr, CString, OsStr};
use std::os::unix::ffi::OsStrExt;
use std::path::Path;

/// `DUNS_NO_PREFIX`
const NO_PREFIX: u32 = 1;
/// `DUNS_NO_REVERSE_LOOKUP`
const NO_REVERSE_LOOKUP: u32 = 2;
/// `DUNS_NO_CHECK_PATH`
const NO_CHECK_PATH: u32 = 4;

/// Runs a call's body: the errno it ends with.
fn guard(body: impl FnOnce() -> Result<()>) -> c_int {
    daos_dfs::answer(body())
}

export! { Errno;
    fn duns_resolve_path(path: *const c_char, attr: *mut sys::duns_attr_t) -> c_int {
        guard(|| {
            // SAFETY: the caller's promise.
            let (path, attr) = unsafe { (path_of(path)?, attr.as_mut().ok_or(Errno(libc::EINVAL))?) };
            attr.da_sys = std::ptr::null_mut();
            store(attr, &uns::resolve(path, options(attr))?)
        })
    }
}

export! { Errno;
    fn duns_create_path(
        poh: sys::daos_handle_t,
        path: *const c_char,
        attrp: *mut sys::duns_attr_t,
    ) -> c_int {
        guard(|| {
            // SAFETY: the caller's promise.
            let (path, attr) = unsafe { (path_of(path)?, attrp.as_mut().ok_or(Errno(libc::EINVAL))?) };
            let pool = PoolRef::from_raw(poh);
            // SAFETY: likewise, for the properties.
            let mut wanted = unsafe { wanted(attr) }?;
            let options = Options { no_check_path: true, ..options(attr) };
            let uuid = match uns::resolve(path, options) {
                Ok(direct) => {
                    if direct.cont.is_empty() || direct.rest.is_some() {
                        return Errno::err(libc::EINVAL);
                    }
                    if uuid::Uuid::parse_str(&direct.cont).is_err() {
                        wanted.props.set_text(co::LABEL, &direct.cont)?;
                    }
                    let uuid = uns::create_container(pool, wanted)?;
                    fill(&mut attr.da_pool, &direct.pool);
                    uuid
                }
                Err(_) => {
                    let pool_uuid = uns::pool_uuid(pool)?;
                    if attr.da_puuid != [0; 16] && attr.da_puuid != *pool_uuid.as_bytes() {
                        return Errno::err(libc::EINVAL);
                    }
                    fill(&mut attr.da_pool, &pool_uuid.to_string());
                    uns::create(pool, path, wanted)?
                }
            };
            fill(&mut attr.da_cont, &uuid.to_string());
            attr.da_cuuid = *uuid.as_bytes();
            Ok(())
        })
    }
}

export! { Errno;
    fn duns_link_cont(poh: sys::daos_handle_t, cont: *const c_char, path: *const c_char) -> c_int {
        guard(|| {
            // SAFETY: the caller's promise.
            let (cont, path) = unsafe { (path_of(cont)?, path_of(path)?) };
            uns::link(PoolRef::from_raw(poh), cont.to_str().ok_or(Errno(libc::EINVAL))?, path)
        })
    }
}

export! { Errno;
    fn duns_destroy_path(poh: sys::daos_handle_t, path: *const c_char) -> c_int {
        // SAFETY: the caller's promise.
        guard(|| uns::destroy(PoolRef::from_raw(poh), unsafe { path_of(path) }?, true))
    }
}

export! { Errno;
    fn duns_parse_attr(
        text: *mut c_char,
        len: sys::daos_size_t,
        attr: *mut sys::duns_attr_t,
    ) -> c_int {
        guard(|| {
            if text.is_null() {
                return Errno::err(libc::EINVAL);
            }
            // SAFETY: the caller's promise: `len` bytes, NUL or not.
            let (bytes, attr) = unsafe {
                (std::slice::from_raw_parts(text.cast::<u8>(), len as usize), attr.as_mut().ok_or(Errno(libc::EINVAL))?)
            };
            store(attr, &uns::parse_attribute(bytes)?)
        })
    }
}

export! { Errno;
    fn duns_destroy_attr(attr: *mut sys::duns_attr_t) {
        let _ = guard(|| {
            // SAFETY: the caller's promise; the strings are from `duns_resolve_path` or `duns_set_sys_name`.
            if let Some(attr) = unsafe { attr.as_mut() } {
                for text in [&mut attr.da_rel_path, &mut attr.da_sys] {
                    // SAFETY: as above; NULL is fine.
                    unsafe { libc::free(text.cast()) };
                    *text = std::ptr::null_mut();
                }
            }
            Ok(())
        });
    }
}

export! { Errno;
    fn duns_set_sys_name(attr: *mut sys::duns_attr_t, sys_name: *const c_char) -> c_int {
        guard(|| {
            // SAFETY: the caller's promise.
            let attr = unsafe { attr.as_mut() }.ok_or(Errno(libc::EINVAL))?;
            if sys_name.is_null() {
                return Errno::err(libc::EINVAL);
            }
            // SAFETY: the caller's promise.
            let copy = unsafe { libc::strdup(sys_name) };
            if copy.is_null() {
                return Errno::err(libc::ENOMEM);
            }
            // SAFETY: it is NULL or from here.
            unsafe { libc::free(attr.da_sys.cast()) };
            attr.da_sys = copy;
            Ok(())
        })
    }
}

/// A path argument.
///
/// # Safety
/// NULL, or NUL-terminated.
unsafe fn path_of<'a>(path: *const c_char) -> Result<&'a Path> {
    if path.is_null() {
        return Errno::err(libc::EINVAL);
    }
    // SAFETY: the caller's promise.
    Ok(Path::new(OsStr::from_bytes(unsafe { CStr::from_ptr(path) }.to_bytes())))
}

fn options(attr: &sys::duns_attr_t) -> Options {
    Options {
        no_prefix: attr.da_no_prefix || attr.da_flags & NO_PREFIX != 0,
        no_reverse_lookup: attr.da_flags & NO_REVERSE_LOOKUP != 0,
        no_check_path: attr.da_flags & NO_CHECK_PATH != 0,
    }
}

/// The container that a caller's structure describes.
///
/// # Safety
/// `da_props` is NULL, or a valid list that outlives the result.
unsafe fn wanted(attr: &sys::duns_attr_t) -> Result<Wanted> {
    let mut props = PropList::new();
    // SAFETY: the caller's promise.
    if let Some(list) = unsafe { attr.da_props.as_ref() } {
        for at in 0..list.dpp_nr as usize {
            // SAFETY: the list has `dpp_nr` entries.
            unsafe { props.add_raw(&*list.dpp_entries.add(at)) };
        }
    }
    let hints: Vec<u8> = attr.da_hints.iter().map(|c| *c as u8).take_while(|byte| *byte != 0).collect();
    let attributes = Attributes {
        chunk_bytes: attr.da_chunk_size,
        class: attr.da_oclass_id,
        dir_class: attr.da_dir_oclass_id,
        file_class: attr.da_file_oclass_id,
        hints: String::from_utf8(hints).map_err(|_| Errno(libc::EINVAL))?,
        ..Attributes::default()
    };
    Ok(Wanted { layout: attr.da_type.into(), props, attributes })
}

/// Fills a member for a name; its last byte stays NUL.
fn fill(to: &mut [c_char; 128], from: &str) {
    to.fill(0);
    for (to, byte) in to.iter_mut().zip(from.bytes().take(127)) {
        *to = byte as c_char;
    }
}

/// Writes what was resolved into the C structure. The deprecated UUID members are filled when the names are UUIDs.
fn store(attr: &mut sys::duns_attr_t, resolved: &Resolved) -> Result<()> {
    fill(&mut attr.da_pool, &resolved.pool);
    fill(&mut attr.da_cont, &resolved.cont);
    if let Ok(uuid) = uuid::Uuid::parse_str(&resolved.pool) {
        attr.da_puuid = *uuid.as_bytes();
    }
    if let Ok(uuid) = uuid::Uuid::parse_str(&resolved.cont) {
        attr.da_cuuid = *uuid.as_bytes();
    }
    if let Some(layout) = resolved.layout {
        attr.da_type = layout as _;
    }
    attr.da_rel_path = std::ptr::null_mut();
    if let Some(rest) = &resolved.rest {
        let rest = CString::new(rest.as_slice()).map_err(|_| Errno(libc::EINVAL))?;
        // SAFETY: a C string; the copy is the caller's to free with `duns_destroy_attr`.
        attr.da_rel_path = unsafe { libc::strdup(rest.as_ptr()) };
        if attr.da_rel_path.is_null() {
            return Errno::err(libc::ENOMEM);
        }
    }
    Ok(())
}
