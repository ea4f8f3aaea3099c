//! Where the data of an update goes: one place for each single value and extent, on the tier for its size.
//!
//! If no free run is long enough, space on the data tier is [scattered](crate::media::scatter). In the arena, and in format 8, an extent
//! is halved at a checksum chunk instead, until its parts fit.

use crate::index::data::VALUE_HEADER;
use crate::media::arena::lease::WriteLease;
use crate::media::run::{Room, Run, Tier};
use crate::media::tx::State;
use crate::types::Place;
use daos_common::checksum::Sums;
use daos_common::{Iod, IodKind, Recx, Result};

/// Extents up to this size are not halved.
const HALVED_MIN_BYTES: u64 = 8 << 10;

/// A single value or an extent that needs space.
#[derive(Clone, Copy)]
pub(crate) struct Item {
    /// `None` for a single value.
    recx: Option<Recx>,
    record_bytes: u64,
}

impl Item {
    /// Those of an update, in the order of its data.
    #[inline]
    pub(crate) fn all(iods: &[Iod]) -> impl Iterator<Item = Item> {
        iods.iter().filter(|iod| iod.size != 0).flat_map(|iod| {
            let is_array = iod.kind == IodKind::Array;
            let count = if is_array { iod.recxs.len() } else { 1 };
            (0..count).map(move |index| Item { recx: is_array.then(|| iod.recxs[index]), record_bytes: iod.size })
        })
    }

    pub(crate) fn len(self) -> u64 {
        self.recx.map_or(1, |recx| recx.nr).saturating_mul(self.record_bytes)
    }

    fn header(self, tier: Tier) -> u64 {
        if self.recx.is_none() && tier == Tier::Arena { VALUE_HEADER } else { 0 }
    }

    /// Bytes to allocate for it on a tier.
    pub(crate) fn allocation(self, tier: Tier) -> u64 {
        self.len().saturating_add(self.header(tier))
    }

    /// Whether a run has just the size for it.
    pub(crate) fn fills(self, run: Run) -> bool {
        run.units == self.allocation(run.tier).div_ceil(run.tier.unit())
    }

    /// Where its data is in a run that was allocated for it.
    pub(crate) fn place_in(self, run: Run) -> Place {
        let (offset, len) = (run.offset() + self.header(run.tier), self.len());
        if run.tier == Tier::Arena { Place::Arena { offset, len } } else { Place::Blob { offset, len } }
    }

    /// Its two halves, if it can be split. The commit of a prepared transaction relies on getting the same ones again.
    pub(crate) fn halves(self, sums: Option<&Sums>) -> Option<[Item; 2]> {
        let Recx { idx, nr } = self.recx.filter(|_| self.len() > HALVED_MIN_BYTES)?;
        let chunk = sums.map_or(1, |sums| sums.scheme.chunk_records(self.record_bytes));
        let below = idx.saturating_add(nr / 2) / chunk * chunk;
        let first = if below > idx { below } else { below.checked_add(chunk)? } - idx;
        let halves =
            [Recx { idx, nr: first }, Recx { idx: idx + first, nr: nr.checked_sub(first).filter(|nr| *nr > 0)? }];
        Some(halves.map(|recx| Item { recx: Some(recx), ..self }))
    }
}

/// Reserves the places of an update. The runs belong to the caller, also after an error.
pub(crate) struct Placer<'a> {
    pub(crate) state: &'a mut State,
    pub(crate) room: Room,
    pub(crate) sums: Option<&'a Sums>,
    pub(crate) may_halve: bool,
    pub(crate) lease: &'a mut WriteLease,
    pub(crate) runs: &'a mut Vec<Run>,
    pub(crate) places: &'a mut Vec<Place>,
}

impl Placer<'_> {
    /// # Errors
    /// `NOSPACE`.
    #[inline]
    pub(crate) fn reserve_all(&mut self, iods: &[Iod]) -> Result<()> {
        Item::all(iods).try_for_each(|item| self.reserve(item, self.state.tier_of(item.len())))
    }

    fn reserve(&mut self, item: Item, tier: Tier) -> Result<()> {
        let run = match self.state.reserve(tier, item.allocation(tier), self.room) {
            Ok(run) => run,
            Err(full) => {
                let may_fit = self.may_halve && self.state.space.available_bytes(tier, self.room) >= item.len();
                let halves = item.halves(self.sums).filter(|_| may_fit).ok_or(full)?;
                return halves.into_iter().try_for_each(|half| self.reserve(half, tier));
            }
        };
        if let Place::Arena { offset, len } = item.place_in(run) {
            self.lease.add(offset, len);
        }
        self.runs.push(run);
        self.places.push(item.place_in(run));
        Ok(())
    }
}
