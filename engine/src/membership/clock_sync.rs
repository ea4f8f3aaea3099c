//! Clock synchronisation: sets the engine's clock by a vote of the engines ([`super::clock_vote`]), and reports a host whose own disagrees.
//!
//! A clock that is behind jumps forward. One that is ahead runs 1% slower, unless it has made no epoch yet.
//!
//! Cost: no message while clocks agree, since SWIM's answers carry the time. An engine that starts with data, or sees a difference, asks
//! up to [`VOTERS`] others every [`VOTE_EVERY`].

use super::clock_vote::{Agreement, Ballot, TOLERANCE};
use super::cluster::Cluster;
use crate::node::conditions::{Condition, Kind, Severity};
use daos_common::hlc::MAX_OFFSET;
use daos_common::{Der, Epoch, Rank, Result};
use daos_datapath::runtime::clock::{SECOND, host_time, not_set, span, units, uptime};
use daos_failpoints::planted::{self, Bug};
use daos_wire::Opcode;
use daos_wire::peers::ClockReading;
use futures_util::future::{join_all, select};
use std::pin::pin;
use std::rc::Rc;
use std::time::Duration;

/// The most engines that vote. All ask the same ones, so that chance gives no minority the say.
const VOTERS: usize = 9;
const VOTE_EVERY: Duration = Duration::from_secs(1);
/// The least time between two votes.
const VOTE_GAP: Duration = Duration::from_millis(100);
/// How long a voter may take, which bounds the error of its reading.
const VOTE_TIMEOUT: Duration = Duration::from_millis(500);
/// How long a starting engine waits for a majority: if the time that it has found fits its stores, and if not.
const START_TIMEOUT: Duration = Duration::from_secs(1);
const DOUBTFUL_START_TIMEOUT: Duration = Duration::from_secs(15);
/// How long targets pause after a jump that other engines have yet to make.
const SETTLING: Duration = Duration::from_millis(2500);
/// How long a request waits for the clock to be set.
const SET_TIMEOUT: Duration = Duration::from_secs(20);

impl Cluster {
    /// Waits until the engine can make epochs.
    pub(crate) async fn clock_set(&self) {
        while self.node.clock.time().is_none() {
            self.membership.clock.was_set.notified().await;
        }
    }

    /// As [`Cluster::clock_set`], for a request.
    ///
    /// # Errors
    /// `INPROGRESS`: it takes too long.
    pub(crate) async fn await_clock(&self) -> Result<()> {
        if self.node.clock.time().is_none() {
            select(pin!(self.clock_set()), pin!(self.node.runtime.sleep(SET_TIMEOUT))).await;
        }
        self.node.clock.time().map(drop).ok_or_else(not_set)
    }

    /// Answers another engine's vote.
    pub(crate) fn tell_clock(&self) -> ClockReading {
        // It may be the voter that this engine has missed.
        if !self.membership.clock.is_confirmed.get() {
            self.membership.clock.wake.notify_one();
        }
        self.read_clock()
    }

    pub(super) fn read_clock(&self) -> ClockReading {
        let (sync, clock, host, now) = (&self.membership.clock, &self.node.clock, host_time(), uptime());
        let expected = sync.host.replace(Some((host, now))).map_or(host, |(was, at)| was.saturating_add(now - at));
        if host.abs_diff(expected) > MAX_OFFSET {
            sync.stepped_at.set(Some(now));
        }
        let since_step_s = sync.stepped_at.get().map(|at| (now - at) / SECOND);
        ClockReading {
            time: clock.time().unwrap_or(host),
            is_used: clock.is_used(),
            stored: clock.stored(),
            host,
            since_step_s,
        }
    }

    /// Takes the time in another engine's answer to SWIM.
    pub(super) fn compare_clock(&self, rank: Rank, time: Epoch) {
        let (sync, own) = (&self.membership.clock, self.read_clock());
        if own.time.abs_diff(time) > 2 * TOLERANCE {
            sync.dissenter.set(Some(rank));
            sync.wake.notify_one();
        } else if own.stored == 0 && !sync.is_confirmed.replace(true) {
            // Without data, nothing depends on the time yet: one witness will do.
            self.set_clock(own.time);
        }
    }

    /// Runs as long as the engine, from its first group map on.
    pub(super) async fn synchronise_clock(self: Rc<Self>) {
        let (sync, runtime) = (&self.membership.clock, &self.node.runtime);
        while self.group_version() == 0 {
            sync.wake.notified().await;
        }
        let began = runtime.now();
        let mut looked = began;
        loop {
            let since_look = runtime.now() - std::mem::replace(&mut looked, runtime.now());
            if planted::is(Bug::ClockStepTrusted) {
                self.set_clock(host_time());
            } else if self.needs_vote(looked - began) {
                let ballot = self.collect_votes().await;
                let agreement = ballot.count(self.node.clock.max_jump());
                if self.may_decide(&ballot, agreement, runtime.now() - began) {
                    self.follow(&ballot, agreement, since_look.min(2 * VOTE_EVERY));
                }
                runtime.sleep(VOTE_GAP).await;
            }
            self.node.clock.set_settling(sync.settles_at.get().is_some_and(|at| runtime.now() < at));
            self.report_clock();
            select(pin!(sync.wake.notified()), pin!(runtime.sleep(VOTE_EVERY))).await;
        }
    }

    fn needs_vote(&self, running: Duration) -> bool {
        let (sync, own) = (&self.membership.clock, self.read_clock());
        let has_peers = self.group.borrow().members().nth(1).is_some();
        self.node.clock.set_has_peers(has_peers);
        let awaits_swim = has_peers && own.stored == 0 && running < START_TIMEOUT;
        let differs = own.host.abs_diff(own.time) > TOLERANCE || own.stored > own.time;
        differs || sync.dissenter.get().is_some() || !(sync.is_confirmed.get() || own.is_used || awaits_swim)
    }

    async fn collect_votes(self: &Rc<Self>) -> Ballot {
        let (ranks, own_rank) = (self.group_ranks(), self.node.rank());
        let count = ranks.len().min(VOTERS);
        let voters: Vec<Rank> = (0..count).map(|at| ranks[at * ranks.len() / count]).collect();
        let bystander = self.membership.clock.dissenter.take().filter(|rank| !voters.contains(rank));
        let ask = async |rank: Rank| {
            let reading = self.call_rank_within::<_, ClockReading>(rank, Opcode::ClockRead, &(), VOTE_TIMEOUT).await;
            (rank, reading, uptime())
        };
        let asked = uptime();
        let answers = join_all(voters.iter().copied().chain(bystander).filter(|rank| *rank != own_rank).map(ask)).await;
        let mut ballot = Ballot { own: self.read_clock(), ..Ballot::default() };
        ballot.votes.extend(voters.contains(&own_rank).then_some(ballot.own));
        for (rank, reading, received) in answers {
            // Counted from its receipt, a reading is never too late, so engines don't drive each other forward.
            let aged = |time: Epoch| time.saturating_add(uptime() - received);
            match reading.map(|it| ClockReading { time: aged(it.time), host: aged(it.host), ..it }) {
                reading if bystander == Some(rank) => ballot.bystanders.extend(reading),
                Ok(reading) if span(received - asked) <= VOTE_TIMEOUT => ballot.votes.push(reading),
                // An engine of an older version has no vote.
                Err(error) if error.code() == Der::UNREG => {}
                _ => ballot.silent += 1,
            }
        }
        ballot
    }

    fn may_decide(&self, ballot: &Ballot, agreement: Agreement, running: Duration) -> bool {
        let stored = ballot.own.stored;
        let fits = stored == 0 || agreement.goal.abs_diff(stored) <= self.node.clock.max_jump();
        let timeout = if fits { START_TIMEOUT } else { DOUBTFUL_START_TIMEOUT };
        ballot.has_majority() || self.node.clock.time().is_some() || running >= timeout
    }

    fn follow(&self, ballot: &Ballot, Agreement { goal, ceiling }: Agreement, since_look: Duration) {
        let (sync, clock, own) = (&self.membership.clock, &self.node.clock, ballot.own);
        sync.is_confirmed.set(ballot.has_majority() && ballot.votes.len() > 1);
        let against = ballot.votes.iter().filter(|it| it.time <= ceiling).count();
        if clock.newest() > ceiling.saturating_add(MAX_OFFSET) && 2 * against > ballot.votes.len() + ballot.silent {
            // Its next start takes the others' time, and refuses the stores that have such epochs.
            let ahead = span(clock.newest() - goal);
            return self
                .node
                .end(Err(Der::HLC_SYNC.err(format!("its epochs are {ahead:.0?} ahead of most engines' clocks"))));
        }
        if !own.is_used || goal > own.time {
            let is_left_behind =
                |it: &ClockReading| *it != own && it.is_used && it.time.saturating_add(MAX_OFFSET) < goal;
            let jumps = clock.time().is_none() || goal > own.time.saturating_add(2 * TOLERANCE);
            if jumps && ballot.votes.iter().any(is_left_behind) {
                sync.settles_at.set(Some(self.node.runtime.now() + SETTLING));
                clock.set_settling(true);
            }
            self.set_clock(goal);
            if jumps && own.is_used {
                tracing::warn!("this engine's clock jumps {:.1?} forward, to the system's time", span(goal - own.time));
            }
        } else {
            self.set_clock(goal.max(own.time.saturating_sub(units(since_look) / 100)));
        }
    }

    fn set_clock(&self, time: Epoch) {
        self.node.clock.set(time);
        self.membership.clock.was_set.notify_waiters();
    }

    fn report_clock(&self) {
        let (ClockReading { host, time, .. }, subject) = (self.read_clock(), format!("rank {}", self.node.rank()));
        let differs = host.abs_diff(time) > MAX_OFFSET;
        let was_reported = self.membership.clock.is_reported.replace(differs);
        if !differs {
            if was_reported {
                tracing::warn!("the host's clock agrees with the system's time again");
            }
            return self.node.conditions.clear(Kind::Clock, &subject);
        }
        let how = match host {
            0 => "outside the years 2021 to 2056".to_owned(),
            _ if host > time => format!("{:.1?} ahead of the system's time", span(host - time)),
            _ => format!("{:.1?} behind the system's time", span(time - host)),
        };
        let detail = format!("the host's clock is {how}; no epoch is made from it");
        let remedy = "have all hosts follow one time server (`chronyc tracking`)".to_owned();
        if !was_reported {
            tracing::error!("{detail}; {remedy}");
        }
        self.node.conditions.raise(Condition {
            kind: Kind::Clock,
            severity: Severity::Warning,
            subject,
            detail,
            remedy,
        });
    }
}
