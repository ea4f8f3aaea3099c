//! Detection of partial partitions, which SWIM hides by its indirect probes.
//!
//! A link is broken when a rank keeps answering through others and not directly. A request needs both directions, so a one-way link is a
//! broken one. The service threads then talk by a detour, which keeps Raft and the pool services working. Data takes no detour: both ends
//! report the link to their pool services, which exclude one of them.
//!
//! Cost: a ping after a request without an answer. While that fails, up to `1 + HELPERS` requests each [`ROUND`].

use super::cluster::{Cluster, Detour};
use crate::node::conditions::{Condition, Kind, Severity};
use daos_common::{Der, Rank};
use daos_datapath::runtime::lease::LEASE;
use daos_failpoints::planted::{self, Bug};
use daos_wire::peers::LinkProbe;
use daos_wire::{self as wire, Opcode};
use futures_util::future::{join_all, join3};
use std::collections::BTreeSet;
use std::rc::Rc;
use std::time::Duration;

/// Period and timeout of a link's probes.
const ROUND: Duration = Duration::from_secs(1);
/// Rounds after which a link counts as broken, or as mended.
const ROUNDS: u32 = 3;
/// Engines that are tried as a detour in one round.
const HELPERS: usize = 3;
/// A link flaps if it breaks so often within that time.
const FLAPS: u32 = 3;
const FLAP_WINDOW: Duration = Duration::from_secs(600);
/// How long a report of a broken link counts.
pub(crate) const REPORT_LIFETIME: Duration = LEASE;

impl Cluster {
    /// The ranks to which links are broken, for a pool service. That may exclude this rank in turn, though a majority hears it, so the
    /// majority's read lease is given up until the report has expired.
    pub(crate) fn report_links(&self) -> Vec<Rank> {
        let now = self.node.runtime.now();
        let mut complaints = self.routes.complaints.borrow_mut();
        complaints.retain(|_, at| now - *at < REPORT_LIFETIME);
        let ranks: BTreeSet<Rank> = complaints.keys().chain(self.routes.detours.borrow().keys()).copied().collect();
        if !ranks.is_empty() {
            self.membership.lease.suspend(now, 2 * REPORT_LIFETIME);
        }
        ranks.into_iter().collect()
    }

    /// Takes the probe of an engine that can't reach this one directly.
    pub(crate) fn hear_link_probe(&self, LinkProbe { from, is_broken }: LinkProbe) {
        if self.is_member(from) {
            self.routes.doubt(from);
            self.routes.complaints.borrow_mut().extend(is_broken.then(|| (from, self.node.runtime.now())));
        }
    }

    /// Tests the links that are in doubt, as long as the engine runs.
    pub(super) async fn watch_links(self: Rc<Self>) {
        while !planted::is(Bug::BrokenLinkIgnored) {
            self.routes.has_doubts.notified().await;
            for rank in self.routes.doubted.take() {
                if self.is_live_peer(rank) && self.routes.tested.borrow_mut().insert(rank) {
                    self.node.runtime.spawn(self.clone().test_link(rank)).detach();
                }
            }
        }
    }

    pub(super) fn is_live_peer(&self, rank: Rank) -> bool {
        rank != self.node.rank() && self.is_member(rank) && !self.is_dead(rank)
    }

    async fn test_link(self: Rc<Self>, rank: Rank) {
        if let Some(helper) = self.confirm_break(rank).await {
            let own = self.node.rank();
            let subject = format!("ranks {} and {}", own.min(rank), own.max(rank));
            let detail = format!("the link is broken: rank {own} reaches rank {rank} only through others");
            let remedy = "check cables, switch ports, routes and firewalls between their hosts".to_owned();
            tracing::error!("{detail}; {remedy}");
            let severity = Severity::Warning;
            self.node.conditions.raise(Condition {
                kind: Kind::Link,
                severity,
                subject: subject.clone(),
                detail,
                remedy,
            });
            if self.routes.detours.borrow().is_empty() {
                // Pool services choose best if they learn of all broken links together.
                self.group_ranks().into_iter().for_each(|other| self.routes.doubt(other));
            }
            self.node.runtime.spawn(self.clone().count_break(rank, subject.clone())).detach();
            self.keep_detour(rank, helper).await;
            self.node.conditions.clear(Kind::Link, &subject);
        }
        self.routes.tested.borrow_mut().remove(&rank);
    }

    /// Has a break of a link count for [`FLAP_WINDOW`].
    async fn count_break(self: Rc<Self>, rank: Rank, subject: String) {
        let count = *self.routes.breaks.borrow_mut().entry(rank).and_modify(|count| *count += 1).or_insert(1);
        if count >= FLAPS {
            let detail = format!("their link has broken {count} times within ten minutes");
            let remedy = "check cables, transceivers and switch ports between their hosts".to_owned();
            self.node.conditions.raise(Condition {
                kind: Kind::Flapping,
                severity: Severity::Warning,
                subject: subject.clone(),
                detail,
                remedy,
            });
        }
        self.node.runtime.sleep(FLAP_WINDOW).await;
        if *self.routes.breaks.borrow_mut().entry(rank).and_modify(|count| *count -= 1).or_default() < FLAPS {
            self.node.conditions.clear(Kind::Flapping, &subject);
        }
    }

    /// A detour, if the link is broken; `None` when the rank answers, or is dead.
    async fn confirm_break(&self, rank: Rank) -> Option<Rank> {
        let (mut answers, mut helper, mut rounds) = (self.ping(rank).await, None, 0);
        while !answers && self.is_live_peer(rank) {
            if rounds == ROUNDS {
                return helper;
            }
            (answers, helper) = self.probe(rank, helper).await;
            rounds = if helper.is_some() { rounds + 1 } else { 0 };
        }
        None
    }

    /// Routes around a link until it is mended, or the rank is dead.
    async fn keep_detour(&self, rank: Rank, first: Rank) {
        let (mut helper, mut rounds) = (Some(first), 0);
        while rounds < ROUNDS && self.is_live_peer(rank) {
            self.routes.detours.borrow_mut().extend(helper.map(|helper| (rank, helper)));
            let asked = self.node.runtime.now();
            let (answers, found) = self.probe(rank, helper).await;
            helper = found;
            rounds = if answers { rounds + 1 } else { 0 };
            if let Some(swim) = self.membership.swim.get().filter(|_| helper.is_some()) {
                swim.note_answer(rank, asked);
            }
        }
        self.routes.detours.borrow_mut().remove(&rank);
        if rounds == ROUNDS {
            tracing::warn!("the link to rank {rank} works again");
        }
    }

    /// One round: whether a rank answers directly, and through whom it does.
    async fn probe(&self, rank: Rank, known: Option<Rank>) -> (bool, Option<Rank>) {
        let probe = LinkProbe { from: self.node.rank(), is_broken: self.routes.detour(rank).is_some() };
        let through = async |helper: Rank| {
            let detour = Detour::new(helper, rank);
            match self.call_by_detour(detour, Opcode::LinkProbe, wire::encode(&probe).ok()?, ROUND).await {
                // An engine of an older version refuses it, and so does one that would have to pass it on.
                Err(error) if error.code() == Der::UNREG => {
                    self.call_by_detour(detour, Opcode::Ping, Vec::new(), ROUND).await
                }
                answer => answer,
            }
            .ok()
            .map(|_| helper)
        };
        let helpers = known.map_or_else(|| self.helpers(), |helper| vec![helper]);
        let indirect = join_all(helpers.into_iter().map(through));
        let (answers, helpers, ()) = join3(self.ping(rank), indirect, self.node.runtime.sleep(ROUND)).await;
        (answers, helpers.into_iter().flatten().next())
    }

    /// The engines that have last answered directly. SWIM's choices are random, so these are too.
    fn helpers(&self) -> Vec<Rank> {
        let heard = self.membership.swim.get().map(|swim| swim.last_heard()).unwrap_or_default();
        let is_sound = |rank: &Rank| self.is_live_peer(*rank) && !self.routes.tested.borrow().contains(rank);
        heard.into_iter().filter(is_sound).take(HELPERS).collect()
    }

    async fn ping(&self, rank: Rank) -> bool {
        self.call_directly(rank, Opcode::Ping, Vec::new(), ROUND).await.is_ok()
    }
}
