//! Where the shards of an object are.

use crate::{ContRef, check};
use daos_common::{ObjectId, Result, head};
use daos_sys as sys;
use std::ffi::c_int;
use std::ptr;

/// Where one shard is.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
#[repr(C)]
pub struct ShardPlace {
    /// Rank of the engine.
    pub rank: u32,
    /// Number of the target there.
    pub target: u32,
}

/// The layout of an object by a version of the pool map.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct ObjectLayout {
    /// Version of the pool map.
    pub version: u32,
    /// The redundancy groups, each with the places of its shards.
    pub groups: Vec<Vec<ShardPlace>>,
}

/// `struct daos_obj_layout`; `groups` pointers follow.
#[repr(C)]
struct RawLayout {
    version: u32,
    class: u32,
    groups: u32,
    pointers: [*const RawGroup; 0],
}

/// `struct daos_obj_shard`; `shards` places follow.
#[repr(C)]
struct RawGroup {
    shards: u32,
    places: [ShardPlace; 0],
}

unsafe extern "C" {
    /// Exported by libdaos as by upstream's, in no installed header.
    fn daos_obj_layout_get(coh: sys::daos_handle_t, oid: sys::daos_obj_id_t, layout: *mut *mut RawLayout) -> c_int;
    fn daos_obj_layout_free(layout: *mut RawLayout) -> c_int;
}

impl ContRef {
    /// Where the shards of an object are, or would be if it isn't there: no message is sent.
    ///
    /// # Errors
    /// `INVAL`: the id has no class that fits the pool; `NO_HDL`.
    pub fn layout(self, oid: ObjectId) -> Result<ObjectLayout> {
        let mut raw: *mut RawLayout = ptr::null_mut();
        // SAFETY: the place lives through the call.
        let rc =
            unsafe { daos_obj_layout_get(self.raw(), sys::daos_obj_id_t { lo: oid.lo, hi: oid.hi }, &raw mut raw) };
        check(rc, "daos_obj_layout_get")?;
        // SAFETY: the library made it: so many pointers follow, each to a group that so many places follow. It is freed once,
        // when all is copied.
        unsafe {
            let pointers: *const *const RawGroup = (&raw const (*raw).pointers).cast();
            let group = |number: usize| {
                let group = pointers.add(number).read();
                let places: *const ShardPlace = (&raw const (*group).places).cast();
                (0..(*group).shards as usize).map(|shard| places.add(shard).read()).collect()
            };
            let layout =
                ObjectLayout { version: (*raw).version, groups: (0..(*raw).groups as usize).map(group).collect() };
            daos_obj_layout_free(raw);
            Ok(layout)
        }
    }

    /// The id of a file's head, if it has one. That holds the file while it is small; [`ContRef::layout`] tells where.
    ///
    /// # Errors
    /// `NO_HDL`.
    pub fn head_of(self, oid: ObjectId) -> Result<Option<ObjectId>> {
        Ok(if self.has_heads()? { head::of(oid) } else { None })
    }
}
