//! Watermarks: a store that has changed gets a new stamp, which the pool service records once it is durable.
//!
//! A stamp is an epoch later than all that the store has had, written in a commit of its own. So a copy of the store whose newest epoch
//! is below the stamp was made before that commit.
//!
//! Cost: one commit without data for each report, and none while the store doesn't change.

use crate::shard::availability::Stamp;
use crate::shard::pool_shard::PoolShard;
use crate::xstream::state::Target;
use daos_common::Result;
use daos_vos::Wal;
use daos_wire::shards::Watermark;

/// The latest watermark that is durable.
pub(crate) fn durable(shard: &PoolShard) -> Option<Watermark> {
    let (store, state) = (shard.open_store()?, &shard.availability);
    let is_durable = |stamp: &Stamp| store.kept.as_ref().is_none_or(|kept| kept.log.durable() >= stamp.wal_records);
    if let Some(stamp) = state.stamp.get().filter(is_durable) {
        state.watermark.set(stamp.watermark);
    }
    Some(state.watermark.get())
}

/// Writes a new stamp, if the last one is durable and the store has changed since.
///
/// # Errors
/// `IO`; `AGAIN`: the WAL is full.
pub(crate) fn advance(target: &Target, shard: &PoolShard) -> Result<()> {
    let Some((store, last)) = shard.open_store().zip(durable(shard)) else { return Ok(()) };
    if shard.availability.stamp.get().is_some_and(|it| it.watermark != last || it.commits == store.vos.commits()) {
        return Ok(());
    }
    let now = target.clock.now();
    let stamp = now.max(store.vos.newest_epoch()?.saturating_add(1));
    assert!(stamp > last.stamp, "the stamps of a store increase");
    if store.vos.tracked_since()?.is_none() {
        store.vos.track_since(stamp)?;
    }
    store.vos.remember_epoch(stamp)?;
    // Prepared transactions are not known before the shard serves.
    // A rollback stamps all its changes with the epoch of its start, so a later watermark would hide those that are still to come.
    let can_vouch = shard.store().is_ok() && !shard.is_rolling_back();
    let whole_until = if can_vouch { shard.oldest_transaction().unwrap_or(now).min(now).saturating_sub(1) } else { 0 };
    shard.availability.stamp.set(Some(Stamp {
        watermark: Watermark { stamp, whole_until, ..last },
        commits: store.vos.commits(),
        wal_records: store.kept.as_ref().map_or(0, |kept| kept.log.appended()),
    }));
    Ok(())
}

/// Has the durable watermark cover all that is committed now.
///
/// # Errors
/// `IO`.
pub async fn flush(target: &Target, shard: &PoolShard) -> Result<()> {
    let store = shard.open_store().map_or_else(|| shard.store(), Ok)?;
    let _room = store.admit(0).await?;
    store.settled().await?;
    advance(target, shard)?;
    store.settled().await
}
