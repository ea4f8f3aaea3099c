//! Out-of-line data of transactions: large values that are written to their final place before the commit.
//!
//! A single update is reserved, filled by its caller and committed. The writes of a transaction come with their data, which
//! the store copies into the arena when it carries them out. What belongs on the data tier, the caller has to write there first:
//! it takes space ([`VosCont::out_of_line`]), moves those bytes out of the update's data, and puts [`TxWrite::OutOfLine`] in front
//! of the update. The space then belongs to the transaction's entry, in the order of the writes, until it is committed or
//! aborted.
//!
//! Or the caller fills the places of all data of an update, on whichever tier ([`VosCont::stage`]), adds them to that space, and puts
//! [`TxWrite::Staged`] in front of an update without data. Then nothing is copied.

use crate::index::container::ContState;
use crate::media::arena::format::UNIT;
use crate::media::arena::lease::{Ranges, WriteLease};
use crate::media::run::{Room, Run, Tier};
use crate::ops::placement::{Item, Placer};
use crate::ops::times::Origin;
use crate::store::Store;
use crate::types::{Format, Place};
use daos_common::checksum::Sums;
use daos_common::{Der, Iod, Result};
use std::collections::VecDeque;
use std::ops::Range;
use std::rc::Rc;

#[cfg(doc)]
use daos_wire::tx::TxWrite;

/// Space for the large values of a transaction, in their order. What no entry has taken over returns when it is
/// dropped.
pub struct OutOfLine {
    inner: Rc<Store>,
    cont: Rc<ContState>,
    pub(crate) runs: VecDeque<Run>,
    pub(crate) origin: Origin,
}

impl Drop for OutOfLine {
    fn drop(&mut self) {
        self.cont.in_flight.set(self.cont.in_flight.get().saturating_sub(1));
        if !self.runs.is_empty() {
            let mut state = self.inner.state.borrow_mut();
            self.runs.drain(..).for_each(|run| state.space.give(run));
        }
    }
}

/// Places for all data of one update of a transaction; dropped, they are free.
pub struct Staged {
    places: Vec<Place>,
    lease: WriteLease,
    space: OutOfLine,
}

impl Staged {
    /// Where the data goes, in order.
    pub fn places(&self) -> &[Place] {
        &self.places
    }

    /// The bytes of one of them in the arena, to fill; empty for any other place.
    pub fn bytes_mut(&mut self, place: Place) -> &mut [u8] {
        match place {
            Place::Arena { offset, len } => self.lease.bytes_mut(offset, len),
            Place::Blob { .. } | Place::Hole { .. } => &mut [],
        }
    }
}

/// See [`crate::VosCont::stage_summed`].
pub(crate) fn stage(inner: &Rc<Store>, cont: &Rc<ContState>, iods: &[Iod], sums: Option<&Sums>) -> Result<Staged> {
    // First: dropping it borrows the state.
    let mut space = OutOfLine::new(inner, cont);
    let mut state = inner.state.borrow_mut();
    let (mut places, mut lease) = (Vec::new(), state.arena.write_lease(Ranges::default()));
    // An engine that knows only format 8 could not commit an entry with halves.
    let (mut runs, may_halve) = (Vec::new(), state.format() >= Format::V9);
    let outcome = Placer {
        state: &mut state,
        room: Room::Ordinary,
        sums,
        may_halve,
        lease: &mut lease,
        runs: &mut runs,
        places: &mut places,
    }
    .reserve_all(iods);
    space.runs = runs.into();
    outcome?;
    Ok(Staged { places, lease, space })
}

impl OutOfLine {
    pub(crate) fn new(inner: &Rc<Store>, cont: &Rc<ContState>) -> OutOfLine {
        cont.in_flight.set(cont.in_flight.get() + 1);
        OutOfLine { inner: Rc::clone(inner), cont: Rc::clone(cont), runs: VecDeque::new(), origin: Origin::Client }
    }

    /// The reserves that it may use.
    pub(crate) fn room(&self) -> Room {
        if self.origin == Origin::Rebuild { Room::Rebuild } else { Room::Ordinary }
    }

    /// Whether there is none.
    pub fn is_empty(&self) -> bool {
        self.runs.is_empty()
    }

    /// Bytes of it that are in the arena.
    pub fn arena_bytes(&self) -> u64 {
        self.runs.iter().filter(|run| run.tier == Tier::Arena).map(|run| run.units * UNIT).sum()
    }

    /// Takes over the places of the next update, which are filled, and of the same store.
    pub fn add(&mut self, mut staged: Staged) {
        assert!(Rc::ptr_eq(&self.inner, &staged.space.inner));
        self.runs.append(&mut staged.space.runs);
    }

    /// Takes space for those values and extents of an update that belong on the data tier: where each goes, and which bytes of
    /// the update's data it has. `iods` are sound.
    ///
    /// # Errors
    /// `NOSPACE`.
    pub fn take(&mut self, iods: &[Iod]) -> Result<Vec<(Place, Range<usize>)>> {
        let mut state = self.inner.state.borrow_mut();
        let (mut at, mut moves) = (0usize, Vec::new());
        for len in Item::all(iods).map(Item::len) {
            let end = usize::try_from(len).ok().and_then(|len| at.checked_add(len));
            let end = end.ok_or_else(|| Der::NOSPACE.err(format!("a value of {len} bytes")))?;
            if state.tier_of(len) == Tier::Blob {
                let run = state.reserve(Tier::Blob, len, self.room())?;
                self.runs.push_back(run);
                moves.push((Place::Blob { offset: run.offset(), len }, at..end));
            }
            at = end;
        }
        Ok(moves)
    }

    /// Stores the data of an update of one value or extent in the arena; `false` if it has more, or no run is free for it.
    ///
    /// # Errors
    /// `IO`.
    pub fn store_in_arena(&mut self, iods: &[Iod], data: &[u8]) -> Result<bool> {
        let mut state = self.inner.state.borrow_mut();
        // An engine that knows only format 8 would look for the data on the data tier.
        let fits = |item: &Item| item.len() == data.len() as u64 && state.format() >= Format::V9;
        let Some(item) = Item::all(iods).next().filter(fits) else { return Ok(false) };
        let Ok(run) = state.reserve(Tier::Arena, item.allocation(Tier::Arena), self.room()) else { return Ok(false) };
        let Place::Arena { offset, .. } = item.place_in(run) else { unreachable!("the run is in the arena") };
        self.runs.push_back(run);
        state.arena.store(offset, data).map(|()| true)
    }

    /// As [`OutOfLine::take`], but takes nothing if the data tier is full: the update's data goes to the arena then.
    pub fn take_if_free(&mut self, iods: &[Iod]) -> Vec<(Place, Range<usize>)> {
        let before = self.runs.len();
        self.take(iods).unwrap_or_else(|_| {
            let mut state = self.inner.state.borrow_mut();
            self.runs.drain(before..).for_each(|run| state.space.give(run));
            Vec::new()
        })
    }
}
