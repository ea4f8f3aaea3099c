//! The record of a dkey, and access to its akeys.
//!
//! | word | plain record |
//! |---|---|
//! | 0 | head (`key_record`) |
//! | 1 | tree of punches |
//! | 2 | key tree of the akeys |
//! | 3 | unused |
//!
//! A [packed](super::packed) record is read through the same functions. Any change below the dkey unpacks it: the record stays where it
//! is and gets shorter, and the akey gets a record of its own.
//!
//! All functions fail with `DF_INVAL` on damage, with `INVAL` for a bad key, and changes with `NOSPACE`.

use super::akey::{Akey, Values};
use super::btree::Tree;
use super::history::History;
use super::key_record::{CHECK, Head, KeyRef};
use super::keys::{KeyEntry, KeyTree, Lookup, check_key};
use super::packed::{self, Packed};
use crate::media::address::Addr;
use crate::media::arena::format::UNIT;
use crate::media::bytes::Mem;
use crate::media::record::{self, RECORD_BYTES};
use crate::media::tx::Tx;
use crate::media::version::{Hlc, View};
use daos_common::Result;
use daos_common::ids::KeyOrder;

/// Akeys that [`Dkey::newest_epoch`] looks at.
const AKEYS_MAX: usize = 32;

/// A dkey as it was read. After a change it has to be [stored](Dkey::store).
#[derive(Clone, Copy, Debug)]
pub(crate) struct Dkey {
    pub(crate) at: Addr,
    pub(crate) punches: History,
    pub(crate) akeys: KeyTree,
    stored: [u64; 4],
}

impl Dkey {
    #[inline]
    pub(super) fn read(mem: &impl Mem, at: Addr, akey_order: KeyOrder) -> Result<Dkey> {
        let stored @ [head, punches, akeys, _] = record::read(mem, at)?;
        let akeys = match Head(head).packed() {
            Some(_) => KeyTree::of_one(KeyRef::EmbeddedIn(at), akey_order),
            None => KeyTree::decode(akeys, akey_order),
        };
        Ok(Dkey { at, punches: Tree::decode(punches & !CHECK), akeys, stored })
    }

    /// Creates a plain record. It is written once, after `fill` has added its content.
    pub(crate) fn create(
        tx: &mut Tx<'_>,
        key: &[u8],
        akey_order: KeyOrder,
        fill: impl FnOnce(&mut Tx<'_>, &mut Dkey) -> Result<()>,
    ) -> Result<Addr> {
        let at = tx.alloc(RECORD_BYTES + key.len() as u64)?;
        let mut dkey =
            Dkey { at, punches: Tree::Empty, akeys: KeyTree::empty(akey_order), stored: [Head::of(key).0, 0, 0, 0] };
        fill(tx, &mut dkey)?;
        let words = dkey.persist(tx)?;
        tx.write_new(at, &record::encode(words))?;
        tx.write_new(at.plus(RECORD_BYTES), key).map(|()| at)
    }

    /// Creates a packed record.
    pub(crate) fn create_packed(tx: &mut Tx<'_>, key: &[u8], akey: &[u8], packed: &Packed) -> Result<Addr> {
        tx.tally().add_akey(akey.len() as u64);
        packed.create(tx, key, akey, None)
    }

    pub(crate) fn store(&mut self, tx: &mut Tx<'_>) -> Result<()> {
        let words = self.persist(tx)?;
        if words == std::mem::replace(&mut self.stored, words) { Ok(()) } else { tx.set_record(self.at, words) }
    }

    fn persist(&mut self, tx: &mut Tx<'_>) -> Result<[u64; 4]> {
        let ([head, check, data, last], punches) = (self.stored, self.punches.persist(tx)?);
        Ok(match Head(head).packed() {
            Some(_) if self.is_packed() => [head, check & CHECK | punches, data, last],
            Some(_) => [Head(head).plain(0).0, punches, self.akeys.encode(), 0],
            None => [head, punches, self.akeys.encode(), last],
        })
    }

    #[inline]
    pub(crate) fn is_packed(&self) -> bool {
        matches!(self.akeys.sole(), Some(KeyRef::EmbeddedIn(_)))
    }

    pub(crate) fn key<'m>(&self, mem: &'m impl Mem) -> Result<&'m [u8]> {
        KeyRef::Record(self.at).key(mem)
    }

    pub(crate) fn key_bytes(&self) -> u64 {
        Head(self.stored[0]).key_bytes()
    }

    /// Bytes of its allocation.
    pub(crate) fn stored_bytes(&self) -> u64 {
        if self.is_packed() { Head(self.stored[0]).stored_bytes() } else { RECORD_BYTES + self.key_bytes() }
    }

    /// Whether it has an akey that [exists](Akey::exists).
    #[inline]
    pub(crate) fn exists(&self, mem: &impl Mem, view: View) -> Result<bool> {
        let view = self.punches.narrow(mem, view)?;
        if self.is_packed() {
            return Ok(view.contains(packed::version(self.stored)));
        }
        self.akeys.any(mem, |akey| self.akey(mem, akey)?.exists(mem, view))
    }

    /// The epoch of the newest version or punch in it; `None` if it is empty, or has too many akeys for a quick answer.
    pub(crate) fn newest_epoch(&self, mem: &impl Mem) -> Result<Option<Hlc>> {
        let (mut newest, mut akeys) = (self.punches.newest_epoch(mem, Hlc::MAX)?, 0);
        let has_too_many = self.akeys.any(mem, |akey| {
            (newest, akeys) = (newest.max(self.akey(mem, akey)?.newest_epoch(mem)?), akeys + 1);
            Ok(akeys > AKEYS_MAX)
        })?;
        Ok((!has_too_many && newest > Hlc::MIN).then_some(newest))
    }

    /// Reads one of its akeys.
    #[inline]
    pub(crate) fn akey(&self, mem: &impl Mem, akey: KeyRef) -> Result<Akey> {
        match akey {
            KeyRef::Record(at) => record::read(mem, at).map(Akey::decode),
            KeyRef::EmbeddedIn(_) => Ok(packed::embedded(mem, self.at, self.stored)?.1),
        }
    }

    #[inline]
    pub(crate) fn find_akey(&self, mem: &impl Mem, key: &[u8]) -> Result<Option<Akey>> {
        if self.is_packed() {
            let (embedded, content) = packed::embedded(mem, self.at, self.stored)?;
            return if embedded == key { Ok(Some(content)) } else { check_key(self.akeys.order, key).map(|()| None) };
        }
        self.akeys.find(mem, key)?.map(|akey| self.akey(mem, akey)).transpose()
    }

    /// Changes an akey, which is created if it is absent.
    pub(crate) fn upsert_akey(
        &mut self,
        tx: &mut Tx<'_>,
        key: &[u8],
        change: impl FnOnce(&mut Tx<'_>, &mut Akey) -> Result<()>,
    ) -> Result<()> {
        if let Some(akey) = self.akeys.find(tx, key)? {
            return self.change_akey(tx, akey, change);
        }
        let mut content = Akey::EMPTY;
        change(tx, &mut content)?;
        self.insert_akey(tx, key, content)
    }

    /// Adds an akey that is absent.
    pub(crate) fn insert_akey(&mut self, tx: &mut Tx<'_>, key: &[u8], mut content: Akey) -> Result<()> {
        if self.is_packed() {
            self.change_akey(tx, KeyRef::EmbeddedIn(self.at), |_, _| Ok(()))?;
        }
        let mut lookup = Lookup::default();
        self.akeys.look_up(tx, key, &mut lookup)?;
        let words = content.persist(tx, Head::of(key))?;
        let record = tx.new_record(words, key)?;
        tx.tally().add_akey(key.len() as u64);
        self.akeys.insert(tx, key, &mut lookup, record)
    }

    /// Changes an akey. An embedded one that is left empty is removed, so that removing versions needs no space.
    pub(crate) fn change_akey<T>(
        &mut self,
        tx: &mut Tx<'_>,
        akey: KeyRef,
        change: impl FnOnce(&mut Tx<'_>, &mut Akey) -> Result<T>,
    ) -> Result<T> {
        let KeyRef::Record(at) = akey else {
            let (key, mut content) = packed::embedded(tx, self.at, self.stored)?;
            let key = smallvec::SmallVec::<[u8; 32]>::from_slice(key);
            let outcome = change(tx, &mut content)?;
            return self.unpack(tx, &key, content).map(|()| outcome);
        };
        let before = record::read(tx, at)?;
        let mut content = Akey::decode(before);
        let outcome = change(tx, &mut content)?;
        let after = content.persist(tx, Head(before[0]))?;
        if after != before {
            tx.set_record(at, after)?;
        }
        Ok(outcome)
    }

    fn unpack(&mut self, tx: &mut Tx<'_>, akey: &[u8], mut content: Akey) -> Result<()> {
        assert!(self.is_packed(), "a record is unpacked once");
        let (before, after) = (self.stored_bytes(), (RECORD_BYTES + self.key_bytes()).next_multiple_of(UNIT));
        if before > after {
            tx.free_run(self.at.plus(after).run(before - after));
        }
        if !content.has_versions() && content.punches.is_empty() {
            tx.tally().free_akey(akey.len() as u64);
            self.akeys = KeyTree::empty(self.akeys.order);
            return Ok(());
        }
        let words = content.persist(tx, Head::of(akey))?;
        self.akeys = KeyTree::of_one(KeyRef::Record(tx.new_record(words, akey)?), self.akeys.order);
        Ok(())
    }

    /// Removes and frees an akey that has no versions and no punches.
    pub(crate) fn remove_akey(&mut self, tx: &mut Tx<'_>, entry: KeyEntry) -> Result<()> {
        let (at, words) = (entry.record.addr(), record::read(tx, entry.record.addr())?);
        let content = Akey::decode(words);
        assert!(
            !self.is_packed() && !content.has_versions() && content.punches.is_empty(),
            "only an empty akey is removed"
        );
        self.akeys.remove(tx, entry)?;
        tx.tally().free_akey(Head(words[0]).key_bytes());
        tx.free(at, Head(words[0]).stored_bytes());
        Ok(())
    }

    /// The packed form of a plain dkey, if it has one.
    pub(crate) fn packable(&self, mem: &impl Mem, object_punches: &History) -> Result<Option<Packed>> {
        let Some(akey @ KeyRef::Record(_)) = self.akeys.only(mem)? else { return Ok(None) };
        let Some(packed) = Packed::of(mem, self.key(mem)?, akey.key(mem)?, &self.akey(mem, akey)?)? else {
            return Ok(None);
        };
        let view = self.punches.narrow(mem, object_punches.narrow(mem, View::at(packed.epoch))?)?;
        Ok((view.floor <= packed.epoch.start()).then_some(packed))
    }

    /// Writes a packed copy, and frees the records and leaves below this one.
    pub(super) fn copy_packed(mut self, tx: &mut Tx<'_>, packed: &Packed) -> Result<Addr> {
        self.akeys.collapse(tx)?;
        let akey = self.akeys.sole().expect("a dkey that can be packed has one akey");
        let (dkey_bytes, akey_bytes) = (self.key(tx)?.to_vec(), akey.key(tx)?.to_vec());
        match self.akey(tx, akey)?.values {
            Values::None => unreachable!("a dkey that can be packed has one version"),
            Values::Single(mut history) => drop(history.pop_leaf(tx)?),
            Values::Array(mut array) => drop(array.tree.pop_leaf(tx)?),
        }
        tx.free(akey.addr(), RECORD_BYTES + akey_bytes.len() as u64);
        packed.create(tx, &dkey_bytes, &akey_bytes, self.punches.root())
    }
}
