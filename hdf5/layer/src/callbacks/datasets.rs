//! Creating datasets, and moving their values.

use super::extents;
use super::members::{self, MemberWrite};
use super::objects::Creation;
use super::{blobs, item, status};
use crate::connector::{self, class, default_dxpl};
use crate::datasets;
use crate::errors::{self, Failure, Kind, Outcome, called};
use crate::handles::{self, Handle};
use crate::hdf5::{self, Open};
use crate::types::{Id, Status};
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
        Creation { item: parent, name, lcpl, access: dapl, properties: Some(dcpl) }
            .run(create)
            .inspect(|_| datasets::warn_of_filters(dcpl))
    })
}

/// The arguments of a read or write, as HDF5 gives them for one of its datasets.
#[derive(Clone, Copy)]
struct Arguments {
    dataset: Item,
    memory_type: Id,
    memory: Id,
    selection: Id,
    dxpl: Id,
    buffer: *mut c_void,
}

/// Such arguments once they are checked, with dataspaces that the connector understands.
struct Transfer {
    given: Arguments,
    handle: Handle,
    datatype: Open,
    selection: Open,
    memory: Open,
}

impl Transfer {
    /// # Safety
    /// The dataset is open.
    unsafe fn new(given: Arguments) -> Outcome<Transfer> {
        let handle = handles::get(given.dataset)?;
        let plain = |space| Ok(selections::checked(space)?.unwrap_or_else(|| Open::share(space)));
        let selection = match given.selection {
            // SAFETY: the caller's dataset.
            H5S_ALL => unsafe { extents::space_of(given.dataset, &handle)? },
            space => plain(space)?,
        };
        let memory = match given.memory {
            H5S_ALL => selection.clone(),
            H5S_BLOCK => selections::block_for(selection.0)?,
            space => plain(space)?,
        };
        selections::refuse_repeated_points(selection.0)?;
        let count = selections::count(selection.0)?;
        if count != selections::count(memory.0)? {
            return Err(Failure::new(
                Kind::Connector,
                "src and dest dataspaces have different number of elements selected",
            ));
        }
        if count > 0 && given.buffer.is_null() {
            return Err(Failure::new(Kind::Connector, "no buffer is given"));
        }
        // SAFETY: HDF5 checks IDs; without a buffer only the length is asked for.
        let transform_length = || unsafe { hdf5::H5Pget_data_transform(given.dxpl, null_mut(), 0) };
        if given.dxpl != default_dxpl() && errors::silently(transform_length) > 0 {
            return Err(Failure::new(
                Kind::Unsupported,
                "the DAOS connector has no data transforms: transform the values in memory",
            ));
        }
        // SAFETY: the caller's dataset.
        let datatype = unsafe { connector::get_id(class().dataset_get, given.dataset, operation::DATASET_GET_TYPE)? };
        Ok(Transfer { given, handle, datatype, selection, memory })
    }

    /// Hands it to one of the connector's callbacks.
    ///
    /// # Safety
    /// The buffer holds the values of the dataspace in memory.
    unsafe fn pass_to(&self, callback: connector::Transfer, request: Request) -> Outcome<()> {
        let Arguments { dataset, memory_type, memory, selection, dxpl, buffer } =
            &mut Arguments { memory: self.memory.0, selection: self.selection.0, ..self.given };
        // SAFETY: the caller's promise.
        called(unsafe { callback(1, dataset, memory_type, memory, selection, *dxpl, buffer, request) })
    }

    /// # Safety
    /// As [`Transfer::pass_to`].
    unsafe fn write(&self, request: Request) -> Outcome<()> {
        let (given, store) = (self.given, &self.handle.file.store);
        // SAFETY: the caller's promise.
        unsafe {
            if members::is_partial(given.memory_type, self.datatype.0)? {
                let shape = extents::Extent::of(&self.selection)?.shape;
                let chunk = extents::settled_chunk(given.dataset)?.unwrap_or_else(|| shape.clone());
                let Arguments { memory_type, dxpl, .. } = given;
                let write = MemberWrite {
                    handle: &self.handle,
                    datatype: &self.datatype,
                    shape: &shape,
                    chunk: &chunk,
                    memory_type,
                    dxpl,
                };
                return write.run(self.selection.0, self.memory.0, given.buffer);
            }
            // In the background, values would be converted later, and their old blobs deleted before they are stored.
            if request.is_null() || blobs::are_in(&self.handle.file, &self.datatype)? {
                return blobs::replacing(store, || self.pass_to(class().dataset_write, null_mut()));
            }
            self.pass_to(class().dataset_write, request)
        }
    }
}

/// The connector would find out in the middle of a transfer, or not at all.
fn check_conversion(from: Id, to: Id) -> Outcome<()> {
    // SAFETY: HDF5 checks IDs; a place for a pointer.
    errors::opened(unsafe { hdf5::H5Tfind(from, to, &mut null_mut()) }).map(drop)
}

/// The callbacks that read and write. All datasets of a call are checked first, and the connector takes one at a time.
macro_rules! transferring {
    ($(fn $name:ident($transfer:ident, $request:ident) checks $check:block does $work:block)*) => {$(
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
                let checked = (0..count).map(|at| {
                    let $transfer = Transfer::new(Arguments {
                        dataset: *datasets.add(at),
                        memory_type: *memory_types.add(at),
                        memory: *memories.add(at),
                        selection: *selections.add(at),
                        dxpl,
                        buffer: *buffers.add(at),
                    })?;
                    $check.map(|()| $transfer)
                });
                checked.collect::<Outcome<Vec<Transfer>>>()?.iter().try_for_each(|$transfer| $work)
            })
        }
    )*};
}

transferring! {
    fn read(transfer, request) checks {
        check_conversion(transfer.datatype.0, transfer.given.memory_type)
    } does {
        transfer.pass_to(class().dataset_read, request)
    }
    fn write(transfer, request) checks {
        transfer.handle.file.store.check_writable().and_then(|()| check_conversion(transfer.given.memory_type, transfer.datatype.0))
    } does {
        transfer.write(request)
    }
}
