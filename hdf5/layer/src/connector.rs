//! The DAOS connector: its `H5VL_class_t`, loaded from the library that `DAOS_HDF5_CONNECTOR` names.

use crate::hdf5;
use crate::loader::{self, Library};
use crate::types::{Id, Status, Token};
use std::ffi::{CStr, CString, c_char, c_int, c_uint, c_void};
use std::os::unix::ffi::OsStringExt;
use std::ptr::{null, null_mut};
use std::sync::OnceLock;

/// `H5VL_VERSION`: the version of HDF5's in-memory connector interface that [`Class`] mirrors. Nothing stored depends on it.
const CLASS_VERSION: c_uint = 3;

/// A file, group or other item in the connector's memory.
pub type Item = *mut c_void;
/// A pointer that is passed on unread.
pub type Opaque = *const c_void;
/// The place for an asynchronous request, or null.
pub type Request = *mut *mut c_void;
type Name = *const c_char;
type Close = unsafe extern "C" fn(Item, Id, Request) -> Status;
type Relink = unsafe extern "C" fn(Item, Opaque, Item, Opaque, Id, Id, Id, Request) -> Status;

/// `H5VL_class_t`, with names for the callbacks that are replaced or called here.
#[repr(C)]
#[derive(Clone, Copy)]
pub struct Class {
    version: c_uint,
    value: c_int,
    name: Name,
    connector_version: c_uint,
    capabilities: u64,
    pub initialize: unsafe extern "C" fn(Id) -> Status,
    terminate: Opaque,
    info: [Opaque; 6],
    wrap: [Opaque; 5],
    attribute: [Opaque; 8],
    pub dataset_create: unsafe extern "C" fn(Item, Opaque, Name, Id, Id, Id, Id, Id, Id, Request) -> Item,
    dataset: [Opaque; 7],
    pub datatype_commit: unsafe extern "C" fn(Item, Opaque, Name, Id, Id, Id, Id, Id, Request) -> Item,
    datatype: [Opaque; 5],
    pub file_create: unsafe extern "C" fn(Name, c_uint, Id, Id, Id, Request) -> Item,
    pub file_open: unsafe extern "C" fn(Name, c_uint, Id, Id, Request) -> Item,
    file: [Opaque; 3],
    pub file_close: Close,
    pub group_create: unsafe extern "C" fn(Item, Opaque, Name, Id, Id, Id, Id, Request) -> Item,
    group: [Opaque; 4],
    pub group_close: Close,
    pub link_create: unsafe extern "C" fn(Opaque, Item, Opaque, Id, Id, Id, Request) -> Status,
    pub link_copy: Relink,
    pub link_move: Relink,
    link: [Opaque; 3],
    object_open: unsafe extern "C" fn(Item, *const Location, *mut c_int, Id, Request) -> Item,
    pub object_copy: unsafe extern "C" fn(Item, Opaque, Name, Item, Opaque, Name, Id, Id, Id, Request) -> Status,
    object_get: unsafe extern "C" fn(Item, *const Location, *mut GetFile, Id, Request) -> Status,
    object: [Opaque; 2],
    introspect: [Opaque; 3],
    request: [Opaque; 6],
    blob: [Opaque; 4],
    token: [Opaque; 3],
    optional: Opaque,
}

// SAFETY: constant pointers to a library's code and constants.
unsafe impl Send for Class {}
// SAFETY: as above.
unsafe impl Sync for Class {}

/// `H5VL_loc_params_t`, for an item itself or for a token.
#[repr(C)]
struct Location {
    item_type: c_int,
    by: c_int,
    token: *const Token,
    unused: [u64; 3],
}

/// `H5VL_object_get_args_t` for `H5VL_OBJECT_GET_FILE`.
#[repr(C)]
struct GetFile {
    operation: c_int,
    file: *mut Item,
    unused: [u64; 2],
}

/// The connector's own class. Ends the process if it can't be loaded.
pub fn class() -> &'static Class {
    static CLASS: OnceLock<Class> = OnceLock::new();
    CLASS.get_or_init(|| load().unwrap_or_else(|reason| loader::fatal(&reason)))
}

fn load() -> Result<Class, String> {
    let path = std::env::var_os("DAOS_HDF5_CONNECTOR").and_then(|path| CString::new(path.into_vec()).ok());
    let path = path.ok_or("DAOS_HDF5_CONNECTOR is not set: run this program with daos_hdf5")?;
    let library = Library::load(&path).map_err(|reason| {
        format!("the connector doesn't load: {reason}. Add the directories of its libraries to LD_LIBRARY_PATH")
    })?;
    let foreign = || format!("{path:?} is not HDF5's DAOS connector: give libhdf5_vol_daos.so");
    let plugin_info = library.symbol(c"H5PLget_plugin_info").zip(library.symbol(c"H5Pset_fapl_daos"));
    let (plugin_info, _) = plugin_info.ok_or_else(foreign)?;
    // SAFETY: the entry point of a VOL plugin gives its class, which begins with its version. The DAOS connector has all the
    // callbacks that are named above.
    unsafe {
        let class = std::mem::transmute::<*mut c_void, extern "C" fn() -> *const Class>(plugin_info.as_ptr())();
        match class.cast::<c_uint>().read() {
            CLASS_VERSION if CStr::from_ptr((*class).name) == hdf5::CONNECTOR_NAME => Ok(*class),
            CLASS_VERSION => Err(foreign()),
            other => Err(format!("{path:?} has version {other} of the VOL interface: build it for HDF5 1.14")),
        }
    }
}

/// The default transfer property list.
pub fn default_dxpl() -> Id {
    hdf5::global(c"H5P_LST_DATASET_XFER_ID_g")
}

/// The file that an item was opened in, or null. Each `H5Fopen` makes a file of its own.
///
/// # Safety
/// The item is the connector's, and open.
pub unsafe fn file_of(item: Item) -> Item {
    let mut file = null_mut();
    let itself = Location { item_type: 0, by: 0, token: null(), unused: [0; 3] };
    let mut get = GetFile { operation: 0, file: &mut file, unused: [0; 2] };
    // SAFETY: the caller's item; the connector knows its type.
    unsafe { (class().object_get)(item, &itself, &mut get, default_dxpl(), null_mut()) };
    file
}

/// Opens an object without an ID; null on failure.
///
/// # Safety
/// The file is the connector's, and open.
pub unsafe fn open_by_token(file: Item, token: &Token) -> Item {
    const H5VL_OBJECT_BY_TOKEN: c_int = 3;
    let location = Location { item_type: crate::types::id_type::FILE, by: H5VL_OBJECT_BY_TOKEN, token, unused: [0; 3] };
    // SAFETY: the caller's file.
    unsafe { (class().object_open)(file, &location, &mut 0, default_dxpl(), null_mut()) }
}
