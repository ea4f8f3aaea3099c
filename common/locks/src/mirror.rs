//! Keeps a session's entries in a file's table in step with the locks of its owners.
//!
//! Owners that hold the same range share an entry, so only the first and the last of them send anything.
//!
//! Other clients remove the entries of an expired session that are in their way. So an entry is replaced only on the condition that it is
//! still there: else a lock would be taken for continuous that another client has had meanwhile. A reclaim replaces all entries by ones
//! with new tags, so a removal that was decided before it finds nothing.

use crate::change::{BATCH, Change};
use crate::entry::{Entry, Range};
use crate::owners::Edit;
use std::collections::BTreeMap;

/// How often the entries of an abandoned request are removed. At one sweep in four seconds, that outlasts an RPC's timeout twice.
const SWEEPS: u32 = 30;

/// A file's table, as one session reaches it.
pub trait Remote {
    /// After this, a change may or may not have been applied.
    type Error;

    /// An entry of the session with a new tag.
    fn new_entry(&mut self, range: Range) -> Entry;

    /// Applies a change.
    ///
    /// # Errors
    /// Its outcome is unknown.
    fn apply(&mut self, change: &Change) -> Result<Verdict, Self::Error>;
}

/// How a step has ended.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
#[must_use]
pub enum Verdict {
    /// As wanted.
    Done,
    /// Without a change: this entry of another session is in the way.
    Blocked(Entry),
    /// A required entry is gone. All locks of the session on this file count as lost.
    Lost,
}

/// How the stored entries relate to the ranges that are held.
#[derive(Clone, Copy, PartialEq, Eq, Default, Debug)]
pub enum State {
    /// One to one.
    #[default]
    Exact,
    /// One entry covers the whole file, and no edit is sent.
    Delegated,
    /// They may cover more. Nothing is granted before a [reclaim](Mirror::reclaim).
    Stale,
}

/// What a session has in one table.
#[derive(Default)]
pub struct Mirror {
    state: State,
    /// How many owners hold each range.
    held: BTreeMap<Range, usize>,
    stored: BTreeMap<Range, Entry>,
    /// A replacement whose outcome is unknown.
    unanswered: Option<Change>,
    /// Entries that may be stored, and that no lock relies on.
    garbage: Vec<Entry>,
    /// Garbage that a request without an answer may yet store, with the sweeps that are left for it.
    abandoned: BTreeMap<Entry, u32>,
}

impl Mirror {
    /// Its state.
    pub fn state(&self) -> State {
        self.state
    }

    /// Whether the table may have more than it should.
    pub fn needs_repair(&self) -> bool {
        self.state == State::Stale || !self.garbage.is_empty() || !self.abandoned.is_empty()
    }

    /// Whether so few ranges are held that a reclaim is one change, with room to spare.
    pub fn is_small(&self) -> bool {
        self.held.len() < BATCH / 2
    }

    /// Whether nothing is held or stored.
    pub fn is_empty(&self) -> bool {
        self.stored.is_empty() && !self.needs_repair()
    }

    /// Stores an edit that takes a lock. It counts only if it is done.
    ///
    /// # Errors
    /// Those of `remote`.
    pub fn lock<R: Remote>(&mut self, remote: &mut R, edit: &Edit) -> Result<Verdict, R::Error> {
        assert_ne!(self.state, State::Stale, "a reclaim comes first");
        let counts = self.counts_after(edit);
        let verdict = self.store(remote, &counts)?;
        if verdict == Verdict::Done {
            self.hold(&counts);
        }
        Ok(verdict)
    }

    /// Stores an edit that only gives up bytes. It counts in any case, and is never blocked.
    ///
    /// # Errors
    /// Those of `remote`.
    pub fn unlock<R: Remote>(&mut self, remote: &mut R, edit: &Edit) -> Result<Verdict, R::Error> {
        let counts = self.counts_after(edit);
        self.hold(&counts);
        if self.state == State::Stale {
            return self.reclaim(remote);
        }
        self.store(remote, &counts).map(|verdict| self.lost_unless_done(verdict))
    }

    /// Notes that locks end because of an error. The next reclaim stores that.
    pub fn give_up(&mut self, edit: &Edit) {
        assert!(self.state == State::Stale && edit.new.is_empty());
        self.hold(&self.counts_after(edit));
    }

    /// Replaces the entries by one that covers the file, unless another session has any.
    ///
    /// # Errors
    /// Those of `remote`.
    pub fn delegate<R: Remote>(&mut self, remote: &mut R) -> Result<Verdict, R::Error> {
        assert_eq!(self.state, State::Exact, "a reclaim comes first");
        let verdict = self.replace(remote, self.stored.values().copied().collect(), vec![Range::ALL])?;
        if verdict == Verdict::Done {
            self.state = State::Delegated;
        }
        Ok(verdict)
    }

    /// Finds out whether the locks have been stored all the time, and gives each range a new entry. It is never blocked.
    ///
    /// # Errors
    /// Those of `remote`.
    pub fn reclaim<R: Remote>(&mut self, remote: &mut R) -> Result<Verdict, R::Error> {
        if let Some(change) = self.unanswered.clone() {
            match remote.apply(&Change { require: change.add.clone(), ..Change::default() })? {
                Verdict::Done => self.note_replaced(&change.remove, &change.add),
                _ => self.abandon(&change.add),
            }
            self.unanswered = None;
        }
        // Else failed attempts would fill the table with copies.
        self.state = State::Stale;
        self.collect_garbage(remote)?;
        let (old, new) = (self.stored.values().copied().collect(), self.held.keys().copied().collect());
        self.replace(remote, old, new).map(|verdict| self.lost_unless_done(verdict))
    }

    /// Removes the entries that the other calls have given up.
    ///
    /// # Errors
    /// Those of `remote`.
    pub fn collect_garbage<R: Remote>(&mut self, remote: &mut R) -> Result<(), R::Error> {
        while let Some(batch) = self.garbage.rchunks(BATCH).next() {
            let _always_done = remote.apply(&Change { remove: batch.to_vec(), ..Change::default() })?;
            self.garbage.truncate(self.garbage.len() - batch.len());
        }
        Ok(())
    }

    /// As [`Mirror::collect_garbage`], with what abandoned requests may have stored since.
    ///
    /// # Errors
    /// Those of `remote`.
    pub fn sweep<R: Remote>(&mut self, remote: &mut R) -> Result<(), R::Error> {
        self.collect_garbage(remote)?;
        self.garbage.extend(self.abandoned.keys());
        self.abandoned.retain(|_, sweeps| {
            *sweeps -= 1;
            *sweeps > 0
        });
        self.collect_garbage(remote)
    }

    fn abandon(&mut self, entries: &[Entry]) {
        self.garbage.extend(entries);
        self.abandoned.extend(entries.iter().map(|entry| (*entry, SWEEPS)));
    }

    /// The holders of each range that an edit names.
    fn counts_after(&self, edit: &Edit) -> BTreeMap<Range, usize> {
        let mut counts = BTreeMap::new();
        for (locks, step) in [(&edit.new, 1), (&edit.old, -1)] {
            for range in locks.iter().copied().map(Range::from) {
                let count = counts.entry(range).or_insert_with(|| self.held.get(&range).copied().unwrap_or(0));
                *count = count.checked_add_signed(step).expect("only a range that is held is given up");
            }
        }
        counts
    }

    fn hold(&mut self, counts: &BTreeMap<Range, usize>) {
        for (&range, &count) in counts {
            if count == 0 {
                self.held.remove(&range);
            } else {
                self.held.insert(range, count);
            }
        }
    }

    fn store<R: Remote>(&mut self, remote: &mut R, counts: &BTreeMap<Range, usize>) -> Result<Verdict, R::Error> {
        if self.state == State::Delegated {
            return Ok(Verdict::Done);
        }
        let (mut old, mut new) = (Vec::new(), Vec::new());
        for (range, count) in counts {
            match (self.stored.get(range), count) {
                (Some(entry), 0) => old.push(*entry),
                (None, 1..) => new.push(*range),
                _ => {}
            }
        }
        self.replace(remote, old, new)
    }

    fn replace<R: Remote>(&mut self, remote: &mut R, old: Vec<Entry>, new: Vec<Range>) -> Result<Verdict, R::Error> {
        let new: Vec<Entry> = new.into_iter().map(|range| remote.new_entry(range)).collect();
        // An error leaves it so.
        self.state = State::Stale;
        let verdict = if new.is_empty() {
            self.garbage.extend(&old);
            Verdict::Done
        } else if old.len().max(new.len()) <= BATCH {
            let change = Change { require: old.clone(), remove: old.clone(), add: new.clone() };
            let verdict = remote.apply(self.unanswered.insert(change))?;
            self.unanswered = None;
            verdict
        } else {
            self.replace_in_batches(remote, &old, &new)?
        };
        self.state = State::Exact;
        match verdict {
            Verdict::Done => self.note_replaced(&old, &new),
            Verdict::Blocked(_) => {}
            Verdict::Lost => self.lose_all(),
        }
        Ok(verdict)
    }

    /// If the old entries are still there once all new ones are, there was no gap between them.
    fn replace_in_batches<R: Remote>(
        &mut self,
        remote: &mut R,
        old: &[Entry],
        new: &[Entry],
    ) -> Result<Verdict, R::Error> {
        let additions = new.chunks(BATCH).map(|batch| Change { add: batch.to_vec(), ..Change::default() });
        let checks = old.chunks(BATCH).map(|batch| Change { require: batch.to_vec(), ..Change::default() });
        let garbage_before = self.garbage.len();
        for change in additions.chain(checks) {
            match remote.apply(&change).inspect_err(|_| self.abandon(&change.add))? {
                Verdict::Done => self.garbage.extend(change.add),
                refusal => return Ok(refusal),
            }
        }
        self.garbage.splice(garbage_before.., old.iter().copied());
        Ok(Verdict::Done)
    }

    fn note_replaced(&mut self, old: &[Entry], new: &[Entry]) {
        for entry in old {
            self.stored.remove(&entry.range);
        }
        self.stored.extend(new.iter().map(|entry| (entry.range, *entry)));
    }

    /// For a step that asks for nothing new: another session can block it only if it has got one of the locks.
    fn lost_unless_done(&mut self, verdict: Verdict) -> Verdict {
        if verdict == Verdict::Done {
            return verdict;
        }
        self.lose_all();
        Verdict::Lost
    }

    fn lose_all(&mut self) {
        self.held.clear();
        self.garbage.extend(std::mem::take(&mut self.stored).into_values());
    }
}
