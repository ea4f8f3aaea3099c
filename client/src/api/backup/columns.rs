//! Merges pages of the differences that the data shards of an erasure-coded group know (`crate::read::columns`).

use daos_common::ids::{KeyOrder, ObjectId};
use daos_erasure::Ranges;
use daos_wire::diff::{DiffAnchor, Entry, ObjDiffReply};
use daos_wire::object::key_rank;
use std::collections::BTreeMap;

/// A key in the order of a target's tree; `None` for the empty one of an anchor.
type Ranked = Option<(u64, Vec<u8>)>;

/// What is said of a dkey, or of one of its akeys.
#[derive(Default)]
struct Changes {
    punched: bool,
    value: Option<u64>,
    record_bytes: u64,
    written: Ranges,
    holes: Ranges,
}

/// The page up to where all answers have come. They began at one anchor.
pub(super) fn merge(oid: ObjectId, answers: Vec<ObjDiffReply>) -> ObjDiffReply {
    let place = |anchor: &DiffAnchor| {
        ((rank(oid.dkey_order(), &anchor.dkey), rank(oid.akey_order(), &anchor.akey)), anchor.record)
    };
    let next = answers.iter().filter_map(|answer| answer.next.clone()).min_by_key(place);
    let (cleared, end) = (answers.iter().all(|answer| answer.cleared), next.as_ref().map(place));
    let (mut all, mut keys) = (BTreeMap::<(Ranked, Ranked), Changes>::new(), (None, None));
    for entry in answers.into_iter().flat_map(|answer| answer.entries) {
        match &entry {
            Entry::Dkey { key, .. } => keys = (rank(oid.dkey_order(), key), None),
            Entry::Akey { key, .. } => keys.1 = rank(oid.akey_order(), key),
            _ => {}
        }
        let records = match &end {
            Some((last, _)) if keys > *last => continue,
            Some((last, record)) if keys == *last => *record,
            _ => u64::MAX,
        };
        all.entry(keys.clone()).or_default().add(entry, records);
    }
    let mut entries = Vec::new();
    for (keys, changes) in all {
        match keys {
            (_, Some((_, key))) => entries.push(Entry::Akey { key, punched: changes.punched }),
            (Some((_, key)), None) => entries.push(Entry::Dkey { key, punched: changes.punched }),
            (None, None) => continue,
        }
        changes.list(&mut entries);
    }
    ObjDiffReply { entries, next, cleared }
}

fn rank(order: KeyOrder, key: &[u8]) -> Ranked {
    (!key.is_empty()).then(|| (key_rank(order, key), key.to_vec()))
}

impl Changes {
    /// Adds what an entry says of the records before `end`.
    fn add(&mut self, entry: Entry, end: u64) {
        match entry {
            Entry::Dkey { punched, .. } | Entry::Akey { punched, .. } => self.punched |= punched,
            Entry::Value { size } if end == u64::MAX => self.value = Some(size),
            Entry::Extent { recx, size } if recx.idx < end => {
                let ranges = if size == 0 { &mut self.holes } else { &mut self.written };
                ranges.add(recx.idx, end.min(recx.idx.saturating_add(recx.nr)));
                self.record_bytes = self.record_bytes.max(size);
            }
            _ => {}
        }
    }

    /// What one shard takes for a hole, another may have written since.
    fn list(self, entries: &mut Vec<Entry>) {
        let written = self.written.settle();
        let holes = self.holes.settle().recxs().into_iter().flat_map(|hole| written.gaps(hole)).map(|recx| (recx, 0));
        let mut extents: Vec<_> =
            holes.chain(written.recxs().into_iter().map(|recx| (recx, self.record_bytes))).collect();
        extents.sort_unstable_by_key(|(recx, _)| recx.idx);
        entries.extend(self.value.map(|size| Entry::Value { size }));
        entries.extend(extents.into_iter().map(|(recx, size)| Entry::Extent { recx, size }));
    }
}
