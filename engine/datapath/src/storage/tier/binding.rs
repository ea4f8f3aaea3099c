//! Finds each slot's device by its identity, and opens it.
//!
//! Paths are inspected without locking or writing. A device gets its label before the slot records it, and of two labels for one slot
//! the later generation counts, so a crash in between loses nothing. A label of an earlier generation than its slot is an old copy.

use super::config::Class;
use super::job::Job;
use super::record::SlotRecord;
use super::state::{Candidate, Found, Slot, State, Tiers};
use daos_blob::{BlobId, Content, Device, Label, Roles};
use daos_common::{Der, Result};
use daos_failpoints::planted::{self, Bug};
use std::path::PathBuf;
use uuid::Uuid;

/// A device that is to be opened for a slot.
pub(super) struct Binding {
    /// The slot as it is.
    slot: SlotRecord,
    path: PathBuf,
    found: Found,
    class: Option<Class>,
    /// Of its label; 0: it gets none, and is on probation.
    pub(super) generation: u64,
}

impl Tiers {
    /// Inspects all paths again, but for those whose last inspection still hangs.
    pub fn scan(&self) -> Vec<Job<()>> {
        let tokens: Vec<_> = self.state_mut().candidates.iter_mut().map(|it| it.busy.acquire()).collect();
        let idle = tokens.into_iter().enumerate().filter(|(_, token)| token.is_some());
        idle.map(|(index, token)| {
            self.spawn(move |tiers| {
                let found = tiers.inspect(index);
                tiers.state_mut().candidates[index].found = found;
                drop(token);
                Ok(())
            })
        })
        .collect()
    }

    fn inspect(&self, index: usize) -> Found {
        let state = self.state();
        let candidate = &state.candidates[index];
        let path = candidate.path.clone();
        let file_bytes = candidate.listed.as_ref().filter(|it| it.class == Class::File).map(|it| it.bytes);
        let uuid = match candidate.found {
            Found::Blank { uuid, .. } if state.slot(uuid).is_err() => uuid,
            _ => Uuid::new_v4(),
        };
        let open: Vec<Device> =
            state.slots.iter().flat_map(|slot| &slot.device).chain(&state.retired).cloned().collect();
        drop(state);
        if let Some(device) = open.into_iter().find(|device| device.is_at(&path)) {
            return Found::Open(device.uuid());
        }
        match (daos_blob::inspect(&path), file_bytes) {
            (Ok(Content::Formatted(formatted)), _) => Found::Formatted(formatted),
            (Ok(Content::Blank { bytes }), _) => Found::Blank { uuid, bytes: bytes.max(file_bytes.unwrap_or(0)) },
            (Err(error), Some(bytes)) if error.code() == Der::NONEXIST => Found::Blank { uuid, bytes },
            (Err(error), _) => Found::Unusable(error),
        }
    }

    /// The device of a slot that has none open, if the last scan has seen it.
    pub(super) fn find(&self, state: &State, slot: &Slot) -> Option<Binding> {
        let (record, owner) = (&slot.record, &self.shared.owner);
        if planted::is(Bug::DevicesTakenByName)
            && let Some(named) = state.candidate(&record.path).filter(|it| it.found.label().is_some())
        {
            return Some(self.binding(state, slot, named));
        }
        let generation = |it: &Candidate| {
            it.found.label().filter(|it| it.roles.slot() == record.roles.slot()).map_or(0, |it| it.generation)
        };
        let own = state.candidates.iter().filter(|it| it.found.formatted().is_some() && !it.found.is_foreign(owner));
        let known = own.filter(|it| it.found.uuid() == Some(record.uuid) || generation(it) > record.generation);
        if let Some(known) = known.max_by_key(|it| (generation(it), it.path == record.path)) {
            let latest = generation(known).max(record.generation);
            let is_labelled_anew = latest > 0 && !state.faulty.contains(&record.uuid);
            return Some(Binding {
                generation: latest.saturating_add(is_labelled_anew.into()),
                ..self.binding(state, slot, known)
            });
        }
        if record.generation > 0 {
            return None;
        }
        let is_free = |uuid| !state.refuted.contains(&uuid) && state.slot(uuid).is_err();
        let free = state.candidates.iter().filter(|it| it.found.uuid().is_some_and(is_free));
        let in_reach = free.filter(|it| it.listed.is_some() || !state.refuted.is_empty());
        let agreeing: Vec<_> = in_reach.filter(|it| self.agrees(state, record, it)).collect();
        // Several agree only if they hold blobs, and then probation decides.
        let chosen =
            agreeing.iter().find(|it| it.path == record.path).or(agreeing.first().filter(|_| agreeing.len() == 1))?;
        let binding = self.binding(state, slot, chosen);
        let has_blobs = chosen.found.formatted().is_some_and(|it| !it.blobs.is_empty());
        Some(Binding { generation: if has_blobs { 0 } else { binding.generation }, ..binding })
    }

    /// Whether a device holds just what a slot that has had no labelled device must hold. Empty ones go by their names.
    fn agrees(&self, state: &State, slot: &SlotRecord, candidate: &Candidate) -> bool {
        let (inventory, found) = (&self.shared.inventory, &candidate.found);
        let blobs = match found {
            Found::Blank { .. } => &[][..],
            Found::Formatted(formatted) if !found.is_foreign(&self.shared.owner) => &formatted.blobs[..],
            _ => return false,
        };
        let is_taken = |label: &Label| !blobs.is_empty() || state.slots.iter().any(|it| it.record.roles == label.roles);
        let belongs = |id: &BlobId| {
            let is_known = inventory.pools.contains(&id.pool) || slot.destroyed.contains(&id.pool);
            is_known && slot.roles.of(id.kind).contains(id.target)
        };
        !found.label().is_some_and(is_taken)
            && (candidate.path == slot.path || !blobs.is_empty())
            && blobs.iter().all(belongs)
            && inventory.expected(slot.roles).all(|id| blobs.binary_search(id).is_ok())
    }

    /// With a generation above all that are known.
    pub(super) fn binding(&self, state: &State, slot: &Slot, candidate: &Candidate) -> Binding {
        let own = state.candidates.iter().filter(|it| !it.found.is_foreign(&self.shared.owner));
        let latest =
            own.filter_map(|it| it.found.label()).map(|it| it.generation).fold(slot.record.generation, u64::max);
        Binding {
            slot: slot.record.clone(),
            path: candidate.path.clone(),
            found: candidate.found.clone(),
            class: candidate.listed.as_ref().map(|it| it.class),
            generation: latest.saturating_add(1),
        }
    }

    /// Opens a device, formatting a blank one, and puts it into its slot. It blocks.
    pub(super) fn bind(&self, binding: &Binding) -> Result<()> {
        let device = self.open_device(binding)?;
        let (uuid, mut state) = (device.uuid(), self.state_mut());
        device.set_faulty(state.faulty.contains(&uuid));
        let opened = state.uptime;
        let slot = state.slots.iter_mut().find(|it| it.record.roles.slot() == binding.slot.roles.slot());
        let slot = slot.filter(|it| it.record.uuid == binding.slot.uuid);
        let slot =
            slot.ok_or_else(|| Der::ALREADY.err(format!("device {} was replaced meanwhile", binding.slot.uuid)))?;
        let old = slot.device.take();
        if uuid != slot.record.uuid {
            *slot = Slot { reported: slot.reported, ..Slot::new(SlotRecord { uuid, ..slot.record.clone() }) };
        }
        slot.probation = (binding.generation == 0).then(|| device.blobs().iter().map(|(id, _)| id.pool).collect());
        device.set_errors(slot.errors);
        (slot.record.generation, slot.record.path) = (binding.generation, binding.path.clone());
        (slot.device, slot.failure, slot.failed_probes, slot.opened) = (Some(device), None, 0, opened);
        state.retired.extend(old.inspect(|old| old.take_offline("it was replaced".into())));
        state.candidates.iter_mut().filter(|it| it.path == binding.path).for_each(|it| it.found = Found::Open(uuid));
        drop(state);
        tracing::info!("device {uuid} is open at {}", binding.path.display());
        // The label holds without the record, and the monitor tries both again.
        if let Err(error) = self.save().and_then(|()| self.purge(uuid)) {
            tracing::error!("device {uuid}: {error}");
        }
        Ok(())
    }

    pub(super) fn open_device(&self, binding: &Binding) -> Result<Device> {
        let Binding { path, found, generation, .. } = binding;
        let changed = || Der::AGAIN.err(format!("{} has changed since it was inspected", path.display()));
        if let Found::Blank { uuid, bytes } = *found {
            let is_file = binding.class == Some(Class::File);
            if is_file && bytes == 0 {
                return Err(Der::INVAL.err(format!("{}: a new device file needs a size (bdev_size)", path.display())));
            }
            tracing::info!("{}: formatting a blank device", path.display());
            Device::format_as(uuid, path, if is_file { bytes } else { 0 }, false)?;
        }
        let device = Device::open(path)?;
        // Now that it is locked, no other engine labels it.
        if Some(device.uuid()) != found.uuid() || device.label()?.as_ref() != found.label() {
            return Err(changed());
        }
        if device.uuid() == binding.slot.uuid && found.label().is_some_and(|it| it.generation < binding.slot.generation)
        {
            tracing::error!(
                "device {} at {} is a copy from before the engine's last start",
                device.uuid(),
                path.display()
            );
            device.mark_rolled_back();
        }
        // A faulty device that can't be written any more may still hold the only copy.
        let is_faulty = self.state().faulty.contains(&device.uuid());
        if !is_faulty && *generation > 0 {
            let label = self.label(binding.slot.roles, *generation);
            let is_by_name = planted::is(Bug::DevicesTakenByName) && found.label().is_some();
            device.activate((!is_by_name).then_some(&label))?;
            let listed = self.state().candidate(path).and_then(|it| it.listed.clone());
            report_growth(
                &device,
                listed.map_or(Ok(false), |it| {
                    if it.class == Class::File { device.grow_file(it.bytes) } else { device.grow() }
                }),
            );
        }
        Ok(device)
    }

    pub(super) fn label(&self, roles: Roles, generation: u64) -> Label {
        let owner = &self.shared.owner;
        Label { system: owner.system.clone(), engine: owner.engine, generation, roles }
    }

    /// As [`Tiers::bind`], and the slot remembers why it failed.
    pub(super) fn reopen(&self, binding: &Binding) -> Result<()> {
        self.bind(binding).inspect_err(|error| {
            if let Ok(slot) = self.state_mut().slot_mut(binding.slot.uuid) {
                slot.failure = Some(error.message().to_owned());
            }
        })
    }
}

impl Binding {
    /// Whether it creates or fills a file, which takes long where space can't be reserved.
    pub(super) fn makes_file(&self) -> bool {
        self.class == Some(Class::File) && matches!(self.found, Found::Blank { .. })
    }
}

/// A device that can't grow goes on with what it has.
pub(super) fn report_growth(device: &Device, outcome: Result<bool>) {
    match outcome {
        Ok(true) => tracing::warn!("device {} has grown to {} bytes", device.uuid(), device.space().0),
        Ok(false) => {}
        Err(error) => tracing::error!("device {} can't grow: {error}", device.uuid()),
    }
}
