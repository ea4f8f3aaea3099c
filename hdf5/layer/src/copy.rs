//! `H5Ocopy` by reading and writing. The connector's own copies attributes without their values and crashes on data of
//! variable length, and HDF5 copies nothing between connectors. This one also moves objects between native files and DAOS.
//!
//! Objects are created anonymously, and the top one is linked last: a copy that fails leaves no name, and a group can be
//! copied into itself. An object with several links is copied once.

use crate::errors::{self, Failure, Kind};
use crate::hdf5::{Open, done};
use crate::objects::basic_info;
use crate::types::{DEFAULT, H5_INDEX_CRT_ORDER, H5_INDEX_NAME, H5O_TYPE_GROUP, Id, LinkInfo, Status, Token};
use crate::{contents, hdf5, links};
use std::collections::BTreeMap;
use std::ffi::{CStr, c_char, c_int, c_uint, c_ulong};
use std::ptr::null_mut;

const SHALLOW: c_uint = 1;
const EXPAND_SOFT_LINKS: c_uint = 2;
const EXPAND_EXTERNAL_LINKS: c_uint = 4;
const WITHOUT_ATTRIBUTES: c_uint = 0x10;

/// Bounds the recursion.
const DEPTH_MAX: usize = 256;

struct Copier {
    flags: c_uint,
    /// Where anonymous objects are created.
    target: Id,
    /// The copies of objects that may be met again, by their originals.
    copies: BTreeMap<(c_ulong, Token), Open>,
}

#[unsafe(no_mangle)]
unsafe extern "C" fn H5Ocopy(
    source: Id,
    source_name: *const c_char,
    target: Id,
    target_name: *const c_char,
    options: Id,
    lcpl: Id,
) -> Status {
    // SAFETY: the contract.
    unsafe {
        if source_name.is_null() || target_name.is_null() || !(hdf5::is_daos(source) || hdf5::is_daos(target)) {
            return hdf5::H5Ocopy(source, source_name, target, target_name, options, lcpl);
        }
        if errors::silently(|| hdf5::H5Lexists(target, target_name, DEFAULT)) > 0 {
            return errors::fail(Kind::Connector, "unable to copy object", "destination object already exists");
        }
        let mut copier = Copier { flags: 0, target, copies: BTreeMap::new() };
        if options != DEFAULT && hdf5::H5Pget_copy_object(options, &mut copier.flags) < 0 {
            return -1;
        }
        // h5py chooses the exception by the outermost record, which is to be that of a copy.
        let refuse = || errors::fail(Kind::Connector, "unable to copy object", &Failure::from_stack().text);
        let Some(original) = Open::new(hdf5::H5Oopen(source, source_name, DEFAULT)) else { return refuse() };
        let Some(copy) = copier.object(original.0, c".", 0) else { return -1 };
        if hdf5::H5Olink(copy.0, target, target_name, lcpl, DEFAULT) < 0 { refuse() } else { 0 }
    }
}

/// The copy has ended when it returns, as in a native file.
#[unsafe(no_mangle)]
unsafe extern "C" fn H5Ocopy_async(
    file: *const c_char,
    function: *const c_char,
    line: c_uint,
    source: Id,
    source_name: *const c_char,
    target: Id,
    target_name: *const c_char,
    options: Id,
    lcpl: Id,
    events: Id,
) -> Status {
    // SAFETY: the contract.
    unsafe {
        if hdf5::is_daos(source) || hdf5::is_daos(target) {
            return H5Ocopy(source, source_name, target, target_name, options, lcpl);
        }
        hdf5::H5Ocopy_async(file, function, line, source, source_name, target, target_name, options, lcpl, events)
    }
}

impl Copier {
    /// The copy of an object. Here and below, `None` leaves the cause on the error stack.
    fn object(&mut self, at: Id, name: &CStr, depth: usize) -> Option<Open> {
        const DATASET: c_int = 1;
        const DATATYPE: c_int = 2;
        // SAFETY: a string.
        let original = Open::new(unsafe { hdf5::H5Oopen(at, name.as_ptr(), DEFAULT) })?;
        let info = basic_info(original.0, c".")?;
        let identity = (info.file_number, info.token);
        if let Some(copy) = self.copies.get(&identity) {
            return Some(copy.clone());
        }
        let (copy, properties) = match info.kind {
            H5O_TYPE_GROUP if depth > DEPTH_MAX => {
                return contents::refuse(&format!("groups are nested deeper than {DEPTH_MAX}"));
            }
            H5O_TYPE_GROUP => contents::empty_group(&original, self.target)?,
            DATASET => contents::dataset(&original, self.target)?,
            DATATYPE => contents::datatype(&original, self.target)?,
            _ => return contents::refuse("maps can't be copied"),
        };
        if info.links > 1 || depth == 0 || self.flags & (EXPAND_SOFT_LINKS | EXPAND_EXTERNAL_LINKS) != 0 {
            self.copies.insert(identity, copy.clone());
        }
        if self.flags & WITHOUT_ATTRIBUTES == 0 {
            contents::attributes(&original, &properties, &copy)?;
        }
        if info.kind == H5O_TYPE_GROUP && (depth == 0 || self.flags & SHALLOW == 0) {
            let mut is_ordered = 0;
            // SAFETY: a place for the flags.
            done(unsafe { hdf5::H5Pget_link_creation_order(properties.0, &mut is_ordered) })?;
            let index = if is_ordered != 0 { H5_INDEX_CRT_ORDER } else { H5_INDEX_NAME };
            for (name, link) in links::listing(original.0, index)? {
                self.link(&original, &name, &link, &copy, depth)?;
            }
        }
        Some(copy)
    }

    fn link(&mut self, group: &Open, name: &CStr, link: &LinkInfo<u64>, copy: &Open, depth: usize) -> Option<()> {
        // SAFETY: a string.
        let leads_somewhere =
            || errors::silently(|| unsafe { hdf5::H5Oexists_by_name(group.0, name.as_ptr(), DEFAULT) }) > 0;
        let is_followed = match link.kind {
            links::HARD => true,
            links::SOFT => self.flags & EXPAND_SOFT_LINKS != 0 && leads_somewhere(),
            _ => self.flags & EXPAND_EXTERNAL_LINKS != 0 && leads_somewhere(),
        };
        if is_followed {
            let member = self.object(group.0, name, depth + 1)?;
            // SAFETY: a string.
            return done(unsafe { hdf5::H5Olink(member.0, copy.0, name.as_ptr(), DEFAULT, DEFAULT) });
        }
        let size = link.target as usize;
        let mut value = vec![0u8; size + 1];
        let (name, value) = (name.as_ptr(), value.as_mut_ptr());
        // SAFETY: the buffer holds the value and a final NUL.
        unsafe {
            done(hdf5::H5Lget_val(group.0, name, value.cast(), size, DEFAULT))?;
            if link.kind == links::SOFT {
                return done(hdf5::H5Lcreate_soft(value.cast(), copy.0, name, DEFAULT, DEFAULT));
            }
            let (mut file, mut path) = (std::ptr::null(), std::ptr::null());
            done(hdf5::H5Lunpack_elink_val(value.cast(), size, null_mut(), &mut file, &mut path))?;
            done(hdf5::H5Lcreate_external(file, path, copy.0, name, DEFAULT, DEFAULT))
        }
    }
}
