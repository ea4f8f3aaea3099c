//! The metadata cache that dfuse has its container handles keep under leases.

use crate::descriptors::{iov, iov_mut, sgl};
use crate::{Array, ArrayStat, ContRef, Object, check};
use daos_common::{ObjectId, Result};
use daos_sys as sys;

/// Names a time in which no other client has changed an object.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct Generation(u64);

/// What the cache has of a directory entry.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Promised<const BYTES: usize> {
    /// Its inode.
    Inode([u8; BYTES]),
    /// It doesn't exist.
    Missing,
}

fn raw(oid: ObjectId) -> sys::daos_obj_id_t {
    sys::daos_obj_id_t { lo: oid.lo, hi: oid.hi }
}

impl Array {
    /// The generation of a file whose size was just asked for, if it is leased. Nothing is sent.
    pub fn generation(&self) -> Option<Generation> {
        let mut generation = 0;
        // SAFETY: the place lives through the call.
        unsafe { sys::daos_array_generation(self.raw(), &mut generation) };
        (generation != 0).then_some(Generation(generation))
    }
}

impl ContRef {
    /// Has this handle cache directory entries, sizes and times under leases. No other process may use it from then on, and
    /// [`crate::aio::Queue::serve_recalls`] has to run.
    ///
    /// # Errors
    /// `NOTSUPPORTED`: the container can't have leases.
    pub fn begin_cache(self) -> Result<()> {
        // SAFETY: a plain call.
        check(unsafe { sys::daos_cont_begin_cache(self.raw()) }, "daos_cont_begin_cache")
    }

    /// Has [`crate::aio::Queue::serve_recalls`] release all leases and return.
    ///
    /// # Errors
    /// `NO_HDL`.
    pub fn end_cache(self) -> Result<()> {
        // SAFETY: a plain call.
        check(unsafe { sys::daos_cont_end_cache(self.raw()) }, "daos_cont_end_cache")
    }

    /// A directory entry, if it is cached. No other client changes it within 40 ms. Nothing is sent.
    pub fn promise_inode<const BYTES: usize>(self, directory: ObjectId, name: &[u8]) -> Option<Promised<BYTES>> {
        let (mut inode, mut bytes) = ([0; BYTES], -1);
        let mut memory = [iov_mut(&mut inode)];
        // SAFETY: all lives through the call; the name is only read.
        unsafe {
            sys::daos_cont_promise_inode(self.raw(), raw(directory), &iov(name), &mut sgl(&mut memory), &mut bytes)
        };
        match usize::try_from(bytes).ok()? {
            0 => Some(Promised::Missing),
            bytes => (bytes == BYTES).then_some(Promised::Inode(inode)),
        }
    }

    /// As [`ContRef::promise_inode`], of the stat of a file with this chunk size, or of the time of a directory. The promise of a
    /// file ends when this handle begins to change it.
    pub fn promise_stat(self, oid: ObjectId, chunk_bytes: u64) -> Option<(ArrayStat, Generation)> {
        let (mut stat, mut stored, mut generation) = (sys::daos_array_stbuf_t { st_size: 0, st_max_epoch: 0 }, 0, 0);
        // SAFETY: the places live through the call.
        unsafe {
            sys::daos_cont_promise_stat(self.raw(), raw(oid), chunk_bytes, &mut stat, &mut stored, &mut generation)
        };
        (generation != 0)
            .then_some((ArrayStat { size: stat.st_size, max_epoch: stat.st_max_epoch, stored }, Generation(generation)))
    }

    /// Whether writes to a dkey may be held back, until [`crate::aio::Queue::next_due`] names the object.
    ///
    /// # Errors
    /// `NOTSUPPORTED`: the handle has no cache; as [`Object::open`].
    pub fn hold_exclusively(self, oid: ObjectId, dkey: &[u8]) -> Result<bool> {
        let mut is_held = false;
        // SAFETY: all lives through the call, which blocks; the key is only read.
        let rc = unsafe { sys::daos_cont_hold_exclusively(self.raw(), raw(oid), &iov(dkey), &mut is_held) };
        check(rc, "daos_cont_hold_exclusively").map(|()| is_held)
    }

    /// Says that no write of an object is held back any more.
    ///
    /// # Errors
    /// `NOTSUPPORTED`: the handle has no cache.
    pub fn return_due(self, oid: ObjectId) -> Result<()> {
        // SAFETY: a plain call.
        check(unsafe { sys::daos_cont_return_due(self.raw(), raw(oid)) }, "daos_cont_return_due")
    }

    /// Tells the cache, if there is one, that a file is empty because no other client knows its ID yet. Nothing is sent.
    ///
    /// # Errors
    /// `NO_HDL`.
    pub fn note_new_file(self, oid: ObjectId) -> Result<()> {
        // SAFETY: a plain call.
        check(unsafe { sys::daos_cont_note_new_file(self.raw(), raw(oid)) }, "daos_cont_note_new_file")
    }
}

impl Object {
    /// Has the cache hold some entries of a directory, in few messages. Nothing happens without a cache or a lease.
    ///
    /// # Errors
    /// As [`Object::fetch`].
    pub fn prefetch_entries(&self, names: &[&[u8]]) -> Result<()> {
        let keys: Vec<_> = names.iter().map(|name| iov(name)).collect();
        // SAFETY: there are so many keys, which are only read; the call blocks.
        check(
            unsafe { sys::daos_obj_prefetch_entries(self.raw(), keys.len() as u32, keys.as_ptr()) },
            "daos_obj_prefetch_entries",
        )
    }
}
