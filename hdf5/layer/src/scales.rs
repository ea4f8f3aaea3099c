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
use std::os::fd::AsRawFd;
use std::ptr::NonNull;
use std::{fs, io};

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
            match lock($dataset) {
                // SAFETY: the contract.
                Ok(_lock) => unsafe { original::$name($dataset $(, $parameter)*) },
                Err(error) => errors::fail(Kind::File, "unable to lock the file for a change of scales", &error.to_string()),
            }
        })*
    };
}

in_turn! {
    fn H5DSattach_scale(dataset: Id, scale: Id, axis: c_uint);
    fn H5DSdetach_scale(dataset: Id, scale: Id, axis: c_uint);
    fn H5DSset_label(dataset: Id, axis: c_uint, label: Name);
    fn H5DSset_scale(dataset: Id, name: Name);
}

/// `None` for a native file, for one without an entry, and for ranks that make the call together.
fn lock(dataset: Id) -> io::Result<Option<fs::File>> {
    let handle = errors::silently(|| hdf5::is_daos(dataset).then(|| handles::get(H5VLobject(dataset)).ok())).flatten();
    let Some(file) = handle.map(|handle| handle.file).filter(|file| file.ranks.is_alone()) else { return Ok(None) };
    let Some(entry) = &file.entry else { return Ok(None) };
    // Opened anew: forked processes would share the lock of an inherited descriptor. NFS wants it open for writing.
    let path = format!("/proc/self/fd/{}", entry.as_raw_fd());
    let lock = fs::File::options().write(true).open(&path).or_else(|_| fs::File::open(&path))?;
    loop {
        match lock.lock() {
            Err(error) if error.kind() == io::ErrorKind::Interrupted => {}
            locked => return locked.map(|()| Some(lock)),
        }
    }
}
