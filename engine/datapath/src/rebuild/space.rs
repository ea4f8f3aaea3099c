//! Rebuild on a target that is short of space. Reclaim and aggregation usually wait for the end of a rebuild, which would never come.
//!
//! So both run between attempts, when no object is being written by the rebuild. Aggregation may then drop a punch that hides nothing
//! yet. That is harmless: an unfinished object is discarded and pulled again, up to a later epoch, with the source's punches. Passes
//! that this target serves are void if it aggregates beyond their end, so it stays before those in use unless it is full.

use super::reclaim;
use crate::background::aggregation::{TIGHT_GAP, is_tight};
use crate::shard::epochs::Progress;
use crate::shard::pool_shard::PoolShard;
use crate::xstream::state::Target;
use daos_common::pool_map::PoolMap;
use daos_common::{Der, Epoch, Result};
use daos_wire::rebuild::TargetFullRequest;
use std::rc::Rc;
use std::time::Duration;
use uuid::Uuid;

/// Steps of aggregation before others get their turn.
const SLICE: usize = 4;
/// How long a pass counts as in use after its last request.
const IN_USE: Duration = Duration::from_secs(5);

/// Frees space for one target's rebuild.
#[derive(Default)]
pub(super) struct Relief {
    /// The last attempt has found no space.
    is_full: bool,
    /// The version of the map by which the last attempt was made, and that by which shards were reclaimed.
    tried_by: u32,
    reclaimed_by: u32,
}

impl Relief {
    /// Frees what can be freed before an attempt, if space is short. The attempt is made whether that succeeds or not.
    pub(super) async fn free_space(&mut self, target: &Rc<Target>, shard: &Rc<PoolShard>, map: &PoolMap) {
        if !self.is_full && !shard.store().is_ok_and(|store| is_tight(&store.vos.space())) {
            return;
        }
        let may_have_leftovers = self.is_full || shard.reclaimed_as_of.get() != map.moved_in;
        let is_read = shard.map.target(target.address()).is_some_and(|own| own.is_read());
        if may_have_leftovers && is_read && !map.leaving && self.reclaimed_by != map.version {
            match reclaim::drop_all(target, shard, map).await {
                Ok(()) => self.reclaimed_by = map.version,
                Err(error) => tracing::debug!("shards that have moved away are still here: {error}"),
            }
        }
        if self.tried_by != map.version {
            return;
        }
        for cont in shard.store().and_then(|store| store.vos.containers()).unwrap_or_default() {
            if let Err(error) = aggregate(target, shard, cont, self.bound(target, shard)).await {
                tracing::debug!("target {}: container {cont} is not aggregated: {error}", target.index);
            }
        }
    }

    /// How far to aggregate.
    fn bound(&self, target: &Target, shard: &PoolShard) -> Epoch {
        let passes = shard.passes.passes.borrow();
        let in_use = passes.values().filter(|pass| !self.is_full && target.runtime.now() < pass.used + IN_USE);
        in_use.map(|pass| pass.until).fold(target.clock.now().saturating_sub(TIGHT_GAP), Epoch::min)
    }

    /// Takes the outcome of an attempt. The pool service hears of a target that stays full: it can let an extension go first.
    pub(super) async fn note_outcome(&mut self, target: &Target, pool: Uuid, map: &PoolMap, outcome: &Result<()>) {
        let was_full = self.is_full;
        (self.is_full, self.tried_by) =
            (outcome.as_ref().is_err_and(|error| error.code() == Der::NOSPACE), map.version);
        let request = TargetFullRequest { pool, map_version: map.version };
        if was_full
            && self.is_full
            && let Err(error) = async { target.service.get()?.report_full(request).await }.await
        {
            tracing::debug!("pool {pool}: its service hasn't heard that target {} is full: {error}", target.index);
        }
    }

    /// Notes that an object has arrived, with versions that aggregation may have passed already.
    pub(super) fn note_rebuilt(shard: &PoolShard, cont: Uuid) {
        if shard.passes.aggregated_to.get() != 0 {
            shard.history(cont).forget_passes();
        }
    }
}

async fn aggregate(target: &Target, shard: &PoolShard, cont: Uuid, wanted: Epoch) -> Result<()> {
    let (Some(opened), history) = (shard.existing(cont)?, shard.history(cont)) else { return Ok(()) };
    history.note_written(opened.dtx.newest.get());
    if !history.is_due(wanted) {
        return Ok(());
    }
    shard.passes.aggregated_to.update(|before| before.max(wanted));
    history.learn(target.service.get()?.fetch_history(shard.pool, cont).await?);
    while history.allows_background() {
        let room = shard.store()?.admit(0).await?;
        opened.vos.set_lost_groups(shard.map.lost_groups(cont)?);
        let progress = history.aggregate(&opened.vos, wanted, SLICE)?;
        drop(room);
        if progress != Progress::More {
            break;
        }
        target.yield_turn().await;
    }
    // What is freed on the data tier can be used from then on.
    shard.store()?.settled().await
}
