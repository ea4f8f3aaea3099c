//! The leases that the engines grant a mount (`daos_wire::lease`): one queue answers the recalls of all its containers.

use crate::base::log::log;
use crate::base::queues::{self, LazyQueue};
use crate::base::sync::locked;
use daos_api::ContRef;
use daos_api::aio::Queue;
use daos_common::{Der, ObjectId};
use daos_dfs::errno::Result;
use std::sync::{Mutex, Once, mpsc};

/// The metadata cache of a container handle, until it is dropped.
pub struct Recalls {
    cont: ContRef,
    queue: Queue,
    /// Ends when all leases are released.
    served: Mutex<mpsc::Receiver<()>>,
    watch_for_due: Once,
}

impl Recalls {
    /// Has a handle cache under leases; why not, if the container can't have any.
    ///
    /// # Errors
    /// What opening the queue gives.
    pub fn begin(cont: ContRef, queue: &LazyQueue) -> Result<std::result::Result<Recalls, daos_common::Error>> {
        match cont.begin_cache() {
            Err(error) if error.code() == Der::NOTSUPPORTED => return Ok(Err(error)),
            begun => begun?,
        }
        let (queue, (serving, served)) = (queue.get()?, mpsc::channel());
        let own = queue.clone();
        queues::start(async move {
            if let Err(error) = own.serve_recalls(cont).await {
                log!("recalls are not answered, so other clients wait for leases to expire: {error}");
            }
            drop(serving);
        });
        Ok(Ok(Recalls { cont, queue, served: Mutex::new(served), watch_for_due: Once::new() }))
    }

    /// From the first call on, tells of each object whose exclusive lease has to be returned. `tell` must not wait.
    pub fn watch_for_due<F: Fn(ObjectId) + Send + 'static>(&self, tell: impl FnOnce() -> F) {
        self.watch_for_due.call_once(|| {
            let (queue, cont, tell) = (self.queue.clone(), self.cont, tell());
            queues::start(async move {
                while let Ok(oid) = queue.next_due(cont).await {
                    tell(oid);
                }
            });
        });
    }
}

impl Drop for Recalls {
    fn drop(&mut self) {
        if self.cont.end_cache().is_ok() {
            let _ = locked(&self.served).recv();
        }
    }
}
