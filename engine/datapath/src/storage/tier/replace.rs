//! Device replacement. It goes by the last scan, and blocks. Only blank devices are formatted; the replaced one is left as it is.

use super::state::{Candidate, FaultKind, Found, Slot, State, Tiers};
use daos_blob::Errors;
use daos_common::{Der, Result};
use std::time::Duration;
use uuid::Uuid;

/// A device, and the one for its place.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
#[allow(missing_docs)]
pub struct Replacement {
    pub old: Uuid,
    pub new: Uuid,
}

impl Tiers {
    /// Gives the slot of a device with a fault to an unused one of `bdev_list`. One that this engine had there before, or one without
    /// a label, is adopted with what it holds. The same UUID twice revives a device.
    ///
    /// # Errors
    /// `NONEXIST`: no such device; `BUSY`: the old one works; `INVAL`: the new one can't take that place; `IO`.
    pub fn replace(&self, Replacement { old, new }: Replacement) -> Result<()> {
        if old == new {
            return self.revive(old);
        }
        let state = self.state();
        let slot = state.slot(old)?;
        if self.fault(&state, slot).is_none() {
            return Err(Der::BUSY.err(format!("device {old} is in use; `dmg storage set nvme-faulty` comes first")));
        }
        let candidate = state.unused().find(|it| it.found.uuid() == Some(new)).ok_or_else(|| {
            let remedy = "`dmg storage query list-devices` shows a blank one of bdev_list as NEW";
            Der::NONEXIST.err(format!("this engine has no unused device {new}; {remedy}"))
        })?;
        let refused =
            |why: &str| Err(Der::INVAL.err(format!("{} can't replace device {old}: {why}", candidate.path.display())));
        if candidate.found.is_foreign(&self.shared.owner) || matches!(candidate.found, Found::Open(_)) {
            return refused(&candidate.found.describe(&self.shared.owner));
        }
        if !suits(&state, candidate, slot) {
            return refused("its tier has other bdev_roles");
        }
        let mut blobs = candidate.found.formatted().into_iter().flat_map(|it| &it.blobs);
        if let Some(id) = blobs.find(|id| !slot.record.roles.of(id.kind).contains(id.target)) {
            return refused(&format!("it holds the {id}, which doesn't belong there"));
        }
        let binding = self.binding(&state, slot, candidate);
        drop(state);
        self.state_mut().faulty.remove(&new);
        self.bind(&binding)
    }

    /// Takes back the mark, the error counts and the back-off.
    fn revive(&self, uuid: Uuid) -> Result<()> {
        let mut state = self.state_mut();
        if self.fault(&state, state.slot(uuid)?).is_none() {
            return Err(Der::ALREADY.err(format!("device {uuid} is not faulty")));
        }
        state.faulty.remove(&uuid);
        let slot = state.slot_mut(uuid)?;
        (slot.errors, slot.back_off, slot.due) = (Errors::default(), Duration::ZERO, Duration::ZERO);
        if let Some(device) = &slot.device {
            device.set_errors(Errors::default());
            device.set_faulty(false);
        }
        let token = slot.busy.acquire().filter(|_| slot.device.is_none());
        let binding = self.find(&state, state.slot(uuid)?).filter(|_| token.is_some());
        drop(state);
        self.save()?;
        binding.map_or(Ok(()), |binding| self.reopen(&binding))?;
        let state = self.state();
        self.fault(&state, state.slot(uuid)?).map_or(Ok(()), |fault| Err(fault.error))
    }

    /// A missing device of these targets, and the blank one that is clearly meant for it: it has the missing one's name, or there are
    /// as many blank ones as missing ones. It doesn't block.
    pub fn next_replacement(&self, targets: &[u32]) -> Option<Replacement> {
        let state = self.state();
        let is_missing = |slot: &&Slot| self.fault(&state, slot).is_some_and(|fault| fault.kind == FaultKind::Missing);
        let missing: Vec<&Slot> = state.slots.iter().filter(is_missing).collect();
        let mut wanted = missing.iter().filter(|slot| targets.iter().any(|target| slot.record.roles.serves(*target)));
        wanted.find_map(|slot| Some(Replacement { old: slot.record.uuid, new: blank_for(&state, slot, &missing)? }))
    }
}

fn blank_for(state: &State, slot: &Slot, missing: &[&Slot]) -> Option<Uuid> {
    let blank: Vec<&Candidate> = state.unused().filter(|it| it.found.is_new() && suits(state, it, slot)).collect();
    if let Some(named) = blank.iter().find(|it| it.path == slot.record.path) {
        return named.found.uuid();
    }
    let spare = blank.iter().find(|it| missing.iter().all(|other| other.record.path != it.path))?;
    spare.found.uuid().filter(|_| missing.iter().filter(|other| suits(state, spare, other)).count() == blank.len())
}

/// Whether a device is of the slot's tier. Once names have shifted between tiers, the tier that lists a name says nothing about it.
fn suits(state: &State, candidate: &Candidate, slot: &Slot) -> bool {
    let has_shifted = |other: &Slot| {
        state.candidate(&other.record.path).is_some_and(|it| it.listed.is_some() && !has_roles_of(it, other))
    };
    has_roles_of(candidate, slot) || (candidate.listed.is_some() && state.slots.iter().any(has_shifted))
}

fn has_roles_of(candidate: &Candidate, slot: &Slot) -> bool {
    candidate.listed.as_ref().is_some_and(|listed| listed.roles.kinds().eq(slot.record.roles.kinds()))
}
