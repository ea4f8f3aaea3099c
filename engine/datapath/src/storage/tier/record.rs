//! What the engine records of its devices beside `daos_nvme.conf`: the slots (upstream's SMD), and the faulty marks.
//!
//! The slots say which devices are missing, and what is to be deleted from them when they return. Without that file they are
//! made again from the devices' labels.

use crate::storage::directory::write_durably;
use daos_blob::Roles;
use daos_common::{Der, Error, Result};
use serde::de::DeserializeOwned;
use serde::{Deserialize, Serialize};
use std::collections::BTreeSet;
use std::path::{Path, PathBuf};
use uuid::Uuid;

pub(super) const SLOTS: &str = "daos_slots.json";
pub(super) const MARKS: &str = "daos_devices.json";
const VERSION: u32 = 1;
/// Once a device has been added.
const MOVED_VERSION: u32 = 2;

#[derive(Serialize, Deserialize)]
struct Slots {
    version: u32,
    engine: Uuid,
    slots: Vec<SlotRecord>,
}

#[derive(Clone, PartialEq, Eq, Serialize, Deserialize)]
pub(super) struct SlotRecord {
    pub(super) roles: Roles,
    /// Of its device; a random one until it has had one.
    pub(super) uuid: Uuid,
    /// Of its device's label; 0 until it has had a device with one.
    pub(super) generation: u64,
    /// Where the device was last seen.
    pub(super) path: PathBuf,
    /// Destroyed pools whose blobs may still be on it.
    pub(super) destroyed: BTreeSet<Uuid>,
    /// The device was added, and has not got all its targets yet.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub(super) is_filling: bool,
    /// Targets that have moved to another device, and whose blobs may still be on this one.
    #[serde(default, skip_serializing_if = "BTreeSet::is_empty")]
    pub(super) vacated: BTreeSet<u32>,
}

impl SlotRecord {
    /// Of a slot that has had no device.
    pub(super) fn new(roles: Roles, path: &Path) -> SlotRecord {
        let (destroyed, is_filling, vacated) = Default::default();
        SlotRecord { roles, uuid: Uuid::new_v4(), generation: 0, path: path.to_owned(), destroyed, is_filling, vacated }
    }
}

#[derive(Default, Serialize, Deserialize)]
struct Marks {
    faulty: BTreeSet<Uuid>,
}

/// Both files.
#[derive(Clone)]
pub(super) struct Record {
    pub(super) slots: Vec<SlotRecord>,
    pub(super) faulty: BTreeSet<Uuid>,
}

impl Record {
    pub(super) fn read(home: &Path, engine: Uuid) -> Result<Record> {
        let slots = read::<Slots>(&home.join(SLOTS))?.filter(|slots| slots.engine == engine);
        if let Some(Slots { version, .. }) =
            slots.as_ref().filter(|slots| !(VERSION..=MOVED_VERSION).contains(&slots.version))
        {
            return Err(Der::DF_INCOMPT.err(format!("{}: version {version}", home.join(SLOTS).display())));
        }
        let Marks { faulty } = read(&home.join(MARKS))?.unwrap_or_default();
        Ok(Record { slots: slots.map(|slots| slots.slots).unwrap_or_default(), faulty })
    }

    /// Writes what differs in `new`, and becomes that.
    pub(super) fn update(&mut self, new: Record, home: &Path, engine: Uuid) -> Result<()> {
        if new.slots != self.slots {
            let version = if new.slots.iter().any(|it| it.roles.has_moves()) { MOVED_VERSION } else { VERSION };
            write_durably(&home.join(SLOTS), &Slots { version, engine, slots: new.slots.clone() })?;
            self.slots = new.slots;
        }
        if new.faulty != self.faulty {
            write_durably(&home.join(MARKS), &Marks { faulty: new.faulty.clone() })?;
            self.faulty = new.faulty;
        }
        Ok(())
    }
}

fn read<T: DeserializeOwned>(path: &Path) -> Result<Option<T>> {
    let damaged = |error| Der::DF_INVAL.err(format!("{}: {error}; remove it", path.display()));
    match std::fs::read(path) {
        Err(error) if error.kind() == std::io::ErrorKind::NotFound => Ok(None),
        Err(error) => Err(Error::from(error).at(path.display())),
        Ok(text) => serde_json::from_slice(&text).map_err(damaged),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Aim: what is stored changes only with a new version and its fixtures. The marks have no version field: that is version 1.
    #[test]
    fn stored_format() {
        daos_formats::Format::new("device-marks", 1u8).record::<Marks>(MARKS).check();
        daos_formats::Format::new("device-slots", MOVED_VERSION).record::<Slots>(SLOTS).check();
    }
}
