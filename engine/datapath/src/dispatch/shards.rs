//! Opening a pool shard, starting it with DTX recovery and its background tasks, and closing it.

use crate::background::upgrade;
use crate::background::{gc, prefill, scrub, trim};
use crate::dtx::recovery;
use crate::runtime::blocking::offload;
use crate::runtime::log_scope::LogScope;
use crate::shard::availability::Stage;
use crate::shard::pool_shard::PoolShard;
use crate::telemetry::pools::Traffic;
use crate::xstream::state::{STOP_TIMEOUT, Target};
use daos_common::{Der, Epoch, Error, Result};
use daos_vos::{PoolConfig, TierBytes};
use daos_wire::shards::Watermark;
use std::path::{Path, PathBuf};
use std::rc::{Rc, Weak};
use std::time::{Duration, Instant};
use uuid::Uuid;

/// Opens a pool shard, unless it is there already. A new one serves at once, any other when the pool service allows it
/// ([`crate::dispatch::supervision`]).
///
/// # Errors
/// Why it cannot be opened; only this pool shard is out of service then.
pub async fn open_shard(target: &Rc<Target>, pool: Uuid, path: PathBuf, blob_bytes: u64) -> Result<()> {
    if target.shards.get(pool).is_err() {
        let stage = Stage::Failed(Der::IO.err("the store is being opened"));
        target.shards.insert(Rc::new(PoolShard::closed(pool, traffic(target, pool), stage, Weak::new())));
    }
    let closed = target.shards.get(pool)?;
    let _alone = closed.availability.reopening.lock().await;
    match closed.availability.stage() {
        _ if !target.shards.holds(&closed) => Ok(()),
        Stage::Failed(_) => open_in_place_of(target, &closed, &path, blob_bytes).await,
        Stage::Lost(error) => Err(error),
        _ => Ok(()),
    }
}

/// Replaces the store of a closed pool shard by an empty one. The pool service has recorded that the old one is lost.
///
/// # Errors
/// `BUSY`: requests still use the old one; what creating and opening a store says.
pub async fn renew_shard(target: &Rc<Target>, config: PoolConfig) -> Result<()> {
    let closed = target.shards.get(config.pool)?;
    let _alone = closed.availability.reopening.lock().await;
    if closed.open_store().is_some() || !target.shards.holds(&closed) {
        return Ok(());
    }
    await_closing(target, &closed).await?;
    let path = config.path.clone();
    let remove = move || match std::fs::remove_file(&path) {
        Err(error) if error.kind() != std::io::ErrorKind::NotFound => Err(Error::from(error).at(path.display())),
        _ => Ok(()),
    };
    offload(&target.runtime, remove).await?;
    target.clock.forget_refused();
    target.media.create_store(config.clone()).await?;
    tracing::warn!("target {}: pool {} has a new, empty store", target.index, config.pool);
    closed.availability.backoff.take();
    open_in_place_of(target, &closed, &config.path, config.blob_bytes).await
}

/// Closes the store of a serving pool shard without a change of the pool map, as a quick restart would. [`resume_shard`] has to follow,
/// also after an error.
///
/// # Errors
/// It doesn't serve; `BUSY`: requests on it don't end.
pub async fn pause_shard(target: &Rc<Target>, pool: Uuid) -> Result<()> {
    let shard = target.shards.get(pool)?;
    shard.store()?;
    shard.fail(&Der::IO.err("its store is closed for a moment"));
    let closed =
        replace(target, &shard, PoolShard::closed(pool, traffic(target, pool), Stage::Paused, Rc::downgrade(&shard)));
    drop(shard);
    await_closing(target, &closed).await
}

/// Opens a pool shard if it is paused, and has its store grow to the sizes in `growth`.
///
/// # Errors
/// It could not grow, and is opened as it is; as [`open_shard`].
pub async fn resume_shard(
    target: &Rc<Target>,
    pool: Uuid,
    path: PathBuf,
    blob_bytes: u64,
    growth: Option<TierBytes>,
) -> Result<()> {
    let closed = target.shards.get(pool)?;
    let _alone = closed.availability.reopening.lock().await;
    let is_paused = || matches!(closed.availability.stage(), Stage::Paused);
    if !is_paused() {
        return Ok(());
    }
    let grow = async {
        await_closing(target, &closed).await?;
        open_store(target, pool, &path, blob_bytes, growth).await
    };
    match grow.await {
        Ok(_) if !target.shards.holds(&closed) => Ok(()),
        Ok(shard) => {
            shard.leases.note_restart(target.runtime.now());
            replace(target, &closed, shard);
            Ok(())
        }
        Err(error) => {
            if let Err(error) = open_in_place_of(target, &closed, &path, blob_bytes).await
                && is_paused()
            {
                closed.availability.enter(Stage::Failed(error));
            }
            Err(error)
        }
    }
}

/// Waits until the store that a closed shard had is let go. A late write of it would damage the next one.
async fn await_closing(target: &Target, closed: &PoolShard) -> Result<()> {
    await_release(target, closed.pool, &closed.predecessor).await?;
    let deadline = target.runtime.now() + STOP_TIMEOUT;
    while target.media.is_in_use(closed.pool) {
        if target.runtime.now() > deadline {
            return Err(Der::BUSY.err(format!("target {}: requests to its devices do not end", target.index)));
        }
        target.runtime.sleep(Duration::from_millis(1)).await;
    }
    Ok(())
}

fn traffic(target: &Target, pool: Uuid) -> Traffic {
    Traffic::new(&target.pool_metrics, pool, target.index)
}

async fn open_in_place_of(target: &Rc<Target>, closed: &Rc<PoolShard>, path: &Path, blob_bytes: u64) -> Result<()> {
    let (pool, state) = (closed.pool, &closed.availability);
    await_closing(target, closed).await?;
    let is_new = target.media.take_created(pool);
    let error = match LogScope::task("open", pool).over(open_store(target, pool, path, blob_bytes, None)).await {
        Ok(_) if !target.shards.holds(closed) => return Ok(()),
        Ok(shard) => {
            if !is_new {
                shard.leases.note_restart(target.runtime.now());
            }
            let shard = replace(target, closed, shard);
            return if is_new { start(target, &shard) } else { Ok(()) };
        }
        Err(error) if target.media.has_wal => error,
        Err(error) => error.at(path.display()),
    };
    let (stage, error) = match target.media.fault().filter(|_| target.media.has_wal || blob_bytes > 0) {
        Some(fault) => (Stage::Failed(fault.error.clone()), fault.error),
        None if matches!(error.code(), Der::DF_INVAL | Der::NONEXIST) => (Stage::Lost(error.clone()), error),
        None => (Stage::Failed(error.clone()), error),
    };
    tracing::error!("target {}: pool {pool} is out of service: {error}", target.index);
    state.enter(stage);
    state.backoff.set(state.backoff.get().next(target.runtime.now()));
    Err(error)
}

async fn open_store(
    target: &Target,
    pool: Uuid,
    path: &Path,
    blob_bytes: u64,
    growth: Option<TierBytes>,
) -> Result<PoolShard> {
    let store = target.media.open_store(pool, path, blob_bytes, growth).await?;
    let stamp = store.vos.newest_epoch()?;
    admit_epoch(target, stamp)?;
    let traffic = traffic(target, pool);
    traffic.set_space(&store.vos.space());
    let shard = PoolShard::open(pool, traffic, store);
    shard.availability.watermark.set(Watermark { opened: Uuid::new_v4().as_u64_pair().0, stamp, whole_until: 0 });
    Ok(shard)
}

/// Has the clock pass a store's newest epoch, or new versions would hide behind stored ones.
///
/// # Errors
/// `HLC_SYNC`: it is too far ahead; `DF_INVAL`.
pub(super) fn admit_epoch(target: &Target, newest: Epoch) -> Result<()> {
    target.clock.admit_stored(newest).map_err(|error| match error.code() {
        Der::HLC_SYNC => {
            Der::HLC_SYNC.err(format!("{}; or `dmg pool reintegrate` drops the store and rebuilds it", error.message()))
        }
        _ => error,
    })
}

/// Puts a shard into the place of another, with that one's pool map.
fn replace(target: &Rc<Target>, old: &Rc<PoolShard>, new: PoolShard) -> Rc<PoolShard> {
    assert!(target.shards.holds(old), "pool {} has one shard on a target", old.pool);
    let new = Rc::new(new);
    new.availability.backoff.set(old.availability.backoff.get());
    if let Some(map) = old.map.published() {
        // The clock has passed this map before.
        let _ = target.learn_map(&new, map);
    }
    target.shards.insert(new.clone());
    new
}

/// Lets an open shard serve, and go on with what an earlier run did not get to finish.
///
/// # Errors
/// `DF_INVAL`: its DTX table is damaged; it is closed then.
pub(super) fn start(target: &Rc<Target>, shard: &Rc<PoolShard>) -> Result<()> {
    shard.availability.enter(Stage::Serving);
    shard.availability.stamp.take();
    recovery::recover(target, shard).inspect_err(|error| fail(target, shard, Stage::Lost, error.clone()))?;
    gc::reclaim_in_background(shard, &target.runtime);
    scrub::run_in_background(target, shard);
    crate::repair::worker::run_in_background(target, shard);
    upgrade::resume(target, shard);
    trim::run_in_background(target, shard);
    prefill::run_in_background(target, shard);
    if shard.map.get().is_some() {
        (target.on_new_map)(target, shard);
    }
    Ok(())
}

/// Takes an open shard out of service. Its store is closed when the requests on it have failed.
pub(super) fn fail(target: &Rc<Target>, shard: &Rc<PoolShard>, stage: fn(Error) -> Stage, error: Error) {
    tracing::error!("target {}: pool {} is out of service: {error}", target.index, shard.pool);
    shard.fail(&error);
    shard.availability.backoff.set(shard.availability.backoff.get().next(target.runtime.now()));
    let closed = PoolShard::closed(shard.pool, traffic(target, shard.pool), stage(error), Rc::downgrade(shard));
    replace(target, shard, closed);
}

/// Closes a pool shard, when requests on it are done.
///
/// # Errors
/// `BUSY`: requests on it go on for too long.
pub async fn close_shard(target: &Rc<Target>, pool: Uuid) -> Result<()> {
    let Some(shard) = target.shards.remove(pool) else { return Ok(()) };
    shard.revoke_all();
    let (own, predecessor) = (Rc::downgrade(&shard), shard.predecessor.clone());
    drop(shard);
    await_release(target, pool, &own).await?;
    target.clock.forget_refused();
    await_release(target, pool, &predecessor).await
}

/// Waits until nothing uses a shard that has left the target's table, and its memory is free.
async fn await_release(target: &Target, pool: Uuid, shard: &Weak<PoolShard>) -> Result<()> {
    let deadline = Instant::now() + STOP_TIMEOUT;
    let mut hung_up = Vec::new();
    while shard.strong_count() > 0 {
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
    target.media.unmap_closed().await;
    Ok(())
}
