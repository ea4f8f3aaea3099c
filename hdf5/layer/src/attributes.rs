//! Attributes: what the connector would crash on, or take for done.

use crate::errors::{self, Kind};
use crate::types::{Id, Status};
use crate::{hdf5, references};
use std::ffi::c_char;

type Name = *const c_char;

fn refusal(at: Id, datatype: Id) -> Option<Id> {
    let is_refused = hdf5::is_daos(at) && references::are_in(datatype);
    is_refused.then(|| errors::fail(Kind::Unsupported, "unable to create attribute", references::REFUSAL).into())
}

#[unsafe(no_mangle)]
unsafe extern "C" fn H5Acreate2(at: Id, name: Name, datatype: Id, space: Id, acpl: Id, aapl: Id) -> Id {
    // SAFETY: the contract.
    refusal(at, datatype).unwrap_or_else(|| unsafe { hdf5::H5Acreate2(at, name, datatype, space, acpl, aapl) })
}

#[unsafe(no_mangle)]
unsafe extern "C" fn H5Acreate_by_name(
    at: Id,
    object: Name,
    name: Name,
    datatype: Id,
    space: Id,
    acpl: Id,
    aapl: Id,
    lapl: Id,
) -> Id {
    // SAFETY: the contract.
    let create = || unsafe { hdf5::H5Acreate_by_name(at, object, name, datatype, space, acpl, aapl, lapl) };
    refusal(at, datatype).unwrap_or_else(create)
}

/// The connector deletes a missing attribute without an error.
#[unsafe(no_mangle)]
unsafe extern "C" fn H5Adelete_by_name(at: Id, object: Name, name: Name, lapl: Id) -> Status {
    // SAFETY: the contract.
    unsafe {
        if hdf5::is_daos(at) && errors::silently(|| hdf5::H5Aexists_by_name(at, object, name, lapl)) == 0 {
            return errors::fail(Kind::Missing, "unable to delete attribute", "attribute not found");
        }
        hdf5::H5Adelete_by_name(at, object, name, lapl)
    }
}
