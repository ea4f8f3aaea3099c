//! The locks that a mount has granted, and which of them it has lost.
//!
//! Another client removes all locks of an expired session from a file's table when one is in its way. So after a gap between heartbeats
//! every file is *in doubt* until its table was seen again: the locks are either all still there, and nobody has had a conflicting one,
//! or all lost. A lost lock is remembered until its owner gives it back.

use super::table::{Lock, Table};
use daos_common::ObjectId;
use std::collections::HashMap;
use std::time::{Duration, Instant, SystemTime};

/// A point in time whose age includes a suspension of the machine, during which the monotonic clock stands still.
#[derive(Clone, Copy)]
pub struct Stamp(Instant, SystemTime);

impl Stamp {
    /// The present.
    pub fn now() -> Stamp {
        Stamp(Instant::now(), SystemTime::now())
    }

    /// Its age, by the clock that says more.
    pub fn elapsed(&self) -> Duration {
        self.0.elapsed().max(self.1.elapsed().unwrap_or_default())
    }
}

/// The locks of one session.
#[derive(Default)]
pub struct Holdings {
    files: HashMap<ObjectId, OfFile>,
    /// When the last heartbeat was sent, and for how long it is relied on.
    heartbeat: Option<(Stamp, Duration)>,
    /// Gaps between heartbeats so far.
    gaps: u64,
}

#[derive(Default)]
struct OfFile {
    held: Table,
    lost: Table,
    /// [`Holdings::gaps`] before the held locks were last stored.
    stored_after: u64,
}

impl Holdings {
    /// Notes that a heartbeat was acknowledged.
    pub fn renewed(&mut self, sent: Stamp, good_for: Duration) {
        self.gaps += u64::from(self.is_overdue());
        self.heartbeat = Some((sent, good_for));
    }

    /// How many gaps there have been between heartbeats.
    pub fn gaps(&self) -> u64 {
        self.gaps
    }

    /// Notes a lock that was asked for after so many gaps.
    pub fn granted(&mut self, file: ObjectId, session: ObjectId, lock: Lock, gaps: u64) {
        let locks = self.files.entry(file).or_insert_with(|| OfFile { stored_after: gaps, ..OfFile::default() });
        locks.held.put(session, lock);
    }

    /// Notes that an owner gives back a range, held or lost.
    pub fn released(&mut self, file: ObjectId, session: ObjectId, owner: u64, first: u64, last: u64) {
        let Some(locks) = self.files.get_mut(&file) else { return };
        locks.held.clear(session, owner, first, last);
        locks.lost.clear(session, owner, first, last);
        if locks.held.is_empty() && locks.lost.is_empty() {
            self.files.remove(&file);
        }
    }

    /// Takes a file's locks for lost if its stored table has none of the session.
    pub fn compare(&mut self, file: ObjectId, session: ObjectId, stored: &Table) {
        if let Some(locks) = self.files.get_mut(&file).filter(|_| stored.iter().all(|(holder, _)| holder != session)) {
            std::mem::take(&mut locks.held).iter().for_each(|(_, lock)| locks.lost.put(session, lock));
        }
    }

    /// Notes that a file's table was compared and stored again after so many gaps.
    pub fn reclaimed(&mut self, file: ObjectId, gaps: u64) {
        self.files.entry(file).and_modify(|locks| locks.stored_after = gaps);
    }

    /// Whether one of these owners has a lock on a file that may have been lost.
    pub fn is_in_doubt(&self, file: ObjectId, is_owner: impl Fn(u64) -> bool) -> bool {
        let doubted = self.files.get(&file).filter(|locks| locks.stored_after != self.gaps || self.is_overdue());
        doubted.is_some_and(|locks| locks.held.iter().any(|(_, lock)| is_owner(lock.owner)))
    }

    /// The locks that are held on a file.
    pub fn held(&self, file: ObjectId) -> impl Iterator<Item = Lock> {
        self.files.get(&file).into_iter().flat_map(|locks| locks.held.iter()).map(|(_, lock)| lock)
    }

    /// Whether one of these owners has lost a lock on a file.
    pub fn has_lost(&self, file: ObjectId, is_owner: impl Fn(u64) -> bool) -> bool {
        self.files.get(&file).is_some_and(|locks| locks.lost.iter().any(|(_, lock)| is_owner(lock.owner)))
    }

    fn is_overdue(&self) -> bool {
        self.heartbeat.is_some_and(|(sent, good_for)| sent.elapsed() >= good_for)
    }
}
