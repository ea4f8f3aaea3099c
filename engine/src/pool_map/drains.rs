//! When drains begin, end and wait.
//!
//! All moves of a pool end together, so a drain that is stuck would hold up the rebuild of a failed target. It is postponed until that
//! has ended. A new leader doesn't know of that, begins it again, and hears of the stall again.

use super::state::MapService;
use daos_common::pool_map::{ComponentState, PoolMap, Spared, Target, Wanted};
use daos_wire::shards::Condition;
use std::time::{Duration, Instant};

/// Time without progress after which a drain gives way.
const STALL_MAX: Duration = Duration::from_secs(20);

impl MapService {
    /// Targets that begin, or cease, to give their shards away.
    pub(super) fn drain_changes(&self, map: &PoolMap, now: Instant) -> Vec<(u32, ComponentState)> {
        let waits = self.postpones_drains(map, now);
        let next = |target: &Target| match (target.state, target.wanted) {
            (ComponentState::UpIn, Wanted::Drained) if !waits => Some((target.id, ComponentState::Drain)),
            (ComponentState::Drain, Wanted::Drained) if waits => Some((target.id, ComponentState::UpIn)),
            (ComponentState::Drain, Wanted::In) => Some((target.id, ComponentState::UpIn)),
            _ => None,
        };
        map.targets.iter().filter_map(next).collect()
    }

    fn postpones_drains(&self, map: &PoolMap, now: Instant) -> bool {
        let is_restored = |it: &Target| {
            (it.state.failed() && it.is_moving()) || (it.state == ComponentState::Up && !it.spared.is_all())
        };
        let restores_redundancy =
            map.targets.iter().any(is_restored) || self.db.state.borrow().losses.recovering(map).next().is_some();
        let present = Vec::from_iter(map.targets.iter().filter(|it| it.state.takes_part()).map(|it| it.id));
        let is_stalled = !self.with_problem(&present, |problem| problem.condition == Condition::Serving).is_empty();
        let drains = map.targets.iter().any(|it| it.state == ComponentState::Drain && it.spared == Spared::None);

        let stalled_since = &mut self.absent.borrow_mut().drain_stalled_since;
        let is_overdue = restores_redundancy && stalled_since.is_some_and(|since| now - since >= STALL_MAX);
        if !is_overdue {
            *stalled_since =
                (drains && is_stalled && restores_redundancy && !map.stopped).then(|| stalled_since.unwrap_or(now));
        } else if drains {
            tracing::warn!(
                "pool {}: there is no progress; the rebuild goes first, and the drain follows",
                self.db.pool
            );
        }
        is_overdue
    }
}
