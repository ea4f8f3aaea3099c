//! Directories whose targets have refused more heads (`daos_common::head`). Their new files get random seeds without asking again.

use daos_common::ObjectId;
use daos_common::hash::mix;
use std::sync::atomic::AtomicU16;
use std::sync::atomic::Ordering::Relaxed;

/// Directories share so many counters. One that is mistaken for another only has some files spread.
const SLOTS: usize = 1024;
/// Files that are spread after a refusal, before the targets are asked again.
const FILES_AFTER_REFUSAL: u16 = 256;

pub(crate) struct Crowded(Box<[AtomicU16]>);

impl Default for Crowded {
    fn default() -> Crowded {
        Crowded((0..SLOTS).map(|_| AtomicU16::new(0)).collect())
    }
}

impl Crowded {
    pub(crate) fn note_refusal(&self, directory: ObjectId) {
        self.left(directory).store(FILES_AFTER_REFUSAL, Relaxed);
    }

    /// Whether the next file of a directory is to be spread.
    pub(crate) fn spreads_next(&self, directory: ObjectId) -> bool {
        self.left(directory).try_update(Relaxed, Relaxed, |left| left.checked_sub(1)).is_ok()
    }

    fn left(&self, directory: ObjectId) -> &AtomicU16 {
        &self.0[mix(directory.hi, directory.lo) as usize % SLOTS]
    }
}
