//! A snapshot whose objects are listed without storing a table.

use crate::{ContRef, ObjectTable, check};
use daos_common::{ObjectId, Result};
use daos_sys as sys;
use std::ffi::c_void;
use std::panic::{AssertUnwindSafe, catch_unwind, resume_unwind};
use std::slice;
use uuid::Uuid;

/// Takes some objects, and some files for which [`ContRef::is_split`] is true or fails.
type Visit<'a> = &'a mut dyn FnMut(&[ObjectId], &[ObjectId]) -> Result<()>;

/// For the checker: a snapshot that is destroyed when this drops.
#[doc(hidden)]
pub struct TemporarySnapshot {
    cont: ContRef,
    epoch: u64,
}

struct Visitor<'a> {
    visit: Visit<'a>,
    outcome: std::thread::Result<Result<()>>,
}

impl TemporarySnapshot {
    /// Creates it, under a name that tells what it is if the process is killed.
    ///
    /// # Errors
    /// As [`ContRef::create_snapshot`]; `CANCELED`: after [`ObjectTable::cancel_all`].
    pub fn new(cont: ContRef) -> Result<TemporarySnapshot> {
        ObjectTable::check_not_cancelled()?;
        Ok(TemporarySnapshot { cont, epoch: cont.create_snapshot(Some(&ObjectTable::snapshot_name(Uuid::new_v4())))? })
    }

    /// Its epoch.
    pub fn epoch(&self) -> u64 {
        self.epoch
    }

    /// Visits each object and each split file at least once. `visit` must not call libdaos.
    ///
    /// # Errors
    /// What the fabric or `visit` gives; `CANCELED`: after [`ObjectTable::cancel_all`].
    pub fn scan(&self, visit: Visit<'_>) -> Result<()> {
        let mut visitor = Visitor { visit, outcome: Ok(Ok(())) };
        // SAFETY: the visitor lives through the call.
        let rc = unsafe {
            sys::daos_cont_scan_files(self.cont.raw(), self.epoch, Some(visit_page), (&raw mut visitor).cast())
        };
        visitor.outcome.unwrap_or_else(|panic| resume_unwind(panic)).and_then(|()| check(rc, "daos_cont_scan_files"))
    }
}

/// # Safety
/// The lists have these lengths, and `visitor` is a [`Visitor`] that nothing else uses.
unsafe extern "C" fn visit_page(
    objects: *const sys::daos_obj_id_t,
    objects_nr: usize,
    split: *const sys::daos_obj_id_t,
    split_nr: usize,
    visitor: *mut c_void,
) -> bool {
    // SAFETY: as the caller promises.
    let lists = unsafe { [slice::from_raw_parts(objects, objects_nr), slice::from_raw_parts(split, split_nr)] };
    // SAFETY: likewise.
    let Visitor { visit, outcome } = unsafe { &mut *visitor.cast::<Visitor<'_>>() };
    let [objects, split] = lists.map(|list| Vec::from_iter(list.iter().map(|oid| ObjectId { lo: oid.lo, hi: oid.hi })));
    let step = || ObjectTable::check_not_cancelled().and_then(|()| visit(&objects, &split));
    *outcome = catch_unwind(AssertUnwindSafe(step));
    matches!(outcome, Ok(Ok(())))
}

impl Drop for TemporarySnapshot {
    fn drop(&mut self) {
        // A failure leaves a snapshot that the administrator sees.
        let _ = self.cont.destroy_snapshots(self.epoch, self.epoch);
    }
}
