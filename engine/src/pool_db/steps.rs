//! Bounded steps of large changes: evictions, the destroy of a container, and the removal and migration of snapshots.
//!
//! Each step is derived from the records alone, and leaves them consistent, so any leader can take the next one.
//!
//! A leader of an older release drops the record of a half-destroyed container without looking for its other records. So a destroy of
//! several steps is also noted in the empty attribute `destroying/UUID` of the nil container, which such a leader ignores.

use super::records::{Change, Container, FORMAT_WITHOUT_BALANCING, Snapshot};
use super::state::State;
use daos_common::{Epoch, ObjectId};
use std::ops::{Bound, RangeInclusive};
use uuid::Uuid;

/// Records that a step removes or moves. With the longest keys that is about 550 KiB.
pub const STEP_RECORDS: usize = 1024;
const DESTROYING: &str = "destroying/";

/// A step of an eviction.
#[derive(Default)]
pub struct EvictionStep {
    /// None when all are closed.
    pub changes: Vec<Change>,
    /// The pool handles that it closes.
    pub closed: Vec<Uuid>,
}

/// A step of the removal of snapshots.
pub struct SnapshotStep {
    /// Its changes.
    pub changes: Vec<Change>,
    /// The objects that listed the objects of the removed ones.
    pub oits: Vec<ObjectId>,
}

impl State {
    /// Closes the first of some open pool handles. Each goes after its container handles.
    pub fn eviction_step(&self, handles: impl Iterator<Item = Uuid>) -> EvictionStep {
        let mut step = EvictionStep::default();
        for handle in handles {
            let below = self.open.by_pool_handle.get(&handle).iter().take(STEP_RECORDS - step.changes.len());
            step.changes.extend(below.map(|uuid| Change::ContHandle(*uuid, None)));
            if step.changes.len() == STEP_RECORDS {
                break;
            }
            step.changes.push(Change::Handle(handle, None));
            step.closed.push(handle);
        }
        step
    }

    /// The container handles that one step can close, in order of UUID.
    pub fn cont_handles_from(&self, first: Bound<Uuid>) -> Vec<Uuid> {
        self.cont_handles.range((first, Bound::Unbounded)).map(|(uuid, _)| *uuid).take(STEP_RECORDS).collect()
    }

    /// The first step of a destroy. The container's record stays, out of sight, until nothing else is left of it.
    pub fn first_destroy_step(&self, uuid: Uuid, cont: Container) -> Vec<Change> {
        let mut changes = self.destroy_step(uuid);
        if changes.len() == STEP_RECORDS {
            changes.push(Change::ContAttr(Uuid::nil(), destroy_note(uuid), Some(Vec::new())));
        }
        let hidden = Container { props: Vec::new(), snapshots: Vec::new(), destroying: true, ..cont };
        changes.push(Change::Cont(uuid, Some(hidden)));
        changes
    }

    /// Removes handles, attributes and snapshot records of a container; no changes when none are left.
    pub fn destroy_step(&self, uuid: Uuid) -> Vec<Change> {
        let handles = self.open.of(uuid).iter().map(|handle| Change::ContHandle(handle, None));
        let attrs = self.attr_names(uuid, "").map(|name| Change::ContAttr(uuid, name.clone(), None));
        let snapshots = self.snapshot_records(uuid, 0..=Epoch::MAX).map(|it| Change::Snapshot(uuid, it.id(), None));
        handles.chain(attrs).chain(snapshots).take(STEP_RECORDS).collect()
    }

    /// The last step of a destroy, when the targets have dropped their parts.
    pub fn last_destroy_step(&self, uuid: Uuid) -> Vec<Change> {
        let mut changes = self.change_to_tombstone(uuid);
        changes.extend(self.has_destroy_note(uuid).then(|| Change::ContAttr(Uuid::nil(), destroy_note(uuid), None)));
        changes
    }

    /// Whether the destroy of a container has begun and not ended.
    pub fn is_destroying(&self, uuid: Uuid) -> bool {
        self.conts.get(&uuid).map_or_else(|| self.has_destroy_note(uuid), |cont| cont.destroying)
    }

    /// All such containers.
    pub fn unfinished_destroys(&self) -> Vec<Uuid> {
        let notes = self.attr_names(Uuid::nil(), DESTROYING).map_while(|name| name.strip_prefix(DESTROYING));
        let dropped = notes.filter_map(|uuid| uuid.parse().ok()).filter(|uuid| !self.conts.contains_key(uuid));
        dropped.chain(self.index.destroying.iter().copied()).collect()
    }

    fn has_destroy_note(&self, uuid: Uuid) -> bool {
        self.cont_attrs.contains_key(&(Uuid::nil(), destroy_note(uuid)))
    }

    /// Stores a container together with a new or changed snapshot.
    pub fn change_snapshot(&self, uuid: Uuid, mut cont: Container, snapshot: Snapshot) -> Vec<Change> {
        match cont.inline_position(snapshot.id()) {
            Some(at) => cont.snapshots[at] = snapshot,
            None if self.has_snapshot_records() => {
                return vec![Change::Cont(uuid, Some(cont)), Change::Snapshot(uuid, snapshot.id(), Some(snapshot))];
            }
            None => cont.snapshots.insert(cont.snapshots.partition_point(|it| it.epoch <= snapshot.epoch), snapshot),
        }
        vec![Change::Cont(uuid, Some(cont))]
    }

    /// Stores a container without snapshots of a range: all inline ones go, and the first of the others.
    pub fn snapshot_removal_step(
        &self,
        uuid: Uuid,
        mut cont: Container,
        epochs: RangeInclusive<Epoch>,
    ) -> SnapshotStep {
        let inline = cont.snapshots.extract_if(.., |snapshot| epochs.contains(&snapshot.epoch));
        let mut oits: Vec<ObjectId> = inline.filter_map(|snapshot| snapshot.oit).collect();
        let mut changes = vec![Change::Cont(uuid, Some(cont))];
        for snapshot in self.snapshot_records(uuid, epochs).take(STEP_RECORDS) {
            oits.extend(snapshot.oit);
            changes.push(Change::Snapshot(uuid, snapshot.id(), None));
        }
        SnapshotStep { changes, oits }
    }

    /// Moves inline snapshots of a container that has too many into records of their own; no changes when none has.
    pub fn snapshot_migration_step(&self) -> Vec<Change> {
        let Some(&uuid) = self.index.oversized.first() else { return Vec::new() };
        let mut cont = self.conts[&uuid].clone();
        let moved = cont.snapshots.split_off(cont.snapshots.len().saturating_sub(STEP_RECORDS));
        let records = moved.into_iter().map(|snapshot| Change::Snapshot(uuid, snapshot.id(), Some(snapshot)));
        // In this order: the index drops what leaves the container's record.
        self.raise_format(FORMAT_WITHOUT_BALANCING)
            .into_iter()
            .chain([Change::Cont(uuid, Some(cont))])
            .chain(records)
            .collect()
    }

    /// The snapshots of a range that aren't inline.
    fn snapshot_records(&self, uuid: Uuid, epochs: RangeInclusive<Epoch>) -> impl Iterator<Item = &Snapshot> {
        let (all, cont) = (self.snapshots.of(uuid).within(epochs), self.conts.get(&uuid));
        all.filter(move |snapshot| cont.is_none_or(|cont| cont.inline_position(snapshot.id()).is_none()))
    }
}

fn destroy_note(cont: Uuid) -> String {
    format!("{DESTROYING}{cont}")
}
