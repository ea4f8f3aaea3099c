//! Opens the block tiers when the engine starts. No state of a device keeps it from starting.

use super::config::{Config, Listed};
use super::inventory::Inventory;
use super::record::{Record, SLOTS, SlotRecord};
use super::state::{Busy, Candidate, Found, Owner, Shared, Slot, State, Tiers};
use crate::runtime::variables;
use daos_blob::{SpdkSettings, emulated, is_spdk_address};
use daos_common::{Der, Result};
use std::collections::BTreeSet;
use std::path::{Path, PathBuf};
use std::sync::{Arc, Mutex, RwLock};
use std::time::{Duration, Instant};
use uuid::Uuid;

/// Default and limit of `DAOS_DEVICE_TIMEOUT`.
const TIMEOUT_S: u64 = 20;
const TIMEOUT_MAX_S: u64 = 86_400;

impl Tiers {
    /// Finds and opens the devices of a configuration; `None` if it names none. Blank ones are formatted only for slots that never
    /// had a device and that no pool needs. Devices that are slow to answer are opened later, by the monitor.
    ///
    /// # Errors
    /// `INVAL`: the file is not such a configuration; `DF_INVAL`, `DF_INCOMPT`, `IO`: the records beside it; `NOSPACE`, `NO_PERM`:
    /// a device file can't be created at the first start.
    pub fn open(config: &Path, owner: &Owner) -> Result<Option<Tiers>> {
        let home = config.parent().unwrap_or(config);
        let config = Config::read(config)?;
        let listed = config.listed();
        if listed.is_empty() {
            return Ok(None);
        }
        let record = Record::read(home, owner.engine)?;
        let own = listed.iter().map(|it| candidate(it.path.clone(), Some(it.clone())));
        let state = State {
            slots: record.slots.iter().cloned().map(Slot::new).collect(),
            candidates: own.chain(config.neighbours.into_iter().map(|path| candidate(path, None))).collect(),
            faulty: record.faulty.clone(),
            refuted: BTreeSet::new(),
            retired: Vec::new(),
            uptime: Duration::ZERO,
        };
        let timeout_s = variables::number("DAOS_DEVICE_TIMEOUT", TIMEOUT_MAX_S)?.filter(|seconds| *seconds > 0);
        let shared = Shared {
            owner: owner.clone(),
            home: home.to_owned(),
            limits: config.auto_faulty,
            timeout: Duration::from_secs(timeout_s.unwrap_or(TIMEOUT_S)),
            is_emulated: listed.iter().any(|it| emulated::is_emulated(&it.path)),
            inventory: Inventory::read(home)?,
            state: RwLock::new(state),
            saved: Mutex::new(record),
        };
        let tiers = Tiers { shared: Arc::new(shared) };
        let drives = listed.iter().filter(|it| is_spdk_address(&it.path)).count() as u32;
        let (share_bytes, iobuf) = (config.huge_page_bytes, config.spdk_iobuf);
        SpdkSettings { targets: owner.targets, drives, devices: listed.len() as u32, share_bytes, iobuf }
            .apply(tiers.timeout());
        _ = listed.iter().any(|it| daos_blob::start_spdk(&it.path));
        let deadline = Instant::now() + tiers.timeout() / 2;
        // What doesn't answer stays unusable.
        tiers.scan().into_iter().for_each(|job| _ = job.block_until(deadline));
        tiers.recall_slots(&listed)?;
        tiers.lay_out(&listed);
        tiers.open_slots()?;
        for unused in tiers.state().unused() {
            tracing::warn!("{} is not used: {}", unused.path.display(), unused.found.describe(owner));
        }
        Ok(Some(tiers))
    }

    /// Without a record of the slots: takes them from the labels, where the configuration would deal the targets otherwise.
    fn recall_slots(&self, listed: &[Listed]) -> Result<()> {
        let mut state = self.state_mut();
        let own = state.candidates.iter().filter(|it| !it.found.is_foreign(&self.shared.owner));
        let record = |it: &Candidate| {
            let label = it.found.label()?;
            Some(SlotRecord {
                uuid: it.found.uuid()?,
                generation: label.generation,
                ..SlotRecord::new(label.roles, &it.path)
            })
        };
        let mut records: Vec<SlotRecord> = own.filter_map(record).collect();
        if !state.slots.is_empty() || records.iter().all(|record| listed.iter().any(|it| it.roles == record.roles)) {
            return Ok(());
        }
        records.sort_by_key(|it| (it.roles.slot(), std::cmp::Reverse(it.generation)));
        records.dedup_by_key(|it| it.roles.slot());
        let has_one = |kind, target| records.iter().filter(|it| it.roles.of(kind).contains(target)).count() == 1;
        let mut kinds = listed.iter().flat_map(|it| it.roles.kinds());
        if kinds.all(|kind| (0..self.shared.owner.targets).all(|target| has_one(kind, target))) {
            state.slots = records.into_iter().map(Slot::new).collect();
        } else if records.iter().any(|it| it.roles.has_moves()) {
            return Err(Der::DF_INVAL.err(format!("{SLOTS} is missing, and the devices' labels don't tell where each target is; put that file or the missing devices back")));
        }
        Ok(())
    }

    /// Makes the slots from the configuration: at the first start, and when it has changed while the engine has no pools.
    fn lay_out(&self, listed: &[Listed]) {
        let mut state = self.state_mut();
        let own =
            state.candidates.iter().filter(|it| it.found.label().is_some() && !it.found.is_foreign(&self.shared.owner));
        let has_blobs = own.filter_map(|it| it.found.formatted()).any(|it| !it.blobs.is_empty());
        let has_pools = has_blobs || !self.shared.inventory.pools.is_empty();
        let is_same = BTreeSet::from_iter(state.slots.iter().map(|it| it.record.roles))
            == listed.iter().map(|it| it.roles).collect();
        if state.slots.is_empty() || !(is_same || has_pools) {
            let record = |it: &Listed| SlotRecord::new(it.roles, &it.path);
            state.slots = listed.iter().map(record).map(Slot::new).collect();
        } else if !is_same && !state.slots.iter().any(|it| it.record.roles.has_moves()) {
            tracing::warn!("the devices have changed; targets stay on theirs until `dmg storage add nvme` moves some");
        }
        for slot in state.slots.iter_mut().filter(|slot| slot.record.generation == 0) {
            slot.record.uuid = Uuid::new_v4();
            if let Some(listed) = listed.iter().find(|it| it.roles == slot.record.roles) {
                slot.record.path.clone_from(&listed.path);
            }
        }
    }

    fn open_slots(&self) -> Result<()> {
        let mut state = self.state_mut();
        let tokens: Vec<_> = state.slots.iter_mut().map(|slot| slot.busy.acquire()).collect();
        let bindings: Vec<_> = state.slots.iter().map(|slot| self.find(&state, slot)).collect();
        drop(state);
        let mut jobs = Vec::new();
        for (binding, token) in bindings.into_iter().zip(tokens) {
            match binding {
                Some(binding) if binding.makes_file() => self.bind(&binding)?,
                Some(binding) => jobs.push(self.spawn(move |tiers| tiers.reopen(&binding).map(|()| drop(token)))),
                None => {}
            }
        }
        let deadline = Instant::now() + self.timeout() / 2;
        // The monitor reports the slots that stay empty.
        jobs.into_iter().for_each(|job| _ = job.block_until(deadline));
        Ok(())
    }
}

fn candidate(path: PathBuf, listed: Option<Listed>) -> Candidate {
    Candidate { path, listed, found: Found::Unusable(Der::TIMEDOUT.err("it does not answer")), busy: Busy::default() }
}
