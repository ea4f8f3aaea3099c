//! Failures of DAOS in opening an object or attribute.
//!
//! h5py makes a `KeyError` of every such failure, and its `get` takes that for a missing name. These become an `OSError`.

use crate::errors::{self, Kind};
use crate::hdf5;
use crate::types::{DEFAULT, Id};
use crate::vol::Name;

macro_rules! opening {
    ($(fn $name:ident($($parameter:ident: $kind:ty),*), else $what:literal;)*) => {$(
        #[unsafe(no_mangle)]
        unsafe extern "C" fn $name($($parameter: $kind),*) -> Id {
            // SAFETY: the contract.
            let id = unsafe { hdf5::$name($($parameter),*) };
            match (id < 0).then(|| errors::cause(DEFAULT)).flatten() {
                Some(cause) if cause.text.starts_with("DER_") || cause.text.contains("(DER_") => errors::fail(Kind::File, $what, &cause.text).into(),
                _ => id,
            }
        }
    )*};
}

opening! {
    fn H5Oopen(at: Id, name: Name, lapl: Id), else "unable to open object";
    fn H5Aopen(at: Id, name: Name, aapl: Id), else "unable to open attribute";
    fn H5Aopen_by_name(at: Id, object: Name, name: Name, aapl: Id, lapl: Id), else "unable to open attribute";
}
