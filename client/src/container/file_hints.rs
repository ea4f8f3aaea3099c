//! What this process has last heard of some files, shared by all their handles. A file that isn't here only costs a message more.

use crate::runtime::fork::get_or_init;
use daos_common::ObjectId;
use daos_common::hash::mix;
use std::sync::{Mutex, OnceLock};

const SLOTS: usize = 1024;

/// What is known of one file.
#[derive(Clone, Copy, Default)]
pub(crate) struct FileHint {
    oid: ObjectId,
    /// The version of the pool map under which its head was found to have moved. Only a rollback undoes that, and makes a new version.
    pub(crate) moved_by: Option<u32>,
    /// Its size, as a guess for the next append.
    pub(crate) size: u64,
}

/// A direct-mapped cache. Nobody waits for a slot: after a fork its holder may be gone.
#[derive(Default)]
pub(crate) struct FileHints(OnceLock<Box<[Mutex<FileHint>]>>);

impl FileHints {
    pub(crate) fn get(&self, oid: ObjectId) -> FileHint {
        let found = self.0.get().and_then(|slots| slots[slot_of(oid)].try_lock().ok());
        found.map(|hint| *hint).filter(|hint| hint.oid == oid).unwrap_or_default()
    }

    pub(crate) fn note(&self, oid: ObjectId, change: impl FnOnce(&mut FileHint)) {
        let slots = get_or_init(&self.0, || (0..SLOTS).map(|_| Mutex::default()).collect());
        let Ok(mut hint) = slots[slot_of(oid)].try_lock() else { return };
        if hint.oid != oid {
            *hint = FileHint { oid, ..FileHint::default() };
        }
        change(&mut hint);
    }
}

fn slot_of(oid: ObjectId) -> usize {
    mix(oid.hi, oid.lo) as usize % SLOTS
}
