//! Stretches: the ranges of epochs between snapshots. Only the last epoch of each is read, so each is aggregated by itself.

use crate::index::container::ContState;
use crate::index::history::{History, Revision, version_probe};
use crate::index::marks::Marks;
use crate::index::root::MarkKind;
use crate::media::bytes::Mem;
use crate::media::tx::Tx;
use crate::media::version::Hlc;
use crate::types::Format;
use daos_common::Result;
use std::ops::Bound;

/// Removals in one local transaction.
pub(super) const BATCH: usize = 64;

#[derive(Clone, Copy, Debug)]
pub(super) struct Stretch {
    pub(super) first: Hlc,
    pub(super) last: Hlc,
    /// What has not changed after this epoch needs no work.
    pub(super) since: Hlc,
}

impl Stretch {
    pub(super) fn contains(&self, epoch: Hlc) -> bool {
        (self.first..=self.last).contains(&epoch)
    }
}

/// The stretches of a pass: at least one, disjoint and in order.
#[derive(Clone, Copy)]
pub(super) struct Stretches<'a>(pub(super) &'a [Stretch]);

impl Stretches<'_> {
    /// One that spans all.
    pub(super) fn hull(self) -> Stretch {
        Stretch { last: self.0[self.0.len() - 1].last, ..self.0[0] }
    }

    /// The first one that doesn't end before an epoch.
    pub(super) fn reaching(self, epoch: Hlc) -> Option<Stretch> {
        self.0.get(self.0.partition_point(|stretch| stretch.last < epoch)).copied()
    }

    /// Whether no read can come between two epochs.
    pub(super) fn joins(self, older: Hlc, newer: Hlc) -> bool {
        self.reaching(older).is_some_and(|stretch| stretch.contains(older) && stretch.contains(newer))
    }

    /// A batch of the punches that a newer one in their stretch makes redundant.
    pub(super) fn superseded(self, mem: &impl Mem, punches: &History) -> Result<Vec<Revision>> {
        let (mut found, mut previous) = (Vec::new(), None::<Revision>);
        for punch in punches.iter_from(mem, Bound::Included(version_probe(self.hull().first.start())))? {
            let punch = punch?;
            if found.len() == BATCH || punch.version.epoch > self.hull().last {
                break;
            }
            found.extend(previous.replace(punch).filter(|older| self.joins(older.version.epoch, punch.version.epoch)));
        }
        Ok(found)
    }
}

/// The marks that tell how far a container is aggregated.
pub(crate) fn progress(cont: &ContState) -> Marks {
    Marks { owner: cont.record, kind: MarkKind::Aggregated }
}

/// See [`crate::VosCont::set_aggregated_stretches`].
pub(crate) fn store_progress(tx: &mut Tx<'_>, cont: &ContState, ends: &[Hlc]) -> Result<()> {
    assert!(ends.is_sorted(), "stretches are in order");
    if tx.format() < Format::V9 {
        return Ok(());
    }
    let mut stored = progress(cont).list(tx, Hlc::MIN..=Hlc::MAX, usize::MAX)?;
    ends.iter().filter(|end| stored.binary_search(end).is_err()).try_for_each(|end| progress(cont).insert(tx, *end))?;
    stored.retain(|end| ends.binary_search(end).is_err());
    progress(cont).remove(tx, &stored)
}
