//! Whether an engine is in contact with enough others to know that it counts.
//!
//! Others take a silent engine for dead and go on without it. It may only be cut off from them, or have stood still; what it
//! then answers to clients that are with it could be old. So it answers reads of replicated data only as long as enough others
//! have answered it lately: as many as make a majority with it, [`ENOUGH`] at most. Silence lasts longer than [`LATELY`]
//! before anybody draws a conclusion from it (`swim::Timing`).
//!
//! Contact that was lost and found again is a new [`Contact::spell`]: what happened between two of them the engine has to ask
//! for before it answers again (`Target::catch_up`).

use daos_common::Rank;
use std::cell::RefCell;
use std::collections::BTreeMap;
use std::sync::OnceLock;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::{Duration, Instant};

/// So long an answer counts, from the question on.
const LATELY: Duration = Duration::from_secs(3);
/// More answers than this are not asked for.
const ENOUGH: usize = 3;

/// How long the engine may trust itself; shared by its threads.
#[derive(Debug, Default)]
pub struct Contact {
    origin: OnceLock<Instant>,
    /// Milliseconds since `origin`; `u64::MAX`: there are no others.
    until: AtomicU64,
    /// How often contact was lost and found again.
    spell: AtomicU64,
}

impl Contact {
    /// Of an engine that knows of no others.
    pub fn alone() -> Contact {
        Contact { origin: OnceLock::new(), until: AtomicU64::new(u64::MAX), spell: AtomicU64::new(0) }
    }

    /// Whether it is in contact at `now`.
    pub fn holds(&self, now: Instant) -> bool {
        let until = self.until.load(Ordering::Acquire);
        until == u64::MAX || self.since_origin(now) < until
    }

    /// Which time of unbroken contact `now` is in; `None`: in none.
    pub fn spell(&self, now: Instant) -> Option<u64> {
        // `until` first: it is moved on after the spell that it is of.
        self.holds(now).then(|| self.spell.load(Ordering::Acquire))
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

    /// Works out at `now` until when the engine is in contact, if these are all the others.
    pub fn judge(&self, contact: &Contact, now: Instant, others: impl Iterator<Item = Rank>) {
        let (known, mut count) = (self.asked.borrow(), 0usize);
        let mut asked: Vec<Instant> =
            others.inspect(|_| count += 1).filter_map(|rank| known.get(&rank).copied()).collect();
        asked.sort_unstable_by(|a, b| b.cmp(a));
        let until = match count {
            0 => u64::MAX,
            // With this engine they are more than half of all.
            _ => match asked.get(count.div_ceil(2).min(ENOUGH) - 1) {
                Some(last) => contact.since_origin(*last) + LATELY.as_millis() as u64,
                None => 0,
            },
        };
        if !contact.holds(now) {
            contact.spell.fetch_add(1, Ordering::Release);
        }
        contact.until.store(until, Ordering::Release);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Aim: a minority loses contact when its last answers are old, a majority doesn't, and who is alone always has it.
    #[test]
    fn who_is_in_contact() {
        let (contact, answers, start) = (Contact::alone(), Answers::default(), Instant::now());
        let at = |seconds: u64| start + Duration::from_secs(seconds);
        let judge = |seconds| answers.judge(&contact, at(seconds), (1..5).map(Rank));
        assert!(contact.holds(start));
        judge(0);
        assert!(!contact.holds(at(1)), "nobody has answered yet");
        answers.note(Rank(1), at(1));
        judge(1);
        assert!(!contact.holds(at(1)), "two of five");
        answers.note(Rank(2), at(2));
        judge(2);
        assert!(contact.holds(at(3)) && !contact.holds(at(4)), "three of five, until the first answer is old");
        answers.note(Rank(1), at(8));
        judge(8);
        assert!(!contact.holds(at(8)));
        answers.judge(&contact, at(8), [Rank(1)].into_iter());
        assert!(contact.holds(at(9)), "the others have left");
        answers.judge(&contact, at(9), std::iter::empty());
        assert!(contact.holds(at(1000)));
    }

    /// Aim: answers in time keep a spell going; after a gap, seen by nobody, another one begins.
    #[test]
    fn contact_found_again_is_a_new_spell() {
        let (contact, answers, start) = (Contact::alone(), Answers::default(), Instant::now());
        let spell_after_answer = |seconds: u64| {
            let now = start + Duration::from_secs(seconds);
            answers.note(Rank(1), now);
            answers.judge(&contact, now, [Rank(1)].into_iter());
            contact.spell(now)
        };
        let first = spell_after_answer(0);
        assert!(first.is_some());
        assert_eq!(spell_after_answer(2), first);
        assert_eq!(contact.spell(start + Duration::from_secs(5)), None);
        let second = spell_after_answer(6);
        assert!(second.is_some() && second != first);
    }
}
