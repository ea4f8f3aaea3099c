//! A device that is added to an engine with pools: it gets a slot without targets, and then takes over targets one by one.
//!
//! A move takes effect with one write of the slots' record, when the copy is durable and the target's stores are closed. After a crash
//! before that, the copy begins again. After one behind it, both labels are written at the start, and the old blobs are deleted.

use super::record::{Record, SlotRecord};
use super::state::{Found, Slot, State, Tiers};
use daos_blob::{BlobCopy, Roles, Targets};
use daos_common::{Der, Result};
use std::sync::PoisonError;
use std::time::Instant;
use uuid::Uuid;

/// A target that is to change its device.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
#[allow(missing_docs)]
pub struct Move {
    pub target: u32,
    pub from: Uuid,
    pub to: Uuid,
}

impl Tiers {
    /// Gives an empty device of `bdev_list` a slot. It goes by the last scan, and blocks. Repeating it is harmless.
    ///
    /// # Errors
    /// `NONEXIST`: no such device; `INVAL`: it isn't empty, or would get no target; `IO`.
    pub fn add(&self, uuid: Uuid) -> Result<()> {
        let state = self.state();
        if state.slot(uuid).is_ok() {
            return Ok(());
        }
        let candidate = state.unused().find(|it| it.found.uuid() == Some(uuid));
        let Some((candidate, listed)) = candidate.and_then(|it| Some((it, it.listed.as_ref()?))) else {
            return Err(Der::NONEXIST.err(format!(
                "this engine has no unused device {uuid}; `dmg storage query list-devices` shows a blank one as NEW"
            )));
        };
        let refused = |why: &str| Err(Der::INVAL.err(format!("{} can't be added: {why}", candidate.path.display())));
        let bytes = match &candidate.found {
            Found::Blank { bytes, .. } => *bytes,
            found @ Found::Formatted(it) if it.blobs.is_empty() && !found.is_foreign(&self.shared.owner) => it.bytes,
            found => return refused(&found.describe(&self.shared.owner)),
        };
        let none = Targets { first: state.slots.len() as u32, step: 1, moved: 0 };
        let roles = listed.roles.map(|_, targets| if targets.step > 0 { none } else { targets });
        if self.donor(&state, roles, bytes).is_none() {
            return refused(
                "no working device with the same bdev_roles has several targets with less space each than it would give them",
            );
        }
        let mut slot = Slot::new(SlotRecord { uuid, is_filling: true, ..SlotRecord::new(roles, &candidate.path) });
        let binding = self.binding(&state, &slot, candidate);
        drop(state);

        (slot.record.generation, slot.device) = (binding.generation, Some(self.open_device(&binding)?));
        let mut state = self.state_mut();
        if state.slots.iter().any(|it| it.record.roles.slot() == roles) {
            return Err(Der::AGAIN.err("another device was added meanwhile; try again"));
        }
        state
            .candidates
            .iter_mut()
            .filter(|it| it.path == slot.record.path)
            .for_each(|it| it.found = Found::Open(uuid));
        state.slots.push(slot);
        drop(state);
        self.save()
    }

    /// The device with the least space for each target and one of those, if a device with these roles and bytes would give it more.
    fn donor(&self, state: &State, roles: Roles, bytes: u64) -> Option<(Uuid, u32)> {
        let targets = |roles: Roles| (0..self.shared.owner.targets).filter(move |target| roles.serves(*target));
        let offered = bytes / (targets(roles).count() as u64 + 1);
        let offer = |slot: &Slot| {
            let own = slot.record.roles;
            let count = Some(targets(own).count() as u64).filter(|count| *count > 1)?;
            let target = targets(own).rfind(|target| *target < u64::BITS && !roles.serves(*target))?;
            Some((slot.online()?.space().0 / count, slot.record.uuid, target))
        };
        let peers = state.slots.iter().filter(|it| it.probation.is_none() && it.record.roles.kinds().eq(roles.kinds()));
        // Devices of one model differ a little, which is no reason to copy a target.
        peers
            .filter_map(offer)
            .min()
            .filter(|(share, ..)| share + share / 16 < offered)
            .map(|(_, uuid, target)| (uuid, target))
    }

    /// The added devices that may get more targets.
    pub fn filling(&self) -> Vec<Uuid> {
        self.state().slots.iter().filter(|it| it.record.is_filling).map(|it| it.record.uuid).collect()
    }

    /// Begins the next move to an added device, or records that it has all its targets. It blocks.
    ///
    /// # Errors
    /// The fault of any device; `IO`.
    pub fn begin_move(&self, to: Uuid) -> Result<Option<(Move, BlobCopy)>> {
        // The space that the last target has left is free before the move counts as done.
        let left = Vec::from_iter(
            self.state().slots.iter().filter(|it| !it.record.vacated.is_empty()).map(|it| it.record.uuid),
        );
        left.into_iter().chain([to]).try_for_each(|uuid| self.purge(uuid))?;
        let state = self.state();
        let device = |uuid| {
            state.slot(uuid).and_then(|slot| slot.online().cloned().ok_or_else(|| self.outage(&state, slot).error))
        };
        if let Some(fault) = state.slots.iter().find_map(|slot| self.fault(&state, slot)) {
            return Err(fault.error);
        }
        if let Some((from, target)) = self.donor(&state, state.slot(to)?.record.roles, device(to)?.space().0) {
            return Ok(Some((Move { target, from, to }, BlobCopy::begin(device(from)?, device(to)?, target)?)));
        }
        drop(state);
        self.state_mut().slot_mut(to)?.record.is_filling = false;
        self.save().map(|()| None)
    }

    /// Makes a move take effect. It blocks.
    ///
    /// # Errors
    /// `IO`, `NOSPACE`: the target stays where it is.
    pub fn commit_move(&self, planned: Move, copy: &BlobCopy) -> Result<()> {
        let Move { target, from, to } = planned;
        assert_eq!(copy.pending_bytes(), 0, "a target moves when it is copied");
        let mut saved = self.shared.saved.lock().unwrap_or_else(PoisonError::into_inner);
        let state = self.state();
        let given = state.slot(from)?.record.roles;
        let moved = |record: &mut SlotRecord| {
            if [from, to].contains(&record.uuid) {
                let bit = |kind| u64::from(given.of(kind).contains(target)) << target;
                record.roles =
                    record.roles.map(|kind, targets| Targets { moved: targets.moved ^ bit(kind), ..targets });
                record.vacated.extend((record.uuid == from).then_some(target));
            }
        };
        let old =
            Record { slots: state.slots.iter().map(|it| it.record.clone()).collect(), faulty: state.faulty.clone() };
        let devices = copy.devices();
        drop(state);
        if devices.iter().any(|it| it.offline().is_some() || it.is_faulty()) {
            return Err(Der::IO.err("a device has failed during the copy"));
        }
        let mut new = old.clone();
        new.slots.iter_mut().for_each(moved);
        if let Err(error) = saved.update(new.clone(), &self.shared.home, self.shared.owner.engine) {
            // The new record may be in place all the same. Then the old device must take no writes before that is taken back.
            *saved = new;
            if saved.update(old, &self.shared.home, self.shared.owner.engine).is_err()
                && Record::read(&self.shared.home, self.shared.owner.engine).is_ok_and(|it| it.slots == saved.slots)
            {
                devices.iter().for_each(|device| device.take_offline(format!("its slot can't be recorded: {error}")));
            }
            return Err(error);
        }
        self.state_mut().slots.iter_mut().for_each(|slot| moved(&mut slot.record));
        drop(saved);

        // A device that fails here goes offline, and gets its label when it is opened again.
        for device in devices {
            let label = self.state().slot(device.uuid()).map(|it| self.label(it.record.roles, it.record.generation));
            let job = self.spawn(move |_| device.activate(Some(&label?)));
            if let Err(error) = job.block_until(Instant::now() + self.timeout()) {
                tracing::error!("{error}");
            }
        }
        Ok(())
    }
}
