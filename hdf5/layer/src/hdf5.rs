//! HDF5's own functions and variables, resolved at first use, past the functions of the same names in this library.

use crate::loader::{self, Library, fatal, functions};
use crate::types::{
    ChunkVisitor, ErrorHandler, ErrorVisitor, GroupStat, Id, LinkInfo, ObjectInfo, OldObjectInfo, Status, Token,
    Visitor, id_type,
};
use std::ffi::{CStr, c_char, c_int, c_uint, c_ulong, c_void};
use std::ptr::NonNull;
use std::sync::OnceLock;

/// The name under which the connector registers.
pub const CONNECTOR_NAME: &CStr = c"daos";

fn library() -> Library {
    static LIBRARY: OnceLock<Library> = OnceLock::new();
    *LIBRARY.get_or_init(|| {
        let path = loader::hdf5_libraries().into_iter().next();
        let Some((library, path)) = path.and_then(|path| Library::loaded(&path).zip(Some(path))) else {
            fatal("this program has no shared library named libhdf5: link it with the HDF5 of the connector")
        };
        if library.symbol(c"H5EScreate").is_none() {
            fatal(&format!("{path:?} is older than HDF5 1.14 and would use local files: use the HDF5 of the connector"))
        }
        library
    })
}

/// A symbol that not every build of HDF5 has.
pub fn optional(name: &CStr) -> Option<NonNull<c_void>> {
    library().symbol(name)
}

/// A symbol that this library can't do without.
pub fn required(name: &CStr) -> NonNull<c_void> {
    optional(name)
        .unwrap_or_else(|| fatal(&format!("HDF5 lacks {name:?}: use 1.14, built with its deprecated symbols")))
}

/// A variable of HDF5 or of a library that it uses. A C program that names one has a copy of its own, and that is the one in use.
pub fn variable(name: &CStr) -> Option<NonNull<c_void>> {
    // SAFETY: a string.
    NonNull::new(unsafe { libc::dlsym(libc::RTLD_DEFAULT, name.as_ptr()) }).or_else(|| optional(name))
}

/// The value of a variable such as `H5E_FILE_g`, once HDF5 is initialised.
pub fn global(name: &CStr) -> Id {
    // SAFETY: callers name variables of the type `hid_t`.
    unsafe { variable(name).unwrap_or_else(|| required(name)).cast().read() }
}

/// Whether an ID is a file or object of the DAOS connector. Attributes are not: it takes none as a location.
pub fn is_daos(id: Id) -> bool {
    let mut name = [0u8; 8];
    // SAFETY: HDF5 checks IDs; the buffer has this size.
    unsafe {
        let is_stored = match H5Iget_type(id) {
            id_type::FILE | id_type::GROUP | id_type::DATASET => true,
            id_type::DATATYPE => H5Tcommitted(id) > 0,
            _ => false,
        };
        is_stored
            && H5VLget_connector_name(id, name.as_mut_ptr().cast(), name.len()) > 0
            && name.starts_with(CONNECTOR_NAME.to_bytes_with_nul())
    }
}

/// `None` for a failure, whose cause is on the error stack.
pub fn done(status: Status) -> Option<()> {
    (status >= 0).then_some(())
}

/// A reference to an ID. Dropping it keeps the error stack, which every call of HDF5 would clear.
pub struct Open(pub Id);

impl Open {
    /// Takes the result of a call that gives an ID.
    pub fn new(id: Id) -> Option<Open> {
        (id >= 0).then(|| Open(id))
    }

    /// Another reference to an ID.
    pub fn share(id: Id) -> Open {
        // SAFETY: HDF5 checks IDs.
        unsafe { H5Iinc_ref(id) };
        Open(id)
    }

    /// Gives the reference to the caller.
    pub fn keep(self) -> Id {
        std::mem::ManuallyDrop::new(self).0
    }
}

impl Clone for Open {
    fn clone(&self) -> Open {
        Open::share(self.0)
    }
}

impl Drop for Open {
    fn drop(&mut self) {
        // SAFETY: this reference is dropped once.
        preserving_errors(|| _ = unsafe { H5Idec_ref(self.0) });
    }
}

/// Cleans up after a call that may have failed.
pub fn preserving_errors(clean_up: impl FnOnce()) {
    // SAFETY: the stack that is taken is put back, which closes its ID.
    unsafe {
        let stack = H5Eget_current_stack();
        clean_up();
        H5Eset_current_stack(stack);
    }
}

type Name = *const c_char;

functions! {
    from required;
    fn H5Acreate2(at: Id, name: Name, datatype: Id, space: Id, acpl: Id, aapl: Id) -> Id;
    fn H5Acreate_by_name(at: Id, object: Name, name: Name, datatype: Id, space: Id, acpl: Id, aapl: Id, lapl: Id) -> Id;
    fn H5Aget_create_plist(attribute: Id) -> Id;
    fn H5Aget_num_attrs(id: Id) -> c_int;
    fn H5Aget_space(attribute: Id) -> Id;
    fn H5Aget_type(attribute: Id) -> Id;
    fn H5Aiterate2(id: Id, index: c_int, order: c_int, position: *mut u64, visitor: Visitor<()>, data: *mut c_void) ->
        Status;
    fn H5Aopen(at: Id, name: Name, aapl: Id) -> Id;
    fn H5Aopen_by_name(at: Id, object: Name, name: Name, aapl: Id, lapl: Id) -> Id;
    fn H5Aread(attribute: Id, datatype: Id, buffer: *mut c_void) -> Status;
    fn H5Awrite(attribute: Id, datatype: Id, buffer: *mut c_void) -> Status;
    fn H5Dchunk_iter(dataset: Id, dxpl: Id, visitor: ChunkVisitor, data: *mut c_void) -> Status;
    fn H5Dget_chunk_index_type(dataset: Id, index: *mut c_int) -> Status;
    fn H5Dcreate2(at: Id, name: Name, datatype: Id, space: Id, lcpl: Id, dcpl: Id, dapl: Id) -> Id;
    fn H5Dcreate_anon(at: Id, datatype: Id, space: Id, dcpl: Id, dapl: Id) -> Id;
    fn H5Dgather(space: Id, from: *const c_void, datatype: Id, size: usize, to: *mut c_void, visitor: *mut c_void, data:
        *mut c_void) -> Status;
    fn H5Dget_create_plist(dataset: Id) -> Id;
    fn H5Dget_space(dataset: Id) -> Id;
    fn H5Dget_type(dataset: Id) -> Id;
    fn H5Dread(dataset: Id, datatype: Id, memory: Id, space: Id, dxpl: Id, buffer: *mut c_void) -> Status;
    fn H5Dwrite(dataset: Id, datatype: Id, memory: Id, space: Id, dxpl: Id, buffer: *mut c_void) -> Status;
    fn H5Eclear2(stack: Id) -> Status;
    fn H5Eget_auto2(stack: Id, handler: *mut Option<ErrorHandler>, data: *mut *mut c_void) -> Status;
    fn H5Eget_current_stack() -> Id;
    fn H5Eprint2(stack: Id, stream: *mut c_void) -> Status;
    fn H5Eset_auto2(stack: Id, handler: Option<ErrorHandler>, data: *mut c_void) -> Status;
    fn H5Eset_current_stack(stack: Id) -> Status;
    fn H5Ewalk2(stack: Id, direction: c_int, visitor: ErrorVisitor, data: *mut c_void) -> Status;
    fn H5FDdriver_query(driver: Id, features: *mut c_ulong) -> Status;
    fn H5Fcreate(name: Name, flags: c_uint, fcpl: Id, fapl: Id) -> Id;
    fn H5Fcreate_async(file: Name, function: Name, line: c_uint, name: Name, flags: c_uint, fcpl: Id, fapl: Id, events:
        Id) -> Id;
    fn H5Fdelete(name: Name, fapl: Id) -> Status;
    fn H5Fget_obj_count(file: Id, types: c_uint) -> isize;
    fn H5Fget_obj_ids(file: Id, types: c_uint, capacity: usize, ids: *mut Id) -> isize;
    fn H5Fis_accessible(name: Name, fapl: Id) -> c_int;
    fn H5Fis_hdf5(name: Name) -> c_int;
    fn H5Fopen(name: Name, flags: c_uint, fapl: Id) -> Id;
    fn H5Fopen_async(file: Name, function: Name, line: c_uint, name: Name, flags: c_uint, fapl: Id, events: Id) -> Id;
    fn H5Gcreate_anon(at: Id, gcpl: Id, gapl: Id) -> Id;
    fn H5Gget_create_plist(group: Id) -> Id;
    fn H5Gget_objinfo(at: Id, name: Name, follow: bool, stat: *mut GroupStat) -> Status;
    fn H5Idec_ref(id: Id) -> c_int;
    fn H5Iget_type(id: Id) -> c_int;
    fn H5Iinc_ref(id: Id) -> c_int;
    fn H5Iiterate(kind: c_int, visitor: unsafe extern "C" fn(Id, *mut c_void) -> Status, data: *mut c_void) -> Status;
    fn H5Lcreate_external(file: Name, path: Name, at: Id, name: Name, lcpl: Id, lapl: Id) -> Status;
    fn H5Lcreate_soft(path: Name, at: Id, name: Name, lcpl: Id, lapl: Id) -> Status;
    fn H5Lexists(at: Id, name: Name, lapl: Id) -> c_int;
    fn H5Lget_info1(at: Id, name: Name, info: *mut LinkInfo<u64>, lapl: Id) -> Status;
    fn H5Lget_info2(at: Id, name: Name, info: *mut LinkInfo<Token>, lapl: Id) -> Status;
    fn H5Lget_val(at: Id, name: Name, value: *mut c_void, size: usize, lapl: Id) -> Status;
    fn H5Literate2(group: Id, index: c_int, order: c_int, position: *mut u64, visitor: Visitor<LinkInfo<Token>>, data:
        *mut c_void) -> Status;
    fn H5Literate_by_name1(at: Id, name: Name, index: c_int, order: c_int, position: *mut u64, visitor:
        Option<Visitor<LinkInfo<u64>>>, data: *mut c_void, lapl: Id) -> Status;
    fn H5Lunpack_elink_val(value: *const c_void, size: usize, flags: *mut c_uint, file: *mut Name, path: *mut Name) ->
        Status;
    fn H5Lvisit_by_name1(at: Id, name: Name, index: c_int, order: c_int, visitor: Option<Visitor<LinkInfo<u64>>>, data:
        *mut c_void, lapl: Id) -> Status;
    fn H5Lvisit_by_name2(at: Id, name: Name, index: c_int, order: c_int, visitor: Visitor<LinkInfo<Token>>, data: *mut
        c_void, lapl: Id) -> Status;
    fn H5Ocopy(source: Id, source_name: Name, target: Id, target_name: Name, options: Id, lcpl: Id) -> Status;
    fn H5Ocopy_async(file: Name, function: Name, line: c_uint, source: Id, source_name: Name, target: Id, target_name:
        Name, options: Id, lcpl: Id, events: Id) -> Status;
    fn H5Oexists_by_name(at: Id, name: Name, lapl: Id) -> c_int;
    fn H5Oget_info1(id: Id, info: *mut OldObjectInfo) -> Status;
    fn H5Oget_info3(id: Id, info: *mut ObjectInfo, fields: c_uint) -> Status;
    fn H5Oget_info_by_idx1(at: Id, name: Name, index: c_int, order: c_int, position: u64, info: *mut OldObjectInfo,
        lapl: Id) -> Status;
    fn H5Oget_info_by_idx3(at: Id, name: Name, index: c_int, order: c_int, position: u64, info: *mut ObjectInfo, fields:
        c_uint, lapl: Id) -> Status;
    fn H5Oget_info_by_name1(at: Id, name: Name, info: *mut OldObjectInfo, lapl: Id) -> Status;
    fn H5Oget_info_by_name3(at: Id, name: Name, info: *mut ObjectInfo, fields: c_uint, lapl: Id) -> Status;
    fn H5Olink(id: Id, at: Id, name: Name, lcpl: Id, lapl: Id) -> Status;
    fn H5Oopen(at: Id, name: Name, lapl: Id) -> Id;
    fn H5Ovisit_by_name1(at: Id, name: Name, index: c_int, order: c_int, visitor: Option<Visitor<OldObjectInfo>>, data:
        *mut c_void, lapl: Id) -> Status;
    fn H5Ovisit_by_name3(at: Id, name: Name, index: c_int, order: c_int, visitor: Visitor<ObjectInfo>, data: *mut c_void,
        fields: c_uint, lapl: Id) -> Status;
    fn H5Pcopy(list: Id) -> Id;
    fn H5Pcreate(class: Id) -> Id;
    fn H5Pdecode(encoded: *const c_void) -> Id;
    fn H5Pencode2(list: Id, buffer: *mut c_void, size: *mut usize, fapl: Id) -> Status;
    fn H5Pexist(list: Id, name: Name) -> c_int;
    fn H5Pfill_value_defined(dcpl: Id, kind: *mut c_int) -> Status;
    fn H5Pget(list: Id, name: Name, value: *mut c_void) -> Status;
    fn H5Pget_all_coll_metadata_ops(list: Id, is_collective: *mut bool) -> Status;
    fn H5Pget_attr_creation_order(list: Id, flags: *mut c_uint) -> Status;
    fn H5Pget_chunk(dcpl: Id, rank: c_int, shape: *mut u64) -> c_int;
    fn H5Pget_copy_object(options: Id, flags: *mut c_uint) -> Status;
    fn H5Pget_create_intermediate_group(lcpl: Id, creates: *mut c_uint) -> Status;
    fn H5Pget_data_transform(dxpl: Id, expression: *mut c_char, capacity: usize) -> isize;
    fn H5Pget_driver(fapl: Id) -> Id;
    fn H5Pget_external_count(dcpl: Id) -> c_int;
    fn H5Pget_fapl_mpio(fapl: Id, communicator: *mut usize, info: *mut c_void) -> Status;
    fn H5Pget_fill_value(dcpl: Id, datatype: Id, value: *mut c_void) -> Status;
    fn H5Pget_filter2(dcpl: Id, position: c_uint, flags: *mut c_uint, count: *mut usize, values: *mut c_uint, capacity:
        usize, name: *mut c_char, abilities: *mut c_uint) -> c_int;
    fn H5Pget_layout(dcpl: Id) -> c_int;
    fn H5Pget_link_creation_order(gcpl: Id, flags: *mut c_uint) -> Status;
    fn H5Pget_nfilters(dcpl: Id) -> c_int;
    fn H5Pget_nlinks(lapl: Id, limit: *mut usize) -> Status;
    fn H5Pget_vol_id(fapl: Id, connector: *mut Id) -> Status;
    fn H5Pget_vol_info(fapl: Id, info: *mut *mut c_void) -> Status;
    fn H5Pisa_class(list: Id, class: Id) -> c_int;
    fn H5Pset_attr_creation_order(list: Id, flags: c_uint) -> Status;
    fn H5Pset_fill_value(dcpl: Id, datatype: Id, value: *const c_void) -> Status;
    fn H5Pset_link_creation_order(gcpl: Id, flags: c_uint) -> Status;
    fn H5Pset_vol(fapl: Id, connector: Id, info: *const c_void) -> Status;
    fn H5Rcreate(reference: *mut c_void, at: Id, name: Name, kind: c_int, space: Id) -> Status;
    fn H5Rdereference2(at: Id, oapl: Id, kind: c_int, reference: *const c_void) -> Id;
    fn H5Rget_name(at: Id, kind: c_int, reference: *const c_void, name: *mut c_char, capacity: usize) -> isize;
    fn H5Rget_obj_type2(at: Id, kind: c_int, reference: *const c_void, object_type: *mut c_int) -> Status;
    fn H5Rget_region(at: Id, kind: c_int, reference: *const c_void) -> Id;
    fn H5Scopy(space: Id) -> Id;
    fn H5Screate_simple(rank: c_int, shape: *const u64, limits: *const u64) -> Id;
    fn H5Sdecode(encoded: *const c_void) -> Id;
    fn H5Sencode2(space: Id, buffer: *mut c_void, size: *mut usize, fapl: Id) -> Status;
    fn H5Sget_select_bounds(space: Id, start: *mut u64, end: *mut u64) -> Status;
    fn H5Sget_select_npoints(space: Id) -> i64;
    fn H5Sget_select_type(space: Id) -> c_int;
    fn H5Sget_simple_extent_dims(space: Id, shape: *mut u64, limits: *mut u64) -> c_int;
    fn H5Sget_simple_extent_npoints(space: Id) -> i64;
    fn H5Sget_simple_extent_type(space: Id) -> c_int;
    fn H5Soffset_simple(space: Id, offset: *const i64) -> Status;
    fn H5Ssel_iter_create(space: Id, element_size: usize, flags: c_uint) -> Id;
    fn H5Ssel_iter_get_seq_list(iterator: Id, capacity: usize, elements_max: usize, count: *mut usize, elements: *mut
        usize, starts: *mut u64, lengths: *mut usize) -> Status;
    fn H5Sselect_adjust(space: Id, offset: *const i64) -> Status;
    fn H5Sselect_all(space: Id) -> Status;
    fn H5Sselect_hyperslab(space: Id, operation: c_int, start: *const u64, stride: *const u64, count: *const u64, block:
        *const u64) -> Status;
    fn H5Sselect_valid(space: Id) -> c_int;
    fn H5Tcommit_anon(at: Id, datatype: Id, tcpl: Id, tapl: Id) -> Status;
    fn H5Tcommitted(datatype: Id) -> c_int;
    fn H5Tconvert(from: Id, to: Id, count: usize, values: *mut c_void, background: *mut c_void, dxpl: Id) -> Status;
    fn H5Tcopy(datatype: Id) -> Id;
    fn H5Tdetect_class(datatype: Id, class: c_int) -> c_int;
    fn H5Tencode(datatype: Id, buffer: *mut c_void, size: *mut usize) -> Status;
    fn H5Tequal(one: Id, other: Id) -> c_int;
    fn H5Tfind(from: Id, to: Id, data: *mut *mut c_void) -> *mut c_void;
    fn H5Tget_class(datatype: Id) -> c_int;
    fn H5Tget_create_plist(datatype: Id) -> Id;
    fn H5Tget_member_index(datatype: Id, name: Name) -> c_int;
    fn H5Tget_member_name(datatype: Id, member: c_uint) -> *mut c_char;
    fn H5Tget_member_type(datatype: Id, member: c_uint) -> Id;
    fn H5Tget_nmembers(datatype: Id) -> c_int;
    fn H5Tget_size(datatype: Id) -> usize;
    fn H5Tget_super(datatype: Id) -> Id;
    fn H5Treclaim(datatype: Id, space: Id, dxpl: Id, buffer: *mut c_void) -> Status;
    fn H5VLclose(connector: Id) -> Status;
    fn H5VLget_connector_id_by_name(name: Name) -> Id;
    fn H5VLget_connector_name(id: Id, name: *mut c_char, capacity: usize) -> isize;
    fn H5VLget_file_type(file: *mut c_void, connector: Id, datatype: Id) -> Id;
    fn H5VLis_connector_registered_by_name(name: Name) -> c_int;
    fn H5VLobject(id: Id) -> *mut c_void;
    fn H5VLwrap_register(item: *mut c_void, kind: c_int) -> Id;
    fn H5free_memory(memory: *mut c_void) -> Status;
    fn H5open() -> Status;
}
