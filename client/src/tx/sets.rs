//! The read set and the write set of a transaction, as its commit gets them.

use crate::object::handle::Object;
use crate::object::route::Route;
use crate::runtime::memory::UserMemory;
use daos_common::lost::FORGET_DKEY;
use daos_common::placement::Layout;
use daos_common::reach::Reach;
use daos_common::{Epoch, Iod, Iods, Key, ObjectId, flags};
use daos_erasure::Rows;
use daos_wire::tx::{Peeked, ReadScope};
use rustc_hash::FxHashMap;
use std::sync::Arc;

/// Something read in one group of an object.
#[derive(Clone, PartialEq, Eq, Hash, Debug)]
pub(crate) struct Read {
    pub(crate) oid: ObjectId,
    pub(crate) route: Route,
    pub(crate) scope: ReadScope,
}

/// A write in one group of an object.
#[derive(Clone)]
pub(crate) struct Write {
    pub(crate) oid: ObjectId,
    pub(crate) route: Route,
    pub(crate) change: Change,
}

/// What a write does.
#[derive(Clone)]
pub(crate) enum Change {
    Update { dkey: Key, flags: u64, iods: Iods, data: Data },
    Punch { dkeys: Vec<Vec<u8>>, akeys: Vec<Vec<u8>>, flags: u64 },
}

/// Sets `WITH_PUNCH` on the updates if the writes punch something and add little else, as a removal or a truncate does. It comes before
/// frames and parity are made, which can turn a punch into a large write.
pub(crate) fn mark_removal(mut writes: Vec<Write>) -> Vec<Write> {
    const UNMARKED_MAX_BYTES: u64 = 4096;
    let changes = || writes.iter().map(|write| &write.change);
    let unmarked = || changes().filter(|change| !change.is_cleanup()).map(|change| change.memory().len());
    if changes().any(Change::is_punch) && unmarked().sum::<u64>() <= UNMARKED_MAX_BYTES {
        for write in &mut writes {
            if let Change::Update { flags, .. } = &mut write.change {
                *flags |= flags::WITH_PUNCH;
            }
        }
    }
    writes
}

impl Change {
    pub(crate) fn flags(&self) -> u64 {
        let (Change::Update { flags, .. } | Change::Punch { flags, .. }) = self;
        *flags
    }

    /// Whether it only removes keys, values or extents.
    fn is_punch(&self) -> bool {
        match self {
            Change::Update { iods, .. } => iods.iter().all(|iod| iod.size == 0),
            // A punch of this dkey only clears a loss record, and frees no space. A file's first hard link makes one.
            Change::Punch { dkeys, .. } => !matches!(&dkeys[..], [only] if only[..] == FORGET_DKEY[..]),
        }
    }

    /// Whether it may use what a target keeps for removals.
    pub(crate) fn is_cleanup(&self) -> bool {
        !matches!(self, Change::Update { flags, .. } if flags & flags::WITH_PUNCH == 0)
    }

    /// Its data, which is valid as long as it lives.
    pub(crate) fn memory(&self) -> UserMemory {
        match self {
            Change::Update { data: Data::Copied(bytes), .. } => UserMemory::of_bytes(bytes),
            Change::Update { data: Data::Borrowed(memory), .. } => memory.clone(),
            Change::Punch { .. } => UserMemory::default(),
        }
    }
}

/// Data of an update.
#[derive(Clone)]
pub(crate) enum Data {
    Copied(Vec<u8>),
    /// In the application's memory, until the commit.
    Borrowed(UserMemory),
}

/// Where the objects of a transaction were last found: placing one anew takes as long as it has shards, in a large pool a millisecond.
pub(crate) type Layouts = FxHashMap<ObjectId, Arc<Layout>>;

/// What a commit sends.
#[derive(Default)]
pub(crate) struct Committing {
    pub(crate) read_epoch: Epoch,
    pub(crate) read_version: u32,
    pub(crate) reads: Vec<Read>,
    pub(crate) writes: Vec<Write>,
    /// Of all objects that are read or written.
    pub(crate) layouts: Layouts,
    /// Of the erasure-coded objects that are written ([`crate::commit::parity`]).
    pub(crate) parity: Vec<Parity>,
    /// The files whose punches are among the writes.
    pub(crate) removals: Vec<Removal>,
    pub(crate) unlink: Option<daos_wire::tx::Unlink>,
    /// `TxHeader::waits`.
    pub(crate) waits: bool,
    /// What the leader has told with a refusal.
    pub(crate) instead: Vec<Peeked>,
}

impl Committing {
    pub(crate) fn has_preconditions(&self) -> bool {
        self.reads.iter().any(|read| read.scope.is_presumed())
    }

    /// That of changes to an object outside any transaction, which wait for locks.
    pub(crate) fn of_object(object: &Object, writes: Vec<Write>) -> Committing {
        Committing {
            writes: mark_removal(writes),
            layouts: Layouts::from_iter([(object.oid(), object.current_layout().into_owned())]),
            waits: true,
            ..Committing::default()
        }
    }
}

/// New parity of one array.
pub(crate) struct Parity {
    pub(crate) oid: ObjectId,
    pub(crate) route: Route,
    pub(crate) dkey: Vec<u8>,
    /// Its extents are rows.
    pub(crate) iod: Iod,
    /// The rows, by parity shard.
    pub(crate) rows: Vec<Rows>,
}

/// A file that a transaction punches. That is sent only to where the file is believed to be, on the condition that this is so.
#[derive(Clone, Copy)]
pub(crate) struct Removal {
    pub(crate) file: ObjectId,
    pub(crate) head: Option<ObjectId>,
    /// The groups of its body that are punched; `None`: it is in its head.
    pub(crate) reach: Option<Reach>,
}

impl Removal {
    /// Its punches; `groups` tells the number of the body's.
    pub(crate) fn writes(self, groups: impl FnOnce() -> u32) -> Vec<Write> {
        assert!(self.head.is_some() || self.reach.is_some(), "a removal punches some part of its file");
        let punch = |oid, group, flags| Write {
            oid,
            route: Route::Group(group),
            change: Change::Punch { dkeys: Vec::new(), akeys: Vec::new(), flags },
        };
        let mut writes = Vec::from_iter(self.head.map(|head| punch(head, 0, self.reach.map_or(flags::IN_HEAD, |_| 0))));
        if let Some(reach) = self.reach {
            let groups = groups();
            let condition = |group| if group == Reach::home(groups) { reach.condition() } else { 0 };
            writes.extend(reach.groups(groups).into_iter().map(|group| punch(self.file, group, condition(group))));
        }
        writes
    }

    /// Whether a write is one of them.
    pub(crate) fn has(self, write: &Write) -> bool {
        write.oid.file() == self.file && matches!(&write.change, Change::Punch { dkeys, .. } if dkeys.is_empty())
    }
}
