//! When planned moves wait: drains, extensions, the return of drained targets, and the change to balanced placement.
//!
//! They drop their sources, so they never give up a sector that can't be read. All moves of a pool end together, so one that is stuck
//! would hold up the rebuild of a failed target. It is postponed until that has ended. A new leader doesn't know of that, begins it again,
//! and hears of the stall again.

use super::state::{MapService, Postponed};
use daos_common::pool_map::{Balancing, ComponentState, PoolMap, Spared, Target, Wanted};
use daos_common::{Epoch, Result};
use daos_wire::shards::Condition;
use std::time::{Duration, Instant};

/// Time without progress after which planned moves give way.
const STALL_MAX: Duration = Duration::from_secs(20);
/// How long a report of a full target counts. It is repeated with each attempt.
const FULL_FOR: Duration = Duration::from_secs(120);

impl MapService {
    /// Decides which planned moves wait.
    pub(super) fn note_stall(&self, map: &PoolMap, now: Instant) {
        let is_restored = |it: &Target| {
            (it.state.failed() && it.is_moving()) || (it.state == ComponentState::Up && !it.spared.is_all())
        };
        let restores_redundancy =
            map.targets.iter().any(is_restored) || self.db.state.borrow().losses.recovering(map).next().is_some();
        let present = Vec::from_iter(map.targets.iter().filter(|it| it.state.takes_part()).map(|it| it.id));
        let is_stalled = !self.with_problem(&present, |problem| problem.condition == Condition::Serving).is_empty();
        let drains = map.targets.iter().any(|it| it.state == ComponentState::Drain && it.spared == Spared::None);
        let has_planned_move = drains || self.db.state.borrow().losses.has_optional_move(map);
        let is_held_up = has_planned_move && is_stalled && restores_redundancy && !map.stopped;

        let mut absent = self.absent.borrow_mut();
        if !restores_redundancy || absent.stalled_since.is_none_or(|since| now - since < STALL_MAX) {
            absent.stalled_since = is_held_up.then(|| absent.stalled_since.unwrap_or(now));
            absent.postponed = Postponed::None;
            return;
        }
        if absent.postponed == Postponed::None {
            tracing::warn!(
                "pool {}: there is no progress; the rebuild goes first, and planned moves follow",
                self.db.pool
            );
        }
        let is_full = absent.full_at.is_some_and(|at| now - at < FULL_FOR);
        absent.postponed = if is_full { Postponed::AllButGrowth } else { Postponed::All };
    }

    /// Whether a target stays out although it could serve.
    pub(super) fn keeps_out(&self, postponed: Postponed, target: &Target) -> bool {
        postponed == Postponed::All && self.db.state.borrow().losses.can_do_without(target)
    }

    /// Begins and cancels drains, and takes back the moves that are postponed.
    ///
    /// # Errors
    /// As [`PoolMap::change`].
    pub(super) fn plan_moves(&self, map: &mut PoolMap, now: Epoch) -> Result<()> {
        let postponed = self.absent.borrow().postponed;
        let waits = postponed != Postponed::None;
        let next = |target: &Target| match (target.state, target.wanted) {
            (ComponentState::UpIn, Wanted::Drained) if !waits => Some((target.id, ComponentState::Drain)),
            (ComponentState::Drain, Wanted::Drained) if waits => Some((target.id, ComponentState::UpIn)),
            (ComponentState::Drain, Wanted::In) => Some((target.id, ComponentState::UpIn)),
            _ => None,
        };
        map.change(&Vec::from_iter(map.targets.iter().filter_map(next)))?;

        // Nothing is read from them yet, so they go as if they had failed.
        let added = map.targets.iter().filter(|it| it.state == ComponentState::Up && self.keeps_out(postponed, it));
        let added = Vec::from_iter(added.map(|it| it.id));
        self.lose(map, &added, now)?;

        // The pool's upgrade begins it again.
        if waits && map.balancing == Balancing::Rebuilding {
            map.next_version()?;
            map.balancing = Balancing::Off;
            map.moving_since = map.version;
        }
        Ok(())
    }
}
