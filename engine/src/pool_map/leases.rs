//! The leader's table of pool leases, and of the broken links that their holders have reported.
//!
//! A rank is excluded only when its lease has run out. A new leader doesn't know what the last one has granted, so it waits as long.

use super::vertex_cover::{self, Link};
use crate::membership::links::REPORT_LIFETIME;
use daos_common::Rank;
use daos_datapath::runtime::lease::LEASE;
use std::collections::{BTreeMap, BTreeSet};
use std::time::{Duration, Instant};

/// A lease, and a margin for clocks that run at different rates.
const EXPIRY: Duration = LEASE.saturating_add(Duration::from_millis(100));

/// The table of one tenure.
#[derive(Default)]
pub(crate) struct Leases {
    began: Option<Instant>,
    granted: BTreeMap<Rank, Instant>,
    reports: BTreeMap<Rank, Report>,
    /// The ranks that are to be out because of broken links, and since when.
    fenced: BTreeMap<Rank, Instant>,
}

struct Report {
    at: Instant,
    unreachable: BTreeSet<Rank>,
}

impl Leases {
    pub(super) fn begin(&mut self, now: Instant) {
        self.began = Some(now);
    }

    pub(super) fn grant(&mut self, rank: Rank, now: Instant) {
        self.granted.insert(rank, now);
    }

    /// Whether a rank has no lease for certain.
    pub(super) fn has_expired(&self, rank: Rank, now: Instant) -> bool {
        self.granted.get(&rank).copied().max(self.began).is_some_and(|at| now - at > EXPIRY)
    }

    pub(super) fn note_links(&mut self, rank: Rank, unreachable: &[Rank], now: Instant) {
        self.reports.insert(rank, Report { at: now, unreachable: unreachable.iter().copied().collect() });
    }

    /// The broken links between ranks that matter.
    pub(super) fn broken_links(&mut self, now: Instant, matters: impl Fn(Rank) -> bool) -> Vec<Link> {
        self.reports.retain(|_, report| now - report.at < REPORT_LIFETIME);
        let all = self.reports.iter().flat_map(|(rank, report)| report.unreachable.iter().map(|other| [*rank, *other]));
        vertex_cover::ordered(all.filter(|&[a, b]| a != b && matters(a) && matters(b)))
    }

    /// Whether both ends report a link, and so depend on their pool leases.
    pub(super) fn is_mutual(&self, [a, b]: Link) -> bool {
        let reports = |rank, other| self.reports.get(&rank).is_some_and(|report| report.unreachable.contains(&other));
        reports(a, b) && reports(b, a)
    }

    /// Makes these the ranks that are to be out.
    pub(super) fn fence(&mut self, ranks: BTreeSet<Rank>, now: Instant) {
        self.fenced = ranks.into_iter().map(|rank| (rank, self.fenced.get(&rank).copied().unwrap_or(now))).collect();
    }

    pub(super) fn is_fenced(&self, rank: Rank) -> bool {
        self.fenced.contains_key(&rank)
    }

    /// Whether a rank has been fenced for longer than a report lives, so that no late one can be the cause.
    pub(super) fn is_due(&self, rank: Rank, now: Instant) -> bool {
        self.fenced.get(&rank).is_some_and(|since| now - *since > EXPIRY)
    }
}
