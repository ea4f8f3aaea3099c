//! Which objects a target that is being filled gets from this one.
//!
//! Every target that takes part asks, and most get nothing. To find out where an object belongs takes up to 0.1 ms in a large pool, so
//! this target looks at each of its objects once for all askers, and keeps what it has found until there is a newer map. An asker gets
//! what is for it, or has the next objects looked at: so it takes no more messages for many objects that others get.
//!
//! What is written after an object was looked at is not in the answer, but was sent to the askers, too: whoever writes works by the
//! same map.

use super::Target;
use super::share::Share;
use super::source::open;
use daos_common::placement::{LAYOUT_VERSION, Layout, ShardPlace, Spread};
use daos_common::{Der, Epoch, Result, UnitOid};
use daos_fabric::Incoming;
use daos_failpoints::planted;
use daos_failpoints::planted::Bug;
use daos_vos::VosCont;
use daos_wire as wire;
use daos_wire::rebuild::{FillEntry, FillListReply, FillListRequest};
use std::cell::RefCell;
use std::collections::HashMap;
use std::rc::Rc;
use uuid::Uuid;

/// Objects looked at for one answer, and about as many are in it.
const LOOK: usize = 512;
/// Entries that are kept: 16 MB.
const ENTRIES_MAX: usize = 1 << 18;

/// What others get of this target's objects, by container.
#[derive(Default)]
pub struct Outgoing(RefCell<HashMap<(Uuid, Spread), Found>>);

/// What others get of some objects that follow each other in the store.
struct Found {
    /// Behind which one they begin, and the last that was looked at.
    after: Option<UnitOid>,
    upto: Option<UnitOid>,
    /// There are no more.
    is_last: bool,
    /// Everything that was written up to this epoch is in it.
    epoch: Epoch,
    /// By the number of the target that gets them, in the order of the store; and how many there are.
    entries: HashMap<u32, Vec<FillEntry>>,
    count: usize,
}

impl Outgoing {
    /// Forgets all: there is a newer map.
    pub fn clear(&self) {
        self.0.take();
    }

    /// Where to look on for an asker; `None`: what is known will do. When that has become too much, it is forgotten.
    fn missing(&self, request: &FillListRequest) -> Option<Option<UnitOid>> {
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
    fn add(&self, (cont, spread): (Uuid, Spread), after: Option<UnitOid>, more: Found) {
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

    fn answer(&self, request: &FillListRequest) -> Option<FillListReply> {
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
        Some(FillListReply { objects: objects.to_vec(), next, epoch: found.epoch })
    }
}

impl Found {
    fn covers(&self, after: Option<UnitOid>) -> bool {
        let [from, after, upto] = [self.after, after, self.upto].map(|oid| oid.map(order));
        from <= after && (self.is_last || after <= upto)
    }

    /// What a target gets behind an object.
    fn of(&self, asker: u32, after: Option<UnitOid>) -> &[FillEntry] {
        let own = self.entries.get(&asker).map_or(&[][..], Vec::as_slice);
        &own[own.partition_point(|entry| Some(order(entry.source)) <= after.map(order))..]
    }
}

/// By what the store orders objects ([`VosCont::objects`]).
fn order(oid: UnitOid) -> (u64, u64, u32, u16) {
    (oid.oid.hi, oid.oid.lo, oid.shard, oid.layout)
}

/// Lists the objects that this target is the source of.
///
/// # Errors
/// `STALE`: the asker works by an older map; `INPROGRESS`: something placed by an older map is under way; `TX_BUSY`.
pub async fn list(target: &Rc<Target>, incoming: &Incoming) -> Result<Vec<u8>> {
    let request: FillListRequest = wire::decode(incoming.message.body())?;
    let (share, opened) = open(target, request.pool, request.cont, request.map_version).await?;
    if share.outgoing.missing(&request).is_some() {
        let epoch = target.clock.now();
        if !planted::is(Bug::InFlightMissed) {
            opened.dtx.wait_while(target, |locks| locks.blocks_listing(epoch)).await?;
        }
        share.check_map_version(request.map_version)?;
        // Others may have looked meanwhile.
        if let Some(after) = share.outgoing.missing(&request) {
            let found = look(target, &share, &opened.vos, (request.cont, request.spread), after, epoch)?;
            share.outgoing.add((request.cont, request.spread), after, found);
        }
    }
    let answer = share.outgoing.answer(&request);
    wire::encode(&answer.ok_or_else(|| Der::AGAIN.err("what was found is forgotten already"))?)
}

/// Finds out who gets something of the next objects from this target.
fn look(
    target: &Target,
    share: &Share,
    vos: &VosCont,
    (cont, spread): (Uuid, Spread),
    after: Option<UnitOid>,
    epoch: Epoch,
) -> Result<Found> {
    let (placer, own) = (share.map.locator(cont, spread)?, share.map.target(target.address()).map(|own| own.id));
    let (objects, mut entries) = (vos.objects(after, LOOK)?, HashMap::<u32, Vec<FillEntry>>::new());
    for (source, changed) in objects.iter().copied().filter(|(oid, _)| oid.layout == LAYOUT_VERSION) {
        let layout = placer.layout(source.oid)?;
        let number = source.place() / layout.group_size.max(1);
        let askers = layout.places(number).filter(|place| place.rebuilding);
        for asker in askers.filter(|asker| is_source(&layout, own, source, asker)) {
            let own = UnitOid { shard: asker.shard, ..source };
            let own = if source.is_parity() { own.parity() } else { own };
            entries.entry(asker.target).or_default().push(FillEntry { own, source, changed, blank: asker.blank });
        }
    }
    let upto = objects.last().map(|(oid, _)| *oid).or(after);
    let count = entries.values().map(Vec::len).sum();
    Ok(Found { after, upto, is_last: objects.len() < LOOK, epoch, entries, count })
}

/// Whether the target with the number `own` is to give a shard's place what it has of `source`.
fn is_source(layout: &Layout, own: Option<u32>, source: UnitOid, asker: &ShardPlace) -> bool {
    let number = source.place() / layout.group_size.max(1);
    let mut group = layout.group(number).iter().filter(|shard| !shard.failed && !shard.rebuilding);
    // The same shard in another place, if it is there, has all that the asker is to have.
    let same = group.clone().find(|shard| shard.shard == asker.shard);
    let has_own = same.is_some();
    let from = same.or_else(|| group.next());
    let is_here = from.is_some_and(|from| Some(from.target) == own && from.shard == source.place());
    // Without enough shards to make it from, the group is frozen when the rebuild ends.
    is_here && (has_own || (!source.is_parity() && layout.can_read(number)))
}

#[cfg(test)]
mod tests {
    use super::*;
    use daos_common::ObjectId;
    use daos_common::pool_map::DomainKind;
    use rand::rngs::StdRng;
    use rand::{Rng, SeedableRng};

    /// Aim: askers that come and go in any order, more than is kept for all, each get all that is for them, once and in order. As
    /// long as what is found can be kept, each object is looked at once.
    #[test]
    fn each_gets_its_own() {
        let seed = rand::random();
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
        let (outgoing, cont) = (Outgoing::default(), Uuid::nil());
        let spread = Spread { level: DomainKind::Node, founders: 1 };
        let mut looked_at = 0;
        let mut look = |after: Option<UnitOid>| {
            let first = after.map_or(0, |after| after.oid.hi as u32 + 1);
            let end = count.min(first + LOOK as u32);
            looked_at += end - first;
            let mut entries = HashMap::<u32, Vec<FillEntry>>::new();
            for number in first..end {
                let entry = FillEntry { own: oid(number), source: oid(number), changed: 1, blank: false };
                entries.entry(gets(number)).or_default().push(entry);
            }
            let upto = (end > first).then(|| oid(end - 1)).or(after);
            Found { after, upto, is_last: end - first < LOOK as u32, epoch: 1, entries, count: (end - first) as usize }
        };
        let mut askers: Vec<(u32, Option<UnitOid>, Vec<UnitOid>)> = (0..5).map(|it| (it, None, Vec::new())).collect();
        while !askers.is_empty() {
            let at = random.random_range(0..askers.len());
            let (to, after, got) = &mut askers[at];
            let request = FillListRequest { pool: cont, cont, map_version: 1, spread, to: *to, after: *after };
            if let Some(after) = outgoing.missing(&request) {
                outgoing.add((cont, spread), after, look(after));
            }
            let answer = outgoing.answer(&request).unwrap();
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
