//! Pinned reads: stored data that a caller uses without a copy, while other operations run.

use crate::index::container::ContState;
use crate::index::data::Value;
use crate::index::visibility::Piece;
use crate::media::address::{Addr, BlobAddr};
use crate::media::arena::Arena;
use crate::media::arena::lease::ReadLease;
use crate::media::bytes::Mem;
use crate::media::dkey_hints::DkeyHints;
use crate::media::pins::{PinId, Pins};
use crate::media::tx::State;
use crate::store::{Fetched, Store};
use crate::types::Place;
use daos_common::Result;
use std::rc::Rc;

/// An answered fetch. The space that it names is not reused while this lives.
pub struct Fetch {
    /// One per iod.
    pub iods: Vec<Fetched>,
    pub(crate) store: Rc<Store>,
    pub(crate) cont: Rc<ContState>,
    pin: PinId,
    lease: ReadLease,
}

impl Drop for Fetch {
    fn drop(&mut self) {
        self.cont.in_flight.update(|count| count - 1);
        self.store.state.borrow_mut().space.unpin(self.pin);
        let mut spare = self.store.spare.borrow_mut();
        spare.give_ranges(self.lease.end());
        spare.give_found(std::mem::take(&mut self.iods));
    }
}

impl Fetch {
    /// One with so many empty answers.
    #[inline]
    pub(crate) fn new(store: &Rc<Store>, cont: &Rc<ContState>, iods: usize) -> Fetch {
        let (mut state, mut spare) = (store.state.borrow_mut(), store.spare.borrow_mut());
        let (pin, lease) = (state.space.pins.begin(), state.arena.read_lease(spare.take_ranges()));
        cont.in_flight.update(|count| count + 1);
        Fetch { iods: spare.take_found(iods), store: Rc::clone(store), cont: Rc::clone(cont), pin, lease }
    }

    /// Has `fill` add to the answers.
    ///
    /// # Errors
    /// `CONT_NONEXIST`; those of `fill`.
    #[inline]
    pub(crate) fn fill<T>(&mut self, fill: impl FnOnce(&mut Reader<'_>, &mut Vec<Fetched>) -> Result<T>) -> Result<T> {
        self.cont.check_alive()?;
        let State { arena: mem, index: hints, space, .. } = &mut *self.store.state.borrow_mut();
        let (cont, pins, lease) = (&*self.cont, &mut space.pins, &mut self.lease);
        fill(&mut Reader { mem, cont, hints, pins, pin: self.pin, lease }, &mut self.iods)
    }

    /// The pinned bytes of an arena place; empty for any other.
    #[inline]
    pub(crate) fn bytes(&self, place: Place) -> &[u8] {
        match place {
            Place::Arena { offset, len } => self.lease.bytes(offset, len),
            Place::Blob { .. } | Place::Hole { .. } => &[],
        }
    }
}

/// Adds data to a [`Fetch`], and pins it. Its functions fail with `DF_INVAL` on damage.
pub(crate) struct Reader<'a> {
    pub(crate) mem: &'a Arena,
    pub(crate) cont: &'a ContState,
    pub(crate) hints: &'a mut DkeyHints,
    pins: &'a mut Pins,
    pin: PinId,
    lease: &'a mut ReadLease,
}

impl Reader<'_> {
    #[inline]
    pub(crate) fn add_value(&mut self, value: &Value, fetched: &mut Fetched) -> Result<()> {
        fetched.size = value.len;
        fetched.places.push(value.place());
        fetched.checks.add_value(self.mem, value)?;
        self.pin(value.place())
    }

    /// Pins the whole checksum chunks that the piece is in.
    pub(crate) fn add_piece(&mut self, piece: &Piece, fetched: &mut Fetched) -> Result<()> {
        fetched.size = piece.extent.record_bytes;
        fetched.places.push(piece.place());
        self.pin(fetched.checks.add_piece(self.mem, piece)?)
    }

    #[inline]
    fn pin(&mut self, place: Place) -> Result<()> {
        match place {
            Place::Arena { offset, len } => {
                self.mem.view(offset, len)?;
                self.lease.add(offset, len);
                self.pins.add(self.pin, Addr::decode(offset)?.run(len));
            }
            Place::Blob { offset, len } => self.pins.add(self.pin, BlobAddr(offset).run(len)),
            Place::Hole { .. } => {}
        }
        Ok(())
    }
}
