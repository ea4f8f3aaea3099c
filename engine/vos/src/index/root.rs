//! The two root records of a store.
//!
//! | word | first | second, since format 9 |
//! |---|---|---|
//! | 0 | tree of containers | tree of marks (`marks`) |
//! | 1 | first destroyed container | tree of fragments (`fragments`) |
//! | 2 | 0 | flags; bit 0: all records are migrated |
//! | 3 | 0 | [`tracked_since`], if the log's header confirms it; release 0.3 ignores it |

use super::btree::{Entry, Tree, Words};
use crate::media::address::Addr;
use crate::media::arena::Arena;
use crate::media::arena::format::{MIGRATED, ROOT, ROOT_EXTENSION};
use crate::media::bytes::{Mem, damaged};
use crate::media::record;
use crate::media::scatter::Fragment;
use crate::media::tx::Tx;
use crate::media::version::Hlc;
use crate::types::Format;
use daos_common::Result;
use daos_common::reach::Reach;
use uuid::Uuid;

/// The first root record.
pub(crate) struct Root {
    pub(crate) containers: Tree<UuidEntry>,
    /// The list of containers that await garbage collection.
    pub(crate) destroyed: Option<Addr>,
}

impl Root {
    pub(crate) fn read(mem: &impl Mem) -> Result<Root> {
        let [containers, destroyed, ..] = record::read(mem, ROOT)?;
        Ok(Root { containers: Tree::decode(containers), destroyed: Addr::new(destroyed) })
    }

    pub(crate) fn store(&mut self, tx: &mut Tx<'_>) -> Result<()> {
        let containers = self.containers.persist(tx)?;
        tx.set_record(ROOT, [containers, Addr::encode(self.destroyed), 0, 0])
    }
}

/// The second root record. In format 8, reading it fails.
pub(crate) struct RootExtension {
    pub(crate) marks: Tree<Mark>,
    pub(crate) fragments: Tree<Fragment>,
    pub(crate) is_migrated: bool,
    pub(crate) tracked_since: Option<Hlc>,
}

/// See [`crate::VosPool::tracked_since`].
pub(crate) fn tracked_since(mem: &Arena) -> Result<Option<Hlc>> {
    Ok(if mem.layout().format < Format::V9 || !mem.is_tracked()? {
        None
    } else {
        RootExtension::read(mem)?.tracked_since
    })
}

impl RootExtension {
    /// Writes the first one, into bytes that format 8 leaves unused.
    pub(crate) fn create(tx: &mut Tx<'_>) -> Result<()> {
        tx.set_record(ROOT_EXTENSION, [0; 4])
    }

    pub(crate) fn read(mem: &impl Mem) -> Result<RootExtension> {
        let [marks, fragments, flags, tracked_since] = record::read(mem, ROOT_EXTENSION)?;
        Ok(RootExtension {
            marks: Tree::decode(marks),
            fragments: Tree::decode(fragments),
            is_migrated: flags & MIGRATED != 0,
            tracked_since: (tracked_since != 0).then_some(Hlc(tracked_since)),
        })
    }

    pub(crate) fn store(&mut self, tx: &mut Tx<'_>) -> Result<()> {
        let words = [
            self.marks.persist(tx)?,
            self.fragments.persist(tx)?,
            if self.is_migrated { MIGRATED } else { 0 },
            self.tracked_since.unwrap_or_default().0,
        ];
        tx.set_record(ROOT_EXTENSION, words)
    }
}

/// Points to the record of a container or transaction.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(crate) struct UuidEntry {
    pub(crate) uuid: Uuid,
    pub(crate) record: Addr,
}

impl UuidEntry {
    pub(crate) fn key_of(uuid: Uuid) -> Words {
        let (hi, lo) = uuid.as_u64_pair();
        [hi, lo, 0]
    }
}

impl Entry for UuidEntry {
    fn encode(&self) -> [u64; 4] {
        let (hi, lo) = self.uuid.as_u64_pair();
        [hi, lo, 0, self.record.get()]
    }

    fn decode([hi, lo, _, record]: [u64; 4]) -> Result<UuidEntry> {
        Ok(UuidEntry { uuid: Uuid::from_u64_pair(hi, lo), record: Addr::decode(record)? })
    }
}

/// What a mark says about its owner. There is room for 256 kinds.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(crate) enum MarkKind {
    /// An object was written at the epoch.
    Written = 0,
    /// A dkey of an object was created or punched at the epoch.
    KeysChanged = 1,
    /// DTX resync committed an older write to an object at the epoch, so a replica that was whole before may lack it.
    Resynced = 2,
    /// A stretch of a container's history that ends at the epoch is aggregated.
    Aggregated = 3,
    /// A file whose home the object is has this reach since the epoch. It has at most one of each of the three.
    ReachesFew = 4,
    ReachesSeveral = 5,
    ReachesAll = 6,
}

impl MarkKind {
    pub(crate) const ALL: [MarkKind; 7] = [
        MarkKind::Written,
        MarkKind::KeysChanged,
        MarkKind::Resynced,
        MarkKind::Aggregated,
        MarkKind::ReachesFew,
        MarkKind::ReachesSeveral,
        MarkKind::ReachesAll,
    ];
    pub(crate) const REACHES: [(Reach, MarkKind); 3] = [
        (Reach::Few, MarkKind::ReachesFew),
        (Reach::Several, MarkKind::ReachesSeveral),
        (Reach::All, MarkKind::ReachesAll),
    ];
}

/// An epoch that belongs to an object or container, whose record is at `owner`.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(crate) struct Mark {
    pub(crate) owner: Addr,
    pub(crate) kind: MarkKind,
    pub(crate) epoch: Hlc,
}

impl Entry for Mark {
    fn encode(&self) -> [u64; 4] {
        [self.owner.get() << 8 | self.kind as u64, self.epoch.0, 0, 0]
    }

    fn decode([series, epoch, ..]: [u64; 4]) -> Result<Mark> {
        let kind = *MarkKind::ALL.get(series as u8 as usize).ok_or_else(|| damaged("a mark of an unknown kind"))?;
        Ok(Mark { owner: Addr::decode(series >> 8)?, kind, epoch: Hlc(epoch) })
    }
}

impl Entry for Fragment {
    fn encode(&self) -> [u64; 4] {
        [self.virtual_unit, self.stored.units, 0, self.stored.unit]
    }

    fn decode([virtual_unit, units, _, unit]: [u64; 4]) -> Result<Fragment> {
        Ok(Fragment::new(virtual_unit, unit, units))
    }
}
