//! The change index of a container: [zone maps](super::zone_map) of its objects, and of the dkeys of each object that has many.
//!
//! All functions fail with `DF_INVAL` on damage.

use super::btree::Tree;
use super::keys::{KeyEntry, Lookup, probe};
use super::object::{Object, ObjectEntry, object_key};
use super::zone_map::{Changed, Prefix, Wanted, ZoneMap};
use crate::media::address::Addr;
use crate::media::bytes::Mem;
use crate::media::version::Hlc;
use daos_common::{Result, UnitOid};
use rustc_hash::FxHashMap;
use std::cell::{RefCell, RefMut};

/// Trees of dkeys get a zone map at this height.
const MAPPED_LEVELS: usize = if cfg!(test) { 1 } else { 2 };

pub(crate) struct ChangeIndex {
    /// Bounds [`Object::written`].
    objects: RefCell<ZoneMap>,
    /// By the record of their object. They bound the versions and punches in dkeys.
    dkeys: RefCell<FxHashMap<Addr, ZoneMap>>,
}

impl ChangeIndex {
    /// Of a container whose objects are these, unless they can't be read.
    pub(super) fn new(objects: Option<Tree<ObjectEntry>>) -> ChangeIndex {
        let map = if objects == Some(Tree::Empty) { ZoneMap::of_small_tree(Hlc::MIN) } else { ZoneMap::unsurveyed() };
        ChangeIndex { objects: RefCell::new(map), dkeys: RefCell::default() }
    }

    pub(super) fn note_new_object(&self, mem: &impl Mem, objects: &Tree<ObjectEntry>, oid: UnitOid) {
        self.objects.borrow_mut().note_insertion(mem, objects, Prefix::of(object_key(oid)), Hlc::MIN);
    }

    /// Called whenever [`Object::written`] rises.
    #[inline]
    pub(crate) fn note_written(&self, object: &Object) {
        self.objects.borrow_mut().note_write(Prefix::of(object_key(object.oid)), object.written);
    }

    pub(super) fn note_removed_object(&self, mem: &impl Mem, rest: &Tree<ObjectEntry>, object: &Object) -> Result<()> {
        self.dkeys.borrow_mut().remove(&object.at);
        self.objects.borrow_mut().note_removal(mem, rest, Prefix::of(object_key(object.oid)))
    }

    /// Called after each update or punch in a dkey, with the lookup from before it.
    #[inline]
    pub(crate) fn note_dkey(
        &self,
        mem: &impl Mem,
        object: &Object,
        key: &[u8],
        lookup: &Lookup,
        epoch: Hlc,
    ) -> Result<()> {
        let mut maps = self.dkeys.borrow_mut();
        match (maps.get_mut(&object.at), lookup.inserted_as()) {
            (Some(map), Some(words)) => map.note_insertion(mem, &object.dkeys.entries(mem)?, Prefix::of(words), epoch),
            (Some(map), None) => map.note_write(Prefix::of(probe(object.dkeys.order, key)?.words), epoch),
            (None, Some(_)) if lookup.levels() + 1 == MAPPED_LEVELS && is_large(mem, object)? => {
                maps.insert(object.at, ZoneMap::of_small_tree(object.written.max(epoch)));
            }
            (None, _) => {}
        }
        Ok(())
    }

    pub(crate) fn note_removed_dkey(&self, mem: &impl Mem, object: &Object, entry: KeyEntry) -> Result<()> {
        match self.dkeys.borrow_mut().get_mut(&object.at) {
            Some(map) => map.note_removal(mem, &object.dkeys.entries(mem)?, Prefix::of(entry.words)),
            None => Ok(()),
        }
    }

    /// See [`super::container::ContState::changed_objects`].
    pub(super) fn objects<'m, M: Mem>(
        &'m self,
        mem: &'m M,
        objects: Tree<ObjectEntry>,
        wanted: Wanted<'_>,
    ) -> Result<impl Iterator<Item = Result<ObjectEntry>> + use<'m, M>> {
        Changed::new(mem, objects, Some(self.objects.borrow_mut()), wanted, |entry| {
            Ok(Object::read(mem, entry)?.written)
        })
    }

    /// The dkeys of an object that have changed, and some of their neighbours. A punch of the object changes all.
    pub(crate) fn dkeys<'m, M: Mem>(
        &'m self,
        mem: &'m M,
        object: &'m Object,
        wanted: Wanted<'_>,
    ) -> Result<impl Iterator<Item = Result<KeyEntry>> + use<'m, M>> {
        let may_skip = is_large(mem, object)? && object.punches.newest_epoch(mem, Hlc::MAX)? <= wanted.since;
        let map = may_skip.then(|| {
            RefMut::map(self.dkeys.borrow_mut(), |maps| maps.entry(object.at).or_insert_with(ZoneMap::unsurveyed))
        });
        Changed::new(mem, object.dkeys.entries(mem)?, map, wanted, |entry: KeyEntry| {
            Ok(object.dkey(mem, entry.record)?.newest_epoch(mem)?.unwrap_or(object.written))
        })
    }

    /// The zones of all maps.
    #[cfg(test)]
    pub(crate) fn zones(&self) -> usize {
        self.objects.borrow().len() + self.dkeys.borrow().values().map(ZoneMap::len).sum::<usize>()
    }
}

fn is_large(mem: &impl Mem, object: &Object) -> Result<bool> {
    Ok(object.dkeys.sole().is_none() && object.dkeys.entries(mem)?.levels(mem)? >= MAPPED_LEVELS)
}
