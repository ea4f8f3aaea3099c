//! The blobs that hold values of variable length. HDF5 stores and deletes them while it converts values.
//!
//! It deletes the old ones before the new values are stored. A write that then fails, or whose process is killed, would leave values
//! without their blobs. So they are deleted after the write.
//!
//! HDF5 (1.14.6) frees a blob's ID as a pointer if the conversion of a write fails later: because the pool is full, or an old blob with the
//! IDs of nested ones can't be read. So within `H5Tconvert` neither fails: the blobs are gathered into transactions, and the conversion
//! fails at its end.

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
    /// Whether it has stored or deleted any, and so belongs to a write.
    is_writing: bool,
    /// Whether one has been given as zeros, because another process has deleted it.
    has_missed: bool,
}

thread_local! {
    /// While this thread converts.
    static GATHERED: RefCell<Option<Gathered>> = const { RefCell::new(None) };
    /// While this thread writes: the blobs of the values that it replaces.
    static REPLACED: RefCell<Option<Vec<BlobId>>> = const { RefCell::new(None) };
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
    let outer = REPLACED.replace(Some(Vec::new()));
    let written = write();
    let ids = REPLACED.replace(outer).unwrap_or_default();
    written?;
    for ids in ids.chunks(BLOBS_AT_ONCE) {
        _ = store.change(|view| {
            ids.iter().for_each(|id| view.punch_dkey(blob_object(store.root), id));
            Ok(())
        });
    }
    Ok(())
}

/// Whether the values of a datatype have blobs. An ID takes more room than a pointer.
pub(super) fn are_in(file: &File, datatype: &Open) -> Outcome<bool> {
    let stored = stored_type(file, datatype)?;
    // SAFETY: HDF5 checks IDs.
    Ok(unsafe { hdf5::H5Tget_size(stored.0) != hdf5::H5Tget_size(datatype.0) })
}

fn overwritten() -> Failure {
    let text = "a value of variable length has been overwritten by another process during this read: read it again";
    Failure::new(Kind::Connector, text)
}

/// Calls `work` if this thread converts.
fn in_conversion<T>(work: impl FnOnce(&mut Gathered) -> T) -> Option<T> {
    GATHERED.try_with(|gathered| gathered.try_borrow_mut().ok()?.as_mut().map(work)).ok().flatten()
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
    if gathered.has_missed && !gathered.is_writing {
        gathered.failure.get_or_insert_with(overwritten);
    }
    if status >= 0 {
        gathered.store();
    }
    gathered.failure.map_or(status, |failure| errors::fail(failure.kind, "unable to store values", &failure.text))
}

/// Makes a call of the connector that may store blobs, and stores them afterwards: it crashes if that fails while it creates a dataset.
pub(super) fn stored_after<T>(call: impl FnOnce() -> Outcome<T>) -> Outcome<(T, Outcome<()>)> {
    let outer = GATHERED.replace(Some(Gathered::default()));
    let made = call();
    let mut gathered = GATHERED.replace(outer).unwrap_or_default();
    let made = made?;
    gathered.store();
    Ok((made, gathered.failure.map_or(Ok(()), Err)))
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
            (gathered.file, gathered.is_writing) = (Some(file), true);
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
        let defer = |replaced: &RefCell<Option<Vec<BlobId>>>| {
            replaced.borrow_mut().as_mut().map(|ids| ids.push(id.cast::<BlobId>().read()))
        };
        in_conversion(|gathered| gathered.is_writing |= (*call).operation == operation::BLOB_DELETE);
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
        let blob = file.store.latest().get_sized(blob_object(file.store.root), &id, BLOB, size);
        let failure = match blob {
            Ok(Some(blob)) if blob.len() == size => {
                buffer.copy_from_nonoverlapping(blob.as_ptr().cast(), size);
                return Ok(());
            }
            other => other.err(),
        };
        let is_deferred =
            REPLACED.try_with(|replaced| replaced.borrow().is_some()) == Ok(true) && in_conversion(|_| ()).is_some();
        if !is_deferred {
            return Err(failure.unwrap_or_else(overwritten));
        }
        buffer.write_bytes(0, size);
        in_conversion(|gathered| {
            gathered.has_missed = true;
            gathered.failure = gathered.failure.take().or(failure);
        });
        Ok(())
    })
}
