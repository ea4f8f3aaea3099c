//! Who has asked for locks on a file, and through which handles: a close ends them by either.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Instant;

/// An owner that has asked for locks through a handle.
#[derive(Default)]
pub struct Holder {
    pub handle: u64,
    pub owner: u64,
    /// The process that has asked, unless by flock(2).
    pub process: Option<u32>,
    /// The log says that its I/O is refused.
    pub is_reported: bool,
    /// When a descriptor of the handle was last closed.
    pub flushed: Option<Instant>,
    /// Its locks are being given back.
    pub is_released: bool,
}

/// Those of one file.
#[derive(Default)]
pub struct Holders {
    /// By handle and owner.
    all: BTreeMap<(u64, u64), Holder>,
    /// The same keys, owner first.
    by_owner: BTreeSet<(u64, u64)>,
}

impl Holders {
    pub fn is_empty(&self) -> bool {
        self.all.is_empty()
    }

    pub fn iter(&self) -> impl Iterator<Item = &Holder> {
        self.all.values()
    }

    /// Adds one, unless it is known.
    pub fn add(&mut self, holder: Holder) {
        self.by_owner.insert((holder.owner, holder.handle));
        self.all.entry((holder.handle, holder.owner)).or_insert(holder);
    }

    pub fn of_handle(&mut self, handle: u64) -> impl Iterator<Item = &mut Holder> {
        self.all.range_mut((handle, 0)..=(handle, u64::MAX)).map(|(_, holder)| holder)
    }

    /// That of an owner's oldest handle.
    pub fn of_owner(&mut self, owner: u64) -> Option<&mut Holder> {
        let (_, handle) = self.by_owner.range((owner, 0)..=(owner, u64::MAX)).next()?;
        self.all.get_mut(&(*handle, owner))
    }

    pub fn remove_owner(&mut self, owner: u64) {
        for (_, handle) in self.by_owner.extract_if((owner, 0)..=(owner, u64::MAX), |_| true) {
            self.all.remove(&(handle, owner));
        }
    }

    pub fn remove_handle(&mut self, handle: u64) {
        for ((_, owner), _) in self.all.extract_if((handle, 0)..=(handle, u64::MAX), |_, _| true) {
            self.by_owner.remove(&(owner, handle));
        }
    }
}
