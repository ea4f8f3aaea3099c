//! Progress of a target's rebuild, and what it waits for when there is none ([`PoolShard::rebuild_obstacle`]).
//!
//! A failed attempt starts over. So its steps are progress only beyond those of earlier attempts, or once it has finished an object.

use crate::shard::pool_shard::PoolShard;
use daos_common::{Der, Error, Result};
use daos_fabric::Runtime;
use futures_util::future::{Either, select};
use std::cell::{Cell, RefCell};
use std::pin::pin;
use std::time::{Duration, Instant};

/// Time without progress after which the obstacle is told, and between looks at it.
const STALL: Duration = Duration::from_secs(5);
const POLL: Duration = Duration::from_secs(1);

/// Watches one target's rebuild, over all attempts.
pub(super) struct Progress {
    runtime: Runtime,
    advanced_at: Cell<Instant>,
    /// Steps of this attempt, and the most that an attempt has made since an object was finished.
    steps: Cell<u64>,
    steps_most: Cell<u64>,
    /// Why the last attempt has failed.
    failure: RefCell<Option<Error>>,
}

impl Progress {
    pub(super) fn new(runtime: &Runtime) -> Progress {
        let (steps, steps_most, failure) = Default::default();
        Progress { runtime: runtime.clone(), advanced_at: Cell::new(runtime.now()), steps, steps_most, failure }
    }

    /// Notes an answer of a source, or a write.
    pub(super) fn step(&self) {
        self.steps.update(|steps| steps + 1);
        if self.steps.get() > self.steps_most.get() {
            self.steps_most.set(self.steps.get());
            self.advanced_at.set(self.runtime.now());
        }
    }

    pub(super) fn object_done(&self) {
        self.steps_most.set(0);
        self.failure.take();
        self.advanced_at.set(self.runtime.now());
    }

    /// Runs an attempt, and keeps the pool shard's obstacle up to date meanwhile.
    pub(super) async fn watch<T>(&self, shard: &PoolShard, mut attempt: impl Future<Output = T> + Unpin) -> T {
        loop {
            match select(&mut attempt, pin!(self.runtime.sleep(POLL))).await {
                Either::Left((outcome, _)) => return outcome,
                Either::Right(_) => self.publish(shard),
            }
        }
    }

    pub(super) fn end_attempt(&self, shard: &PoolShard, outcome: &Result<()>) {
        self.steps.set(0);
        match outcome {
            Ok(()) => self.object_done(),
            // A new map is no cause.
            Err(error) if error.code() == Der::STALE => {}
            Err(error) => _ = self.failure.replace(Some(error.clone())),
        }
        self.publish(shard);
    }

    fn publish(&self, shard: &PoolShard) {
        let is_stalled = self.runtime.now() >= self.advanced_at.get() + STALL;
        let obstacle = is_stalled.then(|| describe(self.failure.borrow().as_ref()));
        if shard.rebuild_obstacle.replace(obstacle.clone()) != obstacle
            && let Some(obstacle) = obstacle
        {
            let detail = self.failure.borrow().as_ref().map(|error| format!(" ({error})")).unwrap_or_default();
            tracing::warn!("pool {}: rebuild makes no progress: {obstacle}{detail}", shard.pool);
        }
    }
}

/// Cause and remedy, in words that stay the same from attempt to attempt.
fn describe(failure: Option<&Error>) -> String {
    let Some(error) = failure else { return "it waits for the answers of other targets; see dmg system query".into() };
    match error.code() {
        Der::NOSPACE => {
            "the target is full; remove data or snapshots, or add space (dmg pool resize, dmg pool extend)".into()
        }
        Der::TIMEDOUT | Der::UNREACH | Der::OOG => {
            "another rank doesn't answer; start or exclude it (see dmg system query)".into()
        }
        Der::IO | Der::NVME_IO | Der::CSUM | Der::DF_INVAL => {
            "data can't be read or written; exclude the target that the engine's log names, or remove the object".into()
        }
        Der::BUSY | Der::INPROGRESS | Der::TX_BUSY => {
            format!("{}; if that lasts, start or exclude the ranks that are away", error.message())
        }
        code => format!("it fails with {code}; see the engine's log"),
    }
}
