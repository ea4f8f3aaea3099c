//! Data that was lost beyond its redundancy.

use crate::{Array, ContRef, NO_TX, Object, ObjectMode, TxRef, check};
use daos_common::{Der, ObjectId, Result};
use daos_sys as sys;
use std::ptr;

/// What the pool service knows of a container's losses.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct Losses {
    /// Epoch of the newest loss record.
    pub recorded: Option<u64>,
    /// A recovery is about to add one.
    pub is_pending: bool,
}

impl ContRef {
    /// Its losses.
    ///
    /// # Errors
    /// `NO_HDL`; what the fabric gives.
    pub fn losses(self) -> Result<Losses> {
        let (mut epoch, mut is_pending) = (0, false);
        // SAFETY: both places live through the call.
        check(unsafe { sys::daos_cont_losses(self.raw(), &mut epoch, &mut is_pending) }, "daos_cont_losses")?;
        Ok(Losses { recorded: (epoch != 0).then_some(epoch), is_pending })
    }

    /// Whether an object has lost data, and was not removed or emptied since.
    ///
    /// # Errors
    /// As [`Object::max_epoch`].
    pub fn has_lost(self, oid: ObjectId, tx: TxRef) -> Result<bool> {
        match Object::open(self, oid, ObjectMode::ReadOnly)?.max_epoch(tx) {
            Err(error) if error.code() == Der::DATA_LOSS => Ok(true),
            answer => answer.map(|_| false),
        }
    }

    /// Has what is left of lost data be read from now on: of one object, or of all.
    ///
    /// # Errors
    /// `NO_PERM`; `BUSY`: the container is being recovered; `NO_HDL`; what the fabric gives.
    pub fn forget_losses(self, oid: Option<ObjectId>) -> Result<()> {
        let oid = oid.map(|oid| sys::daos_obj_id_t { lo: oid.lo, hi: oid.hi });
        // SAFETY: the id is NULL, or lives through the call.
        let rc = unsafe { sys::daos_cont_forget_losses(self.raw(), oid.as_ref().map_or(ptr::null(), ptr::from_ref)) };
        check(rc, "daos_cont_forget_losses")
    }

    /// For the checker: whether a file has hidden contents, which only [`Array::open_salvaging`] reads.
    ///
    /// # Errors
    /// As [`Object::max_epoch`].
    #[doc(hidden)]
    pub fn is_split(self, file: ObjectId) -> Result<bool> {
        let oid = sys::daos_obj_id_t { lo: file.lo, hi: file.hi };
        let mut is_split = false;
        // SAFETY: the place lives through the call.
        check(unsafe { sys::daos_file_is_split(self.raw(), oid, &mut is_split) }, "daos_file_is_split")?;
        Ok(is_split)
    }

    /// For the checker: drops those contents.
    ///
    /// # Errors
    /// `NO_PERM`: the container isn't open exclusively; as [`Array::write_bytes`].
    #[doc(hidden)]
    pub fn mend_split(self, file: ObjectId) -> Result<()> {
        let oid = sys::daos_obj_id_t { lo: file.lo, hi: file.hi };
        // SAFETY: no pointers.
        check(unsafe { sys::daos_file_mend_split(self.raw(), oid) }, "daos_file_mend_split")
    }

    /// The version of the pool map with which a rebuild last began or ended, as far as this process knows; sends nothing. Object
    /// numbers that were allocated before may count as lost.
    ///
    /// # Errors
    /// `NO_HDL`.
    pub fn rebuild_version(self) -> Result<u32> {
        let mut version = 0;
        // SAFETY: the place lives through the call.
        check(unsafe { sys::daos_cont_rebuild_version(self.raw(), &mut version) }, "daos_cont_rebuild_version")?;
        Ok(version)
    }
}

impl Object {
    /// Opens an object to read what is left of it: lost keys are missing or outdated, without an error.
    ///
    /// # Errors
    /// As [`Object::open`].
    pub fn open_salvaging(cont: ContRef, oid: ObjectId) -> Result<Object> {
        Object::open_with(cont, oid, ObjectMode::ReadOnly.bits() | sys::DAOS_OO_SALVAGE)
    }
}

impl Array {
    /// As [`Object::open_salvaging`], of an array of bytes.
    ///
    /// # Errors
    /// As [`Array::open_with_attr`].
    pub fn open_salvaging(cont: ContRef, oid: ObjectId, chunk_bytes: u64) -> Result<Array> {
        Array::open_with(cont, oid, NO_TX, ObjectMode::ReadOnly.bits() | sys::DAOS_OO_SALVAGE, 1, chunk_bytes)
    }
}
