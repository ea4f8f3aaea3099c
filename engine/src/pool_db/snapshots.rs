//! Index of containers' snapshots, by epoch, name and operation.
//!
//! A snapshot is stored either inline, in its container's record, or in a record of its own (format 11), never in both.

use super::records::{Container, Snapshot, SnapshotId};
use daos_common::Epoch;
use daos_wire::history::SnapshotDigest;
use std::collections::BTreeMap;
use std::ops::RangeInclusive;
use std::sync::LazyLock;
use uuid::Uuid;

/// A container's inline snapshots are moved out when they are more: every open and close rewrites them.
pub const INLINE_MAX: usize = 32;

/// The snapshots of one container.
#[derive(Clone, PartialEq, Eq, Debug, Default)]
pub struct Snapshots {
    all: BTreeMap<SnapshotId, Snapshot>,
    by_name: BTreeMap<String, Epoch>,
    by_operation: BTreeMap<Uuid, Epoch>,
    digest: SnapshotDigest,
}

impl Snapshots {
    /// Their number.
    pub fn count(&self) -> usize {
        self.all.len()
    }

    /// Those of a range of epochs, ascending.
    pub fn within(&self, epochs: RangeInclusive<Epoch>) -> impl Iterator<Item = &Snapshot> {
        let first = SnapshotId { epoch: *epochs.start(), operation: Uuid::nil() };
        self.all.range(first..).map(|(_, snapshot)| snapshot).take_while(move |it| it.epoch <= *epochs.end())
    }

    /// The one of an epoch.
    pub fn at(&self, epoch: Epoch) -> Option<&Snapshot> {
        self.within(epoch..=epoch).next()
    }

    /// Their epochs, ascending.
    pub fn epochs(&self) -> Vec<Epoch> {
        self.all.keys().map(|id| id.epoch).collect()
    }

    /// The last epoch.
    pub fn newest(&self) -> Option<Epoch> {
        self.all.last_key_value().map(|(id, _)| id.epoch)
    }

    /// The epoch of the one with a name that isn't empty.
    pub fn named(&self, name: &str) -> Option<Epoch> {
        self.by_name.get(name).copied()
    }

    /// The epoch of the one that an operation has made.
    pub fn made_by(&self, operation: Uuid) -> Option<Epoch> {
        self.by_operation.get(&operation).copied()
    }

    /// The digest of their epochs.
    pub fn digest(&self) -> SnapshotDigest {
        self.digest
    }
}

/// The snapshots of all containers.
#[derive(Clone, PartialEq, Eq, Debug, Default)]
pub struct SnapshotTable(BTreeMap<Uuid, Snapshots>);

impl SnapshotTable {
    /// Those of a container.
    pub fn of(&self, cont: Uuid) -> &Snapshots {
        static NONE: LazyLock<Snapshots> = LazyLock::new(Snapshots::default);
        self.0.get(&cont).unwrap_or(&NONE)
    }

    pub(super) fn change(&mut self, cont: Uuid, id: SnapshotId, new: Option<Snapshot>) {
        let own = self.0.entry(cont).or_default();
        if let Some(old) = own.all.remove(&id) {
            own.by_name.remove(&old.name);
            own.by_operation.remove(&id.operation);
            own.digest = own.digest.without(id.epoch);
        }
        if let Some(new) = new {
            if !new.name.is_empty() {
                own.by_name.insert(new.name.clone(), id.epoch);
            }
            own.by_operation.insert(id.operation, id.epoch);
            own.digest = own.digest.with(id.epoch);
            own.all.insert(id, new);
        }
        if own.all.is_empty() {
            self.0.remove(&cont);
        }
    }

    pub(super) fn change_inline(&mut self, cont: Uuid, old: Option<&Container>, new: Option<&Container>) {
        let [old, new] = [old, new].map(|cont| cont.map_or(&[][..], |cont| &cont.snapshots));
        let same = old.iter().zip(new).take_while(|(old, new)| old == new).count();
        old[same..].iter().for_each(|snapshot| self.change(cont, snapshot.id(), None));
        new[same..].iter().for_each(|snapshot| self.change(cont, snapshot.id(), Some(snapshot.clone())));
    }
}

impl Container {
    /// Where a snapshot is among the inline ones.
    pub fn inline_position(&self, id: SnapshotId) -> Option<usize> {
        let first = self.snapshots.partition_point(|snapshot| snapshot.epoch < id.epoch);
        let mut same = self.snapshots[first..].iter().take_while(|snapshot| snapshot.epoch == id.epoch);
        same.position(|snapshot| snapshot.operation == id.operation).map(|at| first + at)
    }
}
