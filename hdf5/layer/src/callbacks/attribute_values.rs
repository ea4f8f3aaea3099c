//! The values of attributes.

use super::attributes::{take_incomplete, type_and_space};
use super::{blobs, members, status};
use crate::encodings;
use crate::errors::{Failure, Kind, Outcome, called};
use crate::handles::{self, Handle, OpenAttribute};
use crate::hdf5::{self, Open};
use crate::store::attributes::Attribute;
use crate::store::{VALUE_BYTES_MAX, Value, View};
use crate::types::{DEFAULT, Id, Status};
use crate::vol::{Item, Request};
use std::ffi::c_void;
use std::sync::Arc;

/// A read or write of an attribute.
struct Transfer {
    handle: Handle,
    open: Arc<OpenAttribute>,
    /// The datatype as it is stored: with blob IDs in place of pointers.
    stored_type: Open,
    count: usize,
    stored_size: usize,
    memory_size: usize,
}

impl Transfer {
    /// # Safety
    /// The attribute is open.
    unsafe fn new(attribute: Item, memory_type: Id) -> Outcome<Transfer> {
        let handle = handles::get(attribute)?;
        let open = handle.attribute.clone().ok_or_else(|| Failure::new(Kind::Connector, "not an attribute"))?;
        // SAFETY: the caller's attribute, and so its file; HDF5 checks IDs.
        unsafe {
            let [datatype, space] = type_and_space(attribute)?;
            let stored_type = blobs::stored_type(&handle.file, &datatype)?;
            let stored_size = hdf5::H5Tget_size(stored_type.0);
            let memory_size = hdf5::H5Tget_size(memory_type);
            Ok(Transfer {
                handle,
                open,
                stored_type,
                count: encodings::element_count(&space)?,
                stored_size,
                memory_size,
            })
        }
    }

    fn attribute(&self) -> Attribute<'_> {
        Attribute { object: self.handle.object, name: &self.open.name }
    }

    /// Holds all values in either datatype.
    fn buffer(&self) -> Vec<u8> {
        vec![0; self.count * self.stored_size.max(self.memory_size)]
    }

    /// A buffer that begins with the stored values.
    fn stored(&self, view: &mut View) -> Outcome<Vec<u8>> {
        let mut buffer = self.buffer();
        let values = &mut buffer[..self.count * self.stored_size];
        self.attribute().read(view, self.open.instance, self.stored_size, values)?;
        Ok(buffer)
    }

    fn convert(&self, [from, to]: [Id; 2], values: &mut [u8], background: &mut [u8], dxpl: Id) -> Outcome<()> {
        // SAFETY: HDF5 checks IDs; both buffers are those of `buffer`.
        called(unsafe {
            blobs::H5Tconvert(from, to, self.count, values.as_mut_ptr().cast(), background.as_mut_ptr().cast(), dxpl)
        })
    }
}

pub unsafe extern "C" fn read(attribute: Item, memory_type: Id, memory: *mut c_void, dxpl: Id, _: Request) -> Status {
    // SAFETY: the contract: the program's buffer holds all values.
    status(|| unsafe {
        let transfer = Transfer::new(attribute, memory_type)?;
        if transfer.count == 0 {
            return Ok(());
        }
        let (mut values, bytes) =
            (transfer.stored(&mut transfer.handle.file.store.latest())?, transfer.count * transfer.memory_size);
        // Members of a compound that the attribute lacks keep what the program has there.
        let mut background = transfer.buffer();
        background.as_mut_ptr().copy_from_nonoverlapping(memory.cast(), bytes);
        transfer.convert([transfer.stored_type.0, memory_type], &mut values, &mut background, dxpl)?;
        memory.copy_from_nonoverlapping(values.as_ptr().cast(), bytes);
        Ok(())
    })
}

pub unsafe extern "C" fn write(
    attribute: Item,
    memory_type: Id,
    memory: *const c_void,
    dxpl: Id,
    _: Request,
) -> Status {
    // SAFETY: the contract: the program's buffer holds all values.
    status(|| unsafe {
        let transfer = Transfer::new(attribute, memory_type)?;
        let (handle, instance) = (&transfer.handle, transfer.open.instance);
        handle.file.store.check_writable()?;
        if transfer.count == 0 {
            return Ok(());
        }
        let is_new = handle.shared(|shared| shared.incomplete_attributes.contains(&instance)) == Some(true);
        // Members that stay are read in the transaction, which a large value is written outside of.
        let is_partial = members::is_partial(memory_type, transfer.stored_type.0)?;
        if is_partial && !is_new && transfer.count * transfer.stored_size > VALUE_BYTES_MAX {
            let text = "single members of an attribute of more than 8 MiB can't be written: write whole elements";
            return Err(Failure::new(Kind::Unsupported, text));
        }
        let converted = |view: &mut View| {
            let mut background = if is_new { transfer.buffer() } else { transfer.stored(view)? };
            let mut bytes = transfer.buffer();
            bytes.as_mut_ptr().copy_from_nonoverlapping(memory.cast(), transfer.count * transfer.memory_size);
            transfer.convert([memory_type, transfer.stored_type.0], &mut bytes, &mut background, dxpl)?;
            bytes.truncate(transfer.count * transfer.stored_size);
            Ok(Value::Array { record_bytes: transfer.stored_size, bytes })
        };
        let write = || {
            let whole = (!is_partial).then(|| converted(&mut handle.file.store.latest())).transpose()?;
            handle.file.store.change(|view| {
                let values = whole.clone().map_or_else(|| converted(view), Ok)?;
                transfer.attribute().write(view, instance, Some(values))
            })?;
            take_incomplete(handle, instance);
            Ok(())
        };
        handle.file.ranks.writers(DEFAULT)?.lead(|| blobs::replacing(&handle.file.store, write))
    })
}
