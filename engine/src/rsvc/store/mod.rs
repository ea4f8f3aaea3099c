//! The store of a pool service's replica: records in memory, and the Raft log as their write-ahead log, with checkpoints.
//!
//! The service thread only queues changes. A worker writes all that were queued meanwhile as one frame, with one flush (group commit).
//! Applying an entry writes nothing.
//!
//! An embedded database would write each change a second time, for lookups that nobody makes. It would also have to promise what Raft
//! needs here: to report a damaged last commit instead of rolling it back, to delete without new space, and to run without threads of
//! its own in the simulator.

mod content;
mod file;
mod migration;
#[cfg(test)]
mod tests;
mod wal;

pub use super::types::Write;
pub(super) use content::{Content, Item};
pub use file::Place;
pub(super) use wal::KEPT_ENTRIES;

use super::types::Image;
use crate::node::service_disk::Worker;
use crate::node::state::Node;
use daos_common::{Der, Result};
use daos_datapath::runtime::variables;
use daos_raft::{Flushes, Ticket};
use futures_channel::{mpsc, oneshot};
use futures_util::FutureExt;
use futures_util::StreamExt;
use std::cell::{Cell, Ref, RefCell};
use std::path::Path;
use std::rc::Rc;
use uuid::Uuid;
use wal::{Capacity, Wal};

/// Least and greatest `DAOS_MD_CAP`.
const MIN_MIB: u64 = 16;
const MAX_MIB: u64 = 1 << 20;
/// Most requests in a batch.
const BATCH_REQUESTS: usize = 4096;

/// An open store.
pub struct Store {
    pub(super) place: Place,
    pub(super) flushes: Rc<Flushes>,
    image: RefCell<Image>,
    capacity: Cell<Capacity>,
    worker: Worker,
    requests: mpsc::UnboundedSender<Request>,
    writer: Cell<Option<daos_fabric::Task<()>>>,
}

enum Request {
    Log(Ticket, Item),
    Install(Ticket, Image),
    Read(oneshot::Sender<Content>),
    Reserve,
}

impl Place {
    /// A store of this engine.
    ///
    /// # Errors
    /// `INVAL`: `DAOS_MD_CAP`.
    pub fn new(node: &Node, path: &Path, pool: Uuid) -> Result<Place> {
        let mib = variables::number("DAOS_MD_CAP", MAX_MIB)?.unwrap_or(daos_common::POOL_SERVICE_MIB);
        let (disk, limit_bytes) = (node.service_disk.clone(), mib.max(MIN_MIB) << 20);
        let provisioning = variables::provisioning()?;
        Ok(Place { path: path.to_owned(), pool, disk, durability: node.durability, provisioning, limit_bytes })
    }

    async fn run<T: Send + 'static>(
        self,
        worker: &Worker,
        job: impl FnOnce(&Place) -> Result<T> + Send + 'static,
    ) -> Result<T> {
        worker.run(move || job(&self).map_err(|error| error.at(self.path.display()))).await
    }
}

impl Store {
    /// Makes an empty store for this rank; it exists whole or not at all.
    ///
    /// # Errors
    /// `EXIST`, `NOSPACE`, `IO`.
    pub async fn create(node: &Node, path: &Path, pool: Uuid) -> Result<()> {
        let rank = node.rank();
        Place::new(node, path, pool)?.run(&node.worker()?, move |place| Wal::create(place, rank).map(drop)).await
    }

    /// Deletes a store that isn't open.
    ///
    /// # Errors
    /// `IO`.
    pub async fn remove(node: &Node, path: &Path, pool: Uuid) -> Result<()> {
        Place::new(node, path, pool)?.run(&node.worker()?, Place::remove).await
    }

    /// Makes a replica that isn't open the only one of its service, when the others are lost for good. It goes on from all that it has:
    /// perhaps more than was committed, or less.
    ///
    /// # Errors
    /// `DF_INVAL`: damaged; `DF_INCOMPT`; `NOSPACE`, `IO`.
    pub async fn stand_alone(node: &Node, path: &Path, pool: Uuid) -> Result<()> {
        let job = |place: &Place| {
            let mut wal = Wal::open(place)?;
            wal.content.stand_alone();
            wal.rewrite()
        };
        Place::new(node, path, pool)?.run(&node.worker()?, job).await
    }

    /// Opens a store, and returns what it holds. Errors as [`Store::stand_alone`].
    pub(super) async fn open(node: &Node, path: &Path, pool: Uuid) -> Result<(Rc<Store>, Content)> {
        let (place, worker) = (Place::new(node, path, pool)?, node.worker()?);
        let job = |place: &Place| Wal::open(place).map(|mut wal| (wal.reserve(), wal.content.clone(), wal));
        let (capacity, content, wal) = place.clone().run(&worker, job).await?;
        let (requests, queue) = mpsc::unbounded();
        let store = Rc::new(Store {
            place,
            flushes: Flushes::new(Rc::new(node.runtime.clone())),
            image: RefCell::new(content.image.clone()),
            capacity: Cell::new(capacity),
            worker,
            requests,
            writer: Cell::new(None),
        });
        let own = store.clone();
        store.writer.set(Some(node.runtime.spawn(async move {
            if let Err(error) = own.write_behind(wal, queue).await {
                own.flushes.fail(error.at(own.place.path.display()));
            }
        })));
        Ok((store, content))
    }

    /// The applied records.
    pub(super) fn image(&self) -> Ref<'_, Image> {
        self.image.borrow()
    }

    /// Publishes the records after more entries, which are durable.
    pub(super) fn advance(&self, image: Image) {
        self.image.replace(image);
    }

    /// Queues a change of the log.
    pub(super) fn log(&self, item: Item) -> Result<()> {
        self.send(Request::Log(self.flushes.queue()?, item));
        Ok(())
    }

    /// Replaces the records by a snapshot, durably.
    pub(super) async fn install(&self, image: Image) -> Result<()> {
        let ticket = self.flushes.queue()?;
        self.send(Request::Install(ticket, image.clone()));
        self.flushes.wait(ticket).await?;
        self.worker.discard(self.image.replace(image));
        Ok(())
    }

    /// What it holds.
    pub(super) async fn content(&self) -> Result<Content> {
        let (sender, receiver) = oneshot::channel();
        self.send(Request::Read(sender));
        receiver.await.map_err(|_| Der::IO.err(format!("{} is out of service", self.place.path.display())))
    }

    /// What the file can hold, if the file system doesn't let it grow.
    pub(super) fn ceiling_bytes(&self) -> Option<u64> {
        self.capacity.get().is_stuck.then(|| self.capacity.get().bytes)
    }

    /// Tries again to grow a file that couldn't.
    pub(super) fn retry_growth(&self) {
        if self.capacity.get().is_stuck {
            self.send(Request::Reserve);
        }
    }

    /// Refuses further changes, and waits until the file is closed.
    pub(super) async fn close(&self) {
        self.flushes.fail(Der::SHUTDOWN.err("the store is closed"));
        self.requests.close_channel();
        if let Some(writer) = self.writer.take() {
            writer.await;
        }
    }

    fn send(&self, request: Request) {
        // A writer that has ended has left the cause in `flushes`.
        let _ = self.requests.unbounded_send(request);
    }

    /// Hands batches to the worker, in turns with the steps of a checkpoint.
    async fn write_behind(&self, mut wal: Wal, queue: mpsc::UnboundedReceiver<Request>) -> Result<()> {
        let mut batches = queue.ready_chunks(BATCH_REQUESTS);
        loop {
            let next = match wal.is_checkpointing() {
                true => batches.next().now_or_never().unwrap_or(Some(Vec::new())),
                false => batches.next().await,
            };
            let Some(batch) = next else { break };
            let image = self.image().clone();
            let job = move || {
                wal.advance(image);
                wal.step()?;
                Ok((wal.reserve(), write_batch(&mut wal, batch)?, wal))
            };
            let (capacity, durable);
            (capacity, durable, wal) = self.worker.run(job).await?;
            self.capacity.set(capacity);
            if let Some(ticket) = durable {
                self.flushes.complete(ticket);
            }
        }
        self.worker.discard(wal);
        self.worker.run(|| Ok(())).await
    }
}

impl Drop for Store {
    fn drop(&mut self) {
        self.worker.discard(self.image.take());
    }
}

/// Returns the last change that became durable.
fn write_batch(wal: &mut Wal, batch: Vec<Request>) -> Result<Option<Ticket>> {
    let (mut items, mut last) = (Vec::new(), None);
    for request in batch {
        match request {
            Request::Log(ticket, item) => {
                items.push(item);
                last = Some(ticket);
            }
            Request::Install(ticket, image) => {
                wal.append(std::mem::take(&mut items))?;
                wal.install(image)?;
                last = Some(ticket);
            }
            Request::Read(reader) => drop(reader.send(wal.content.clone())),
            Request::Reserve => {}
        }
    }
    wal.append(items).map(|()| last)
}
