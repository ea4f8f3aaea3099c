//! The mounter's record of its mounts, in a JSON file beside its socket. The mount table lacks their options, which a restarted mounter
//! needs to mount them again. The file need not survive a power failure: the mounts don't either.

use crate::base::calls::locked;
use crate::base::volume::{Restrictions, VolumeId};
use serde::{Deserialize, Serialize};
use std::io::ErrorKind;
use std::path::{Path, PathBuf};
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, Mutex};

/// What a dfuse is to mount.
#[derive(Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Staged {
    pub volume: VolumeId,
    /// As the mount table has it.
    pub path: PathBuf,
    pub options: Vec<String>,
}

/// The mount of a pod.
#[derive(Clone, Serialize, Deserialize)]
pub struct Target {
    pub point: PathBuf,
    pub restrictions: Restrictions,
}

/// A dfuse that runs, or of which dead mounts may be left.
#[derive(Serialize, Deserialize)]
pub struct Entry {
    pub staged: Staged,
    /// The kernel may give it to another dfuse once the last mount of this one is gone.
    pub device: String,
    /// The dead mount that is being replaced, and so may be missing from the mount table.
    replacing: Mutex<Option<Target>>,
    #[serde(skip)]
    is_running: AtomicBool,
    /// Held while a thread waits for its answer to a probe.
    #[serde(skip)]
    pub probing: Arc<tokio::sync::Mutex<()>>,
}

/// All entries.
pub struct Ledger {
    file: PathBuf,
    entries: Mutex<Vec<Arc<Entry>>>,
}

impl Entry {
    pub fn is_running(&self) -> bool {
        self.is_running.load(Ordering::Acquire)
    }

    pub fn replacing(&self) -> Option<Target> {
        locked(&self.replacing).clone()
    }

    pub fn note_end(&self) {
        self.is_running.store(false, Ordering::Release);
    }
}

impl Ledger {
    /// That of the mounter at a socket. What an earlier one has recorded counts as ended.
    pub fn open(endpoint: &Path) -> Ledger {
        let file = endpoint.with_extension("mounts.json");
        let read = match std::fs::read(&file) {
            Err(error) if error.kind() == ErrorKind::NotFound => Ok(Vec::new()),
            read => read.and_then(|bytes| Ok(serde_json::from_slice::<Vec<Entry>>(&bytes)?)),
        };
        let entries = read.unwrap_or_else(|error| {
            tracing::warn!(?file, %error, "earlier mounts aren't restored: delete the pods that have dead ones");
            Vec::new()
        });
        Ledger { file, entries: Mutex::new(entries.into_iter().map(Arc::new).collect()) }
    }

    /// The running dfuse of a device.
    pub fn running(&self, device: &str) -> Option<Arc<Entry>> {
        locked(&self.entries).iter().find(|entry| entry.device == device && entry.is_running()).cloned()
    }

    pub fn ended(&self) -> Vec<Arc<Entry>> {
        locked(&self.entries).iter().filter(|entry| !entry.is_running()).cloned().collect()
    }

    /// Records a running dfuse, in place of an earlier one with its device.
    pub fn add(&self, staged: Staged, device: String) -> Arc<Entry> {
        let entry = Arc::new(Entry {
            staged,
            device,
            replacing: Mutex::default(),
            is_running: true.into(),
            probing: Arc::default(),
        });
        let mut entries = locked(&self.entries);
        entries.retain(|other| other.device != entry.device || other.replacing().is_some());
        entries.push(entry.clone());
        self.store(&entries);
        entry
    }

    pub fn set_replacing(&self, entry: &Entry, target: Option<Target>) {
        *locked(&entry.replacing) = target;
        self.store(&locked(&self.entries));
    }

    pub fn remove(&self, entry: &Arc<Entry>) {
        let mut entries = locked(&self.entries);
        entries.retain(|other| !Arc::ptr_eq(other, entry));
        self.store(&entries);
    }

    fn store(&self, entries: &[Arc<Entry>]) {
        let new = self.file.with_extension("new");
        let write = || {
            std::fs::write(&new, serde_json::to_vec(&entries.iter().map(Arc::as_ref).collect::<Vec<_>>())?)?;
            std::fs::rename(&new, &self.file)
        };
        if let Err(error) = write() {
            tracing::warn!(file = ?self.file, %error, "mounts aren't recorded, so a restarted mounter won't restore them");
        }
    }
}
