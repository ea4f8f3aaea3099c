//! Shards of removed files, which aggregation can be told to keep (`daos_wire::claims`).
//!
//! All functions fail with `DF_INVAL` on damage. A store of format 8 keeps none.

use super::container::VosCont;
use crate::index::btree::Probe;
use crate::index::object::{Object, is_file, object_key};
use crate::index::zone_map::Wanted;
use crate::media::version::Hlc;
use crate::types::{Format, Retention};
use daos_common::{Epoch, Result, UnitOid};
use std::ops::Bound;

/// A shard of a file that is removed, or was when it was kept.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct RemovedFile {
    /// The shard.
    pub oid: UnitOid,
    /// The epoch of its punch; `None` if it has been written since.
    pub removed_at: Option<Epoch>,
    /// What aggregation does with it.
    pub retention: Retention,
}

/// Those among some objects.
#[derive(Default)]
pub struct RemovedFiles {
    /// In the order of the objects.
    pub files: Vec<RemovedFile>,
    /// The object after which there may be more.
    pub next: Option<UnitOid>,
}

impl VosCont {
    /// No file was removed at an earlier epoch since the last call. The first call on an open container gives 0.
    pub fn take_oldest_removal(&self) -> Epoch {
        self.cont.oldest_removal.replace(Hlc::MAX).0
    }

    /// The removed files among the next `limit` objects. Those removed up to `since` may be left out.
    ///
    /// # Errors
    /// `DF_INVAL`.
    pub fn removed_files(&self, since: Epoch, after: Option<UnitOid>, limit: usize) -> Result<RemovedFiles> {
        self.inner.read(&self.cont, |mem| {
            let start = after.map_or(Bound::Unbounded, |oid| Bound::Excluded(Probe::exact(object_key(oid))));
            let mut found = RemovedFiles::default();
            for (count, entry) in (1..=limit).zip(self.cont.changed_objects(mem, Wanted { start, since: Hlc(since) })?)
            {
                let entry = entry?;
                found.next = (count == limit).then_some(entry.oid);
                if !is_file(entry.oid) {
                    continue;
                }
                let object = Object::read(mem, entry)?;
                let removed_at = object.removed_at(mem)?.map(|epoch| epoch.0);
                if removed_at.is_some() || object.retention() != Retention::None {
                    found.files.push(RemovedFile { oid: entry.oid, removed_at, retention: object.retention() });
                }
            }
            Ok(found)
        })
    }

    /// The epoch just before a file's removal, if the shard still has its state then.
    ///
    /// # Errors
    /// `DF_INVAL`.
    pub fn before_removal(&self, oid: UnitOid) -> Result<Option<Epoch>> {
        let aggregated_to = Hlc(self.conflicts().aggregated_to()?);
        self.inner.read(&self.cont, |mem| {
            let Some(object) = self.cont.object(mem, oid)? else { return Ok(None) };
            let is_whole = |removed: &Hlc| *removed > aggregated_to || object.retention() == Retention::Kept;
            Ok(object.removed_at(mem)?.filter(is_whole).and_then(Hlc::previous).map(|epoch| epoch.0))
        })
    }

    /// Keeps a shard if it was removed just after an epoch; whether it does. The caller knows that its state at that epoch is whole.
    ///
    /// # Errors
    /// `NOSPACE`; `DF_INVAL`.
    pub fn keep_removed(&self, oid: UnitOid, before_removal: Epoch) -> Result<bool> {
        self.inner.write(&self.cont, |state| {
            let Some(object) = self.cont.object(&state.arena, oid)? else { return Ok(false) };
            let before = object.removed_at(&state.arena)?.and_then(Hlc::previous);
            if state.format() < Format::V9 || before != Some(Hlc(before_removal)) {
                return Ok(false);
            }
            state.maintain(|tx| object.store_retention(tx, Retention::Kept)).map(|()| true)
        })
    }

    /// Stops keeping a shard.
    ///
    /// # Errors
    /// `NOSPACE`; `DF_INVAL`.
    pub fn release_removed(&self, oid: UnitOid) -> Result<()> {
        self.inner.write(&self.cont, |state| {
            let kept = self.cont.object(&state.arena, oid)?.filter(|object| object.retention() == Retention::Kept);
            kept.map_or(Ok(()), |object| state.maintain(|tx| object.store_retention(tx, Retention::Released)))
        })
    }
}
