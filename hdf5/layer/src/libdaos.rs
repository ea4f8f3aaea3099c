//! The functions of libdaos, libdfs and libduns, resolved at first use. The connector has loaded them.

use crate::errors::{Failure, Kind, Outcome};
use crate::loader::{Library, fatal, functions};
use daos_sys::{
    DER_TX_RESTART, d_iov_t, d_sg_list_t, daos_anchor_t, daos_cont_info_t, daos_handle_t, daos_iod_t, daos_key_desc_t,
    daos_obj_id_t, daos_prop_t, dfs_obj_info_t, dfs_obj_t, dfs_t, duns_attr_t,
};
use std::ffi::{CStr, c_char, c_int, c_uint, c_void};
use std::ptr::NonNull;

/// `DAOS_TX_NONE`, `DAOS_HDL_INVAL`.
pub const NO_HANDLE: daos_handle_t = daos_handle_t { cookie: 0 };

fn symbol(name: &CStr) -> NonNull<c_void> {
    let libraries = [c"libdaos.so.2", c"libdfs.so", c"libduns.so"];
    let symbol = libraries.into_iter().find_map(|library| Library::load(library).ok()?.symbol(name));
    symbol.unwrap_or_else(|| fatal(&format!("no library of DAOS has {name:?}: install DAOS's client again")))
}

/// The name and the text of an error code.
pub fn describe(code: c_int) -> String {
    // SAFETY: both give a constant string for any code.
    let [name, text] = unsafe { [d_errstr(code), d_errdesc(code)].map(|text| CStr::from_ptr(text).to_string_lossy()) };
    format!("{name}: {text}")
}

/// Whether a result is this `DER_` code.
pub fn is_error(code: c_int, error: c_uint) -> bool {
    code < 0 && code.unsigned_abs() == error
}

/// The outcome of a call of libdaos.
pub fn checked(code: c_int) -> Outcome<()> {
    match code {
        0 => Ok(()),
        _ if is_error(code, DER_TX_RESTART) => Err(Failure::new(Kind::Conflict, describe(code))),
        _ => Err(Failure::new(Kind::Connector, describe(code))),
    }
}

type Handle = daos_handle_t;
type Name = *const c_char;
/// A pointer that is always null here, such as the event of a blocking call.
type Unused = *mut c_void;

functions! {
    from symbol;
    fn d_errdesc(code: c_int) -> Name;
    fn d_errstr(code: c_int) -> Name;
    fn daos_cont_close(container: Handle, event: Unused) -> c_int;
    fn daos_cont_open2(pool: Handle, name: Name, flags: c_uint, container: *mut Handle, info: Unused, event: Unused) ->
        c_int;
    fn daos_cont_query(container: Handle, info: *mut daos_cont_info_t, properties: *mut daos_prop_t, event: Unused) ->
        c_int;
    fn daos_fini() -> c_int;
    fn daos_init() -> c_int;
    fn daos_obj_close(object: Handle, event: Unused) -> c_int;
    fn daos_obj_fetch(object: Handle, tx: Handle, flags: u64, dkey: *mut d_iov_t, count: c_uint, iods: *mut daos_iod_t,
        sgls: *mut d_sg_list_t, maps: Unused, event: Unused) -> c_int;
    fn daos_obj_generate_oid2(container: Handle, oid: *mut daos_obj_id_t, kind: c_uint, class: u32, hints: u16,
        arguments: u32) -> c_int;
    fn daos_obj_list_akey(object: Handle, tx: Handle, dkey: *mut d_iov_t, count: *mut u32, keys: *mut daos_key_desc_t,
        sgl: *mut d_sg_list_t, anchor: *mut daos_anchor_t, event: Unused) -> c_int;
    fn daos_obj_list_dkey(object: Handle, tx: Handle, count: *mut u32, keys: *mut daos_key_desc_t, sgl: *mut d_sg_list_t,
        anchor: *mut daos_anchor_t, event: Unused) -> c_int;
    fn daos_obj_open(container: Handle, oid: daos_obj_id_t, mode: c_uint, object: *mut Handle, event: Unused) -> c_int;
    fn daos_obj_punch(object: Handle, tx: Handle, flags: u64, event: Unused) -> c_int;
    fn daos_obj_punch_akeys(object: Handle, tx: Handle, flags: u64, dkey: *mut d_iov_t, count: c_uint, akeys: *mut d_iov_t,
        event: Unused) -> c_int;
    fn daos_obj_punch_dkeys(object: Handle, tx: Handle, flags: u64, count: c_uint, dkeys: *mut d_iov_t, event: Unused) ->
        c_int;
    fn daos_obj_update(object: Handle, tx: Handle, flags: u64, dkey: *mut d_iov_t, count: c_uint, iods: *mut daos_iod_t,
        sgls: *mut d_sg_list_t, event: Unused) -> c_int;
    fn daos_oclass_id2name(class: u32, name: *mut c_char) -> c_int;
    fn daos_pool_connect2(name: Name, system: Name, flags: c_uint, pool: *mut Handle, info: Unused, event: Unused) -> c_int;
    fn daos_pool_disconnect(pool: Handle, event: Unused) -> c_int;
    fn daos_progress(scheduler: *mut c_void, timeout_us: i64, is_empty: *mut bool) -> c_int;
    fn daos_tx_close(tx: Handle, event: Unused) -> c_int;
    fn daos_tx_commit(tx: Handle, event: Unused) -> c_int;
    fn daos_tx_open(container: Handle, tx: *mut Handle, flags: u64, event: Unused) -> c_int;
    fn daos_tx_restart(tx: Handle, event: Unused) -> c_int;
    fn dfs_lookup(files: *mut dfs_t, path: Name, flags: c_int, object: *mut *mut dfs_obj_t, mode: Unused, stat: Unused) ->
        c_int;
    fn dfs_mount(pool: Handle, container: Handle, flags: c_int, files: *mut *mut dfs_t) -> c_int;
    fn dfs_obj_get_info(files: *mut dfs_t, object: *mut dfs_obj_t, info: *mut dfs_obj_info_t) -> c_int;
    fn dfs_release(object: *mut dfs_obj_t) -> c_int;
    fn dfs_umount(files: *mut dfs_t) -> c_int;
    fn duns_destroy_attr(attributes: *mut duns_attr_t) -> ();
    fn duns_resolve_path(path: Name, attributes: *mut duns_attr_t) -> c_int;
}
