//! What a local transaction adds to the usage of a container, or takes from it. It counts only once the transaction is committed.

use crate::types::Usage;
use std::cell::Cell;
use std::rc::Rc;

/// What a dkey or akey counts for beside its bytes: about its record, its entry in a tree, and that of its first value.
pub const KEY_OVERHEAD_BYTES: u64 = 128;

/// Changes of usage. The numbers wrap: what is taken away is negative.
#[derive(Clone, Copy, Default)]
pub(crate) struct Tally {
    bytes: u64,
    objects: u64,
    dkeys: u64,
}

/// The usage that changes at some place of a container count towards.
#[derive(Clone)]
pub(crate) struct Account {
    pub(crate) usage: Rc<Cell<Usage>>,
    /// Whether the object counts as one.
    pub(crate) counts_object: bool,
    /// Whether its dkeys are directory entries.
    pub(crate) counts_keys: bool,
}

impl Tally {
    pub(crate) fn add_data(&mut self, bytes: u64) {
        self.bytes = self.bytes.wrapping_add(bytes);
    }

    pub(crate) fn free_data(&mut self, bytes: u64) {
        self.bytes = self.bytes.wrapping_sub(bytes);
    }

    pub(crate) fn add_akey(&mut self, key_bytes: u64) {
        self.add_data(KEY_OVERHEAD_BYTES + key_bytes);
    }

    pub(crate) fn free_akey(&mut self, key_bytes: u64) {
        self.free_data(KEY_OVERHEAD_BYTES + key_bytes);
    }

    pub(crate) fn add_dkey(&mut self, key_bytes: u64) {
        self.add_data(KEY_OVERHEAD_BYTES + key_bytes);
        self.dkeys = self.dkeys.wrapping_add(1);
    }

    pub(crate) fn free_dkey(&mut self, key_bytes: u64) {
        self.free_data(KEY_OVERHEAD_BYTES + key_bytes);
        self.dkeys = self.dkeys.wrapping_sub(1);
    }

    pub(crate) fn add_object(&mut self) {
        self.objects = self.objects.wrapping_add(1);
    }

    pub(crate) fn free_object(&mut self) {
        self.objects = self.objects.wrapping_sub(1);
    }
}

impl Account {
    /// Changes the usage by a tally.
    pub(crate) fn post(&self, tally: Tally) {
        let Usage { bytes, objects, entries } = self.usage.get();
        self.usage.set(Usage {
            bytes: bytes.wrapping_add(tally.bytes),
            objects: objects.wrapping_add(if self.counts_object { tally.objects } else { 0 }),
            entries: entries.wrapping_add(if self.counts_keys { tally.dkeys } else { 0 }),
        });
    }
}
