//! The shards of a file, and the transactions on them.

use super::{BODY, HEADS, Planted, Promotion, World, Writes};
use daos_common::{Der, Result};
use daos_wire::place::{HeadRecord, Place};

#[derive(Clone, Copy, PartialEq, Eq, Hash, Default)]
pub(super) struct Shard {
    pub contents: Writes,
    pub has_marker: bool,
    pub lock: Option<Lock>,
}

/// A prepared transaction, by an outcome that the shard doesn't know yet.
#[derive(Clone, Copy, PartialEq, Eq, Hash)]
pub(super) enum Lock {
    Undecided,
    Committed(Change),
    Aborted,
}

#[derive(Clone, Copy, PartialEq, Eq, Hash)]
pub(super) enum Change {
    WriteHead(Writes),
    WriteBody(Writes),
    /// Marks and empties the head, and replaces the body's first chunk by what was read of the head.
    Promote(Writes),
    /// Marks and empties a head that is presumed to have no contents, and leaves the body alone.
    Mark,
}

/// A transaction that is not decided.
#[derive(Clone, Copy, PartialEq, Eq, Hash)]
pub(super) struct Request {
    pub change: Change,
    pub prepared: [bool; 3],
}

impl Request {
    pub fn new(change: Change) -> Request {
        Request { change, prepared: [false; 3] }
    }
}

impl Change {
    /// Its participants, the leader first.
    pub fn shards(self) -> &'static [usize] {
        match self {
            Change::WriteHead(_) | Change::Mark => &HEADS,
            Change::WriteBody(_) => &[BODY],
            Change::Promote(_) => &[0, 1, BODY],
        }
    }
}

impl Shard {
    pub fn record(self) -> HeadRecord {
        match self.contents {
            _ if self.has_marker => HeadRecord::Marker,
            0 => HeadRecord::Missing,
            _ => HeadRecord::Contents,
        }
    }

    /// Shard `at` without its lock, and with the writes of a transaction that is committed.
    pub fn settled(mut self, at: usize) -> Shard {
        let Some(Lock::Committed(change)) = self.lock.take() else { return self };
        match change {
            Change::WriteHead(write) | Change::WriteBody(write) => Shard { contents: self.contents | write, ..self },
            Change::Promote(copy) if at == BODY => Shard { contents: copy, ..self },
            Change::Promote(_) | Change::Mark => Shard { contents: 0, has_marker: true, ..self },
        }
    }
}

impl Promotion {
    /// A shard's answer to a read; `None` while it waits for a lock.
    pub(super) fn read(&self, world: &World, at: usize) -> Option<Result<Writes>> {
        let shard = world.shards[at];
        if shard.lock.is_some() && !self.has(Planted::ReadPassesLock) {
            return None;
        }
        let record =
            if self.has(Planted::RecordOverlooked) && !shard.has_marker { HeadRecord::Missing } else { shard.record() };
        let refusal = Place::of(record, world.predates_loss).refusal().filter(|_| at != BODY);
        Some(refusal.map_or(Ok(shard.contents), |refusal| Err(refusal.into())))
    }

    /// A shard's vote; `None` while it waits for a lock.
    pub(super) fn prepare(&self, world: &mut World, slot: usize, at: usize) -> Option<Result<()>> {
        let request = world.requests[slot].as_mut()?;
        let shard = &mut world.shards[at];
        let restart = || Some(Err(Der::TX_RESTART.into()));
        let checks_place = match request.change {
            Change::Promote(_) | Change::Mark if shard.lock.is_some() => return restart(),
            _ if shard.lock.is_some() => return None,
            Change::Promote(_) if at == BODY => false,
            Change::Promote(copy) if copy != shard.contents && !self.has(Planted::CopyNotValidated) => {
                return restart();
            }
            Change::Mark if shard.contents != 0 && !self.has(Planted::AbsenceNotChecked) => return restart(),
            Change::WriteHead(_) => !self.has(Planted::WriteNotChecked),
            Change::WriteBody(_) | Change::Promote(_) | Change::Mark => false,
        };
        if checks_place && let Some(refusal) = Place::of(shard.record(), world.predates_loss).refusal() {
            return Some(Err(refusal.into()));
        }
        shard.lock = Some(Lock::Undecided);
        request.prepared[at] = true;
        Some(Ok(()))
    }
}

impl World {
    pub(super) fn commit(&mut self, slot: usize) -> Change {
        let change = self.decide(slot, Lock::Committed);
        if let Change::WriteHead(write) | Change::WriteBody(write) = change {
            self.committed |= write;
        }
        change
    }

    pub(super) fn abort(&mut self, slot: usize) -> Change {
        self.decide(slot, |_| Lock::Aborted)
    }

    fn decide(&mut self, slot: usize, outcome: fn(Change) -> Lock) -> Change {
        let Request { change, prepared } = self.requests[slot].take().expect("a request is under way");
        for at in change.shards().iter().filter(|at| prepared[**at]) {
            self.shards[*at].lock = Some(outcome(change));
        }
        change
    }
}
