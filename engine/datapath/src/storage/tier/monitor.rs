//! The device monitor: runs the stall watchdog, probes open devices, closes offline ones, and brings them back.
//!
//! Cost while all is well: one read of a superblock for each device every three seconds.

use super::binding::{Binding, report_growth};
use super::config::Class;
use super::devices::{DeviceFault, FaultKind};
use super::state::{Slot, Tiers};
use daos_blob::Device;
use daos_common::{Der, Result};
use daos_failpoints::planted::{self, Bug};
use std::time::Duration;
use uuid::Uuid;

/// Between two calls of [`Tiers::monitor`].
pub const PERIOD: Duration = Duration::from_millis(500);
/// Between probes of a device, and between scans for a missing one.
const PROBE_EVERY: Duration = Duration::from_secs(3);
/// Probes in a row, a period apart, that fail before the device goes offline.
const PROBE_TRIES: u32 = 5;
/// How long a device stays closed. That doubles each time that it fails again within [`STABLE`].
const BACK_OFF_FIRST: Duration = Duration::from_secs(2);
const BACK_OFF_LONGEST: Duration = Duration::from_secs(600);
const STABLE: Duration = Duration::from_secs(600);

/// A device has a new fault, or none any more.
pub struct Change {
    /// The device.
    pub uuid: Uuid,
    /// `None`: it is in use again.
    pub fault: Option<DeviceFault>,
}

enum Step {
    Probe(Device),
    Reopen(Box<Binding>),
}

impl Tiers {
    /// One round of the monitor, without blocking; what has changed since the last.
    pub fn monitor(&self) -> Vec<Change> {
        let mut state = self.state_mut();
        state.uptime += PERIOD;
        let now = state.uptime;
        let mut closed: Vec<Device> = state.retired.extract_if(.., |device| device.release()).collect();
        closed.extend(state.slots.iter_mut().filter_map(|slot| self.watch(slot, now)));
        let is_scan_due = now.as_millis().is_multiple_of(PROBE_EVERY.as_millis());
        let scans = !closed.is_empty() || (is_scan_due && state.slots.iter().any(|slot| slot.device.is_none()));
        let slots = state.slots.len();
        drop(state);
        if !closed.is_empty() {
            // The last close of a device may block.
            self.spawn(move |_| {
                drop(closed);
                Ok(())
            });
        }
        if scans {
            self.scan();
        }
        (0..slots).for_each(|index| self.step(index, now));
        (0..slots).filter_map(|index| self.change(index)).collect()
    }

    /// The latency of a device that is online.
    pub fn latency(&self, uuid: Uuid) -> Option<Duration> {
        Some(self.state().slot(uuid).ok()?.online()?.latency(PERIOD))
    }

    /// The latency and the path of a target's slowest device.
    pub fn slowest(&self, target: u32) -> Option<(Duration, std::path::PathBuf)> {
        let state = self.state();
        let own = state.slots.iter().filter(|slot| slot.record.roles.serves(target));
        own.filter_map(|slot| Some((slot.online()?.latency(PERIOD), slot.record.path.clone()))).max()
    }

    /// Gives the slot's device if it is offline and can be closed now.
    fn watch(&self, slot: &mut Slot, now: Duration) -> Option<Device> {
        if !planted::is(Bug::StallUnnoticed) {
            slot.device.as_ref()?.watch(PERIOD, self.timeout());
        }
        let device = slot.device.take_if(|device| device.release())?;
        let doubled = if now - slot.opened < STABLE { slot.back_off * 2 } else { Duration::ZERO };
        slot.back_off = doubled.clamp(BACK_OFF_FIRST, BACK_OFF_LONGEST);
        (slot.failure, slot.errors, slot.due) =
            (device.offline().map(str::to_owned), device.errors(), now + slot.back_off);
        Some(device)
    }

    fn step(&self, index: usize, now: Duration) {
        let mut state = self.state_mut();
        let slot = &state.slots[index];
        let step = match &slot.device {
            _ if now < slot.due => None,
            Some(_) => slot.online().cloned().map(Step::Probe),
            None => self.find(&state, slot).map(Box::new).map(Step::Reopen),
        };
        let slot = &mut state.slots[index];
        let Some((step, token)) = step.zip(slot.busy.acquire()) else { return };
        slot.due = now + PROBE_EVERY;
        drop(state);
        self.spawn(move |tiers| {
            let _token = token;
            let outcome = match step {
                Step::Probe(device) => tiers.probe(&device),
                Step::Reopen(binding) => tiers.reopen(&binding),
            };
            outcome.inspect_err(|error| tracing::debug!("device monitor: {error}"))
        });
    }

    fn probe(&self, device: &Device) -> Result<()> {
        let probed = device.probe();
        let mut state = self.state_mut();
        let slot = state.slot_mut(device.uuid())?;
        let Err(error) = probed else {
            slot.failed_probes = 0;
            let path = slot.probation.is_none().then(|| slot.record.path.clone());
            let may_grow =
                path.and_then(|path| state.candidate(&path)?.listed.as_ref()).is_some_and(|it| it.class != Class::File);
            drop(state);
            if may_grow {
                report_growth(device, device.grow());
            }
            return self.end_probation(device).and_then(|()| self.purge(device.uuid()));
        };
        // A stalled emulated disk says so at once, where a real one would keep the probe waiting.
        let has_failed = match self.is_emulated() && error.code() == Der::TIMEDOUT {
            true => PERIOD * slot.failed_probes >= self.timeout() && !planted::is(Bug::StallUnnoticed),
            false => slot.failed_probes + 1 >= PROBE_TRIES,
        };
        if slot.online().is_some() {
            (slot.failed_probes, slot.due) = (slot.failed_probes + 1, Duration::ZERO);
        }
        if has_failed {
            device.take_offline(format!("its superblock can't be read: {}", error.message()));
        }
        Err(error)
    }

    fn change(&self, index: usize) -> Option<Change> {
        let mut state = self.state_mut();
        let fault = self.fault(&state, &state.slots[index]);
        let (kind, slot) = (fault.as_ref().map(|fault| fault.kind), &mut state.slots[index]);
        // One that is found and being opened has no new fault.
        if slot.reported.is_some()
            && kind == Some(FaultKind::Offline)
            && slot.device.is_none()
            && slot.failure.is_none()
        {
            return None;
        }
        (std::mem::replace(&mut slot.reported, kind) != kind).then_some(Change { uuid: slot.record.uuid, fault })
    }
}
