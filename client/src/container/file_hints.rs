//! What this process has last heard of some files, shared by all their handles. A file that isn't here only costs a message more.

use crate::runtime::fork::get_or_init;
use daos_common::ObjectId;
use daos_common::hash::mix;
use daos_wire::object::Summary;
use daos_wire::place::Place;
use std::sync::{Mutex, OnceLock};

const SLOTS: usize = 1024;

/// What is known of one file.
#[derive(Clone, Copy, Default)]
pub(crate) struct FileHint {
    oid: ObjectId,
    pub(crate) place: ToldPlace,
    /// Its size, as a guess for the next append.
    pub(crate) size: u64,
}

/// The place of a file, as its head has told it. Of two, the greater is the newer.
#[derive(Clone, Copy, Default, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct ToldPlace {
    /// The version of the pool map before the request. The place holds as long as that does.
    pub(crate) map_version: u32,
    pub(crate) place: Place,
}

/// A direct-mapped cache. Nobody waits for a slot: after a fork its holder may be gone.
#[derive(Default)]
pub(crate) struct FileHints(OnceLock<Box<[Mutex<FileHint>]>>);

impl FileHints {
    pub(crate) fn get(&self, oid: ObjectId) -> FileHint {
        let found = self.0.get().and_then(|slots| slots[slot_of(oid)].try_lock().ok());
        found.map(|hint| *hint).filter(|hint| hint.oid == oid).unwrap_or_default()
    }

    /// Notes the place of a file, if a summary of its head tells one.
    pub(crate) fn note_summary(&self, oid: ObjectId, summary: &Summary, map_version: u32) {
        if matches!(summary, Summary::Moved) {
            self.note_place(oid, ToldPlace { map_version, place: Place::Body });
        }
    }

    pub(crate) fn note_place(&self, oid: ObjectId, told: ToldPlace) {
        self.note(oid, |hint| hint.place = hint.place.max(told));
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
