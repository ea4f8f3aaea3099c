//! Read lease: an engine serves replicated reads only while enough others have answered it recently, so a partitioned or paused
//! one returns no stale data.
//!
//! Enough is a majority, itself included, but at most [`ENOUGH`] others. The lease lasts [`LEASE`], which is shorter than the silence
//! after which others declare a rank dead (`swim::Timing`). In a large system, both sides of a partition can have that many answers. So the
//! lease is suspended while several engines are missing ([`may_be_split`]), which SWIM shows before it declares any of them dead.
//!
//! A lease that has expired and is acquired again has a new generation ([`ReadLease::generation`]). The engine must then have its pool maps
//! confirmed before it serves reads (`Target::catch_up`).
//!
//! An engine without this lease asks the service of each pool for one (`Target::take_pool_lease`).

use daos_common::Rank;
use std::cell::RefCell;
use std::collections::BTreeMap;
use std::sync::OnceLock;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::{Duration, Instant};

/// So long an answer counts, from the question on.
pub const LEASE: Duration = Duration::from_secs(3);
/// More answers than this are not asked for.
const ENOUGH: usize = 3;

/// How long the engine may trust itself; shared by its threads.
#[derive(Debug, Default)]
pub struct ReadLease {
    origin: OnceLock<Instant>,
    /// Milliseconds since `origin`; `u64::MAX`: there are no others.
    until: AtomicU64,
    /// How often contact was lost and found again.
    generation: AtomicU64,
    /// Milliseconds since `origin` before which it allows no reads.
    suspended_until: AtomicU64,
}

impl ReadLease {
    /// Of an engine that knows of no others.
    pub fn alone() -> ReadLease {
        ReadLease { until: AtomicU64::new(u64::MAX), ..ReadLease::default() }
    }

    /// Whether it is in contact at `now`.
    pub fn holds(&self, now: Instant) -> bool {
        let until = self.until.load(Ordering::Acquire);
        until == u64::MAX || self.since_origin(now) < until
    }

    /// Which time of unbroken contact `now` is in; `None`: in none.
    pub fn generation(&self, now: Instant) -> Option<u64> {
        // `until` first: it is moved on after the generation that it is of.
        (self.holds(now) && !self.is_suspended(now)).then(|| self.generation.load(Ordering::Acquire))
    }

    /// Allows no reads for some time, whoever answers.
    pub fn suspend(&self, now: Instant, time: Duration) {
        self.suspended_until.fetch_max(self.since_origin(now) + time.as_millis() as u64, Ordering::Release);
        self.generation.fetch_add(1, Ordering::Release);
    }

    fn is_suspended(&self, now: Instant) -> bool {
        let until = self.suspended_until.load(Ordering::Acquire);
        until != 0 && self.since_origin(now) < until
    }

    fn since_origin(&self, at: Instant) -> u64 {
        at.saturating_duration_since(*self.origin.get_or_init(|| at)).as_millis() as u64
    }
}

/// When each of the others was last asked something that it answered.
#[derive(Debug, Default)]
pub struct Answers {
    asked: RefCell<BTreeMap<Rank, Instant>>,
}

impl Answers {
    /// Takes note that a rank has answered a question of `asked`.
    pub fn note(&self, rank: Rank, asked: Instant) {
        let mut known = self.asked.borrow_mut();
        let last = known.entry(rank).or_insert(asked);
        *last = (*last).max(asked);
    }

    /// Whether a rank's last answer still counts.
    pub fn is_recent(&self, rank: Rank, now: Instant) -> bool {
        self.asked.borrow().get(&rank).is_some_and(|asked| now - *asked < LEASE)
    }

    /// The ranks that have answered, the latest first.
    pub fn last_heard(&self) -> Vec<Rank> {
        let asked = self.asked.borrow();
        let mut ranks: Vec<Rank> = asked.keys().copied().collect();
        ranks.sort_by_key(|rank| std::cmp::Reverse(asked[rank]));
        ranks
    }

    /// Whether the silent ones among all others are too few to give each other a lease.
    pub fn are_few_silent(&self, now: Instant, others: impl ExactSizeIterator<Item = Rank>) -> bool {
        needed(others.len()) >= others.filter(|rank| !self.is_recent(*rank, now)).count()
    }

    /// Works out at `now` until when the engine is in contact, if these are all the others.
    pub fn judge(&self, lease: &ReadLease, now: Instant, others: impl Iterator<Item = Rank>) {
        let (known, mut count) = (self.asked.borrow(), 0usize);
        let mut asked: Vec<Instant> =
            others.inspect(|_| count += 1).filter_map(|rank| known.get(&rank).copied()).collect();
        asked.sort_unstable_by(|a, b| b.cmp(a));
        let until = match count {
            0 => u64::MAX,
            _ => match asked.get(needed(count) - 1) {
                Some(last) => lease.since_origin(*last) + LEASE.as_millis() as u64,
                None => 0,
            },
        };
        if !lease.holds(now) {
            lease.generation.fetch_add(1, Ordering::Release);
        }
        lease.until.store(until, Ordering::Release);
    }
}

/// Whether the missing ones among an engine's others may be alive, hold leases of their own, and go on without it. That takes one
/// more than [`ENOUGH`] of them, but the last may not have been probed yet.
pub fn may_be_split(others: usize, missing: usize) -> bool {
    others > 2 * ENOUGH && missing >= ENOUGH
}

/// How many of so many others have to answer.
fn needed(others: usize) -> usize {
    others.div_ceil(2).min(ENOUGH)
}

/// Whether an engine may exclude so many silent ones of all others.
pub fn may_exclude(others: usize, silent: usize) -> bool {
    others.saturating_sub(silent) >= needed(others) || silent <= needed(others)
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Aim: a minority loses contact when its last answers are old, a majority doesn't, and who is alone always has it.
    #[test]
    fn who_has_a_lease() {
        let (lease, answers, start) = (ReadLease::alone(), Answers::default(), Instant::now());
        let at = |seconds: u64| start + Duration::from_secs(seconds);
        let judge = |seconds| answers.judge(&lease, at(seconds), (1..5).map(Rank));
        assert!(lease.holds(start));
        judge(0);
        assert!(!lease.holds(at(1)), "nobody has answered yet");
        answers.note(Rank(1), at(1));
        judge(1);
        assert!(!lease.holds(at(1)), "two of five");
        answers.note(Rank(2), at(2));
        judge(2);
        assert!(lease.holds(at(3)) && !lease.holds(at(4)), "three of five, until the first answer is old");
        answers.note(Rank(1), at(8));
        judge(8);
        assert!(!lease.holds(at(8)));
        answers.judge(&lease, at(8), [Rank(1)].into_iter());
        assert!(lease.holds(at(9)), "the others have left");
        answers.judge(&lease, at(9), std::iter::empty());
        assert!(lease.holds(at(1000)));
    }

    /// Aim: answers in time keep a generation going; after a gap, seen by nobody, another one begins.
    #[test]
    fn a_renewed_lease_has_a_new_generation() {
        let (lease, answers, start) = (ReadLease::alone(), Answers::default(), Instant::now());
        let spell_after_answer = |seconds: u64| {
            let now = start + Duration::from_secs(seconds);
            answers.note(Rank(1), now);
            answers.judge(&lease, now, [Rank(1)].into_iter());
            lease.generation(now)
        };
        let first = spell_after_answer(0);
        assert!(first.is_some());
        assert_eq!(spell_after_answer(2), first);
        assert_eq!(lease.generation(start + Duration::from_secs(5)), None);
        let second = spell_after_answer(6);
        assert!(second.is_some() && second != first);
    }
}
