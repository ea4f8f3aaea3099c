//! The locks that a mount has granted, and which of them it has lost.
//!
//! Another client removes the locks of an expired session from a file's table when they are in its way. So after a gap between
//! heartbeats every file is *in doubt* until it was reclaimed: the locks are either all still there, and nobody has had a conflicting one,
//! or all count as lost. A lost lock is remembered until its owner gives it back.

use daos_common::ObjectId;
use daos_locks::mirror::Mirror;
use daos_locks::owners::{Edit, Lock, Owners};
use std::collections::HashMap;
use std::ops::RangeInclusive;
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
    /// The same of the overflow session.
    overflow_heartbeat: Option<(Stamp, Duration)>,
    /// That of the pool at the last heartbeat.
    rebuild_version: u32,
    /// Gaps between heartbeats so far. A rebuild counts as one, since a table may have been lost.
    gaps: u64,
}

/// Those on one file.
#[derive(Default)]
pub struct OfFile {
    pub held: Owners,
    pub lost: Owners,
    /// [`Holdings::gaps`] before the held locks were last stored.
    pub stored_after: u64,
    /// They may be in the table's tree, and then rely on the overflow session.
    pub overflows: bool,
    needs_repair: bool,
}

impl OfFile {
    /// Notes that an owner gives back some bytes, held or lost; the edit of the held ones.
    pub fn release(&mut self, owner: u64, bytes: RangeInclusive<u64>) -> Edit {
        self.lost.apply(&self.lost.unlocking(owner, bytes.clone()));
        let edit = self.held.unlocking(owner, bytes);
        self.held.apply(&edit);
        edit
    }

    /// Takes some held locks for lost; that edit.
    pub fn lose(&mut self, old: Vec<Lock>) -> Edit {
        for lock in &old {
            self.lost.apply(&self.lost.locking(*lock));
        }
        let edit = Edit { old, new: Vec::new() };
        self.held.apply(&edit);
        edit
    }

    /// Takes all of them for lost.
    pub fn lose_all(&mut self) {
        self.lose(self.held.iter().collect());
    }
}

impl Holdings {
    /// Notes that a heartbeat was acknowledged.
    pub fn renewed(&mut self, sent: Stamp, good_for: Duration, rebuild_version: u32) {
        self.gaps += u64::from(is_overdue(self.heartbeat) || self.rebuild_version != rebuild_version);
        self.heartbeat = Some((sent, good_for));
        self.rebuild_version = rebuild_version;
    }

    /// The same of the overflow session.
    pub fn renewed_overflow(&mut self, sent: Stamp, good_for: Duration) {
        self.gaps += u64::from(is_overdue(self.overflow_heartbeat) && self.any_overflows());
        self.overflow_heartbeat = Some((sent, good_for));
    }

    /// Whether locks rely on the overflow session.
    pub fn any_overflows(&self) -> bool {
        self.files.values().any(|locks| locks.overflows)
    }

    /// The time since the overflow session was renewed here.
    pub fn overflow_age(&self) -> Duration {
        self.overflow_heartbeat.map_or(Duration::MAX, |(sent, _)| sent.elapsed())
    }

    /// How many gaps there have been between heartbeats.
    pub fn gaps(&self) -> u64 {
        self.gaps
    }

    /// Whether no file has locks, or is about to get one.
    pub fn is_empty(&self) -> bool {
        self.files.is_empty()
    }

    /// The locks on a file.
    pub fn get(&self, file: ObjectId) -> Option<&OfFile> {
        self.files.get(&file)
    }

    /// As [`Holdings::get`].
    pub fn get_mut(&mut self, file: ObjectId) -> Option<&mut OfFile> {
        self.files.get_mut(&file)
    }

    /// The locks on a file that is being changed. It is kept at least until [`Holdings::note_mirror`].
    pub fn of(&mut self, file: ObjectId) -> &mut OfFile {
        self.files.entry(file).or_insert_with(|| OfFile { stored_after: self.gaps, ..OfFile::default() })
    }

    /// Ends a change of a file.
    pub fn note_mirror(&mut self, file: ObjectId, mirror: &Mirror) {
        let locks = self.of(file);
        locks.needs_repair = mirror.needs_repair();
        assert!(locks.held.is_empty() || !mirror.is_empty(), "a lock is held, but not stored");
        if mirror.is_empty() && locks.lost.is_empty() {
            self.files.remove(&file);
        }
    }

    /// The files whose tables may have more than is held.
    pub fn needing_repair(&self) -> Vec<ObjectId> {
        self.files.iter().filter(|(_, locks)| locks.needs_repair).map(|(file, _)| *file).collect()
    }

    /// Whether others may have removed what was stored for a file.
    pub fn is_in_doubt(&self, file: ObjectId) -> bool {
        self.get(file).is_some_and(|locks| {
            locks.stored_after != self.gaps
                || is_overdue(self.heartbeat)
                || locks.overflows && is_overdue(self.overflow_heartbeat)
        })
    }
}

fn is_overdue(heartbeat: Option<(Stamp, Duration)>) -> bool {
    heartbeat.is_some_and(|(sent, good_for)| sent.elapsed() >= good_for)
}
