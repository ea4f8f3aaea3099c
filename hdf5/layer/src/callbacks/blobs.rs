//! The blobs that hold values of variable length. HDF5 stores and deletes them while it converts values.
//!
//! It deletes the old ones before the new values are stored. A write that then fails, or whose process is killed, would leave values
//! without their blobs. So they are deleted after the write.
//!
//! HDF5 (1.14.6) frees a blob's ID as a pointer if storing a later one fails, as on a full pool. So within `H5Tconvert` storing never
//! fails: the blobs are gathered into transactions, and the conversion fails at its end.

use super::status;
use crate::connector::class;
use crate::errors::{self, Failure, Kind, Outcome};
use crate::handles::{self, File};
use crate::hdf5::{self, CONNECTOR_NAME, Open};
use crate::random::random_number;
use crate::store::format::{BLOB, blob_object};
use crate::store::{Store, Value};
use crate::types::{Id, Status};
use crate::vol::{Call, Item, operation};
use std::cell::RefCell;
use std::ffi::c_void;
use std::sync::Arc;

/// `H5VL_MAX_BLOB_ID_SIZE` bytes, which the connector uses whole.
type BlobId = [u8; 16];

/// The blobs that one transaction stores or deletes, and their bytes beyond which it is committed.
const BLOBS_AT_ONCE: usize = 256;
const BYTES_AT_ONCE: usize = 1 << 20;

/// The blobs of a conversion that aren't stored yet.
#[derive(Default)]
struct Gathered {
    file: Option<Arc<File>>,
    blobs: Vec<(BlobId, Value)>,
    bytes: usize,
    failure: Option<Failure>,
}

/// The blobs of the values that a write replaces.
#[derive(Default)]
struct Replaced {
    ids: Vec<BlobId>,
    /// A stored value whose blobs stay.
    spared: Vec<u8>,
}

thread_local! {
    /// While this thread converts.
    static GATHERED: RefCell<Option<Gathered>> = const { RefCell::new(None) };
    /// While this thread writes.
    static REPLACED: RefCell<Option<Replaced>> = const { RefCell::new(None) };
}

/// A datatype as it is stored: with blob IDs in place of pointers.
pub(super) fn stored_type(file: &File, datatype: &Open) -> Outcome<Open> {
    // SAFETY: the file is open; HDF5 checks IDs.
    unsafe {
        let connector = Open::checked(hdf5::H5VLget_connector_id_by_name(CONNECTOR_NAME.as_ptr()))?;
        Open::checked(hdf5::H5VLget_file_type(file.item(), connector.0, datatype.0))
    }
}

/// Makes a write that has ended when it returns. If the old blobs can't be deleted, they are left over.
pub(super) fn replacing(store: &Store, write: impl FnOnce() -> Outcome<()>) -> Outcome<()> {
    let outer = REPLACED.replace(Some(Replaced::default()));
    let written = write();
    let Replaced { mut ids, spared } = REPLACED.replace(outer).unwrap_or_default();
    written?;
    ids.retain(|id| !spared.windows(id.len()).any(|bytes| bytes == id));
    for ids in ids.chunks(BLOBS_AT_ONCE) {
        _ = store.change(|view| {
            ids.iter().for_each(|id| view.punch_dkey(blob_object(store.root), id));
            Ok(())
        });
    }
    Ok(())
}

/// Has the write that is under way keep the blobs of a stored value.
pub(super) fn spare(value: &[u8]) {
    REPLACED.with_borrow_mut(|replaced| replaced.iter_mut().for_each(|replaced| replaced.spared = value.into()));
}

#[unsafe(no_mangle)]
pub(super) unsafe extern "C" fn H5Tconvert(
    from: Id,
    to: Id,
    count: usize,
    values: *mut c_void,
    background: *mut c_void,
    dxpl: Id,
) -> Status {
    // SAFETY: the contract.
    let convert = || unsafe { hdf5::H5Tconvert(from, to, count, values, background, dxpl) };
    let Ok(outer) = GATHERED.try_with(|gathered| gathered.replace(Some(Gathered::default()))) else { return convert() };
    let status = convert();
    let mut gathered = GATHERED.replace(outer).unwrap_or_default();
    if status >= 0 {
        gathered.store();
    }
    gathered.failure.map_or(status, |failure| errors::fail(failure.kind, "unable to store values", &failure.text))
}

impl Gathered {
    fn store(&mut self) {
        let blobs = std::mem::take(&mut self.blobs);
        self.bytes = 0;
        let Some(file) = self.file.as_ref().filter(|_| self.failure.is_none() && !blobs.is_empty()) else { return };
        let stored = file.store.change(|view| {
            blobs.iter().for_each(|(id, value)| view.set(blob_object(file.store.root), id, BLOB, Some(value.clone())));
            Ok(())
        });
        self.failure = stored.err();
    }
}

pub unsafe extern "C" fn put(
    file: Item,
    buffer: *const c_void,
    size: usize,
    id: *mut c_void,
    context: *mut c_void,
) -> Status {
    // SAFETY: the contract: a buffer of this size, and a place for an ID.
    unsafe {
        let gather = |gathered: &RefCell<Option<Gathered>>| {
            let (mut gathered, file) = (gathered.try_borrow_mut().ok()?, handles::get(file).ok()?.file);
            let gathered = gathered.as_mut().filter(|it| it.file.as_ref().is_none_or(|own| Arc::ptr_eq(own, &file)))?;
            let new = (u128::from(random_number()) << 64 | u128::from(random_number())).to_le_bytes();
            id.cast::<BlobId>().write(new);
            gathered.file = Some(file);
            if size > 0 && gathered.failure.is_none() {
                gathered.blobs.push((new, Value::Single(std::slice::from_raw_parts(buffer.cast(), size).into())));
                gathered.bytes += size;
            }
            if gathered.blobs.len() >= BLOBS_AT_ONCE || gathered.bytes >= BYTES_AT_ONCE {
                gathered.store();
            }
            Some(0)
        };
        GATHERED.try_with(gather).ok().flatten().unwrap_or_else(|| (class().blob_put)(file, buffer, size, id, context))
    }
}

pub unsafe extern "C" fn specific(file: Item, id: *mut c_void, call: *mut Call) -> Status {
    // SAFETY: the contract.
    unsafe {
        let defer = |replaced: &RefCell<Option<Replaced>>| {
            replaced.borrow_mut().as_mut().map(|it| it.ids.push(id.cast::<BlobId>().read()))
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
