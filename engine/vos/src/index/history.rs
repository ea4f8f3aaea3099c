//! Version trees: the punches of an object or key, and the versions of a single value. They have at most one entry for each epoch.
//!
//! All functions fail with `DF_INVAL` on damage.

use super::btree::{Entry, Probe, Tree};
use crate::media::address::Addr;
use crate::media::bytes::Mem;
use crate::media::tx::Tx;
use crate::media::version::{Hlc, Seq, Version, View};
use daos_common::Result;

/// One version.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(crate) struct Revision {
    pub(crate) version: Version,
    /// The record of its value; `None` for a punch.
    pub(crate) value: Option<Addr>,
}

impl Entry for Revision {
    #[inline]
    fn encode(&self) -> [u64; 4] {
        [self.version.epoch.0, self.version.seq.0, 0, Addr::encode(self.value)]
    }

    #[inline]
    fn decode([epoch, seq, _, value]: [u64; 4]) -> Result<Revision> {
        Ok(Revision { version: Version { epoch: Hlc(epoch), seq: Seq(seq) }, value: Addr::new(value) })
    }
}

/// A version tree.
pub(crate) type History = Tree<Revision>;

/// The search key of a version.
pub(crate) fn version_probe(version: Version) -> Probe<'static> {
    Probe::exact([version.epoch.0, version.seq.0, 0])
}

impl Tree<Revision> {
    /// The newest entry at or before an epoch.
    #[inline]
    pub(crate) fn newest(&self, mem: &impl Mem, epoch: Hlc) -> Result<Option<Revision>> {
        self.floor(mem, &version_probe(epoch.end()))
    }

    /// The epoch of [`Tree::newest`], or the least one.
    pub(crate) fn newest_epoch(&self, mem: &impl Mem, epoch: Hlc) -> Result<Hlc> {
        Ok(self.newest(mem, epoch)?.map_or(Hlc::MIN, |newest| newest.version.epoch))
    }

    /// The oldest entry at or after an epoch.
    pub(crate) fn oldest(&self, mem: &impl Mem, epoch: Hlc) -> Result<Option<Revision>> {
        self.ceiling(mem, &version_probe(epoch.start()))
    }

    /// The entry that a read sees.
    #[inline]
    pub(crate) fn visible(&self, mem: &impl Mem, view: View) -> Result<Option<Revision>> {
        Ok(self.newest(mem, view.epoch)?.filter(|newest| newest.version > view.floor))
    }

    /// The newest entry of a view that is not a punch.
    pub(crate) fn newest_data(&self, mem: &impl Mem, view: View) -> Result<Option<Revision>> {
        let newest = self.visible(mem, view)?;
        if newest.is_none_or(|newest| newest.value.is_some()) {
            return Ok(newest);
        }
        for older in self.iter_down_from(mem, &version_probe(view.epoch.end()))? {
            match older? {
                older if older.version <= view.floor => break,
                older if older.value.is_some() => return Ok(Some(older)),
                _ => {}
            }
        }
        Ok(None)
    }

    /// Of a tree of punches: the view of what is below their owner.
    #[inline]
    pub(crate) fn narrow(&self, mem: &impl Mem, view: View) -> Result<View> {
        Ok(self.newest(mem, view.epoch)?.map_or(view, |punch| view.above(punch.version)))
    }

    /// Adds an entry in place of one at the same epoch, which is returned.
    ///
    /// # Errors
    /// `NOSPACE`.
    #[inline]
    pub(crate) fn put(&mut self, tx: &mut Tx<'_>, new: Revision) -> Result<Option<Revision>> {
        let replaced = self.newest(tx, new.version.epoch)?.filter(|old| old.version.epoch == new.version.epoch);
        match replaced {
            Some(old) => self.replace(tx, &version_probe(old.version), new)?,
            None => self.insert(tx, new)?,
        }
        Ok(replaced)
    }

    /// As [`Tree::put`], into a tree of punches.
    pub(crate) fn punch(&mut self, tx: &mut Tx<'_>, version: Version) -> Result<()> {
        self.put(tx, Revision { version, value: None }).map(drop)
    }
}
