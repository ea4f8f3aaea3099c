//! Creating datasets, and moving their values.

use super::extents;
use super::objects::Creation;
use super::{blobs, item, status};
use crate::connector::{self, class};
use crate::datasets::{self, Values};
use crate::errors::{self, Failure, Kind, Outcome, called};
use crate::handles::{self, Handle};
use crate::hdf5::{self, Open};
use crate::types::{H5T_COMPOUND, Id, Status};
use crate::vol::{Item, Location, Name, Request, operation};
use crate::{references, selections};
use std::ffi::c_void;
use std::ptr::{null, null_mut};

const H5S_ALL: Id = 0;
const H5S_BLOCK: Id = 1;

pub unsafe extern "C" fn create(
    parent: Item,
    at: *const Location,
    name: Name,
    lcpl: Id,
    datatype: Id,
    space: Id,
    dcpl: Id,
    dapl: Id,
    dxpl: Id,
    _: Request,
) -> Item {
    // SAFETY: the contract.
    item(|| unsafe {
        if let Some(missing) = datasets::unsupported(dcpl) {
            let text = format!("the DAOS connector has no {missing}: use a native file on a mount");
            return Err(Failure::new(Kind::Unsupported, text));
        }
        references::refuse_in(datatype)?;
        let converted = datasets::with_converted_fill_value(dcpl, datatype)?;
        let own = converted.as_ref().map_or(dcpl, |converted| converted.0);
        let create =
            || (class().dataset_create)(parent, at, null(), lcpl, datatype, space, own, dapl, dxpl, null_mut());
        Creation { item: parent, name, lcpl, access: dapl }.run(create).inspect(|_| datasets::warn_of_filters(dcpl))
    })
}

/// The part of a read or write that concerns one dataset.
#[derive(Clone, Copy)]
struct Transfer {
    dataset: Item,
    memory_type: Id,
    memory: Id,
    selection: Id,
    dxpl: Id,
    buffer: *mut c_void,
}

impl Transfer {
    /// Hands it to one of the connector's callbacks.
    ///
    /// # Safety
    /// The dataset is open, and the buffer holds the values of `memory`.
    unsafe fn pass_to(mut self, callback: connector::Transfer, request: Request) -> Outcome<()> {
        let Transfer { dataset, memory_type, memory, selection, dxpl, buffer } = &mut self;
        // SAFETY: the caller's promise.
        called(unsafe { callback(1, dataset, memory_type, memory, selection, *dxpl, buffer, request) })
    }

    /// Calls `work` with dataspaces that the connector understands.
    ///
    /// # Safety
    /// The dataset is open.
    unsafe fn with_plain_spaces(self, handle: &Handle, work: impl FnOnce(Transfer) -> Outcome<()>) -> Outcome<()> {
        let selection = match self.selection {
            // SAFETY: the caller's dataset.
            H5S_ALL => Some(unsafe { extents::space_of(self.dataset, handle)? }),
            given => selections::checked(given)?,
        };
        let own = |space: &Option<Open>, given| space.as_ref().map_or(given, |space| space.0);
        let memory = match self.memory {
            H5S_ALL => None,
            H5S_BLOCK => Some(selections::block_for(own(&selection, self.selection))?),
            given => selections::checked(given)?,
        };
        work(Transfer { memory: own(&memory, self.memory), selection: own(&selection, self.selection), ..self })
    }

    /// # Safety
    /// The dataset is open.
    unsafe fn stored_type(self) -> Outcome<Open> {
        // SAFETY: the caller's dataset.
        unsafe { connector::get_id(class().dataset_get, self.dataset, operation::DATASET_GET_TYPE) }
    }

    /// Stores the fill value in the selected elements that have never been written. Before it writes some members of a compound, the
    /// connector takes zeros for the others.
    ///
    /// # Safety
    /// The dataset is open.
    unsafe fn materialise_fill_values(self, datatype: &Open) -> Outcome<()> {
        // SAFETY: the caller's dataset; HDF5 checks IDs; the buffer holds the selected values.
        unsafe {
            if hdf5::H5Tdetect_class(self.memory_type, H5T_COMPOUND) <= 0
                || hdf5::H5Tequal(datatype.0, self.memory_type) > 0
                || !datasets::has_fill_value(
                    connector::get_id(class().dataset_get, self.dataset, operation::DATASET_GET_DCPL)?.0,
                )?
            {
                return Ok(());
            }
            let mut values = Values::zeroed(datatype, &[selections::count(self.selection)?])?;
            let whole =
                Transfer { memory_type: datatype.0, memory: values.space.0, buffer: values.as_mut_ptr(), ..self };
            whole.pass_to(class().dataset_read, null_mut())?;
            whole.pass_to(class().dataset_write, null_mut())
        }
    }
}

/// The connector would find out in the middle of a transfer, or not at all.
fn check_conversion(from: Id, to: Id) -> Outcome<()> {
    // SAFETY: HDF5 checks IDs; a place for a pointer.
    errors::opened(unsafe { hdf5::H5Tfind(from, to, &mut null_mut()) }).map(drop)
}

/// The callbacks that read and write. The connector takes one dataset at a time.
macro_rules! transferring {
    ($(fn $name:ident($transfer:ident, $request:ident) $body:block)*) => {$(
        pub unsafe extern "C" fn $name(
            count: usize,
            datasets: *mut Item,
            memory_types: *mut Id,
            memories: *mut Id,
            selections: *mut Id,
            dxpl: Id,
            buffers: *mut *mut c_void,
            request: Request,
        ) -> Status {
            let $request = if count == 1 { request } else { null_mut() };
            // SAFETY: the contract: the arrays have so many elements.
            status(|| unsafe {
                (0..count).try_for_each(|at| {
                    let given = Transfer {
                        dataset: *datasets.add(at),
                        memory_type: *memory_types.add(at),
                        memory: *memories.add(at),
                        selection: *selections.add(at),
                        dxpl,
                        buffer: *buffers.add(at),
                    };
                    given.with_plain_spaces(&handles::get(given.dataset)?, |$transfer| $body)
                })
            })
        }
    )*};
}

transferring! {
    fn read(transfer, request) {
        check_conversion(transfer.stored_type()?.0, transfer.memory_type)?;
        transfer.pass_to(class().dataset_read, request)
    }
    fn write(transfer, request) {
        let datatype = transfer.stored_type()?;
        check_conversion(transfer.memory_type, datatype.0)?;
        let write = || {
            transfer.materialise_fill_values(&datatype)?;
            transfer.pass_to(class().dataset_write, request)
        };
        // Values of variable length are converted later if the write is asynchronous, and then delete their old blobs themselves.
        if request.is_null() { blobs::replacing(&handles::get(transfer.dataset)?.file.store, write) } else { write() }
    }
}
