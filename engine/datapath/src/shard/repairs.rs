//! The repair queue of a pool shard: akeys in which a reader has met damaged data.
//!
//! An akey is queued once, with a range that spans all records that were reported. One that can't be repaired stays, and is retried with
//! back-off, and with each new pool map. The queue is bounded and volatile: what it loses, the next reader or scrub reports again.

use daos_common::UnitOid;
use daos_failpoints::planted;
use daos_failpoints::planted::Bug;
use daos_vos::AkeyPath;
use futures_channel::oneshot;
use std::cell::RefCell;
use std::collections::BTreeSet;
use std::ops::Range;
use std::time::{Duration, Instant};
use uuid::Uuid;

const ENTRIES_MAX: usize = 1024;
/// Pauses between attempts.
const PAUSE_MIN: Duration = Duration::from_millis(100);
const PAUSE_MAX: Duration = Duration::from_secs(300);
/// The longest pause while somebody watches, for each entry of the queue.
const PAUSE_WATCHED: Duration = Duration::from_secs(5);
/// How long a repair counts as pending while its sources don't answer.
const PENDING_TIMEOUT: Duration = Duration::from_secs(20);
/// How long a sector must have been unreadable before it counts as lost, and not as a passing failure of its device.
const UNREADABLE_TIMEOUT: Duration = Duration::from_secs(30);

/// An akey that may have damaged data.
#[derive(Clone, PartialEq, Eq, Debug)]
pub(crate) struct Suspect {
    pub(crate) cont: Uuid,
    pub(crate) path: AkeyPath,
}

/// How the repair of an akey stands.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(crate) enum Verdict {
    /// No damage is known any more.
    Sound,
    /// It is under way, or will be tried again soon.
    Pending,
    /// There is no sound source now.
    Unrepairable,
}

/// One attempt at a repair.
#[derive(Clone, PartialEq, Eq, Debug)]
pub(crate) struct Job {
    pub(crate) suspect: Suspect,
    pub(crate) records: Range<u64>,
}

struct Entry {
    job: Job,
    first_noted: Instant,
    /// `None`: it is unrepairable.
    pending_since: Option<Instant>,
    due: Instant,
    pause: Duration,
    was_reported: bool,
}

impl Entry {
    fn restart(&mut self, now: Instant) {
        (self.pending_since, self.due, self.pause) = (Some(now), now, PAUSE_MIN);
    }
}

/// The queue.
#[derive(Default)]
pub struct Repairs {
    entries: RefCell<Vec<Entry>>,
    /// Dropping it wakes the worker.
    worker: RefCell<Option<oneshot::Sender<()>>>,
}

impl Repairs {
    /// Queues records of an akey. Known damage doesn't hasten its next attempt: damaged replicas would keep each other busy.
    pub(crate) fn note(&self, suspect: Suspect, records: Range<u64>, now: Instant) {
        if planted::is(Bug::DamageNotRepaired) {
            return;
        }
        let mut entries = self.entries.borrow_mut();
        if let Some(entry) = entries.iter_mut().find(|entry| entry.job.suspect == suspect) {
            let span = entry.job.records.start.min(records.start)..entry.job.records.end.max(records.end);
            if span == entry.job.records {
                return;
            }
            entry.job.records = span;
            entry.restart(now);
        } else {
            if entries.len() == ENTRIES_MAX {
                let Some(oldest) = entries.iter().position(|entry| entry.pending_since.is_none()) else { return };
                entries.remove(oldest);
            }
            let (job, pending_since) = (Job { suspect, records }, Some(now));
            entries.push(Entry {
                job,
                first_noted: now,
                pending_since,
                due: now,
                pause: PAUSE_MIN,
                was_reported: false,
            });
        }
        self.worker.take();
    }

    /// Has some of the queued akeys tried again at once.
    pub(crate) fn retry(&self, which: impl Fn(&Suspect) -> bool, now: Instant) {
        self.entries
            .borrow_mut()
            .iter_mut()
            .filter(|entry| which(&entry.job.suspect))
            .for_each(|entry| entry.restart(now));
        self.worker.take();
    }

    pub(crate) fn verdict(&self, suspect: &Suspect) -> Verdict {
        match self.entries.borrow().iter().find(|entry| entry.job.suspect == *suspect) {
            None if planted::is(Bug::DamageNotRepaired) => Verdict::Unrepairable,
            None => Verdict::Sound,
            Some(entry) if entry.pending_since.is_some() => Verdict::Pending,
            Some(_) => Verdict::Unrepairable,
        }
    }

    /// The containers with unrepairable data. Shortens the pauses, so that data that was overwritten soon leaves the answer.
    pub fn unrepaired(&self, now: Instant) -> BTreeSet<Uuid> {
        let mut entries = self.entries.borrow_mut();
        let latest = now + PAUSE_WATCHED * entries.len() as u32;
        for entry in entries.iter_mut().filter(|entry| entry.due > latest) {
            entry.due = latest;
            self.worker.take();
        }
        entries.iter().filter(|entry| entry.was_reported).map(|entry| entry.job.suspect.cont).collect()
    }

    /// Whether an object shard of this id is queued, in any container.
    pub(crate) fn has_object(&self, oid: UnitOid) -> bool {
        self.entries.borrow().iter().any(|entry| entry.job.suspect.path.oid == oid)
    }

    /// Whether an akey has been damaged for so long that a read error in it won't pass.
    pub(crate) fn is_lasting(&self, suspect: &Suspect, now: Instant) -> bool {
        self.entries
            .borrow()
            .iter()
            .any(|entry| entry.job.suspect == *suspect && now >= entry.first_noted + UNREADABLE_TIMEOUT)
    }

    /// A job that is due; first those that readers wait for.
    pub(crate) fn next(&self, now: Instant) -> Option<Job> {
        let entries = self.entries.borrow();
        let due = entries.iter().filter(|entry| entry.due <= now);
        due.min_by_key(|entry| (entry.pending_since.is_none(), entry.due)).map(|entry| entry.job.clone())
    }

    /// When the next job is due.
    pub(crate) fn next_due(&self) -> Option<Instant> {
        self.entries.borrow().iter().map(|entry| entry.due).min()
    }

    /// Resolves when there is new work, or the pool shard is gone.
    pub(crate) fn changed(&self) -> oneshot::Receiver<()> {
        let (sender, receiver) = oneshot::channel();
        self.worker.replace(Some(sender));
        receiver
    }

    /// Takes the outcome of an attempt; whether the akey is unrepairable for the first time.
    pub(crate) fn finish(&self, job: &Job, verdict: Verdict, now: Instant) -> bool {
        let mut entries = self.entries.borrow_mut();
        // One whose range has grown meanwhile is due again.
        let Some(index) = entries.iter().position(|entry| entry.job == *job) else { return false };
        if verdict == Verdict::Sound {
            entries.remove(index);
            return false;
        }
        let entry = &mut entries[index];
        (entry.due, entry.pause) = (now + entry.pause, PAUSE_MAX.min(entry.pause * 2));
        entry.pending_since.take_if(|since| verdict == Verdict::Unrepairable || now >= *since + PENDING_TIMEOUT);
        entry.pending_since.is_none() && !std::mem::replace(&mut entry.was_reported, true)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use daos_common::ObjectId;

    fn suspect(number: usize) -> Suspect {
        let oid = UnitOid { oid: ObjectId { lo: number as u64, hi: 0 }, shard: 0, layout: 0 };
        Suspect { cont: Uuid::nil(), path: AkeyPath { oid, dkey: vec![1], akey: vec![2] } }
    }

    /// Aim: known damage is queued once and keeps its pause, and a full queue gives up only what is unrepairable.
    #[test]
    fn the_queue_is_bounded_and_deduplicated() {
        let (queue, now) = (Repairs::default(), Instant::now());
        queue.note(suspect(0), 0..10, now);
        queue.note(suspect(0), 20..30, now);
        let job = queue.next(now).unwrap();
        assert_eq!(job.records, 0..30);
        assert!(queue.finish(&job, Verdict::Unrepairable, now));
        queue.note(suspect(0), 5..25, now);
        assert_eq!((queue.next(now), queue.next(now + PAUSE_MIN)), (None, Some(job)));
        (1..2 * ENTRIES_MAX).for_each(|number| queue.note(suspect(number), 0..1, now));
        assert_eq!(queue.entries.borrow().len(), ENTRIES_MAX);
        assert!((1..=ENTRIES_MAX).all(|number| queue.verdict(&suspect(number)) == Verdict::Pending));
    }
}
