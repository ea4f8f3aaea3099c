//! [`MapService`]: the leader's volatile state for changing the pool map.

use super::leases::Leases;
use crate::pool_db::db::PoolDb;
use crate::pool_db::extras::Vacated;
use daos_common::Rank;
use daos_common::health::Width;
use daos_common::pool_map::{ComponentState, PoolMap, Target, Wanted};
use daos_datapath::runtime::variables;
use daos_wire::rebuild::TargetRebuild;
use daos_wire::shards::{Condition, Watermark};
use futures_channel::oneshot;
use std::cell::RefCell;
use std::cell::RefMut;
use std::collections::{BTreeMap, BTreeSet};
use std::rc::Rc;
use std::time::{Duration, Instant};
use uuid::Uuid;

/// How long a rank may be missing from the system before it counts as dead, if it has not been there since this engine started:
/// others may still be on their way.
pub(crate) const ABSENCE: Duration = Duration::from_secs(60);
pub(crate) const REBUILD_DELAY_MAX_S: u64 = 86_400;
/// Seconds that a dead rank is waited for before its shards are rebuilt, unless `DAOS_REBUILD_DELAY` says otherwise. If restarts took
/// longer, all that it has would be moved twice.
pub(crate) const REBUILD_DELAY_S: u64 = 30;

/// Changes a pool's map, and drives the rebuilds that follow.
pub struct MapService {
    pub(crate) db: Rc<PoolDb>,
    /// What targets have reported of the rebuild.
    pub(crate) reports: RefCell<BTreeMap<u32, Report>>,
    /// What the leader has seen of the ranks that are away.
    pub(crate) absent: RefCell<Absent>,
    /// Dropped when the map changes, which wakes the task that watches the ranks.
    pub(crate) map_waits: RefCell<Option<oneshot::Sender<()>>>,
    /// See [`MapService::shards`].
    pub(crate) shards: RefCell<ReportedShards>,
}

impl MapService {
    /// What ranks have reported of their shards since this replica leads.
    pub(super) fn shards(&self) -> RefMut<'_, ReportedShards> {
        let (mut shards, tenure) = (self.shards.borrow_mut(), self.db.replica.tenure());
        if shards.tenure != tenure {
            *shards = ReportedShards { tenure, ..ReportedShards::default() };
        }
        shards
    }
}

/// Reports of pool shards, by the target's number in the map.
#[derive(Default)]
pub(crate) struct ReportedShards {
    tenure: u64,
    /// Watermarks that are later than the stored ones.
    pub(super) unsaved: BTreeMap<u32, Watermark>,
    pub(super) problems: BTreeMap<u32, Problem>,
}

/// What is wrong with a pool shard.
pub(super) struct Problem {
    pub(super) condition: Condition,
    pub(super) text: String,
    /// The pool map has the target, and its engine doesn't.
    pub(super) is_nonexistent: bool,
}

impl Problem {
    /// Whether its store went back in time, which is the only problem that an unverified one can have.
    pub(super) fn is_rollback(&self) -> bool {
        self.condition == Condition::Unverified
    }

    /// Whether requests to it fail.
    pub(super) fn is_failure(&self) -> bool {
        !matches!(self.condition, Condition::Serving | Condition::Failing)
    }
}

/// What the leader has seen of ranks that aren't in service.
#[derive(Default)]
pub(crate) struct Absent {
    /// Since when they are not in the system.
    pub(crate) missing: BTreeMap<Rank, Instant>,
    /// Since when they have targets that are `Down`.
    down: BTreeMap<Rank, Instant>,
    /// Those that have been so for [`REBUILD_DELAY_S`].
    overdue: BTreeSet<Rank>,
    /// Those that are back with nothing of the pool. They wait for an administrator's reintegration.
    pub(super) bare: BTreeSet<Rank>,
    /// When the last target was excluded by an administrator.
    pub(crate) excluded_at: Option<Instant>,
    /// Whether `self_heal` forbade rebuilds at the last look.
    pub(super) is_rebuild_off: bool,
    /// The version of the map that has last postponed their rebuild, because targets were full.
    pub(super) postponed_at: u32,
    /// When a target has last said that it is full.
    pub(super) full_at: Option<Instant>,
    /// Since when a planned move and a rebuild together have made no progress.
    pub(super) stalled_since: Option<Instant>,
    pub(super) postponed: Postponed,
    /// The version of the map by which all targets that are read have last told the widths of their groups.
    pub(super) vacated_at: u32,
    pub(super) widths: Vec<Width>,
    /// Rounds in which they were asked since a failure, and didn't all know.
    pub(super) vacated_rounds: u32,
    /// The retired targets at the last verdict on them, and the rounds without one on others.
    pub(super) examined: Vacated,
    pub(super) unexamined_rounds: u32,
    /// Leases of ranks that miss others.
    pub(super) leases: Leases,
}

impl Absent {
    /// Whether a target that has failed is no longer expected back at once.
    pub(super) fn is_lasting(&self, target: &Target) -> bool {
        !target.awaits_rebuild() || target.wanted == Wanted::Excluded || self.overdue.contains(&target.rank)
    }

    pub(crate) fn note_down(&mut self, map: &PoolMap, now: Instant) {
        let is_down = |target: &&Target| target.state == ComponentState::Down;
        let down: BTreeSet<Rank> = map.targets.iter().filter(is_down).map(|target| target.rank).collect();
        self.down = down.into_iter().map(|rank| (rank, self.down.get(&rank).copied().unwrap_or(now))).collect();
        let delay_s = || setting("DAOS_REBUILD_DELAY", REBUILD_DELAY_S, REBUILD_DELAY_MAX_S);
        let is_overdue = |(_, since): &(&Rank, &Instant)| now.duration_since(**since).as_secs() >= delay_s();
        self.overdue = self.down.iter().filter(is_overdue).map(|(rank, _)| *rank).collect();
    }
}

/// The planned moves that wait for a rebuild.
#[derive(Clone, Copy, PartialEq, Eq, Default)]
pub(super) enum Postponed {
    #[default]
    None,
    /// Targets are full, so the rebuild may need those that are being added.
    AllButGrowth,
    All,
}

/// What a target has reported.
pub(crate) struct Report {
    pub(crate) fill: TargetRebuild,
    /// Once it has all that it is to have: the containers that it has left out.
    pub(crate) done: Option<Vec<Uuid>>,
}

/// A number of the engine's environment.
pub(crate) fn setting(name: &str, default: u64, most: u64) -> u64 {
    let found = variables::number(name, most).inspect_err(|error| tracing::warn!("{error}; {default} is taken"));
    found.ok().flatten().unwrap_or(default)
}
