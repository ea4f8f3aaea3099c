//! The calls of a metadata cache that wait for something to happen.

use super::Queue;
use crate::ContRef;
use daos_common::{ObjectId, Result};
use daos_sys as sys;

impl Queue {
    /// Answers the recalls of a handle's leases until [`ContRef::end_cache`].
    ///
    /// # Errors
    /// `NOTSUPPORTED`: the handle has no cache.
    #[doc(hidden)]
    pub async fn serve_recalls(&self, cont: ContRef) -> Result<()> {
        // SAFETY: there are no pointers.
        unsafe {
            self.call("daos_cont_serve_recalls", (), move |(), event| sys::daos_cont_serve_recalls(cont.raw(), event))
        }
        .await
        .map(drop)
    }

    /// Waits until the writes that are held back of an object have to be sent. [`ContRef::return_due`] has to follow.
    ///
    /// # Errors
    /// `CANCELED`: the cache has ended.
    #[doc(hidden)]
    pub async fn next_due(&self, cont: ContRef) -> Result<ObjectId> {
        let place = sys::daos_obj_id_t { lo: 0, hi: 0 };
        // SAFETY: the pointer is to the arguments.
        let due = unsafe {
            self.call("daos_cont_next_due", place, move |oid, event| sys::daos_cont_next_due(cont.raw(), oid, event))
        };
        due.await.map(|oid| ObjectId { lo: oid.lo, hi: oid.hi })
    }
}
