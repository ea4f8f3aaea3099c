//! Rebuild scan: finds the objects that each rebuilding target has to pull from this one.
//!
//! Every target asks, and most get nothing. Placing an object takes up to 0.1 ms in a large pool, so each is placed once for all askers,
//! and the results are cached until there is a newer map. An asker gets its entries or drives the scan on, so its RPCs don't grow with the
//! number of objects that go to others.
//!
//! Writes after an object was scanned are not in the answer. Their writers use the same map, so they reach the rebuilding target directly.

use super::source::open;
use crate::shard::pool_shard::PoolShard;
use crate::shard::scan_cache::{Found, LOOK};
use crate::xstream::state::Target;
use daos_common::placement::ObjectLayout;
use daos_common::placement::{LAYOUT_VERSION, Layout, ShardPlace, Spread};
use daos_common::{Der, Epoch, Result, UnitOid};
use daos_fabric::Incoming;
use daos_failpoints::planted;
use daos_failpoints::planted::Bug;
use daos_vos::VosCont;
use daos_wire as wire;
use daos_wire::rebuild::{RebuildEntry, RebuildScanRequest};
use std::collections::HashMap;
use std::rc::Rc;
use uuid::Uuid;

/// Lists the objects that this target is the source of.
///
/// # Errors
/// `STALE`: the asker works by an older map; `INPROGRESS`: something placed by an older map is under way; `TX_BUSY`.
pub async fn list(target: &Rc<Target>, incoming: &Incoming) -> Result<Vec<u8>> {
    let request: RebuildScanRequest = wire::decode(incoming.message.body())?;
    let (shard, opened) = open(target, request.pool, request.cont, request.map_version).await?;
    if shard.scan_cache.missing(&request).is_some() {
        let epoch = target.clock.now();
        if !planted::is(Bug::InFlightMissed) {
            target.lock_waiters.wait_while(&opened.dtx.locks, |locks| locks.blocks_listing(epoch)).await?;
        }
        shard.check_map_version(request.map_version)?;
        // Others may have looked meanwhile.
        if let Some(after) = shard.scan_cache.missing(&request) {
            let found = look(target, &shard, &opened.vos, (request.cont, request.spread), after, epoch)?;
            shard.scan_cache.add((request.cont, request.spread), after, found);
        }
    }
    let mut answer =
        shard.scan_cache.answer(&request).ok_or_else(|| Der::AGAIN.err("what was found is forgotten already"))?;
    if let Some(next) = answer.next {
        answer.scanned_ppm = (opened.vos.share_before(next)? * 1e6) as u32;
    }
    wire::encode(&answer)
}

/// Finds out who gets something of the next objects from this target.
pub(crate) fn look(
    target: &Target,
    shard: &PoolShard,
    vos: &VosCont,
    (cont, spread): (Uuid, Spread),
    after: Option<UnitOid>,
    epoch: Epoch,
) -> Result<Found> {
    let (placer, own) = (shard.map.locator(cont, spread)?, shard.map.target(target.address()).map(|own| own.id));
    let (objects, mut entries) = (vos.objects(after, LOOK)?, HashMap::<u32, Vec<RebuildEntry>>::new());
    for (source, changed) in objects.iter().copied().filter(|(oid, _)| oid.layout == LAYOUT_VERSION) {
        let layout = placer.layout(source.oid)?;
        let number = source.place() / layout.group_size.max(1);
        let askers = layout.places(number).filter(|place| place.rebuilding);
        for asker in askers.filter(|asker| is_source(&layout, spread.object_layout(), own, source, asker)) {
            let own = UnitOid { shard: asker.shard, ..source };
            let own = if source.is_parity() { own.parity() } else { own };
            entries.entry(asker.target).or_default().push(RebuildEntry { own, source, changed, blank: asker.blank });
        }
    }
    let upto = objects.last().map(|(oid, _)| *oid).or(after);
    let count = entries.values().map(Vec::len).sum();
    Ok(Found { after, upto, is_last: objects.len() < LOOK, epoch, entries, count })
}

/// Whether the target with the number `own` is to give a shard's place what it has of `source`.
fn is_source(layout: &Layout, kind: ObjectLayout, own: Option<u32>, source: UnitOid, asker: &ShardPlace) -> bool {
    let number = source.place() / layout.group_size.max(1);
    let mut group = layout.group(number).iter().filter(|shard| !shard.failed && !shard.rebuilding);
    // The same shard in another place, if it is there, has all that the asker is to have.
    let same = group.clone().find(|shard| shard.shard == asker.shard);
    let has_own = same.is_some();
    let from = same.or_else(|| match kind {
        // A parity shard knows all changes. Without one, each data shard lists the object with those that it knows.
        ObjectLayout::Compact if layout.needed > 1 => {
            let parity = group.clone().find(|shard| shard.shard % layout.group_size >= layout.needed);
            parity.or_else(|| group.find(|shard| shard.shard == source.place()))
        }
        _ => group.next(),
    });
    let is_here = from.is_some_and(|from| Some(from.target) == own && from.shard == source.place());
    // Without enough shards to make it from, the group is frozen when the rebuild ends.
    is_here && (has_own || (!source.is_parity() && layout.can_read(number)))
}
