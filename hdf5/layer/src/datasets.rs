//! Creating datasets. The connector accepts virtual and external layouts and ignores them: reads would give fill values in
//! place of the sources' data. They are refused.

use crate::errors::{self, Kind};
use crate::types::{DEFAULT, Id};
use crate::{hdf5, names, references};
use std::ffi::{c_char, c_int};

const H5D_VIRTUAL: c_int = 3;

/// What creation properties ask for that the connector lacks.
pub fn unsupported(dcpl: Id) -> Option<&'static str> {
    // SAFETY: HDF5 checks IDs.
    match errors::silently(|| unsafe { (hdf5::H5Pget_layout(dcpl), hdf5::H5Pget_external_count(dcpl)) }) {
        (H5D_VIRTUAL, _) => Some("virtual datasets"),
        (_, 1..) => Some("external storage"),
        _ => None,
    }
}

/// The result of a create that has to fail.
fn refusal(at: Id, datatype: Id, dcpl: Id) -> Option<Id> {
    if !hdf5::is_daos(at) {
        return None;
    }
    let cause = match (dcpl != DEFAULT).then(|| unsupported(dcpl)).flatten() {
        Some(missing) => format!("the DAOS connector has no {missing}: use a native file on a mount"),
        None => references::are_in(datatype).then_some(references::REFUSAL)?.into(),
    };
    Some(errors::fail(Kind::Unsupported, "unable to create dataset", &cause).into())
}

#[unsafe(no_mangle)]
unsafe extern "C" fn H5Dcreate2(
    at: Id,
    name: *const c_char,
    datatype: Id,
    space: Id,
    lcpl: Id,
    dcpl: Id,
    dapl: Id,
) -> Id {
    // SAFETY: the contract.
    let create = || unsafe { names::remember(hdf5::H5Dcreate2(at, name, datatype, space, lcpl, dcpl, dapl), at, name) };
    refusal(at, datatype, dcpl).unwrap_or_else(create)
}

#[unsafe(no_mangle)]
unsafe extern "C" fn H5Dcreate_anon(at: Id, datatype: Id, space: Id, dcpl: Id, dapl: Id) -> Id {
    // SAFETY: the contract.
    refusal(at, datatype, dcpl).unwrap_or_else(|| unsafe { hdf5::H5Dcreate_anon(at, datatype, space, dcpl, dapl) })
}
