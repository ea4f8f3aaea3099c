//! The record of an object shard, and access to its dkeys.
//!
//! | word | field |
//! |---|---|
//! | 0 | word 3 minus the epoch at which a dkey was last created or punched |
//! | 1 | tree of punches. Since format 9 its low four bits are flags: 1 it has marks, 2 its past times are stored, 4 and 8 its [`Retention`] |
//! | 2 | key tree of the dkeys |
//! | 3 | epoch of the newest write or punch |
//!
//! All functions fail with `DF_INVAL` on damage, with `INVAL` for a bad key, and changes with `NOSPACE`.

use super::btree::{Entry, Tree, Words};
use super::dkey::Dkey;
use super::history::History;
use super::key_record::KeyRef;
use super::keys::{KeyEntry, KeyTree, Lookup, prefetch_near};
use super::marks::Marks;
use super::packed::Packed;
use super::root::MarkKind;
use crate::media::address::Addr;
use crate::media::bytes::Mem;
use crate::media::dkey_hints::{DkeyHints, hint_hash};
use crate::media::record;
use crate::media::tx::Tx;
use crate::media::version::{Hlc, View};
use crate::types::{Format, Retention};
use daos_common::ids::TYPE_BYTE_ARRAY;
use daos_common::reach::Reach;
use daos_common::{Result, UnitOid};
use std::ops::RangeInclusive;

const HAS_MARKS: u64 = 1;
const STORES_TIMES: u64 = 2;
const KEPT: u64 = 4;
const RELEASED: u64 = 8;
const FLAGS: u64 = 0xf;
/// Trees of this height get hints; in tests all do.
const HINTED_LEVELS: usize = if cfg!(test) { 1 } else { 3 };
/// `DAOS_OT_MULTI_HASHED`.
const TYPE_OF_DIRECTORIES: u8 = 0;

/// Whether an object has the type that libdfs gives to directories.
pub(crate) fn is_directory(oid: UnitOid) -> bool {
    oid.oid.type_byte() == TYPE_OF_DIRECTORIES
}

/// Whether an object has the type that libdfs gives to files, or is the head of one.
pub(crate) fn is_file(oid: UnitOid) -> bool {
    oid.oid.file().type_byte() == TYPE_BYTE_ARRAY
}

/// The key of an object in a tree.
pub(crate) fn object_key(oid: UnitOid) -> Words {
    oid.sort_key()
}

/// The inverse of [`object_key`].
pub(crate) fn object_of(key: Words) -> UnitOid {
    UnitOid::from_sort_key(key)
}

/// An entry of a container's tree of objects.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(crate) struct ObjectEntry {
    pub(crate) oid: UnitOid,
    pub(crate) record: Addr,
}

impl Entry for ObjectEntry {
    fn encode(&self) -> [u64; 4] {
        let [hi, lo, shard] = object_key(self.oid);
        [hi, lo, shard, self.record.get()]
    }

    fn decode([hi, lo, shard, record]: [u64; 4]) -> Result<ObjectEntry> {
        Ok(ObjectEntry { oid: object_of([hi, lo, shard]), record: Addr::decode(record)? })
    }
}

/// An object as it was read. After a change it has to be [stored](Object::store).
#[derive(Clone, Copy, Debug)]
pub(crate) struct Object {
    pub(crate) oid: UnitOid,
    pub(crate) at: Addr,
    pub(crate) punches: History,
    pub(crate) dkeys: KeyTree,
    /// The newest write or punch.
    pub(crate) written: Hlc,
    /// In a directory, the newest creation or punch of a dkey. Otherwise the same as `written`.
    pub(crate) keys_changed: Hlc,
    /// It may have marks.
    pub(crate) has_marks: bool,
    /// Its times in all snapshots are in this record or in its marks.
    pub(crate) stores_times: bool,
    /// The flags of its [`Object::retention`].
    pub(crate) retention_flags: u8,
}

impl Object {
    #[inline]
    pub(crate) fn read(mem: &impl Mem, ObjectEntry { oid, record: at }: ObjectEntry) -> Result<Object> {
        let [keys_age, punches, dkeys, written] = record::read(mem, at)?;
        Ok(Object {
            oid,
            at,
            punches: Tree::decode(punches & !FLAGS),
            dkeys: KeyTree::decode(dkeys, oid.oid.dkey_order()),
            written: Hlc(written),
            keys_changed: Hlc(written.saturating_sub(keys_age)),
            has_marks: punches & HAS_MARKS != 0,
            stores_times: punches & STORES_TIMES != 0,
            retention_flags: (punches & (KEPT | RELEASED)) as u8,
        })
    }

    pub(crate) fn retention(&self) -> Retention {
        match u64::from(self.retention_flags) {
            0 => Retention::None,
            KEPT => Retention::Kept,
            _ => Retention::Released,
        }
    }

    pub(crate) fn store_retention(mut self, tx: &mut Tx<'_>, retention: Retention) -> Result<()> {
        assert!(tx.format() >= Format::V9, "format 8 has no flags");
        self.retention_flags = match retention {
            Retention::None => 0,
            Retention::Kept => KEPT as u8,
            Retention::Released => RELEASED as u8,
        };
        self.store(tx)
    }

    /// The epoch of its punch, if it is a shard of a file and hasn't been written since.
    pub(crate) fn removed_at(&self, mem: &impl Mem) -> Result<Option<Hlc>> {
        if self.punches.is_empty() || !is_file(self.oid) {
            return Ok(None);
        }
        Ok(Some(self.punches.newest_epoch(mem, Hlc::MAX)?).filter(|punched| *punched >= self.written))
    }

    /// Writes the record of an empty object.
    pub(super) fn create(tx: &mut Tx<'_>, oid: UnitOid) -> Result<ObjectEntry> {
        let flags = if tx.format() >= Format::V9 { STORES_TIMES } else { 0 };
        Ok(ObjectEntry { oid, record: tx.new_record([0, flags, 0, 0], &[])? })
    }

    #[inline]
    pub(crate) fn store(&mut self, tx: &mut Tx<'_>) -> Result<()> {
        assert!(self.keys_changed <= self.written, "a change of the keys is a write");
        let flags = if self.has_marks { HAS_MARKS } else { 0 } | if self.stores_times { STORES_TIMES } else { 0 };
        let punches = self.punches.persist(tx)? | flags | u64::from(self.retention_flags);
        tx.set_record(self.at, [self.written.0 - self.keys_changed.0, punches, self.dkeys.encode(), self.written.0])
    }

    /// The view of its dkeys at an epoch.
    #[inline]
    pub(crate) fn view(&self, mem: &impl Mem, epoch: Hlc) -> Result<View> {
        self.punches.narrow(mem, View::at(epoch))
    }

    /// Whether it has a dkey that [exists](Dkey::exists).
    pub(crate) fn exists(&self, mem: &impl Mem, epoch: Hlc) -> Result<bool> {
        let view = self.view(mem, epoch)?;
        self.dkeys.any(mem, |dkey| self.dkey(mem, dkey)?.exists(mem, view))
    }

    /// Reads one of its dkeys.
    #[inline]
    pub(crate) fn dkey(&self, mem: &impl Mem, dkey: KeyRef) -> Result<Dkey> {
        Dkey::read(mem, dkey.addr(), self.oid.oid.akey_order())
    }

    /// As [`KeyTree::find`], through the hints. `mem` has no uncommitted changes.
    #[inline]
    pub(crate) fn find_hinted(&self, mem: &impl Mem, hints: &mut DkeyHints, key: &[u8]) -> Result<Option<KeyRef>> {
        let Some(hash) = self.hint_hash(key) else { return self.dkeys.find(mem, key) };
        if let Some(found) = recent(mem, hints, hash, key)? {
            return Ok(Some(found));
        }
        // In tests, half of all keys take each way.
        if self.dkeys.entries(mem)?.levels(mem)? < HINTED_LEVELS || cfg!(test) && hash % 2 == 0 {
            return Ok(self.dkeys.find(mem, key)?.inspect(|found| hints.add_recent(hash, found.addr())));
        }
        for candidate in hints.candidates(hash).map(KeyRef::Record) {
            prefetch_near(mem, candidate.addr());
            if candidate.key(mem)? == key {
                return Ok(Some(candidate));
            }
        }
        Ok(self.dkeys.find(mem, key)?.inspect(|found| hints.add(hash, found.addr())))
    }

    /// As [`KeyTree::look_up`], but tries the cache of recent dkeys first.
    pub(crate) fn look_up(&self, tx: &Tx<'_>, key: &[u8], lookup: &mut Lookup) -> Result<()> {
        lookup.found = self.hint_hash(key).map_or(Ok(None), |hash| recent(tx, tx.hints(), hash, key))?;
        if lookup.found.is_some() { Ok(()) } else { self.dkeys.look_up(tx, key, lookup) }
    }

    #[inline]
    fn hint_hash(&self, key: &[u8]) -> Option<u64> {
        self.dkeys.sole().is_none().then(|| hint_hash(self.at, key)).flatten()
    }

    /// Adds the record of a dkey that `lookup` has not found.
    pub(crate) fn insert_dkey(&mut self, tx: &mut Tx<'_>, key: &[u8], lookup: &mut Lookup, record: Addr) -> Result<()> {
        if lookup.levels() >= HINTED_LEVELS
            && let Some(hash) = hint_hash(self.at, key)
        {
            tx.note_dkey(hash, record);
        }
        tx.tally().add_dkey(key.len() as u64);
        self.dkeys.insert(tx, key, lookup, record)
    }

    /// Removes and frees a dkey that has no akeys and no punches.
    pub(crate) fn remove_dkey(&mut self, tx: &mut Tx<'_>, entry: KeyEntry, dkey: &Dkey) -> Result<()> {
        assert!(dkey.akeys.is_empty() && dkey.punches.is_empty(), "only an empty dkey is removed");
        self.dkeys.remove(tx, entry)?;
        tx.tally().free_dkey(dkey.key_bytes());
        self.free_dkey(tx, dkey);
        Ok(())
    }

    /// Replaces a plain dkey by its [packed form](Dkey::packable).
    pub(crate) fn pack_dkey(&mut self, tx: &mut Tx<'_>, entry: KeyEntry, dkey: &Dkey, packed: &Packed) -> Result<()> {
        assert!(tx.format() >= Format::V9, "format 8 has no packed records");
        let record = dkey.copy_packed(tx, packed)?;
        self.dkeys.relocate(tx, entry, record)?;
        self.free_dkey(tx, dkey);
        self.dkeys.collapse(tx)
    }

    fn free_dkey(&self, tx: &mut Tx<'_>, dkey: &Dkey) {
        match dkey.key(tx).map(|key| hint_hash(self.at, key)) {
            Ok(None) => {}
            hash => tx.forget_dkey(hash.ok().flatten(), dkey.at),
        }
        tx.free(dkey.at, dkey.stored_bytes());
    }

    pub(crate) fn marks(&self, kind: MarkKind) -> Marks {
        Marks { owner: self.at, kind }
    }

    /// Its newest mark of a kind at or before an epoch.
    pub(crate) fn mark_at(&self, mem: &impl Mem, kind: MarkKind, epoch: Hlc) -> Result<Option<Hlc>> {
        if self.has_marks { self.marks(kind).floor(mem, epoch) } else { Ok(None) }
    }

    /// The reaches that are registered at it, ascending, each with the epoch since which it holds. One that was registered again after a
    /// punch is there twice: with its first epoch and its last.
    pub(crate) fn registrations(&self, mem: &impl Mem) -> Result<Vec<(Reach, Hlc)>> {
        let mut all = Vec::new();
        if self.has_marks && self.oid.oid.type_byte() == TYPE_BYTE_ARRAY {
            for (reach, kind) in MarkKind::REACHES {
                all.extend(self.marks(kind).list(mem, Hlc::MIN..=Hlc::MAX, 2)?.into_iter().map(|since| (reach, since)));
            }
        }
        Ok(all)
    }

    #[cold]
    pub(crate) fn add_mark(&mut self, tx: &mut Tx<'_>, kind: MarkKind, epoch: Hlc) -> Result<()> {
        assert!(tx.format() >= Format::V9, "format 8 has no marks");
        self.has_marks = true;
        self.marks(kind).insert(tx, epoch)
    }

    /// Removes a batch of its marks in a range; `false` if there were none.
    pub(crate) fn remove_marks(&self, tx: &mut Tx<'_>, epochs: &RangeInclusive<Hlc>) -> Result<bool> {
        let mut kinds = MarkKind::ALL.into_iter().filter(|_| self.has_marks);
        kinds.try_fold(false, |found, kind| Ok(self.marks(kind).remove_some(tx, epochs.clone())? || found))
    }
}

#[inline]
fn recent(mem: &impl Mem, hints: &DkeyHints, hash: u64, key: &[u8]) -> Result<Option<KeyRef>> {
    let Some(candidate) = hints.recent(hash).map(KeyRef::Record) else { return Ok(None) };
    Ok((candidate.key(mem)? == key).then_some(candidate))
}
