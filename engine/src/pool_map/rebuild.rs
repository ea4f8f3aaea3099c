//! The pool service's part of a rebuild: it tells targets which containers there are, collects their reports, and takes the next step
//! of the map when all have reported. Reintegration, drain, extension and the recovery of frozen groups work the same way.
//!
//! A step after which some group might be read from empty or stale shards first waits for the ranks that may be back at once. Then it
//! is taken anyway, and freezes such groups (`daos_common::health`): all others must not wait for ranks that stay away.

use super::state::Report;
use super::unclean::Status;
use crate::membership::cluster::Cluster;
use crate::pool_db::extras::{Extra, FailedDrain, FailedDrains};
use crate::pool_db::records::Container;
use crate::pool_map::state::MapService;
use daos_common::checksum::Scheme;
use daos_common::health::{Losses, Scope};
use daos_common::pool_map::{ComponentState, DomainKind, PoolMap, Spared, Target, Wanted};
use daos_common::props::{POOL_VERSION, UpgradeStatus, co, number, po};
use daos_common::{Der, Rank, Result};
use daos_failpoints::planted;
use daos_failpoints::planted::Bug;
use daos_wire::pool::{RebuildState, RebuildStatus};
use daos_wire::rebuild::{RebuildCont, RebuildPlanReply, RebuildPlanRequest, TargetRebuild, TargetRebuiltRequest};
use std::collections::{BTreeSet, HashMap, HashSet};
use std::rc::Rc;
use uuid::Uuid;

/// A container's redundancy level, and the failures that all its objects survive.
type ContKind = (DomainKind, u32);

fn kind_of(cont: &Container) -> ContKind {
    (cont.spread().level, cont.tolerated())
}

fn is_rebuilding(map: &PoolMap, losses: &Losses) -> bool {
    map.is_filling() || losses.recovering(map).next().is_some()
}

impl MapService {
    /// The containers to be rebuilt. With `fill`, a target begins anew: what it has reported before is void.
    ///
    /// # Errors
    /// `STALE`: that rebuild is over, or is to wait; `INPROGRESS`: a container is being rolled back, and others still have what goes;
    /// `NONEXIST`.
    pub(crate) fn rebuild_plan(&self, request: &RebuildPlanRequest) -> Result<RebuildPlanReply> {
        let state = self.db.state.borrow();
        if let Some(cont) = state.index.rolling_back.first() {
            return Err(Der::INPROGRESS.err(format!("container {cont} is being rolled back")));
        }
        let mut destroyed = Vec::new();
        if let Some(fill) = request.fill {
            let map = self.db.map();
            let known = self.check_rebuild(&map, fill)?;
            let all_rebuild = map.is_moving() || state.losses.recovering(&map).next().is_some();
            if known.state != ComponentState::Up && !all_rebuild {
                let TargetRebuild { rank, target, .. } = fill;
                return Err(Der::STALE.err(format!("target {target} of rank {rank} has all it is to have")));
            }
            self.reports.borrow_mut().insert(known.id, Report { fill, done: None });
            if request.with_destroyed && known.state == ComponentState::Up {
                destroyed = state.destroyed_conts();
            }
        }
        let containers = state.live_conts().map(|(uuid, cont)| RebuildCont {
            cont: uuid,
            spread: cont.spread(),
            scheme: Scheme::of_container(&cont.props),
            cell: number(&cont.props, co::EC_CELL_SZ),
        });
        let props = self.db.props();
        let is_newest = number(&props, po::GLOBAL_VERSION) >= POOL_VERSION;
        let is_upgrading = !is_newest && number(&props, po::UPGRADE_STATUS) != UpgradeStatus::NotStarted as u64;
        let is_upgraded = is_newest || is_upgrading;
        Ok(RebuildPlanReply { containers: containers.collect(), destroyed, is_upgraded, is_upgrading })
    }

    /// The target of a report that still counts.
    ///
    /// # Errors
    /// `STALE`: it doesn't, or not now; `NONEXIST`.
    fn check_rebuild<'a>(&self, map: &'a PoolMap, fill: TargetRebuild) -> Result<&'a Target> {
        let TargetRebuild { rank, target, lost_in, moving_since, began } = fill;
        let known = map.find_target(rank, target)?;
        let is_later = |other: &Report| other.fill.moving_since == moving_since && other.fill.began > began;
        if map.stopped {
            return Err(Der::STALE.err("the rebuild was stopped"));
        }
        let is_over = self.reports.borrow().get(&known.id).is_some_and(is_later);
        if is_over || !known.state.takes_part() || known.out_version != lost_in || moving_since != map.moving_since {
            return Err(Der::STALE.err(format!("target {target} of rank {rank} was rebuilt by an older map")));
        }
        Ok(known)
    }

    /// Takes note that a target has all it missed, and all that it is to have. When all have, the map takes its next step.
    ///
    /// # Errors
    /// `STALE`: it was lost again, there is more to be had since, or it has begun anew; `BUSY`: one that was lost later may have more,
    /// and may be back at once; `NONEXIST`; `NOSPACE`.
    pub(crate) async fn target_rebuilt(&self, cluster: &Rc<Cluster>, request: TargetRebuiltRequest) -> Result<()> {
        let TargetRebuiltRequest { fill, stranded, skipped, .. } = request;
        let map = self.db.map();
        let known = self.check_rebuild(&map, fill)?.clone();
        if stranded > 0 {
            return self.cancel_drain(cluster, map, known.rank, stranded).await;
        }
        if known.state == ComponentState::Up && known.spared == Spared::None {
            return self.take_in(cluster, map, &known, &skipped.into_iter().collect()).await;
        }
        let skipped = {
            let mut reports = self.reports.borrow_mut();
            reports.retain(|_, report| report.fill.moving_since == fill.moving_since);
            reports.insert(known.id, Report { fill, done: Some(skipped) });
            // Nobody reads by an older map from those that aren't in service.
            let is_awaited = |it: &&Target| it.state.in_service() || (!map.leaving && it.state.takes_part());
            let is_done = |it: &Target| reports.get(&it.id).is_some_and(|report| report.done.is_some());
            if !map.targets.iter().filter(is_awaited).all(is_done) && !planted::is(Bug::FirstRebuiltIsAll) {
                return Ok(());
            }
            reports.values().flat_map(|report| report.done.iter().flatten().copied()).collect()
        };
        self.take_step(cluster, map, &skipped).await
    }

    /// Keeps a rank in service without which some groups would have fewer shards than they are to have.
    async fn cancel_drain(&self, cluster: &Rc<Cluster>, mut map: PoolMap, rank: Rank, stranded: u64) -> Result<()> {
        let drained = map.targets_of(rank).iter().filter(|target| target.state == ComponentState::Drain);
        let drained: Vec<u32> = drained.map(|target| target.id).collect();
        if drained.is_empty() {
            return Err(Der::STALE.err(format!("rank {rank} isn't being drained")));
        }
        map.want(&drained, Wanted::In)?;
        map.change(&drained.iter().map(|id| (*id, ComponentState::UpIn)).collect::<Vec<_>>())?;
        let why = format!(
            "rank {rank} isn't drained: {stranded} shards have no other fault domain to go to, or are frozen; bring hosts back or \
             add one with `dmg pool extend`, and drain again"
        );
        let mut failed: FailedDrains = self.db.extra()?.unwrap_or_default();
        failed.0.insert(rank, FailedDrain { map_version: map.version, reason: why.clone() });
        self.publish(cluster, map, self.losses(), vec![failed.change()?]).await?;
        cluster.node.report_rebuild_failed(self.db.pool, why);
        Ok(())
    }

    /// Ends the reintegration of a target that had kept its shards.
    async fn take_in(
        &self,
        cluster: &Rc<Cluster>,
        mut map: PoolMap,
        own: &Target,
        skipped: &BTreeSet<Uuid>,
    ) -> Result<()> {
        if map.is_excluding() {
            return Err(Der::BUSY.err("an exclusion is under way"));
        }
        let is_expected = |it: &&Target| {
            !self.absent.borrow().is_lasting(it) || (planted::is(Bug::OneFailureAtATime) && it.spared == Spared::None)
        };
        if let Some(Target { index, rank, .. }) = map.all_lost_later(own).find(is_expected) {
            return Err(Der::BUSY.err(format!("target {index} of rank {rank} was lost later and is not back")));
        }
        let counted = self.without_vacated(&map);
        let (mut losses, scopes) =
            (self.losses(), self.scopes(|(level, _)| Scope::of_reintegration(&counted, own, level)));
        if !scopes.is_empty() && self.awaits_vacated() {
            return Err(Der::BUSY.err("it isn't known yet whether retired ranks are missed"));
        }
        if map.leaving && !(scopes.is_empty() && skipped.is_empty()) {
            return Err(Der::BUSY.err("a rebuild is about to end"));
        }
        assert_eq!(own.state, ComponentState::Up, "only a target that is being reintegrated comes into service");
        self.freeze(&map, &mut losses, skipped, &scopes);
        map.change(&[(own.id, ComponentState::UpIn)])?;
        self.publish(cluster, map, losses, Vec::new()).await?;
        tracing::info!("pool {}: reintegration of target {} of rank {} is done", self.db.pool, own.index, own.rank);
        Ok(())
    }

    /// What follows when all targets have reported.
    async fn take_step(&self, cluster: &Rc<Cluster>, mut map: PoolMap, skipped: &BTreeSet<Uuid>) -> Result<()> {
        let is_current = |report: &Report| report.fill.moving_since == map.moving_since;
        assert!(self.reports.borrow().values().all(is_current), "a step is taken by reports of an earlier rebuild");
        let mut losses = self.losses();
        let recovered: Vec<Uuid> = losses.recovering(&map).map(|(cont, _)| cont).collect();
        let moves = map.is_moving() && (map.leaving || self.may_end_move(&map));
        if !moves && recovered.is_empty() {
            return Ok(());
        }
        let (mut is_lossy, mut damaged) = (false, BTreeSet::new());
        for cont in recovered.iter().filter(|cont| !skipped.contains(cont)) {
            damaged.extend(self.may_lose_data(&map, *cont)?.then_some(*cont));
            is_lossy |= losses.thaw(*cont);
        }
        // Before the step: only the old map tells where the shards of groups without enough sources are.
        if moves && !map.leaving {
            self.freeze(&map, &mut losses, skipped, &self.scopes_of_move(&map));
        }

        match moves {
            true => map.move_on().map(drop)?,
            false => map.next_version()?,
        }
        if !recovered.is_empty() {
            // Reclaim drops the shards where they were frozen; containers that were left out are tried again.
            (map.moved_in, map.moving_since) = (map.version, map.version);
        }
        if is_lossy || !damaged.is_empty() {
            // They may have later versions than those that the pool goes on with.
            map.targets.iter_mut().filter(|it| it.state.failed() && !it.is_blank()).for_each(|it| it.whole_until = 0);
        }
        let changes = self.record_losses(cluster, &mut map, &damaged);
        self.publish(cluster, map, losses, changes).await?;
        damaged.into_iter().for_each(|cont| cluster.node.report_data_lost(self.db.pool, cont));
        Ok(())
    }

    /// Whether shards that have been rebuilt may be read in their new places now.
    fn may_end_move(&self, map: &PoolMap) -> bool {
        let absent = self.absent.borrow();
        let is_expected = map.targets.iter().any(|target| target.state.failed() && !absent.is_lasting(target));
        let waits = is_expected || self.awaits_vacated() || planted::is(Bug::OneFailureAtATime);
        (self.has_destinations(map) || self.extends_first(map)) && (!waits || self.scopes_of_move(map).is_empty())
    }

    /// Whether shards that move have enough targets to go to that are there.
    pub(super) fn has_destinations(&self, map: &PoolMap) -> bool {
        map.has_unprotected_destinations() && self.levels().into_iter().all(|level| map.has_destinations(level))
    }

    /// The redundancy levels of the containers.
    fn levels(&self) -> HashSet<DomainKind> {
        self.db.state.borrow().cont_kinds().map(|(_, cont)| cont.spread().level).collect()
    }

    /// By the kinds of containers that there are: what is to be frozen, if anything.
    fn scopes(&self, scope: impl Fn(ContKind) -> Option<Scope>) -> HashMap<ContKind, Scope> {
        let kinds: HashSet<ContKind> = self.db.state.borrow().cont_kinds().map(|(_, cont)| kind_of(cont)).collect();
        kinds.into_iter().filter_map(|kind| Some((kind, scope(kind)?))).collect()
    }

    fn scopes_of_move(&self, map: &PoolMap) -> HashMap<ContKind, Scope> {
        let counted = self.without_vacated(map);
        self.scopes(|(level, tolerated)| match Scope::of_move(map, level)? {
            Scope::Unprotected if tolerated == 0 => Some(Scope::Unprotected),
            _ => counted.may_lack_sources(level).then_some(Scope::Redundant),
        })
    }

    /// Freezes, by the map of before a step, the containers that were left out, and of the others what `scopes` says for their kind.
    fn freeze(&self, map: &PoolMap, losses: &mut Losses, skipped: &BTreeSet<Uuid>, scopes: &HashMap<ContKind, Scope>) {
        let last_failure =
            map.targets.iter().filter(|it| it.state.failed() && it.is_placed()).map(|it| it.out_version).max();
        for (uuid, cont) in self.db.state.borrow().live_conts() {
            let scope = if skipped.contains(&uuid) { Some(Scope::All) } else { scopes.get(&kind_of(cont)).copied() };
            let Some(scope) = scope else { continue };
            losses.freeze(map, uuid, cont.spread(), scope);
            if last_failure.is_some_and(|last| last <= Status::of(cont).since) {
                losses.accept(map, uuid);
            }
        }
    }

    /// Reports a rebuild that begins or ends with a new map.
    pub(super) fn report_rebuild(&self, cluster: &Rc<Cluster>, old: (&PoolMap, &Losses), new: (&PoolMap, &Losses)) {
        let map = new.0;
        match (is_rebuilding(old.0, old.1), is_rebuilding(map, new.1)) {
            (false, true) => cluster.node.report_rebuild_started(self.db.pool, map.version, &purposes(map, new.1)),
            (true, false) => cluster.node.report_rebuild_finished(self.db.pool, map.version, &purposes(old.0, old.1)),
            _ => {}
        }
    }

    /// What the rebuild is at, without what only the targets know.
    pub fn rebuild_status(&self, cluster: &Cluster) -> RebuildStatus {
        let (map, absent) = (self.db.map(), self.absent.borrow());
        let is_up = |rank: Rank| rank == cluster.node.rank() || (cluster.is_member(rank) && !cluster.is_dead(rank));
        let heals =
            !absent.is_rebuild_off && map.targets.iter().any(Target::awaits_rebuild) && self.is_within_limit(&map);
        let is_broken = |it: &Target| self.shards().problems.get(&it.id).is_some_and(|problem| problem.is_failure());
        let can_return = |it: &Target| is_up(it.rank) && !is_broken(it) && !absent.bare.contains(&it.rank);
        let is_pending = |it: &Target| match it.wanted {
            Wanted::In => (it.awaits_rebuild() && heals) || (it.state.failed() && can_return(it)),
            Wanted::Drained => it.state == ComponentState::UpIn || (it.awaits_rebuild() && heals),
            Wanted::Excluded => it.state != ComponentState::DownOut,
        };
        let last_in = map.targets.iter().map(|target| target.in_version).max().filter(|version| *version > 1);
        let (state, version) = match map.moved_in.max(last_in.unwrap_or(0)) {
            _ if map.stopped => (RebuildState::Stopped, map.version),
            _ if is_rebuilding(&map, &self.db.state.borrow().losses)
                || map.targets.iter().any(is_pending)
                || self.examines_retired() =>
            {
                (RebuildState::Busy, map.version)
            }
            0 => (RebuildState::Idle, 0),
            version => (RebuildState::Done, version),
        };
        let degraded = map.targets.iter().any(|it| (!it.is_read() || is_broken(it)) && it.spared == Spared::None)
            || self.lacks_spares(&map)
            || self.has_frozen_within_factor(&map);
        RebuildStatus { state, version, degraded, ..RebuildStatus::default() }
    }
}

/// What a rebuild is for, in the words of the commands.
fn purposes(map: &PoolMap, losses: &Losses) -> String {
    let purpose = |target: &Target| match target.state {
        _ if target.spared == Spared::Absent || target.spared_too == Spared::Absent => "extension",
        _ if target.wanted == Wanted::Drained => "drain",
        state if state.failed() => "exclusion",
        _ => "reintegration",
    };
    let involved = map.targets.iter().filter(|target| target.is_moving() || target.state == ComponentState::Up);
    let all: BTreeSet<(&str, Rank)> = involved.map(|target| (purpose(target), target.rank)).collect();
    let mut words: Vec<String> = all.into_iter().map(|(purpose, rank)| format!("{purpose} of rank {rank}")).collect();
    words.extend(losses.recovering(map).next().map(|_| "recovery of frozen objects".to_owned()));
    words.extend(map.balancing.is_moving().then(|| "upgrade to balanced placement".to_owned()));
    words.join(", ")
}
