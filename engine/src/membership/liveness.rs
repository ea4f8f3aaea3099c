//! Which engines are alive, from the group map and SWIM's verdicts.
//!
//! A death is reported to daos_server; the management service then excludes the rank, and a new group map comes without it. An engine that
//! finds itself excluded ends, since others may have taken its place. Its daos_server restarts it, and it joins with a new incarnation.

use super::clock_state::ClockState;
use super::swim::{Swim, Timing, Verdict};
use crate::membership::cluster::Cluster;
use daos_common::{Der, Rank, Result};
use daos_datapath::runtime::lease::ReadLease;
use daos_wire::mgmt::SwimMessage;
use daos_wire::peers::SwimReply;
use std::cell::{Cell, OnceCell, RefCell};
use std::collections::{BTreeMap, BTreeSet};
use std::rc::Rc;
use std::sync::Arc;
use std::time::Duration;

/// How long engines may take to find each other again after the first have.
const RETURN_TIMEOUT: Duration = Duration::from_secs(3);

/// What is known of other engines' lives.
pub struct Membership {
    timing: Timing,
    seed: u64,
    pub(super) clock: ClockState,
    pub(super) lease: Arc<ReadLease>,
    pub(super) swim: OnceCell<Rc<Swim>>,
    /// Ranks found dead, with the incarnation that died.
    dead: RefCell<BTreeMap<Rank, u64>>,
    /// Ranks of all group maps since the start.
    seen: RefCell<BTreeSet<Rank>>,
    /// The first version of the group map that has this engine.
    joined_at: Cell<u32>,
}

impl Membership {
    /// Nothing is watched yet. SWIM's choices will come from `seed`.
    pub fn new(timing: Timing, seed: u64, lease: Arc<ReadLease>) -> Membership {
        let joined_at = Cell::new(u32::MAX);
        Membership {
            timing,
            seed,
            lease,
            clock: ClockState::default(),
            swim: OnceCell::new(),
            dead: RefCell::default(),
            seen: RefCell::default(),
            joined_at,
        }
    }
}

impl Cluster {
    /// Takes note that the group map has this engine from `version` on.
    pub fn set_joined(&self, version: u32) {
        self.membership.joined_at.set(version);
    }

    /// Begins to watch the other engines.
    pub(crate) fn watch_engines(self: &Rc<Self>) {
        let Membership { timing, seed, lease, swim, .. } = &self.membership;
        let own = Rc::downgrade(self);
        let tell = move |verdict| {
            let Some(cluster) = own.upgrade() else { return };
            match verdict {
                Verdict::Dead(rank) => cluster.rank_died(rank),
                Verdict::Alive(rank) => cluster.rank_lives(rank),
                Verdict::Silent(rank) => cluster.routes.doubt(rank),
                Verdict::Answered(rank, SwimReply { version, time }) => {
                    cluster.compare_group(rank, version);
                    if time != 0 {
                        cluster.compare_clock(rank, time);
                    }
                }
            }
        };
        let life = (self.node.rank(), self.node.incarnation);
        if swim.get().is_none() {
            self.node.runtime.spawn(self.clone().synchronise_clock()).detach();
            self.node.runtime.spawn(self.clone().watch_links()).detach();
            self.node.runtime.spawn(self.clone().watch_ports()).detach();
        }
        swim.get_or_init(|| Swim::new(self.node.runtime.clone(), life, *timing, *seed, lease.clone(), tell));
        self.group_changed();
    }

    /// Takes a message of another engine's SWIM. The answer shows it whether it is behind.
    pub(crate) fn hear_swim(&self, message: &SwimMessage) -> Result<SwimReply> {
        if let Some(swim) = self.membership.swim.get() {
            swim.hear(message);
        }
        Ok(SwimReply { version: self.group_version(), time: self.read_clock().time })
    }

    /// Acts on a new group map.
    pub(super) fn group_changed(self: &Rc<Self>) {
        let group = self.group.borrow();
        self.membership.seen.borrow_mut().extend(group.members().map(|member| member.rank));
        let has = |rank: Rank, incarnation: u64| group.member(rank).is_some_and(|it| it.incarnation == incarnation);
        if group.version() >= self.membership.joined_at.get() && !has(self.node.rank(), self.node.incarnation) {
            self.node.runtime.spawn(self.clone().end_excluded(group.version())).detach();
            return;
        }
        self.membership.clock.wake.notify_one();
        // One that the map has no more stays dead until it has joined again.
        self.membership.dead.borrow_mut().retain(|&rank, &mut died| group.member(rank).is_none() || has(rank, died));
        if let Some(swim) = self.membership.swim.get() {
            swim.learn(group.members().cloned());
        }
    }

    /// Takes note that a rank of the group map is dead, and reports it.
    pub fn rank_died(self: &Rc<Self>, rank: Rank) {
        let Some(incarnation) = self.group.borrow().member(rank).map(|member| member.incarnation) else { return };
        tracing::warn!("rank {rank} is dead: it answers neither this engine nor others");
        self.membership.dead.borrow_mut().insert(rank, incarnation);
        self.deaths.add();
        self.node.runtime.spawn(self.clone().report_if_sure(rank, incarnation)).detach();
    }

    /// Reports a death, unless it turns out that it is this engine that was cut off: then all others are dead to it. Of two
    /// engines neither can tell, and the lower rank goes first so that they don't exclude each other.
    async fn report_if_sure(self: Rc<Self>, rank: Rank, incarnation: u64) {
        let is_dead = || self.membership.dead.borrow().get(&rank) == Some(&incarnation);
        let can_tell = self.group.borrow().members().nth(2).is_some();
        if !can_tell && rank < self.node.rank() {
            self.node.runtime.sleep(RETURN_TIMEOUT).await;
            if !is_dead() {
                return;
            }
        }
        let mut is_sure = !can_tell || self.has_lease();
        while !is_sure {
            let had_lease = self.has_lease();
            self.node.runtime.sleep(RETURN_TIMEOUT).await;
            if !is_dead() {
                return;
            }
            is_sure = had_lease && self.has_lease();
        }
        self.node.report_death(rank, incarnation);
    }

    fn rank_lives(&self, rank: Rank) {
        if self.membership.dead.borrow_mut().remove(&rank).is_some() {
            tracing::warn!("rank {rank} was taken for dead and answers again");
        }
    }

    /// Whether enough other engines answer this one for it to judge of any.
    pub fn has_lease(&self) -> bool {
        self.membership.lease.holds(self.node.runtime.now())
    }

    /// Whether the targets may serve reads without leases of their pool services.
    pub(crate) fn reads_by_majority(&self) -> bool {
        self.membership.lease.generation(self.node.runtime.now()).is_some()
    }

    /// Whether a pool service here may go on without the ranks that are silent. It may not while those could be a majority that still
    /// serves reads.
    pub(crate) fn may_exclude(&self) -> bool {
        self.has_lease() || self.membership.swim.get().is_some_and(|swim| swim.are_few_silent())
    }

    /// Whether a rank has been in a group map since this engine started.
    pub fn was_member(&self, rank: Rank) -> bool {
        self.membership.seen.borrow().contains(&rank)
    }

    /// Whether a rank was found dead and has neither come back nor joined again.
    pub fn is_dead(&self, rank: Rank) -> bool {
        self.membership.dead.borrow().contains_key(&rank)
    }

    /// The ranks that [`Cluster::is_dead`] is true of.
    pub fn dead_ranks(&self) -> Vec<Rank> {
        self.membership.dead.borrow().keys().copied().collect()
    }

    async fn end_excluded(self: Rc<Self>, version: u32) {
        let what = format!("rank {} is excluded from the system since group map version {version}", self.node.rank());
        self.node.report_own_end(&what).await;
        self.node.end(Err(Der::EXCLUDED.err(what)));
    }
}
