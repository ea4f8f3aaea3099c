//! Dimension scales. HDF5's high-level library changes them by reading, deleting and creating attributes of several objects, so processes
//! take turns by a lock on the file's entry.

use crate::beside_native::H5VLobject;
use crate::errors::{self, Kind};
use crate::handles;
use crate::hdf5;
use crate::loader::{self, Library, fatal};
use crate::types::{Id, Status};
use crate::vol::Name;
use std::ffi::{CStr, c_uint, c_void};
use std::io;
use std::os::fd::AsFd;
use std::ptr::NonNull;

fn high_level(name: &CStr) -> NonNull<c_void> {
    let library = loader::libraries_with(name).first().and_then(|path| Library::loaded(path));
    library.and_then(|it| it.symbol(name)).unwrap_or_else(|| fatal(&format!("no shared libhdf5_hl has {name:?}")))
}

macro_rules! in_turn {
    ($(fn $name:ident($dataset:ident: Id $(, $parameter:ident: $kind:ty)*);)*) => {
        mod original {
            use super::{CStr, Id, Name, Status, c_uint, c_void, high_level};
            crate::loader::functions! { from high_level; $(fn $name($dataset: Id $(, $parameter: $kind)*) -> Status;)* }
        }
        $(#[unsafe(no_mangle)]
        unsafe extern "C" fn $name($dataset: Id $(, $parameter: $kind)*) -> Status {
            // SAFETY: the contract.
            with_lock($dataset, || unsafe { original::$name($dataset $(, $parameter)*) }).unwrap_or_else(|error| {
                errors::fail(Kind::File, "unable to lock the file for a change of scales", &error.to_string())
            })
        })*
    };
}

in_turn! {
    fn H5DSattach_scale(dataset: Id, scale: Id, axis: c_uint);
    fn H5DSdetach_scale(dataset: Id, scale: Id, axis: c_uint);
    fn H5DSset_label(dataset: Id, axis: c_uint, label: Name);
    fn H5DSset_scale(dataset: Id, name: Name);
}

/// Native files, those without an entry, and ranks that make the call together need no lock.
fn with_lock(dataset: Id, change: impl FnOnce() -> Status) -> io::Result<Status> {
    let handle = errors::silently(|| hdf5::is_daos(dataset).then(|| handles::get(H5VLobject(dataset)).ok())).flatten();
    let file = handle.map(|handle| handle.file).filter(|file| file.ranks.is_alone());
    match file.as_ref().and_then(|file| Some((&file.entry_lock, file.entry.as_ref()?))) {
        Some((lock, entry)) => lock.hold(entry.as_fd(), change),
        None => Ok(change()),
    }
}
