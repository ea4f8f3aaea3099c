//! The blobs that hold values of variable length.
//!
//! HDF5 deletes the old blobs while it converts the new values, before those are stored. A write that then fails, or whose process is
//! killed, would leave values without their blobs. So they are deleted after the write.

use super::status;
use crate::connector::class;
use crate::errors::{Failure, Kind, Outcome};
use crate::handles;
use crate::store::Store;
use crate::store::format::{BLOB, blob_object};
use crate::types::Status;
use crate::vol::{Call, Item, operation};
use std::cell::RefCell;
use std::ffi::c_void;

/// `H5VL_MAX_BLOB_ID_SIZE` bytes, which the connector uses whole.
type BlobId = [u8; 16];

/// The blobs that one transaction deletes.
const DELETED_AT_ONCE: usize = 256;

thread_local! {
    /// While this thread writes: the blobs of the values that it replaces.
    static REPLACED: RefCell<Option<Vec<BlobId>>> = const { RefCell::new(None) };
}

/// Makes a write that has ended when it returns. If the old blobs can't be deleted, they are left over.
pub(super) fn replacing(store: &Store, write: impl FnOnce() -> Outcome<()>) -> Outcome<()> {
    let outer = REPLACED.replace(Some(Vec::new()));
    let written = write();
    let replaced = REPLACED.replace(outer).unwrap_or_default();
    written?;
    for ids in replaced.chunks(DELETED_AT_ONCE) {
        _ = store.change(|view| {
            ids.iter().for_each(|id| view.punch_dkey(blob_object(store.root), id));
            Ok(())
        });
    }
    Ok(())
}

pub unsafe extern "C" fn specific(file: Item, id: *mut c_void, call: *mut Call) -> Status {
    // SAFETY: the contract.
    unsafe {
        let defer = |replaced: &RefCell<Option<Vec<BlobId>>>| {
            replaced.borrow_mut().as_mut().map(|ids| ids.push(id.cast::<BlobId>().read()))
        };
        if (*call).operation == operation::BLOB_DELETE
            && REPLACED.try_with(defer).is_ok_and(|deferred| deferred.is_some())
        {
            return 0;
        }
        (class().blob_specific)(file, id, call)
    }
}

/// The connector would leave the buffer as it is if another process has just overwritten the value, and so deleted its blob.
pub unsafe extern "C" fn get(
    file: Item,
    id: *const c_void,
    buffer: *mut c_void,
    size: usize,
    _: *mut c_void,
) -> Status {
    if size == 0 {
        return 0;
    }
    // SAFETY: the contract: an ID, and a buffer of this size.
    status(|| unsafe {
        let (file, id) = (handles::get(file)?.file, id.cast::<BlobId>().read());
        let blob = file
            .store
            .latest()
            .get_sized(blob_object(file.store.root), &id, BLOB, size)?
            .filter(|blob| blob.len() == size);
        let text = "a value of variable length has been overwritten by another process during this read: read it again";
        buffer.copy_from_nonoverlapping(blob.ok_or_else(|| Failure::new(Kind::Connector, text))?.as_ptr().cast(), size);
        Ok(())
    })
}
