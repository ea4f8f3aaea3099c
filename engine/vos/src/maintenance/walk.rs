//! Resumable walks over objects, dkeys and akeys.
//!
//! Background work goes in steps, and the trees change between them. So a walk remembers keys, and searches for them again in each step.
//! If its key is gone, it goes on with the next. All functions fail with `DF_INVAL` on damage.

use crate::index::akey::{Akey, Values};
use crate::index::btree::{Probe, Words};
use crate::index::container::ContState;
use crate::index::dkey::Dkey;
use crate::index::keys::{KeyEntry, KeyTree};
use crate::index::object::{Object, object_key};
use crate::index::zone_map::Wanted;
use crate::media::bytes::Mem;
use crate::media::tally::Account;
use crate::media::tx::Tx;
use crate::media::version::{Hlc, View};
use crate::types::AkeyPath;
use daos_common::ids::KeyOrder;
use daos_common::{Result, UnitOid};
use std::ops::Bound;

/// Objects or keys that one step skips.
const SKIPPED_MAX: usize = 128;

/// What a step of a walk has come to.
pub(crate) enum Next<T> {
    At(T),
    /// It has skipped many, and there may be more.
    Later,
    End,
}

/// A key of a tree: its words, and in a lexical tree its bytes in place of the third.
#[derive(Clone, PartialEq, Eq, Debug)]
struct SavedKey {
    words: Words,
    bytes: Option<Vec<u8>>,
}

/// A position in one tree, with the state of the work below it. That state is reset at each new key.
#[derive(Clone, Debug, Default)]
pub(crate) struct Level<T> {
    key: Option<SavedKey>,
    /// In place of the key, if the walk is over a list.
    index: usize,
    is_done: bool,
    pub(crate) below: T,
}

impl<T: Default> Level<T> {
    /// At an object, or at the next one if it is absent.
    pub(crate) fn at_object(oid: UnitOid) -> Level<T> {
        Level { key: Some(SavedKey { words: object_key(oid), bytes: None }), ..Level::default() }
    }

    /// Ends the work on the current key.
    pub(crate) fn leave(&mut self) {
        self.is_done = true;
    }

    pub(crate) fn leave_if(&mut self, is_done: bool) {
        self.is_done = is_done;
    }

    /// The current object, or the next one that is not to be skipped.
    pub(crate) fn object(
        &mut self,
        mem: &impl Mem,
        cont: &ContState,
        skip: impl Fn(&Object) -> bool,
    ) -> Result<Next<Object>> {
        self.changed_object(mem, cont, Hlc::MIN, skip)
    }

    /// As [`Level::object`], and doesn't look at most of those that haven't changed after `since`.
    pub(crate) fn changed_object(
        &mut self,
        mem: &impl Mem,
        cont: &ContState,
        since: Hlc,
        skip: impl Fn(&Object) -> bool,
    ) -> Result<Next<Object>> {
        for (skipped, entry) in cont.changed_objects(mem, Wanted { start: self.start(), since })?.enumerate() {
            let object = Object::read(mem, entry?)?;
            let is_wanted = !skip(&object);
            if is_wanted || skipped == SKIPPED_MAX {
                self.enter(SavedKey { words: object_key(object.oid), bytes: None });
                return Ok(if is_wanted { Next::At(object) } else { Next::Later });
            }
        }
        Ok(Next::End)
    }

    /// As [`Level::object`], of a dkey.
    pub(crate) fn dkey(
        &mut self,
        mem: &impl Mem,
        object: &Object,
        skip: impl Fn(&Dkey) -> Result<bool>,
    ) -> Result<Next<AtDkey>> {
        self.dkey_among(mem, object, object.dkeys.entries(mem)?.iter_from(mem, self.start())?, skip)
    }

    /// As [`Level::changed_object`], of a dkey.
    pub(crate) fn changed_dkey(
        &mut self,
        mem: &impl Mem,
        cont: &ContState,
        object: &Object,
        since: Hlc,
        skip: impl Fn(&Dkey) -> Result<bool>,
    ) -> Result<Next<AtDkey>> {
        self.dkey_among(mem, object, cont.changes.dkeys(mem, object, Wanted { start: self.start(), since })?, skip)
    }

    fn dkey_among(
        &mut self,
        mem: &impl Mem,
        object: &Object,
        entries: impl Iterator<Item = Result<KeyEntry>>,
        skip: impl Fn(&Dkey) -> Result<bool>,
    ) -> Result<Next<AtDkey>> {
        for (skipped, entry) in entries.enumerate() {
            let entry = entry?;
            let dkey = object.dkey(mem, entry.record)?;
            let is_wanted = !skip(&dkey)?;
            if is_wanted || skipped == SKIPPED_MAX {
                self.enter_key(mem, &object.dkeys, entry)?;
                return Ok(if is_wanted { Next::At(AtDkey { object: *object, entry, dkey }) } else { Next::Later });
            }
        }
        Ok(Next::End)
    }

    /// The current or next dkey.
    pub(crate) fn any_dkey(&mut self, mem: &impl Mem, object: &Object) -> Result<Option<AtDkey>> {
        Ok(if let Next::At(at) = self.dkey(mem, object, |_| Ok(false))? { Some(at) } else { None })
    }

    /// As [`Level::any_dkey`], but only of those in a list, if there is one. It has to be the same in each step.
    pub(crate) fn listed_dkey(
        &mut self,
        mem: &impl Mem,
        object: &Object,
        list: Option<&[Vec<u8>]>,
    ) -> Result<Option<AtDkey>> {
        let Some(list) = list else { return self.any_dkey(mem, object) };
        while let Some(key) = list.get(self.index) {
            if !self.is_done
                && let Some(found) = AtDkey::find(mem, *object, key)?
            {
                return Ok(Some(found));
            }
            *self = Level { index: self.index + 1, ..Level::default() };
        }
        Ok(None)
    }

    /// The current or next akey.
    pub(crate) fn akey(&mut self, mem: &impl Mem, parent: &AtDkey) -> Result<Option<AtAkey>> {
        let akeys = &parent.dkey.akeys;
        let Some(entry) = akeys.entries(mem)?.iter_from(mem, self.start())?.next().transpose()? else {
            return Ok(None);
        };
        self.enter_key(mem, akeys, entry)?;
        parent.child(mem, entry).map(Some)
    }

    fn start(&self) -> Bound<Probe<'_>> {
        let probe = self.key.as_ref().map(|key| Probe { words: key.words, bytes: key.bytes.as_deref() });
        probe.map_or(Bound::Unbounded, if self.is_done { Bound::Excluded } else { Bound::Included })
    }

    fn enter_key(&mut self, mem: &impl Mem, tree: &KeyTree, KeyEntry { words, record }: KeyEntry) -> Result<()> {
        self.enter(match tree.order {
            KeyOrder::Lexical => SavedKey { words: [words[0], words[1], 0], bytes: Some(record.key(mem)?.to_vec()) },
            KeyOrder::Hashed | KeyOrder::Integer => SavedKey { words, bytes: None },
        });
        Ok(())
    }

    fn enter(&mut self, key: SavedKey) {
        if self.key.as_ref() != Some(&key) {
            *self = Level { key: Some(key), ..Level::default() };
        }
    }
}

/// A walk down to akeys, with a state for each.
pub(crate) type Walk<T> = Level<Level<Level<T>>>;

/// A dkey with the way to it. A change makes it stale.
#[derive(Clone)]
pub(crate) struct AtDkey {
    pub(crate) object: Object,
    pub(crate) entry: KeyEntry,
    pub(crate) dkey: Dkey,
}

impl AtDkey {
    pub(crate) fn find(mem: &impl Mem, object: Object, key: &[u8]) -> Result<Option<AtDkey>> {
        object.dkeys.find_entry(mem, key)?.map(|entry| AtDkey::read(mem, object, entry)).transpose()
    }

    pub(crate) fn read(mem: &impl Mem, object: Object, entry: KeyEntry) -> Result<AtDkey> {
        Ok(AtDkey { object, entry, dkey: object.dkey(mem, entry.record)? })
    }

    pub(crate) fn child(&self, mem: &impl Mem, entry: KeyEntry) -> Result<AtAkey> {
        Ok(AtAkey { parent: self.clone(), entry, akey: self.dkey.akey(mem, entry.record)? })
    }

    /// What changes in it count towards.
    pub(crate) fn account(&self, cont: &ContState) -> Option<Account> {
        cont.meter.account(self.object.oid, Some(&self.entry.words))
    }

    /// Stores the dkey, or removes it if it is empty. A destroyed container has no `cont`.
    pub(crate) fn store_or_remove(mut self, tx: &mut Tx<'_>, cont: Option<&ContState>) -> Result<()> {
        if !self.dkey.akeys.is_empty() || !self.dkey.punches.is_empty() {
            return self.dkey.store(tx);
        }
        self.object.remove_dkey(tx, self.entry, &self.dkey)?;
        cont.map_or(Ok(()), |cont| cont.changes.note_removed_dkey(tx, &self.object, self.entry))?;
        self.object.store(tx)
    }

    /// Packs the dkey, if that is possible. The format is 9 or later.
    pub(crate) fn pack(mut self, tx: &mut Tx<'_>) -> Result<()> {
        let Some(packed) = self.dkey.packable(tx, &self.object.punches)? else { return Ok(()) };
        self.object.pack_dkey(tx, self.entry, &self.dkey, &packed)?;
        self.object.store(tx)
    }
}

/// As [`AtDkey`], of an akey.
pub(crate) struct AtAkey {
    pub(crate) parent: AtDkey,
    pub(crate) entry: KeyEntry,
    pub(crate) akey: Akey,
}

impl AtAkey {
    pub(crate) fn find(mem: &impl Mem, cont: &ContState, path: &AkeyPath) -> Result<Option<AtAkey>> {
        let Some(object) = cont.object(mem, path.oid)? else { return Ok(None) };
        let Some(parent) = AtDkey::find(mem, object, &path.dkey)? else { return Ok(None) };
        parent.dkey.akeys.find_entry(mem, &path.akey)?.map(|entry| parent.child(mem, entry)).transpose()
    }

    pub(crate) fn path(&self, mem: &impl Mem) -> Result<AkeyPath> {
        let (dkey, akey) = (self.parent.dkey.key(mem)?.to_vec(), self.entry.record.key(mem)?.to_vec());
        Ok(AkeyPath { oid: self.parent.object.oid, dkey, akey })
    }

    /// The view of its versions at an epoch.
    pub(crate) fn view(&self, mem: &impl Mem, epoch: Hlc) -> Result<View> {
        self.akey.punches.narrow(mem, self.parent.dkey.punches.narrow(mem, self.parent.object.view(mem, epoch)?)?)
    }

    /// Stores the akey with other content, or removes it if that is empty.
    pub(crate) fn store_or_remove(&self, tx: &mut Tx<'_>, content: Akey) -> Result<()> {
        let mut dkey = self.parent.dkey;
        let has_record = !dkey.is_packed();
        dkey.change_akey(tx, self.entry.record, |_, akey| Ok(std::mem::replace(akey, content)))?;
        if has_record && !content.has_versions() && content.punches.is_empty() {
            dkey.remove_akey(tx, self.entry)?;
        }
        dkey.store(tx)
    }

    /// As [`AtAkey::store_or_remove`], with other values. All that the transaction has changed is charged to the container.
    pub(crate) fn store_values(&self, tx: &mut Tx<'_>, cont: &ContState, values: Values) -> Result<()> {
        self.store_or_remove(tx, Akey { values, ..self.akey })?;
        tx.charge(self.parent.account(cont));
        Ok(())
    }
}
