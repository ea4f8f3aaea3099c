//! HDF5's ABI, as far as it is used here: that of 1.14 on 64-bit Linux. Each type names its C original.

use std::ffi::{c_char, c_int, c_uint, c_ulong, c_void};

/// `hid_t`.
pub type Id = i64;
/// `herr_t`: negative on failure.
pub type Status = c_int;
/// `H5O_token_t`. The connector's is an object ID, whose first word is unique in its container.
pub type Token = [u64; 2];

/// `H5P_DEFAULT`, `H5E_DEFAULT`.
pub const DEFAULT: Id = 0;
pub const FAILED: Status = -1;

/// `H5I_type_t`.
pub mod id_type {
    use std::ffi::c_int;
    pub const FILE: c_int = 1;
    pub const GROUP: c_int = 2;
    pub const DATATYPE: c_int = 3;
    pub const DATASPACE: c_int = 4;
    pub const DATASET: c_int = 5;
    pub const MAP: c_int = 6;
    pub const ATTRIBUTE: c_int = 7;
}

/// `H5S_MAX_RANK`.
pub const RANK_MAX: usize = 32;
pub const H5F_ACC_RDWR: c_uint = 1;
pub const H5T_COMPOUND: c_int = 6;
pub const H5T_REFERENCE: c_int = 7;
pub const H5_INDEX_NAME: c_int = 0;
pub const H5_INDEX_CRT_ORDER: c_int = 1;
pub const H5_ITER_INC: c_int = 0;
pub const H5_ITER_DEC: c_int = 1;
pub const H5_ITER_NATIVE: c_int = 2;
pub const H5O_TYPE_GROUP: c_int = 0;
pub const H5O_INFO_BASIC: c_uint = 1;
pub const H5O_INFO_NUM_ATTRS: c_uint = 4;

/// An order of links or attributes: `H5_index_t` and `H5_iter_order_t`.
#[repr(C)]
#[derive(Clone, Copy)]
pub struct Order {
    pub index: c_int,
    pub direction: c_int,
}

/// `H5L_info1_t` with an address as `Target`, `H5L_info2_t` with a token. Of other links than hard ones, the target's first
/// word is the size of the value.
#[repr(C)]
#[derive(Clone, Copy, Default)]
pub struct LinkInfo<Target> {
    pub kind: c_int,
    pub has_creation_order: u8,
    pub creation_order: i64,
    pub character_set: c_int,
    pub target: Target,
}

/// `H5O_info2_t`.
#[repr(C)]
#[derive(Clone, Copy, Default)]
pub struct ObjectInfo {
    pub file_number: c_ulong,
    pub token: Token,
    pub kind: c_int,
    pub links: c_uint,
    pub times: [i64; 4],
    pub attributes: u64,
}

/// `H5O_info1_t`.
#[repr(C)]
#[derive(Default)]
pub struct OldObjectInfo {
    pub file_number: c_ulong,
    pub address: u64,
    pub kind: c_int,
    pub links: c_uint,
    pub times: [i64; 4],
    pub attributes: u64,
    /// `hdr` and `meta_size`, which describe the native format.
    pub native: [u64; 12],
}

/// `H5G_stat_t`.
#[repr(C)]
#[derive(Default)]
pub struct GroupStat {
    pub file_number: [c_ulong; 2],
    pub object_number: Token,
    pub links: c_uint,
    pub kind: c_int,
    pub modified: i64,
    pub link_bytes: u64,
    /// `ohdr`, which describes the native format.
    pub native: [u64; 3],
}

/// `H5E_error2_t`.
#[repr(C)]
pub struct ErrorRecord {
    pub class: Id,
    pub major: Id,
    pub minor: Id,
    pub line: c_uint,
    pub function: *const c_char,
    pub file: *const c_char,
    pub text: *const c_char,
}

/// `H5L_iterate*_t` and `H5O_iterate*_t`.
pub type Visitor<Info> = unsafe extern "C" fn(Id, *const c_char, *const Info, *mut c_void) -> Status;
/// `H5E_auto2_t`.
pub type ErrorHandler = unsafe extern "C" fn(Id, *mut c_void) -> Status;
/// `H5E_walk2_t`.
pub type ErrorVisitor = unsafe extern "C" fn(c_uint, *const ErrorRecord, *mut c_void) -> Status;
/// `H5D_chunk_iter_op_t`.
pub type ChunkVisitor = unsafe extern "C" fn(*const u64, c_uint, u64, u64, *mut c_void) -> Status;
