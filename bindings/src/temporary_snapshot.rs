//! A snapshot whose objects are listed without storing a table.

use crate::{ContRef, ObjectTable, check};
use daos_common::{ObjectId, Result};
use daos_sys as sys;
use std::ffi::{c_int, c_void};
use std::panic::{AssertUnwindSafe, catch_unwind, resume_unwind};
use uuid::Uuid;

type Callback = Option<unsafe extern "C" fn(sys::daos_obj_id_t, *mut c_void)>;
type Scan = unsafe extern "C" fn(sys::daos_handle_t, u64, Callback, *mut c_void) -> c_int;

/// For the checker: a snapshot that is destroyed when this drops.
#[doc(hidden)]
pub struct TemporarySnapshot {
    cont: ContRef,
    epoch: u64,
}

/// A scan can't be stopped, so the objects after a failure are passed over.
struct Visitor<'a> {
    visit: &'a mut dyn FnMut(ObjectId) -> Result<()>,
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

    /// Visits each object at least once. `visit` must not call libdaos.
    ///
    /// # Errors
    /// What the fabric gives; the first of `visit`.
    pub fn each_object(&self, visit: &mut dyn FnMut(ObjectId) -> Result<()>) -> Result<()> {
        self.scan(sys::daos_cont_scan_objects, "daos_cont_scan_objects", visit)
    }

    /// As [`TemporarySnapshot::each_object`], of the files for which [`ContRef::is_split`] is true or fails.
    ///
    /// # Errors
    /// As that.
    pub fn each_split_file(&self, visit: &mut dyn FnMut(ObjectId) -> Result<()>) -> Result<()> {
        self.scan(sys::daos_cont_scan_split, "daos_cont_scan_split", visit)
    }

    fn scan(&self, scan: Scan, name: &str, visit: &mut dyn FnMut(ObjectId) -> Result<()>) -> Result<()> {
        unsafe extern "C" fn call(oid: sys::daos_obj_id_t, visitor: *mut c_void) {
            // SAFETY: it is the visitor below, which nothing else uses during the scan.
            let Visitor { visit, outcome } = unsafe { &mut *visitor.cast::<Visitor<'_>>() };
            if matches!(outcome, Ok(Ok(()))) {
                *outcome = catch_unwind(AssertUnwindSafe(|| visit(ObjectId { lo: oid.lo, hi: oid.hi })));
            }
        }
        ObjectTable::check_not_cancelled()?;
        let mut visitor = Visitor { visit, outcome: Ok(Ok(())) };
        // SAFETY: the visitor lives through the call.
        let rc = unsafe { scan(self.cont.raw(), self.epoch, Some(call), (&raw mut visitor).cast()) };
        visitor.outcome.unwrap_or_else(|panic| resume_unwind(panic)).and(check(rc, name))
    }
}

impl Drop for TemporarySnapshot {
    fn drop(&mut self) {
        // A failure leaves a snapshot that the administrator sees.
        let _ = self.cont.destroy_snapshots(self.epoch, self.epoch);
    }
}
