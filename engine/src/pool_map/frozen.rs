//! Frozen groups as the pool service sees them (`daos_common::health`).
//!
//! It has no list of them. It knows the outages, each container's `rd_fac`, and the widths of the groups that the targets report
//! ([`super::vacated`]), so its answers are upper bounds.

use super::state::MapService;
use super::unclean::Status;
use crate::pool_db::records::Container;
use crate::pool_db::state::State;
use daos_common::Result;
use daos_common::health::Width;
use daos_common::pool_map::PoolMap;
use std::collections::HashMap;
use uuid::Uuid;

impl MapService {
    /// Whether a container may have frozen groups that aren't being recovered.
    pub(super) fn may_have_frozen_groups(&self, map: &PoolMap, uuid: Uuid, cont: &Container) -> bool {
        let losses = &self.db.state.borrow().losses;
        losses.affects(uuid) && losses.may_freeze(map, uuid, &self.widths_in(cont))
    }

    /// Whether a container that is within its `rd_fac` may have frozen groups. That isn't plain from its status, as it is for an unclean one.
    pub(super) fn has_frozen_within_factor(&self, map: &PoolMap) -> bool {
        let state = self.db.state.borrow();
        if state.losses.is_empty() {
            return false;
        }
        let unclean = self.unclean_now();
        let within = affected(&state).filter(|(uuid, cont)| cont.factor() > 0 && !unclean.contains(uuid));
        one_of_each_kind(&state, within).any(|(uuid, cont)| self.may_have_frozen_groups(map, uuid, cont))
    }

    /// Whether some targets may have the newest shards of a frozen group. The map no longer tells once they have been given spares.
    ///
    /// It counts every class that fits the pool, as a loss record does: no target may have seen a group whose shards are all away.
    ///
    /// # Errors
    /// As [`daos_common::health::Losses::may_lose_data`].
    pub(super) fn frozen_groups_need(&self, map: &PoolMap, ids: &[u32]) -> Result<bool> {
        let state = self.db.state.borrow();
        let mut losses = state.losses.clone();
        losses.wipe(ids);
        for (uuid, cont) in one_of_each_kind(&state, affected(&state)) {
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

/// The containers with outages.
fn affected(state: &State) -> impl Iterator<Item = (Uuid, &Container)> {
    state.losses.affected().filter_map(|uuid| Some((uuid, state.live_cont(uuid)?)))
}

/// Only one of the containers for which all answers here are the same.
fn one_of_each_kind<'a>(
    state: &'a State,
    conts: impl Iterator<Item = (Uuid, &'a Container)>,
) -> impl Iterator<Item = (Uuid, &'a Container)> {
    let mut seen: HashMap<_, Vec<Uuid>> = HashMap::new();
    conts.filter(move |(uuid, cont)| {
        let known = seen.entry((cont.factor(), Status::of(cont).exposure(cont))).or_default();
        let is_new = !known.iter().any(|other| state.losses.are_alike(*uuid, *other));
        known.extend(is_new.then_some(*uuid));
        is_new
    })
}
