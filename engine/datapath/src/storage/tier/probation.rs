//! Probation of devices from before there were labels.
//!
//! The blob tables of two engines with the same pools are alike. So a device that holds blobs is opened without getting a label, until
//! the stores on it have shown whose they are. A device that is refuted is closed, and its slot looks among the neighbours' devices.

use super::state::{Slot, Tiers};
use daos_blob::{Device, Kind};
use daos_common::Result;
use uuid::Uuid;

/// What a sample of stored data says of its device.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Evidence {
    /// It is this target's.
    Own,
    /// It is another's.
    Foreign,
    /// There is too little to tell.
    Inconclusive,
}

/// What one pool shard says of its devices.
#[derive(Clone, Copy, Debug)]
pub struct Sample {
    /// The pool.
    pub pool: Uuid,
    /// The target.
    pub target: u32,
    /// By where the pool map places its objects.
    pub metadata: Evidence,
    /// By the checksums of its values on the data tier.
    pub data: Evidence,
}

impl Tiers {
    /// Whether a device waits for samples of a pool, which must not be served before.
    pub fn awaits_samples(&self, pool: Uuid) -> bool {
        let awaits =
            |slot: &Slot| slot.online().is_some() && slot.probation.as_ref().is_some_and(|it| it.contains(&pool));
        self.state().slots.iter().any(awaits)
    }

    /// Whether a device has been refuted since the engine started.
    pub fn has_refuted(&self) -> bool {
        !self.state().refuted.is_empty()
    }

    /// Takes the samples of all open shards of a pool. A device passes on evidence for it, or when no pool is left to speak against it.
    pub fn judge(&self, samples: &[Sample]) {
        let state = &mut *self.state_mut();
        for slot in &mut state.slots {
            let roles = slot.record.roles;
            let (Some(pools), Some(device)) = (&mut slot.probation, &slot.device) else { continue };
            let mut evidence = Vec::new();
            for sample in samples.iter().filter(|sample| roles.serves(sample.target)) {
                evidence.push(match sample.metadata {
                    metadata if roles.of(Kind::Image).contains(sample.target) => metadata,
                    // Another's metadata says nothing of this target's other devices.
                    Evidence::Foreign => continue,
                    _ if roles.of(Kind::Data).contains(sample.target) => sample.data,
                    metadata => metadata,
                });
                pools.remove(&sample.pool);
            }
            let count = |wanted| evidence.iter().filter(|it| **it == wanted).count();
            if count(Evidence::Foreign) > count(Evidence::Own) {
                tracing::error!("{} holds pool shards of another rank, and is not used", slot.record.path.display());
                device.take_offline("it holds pool shards of another rank".into());
                state.refuted.insert(device.uuid());
                state.retired.extend(slot.device.take());
                (slot.record.uuid, slot.probation) = (Uuid::new_v4(), None);
            } else if count(Evidence::Own) > 0 || pools.is_empty() {
                pools.clear();
                slot.due = state.uptime;
            }
        }
    }

    /// Labels a device that has passed. It blocks.
    pub(super) fn end_probation(&self, device: &Device) -> Result<()> {
        let state = self.state();
        let slot = state.slot(device.uuid())?;
        let is_open = |pool: &Uuid| device.blobs().iter().any(|(id, _)| id.pool == *pool);
        if slot.probation.as_ref().is_none_or(|pools| pools.iter().any(is_open)) {
            return Ok(());
        }
        let label = self.label(slot.record.roles, 1);
        drop(state);
        if !device.is_faulty() {
            device.activate(Some(&label))?;
        }
        let mut state = self.state_mut();
        let slot = state.slot_mut(device.uuid())?;
        (slot.record.generation, slot.probation) = (label.generation, None);
        drop(state);
        self.save()
    }
}
