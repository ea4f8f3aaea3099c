//! Automatic exclusion, rebuild and reintegration: the leader of the pool service watches the ranks, and changes the map.
//!
//! ```text
//! UpIn ── the rank is dead, ──▶ Down ── it answers again ──▶ Up ── its targets have all they missed ──▶ UpIn
//!         or excluded            │                           ▲
//!                                └─ it stays away: its ────▶ DownOut
//!                                   shards are rebuilt
//! ```
//!
//! How shards move stands in `daos_common::pool_map`; [`crate::pool_map::rebuild`] takes each step when all targets are ready for it.
//!
//! The leader decides by the map and by what it sees of the ranks every [`LOOK`], so a new leader goes on where the last one was; only
//! its timers begin anew. Whoever is cut off from most other engines changes nothing. Broken links: [`super::partitions`].

use super::state::{ABSENCE, MapService, Problem, setting};
use super::unclean::Status;
use crate::membership::cluster::Cluster;
use crate::node::self_heal::Allowed;
use crate::pool_map::publish;
use crate::pool_map::watermarks::SAVE_EVERY;
use daos_common::pool_map::{ComponentState, DomainKind, PoolMap, Spared, Target, Wanted};
use daos_common::props::{number, po};
use daos_common::{Der, Rank, Result};
use daos_failpoints::planted;
use daos_failpoints::planted::Bug;
use futures_channel::oneshot;
use futures_util::future::select;
use std::collections::{BTreeMap, BTreeSet};
use std::rc::Rc;
use std::time::{Duration, Instant};

/// Between looks at the ranks.
const LOOK: Duration = Duration::from_millis(500);
/// How often ranks that take part in a rebuild are sent the map again: they may have been starting when it was made.
const REMIND: Duration = Duration::from_secs(2);
/// The same after an administrator's exclusion: a command that names several ranks starts one rebuild.
const EXCLUSION_DELAY: Duration = Duration::from_millis(900);
/// Hosts that may be away while rebuilds begin by themselves, unless `DAOS_POOL_RF` or a container's factor says more.
const FAILED_HOSTS_MAX: u64 = 2;
/// `self_heal` has `exclude` (`DAOS_SELF_HEAL_AUTO_EXCLUDE`).
const EXCLUDE: u64 = 1;
/// `self_heal` has `rebuild` (`DAOS_SELF_HEAL_AUTO_REBUILD`).
const REBUILD: u64 = 2;
/// `self_heal` has `delay_rebuild` (`DAOS_SELF_HEAL_DELAY_REBUILD`): only an administrator's word moves shards.
const DELAY_REBUILD: u64 = 4;

/// What ranks have answered whose targets are to come or go.
#[derive(Default)]
struct Answers {
    /// By rank: the version of the map that it knows.
    known: BTreeMap<Rank, u32>,
    /// Those that have nothing of the pool any more.
    bare: BTreeSet<Rank>,
    /// By rank: its targets that can't serve.
    unready: BTreeMap<Rank, Vec<u32>>,
}

impl MapService {
    /// Looks after the ranks as long as this replica leads in this tenure.
    pub(crate) async fn watch_ranks(self: Rc<Self>, cluster: Rc<Cluster>) {
        let own = self.clone();
        let lacks_pool = move |rank| _ = own.absent.borrow_mut().bare.insert(rank);
        cluster.node.runtime.spawn(self.db.clone().watch_replicas(cluster.clone(), lacks_pool)).detach();
        cluster.node.runtime.spawn(self.clone().watch_retired(cluster.clone())).detach();
        self.absent.take();
        self.absent.borrow_mut().leases.begin(cluster.node.runtime.now());
        let (tenure, mut reminded) = (self.db.replica.tenure(), cluster.node.runtime.now());
        let mut saved = reminded;
        cluster.clock_set().await;
        while self.db.replica.leads() && self.db.replica.tenure() == tenure {
            if cluster.node.runtime.now().duration_since(saved) >= SAVE_EVERY {
                saved = cluster.node.runtime.now();
                self.save_watermarks();
            }
            if cluster.may_exclude()
                && let Err(error) = self.look_at_ranks(&cluster).await
            {
                tracing::debug!("pool {}: {error}", self.db.pool);
            }
            if cluster.node.runtime.now().duration_since(reminded) > REMIND {
                reminded = cluster.node.runtime.now();
                self.remind(&cluster).await;
            }
            // At once if an administrator or a target changes something.
            let (map_waits, map_changed) = oneshot::channel();
            self.map_waits.replace(Some(map_waits));
            select(Box::pin(cluster.node.runtime.sleep(LOOK)), map_changed).await;
        }
    }

    async fn remind(&self, cluster: &Rc<Cluster>) {
        let map = self.db.map();
        let all_rebuild = map.is_moving() || self.db.state.borrow().losses.recovering(&map).next().is_some();
        let rebuilds = |it: &&Target| it.state == ComponentState::Up || (all_rebuild && it.state.takes_part());
        let awaited: BTreeSet<Rank> = map.targets.iter().filter(rebuilds).map(|target| target.rank).collect();
        if !awaited.is_empty() {
            let news = self.news();
            if self.db.settled().await.is_ok() {
                publish::push_map(cluster, news, awaited.into_iter().collect());
            }
        }
    }

    async fn look_at_ranks(&self, cluster: &Rc<Cluster>) -> Result<()> {
        self.redate_map(cluster).await?;
        let answers = self.ask_ranks(cluster).await;
        let has_fenced = !self.ranks_to_fence(cluster, &self.db.map())?.is_empty();
        let is_hurt = |rank: Rank| {
            let is_there = rank == cluster.node.rank() || (cluster.is_member(rank) && !cluster.is_dead(rank));
            !is_there
                || answers.bare.contains(&rank)
                || self.db.map().targets_of(rank).iter().any(|target| target.state == ComponentState::Down)
        };
        let allowed = match has_fenced || self.db.map().ranks().any(is_hurt) {
            true => Some(cluster.node.self_heal().await),
            false => None,
        };
        // From here on nothing else changes the map.
        let (now, mut map) = (cluster.node.runtime.now(), self.db.map());
        let known = map.version;
        let policy = number(&self.db.state.borrow().props, po::SELF_HEAL);
        let excludes = self.may_exclude(allowed);
        let rebuilds = policy & (REBUILD | DELAY_REBUILD) == REBUILD && allowed.is_none_or(|allowed| allowed.rebuild);
        let fenced = if excludes && has_fenced { self.ranks_to_fence(cluster, &map)? } else { BTreeSet::new() };
        self.absent.borrow_mut().leases.fence(fenced, now);
        self.note_stall(&map, now);
        let (lost, back) = self.exclude_and_reintegrate(cluster, &mut map, &answers, excludes)?;
        self.absent.borrow_mut().is_rebuild_off = !rebuilds;
        self.absent.borrow_mut().note_down(&map, now);
        if !map.leaving && !self.extends_first(&map) {
            self.plan_moves(&mut map, cluster.node.clock.now())?;
        }
        if !map.leaving && !map.stopped {
            map.give_up(&self.to_rebuild(&map, now))?;
            if self.needs_unprotected_spares(&map) {
                map.give_up_unprotected()?;
            }
        }
        if map.version == known {
            if self.newly_unclean(&map).is_empty() {
                return Ok(());
            }
            map.next_version()?;
        }
        let version = map.version;
        self.change_map(cluster, map).await?;
        if !lost.is_empty() {
            tracing::warn!("pool {}: exclusion of ranks {lost:?}, map version {version}", self.db.pool);
            // One that lives after all must not go on by the old map.
            let news = self.news();
            self.db.settled().await?;
            publish::push_map(cluster, news, lost);
        }
        if !back.is_empty() {
            tracing::info!("pool {}: reintegration of ranks {back:?} begins, map version {version}", self.db.pool);
        }
        Ok(())
    }

    /// Whether the pool's `self_heal` allows both exclusion and rebuild.
    pub(super) fn heals_itself(&self) -> bool {
        number(&self.db.state.borrow().props, po::SELF_HEAL) & (EXCLUDE | REBUILD | DELAY_REBUILD) == EXCLUDE | REBUILD
    }

    /// Whether the pool's `self_heal` allows automatic exclusion, and the system's if that was asked for.
    pub(super) fn may_exclude(&self, system: Option<Allowed>) -> bool {
        number(&self.db.state.borrow().props, po::SELF_HEAL) & EXCLUDE != 0 && system.is_none_or(|it| it.exclude)
    }

    async fn ask_ranks(&self, cluster: &Rc<Cluster>) -> Answers {
        let mut answers = Answers::default();
        for rank in self.db.map().ranks().filter(|rank| cluster.is_member(*rank)) {
            let map = self.db.map();
            // A target with a dead device may be away for weeks.
            let returning = map.returning(rank);
            if returning.len() > self.with_problem(&returning, Problem::is_failure).len()
                || !leaving(&map, rank).is_empty()
                || (self.absent.borrow().bare.contains(&rank)
                    && map.targets_of(rank).iter().any(|it| it.state.takes_part()))
            {
                match self.reach(cluster, rank).await {
                    Ok(reply) => {
                        self.absent.borrow_mut().leases.note_links(
                            rank,
                            &reply.unreachable,
                            cluster.node.runtime.now(),
                        );
                        self.absent.borrow_mut().bare.remove(&rank);
                        answers.known.insert(rank, map.version);
                        answers.unready.insert(rank, reply.unready);
                    }
                    Err(error) if error.code() == Der::NONEXIST => {
                        self.absent.borrow_mut().bare.insert(rank);
                        answers.bare.insert(rank);
                    }
                    Err(_) => {}
                }
            }
        }
        answers
    }

    /// Takes out the targets that are dead, excluded or without the pool, and takes back those that answer again; the ranks of both.
    fn exclude_and_reintegrate(
        &self,
        cluster: &Cluster,
        map: &mut PoolMap,
        answers: &Answers,
        excludes: bool,
    ) -> Result<(Vec<Rank>, Vec<Rank>)> {
        let (now, known, mut absent) = (cluster.node.runtime.now(), map.version, self.absent.borrow_mut());
        let (mut lost, mut back) = (Vec::new(), Vec::new());
        for rank in map.ranks().collect::<Vec<_>>() {
            let is_member = rank == cluster.node.rank() || cluster.is_member(rank);
            if is_member {
                absent.missing.remove(&rank);
            }
            let since = *absent.missing.entry(rank).or_insert(now);
            let is_missing = !is_member && (cluster.was_member(rank) || now.duration_since(since) > ABSENCE);
            let is_gone = (is_missing || cluster.is_dead(rank) || absent.leases.is_due(rank, now))
                && absent.leases.has_expired(rank, now);
            let excluded = leaving(map, rank);
            let knows = is_gone || answers.bare.contains(&rank) || answers.known.get(&rank) == Some(&known);
            // The checker has its own ways with a rank that lacks a pool.
            let is_bare = answers.bare.contains(&rank) && !cluster.node.closed.get();
            if excludes && (is_gone || is_bare) {
                let ids: Vec<u32> = map.targets_of(rank).iter().map(|target| target.id).collect();
                if self.lose(map, &ids, cluster.node.clock.now())? {
                    lost.push(rank);
                }
            } else if !excluded.is_empty() && knows {
                self.lose(map, &excluded, cluster.node.clock.now())?;
                absent.excluded_at = Some(now);
                lost.push(rank);
            } else if let Some(unready) = answers.unready.get(&rank).filter(|_| !absent.leases.is_fenced(rank)) {
                let is_ready = |it: &Target| !unready.contains(&it.index) && !self.keeps_out(absent.postponed, it);
                let ready = map.returning(rank).into_iter().filter(|id| is_ready(&map.targets[*id as usize]));
                let changes: Vec<_> = ready.map(|id| (id, ComponentState::Up)).collect();
                if map.change(&changes)? {
                    back.push(rank);
                }
            }
        }
        Ok((lost, back))
    }

    /// The failed targets whose rebuild begins now.
    fn to_rebuild(&self, map: &PoolMap, now: Instant) -> Vec<u32> {
        let absent = self.absent.borrow();
        if !map.targets.iter().any(Target::awaits_rebuild)
            || self.awaits_vacated()
            || self.extends_first(map)
            || absent.excluded_at.is_some_and(|at| now.duration_since(at) < EXCLUSION_DELAY)
            || (planted::is(Bug::OneFailureAtATime) && map.may_lack_sources(DomainKind::Rank))
        {
            return Vec::new();
        }
        // What an administrator has begun must end, whatever `self_heal` says.
        let is_in_the_way = map.is_moving() && !self.has_destinations(map);
        let heals = (!absent.is_rebuild_off || is_in_the_way) && self.is_within_limit(map);
        let is_due = |target: &&Target| {
            target.awaits_rebuild() && (target.wanted == Wanted::Excluded || (heals && absent.is_lasting(target)))
        };
        map.targets.iter().filter(is_due).map(|target| target.id).collect()
    }

    /// Whether so few domains have failed that going on without them is better than waiting. When a good part of a system is off, a
    /// rebuild would only fill the rest.
    pub(super) fn is_within_limit(&self, map: &PoolMap) -> bool {
        let factors = self.db.state.borrow().cont_kinds().map(|(_, it)| (it.spread().level, it.factor())).collect();
        let mut limits: std::collections::HashSet<(DomainKind, u32)> = factors;
        limits.insert((DomainKind::Node, setting("DAOS_POOL_RF", FAILED_HOSTS_MAX, 4) as u32));
        let is_failed = |target: &Target| target.state.failed() && target.spared == Spared::None;
        map.targets.iter().any(Target::is_read)
            && limits.into_iter().any(|(level, limit)| map.count_domains(level, is_failed) <= limit)
    }

    /// Whether unprotected shards have to get spares for the targets that were given up: because they might move there, or because a
    /// container without redundancy goes on without those targets.
    fn needs_unprotected_spares(&self, map: &PoolMap) -> bool {
        let first = map.targets.iter().filter(|it| it.keeps_unprotected()).map(|target| target.out_version).min();
        let Some(first) = first else { return false };
        let state = self.db.state.borrow();
        map.moves_unprotected_anywhere()
            || state.cont_kinds().any(|(_, cont)| cont.factor() == 0 && Status::of(cont).since >= first)
    }

    /// Has the ranks looked at now, by what the system's `self_heal` says.
    pub fn evaluate_self_heal(&self, cluster: &Cluster, system: &str) {
        cluster.node.learn_self_heal(system);
        self.map_waits.take();
    }
}

/// The targets of a rank that were excluded, and go when it knows.
fn leaving(map: &PoolMap, rank: Rank) -> Vec<u32> {
    let leaves = |target: &&Target| target.state.takes_part() && target.wanted == Wanted::Excluded;
    map.targets_of(rank).iter().filter(leaves).map(|target| target.id).collect()
}
