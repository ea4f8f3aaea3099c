//! What the layout of files needs of a container: their reach (`daos_common::reach`), and counts for the placement of heads.

use super::container::VosCont;
use crate::index::btree::Probe;
use crate::index::root::MarkKind;
use crate::media::run::Room;
use crate::media::tx::Tx;
use crate::media::version::Hlc;
use crate::ops::locate::{Path, require};
use crate::ops::times;
use daos_common::reach::Reach;
use daos_common::{Epoch, Result, UnitOid};
use std::ops::{Bound, RangeInclusive};

/// That a file reaches so far.
#[derive(Clone, Copy, Debug)]
pub struct Registration {
    /// How far.
    pub reach: Reach,
    /// Snapshots from this epoch on may need it.
    pub since: Epoch,
    /// The shard counts as changed at this epoch for rebuild. Its times stay.
    pub changed: Epoch,
    /// It is refused if the shard was punched.
    pub unless_punched: bool,
}

impl VosCont {
    /// The widest reach that is registered at a shard.
    ///
    /// # Errors
    /// `DF_INVAL`.
    pub fn reach(&self, oid: UnitOid) -> Result<Reach> {
        Ok(self.registrations(oid)?.last().map_or(Reach::Home, |(reach, _)| *reach))
    }

    /// All that are registered at a shard, ascending, each with the epoch since which it holds.
    ///
    /// # Errors
    /// `DF_INVAL`.
    pub fn registrations(&self, oid: UnitOid) -> Result<Vec<(Reach, Epoch)>> {
        self.inner.read(&self.cont, |mem| {
            let all = self.cont.cached_object(mem, oid)?.map(|object| object.registrations(mem)).transpose()?;
            Ok(all.into_iter().flatten().map(|(reach, since)| (reach, since.0)).collect())
        })
    }

    /// Registers a reach at a shard, which is created if need be. The store has format 9.
    ///
    /// # Errors
    /// `NONEXIST`: the shard was punched; `NOSPACE`.
    pub fn register(&self, oid: UnitOid, registration: Registration) -> Result<()> {
        let Registration { reach, since, changed, unless_punched } = registration;
        let Some((_, kind)) = MarkKind::REACHES.into_iter().find(|(of, _)| *of == reach) else { return Ok(()) };
        self.inner.write(&self.cont, |state| {
            // A truncate may need it.
            let mut tx = Tx::begin(state, Room::Cleanup)?;
            let mut object = self.cont.ensure_object(&mut tx, oid)?;
            require(!unless_punched || object.punches.is_empty(), "file")?;
            // Aggregation drops a punched object with the registrations from before its punch, so those don't count.
            let life = object.punches.newest_epoch(&tx, Hlc(since))?..=Hlc(since);
            let known = object.registrations(&tx)?;
            if !known.iter().any(|(known, from)| *known >= reach && life.contains(from)) {
                let epochs = known.iter().filter(|(known, _)| *known == reach).map(|(_, from)| *from);
                // Snapshots need the first, and the present the last.
                let first = epochs.clone().fold(Hlc(since), Hlc::min);
                let last = epochs.fold(Hlc(since), Hlc::max);
                object.marks(kind).remove_some(&mut tx, Hlc::MIN..=Hlc::MAX)?;
                object.add_mark(&mut tx, kind, first)?;
                if object.punches.newest_epoch(&tx, last)? > first {
                    object.add_mark(&mut tx, kind, last)?;
                }
            }
            tx.touch(oid, None);
            times::note_change(&mut tx, &self.cont, &mut object, Hlc(changed.max(since)))?;
            object.store(&mut tx)?;
            tx.commit()
        })
    }

    /// Whether a dkey exists at an epoch.
    ///
    /// # Errors
    /// `INVAL`: a bad key; `DF_INVAL`.
    pub fn has_dkey(&self, oid: UnitOid, epoch: Epoch, dkey: &[u8]) -> Result<bool> {
        self.inner.read(&self.cont, |mem| {
            let Some(object) = self.cont.cached_object(mem, oid)? else { return Ok(false) };
            let found = object.dkeys.find(mem, dkey)?;
            Ok(found.is_some() && Path::below(mem, &object, found, Hlc(epoch))?.dkey_exists(mem)?)
        })
    }

    /// Whether a shard has the record of a dkey, even a punched one.
    ///
    /// # Errors
    /// `DF_INVAL`.
    pub fn has_dkey_records(&self, oid: UnitOid) -> Result<bool> {
        self.inner.read(&self.cont, |mem| {
            Ok(self.cont.cached_object(mem, oid)?.is_some_and(|object| !object.dkeys.is_empty()))
        })
    }

    /// Whether a shard has such a record, and was written after its last punch.
    ///
    /// # Errors
    /// `DF_INVAL`.
    pub fn is_in_use(&self, oid: UnitOid) -> Result<bool> {
        self.inner.read(&self.cont, |mem| match self.cont.cached_object(mem, oid)? {
            Some(object) if !object.dkeys.is_empty() => {
                Ok(object.punches.is_empty() || object.punches.newest_epoch(mem, Hlc::MAX)? < object.written)
            }
            _ => Ok(false),
        })
    }

    /// The number of a shard's dkey records, or `limit` if that is less.
    ///
    /// # Errors
    /// `DF_INVAL`.
    pub fn count_dkey_records(&self, oid: UnitOid, limit: usize) -> Result<usize> {
        self.inner.read(&self.cont, |mem| match self.cont.cached_object(mem, oid)? {
            Some(object) => {
                object.dkeys.entries(mem)?.iter(mem)?.take(limit).try_fold(0, |count, entry| entry.map(|_| count + 1))
            }
            None => Ok(0),
        })
    }

    /// The first `limit` shards, and heads, whose IDs have their high half in a range.
    ///
    /// # Errors
    /// `DF_INVAL`.
    pub fn shards_in(&self, hi: RangeInclusive<u64>, limit: usize) -> Result<Vec<UnitOid>> {
        self.inner.read(&self.cont, |mem| {
            let entries = self.cont.objects(mem)?.iter_from(mem, Bound::Included(Probe::exact([*hi.start(), 0, 0])))?;
            let inside =
                entries.take_while(|entry| !entry.as_ref().is_ok_and(|it| !hi.contains(&it.oid.oid.file().hi)));
            inside.take(limit).map(|entry| entry.map(|it| it.oid)).collect()
        })
    }
}
