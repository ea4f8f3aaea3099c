//! The operations of [`VosCont`] for aggregation.

use super::container::VosCont;
use crate::maintenance::aggregation::stretches::{progress, store_progress};
use crate::maintenance::aggregation::{Aggregated, Aggregation};
use crate::media::run::Room;
use crate::media::version::Hlc;
use crate::types::Format;
use daos_common::{Epoch, Result};

impl VosCont {
    /// Goes on with a pass for about `budget` steps of at most 64 removals, or until it needs device I/O.
    ///
    /// # Errors
    /// `NOSPACE`: not even the space kept for this is left; `DF_INVAL`.
    pub fn aggregate_with_io(&self, pass: &mut Aggregation, budget: usize) -> Result<Aggregated> {
        pass.advance(&self.inner, &self.cont, budget)
    }

    /// As [`VosCont::aggregate_with_io`], but rewrites nothing from or to the data tier; `true` when the pass is complete.
    ///
    /// # Errors
    /// As [`VosCont::aggregate_with_io`].
    pub fn aggregate(&self, pass: &mut Aggregation, budget: usize) -> Result<bool> {
        Ok(matches!(self.aggregate_with_io(pass.without_io(), budget)?, Aggregated::Done))
    }

    /// Has extents up to an epoch keep their epochs, so that a [`crate::Discard`] still finds them. It holds while the container is open.
    pub fn set_coalescing_floor(&self, floor: Option<Epoch>) {
        self.cont.coalescing_floor.set(floor.map(Hlc));
    }

    /// As [`crate::VosPool::newest_epoch`].
    ///
    /// # Errors
    /// `DF_INVAL`.
    pub fn newest_epoch(&self) -> Result<Epoch> {
        self.inner.read(&self.cont, |mem| mem.newest_epoch())
    }

    /// What [`VosCont::set_aggregated_stretches`] has stored. A [`crate::Discard`] clears it.
    ///
    /// # Errors
    /// `DF_INVAL`.
    pub fn aggregated_stretches(&self) -> Result<Vec<Epoch>> {
        self.inner.read(&self.cont, |mem| match mem.layout().format {
            Format::V8 => Ok(Vec::new()),
            Format::V9 => {
                Ok(progress(&self.cont).list(mem, Hlc::MIN..=Hlc::MAX, usize::MAX)?.iter().map(|end| end.0).collect())
            }
        })
    }

    /// Stores the ends of the stretches that are aggregated, in order; each begins behind the one before. Format 8 stores nothing.
    ///
    /// # Errors
    /// `NOSPACE`; `DF_INVAL`.
    pub fn set_aggregated_stretches(&self, ends: &[Epoch]) -> Result<()> {
        let ends = Vec::from_iter(ends.iter().copied().map(Hlc));
        self.inner
            .write(&self.cont, |state| state.maintain_within(Room::Rebuild, |tx| store_progress(tx, &self.cont, &ends)))
    }
}
