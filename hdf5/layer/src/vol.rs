//! The arguments of the callbacks in `H5VL_class_t`, version 3. Each type names its C original.

use crate::types::{DEFAULT, Id, LinkInfo, ObjectInfo, Order, Token, Visitor};
use std::ffi::{CStr, c_char, c_int, c_uint, c_void};
use std::ptr::null;

/// A file, group or other item in the connector's memory.
pub type Item = *mut c_void;
/// The place for an asynchronous request, or null.
pub type Request = *mut *mut c_void;
pub type Name = *const c_char;

/// `H5VL_loc_params_t`.
#[repr(C)]
#[derive(Clone, Copy)]
pub struct Location {
    item_type: c_int,
    by: c_int,
    data: LocationData,
}

#[repr(C)]
#[derive(Clone, Copy)]
union LocationData {
    token: *const Token,
    name: ByName,
    index: ByIndex,
}

#[repr(C)]
#[derive(Clone, Copy)]
struct ByName {
    path: Name,
    lapl: Id,
}

#[repr(C)]
#[derive(Clone, Copy)]
struct ByIndex {
    path: Name,
    order: Order,
    position: u64,
    lapl: Id,
}

const BY_SELF: c_int = 0;
const BY_NAME: c_int = 1;
const BY_INDEX: c_int = 2;
const BY_TOKEN: c_int = 3;

/// What a [`Location`] says, relative to an item.
#[derive(Clone, Copy)]
pub struct Address<'a> {
    /// `.` for the item itself.
    pub path: &'a [u8],
    /// A member of the object at that path.
    pub member: Option<(Order, u64)>,
    /// In place of the item.
    pub token: Option<Token>,
    /// The access properties, or [`DEFAULT`].
    pub lapl: Id,
}

impl<'a> Address<'a> {
    pub fn of_path(path: &'a [u8], lapl: Id) -> Address<'a> {
        Address { path, member: None, token: None, lapl }
    }
}

impl Location {
    pub fn itself(item_type: c_int) -> Location {
        Location { item_type, by: BY_SELF, data: LocationData { token: null() } }
    }

    /// It points to `token`.
    pub fn by_token(token: &Token) -> Location {
        Location { item_type: crate::types::id_type::FILE, by: BY_TOKEN, data: LocationData { token } }
    }

    pub fn is_itself(&self) -> bool {
        self.by == BY_SELF
    }

    /// # Safety
    /// It is HDF5's, and its pointers outlive the result.
    pub unsafe fn address<'a>(&self) -> Address<'a> {
        let itself = Address::of_path(b".", DEFAULT);
        // SAFETY: `by` says which member of the union is set.
        unsafe {
            match self.by {
                BY_NAME => Address::of_path(bytes(self.data.name.path), self.data.name.lapl),
                BY_INDEX => {
                    let ByIndex { path, order, position, lapl } = self.data.index;
                    Address { member: Some((order, position)), ..Address::of_path(bytes(path), lapl) }
                }
                BY_TOKEN => Address { token: Some(self.data.token.read_unaligned()), ..itself },
                _ => itself,
            }
        }
    }
}

/// The bytes of a name; none of a null pointer.
///
/// # Safety
/// A string that outlives the result, or null.
pub unsafe fn bytes<'a>(name: Name) -> &'a [u8] {
    // SAFETY: the caller's string.
    if name.is_null() { &[] } else { unsafe { CStr::from_ptr(name) }.to_bytes() }
}

/// Copies as much of a name as fits into a buffer, with a final NUL.
///
/// # Safety
/// The buffer has this capacity, or is null.
pub unsafe fn copy_name(name: &[u8], buffer: *mut c_char, capacity: usize) {
    if !buffer.is_null() && capacity > 0 {
        let length = name.len().min(capacity - 1);
        // SAFETY: the caller's buffer.
        unsafe {
            buffer.copy_from_nonoverlapping(name.as_ptr().cast(), length);
            buffer.add(length).write(0);
        }
    }
}

/// Any of the `H5VL_..._args_t`: an operation, and a union of the operations' arguments.
#[repr(C)]
pub struct Call<Arguments = u64> {
    pub operation: c_int,
    pub arguments: Arguments,
}

impl<Arguments> Call<Arguments> {
    /// For the connector, which reads only the arguments of the operation.
    pub fn untyped(&mut self) -> *mut Call {
        std::ptr::from_mut(self).cast()
    }
}

/// The arguments of a call.
///
/// # Safety
/// `Arguments` is the member of the union for its operation.
pub unsafe fn arguments<Arguments: Copy>(call: *mut Call) -> Arguments {
    // SAFETY: the caller's promise.
    unsafe { (&raw const (*call).arguments).cast::<Arguments>().read() }
}

pub mod operation {
    //! The values of [`super::Call::operation`].
    use std::ffi::c_int;
    pub const ATTRIBUTE_GET_INFO: c_int = 1;
    pub const ATTRIBUTE_GET_NAME: c_int = 2;
    pub const ATTRIBUTE_GET_SPACE: c_int = 3;
    pub const ATTRIBUTE_GET_TYPE: c_int = 5;
    pub const ATTRIBUTE_DELETE: c_int = 0;
    pub const ATTRIBUTE_DELETE_BY_INDEX: c_int = 1;
    pub const ATTRIBUTE_EXISTS: c_int = 2;
    pub const ATTRIBUTE_ITERATE: c_int = 3;
    pub const ATTRIBUTE_RENAME: c_int = 4;
    pub const BLOB_DELETE: c_int = 0;
    pub const DATASET_GET_DCPL: c_int = 1;
    pub const DATASET_GET_SPACE: c_int = 2;
    pub const DATASET_GET_STORAGE_SIZE: c_int = 4;
    pub const DATASET_GET_TYPE: c_int = 5;
    pub const DATASET_SET_EXTENT: c_int = 0;
    pub const DATASET_FLUSH: c_int = 1;
    pub const DATASET_REFRESH: c_int = 2;
    pub const FILE_GET_FAPL: c_int = 1;
    pub const FILE_GET_INTENT: c_int = 4;
    pub const FILE_GET_NAME: c_int = 5;
    pub const FILE_REOPEN: c_int = 1;
    pub const GROUP_GET_INFO: c_int = 1;
    pub const LINK_CREATE_HARD: c_int = 0;
    pub const LINK_CREATE_SOFT: c_int = 1;
    pub const LINK_GET_INFO: c_int = 0;
    pub const LINK_GET_NAME: c_int = 1;
    pub const LINK_GET_VALUE: c_int = 2;
    pub const LINK_DELETE: c_int = 0;
    pub const LINK_EXISTS: c_int = 1;
    pub const LINK_ITERATE: c_int = 2;
    pub const OBJECT_GET_FILE: c_int = 0;
    pub const OBJECT_GET_NAME: c_int = 1;
    pub const OBJECT_GET_TYPE: c_int = 2;
    pub const OBJECT_GET_INFO: c_int = 3;
    pub const OBJECT_CHANGE_LINK_COUNT: c_int = 0;
    pub const OBJECT_EXISTS: c_int = 1;
    pub const OBJECT_LOOKUP: c_int = 2;
    pub const OBJECT_VISIT: c_int = 3;
    pub const OBJECT_REFRESH: c_int = 5;
}

/// `get_name` of links and objects, and the end of `H5VL_attr_get_name_args_t`.
#[repr(C)]
#[derive(Clone, Copy)]
pub struct GetName {
    pub capacity: usize,
    pub buffer: *mut c_char,
    pub length: *mut usize,
}

/// `H5VL_file_get_name_args_t`.
#[repr(C)]
#[derive(Clone, Copy)]
pub struct GetFileName {
    pub kind: c_int,
    pub name: GetName,
}

impl GetName {
    /// # Safety
    /// The pointers are HDF5's.
    pub unsafe fn answer(self, name: &[u8]) {
        // SAFETY: the caller's promise.
        unsafe {
            copy_name(name, self.buffer, self.capacity);
            self.length.write(name.len());
        }
    }
}

/// `H5VL_attr_get_name_args_t`.
#[repr(C)]
#[derive(Clone, Copy)]
pub struct GetAttributeName {
    pub at: Location,
    pub name: GetName,
}

/// `H5VL_attr_get_info_args_t`.
#[repr(C)]
#[derive(Clone, Copy)]
pub struct GetAttributeInfo {
    pub at: Location,
    pub name: Name,
    pub info: *mut AttributeInfo,
}

/// `H5A_info_t`.
#[repr(C)]
#[derive(Default)]
pub struct AttributeInfo {
    pub has_creation_order: bool,
    pub creation_order: u32,
    pub character_set: c_int,
    pub value_bytes: u64,
}

/// `H5VL_attr_delete_by_idx_args_t`.
#[repr(C)]
#[derive(Clone, Copy)]
pub struct DeleteByIndex {
    pub order: Order,
    pub position: u64,
}

/// `exists` of attributes.
#[repr(C)]
#[derive(Clone, Copy)]
pub struct AttributeExists {
    pub name: Name,
    pub exists: *mut bool,
}

/// `H5VL_attr_iterate_args_t`.
#[repr(C)]
#[derive(Clone, Copy)]
pub struct IterateAttributes {
    pub order: Order,
    pub position: *mut u64,
    pub visitor: Visitor<AttributeInfo>,
    pub data: *mut c_void,
}

/// `H5VL_group_get_info_args_t`.
#[repr(C)]
#[derive(Clone, Copy)]
pub struct GetGroupInfo {
    pub at: Location,
    pub info: *mut GroupInfo,
}

/// `H5G_info_t`.
#[repr(C)]
pub struct GroupInfo {
    pub storage: c_int,
    pub links: u64,
    pub next_creation_number: i64,
    pub is_mounted: bool,
}

/// `hard` of `H5VL_link_create_args_t`.
#[repr(C)]
#[derive(Clone, Copy)]
pub struct HardLink {
    pub item: Item,
    pub at: Location,
}

/// `get_val` of links.
#[repr(C)]
#[derive(Clone, Copy)]
pub struct GetLinkValue {
    pub capacity: usize,
    pub buffer: *mut c_char,
}

/// `H5VL_link_iterate_args_t`.
#[repr(C)]
#[derive(Clone, Copy)]
pub struct IterateLinks {
    pub is_recursive: bool,
    pub order: Order,
    pub position: *mut u64,
    pub visitor: Visitor<LinkInfo<Token>>,
    pub data: *mut c_void,
}

/// `get_info` of objects.
#[repr(C)]
#[derive(Clone, Copy)]
pub struct GetObjectInfo {
    pub fields: c_uint,
    pub info: *mut ObjectInfo,
}

/// `H5VL_object_visit_args_t`.
#[repr(C)]
#[derive(Clone, Copy)]
pub struct VisitObjects {
    pub order: Order,
    pub fields: c_uint,
    pub visitor: Visitor<ObjectInfo>,
    pub data: *mut c_void,
}
