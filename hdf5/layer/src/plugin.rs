//! The HDF5 plugin: the connector's class, under the connector's name, with some callbacks wrapped.

use crate::connector::{self, Class, Item, Opaque, Request};
use crate::loader::{self, fatal};
use crate::types::{FAILED, Id, Status};
use crate::{file_ids, fork};
use std::ffi::{c_char, c_int, c_uint};
use std::ptr::null_mut;
use std::sync::OnceLock;

type Name = *const c_char;

#[unsafe(no_mangle)]
extern "C" fn H5PLget_plugin_type() -> c_int {
    const H5PL_TYPE_VOL: c_int = 1;
    H5PL_TYPE_VOL
}

#[unsafe(no_mangle)]
extern "C" fn H5PLget_plugin_info() -> *const Class {
    static CLASS: OnceLock<Class> = OnceLock::new();
    let mut class = *connector::class();
    if let [first, second, ..] = &loader::hdf5_libraries()[..] {
        fatal(&format!(
            "two HDF5 libraries are loaded, {first:?} and {second:?}. The program and the connector must be built for the \
             same one; wheels from PyPI bring their own"
        ));
    }
    class.initialize = initialize;
    class.file_create = file_create;
    class.file_open = file_open;
    class.file_close = file_ids::close;
    class.dataset_create = dataset_create;
    class.datatype_commit = datatype_commit;
    class.group_create = group_create;
    class.link_create = link_create;
    class.link_copy = link_copy;
    class.link_move = link_move;
    class.object_copy = object_copy;
    CLASS.get_or_init(|| class)
}

/// Starts the connector or ends the process: after a failure here HDF5 would go on with native files.
unsafe extern "C" fn initialize(vipl: Id) -> Status {
    fork::watch();
    // SAFETY: the contract.
    if unsafe { (connector::class().initialize)(vipl) } >= 0 {
        return 0;
    }
    fatal(&match fork::attach_error() {
        Some(error) => format!(
            "the connector doesn't start, because daos_init fails with {error}. Check that daos_agent runs, and that \
             DAOS_AGENT_DRPC_DIR names the directory of its socket"
        ),
        None => {
            "the connector doesn't start: check that HDF5_DAOS_CHUNK_TARGET_SIZE is a number of bytes, and that the \
                 connector was built for this HDF5"
                .into()
        }
    })
}

unsafe extern "C" fn file_create(name: Name, flags: c_uint, fcpl: Id, fapl: Id, dxpl: Id, request: Request) -> Item {
    // SAFETY: the contract.
    fork::opened(unsafe { (connector::class().file_create)(name, flags, fcpl, fapl, dxpl, request) })
}

unsafe extern "C" fn file_open(name: Name, flags: c_uint, fapl: Id, dxpl: Id, request: Request) -> Item {
    // SAFETY: the contract.
    fork::opened(unsafe { (connector::class().file_open)(name, flags, fapl, dxpl, request) })
}

/// Callbacks that may create objects, if only intermediate groups, in the file of one of their arguments.
macro_rules! adding {
    ($(fn $name:ident($($parameter:ident: $kind:ty),*) -> $result:ty, to $item:expr, else $failure:expr;)*) => {$(
        unsafe extern "C" fn $name($($parameter: $kind),*) -> $result {
            let item = $item;
            // SAFETY: the contract.
            if !unsafe { fork::may_add_to(item) } {
                return $failure;
            }
            // SAFETY: the contract.
            unsafe { (connector::class().$name)($($parameter),*) }
        }
    )*};
}

adding! {
    fn dataset_create(item: Item, at: Opaque, name: Name, lcpl: Id, datatype: Id, space: Id, dcpl: Id, dapl: Id, dxpl: Id,
        request: Request) -> Item, to item, else null_mut();
    fn datatype_commit(item: Item, at: Opaque, name: Name, datatype: Id, lcpl: Id, tcpl: Id, tapl: Id, dxpl: Id,
        request: Request) -> Item, to item, else null_mut();
    fn group_create(item: Item, at: Opaque, name: Name, lcpl: Id, gcpl: Id, gapl: Id, dxpl: Id, request: Request) -> Item,
        to item, else null_mut();
    fn link_create(link: Opaque, item: Item, at: Opaque, lcpl: Id, lapl: Id, dxpl: Id, request: Request) -> Status,
        to item, else FAILED;
    fn link_copy(from: Item, source: Opaque, to: Item, target: Opaque, lcpl: Id, lapl: Id, dxpl: Id, request: Request)
        -> Status, to if to.is_null() { from } else { to }, else FAILED;
    fn link_move(from: Item, source: Opaque, to: Item, target: Opaque, lcpl: Id, lapl: Id, dxpl: Id, request: Request)
        -> Status, to if to.is_null() { from } else { to }, else FAILED;
    fn object_copy(from: Item, source: Opaque, source_name: Name, to: Item, target: Opaque, target_name: Name, ocpypl: Id,
        lcpl: Id, dxpl: Id, request: Request) -> Status, to to, else FAILED;
}
