//! Updates: one reserves space, the caller copies the data in, and a local transaction publishes it.

use super::insert::{Insertion, check_akey, check_iods};
use super::locate::{DkeyName, Flags, Path};
use super::placement::Placer;
use super::resend;
use super::times::Origin;
use crate::index::checksums::Given;
use crate::index::container::ContState;
use crate::index::keys::Lookup;
use crate::media::arena::lease::WriteLease;
use crate::media::priority::Priority;
use crate::media::run::Room;
use crate::media::tx::{State, Tx};
use crate::media::version::Hlc;
use crate::store::{LastReserved, Lists, Store};
use crate::types::Place;
use daos_common::checksum::Sums;
use daos_common::flags::COND_MASK;
use daos_common::{Epoch, Iod, OperationId, Result};
use std::rc::Rc;

/// What an update asks for.
#[derive(Clone, Copy)]
pub(crate) struct UpdateRequest<'a> {
    pub(crate) name: DkeyName<'a>,
    pub(crate) epoch: Hlc,
    pub(crate) flags: Flags,
    pub(crate) iods: &'a [Iod],
    pub(crate) sums: Option<&'a Sums>,
}

impl UpdateRequest<'_> {
    /// Checks it against what is stored, and leaves the lookup of its dkey in `last`.
    fn check(&self, state: &State, cont: &ContState, last: &mut LastReserved) -> Result<()> {
        let mem = &state.arena;
        *last = LastReserved { number: last.number + 1, valid_at: None, lookup: Lookup::default() };
        let path = match &cont.cached_object(mem, self.name.oid)? {
            Some(object) => {
                object.dkeys.look_up(mem, self.name.dkey, &mut last.lookup)?;
                last.valid_at = Some(state.seq);
                Path::below(mem, object, last.lookup.found, self.epoch)?
            }
            None => Path::without_object(self.name, self.epoch)?,
        };
        if self.flags.any(COND_MASK) {
            path.check_conditions(mem, self.flags, self.iods)?;
        }
        let Some(dkey) = &path.dkey else { return Ok(()) };
        self.iods.iter().try_for_each(|iod| match &dkey.find_akey(mem, &iod.akey)? {
            Some(akey) => check_akey(mem, state.format(), akey, Some(path.view), iod),
            None => Ok(()),
        })
    }
}

/// A reserved update: space is taken, nothing is visible. Dropped without [`Update::commit`], the space returns.
pub struct Update<'a> {
    store: Rc<Store>,
    cont: Rc<ContState>,
    request: UpdateRequest<'a>,
    room: Room,
    lists: Lists,
    lease: WriteLease,
    /// See [`LastReserved::number`].
    number: u64,
}

impl Drop for Update<'_> {
    fn drop(&mut self) {
        self.cont.in_flight.update(|count| count - 1);
        let mut state = self.store.state.borrow_mut();
        self.lists.runs.iter().for_each(|run| state.space.give(*run));
        self.lists.ranges = self.lease.end();
        self.store.spare.borrow_mut().give_lists(std::mem::take(&mut self.lists));
    }
}

impl<'a> Update<'a> {
    /// See [`crate::VosCont::reserve_summed`].
    pub(crate) fn reserve(store: &Rc<Store>, cont: &Rc<ContState>, request: UpdateRequest<'a>) -> Result<Update<'a>> {
        let UpdateRequest { name, flags, iods, sums, .. } = request;
        cont.check_alive()?;
        check_iods(name.oid, iods)?;
        sums.map_or(Ok(()), |sums| sums.check_count(iods))?;
        let (mut state, mut last) = (store.state.borrow_mut(), store.last_reserved.borrow_mut());
        request.check(&state, cont, &mut last)?;
        let mut lists = store.spare.borrow_mut().take_lists();
        let mut lease = state.arena.write_lease(std::mem::take(&mut lists.ranges));
        let (room, Lists { runs, places, .. }) =
            (Priority::of_update(name.oid.oid, name.dkey, flags.0, iods).into(), &mut lists);
        let mut placer = Placer { state: &mut state, room, sums, may_halve: true, lease: &mut lease, runs, places };
        placer.reserve_all(iods).inspect_err(|_| lists.runs.iter().for_each(|run| state.space.give(*run)))?;
        cont.in_flight.update(|count| count + 1);
        Ok(Update { store: Rc::clone(store), cont: Rc::clone(cont), request, room, lists, lease, number: last.number })
    }

    /// Where the data of the iods goes, in order (arena and blob places only).
    pub fn places(&self) -> &[Place] {
        &self.lists.places
    }

    /// The bytes of an arena place of this update, to fill; empty for any other place.
    pub fn bytes_mut(&mut self, place: Place) -> &mut [u8] {
        match place {
            Place::Arena { offset, len } => self.lease.bytes_mut(offset, len),
            Place::Blob { .. } | Place::Hole { .. } => &mut [],
        }
    }

    /// Makes the update visible and durable, all of it or nothing, at the epoch that it was reserved with.
    ///
    /// # Errors
    /// `NOSPACE`; `EXIST`, `NONEXIST`: a condition no longer holds; nothing is changed.
    pub fn commit(self) -> Result<()> {
        let epoch = self.request.epoch.0;
        self.commit_at(epoch)
    }

    /// As [`Update::commit`], at an epoch that the caller chooses now that the data has come, so that no reader of an
    /// earlier moment has looked past it. The conditions are checked anew at it.
    ///
    /// # Errors
    /// As [`Update::commit`].
    pub fn commit_at(self, epoch: Epoch) -> Result<()> {
        self.commit_as(OperationId::NONE, epoch)
    }

    /// As [`Update::commit_at`], and keeps that the operation was carried out ([`crate::ResendTable::operation`]).
    ///
    /// # Errors
    /// As [`Update::commit`].
    pub fn commit_as(mut self, operation: OperationId, epoch: Epoch) -> Result<()> {
        let (UpdateRequest { name, flags, iods, sums, .. }, cont, epoch) = (self.request, &*self.cont, Hlc(epoch));
        self.store.write(cont, |state| {
            let mut last = self.store.last_reserved.borrow_mut();
            let lookup = (last.number == self.number && last.valid_at == Some(state.seq)).then_some(&mut last.lookup);
            // Of a dkey that still has no record, conditions say the same at any epoch.
            if flags.any(COND_MASK) && lookup.as_ref().is_none_or(|lookup| lookup.found.is_some()) {
                Path::locate(&state.arena, cont, name, epoch)?.check_conditions(&state.arena, flags, iods)?;
            }
            let (mut tx, places) = (Tx::begin(state, self.room)?, &self.lists.places);
            self.lists.runs.drain(..).for_each(|run| tx.adopt(run));
            for place in places {
                if let Place::Arena { offset, len } = *place {
                    tx.note_leased(offset, len)?;
                }
            }
            let (version, sums) = (tx.version(epoch), sums.map(Given::new));
            Insertion { name, version, origin: Origin::Client, places, sums, elsewhere: false }
                .run(&mut tx, cont, iods, lookup)?;
            resend::note(&mut tx, cont, operation, epoch)?;
            tx.commit()
        })
    }
}
