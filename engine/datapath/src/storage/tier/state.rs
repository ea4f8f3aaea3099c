//! The state of the block tiers: the slots with their devices, and what each configured path leads to.

use super::config::{Limits, Listed};
use super::inventory::Inventory;
use super::job::Job;
use super::record::{Record, SlotRecord};
use daos_blob::{Device, Errors, Formatted, Kind, Label};
use daos_common::{Der, Error, Result};
use std::collections::BTreeSet;
use std::path::{Path, PathBuf};
use std::sync::{Arc, Mutex, PoisonError, RwLock, RwLockReadGuard, RwLockWriteGuard};
use std::time::Duration;
use uuid::Uuid;

/// Whose devices they are.
#[derive(Clone, Debug)]
pub struct Owner {
    /// Name of the system.
    pub system: String,
    /// The UUID in the engine's superblock.
    pub engine: Uuid,
    /// Number of its targets.
    pub targets: u32,
}

/// The block devices and what they hold. Shared by the engine's threads.
#[derive(Clone)]
pub struct Tiers {
    pub(super) shared: Arc<Shared>,
}

pub(super) struct Shared {
    pub(super) owner: Owner,
    /// Where the configuration is.
    pub(super) home: PathBuf,
    pub(super) limits: Option<Limits>,
    pub(super) timeout: Duration,
    pub(super) is_emulated: bool,
    pub(super) inventory: Inventory,
    /// Never held over I/O.
    pub(super) state: RwLock<State>,
    /// What the files say; taken before `state`.
    pub(super) saved: Mutex<Record>,
}

pub(super) struct State {
    /// None is removed while the engine runs.
    pub(super) slots: Vec<Slot>,
    pub(super) candidates: Vec<Candidate>,
    pub(super) faulty: BTreeSet<Uuid>,
    /// Devices without a label that have turned out to be another engine's.
    pub(super) refuted: BTreeSet<Uuid>,
    /// Replaced devices that are still open.
    pub(super) retired: Vec<Device>,
    /// The sum of the monitor's periods.
    pub(super) uptime: Duration,
}

/// How bad a fault is, the worst last.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug)]
pub enum FaultKind {
    /// Marked: read, not written.
    Faulty,
    /// It has failed or stalled, and comes back by itself when it works again.
    Offline,
    /// Absent, blank, foreign or unreadable.
    Missing,
}

pub(super) struct Slot {
    pub(super) record: SlotRecord,
    /// Kept while offline, until no request is outstanding.
    pub(super) device: Option<Device>,
    /// Its device has no label yet, and waits for samples of these pools.
    pub(super) probation: Option<BTreeSet<Uuid>>,
    /// Why its device was closed, or could not be opened.
    pub(super) failure: Option<String>,
    /// Of the device when it was closed.
    pub(super) errors: Errors,
    pub(super) busy: Busy,
    /// Uptimes: of the next probe or attempt to open, and when the device was opened.
    pub(super) due: Duration,
    pub(super) opened: Duration,
    pub(super) back_off: Duration,
    pub(super) failed_probes: u32,
    pub(super) reported: Option<FaultKind>,
    /// Held while blobs of destroyed pools are deleted.
    pub(super) purging: Arc<Mutex<()>>,
}

/// A path at which a device may be.
pub(super) struct Candidate {
    pub(super) path: PathBuf,
    /// `None`: it is in another engine's `bdev_list`.
    pub(super) listed: Option<Listed>,
    pub(super) found: Found,
    pub(super) busy: Busy,
}

/// What a path led to when it was last inspected.
#[derive(Clone)]
pub(super) enum Found {
    /// A device that this engine has open.
    Open(Uuid),
    /// With the UUID that it would get. A missing file of class `file` is blank, too.
    Blank {
        uuid: Uuid,
        bytes: u64,
    },
    Formatted(Formatted),
    Unusable(Error),
}

/// Lets one job run at a time, so that a hung device ties up a bounded number of threads.
#[derive(Default)]
pub(super) struct Busy(Arc<()>);

impl Busy {
    /// A token for the job to keep; `None` while an earlier one has it.
    pub(super) fn acquire(&mut self) -> Option<Arc<()>> {
        (Arc::strong_count(&self.0) == 1).then(|| self.0.clone())
    }
}

impl Tiers {
    /// Whether the disks are those of a simulation.
    pub fn is_emulated(&self) -> bool {
        self.shared.is_emulated
    }

    /// How long a device may leave requests unanswered.
    pub fn timeout(&self) -> Duration {
        self.shared.timeout
    }

    /// Whether any device is for this kind.
    pub fn has(&self, kind: Kind) -> bool {
        self.state().slots.iter().any(|slot| slot.record.roles.of(kind).step > 0)
    }

    /// Whether metadata lives on block devices (MD-on-SSD) rather than in the memory tier.
    pub fn keep_metadata(&self) -> bool {
        self.has(Kind::Image)
    }

    /// Runs blocking work on a thread of its own; for emulated disks at once.
    pub fn spawn<T: Send + 'static>(&self, work: impl FnOnce(&Tiers) -> Result<T> + Send + 'static) -> Job<T> {
        let tiers = self.clone();
        if self.is_emulated() { Job::done(work(self)) } else { Job::spawn(move || work(&tiers)) }
    }

    pub(super) fn state(&self) -> RwLockReadGuard<'_, State> {
        self.shared.state.read().unwrap_or_else(PoisonError::into_inner)
    }

    pub(super) fn state_mut(&self) -> RwLockWriteGuard<'_, State> {
        self.shared.state.write().unwrap_or_else(PoisonError::into_inner)
    }

    /// Makes slots and marks durable.
    pub(super) fn save(&self) -> Result<()> {
        let mut saved = self.shared.saved.lock().unwrap_or_else(PoisonError::into_inner);
        let state = self.state();
        let slots = state.slots.iter().map(|slot| slot.record.clone()).collect();
        let record = Record { slots, faulty: state.faulty.clone() };
        drop(state);
        saved.update(record, &self.shared.home, self.shared.owner.engine)
    }
}

impl State {
    pub(super) fn slot(&self, uuid: Uuid) -> Result<&Slot> {
        self.slots.iter().find(|slot| slot.record.uuid == uuid).ok_or_else(|| no_device(uuid))
    }

    pub(super) fn slot_mut(&mut self, uuid: Uuid) -> Result<&mut Slot> {
        self.slots.iter_mut().find(|slot| slot.record.uuid == uuid).ok_or_else(|| no_device(uuid))
    }

    pub(super) fn candidate(&self, path: &Path) -> Option<&Candidate> {
        self.candidates.iter().find(|candidate| candidate.path == path)
    }

    /// The entries of `bdev_list` that lead to no slot's device.
    pub(super) fn unused(&self) -> impl Iterator<Item = &Candidate> {
        let is_unused = |it: &&Candidate| it.found.uuid().is_none_or(|uuid| self.slot(uuid).is_err());
        self.candidates.iter().filter(|it| it.listed.is_some()).filter(is_unused)
    }
}

impl Slot {
    pub(super) fn new(record: SlotRecord) -> Slot {
        Slot {
            record,
            device: None,
            probation: None,
            failure: None,
            errors: Errors::default(),
            busy: Busy::default(),
            due: Duration::ZERO,
            opened: Duration::ZERO,
            back_off: Duration::ZERO,
            failed_probes: 0,
            reported: None,
            purging: Arc::default(),
        }
    }

    pub(super) fn online(&self) -> Option<&Device> {
        self.device.as_ref().filter(|device| device.offline().is_none())
    }
}

impl Found {
    pub(super) fn uuid(&self) -> Option<Uuid> {
        match self {
            Found::Open(uuid) | Found::Blank { uuid, .. } | Found::Formatted(Formatted { uuid, .. }) => Some(*uuid),
            Found::Unusable(_) => None,
        }
    }

    pub(super) fn formatted(&self) -> Option<&Formatted> {
        if let Found::Formatted(formatted) = self { Some(formatted) } else { None }
    }

    pub(super) fn label(&self) -> Option<&Label> {
        self.formatted()?.label.as_ref()
    }

    pub(super) fn is_foreign(&self, owner: &Owner) -> bool {
        self.label().is_some_and(|label| label.engine != owner.engine)
    }

    /// Whether it holds nothing and is nobody's.
    pub(super) fn is_new(&self) -> bool {
        matches!(self, Found::Blank { .. })
            || self.formatted().is_some_and(|it| it.label.is_none() && it.blobs.is_empty())
    }

    /// For administrators.
    pub(super) fn describe(&self, owner: &Owner) -> String {
        let uuid = self.uuid().unwrap_or_default();
        match (self, self.label()) {
            (Found::Unusable(error), _) => error.message().to_owned(),
            (Found::Open(_), _) => format!("it is device {uuid}, which this engine has open"),
            (_, Some(Label { engine, system, .. })) if self.is_foreign(owner) => {
                format!("it belongs to engine {engine} of system {system}, and is left untouched")
            }
            (_, Some(_)) => format!("it is device {uuid}, which this engine has used before"),
            (_, None) if self.is_new() => format!("it is blank (NEW, {uuid})"),
            (_, None) => format!("it is device {uuid}, which has no label and doesn't agree with this engine's pools"),
        }
    }
}

fn no_device(uuid: Uuid) -> Error {
    Der::NONEXIST.err(format!("this engine uses no device {uuid}"))
}
