//! The table of a container's objects at one moment.
//!
//! Where a quota or a full pool refuses the stored table or a mark, that is kept in this process instead.

use crate::{Anchor, ContRef, check};
use daos_common::{Der, ObjectId, Result};
use daos_sys as sys;
use std::collections::HashSet;
use std::ffi::{CString, c_void};
use std::ptr;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Mutex, MutexGuard, OnceLock, PoisonError};
use uuid::Uuid;

static IS_CANCELLED: AtomicBool = AtomicBool::new(false);

/// A snapshot with the table of its objects, each of which can be marked; both are gone when this drops, unless they were there.
pub struct ObjectTable {
    cont: ContRef,
    epoch: u64,
    is_own: bool,
    /// Of the stored table; 0 if there was no space for one.
    handle: sys::daos_handle_t,
    /// All objects in order, once something was refused.
    scanned: OnceLock<Vec<ObjectId>>,
    /// The marks since then.
    marks: Mutex<HashSet<ObjectId>>,
}

impl ObjectTable {
    /// Makes the snapshot, under a name that tells what it is if the process is killed.
    ///
    /// # Errors
    /// `NO_PERM`, `NO_HDL`; what the fabric gives.
    pub fn new(cont: ContRef) -> Result<ObjectTable> {
        ObjectTable::for_job(cont, Uuid::new_v4())
    }

    /// The name of the snapshot that [`ObjectTable::for_job`] makes.
    pub fn snapshot_name(job: Uuid) -> String {
        format!("temporary-{job}")
    }

    /// From now on all tables of this process answer `CANCELED`, so that their users unwind and drop them.
    pub fn cancel_all() {
        IS_CANCELLED.store(true, Ordering::Relaxed);
    }

    /// For long work between calls of a table.
    ///
    /// # Errors
    /// `CANCELED`: after [`ObjectTable::cancel_all`].
    pub fn check_not_cancelled() -> Result<()> {
        if IS_CANCELLED.load(Ordering::Relaxed) { Err(Der::CANCELED.err("interrupted")) } else { Ok(()) }
    }

    /// As [`ObjectTable::new`], with a name that can be found again.
    ///
    /// # Errors
    /// As [`ObjectTable::new`]; `EXIST`: the job has one.
    pub fn for_job(cont: ContRef, job: Uuid) -> Result<ObjectTable> {
        ObjectTable::check_not_cancelled()?;
        let (mut epoch, name) = (0, CString::new(ObjectTable::snapshot_name(job)).expect("a UUID has no NUL"));
        let options = sys::DAOS_SNAP_OPT_CR | sys::DAOS_SNAP_OPT_OIT;
        // SAFETY: `epoch` and the name, which is only read, live through the call.
        let rc = unsafe {
            sys::daos_cont_create_snap_opt(cont.raw(), &mut epoch, name.as_ptr().cast_mut(), options, ptr::null_mut())
        };
        let is_stored = match check(rc, "daos_cont_create_snap_opt") {
            Err(error) if error.code() == Der::NOSPACE => false,
            created => created.map(|()| true)?,
        };
        let mut table =
            ObjectTable::closed(cont, if is_stored { epoch } else { cont.create_snapshot(name.to_str().ok())? });
        table.is_own = true;
        if is_stored { table.open() } else { table.scan().map(drop) }?;
        Ok(table)
    }

    /// The table of a snapshot that is there; it is made if that has none.
    ///
    /// # Errors
    /// `NONEXIST`: there is no such snapshot; `NO_PERM`, `NO_HDL`; what the fabric gives.
    pub fn of_snapshot(cont: ContRef, epoch: u64) -> Result<ObjectTable> {
        let mut table = ObjectTable::closed(cont, epoch);
        match table.open() {
            Err(error) if error.code() == Der::NONEXIST => table.create()?,
            opened => opened?,
        }
        Ok(table)
    }

    fn closed(cont: ContRef, epoch: u64) -> ObjectTable {
        let (scanned, marks) = Default::default();
        ObjectTable { cont, epoch, is_own: false, handle: sys::daos_handle_t { cookie: 0 }, scanned, marks }
    }

    fn create(&mut self) -> Result<()> {
        // SAFETY: plain values.
        let rc =
            unsafe { sys::daos_cont_snap_oit_create(self.cont.raw(), self.epoch, ptr::null_mut(), ptr::null_mut()) };
        match check(rc, "daos_cont_snap_oit_create") {
            Err(error) if error.code() == Der::NOSPACE => self.scan().map(drop),
            created => created.and_then(|()| self.open()),
        }
    }

    fn open(&mut self) -> Result<()> {
        // SAFETY: the place lives through the call.
        let rc = unsafe { sys::daos_oit_open(self.cont.raw(), self.epoch, &mut self.handle, ptr::null_mut()) };
        check(rc, "daos_oit_open")
    }

    /// Up to `limit` objects from the anchor on; none is no end.
    ///
    /// # Errors
    /// What the fabric gives.
    pub fn list(&self, anchor: &mut Anchor, limit: u32) -> Result<Vec<ObjectId>> {
        if self.handle.cookie == 0 {
            return self.list_scanned(anchor, limit);
        }
        self.take(limit, "daos_oit_list", |oids, count| {
            // SAFETY: the array has room for `count` ids; all live through the call.
            unsafe { sys::daos_oit_list(self.handle, oids, count, &mut anchor.0, ptr::null_mut()) }
        })
    }

    /// Whether all shards of an object say the same, and its parity is right, at the epoch of the snapshot.
    ///
    /// # Errors
    /// What the fabric gives.
    pub fn verify(&self, oid: ObjectId) -> Result<bool> {
        ObjectTable::check_not_cancelled()?;
        self.cont.verify(oid, self.epoch)
    }

    /// Epoch of the snapshot.
    pub fn epoch(&self) -> u64 {
        self.epoch
    }

    /// Marks an object; `false` if the table lacks it, as it does all objects that hold nothing.
    ///
    /// # Errors
    /// What the fabric gives.
    pub fn mark(&self, oid: ObjectId) -> Result<bool> {
        ObjectTable::check_not_cancelled()?;
        if self.scanned.get().is_none() {
            match self.store_mark(oid) {
                Err(error) if error.code() == Der::NOSPACE => {}
                stored => return stored,
            }
        }
        let exists = self.scan()?.binary_search(&oid).is_ok();
        self.marks().extend(exists.then_some(oid));
        Ok(exists)
    }

    fn store_mark(&self, oid: ObjectId) -> Result<bool> {
        let mut mark = 1u8;
        let mut iov = sys::d_iov_t { iov_buf: (&raw mut mark).cast(), iov_buf_len: 1, iov_len: 1 };
        let oid = sys::daos_obj_id_t { lo: oid.lo, hi: oid.hi };
        // SAFETY: the marker lives through the call, which only reads it.
        match unsafe { sys::daos_oit_mark(self.handle, oid, &mut iov, ptr::null_mut()) } {
            rc if rc == Der::NONEXIST.rc() => Ok(false),
            rc => check(rc, "daos_oit_mark").map(|()| true),
        }
    }

    /// Up to `limit` objects without a mark from the anchor on; none is no end.
    ///
    /// # Errors
    /// What the fabric gives.
    pub fn unmarked(&self, anchor: &mut Anchor, limit: u32) -> Result<Vec<ObjectId>> {
        let mut oids = match self.handle.cookie {
            0 => self.list_scanned(anchor, limit)?,
            _ => self.without_stored_mark(anchor, limit)?,
        };
        let marks = self.marks();
        oids.retain(|oid| !marks.contains(oid));
        Ok(oids)
    }

    fn marks(&self) -> MutexGuard<'_, HashSet<ObjectId>> {
        self.marks.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// All objects in order; the targets are asked once.
    fn scan(&self) -> Result<&[ObjectId]> {
        unsafe extern "C" fn add(oid: sys::daos_obj_id_t, found: *mut c_void) {
            // SAFETY: it is the set below, which nothing else uses during the call.
            unsafe { &mut *found.cast::<HashSet<ObjectId>>() }.insert(ObjectId { lo: oid.lo, hi: oid.hi });
        }
        if let Some(oids) = self.scanned.get() {
            return Ok(oids);
        }
        let mut found = HashSet::<ObjectId>::new();
        // SAFETY: the set lives through the call.
        let rc =
            unsafe { sys::daos_cont_scan_objects(self.cont.raw(), self.epoch, Some(add), (&raw mut found).cast()) };
        check(rc, "daos_cont_scan_objects")?;
        let mut oids = Vec::from_iter(found);
        oids.sort_unstable();
        Ok(self.scanned.get_or_init(|| oids))
    }

    /// As [`ObjectTable::list`]; the anchor holds an index.
    fn list_scanned(&self, Anchor(anchor): &mut Anchor, limit: u32) -> Result<Vec<ObjectId>> {
        ObjectTable::check_not_cancelled()?;
        let first = u64::from_ne_bytes(std::array::from_fn(|at| anchor.da_buf[at]));
        let rest = self.scan()?.get(first as usize..).unwrap_or_default();
        let page = &rest[..rest.len().min(limit as usize)];
        anchor.da_buf[..8].copy_from_slice(&(first + page.len() as u64).to_ne_bytes());
        anchor.da_type =
            if page.len() == rest.len() { sys::DAOS_ANCHOR_TYPE_EOF } else { sys::DAOS_ANCHOR_TYPE_KEY } as u16;
        Ok(page.to_vec())
    }

    fn without_stored_mark(&self, anchor: &mut Anchor, limit: u32) -> Result<Vec<ObjectId>> {
        self.take(limit, "daos_oit_list_unmarked", |oids, count| {
            // SAFETY: the array has room for `count` ids; all live through the call.
            unsafe { sys::daos_oit_list_unmarked(self.handle, oids, count, &mut anchor.0, ptr::null_mut()) }
        })
    }

    /// Up to `limit` ids that `fill` puts into an array of so many, with their number.
    fn take(
        &self,
        limit: u32,
        what: &str,
        fill: impl FnOnce(*mut sys::daos_obj_id_t, &mut u32) -> i32,
    ) -> Result<Vec<ObjectId>> {
        ObjectTable::check_not_cancelled()?;
        let (mut oids, mut count) = (vec![sys::daos_obj_id_t { lo: 0, hi: 0 }; limit as usize], limit);
        check(fill(oids.as_mut_ptr(), &mut count), what)?;
        Ok(oids.iter().take(count as usize).map(|oid| ObjectId { lo: oid.lo, hi: oid.hi }).collect())
    }
}

impl ContRef {
    /// Whether all shards of an object say the same, and its parity is right, at an epoch; `u64::MAX`: now.
    ///
    /// # Errors
    /// What the fabric gives.
    pub fn verify(self, oid: ObjectId, epoch: u64) -> Result<bool> {
        let oid = sys::daos_obj_id_t { lo: oid.lo, hi: oid.hi };
        // SAFETY: plain values.
        match unsafe { sys::daos_obj_verify(self.raw(), oid, epoch) } {
            rc if rc == Der::MISMATCH.rc() => Ok(false),
            rc => check(rc, "daos_obj_verify").map(|()| true),
        }
    }
}

impl Drop for ObjectTable {
    fn drop(&mut self) {
        let range = sys::daos_epoch_range_t { epr_lo: self.epoch, epr_hi: self.epoch };
        // SAFETY: handle and snapshot are ours; a failure leaves a snapshot that the administrator sees.
        unsafe {
            if self.handle.cookie != 0 {
                sys::daos_oit_close(self.handle, ptr::null_mut());
            }
            if self.is_own {
                sys::daos_cont_destroy_snap(self.cont.raw(), range, ptr::null_mut());
            }
        }
    }
}
