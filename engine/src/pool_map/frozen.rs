//! Frozen groups as the pool service sees them (`daos_common::health`).
//!
//! It has no list of them. It knows the outages, each container's `rd_fac`, and the widths of the groups that the targets report
//! ([`super::vacated`]), so its answers are upper bounds.

use super::state::MapService;
use super::unclean::Status;
use crate::pool_db::records::Container;
use daos_common::Result;
use daos_common::health::Width;
use daos_common::pool_map::PoolMap;
use uuid::Uuid;

impl MapService {
    /// Whether a container may have frozen groups that aren't being recovered.
    pub(super) fn may_have_frozen_groups(&self, map: &PoolMap, uuid: Uuid, cont: &Container) -> bool {
        let losses = &self.db.state.borrow().losses;
        losses.affects(uuid) && losses.may_freeze(map, uuid, &self.widths_in(cont))
    }

    /// Whether any container may have frozen groups.
    pub(super) fn pool_may_have_frozen_groups(&self, map: &PoolMap) -> bool {
        let state = self.db.state.borrow();
        !state.losses.is_empty()
            && state.cont_kinds().any(|(_, cont)| state.losses.may_freeze_any(map, &self.widths_in(cont)))
    }

    /// Whether some targets may have the newest shards of a frozen group. The map no longer tells once they have been given spares.
    ///
    /// # Errors
    /// As [`daos_common::health::Losses::may_lose_data`].
    pub(super) fn frozen_groups_need(&self, map: &PoolMap, ids: &[u32]) -> Result<bool> {
        let state = self.db.state.borrow();
        if state.losses.is_empty() {
            return Ok(false);
        }
        let mut losses = state.losses.clone();
        losses.wipe(ids);
        for (uuid, cont) in state.live_conts() {
            losses.accept(map, uuid);
            if losses.may_lose_data(map, uuid, Status::of(cont).exposure(cont))? {
                return Ok(true);
            }
        }
        Ok(false)
    }

    /// The narrowest redundant groups that a container allows, and those of the pool that it may have.
    fn widths_in(&self, cont: &Container) -> Vec<Width> {
        let level = cont.spread().level;
        let narrowest = Width { level, shards: cont.factor().max(1) + 1, needed: 1 };
        let is_allowed = |it: &Width| it.level == level && it.shards >= it.needed.saturating_add(cont.tolerated());
        self.absent.borrow().widths.iter().copied().filter(is_allowed).chain([narrowest]).collect()
    }
}
