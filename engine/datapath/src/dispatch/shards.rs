//! Opening a pool shard, with DTX recovery and its background tasks, and closing it.

use crate::background::{gc, scrub, trim};
use crate::dtx::recovery;
use crate::runtime::clock;
use crate::shard::pool_shard::PoolShard;
use crate::telemetry::pools::Traffic;
use crate::xstream::state::{STOP_TIMEOUT, Target};
use daos_common::{Der, Error, Result};
use std::path::{Path, PathBuf};
use std::rc::Rc;
use std::time::{Duration, Instant};
use uuid::Uuid;

/// Opens a pool shard; one that cannot be opened stands for why. Opening one again is no error.
///
/// # Errors
/// Why it cannot be opened; only this pool shard is out of service then.
pub async fn open_shard(target: &Rc<Target>, pool: Uuid, path: PathBuf, blob_bytes: u64) -> Result<()> {
    if target.shards.get(pool).is_ok_and(|shard| shard.store().is_ok()) {
        return Ok(());
    }
    let opened = recovered_shard(target, pool, &path, blob_bytes).await.map_err(|error| error.at(path.display()));
    let outcome = opened.as_ref().map(|_| ()).map_err(Error::clone);
    if let Err(error) = &outcome {
        tracing::error!("target {}: pool {pool} is out of service: {error}", target.index);
    }
    let shard = opened.unwrap_or_else(|error| {
        Rc::new(PoolShard::new(pool, Traffic::new(&target.pool_metrics, pool, target.index), Err(error)))
    });
    target.shards.insert(shard);
    outcome
}

/// A pool shard that goes on with what an earlier run did not get to finish.
async fn recovered_shard(target: &Rc<Target>, pool: Uuid, path: &Path, blob_bytes: u64) -> Result<Rc<PoolShard>> {
    let store = target.media.open_store(pool, path, blob_bytes).await?;
    // Before anything is written: what a wall clock that was set back would say hides behind stored versions.
    clock::start_after(&target.clock, store.vos.newest_epoch()?, path.display())?;
    let shard = Rc::new(PoolShard::new(pool, Traffic::new(&target.pool_metrics, pool, target.index), Ok(store)));
    recovery::recover(target, &shard)?;
    gc::reclaim_in_background(&shard, &target.runtime);
    scrub::run_in_background(target, &shard);
    crate::repair::worker::run_in_background(target, &shard);
    trim::run_in_background(target, &shard);
    Ok(shard)
}

/// Closes a pool shard, when requests on it are done.
///
/// # Errors
/// `BUSY`: requests on it go on for too long.
pub async fn close_shard(target: &Rc<Target>, pool: Uuid) -> Result<()> {
    let Some(shard) = target.shards.remove(pool) else { return Ok(()) };
    shard.revoke_all();
    let deadline = Instant::now() + STOP_TIMEOUT;
    let mut hung_up = Vec::new();
    while Rc::strong_count(&shard) > 1 {
        // A client that doesn't poll would keep the pool. It sends its requests again when it does.
        for peer in target.budget.stalled(STOP_TIMEOUT / 2) {
            if !hung_up.contains(&peer.id()) {
                hung_up.push(peer.id());
                target.runtime.endpoint().hang_up(&peer);
            }
        }
        if Instant::now() > deadline {
            return Err(Der::BUSY.err(format!("target {}: requests on pool {pool} do not end", target.index)));
        }
        target.runtime.sleep(Duration::from_millis(1)).await;
    }
    Ok(())
}
