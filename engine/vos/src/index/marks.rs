//! Marks: sets of epochs that belong to an object or container. Since format 9.
//!
//! Few records have any, so all share one tree, ordered by owner, kind and epoch. A record's marks are removed before it is freed.
//! A mark takes about 35 bytes.

use super::btree::{Entry, Probe};
use super::root::{Mark, MarkKind, RootExtension};
use crate::media::address::Addr;
use crate::media::bytes::Mem;
use crate::media::tx::Tx;
use crate::media::version::Hlc;
use daos_common::Result;
use std::ops::{Bound, RangeInclusive};

/// Marks that are removed in one local transaction.
const BATCH: usize = 64;

/// The marks of one owner and kind. All functions fail with `DF_INVAL` on damage.
#[derive(Clone, Copy)]
pub(crate) struct Marks {
    pub(crate) owner: Addr,
    pub(crate) kind: MarkKind,
}

impl Marks {
    fn at(self, epoch: Hlc) -> Mark {
        Mark { owner: self.owner, kind: self.kind, epoch }
    }

    /// The newest at or before an epoch.
    pub(crate) fn floor(self, mem: &impl Mem, epoch: Hlc) -> Result<Option<Hlc>> {
        let found = RootExtension::read(mem)?.marks.floor(mem, &Probe::exact(self.at(epoch).key()))?;
        Ok(found.filter(|mark| *mark == self.at(mark.epoch)).map(|mark| mark.epoch))
    }

    /// The oldest ones in a range, at most `limit`.
    pub(crate) fn list(self, mem: &impl Mem, epochs: RangeInclusive<Hlc>, limit: usize) -> Result<Vec<Hlc>> {
        let (start, end) = (Probe::exact(self.at(*epochs.start()).key()), self.at(*epochs.end()).key());
        let marks = RootExtension::read(mem)?.marks.iter_from(mem, Bound::Included(start))?;
        let marks = marks.take_while(|mark| !mark.as_ref().is_ok_and(|mark| mark.key() > end));
        marks.take(limit).map(|mark| Ok(mark?.epoch)).collect()
    }

    /// Adds one unless it is there.
    ///
    /// # Errors
    /// `NOSPACE`.
    pub(crate) fn insert(self, tx: &mut Tx<'_>, epoch: Hlc) -> Result<()> {
        let mut root = RootExtension::read(tx)?;
        if root.marks.get(tx, self.at(epoch).key())?.is_some() {
            return Ok(());
        }
        root.marks.insert(tx, self.at(epoch))?;
        root.store(tx)
    }

    /// Removes some that are there.
    pub(crate) fn remove(self, tx: &mut Tx<'_>, epochs: &[Hlc]) -> Result<()> {
        let mut root = RootExtension::read(tx)?;
        epochs.iter().try_for_each(|epoch| root.marks.remove(tx, &self.at(*epoch)))?;
        root.store(tx)
    }

    /// Removes a batch of those in a range; `false` if there were none.
    pub(crate) fn remove_some(self, tx: &mut Tx<'_>, epochs: RangeInclusive<Hlc>) -> Result<bool> {
        let found = self.list(tx, epochs, BATCH)?;
        self.remove(tx, &found).map(|()| !found.is_empty())
    }
}
