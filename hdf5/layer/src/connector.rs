//! The DAOS connector: its `H5VL_class_t`, loaded from the library that `DAOS_HDF5_CONNECTOR` names.

use crate::errors::{Failure, Kind, Outcome, called};
use crate::hdf5::{self, Open};
use crate::libdaos;
use crate::loader::{self, Library, functions};
use crate::store::format::ObjectKind;
use crate::types::{Id, ObjectInfo, Status, Token, id_type};
use crate::vol::{Call, GetObjectInfo, Item, Location, Name, Request, operation};
use daos_sys::{daos_handle_t, daos_obj_id_t};
use std::cell::Cell;
use std::ffi::{CStr, CString, c_int, c_uint, c_void};
use std::os::unix::ffi::OsStringExt;
use std::ptr::{NonNull, null_mut};
use std::sync::OnceLock;

/// `H5VL_VERSION`: the version of HDF5's in-memory connector interface that [`Class`] mirrors. Nothing stored depends on it.
const CLASS_VERSION: c_uint = 3;

/// A pointer that is passed on unread.
type Opaque = *const c_void;
type At = *const Location;
type Close = unsafe extern "C" fn(Item, Id, Request) -> Status;
type OpenByName = unsafe extern "C" fn(Item, At, Name, Id, Id, Request) -> Item;
type Relink = unsafe extern "C" fn(Item, At, Item, At, Id, Id, Id, Request) -> Status;
/// A `get` or `specific` callback.
pub type Operate = unsafe extern "C" fn(Item, *mut Call, Id, Request) -> Status;
type OperateAt = unsafe extern "C" fn(Item, At, *mut Call, Id, Request) -> Status;
/// A read or write of datasets.
pub type Transfer =
    unsafe extern "C" fn(usize, *mut Item, *mut Id, *mut Id, *mut Id, Id, *mut *mut c_void, Request) -> Status;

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
    pub get_object: Option<unsafe extern "C" fn(Opaque) -> Opaque>,
    wrap: [Opaque; 4],
    pub attribute_create: unsafe extern "C" fn(Item, At, Name, Id, Id, Id, Id, Id, Request) -> Item,
    pub attribute_open: OpenByName,
    pub attribute_read: unsafe extern "C" fn(Item, Id, *mut c_void, Id, Request) -> Status,
    pub attribute_write: unsafe extern "C" fn(Item, Id, Opaque, Id, Request) -> Status,
    pub attribute_get: Operate,
    pub attribute_specific: OperateAt,
    attribute_optional: Opaque,
    pub attribute_close: Close,
    pub dataset_create: unsafe extern "C" fn(Item, At, Name, Id, Id, Id, Id, Id, Id, Request) -> Item,
    pub dataset_open: OpenByName,
    pub dataset_read: Transfer,
    pub dataset_write: Transfer,
    pub dataset_get: Operate,
    pub dataset_specific: Operate,
    dataset_optional: Opaque,
    pub dataset_close: Close,
    pub datatype_commit: unsafe extern "C" fn(Item, At, Name, Id, Id, Id, Id, Id, Request) -> Item,
    pub datatype_open: OpenByName,
    datatype: [Opaque; 3],
    pub datatype_close: Close,
    pub file_create: unsafe extern "C" fn(Name, c_uint, Id, Id, Id, Request) -> Item,
    pub file_open: unsafe extern "C" fn(Name, c_uint, Id, Id, Request) -> Item,
    pub file_get: Operate,
    pub file_specific: Operate,
    file_optional: Opaque,
    pub file_close: Close,
    pub group_create: unsafe extern "C" fn(Item, At, Name, Id, Id, Id, Id, Request) -> Item,
    pub group_open: OpenByName,
    pub group_get: Operate,
    group: [Opaque; 2],
    pub group_close: Close,
    pub link_create: unsafe extern "C" fn(*mut Call, Item, At, Id, Id, Id, Request) -> Status,
    pub link_copy: Relink,
    pub link_move: Relink,
    pub link_get: OperateAt,
    pub link_specific: OperateAt,
    link_optional: Opaque,
    pub object_open: unsafe extern "C" fn(Item, At, *mut c_int, Id, Request) -> Item,
    object_copy: Opaque,
    pub object_get: OperateAt,
    pub object_specific: OperateAt,
    object_optional: Opaque,
    introspect: [Opaque; 3],
    request: [Opaque; 6],
    pub blob_put: unsafe extern "C" fn(Item, Opaque, usize, *mut c_void, *mut c_void) -> Status,
    pub blob_get: unsafe extern "C" fn(Item, Opaque, *mut c_void, usize, *mut c_void) -> Status,
    pub blob_specific: unsafe extern "C" fn(Item, *mut c_void, *mut Call) -> Status,
    blob_optional: Opaque,
    token: [Opaque; 3],
    optional: unsafe extern "C" fn(Item, *mut Optional, Id, Request) -> Status,
}

/// `H5VL_optional_args_t`.
#[repr(C)]
struct Optional {
    operation: c_int,
    arguments: *mut c_void,
}

// SAFETY: constant pointers to a library's code and constants.
unsafe impl Send for Class {}
// SAFETY: as above.
unsafe impl Sync for Class {}

/// The connector's own class. Ends the process if it can't be loaded.
pub fn class() -> &'static Class {
    &loaded().0
}

fn loaded() -> &'static (Class, Library) {
    static LOADED: OnceLock<(Class, Library)> = OnceLock::new();
    LOADED.get_or_init(|| load().unwrap_or_else(|reason| loader::fatal(&reason)))
}

fn load() -> Result<(Class, Library), String> {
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
            CLASS_VERSION if CStr::from_ptr((*class).name) == hdf5::CONNECTOR_NAME => Ok((*class, library)),
            CLASS_VERSION => Err(foreign()),
            other => Err(format!("{path:?} has version {other} of the VOL interface: build it for HDF5 1.14")),
        }
    }
}

fn symbol(name: &CStr) -> NonNull<c_void> {
    loaded().1.symbol(name).unwrap_or_else(|| loader::fatal(&format!("the connector lacks {name:?}: use version 1.2")))
}

functions! {
    from symbol;
    fn H5daos_set_all_ind_metadata_ops(access: Id, is_independent: bool) -> Status;
    fn H5daos_set_prop(fcpl: Id, properties: Name) -> Status;
}

/// Has calls with these access properties involve no other rank.
pub fn make_independent(access: Id) -> Outcome<()> {
    // SAFETY: the connector checks IDs.
    called(unsafe { H5daos_set_all_ind_metadata_ops(access, true) })
}

/// The default transfer property list.
pub fn default_dxpl() -> Id {
    hdf5::global(c"H5P_LST_DATASET_XFER_ID_g")
}

/// An object ID that the connector has had generated.
#[derive(Clone, Copy)]
pub struct Generated {
    pub container: daos_handle_t,
    pub object: Token,
}

thread_local! {
    static GENERATED: Cell<Option<Generated>> = const { Cell::new(None) };
}

#[unsafe(no_mangle)]
unsafe extern "C" fn daos_obj_generate_oid2(
    container: daos_handle_t,
    oid: *mut daos_obj_id_t,
    kind: c_uint,
    class: u32,
    hints: u16,
    arguments: u32,
) -> c_int {
    // SAFETY: the contract.
    unsafe {
        let code = libdaos::daos_obj_generate_oid2(container, oid, kind, class, hints, arguments);
        if code == 0 {
            GENERATED.set(Some(Generated { container, object: [(*oid).lo, (*oid).hi] }));
        }
        code
    }
}

/// Makes a call of the connector, and gives the last object ID that it has had generated. No callback gives its handle of the container.
pub fn watching_ids(call: impl FnOnce() -> Outcome<Item>) -> Outcome<(Item, Generated)> {
    GENERATED.set(None);
    let item = call()?;
    let text = "the connector doesn't call daos_obj_generate_oid2 through the preloaded library: build it against this DAOS, without \
                -Bsymbolic or a static libdaos";
    Ok((item, GENERATED.take().ok_or_else(|| Failure::new(Kind::Connector, text))?))
}

/// The ID that a `get` callback gives for an operation.
///
/// # Safety
/// The item is open and of the callback's kind, and the operation's only argument is the place for an ID.
pub unsafe fn get_id(callback: Operate, item: Item, operation: c_int) -> Outcome<Open> {
    let mut call = Call { operation, arguments: Id::MIN };
    // SAFETY: the caller's promise.
    called(unsafe { callback(item, call.untyped(), default_dxpl(), null_mut()) })?;
    Open::checked(call.arguments)
}

/// The file that an item was opened in, or null. Each `H5Fopen` makes a file of its own.
///
/// # Safety
/// The item is the connector's, and open.
pub unsafe fn file_of(item: Item) -> Item {
    let mut file: Item = null_mut();
    let mut call = Call { operation: operation::OBJECT_GET_FILE, arguments: &raw mut file };
    // SAFETY: the caller's item; the connector knows its type.
    unsafe { (class().object_get)(item, &Location::itself(0), call.untyped(), default_dxpl(), null_mut()) };
    file
}

/// # Safety
/// The item is the connector's, and open.
pub unsafe fn info_of(item: Item, fields: c_uint) -> Outcome<ObjectInfo> {
    let mut info = ObjectInfo::default();
    let mut call = Call { operation: operation::OBJECT_GET_INFO, arguments: GetObjectInfo { fields, info: &mut info } };
    // SAFETY: the caller's item; the connector knows its type.
    called(unsafe { (class().object_get)(item, &Location::itself(0), call.untyped(), default_dxpl(), null_mut()) })?;
    Ok(info)
}

/// Opens an object without an ID; null on failure.
///
/// # Safety
/// The file is the connector's, and open.
pub unsafe fn open_by_token(file: Item, token: &Token) -> Item {
    let mut kind = id_type::FILE;
    // SAFETY: the caller's file.
    unsafe { (class().object_open)(file, &Location::by_token(token), &mut kind, default_dxpl(), null_mut()) }
}

/// # Safety
/// The item is the connector's, open, and of this kind.
pub unsafe fn close(item: Item, kind: ObjectKind) -> Status {
    const H5VL_MAP_CLOSE: c_int = 9;
    // SAFETY: the caller's item.
    unsafe {
        let close = match kind {
            ObjectKind::Group => class().group_close,
            ObjectKind::Dataset => class().dataset_close,
            ObjectKind::Datatype => class().datatype_close,
            ObjectKind::Map => {
                let call = &mut Optional { operation: H5VL_MAP_CLOSE, arguments: null_mut() };
                return (class().optional)(item, call, default_dxpl(), null_mut());
            }
        };
        close(item, default_dxpl(), null_mut())
    }
}
