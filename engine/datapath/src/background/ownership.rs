//! Samples a pool shard to tell whether its devices are this target's ([`crate::storage::tier::probation`]). It changes nothing.

use crate::storage::store::Store;
use crate::storage::tier::probation::{Evidence, Sample};
use crate::xstream::state::Target;
use daos_common::checksum::SumBytes;
use daos_common::placement::{LAYOUT_VERSION, Placer};
use daos_common::pool_map::{ComponentState, PoolMap};
use daos_common::{Rank, Result};
use daos_vos::{Checks, Place, Scrub, Scrubbed};
use daos_wire::rebuild::RebuildCont;
use std::collections::BTreeMap;
use uuid::Uuid;

/// Objects and chunks in a sample at most, and the values that are looked at to find the chunks.
const OBJECTS: usize = 1024;
const CHUNKS: usize = 32;
const VALUES: usize = 4096;
const CHUNK_BYTES_MAX: u64 = 4 << 20;
/// Once shards have moved, fewer misplaced objects may just not be reclaimed yet.
const MISPLACED_MIN: usize = 8;

/// `None` if the shard's store isn't open. Damage is no evidence.
pub async fn sample(target: &Target, pool: Uuid, rank: Rank, map: &PoolMap, conts: &[RebuildCont]) -> Option<Sample> {
    let shard = target.shards.get(pool).ok()?;
    let store = shard.open_store()?;
    let own = map.find_target(rank, target.index);
    let metadata = own.and_then(|own| by_placement(store, own.id, map, conts)).unwrap_or(Evidence::Inconclusive);
    let data = by_checksums(target, store).await.unwrap_or(Evidence::Inconclusive);
    // A store on a device that has left its slot says nothing of the next one.
    store.failure().is_none().then_some(Sample { pool, target: target.index, metadata, data })
}

/// Foreign if no object belongs here, and all belong to the target with the same number on one other rank.
fn by_placement(store: &Store, own: u32, map: &PoolMap, conts: &[RebuildCont]) -> Result<Evidence> {
    let (mut seen, mut by_target) = (0, BTreeMap::<u32, usize>::new());
    for cont in conts {
        let Ok(vos) = store.vos.container(cont.cont, false) else { continue };
        let placer = Placer::of(map, cont.spread)?;
        for (oid, _) in vos.objects(None, OBJECTS - seen)?.into_iter().filter(|(oid, _)| oid.layout == LAYOUT_VERSION) {
            let layout = placer.layout(oid.oid)?;
            for place in layout.places(oid.place() / layout.group_size.max(1)).filter(|it| it.shard == oid.place()) {
                *by_target.entry(place.target).or_default() += 1;
            }
            if by_target.contains_key(&own) {
                return Ok(Evidence::Own);
            }
            seen += 1;
        }
        if seen >= OBJECTS {
            break;
        }
    }
    let own = &map.targets[own as usize];
    let is_twin = |id: u32| map.targets.get(id as usize).is_some_and(|other| other.index == own.index);
    let is_telling = own.state == ComponentState::UpIn && (map.moved_in == 0 || seen >= MISPLACED_MIN);
    let is_foreign = is_telling && by_target.into_iter().any(|(id, count)| count == seen && is_twin(id));
    Ok(if is_foreign { Evidence::Foreign } else { Evidence::Inconclusive })
}

/// Foreign if most chunks fail their checksums. Replicas may lie at the same offsets, so a few good ones prove nothing.
async fn by_checksums(target: &Target, store: &Store) -> Result<Evidence> {
    if store.blob.is_none() {
        return Ok(Evidence::Inconclusive);
    }
    let (mut matches, mut steps) = (Vec::new(), 0..VALUES);
    for cont in store.vos.containers()? {
        let (vos, mut pass) = (store.vos.container(cont, false)?, Scrub::default());
        while matches.len() < CHUNKS && steps.next().is_some() {
            match vos.next_stored(&mut pass, 16)? {
                Scrubbed::Value(value) => {
                    for fetched in &value.fetch.iods {
                        matches.extend(first_chunk_matches(store, &fetched.checks).await?);
                    }
                }
                Scrubbed::More => target.yield_turn().await,
                Scrubbed::Done => break,
            }
        }
    }
    Ok(match matches.iter().filter(|matches| !**matches).count() {
        0 if !matches.is_empty() => Evidence::Own,
        bad if bad >= 2 && 2 * bad > matches.len() => Evidence::Foreign,
        _ => Evidence::Inconclusive,
    })
}

/// `None` if it isn't on the data tier.
async fn first_chunk_matches(store: &Store, checks: &Checks) -> Result<Option<bool>> {
    let first = checks.chunks.first().map(|chunk| chunk.stored);
    let (Some(kind), Some(Place::Blob { offset, len: len @ ..=CHUNK_BYTES_MAX })) = (checks.kind, first) else {
        return Ok(None);
    };
    let ((buffer, range), mut sum) = (store.read_data(offset, len as usize).await?, SumBytes::new());
    kind.sum(&buffer[range], &mut sum);
    Ok(Some(sum[..] == *checks.sum(0)))
}
