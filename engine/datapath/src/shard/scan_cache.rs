//! Results of the rebuild scan of one pool shard: which objects each other target pulls from it. Valid for one pool map.

use daos_common::placement::Spread;
use daos_common::{Epoch, UnitOid};
use daos_wire::rebuild::{RebuildEntry, RebuildScanReply, RebuildScanRequest};
use std::cell::RefCell;
use std::collections::HashMap;
use uuid::Uuid;

/// What others get of this target's objects, by container.
#[derive(Default)]
pub struct ScanCache(RefCell<HashMap<(Uuid, Spread), Found>>);

impl ScanCache {
    /// Forgets all: there is a newer map.
    pub fn clear(&self) {
        self.0.take();
    }

    /// Where to look on for an asker; `None`: what is known will do. When that has become too much, it is forgotten.
    pub(crate) fn missing(&self, request: &RebuildScanRequest) -> Option<Option<UnitOid>> {
        let mut known = self.0.borrow_mut();
        if known.values().map(|found| found.count).sum::<usize>() > ENTRIES_MAX {
            known.clear();
        }
        match known.get(&(request.cont, request.spread)) {
            Some(found) if found.covers(request.after) => {
                let is_answer = found.is_last || !found.of(request.to, request.after).is_empty();
                (!is_answer).then_some(found.upto)
            }
            _ => Some(request.after),
        }
    }

    /// Adds what was found behind `after`. What it doesn't follow is forgotten.
    pub(crate) fn add(&self, (cont, spread): (Uuid, Spread), after: Option<UnitOid>, more: Found) {
        let mut known = self.0.borrow_mut();
        match known.get_mut(&(cont, spread)).filter(|found| found.upto == after && !found.is_last) {
            Some(found) => {
                (found.upto, found.is_last, found.count) = (more.upto, more.is_last, found.count + more.count);
                for (asker, entries) in more.entries {
                    found.entries.entry(asker).or_default().extend(entries);
                }
            }
            None => drop(known.insert((cont, spread), more)),
        }
    }

    pub(crate) fn answer(&self, request: &RebuildScanRequest) -> Option<RebuildScanReply> {
        let known = self.0.borrow();
        let found = known.get(&(request.cont, request.spread)).filter(|found| found.covers(request.after))?;
        let own = found.of(request.to, request.after);
        // Never only some of what is for one object.
        let most = own.get(LOOK - 1).map(|last| own.partition_point(|it| order(it.source) <= order(last.source)));
        let objects = &own[..most.unwrap_or(own.len())];
        let next = match objects.last() {
            Some(last) if objects.len() < own.len() => Some(last.source),
            _ => found.upto.filter(|_| !found.is_last),
        };
        Some(RebuildScanReply { objects: objects.to_vec(), next, epoch: found.epoch, scanned_ppm: 0 })
    }
}

/// What others get of some objects that follow each other in the store.
pub(crate) struct Found {
    /// Behind which one they begin, and the last that was looked at.
    pub(crate) after: Option<UnitOid>,
    pub(crate) upto: Option<UnitOid>,
    /// There are no more.
    pub(crate) is_last: bool,
    /// Everything that was written up to this epoch is in it.
    pub(crate) epoch: Epoch,
    /// By the number of the target that gets them, in the order of the store; and how many there are.
    pub(crate) entries: HashMap<u32, Vec<RebuildEntry>>,
    pub(crate) count: usize,
}

impl Found {
    fn covers(&self, after: Option<UnitOid>) -> bool {
        let [from, after, upto] = [self.after, after, self.upto].map(|oid| oid.map(order));
        from <= after && (self.is_last || after <= upto)
    }

    /// What a target gets behind an object.
    fn of(&self, asker: u32, after: Option<UnitOid>) -> &[RebuildEntry] {
        let own = self.entries.get(&asker).map_or(&[][..], Vec::as_slice);
        &own[own.partition_point(|entry| Some(order(entry.source)) <= after.map(order))..]
    }
}

/// By what the store orders objects ([`VosCont::objects`]).
fn order(oid: UnitOid) -> [u64; 3] {
    oid.sort_key()
}

/// Objects looked at for one answer, and about as many are in it.
pub(crate) const LOOK: usize = 512;
/// Entries that are kept: 16 MB.
pub(crate) const ENTRIES_MAX: usize = 1 << 18;

#[cfg(test)]
mod tests {
    use super::*;
    use daos_common::ObjectId;
    use daos_common::pool_map::DomainKind;
    use rand::rngs::StdRng;
    use rand::{RngExt, SeedableRng};

    /// Aim: askers that come and go in any order, more than is kept for all, each get all that is for them, once and in order. As
    /// long as what is found can be kept, each object is looked at once.
    #[test]
    fn each_gets_its_own() {
        let seed = daos_seeds::seed();
        println!("seed {seed}");
        let mut random = StdRng::seed_from_u64(seed);
        let count: u32 = if random.random_bool(0.2) { ENTRIES_MAX as u32 * 2 } else { random.random_range(0..20_000) };
        let oid =
            |number: u32| UnitOid { oid: ObjectId { hi: number.into(), lo: !u64::from(number) }, shard: 0, layout: 1 };
        // Most go to the first asker, hardly any to the fourth, none to the fifth.
        let gets = |number: u32| match number.wrapping_mul(0x9e37_79b9) >> 8 {
            hash if hash % 4099 == 0 => 3,
            hash => [0, 0, 0, 0, 1, 1, 2][hash as usize % 7],
        };
        let (scan_cache, cont) = (ScanCache::default(), Uuid::nil());
        let spread = Spread { level: DomainKind::Node, founders: 1 };
        let mut looked_at = 0;
        let mut look = |after: Option<UnitOid>| {
            let first = after.map_or(0, |after| after.oid.hi as u32 + 1);
            let end = count.min(first + LOOK as u32);
            looked_at += end - first;
            let mut entries = HashMap::<u32, Vec<RebuildEntry>>::new();
            for number in first..end {
                let entry = RebuildEntry { own: oid(number), source: oid(number), changed: 1, blank: false };
                entries.entry(gets(number)).or_default().push(entry);
            }
            let upto = (end > first).then(|| oid(end - 1)).or(after);
            Found { after, upto, is_last: end - first < LOOK as u32, epoch: 1, entries, count: (end - first) as usize }
        };
        let mut askers: Vec<(u32, Option<UnitOid>, Vec<UnitOid>)> = (0..5).map(|it| (it, None, Vec::new())).collect();
        while !askers.is_empty() {
            let at = random.random_range(0..askers.len());
            let (to, after, got) = &mut askers[at];
            let request = RebuildScanRequest { pool: cont, cont, map_version: 1, spread, to: *to, after: *after };
            if let Some(after) = scan_cache.missing(&request) {
                scan_cache.add((cont, spread), after, look(after));
            }
            let answer = scan_cache.answer(&request).unwrap();
            got.extend(answer.objects.iter().map(|entry| entry.source));
            *after = answer.next;
            if answer.next.is_none() {
                let all = (0..count).filter(|number| gets(*number) == *to).map(oid);
                assert!(got.iter().copied().eq(all), "asker {to} got {} objects", got.len());
                askers.remove(at);
            }
        }
        assert!(count > 20_000 || looked_at == count, "{looked_at} of {count} looked at");
    }
}
