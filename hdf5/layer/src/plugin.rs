//! The HDF5 plugin: the connector's class, under the connector's name, with most callbacks replaced.

use crate::callbacks::{attribute_values, attributes, blobs, datasets, extents, files, links, listings, objects};
use crate::connector::{self, Class};
use crate::loader::{self, fatal};
use crate::types::{Id, Status};
use crate::{beside_native, fork};
use std::ffi::c_int;
use std::sync::OnceLock;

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
    class.get_object = Some(beside_native::get_object);
    class.attribute_create = attributes::create;
    class.attribute_open = attributes::open;
    class.attribute_read = attribute_values::read;
    class.attribute_write = attribute_values::write;
    class.attribute_get = attributes::get;
    class.attribute_specific = attributes::specific;
    class.attribute_close = attributes::close;
    class.dataset_create = datasets::create;
    class.dataset_open = objects::open_dataset;
    class.dataset_read = datasets::read;
    class.dataset_write = datasets::write;
    class.dataset_get = extents::get;
    class.dataset_specific = extents::specific;
    class.dataset_close = files::close_dataset;
    class.datatype_commit = objects::commit_datatype;
    class.datatype_open = objects::open_datatype;
    class.datatype_close = files::close_datatype;
    class.file_create = files::create;
    class.file_open = files::open;
    class.file_get = files::get;
    class.file_specific = files::specific;
    class.file_close = files::close;
    class.group_create = objects::create_group;
    class.group_open = objects::open_group;
    class.group_get = listings::get_group;
    class.group_close = files::close_group;
    class.link_create = links::create;
    class.link_copy = links::copy;
    class.link_move = links::relocate;
    class.link_get = listings::get;
    class.link_specific = listings::specific;
    class.object_open = objects::open;
    class.object_get = objects::get;
    class.object_specific = objects::specific;
    class.blob_put = blobs::put;
    class.blob_get = blobs::get;
    class.blob_specific = blobs::specific;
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
