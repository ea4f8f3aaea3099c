//! Rebuild on a target that is short of space. Reclaim and aggregation usually wait for the end of a rebuild, which would never come.
//!
//! So both run between attempts, when no object is being written by the rebuild.

use super::reclaim;
use crate::background::aggregation::is_tight;
use crate::background::during_rebuild::{self, Pulls};
use crate::shard::pool_shard::PoolShard;
use crate::xstream::state::Target;
use daos_common::pool_map::PoolMap;
use daos_common::{Der, Result};
use daos_wire::rebuild::TargetFullRequest;
use std::rc::Rc;
use uuid::Uuid;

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
        if self.tried_by == map.version {
            during_rebuild::aggregate(target, shard, if self.is_full { Pulls::Voided } else { Pulls::Kept }, &|| false)
                .await;
        }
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
}
