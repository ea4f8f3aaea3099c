//! [`Target`]: the parts that a target thread owns. Nothing in it is shared with another thread, except the clock, the lease and counters.

use super::count_cache::Counts;
use super::lease_waiters::LeaseWaiters;
use super::load::Load;
use super::lock_waiters::LockWaiters;
use super::peers::Peers;
use super::resends::Operations;
use super::service_link::ServiceSlot;
use crate::runtime::admission::Admission;
use crate::runtime::clock::Clock;
use crate::runtime::lease::ReadLease;
use crate::runtime::slots;
use crate::shard::handles::Grant;
use crate::shard::pool_shard::PoolShard;
use crate::shard::table::Shards;
use crate::storage::media::Media;
use crate::telemetry::Counters;
use daos_common::{Der, Rank, Result};
use daos_erasure::{Codec, Stripes};
use daos_fabric::{Incoming, Runtime};
use daos_metrics::{Metrics, Requests};
use daos_wire as wire;
use daos_wire::history::{HistoryDelta, SnapshotChange};
use daos_wire::pool::HandleCheckReply;
use daos_wire::tx::TxTarget;
use futures_channel::oneshot;
use std::cell::{Cell, RefCell};
use std::rc::Rc;
use std::sync::Arc;
use std::time::{Duration, Instant};
use uuid::Uuid;

/// How long a stopping thread waits for requests in progress.
pub(crate) const STOP_TIMEOUT: Duration = Duration::from_secs(5);

/// How long a request waits for the pool service to let a shard serve.
const START_TIMEOUT: Duration = Duration::from_secs(2);

/// State of a target thread.
pub struct Target {
    /// Number within the engine.
    pub index: u32,
    /// Its executor.
    pub runtime: Runtime,
    /// The engine's clock.
    pub clock: Arc<Clock>,
    /// Its counters.
    pub counters: Arc<Counters>,
    /// Metrics of its updates.
    pub updates: Requests,
    /// Metrics of its fetches.
    pub fetches: Requests,
    /// Where metrics of its pool shards go.
    pub pool_metrics: Metrics,
    /// Bounds the bytes of data in flight.
    pub budget: Rc<Admission>,
    /// Updates and punches done and under way, to recognise resends.
    pub operations: Operations,
    /// Results of long counts.
    pub counts: Counts,
    /// The erasure code that was used last.
    pub(crate) codec: RefCell<Option<Rc<Codec>>>,
    /// Ways to other targets.
    pub peers: Rc<Peers>,
    /// Requests that wait for the outcome of a transaction.
    pub lock_waiters: LockWaiters,
    /// Requests that wait for the recall of a lease.
    pub lease_waiters: LeaseWaiters,
    /// Transactions under way that this target leads.
    pub leading: slots::Slots,
    /// Requests so far and in progress.
    pub load: Load,
    /// Its devices, on which it creates and opens stores.
    pub media: Media,
    /// Its pool shards.
    pub shards: Shards,
    /// The way to the service thread.
    pub service: Rc<ServiceSlot>,
    pub(crate) lease: Arc<ReadLease>,
    /// Starts what a new pool map calls for: a rebuild, or reclaim.
    pub(crate) on_new_map: fn(&Rc<Target>, &Rc<PoolShard>),
    pub(crate) rank: Cell<Rank>,
    pub(crate) stop: RefCell<Option<oneshot::Sender<()>>>,
}

impl Target {
    /// The erasure code of a layout.
    pub(crate) fn codec(&self, stripes: Stripes) -> Rc<Codec> {
        let mut last = self.codec.borrow_mut();
        last.take_if(|codec| codec.stripes() != stripes);
        last.get_or_insert_with(|| Rc::new(Codec::new(stripes))).clone()
    }

    /// Lets requests that have come meanwhile go first.
    pub fn yield_turn(&self) -> impl Future<Output = ()> + 'static {
        self.runtime.sleep(Duration::ZERO)
    }

    /// Waits until all that is committed in the pool of a request is durable: then any of it may be told.
    ///
    /// # Errors
    /// `IO`: a device has failed, and what is committed may be lost with the process.
    pub async fn settled(&self, request: &Incoming) -> Result<()> {
        match self.shard_with_wal(request) {
            Some(shard) => shard.store()?.settled().await,
            None => Ok(()),
        }
    }

    /// As [`Target::settled`], without a flush of its own.
    ///
    /// # Errors
    /// As [`Target::settled`].
    pub async fn settled_lazily(&self, request: &Incoming) -> Result<()> {
        match self.shard_with_wal(request) {
            Some(shard) => shard.store()?.settled_lazily().await,
            None => Ok(()),
        }
    }

    /// Nothing is told of a pool that isn't here.
    fn shard_with_wal(&self, request: &Incoming) -> Option<Rc<PoolShard>> {
        let pool = self.media.has_wal.then(|| wire::pool_of(request.message.body()))??;
        self.shards.get(pool).ok()
    }

    /// Drops all that is under way and closes the stores. Not to be called from a task of the target.
    pub fn close(&self) {
        self.shards.clear();
        self.runtime.cancel_tasks();
        self.media.close();
    }

    /// Gives the target the rank of its engine.
    pub fn set_rank(&self, rank: Rank) {
        self.rank.set(rank);
    }

    /// Asks the thread to stop; it ends when requests in progress are done.
    pub fn stop(&self) {
        if let Some(stop) = self.stop.borrow_mut().take() {
            let _ = stop.send(());
        }
    }

    pub(crate) async fn drain(&self) {
        let deadline = Instant::now() + STOP_TIMEOUT;
        while self.load.requests.used() > 0 && Instant::now() < deadline {
            self.runtime.sleep(Duration::from_millis(10)).await;
        }
    }

    /// A pool shard and what a container handle allows on it.
    ///
    /// # Errors
    /// As [`Shards::get`], [`super::service_link::ServiceLink::check_handle`]; why the pool shard is out of service.
    pub async fn grant(&self, pool: Uuid, handle: Uuid) -> Result<(Rc<PoolShard>, Grant)> {
        let shard = self.shards.get(pool)?;
        if shard.store().is_err() {
            Box::pin(self.await_start(&shard)).await?;
        }
        if let Some(grant) = shard.handles.known(handle) {
            return Ok((shard, grant));
        }
        let check = || async {
            let reply = self.service.get()?.check_handle(pool, handle).await?;
            shard.learn_map_version(reply.map_version);
            self.learn_history(&shard, &reply).await?;
            shard.allowances.learn(reply.cont, reply.quota);
            Ok(reply)
        };
        let grant = Box::pin(shard.handles.grant(handle, check)).await?;
        Ok((shard, grant))
    }

    /// Takes the history from a handle's check, and fetches the snapshots if their digest shows that they aren't known.
    async fn learn_history(&self, shard: &PoolShard, reply: &HandleCheckReply) -> Result<()> {
        let (history, head) = (shard.history(reply.cont), reply.history.clone());
        let Some(digest) = reply.digest else {
            history.learn(head);
            return Ok(());
        };
        if !history.learn_delta(HistoryDelta { head, change: SnapshotChange::None, digest }) {
            match self.service.get()?.fetch_history(shard.pool, reply.cont).await {
                Err(error) if error.code() == Der::NONEXIST => return Err(Der::NO_HDL.err(error.message())),
                whole => history.learn(whole?),
            }
        }
        Ok(())
    }

    /// Waits a moment for the pool service's verdict on a shard that has just been opened, or has just failed.
    ///
    /// # Errors
    /// Why the pool shard is out of service.
    pub async fn await_start(&self, shard: &PoolShard) -> Result<()> {
        let deadline = self.runtime.now() + START_TIMEOUT;
        while shard.availability.awaits_verdict() && self.runtime.now() < deadline {
            self.runtime.sleep(Duration::from_millis(10)).await;
        }
        shard.store().map(drop)
    }

    /// That a message for `to` is for this target.
    ///
    /// # Errors
    /// `BAD_TARGET`: it is for another; `INPROGRESS`: the engine is starting.
    pub async fn check_addressee(&self, to: TxTarget) -> Result<()> {
        if self.rank.get() == Rank::NONE {
            self.rank.set(self.service.get()?.rank().await?);
        }
        if self.rank.get() == Rank::NONE {
            return Err(Der::INPROGRESS.err("the engine has not joined the system yet"));
        }
        match to.rank == self.rank.get() && to.target == self.index {
            true => Ok(()),
            false => Err(Der::BAD_TARGET.err(format!("a message for target {} of rank {}", to.target, to.rank))),
        }
    }
}
