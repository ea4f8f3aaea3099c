//! Objects of the connector beside native files.
//!
//! When HDF5 (1.14.6) deletes or moves a link in a native file, or lists that file's objects, it goes through all open IDs and takes each
//! for a native object. It follows the connector's items as if they were its own, and crashes. It asks the class's `get_object` for them, and
//! is given a stand-in that belongs to no file. Only `H5VLobject` gives the item itself.
//!
//! HDF5 would also use that stand-in for a committed datatype of the connector that a native dataset or attribute is to have. Those get
//! a copy of the datatype.

use crate::handles;
use crate::hdf5::{self, Open};
use crate::store::format::ObjectKind;
use crate::types::Id;
use crate::vol::{Item, Name};
use std::cell::Cell;
use std::ffi::c_void;

/// More words than any native object has.
const WORDS: usize = 128;

/// A group, dataset or attribute without a file and a path.
static UNPLACED: [usize; WORDS] = [0; WORDS];
/// A datatype. The sixth word of `H5T_t` points to its shared part, in which 0 means that it is transient.
static TRANSIENT: [Option<&[usize; WORDS]>; WORDS] = {
    let mut words = [None; WORDS];
    words[5] = Some(&UNPLACED);
    words
};

thread_local! {
    static WANTS_ITEM: Cell<bool> = const { Cell::new(false) };
}

/// The class's `wrap_cls.get_object`. HDF5 finds a file's ID by its item, and only compares that.
pub unsafe extern "C" fn get_object(item: *const c_void) -> *const c_void {
    let handle = (!WANTS_ITEM.get()).then(|| handles::get(item.cast_mut()).ok()).flatten();
    match handle.filter(|handle| handle.file.address != item.addr()) {
        None => item,
        Some(handle) if handle.attribute.is_none() && ObjectKind::of(handle.object) == ObjectKind::Datatype => {
            TRANSIENT.as_ptr().cast()
        }
        Some(_) => UNPLACED.as_ptr().cast(),
    }
}

/// The item of an ID.
#[unsafe(no_mangle)]
pub extern "C" fn H5VLobject(id: Id) -> Item {
    let before = WANTS_ITEM.replace(true);
    // SAFETY: HDF5 checks IDs.
    let item = unsafe { hdf5::H5VLobject(id) };
    WANTS_ITEM.set(before);
    item
}

macro_rules! with_transient_datatype {
    ($(fn $name:ident($at:ident, $datatype:ident; $($parameter:ident: $kind:ty),*);)*) => {$(
        #[unsafe(no_mangle)]
        unsafe extern "C" fn $name($($parameter: $kind),*) -> Id {
            // SAFETY: the contract.
            unsafe {
                let copy = (hdf5::is_daos($datatype) && !hdf5::is_daos($at)).then(|| Open::new(hdf5::H5Tcopy($datatype))).flatten();
                let $datatype = copy.as_ref().map_or($datatype, |copy| copy.0);
                hdf5::$name($($parameter),*)
            }
        }
    )*};
}

with_transient_datatype! {
    fn H5Acreate2(at, datatype; at: Id, name: Name, datatype: Id, space: Id, acpl: Id, aapl: Id);
    fn H5Acreate_by_name(at, datatype; at: Id, object: Name, name: Name, datatype: Id, space: Id, acpl: Id, aapl: Id, lapl: Id);
    fn H5Dcreate2(at, datatype; at: Id, name: Name, datatype: Id, space: Id, lcpl: Id, dcpl: Id, dapl: Id);
    fn H5Dcreate_anon(at, datatype; at: Id, datatype: Id, space: Id, dcpl: Id, dapl: Id);
}
