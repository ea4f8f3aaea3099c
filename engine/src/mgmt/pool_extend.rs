//! Extension of a pool: pool shards of it are made on further ranks, which then come into its map and get their part of the data. A
//! rank whose storage was replaced gets a pool shard anew. A resize has the existing shards grow.

use super::pool_create::{create_on, future_targets, known, most_targets, until_known};
use crate::pool::service::PoolService;
use crate::pool::upgrade::BALANCES_SINCE;
use crate::pool_db::extras::TargetSize;
use crate::pool_map::reintegration::LastCopy;
use crate::service::state::Service;
use daos_common::pool_map::{Balancing, PoolMap};
use daos_common::{Der, Rank, Result, props};
use daos_proto::mgmt;
use daos_wire::Opcode;
use daos_wire::mgmt::{RankInfoReply, RankInfoRequest, TargetCreateRequest};
use std::collections::BTreeMap;
use std::rc::Rc;

/// Carries out POOL_EXTEND. Ranks that the pool is on already are passed over.
///
/// # Errors
/// `INVAL`: ranks, sizes, fault domains; `OOG`: a rank that isn't in the group; `NOSPACE`; `BUSY`: others move, try again; what a
/// rank says. The pool's map is as it was then; ranks may keep empty shares, which another attempt takes.
pub async fn extend(
    service: Rc<Service>,
    pool: Rc<PoolService>,
    request: mgmt::PoolExtendReq,
) -> Result<mgmt::PoolExtendResp> {
    let (uuid, map) = (pool.db.pool(), pool.db.map());
    let is_new = |rank: &Rank| !map.ranks().any(|other| other == *rank);
    let ranks: Vec<Rank> = request.ranks.iter().map(|&rank| Rank(rank)).filter(is_new).collect();
    let done = mgmt::PoolExtendResp { status: 0, tier_bytes: request.tier_bytes.clone() };
    if ranks.is_empty() {
        return Ok(done);
    }
    until_known(&service, || known(&service, &ranks)).await?;
    if map.balancing != Balancing::Off {
        service.cluster.require_version(&ranks, BALANCES_SINCE).await?;
    }
    let counts = count_targets(&service, &ranks).await?;
    let targets = &|rank| counts.get(&rank).copied().unwrap_or(0);
    // What can't be is better known before anything is made. The last step of a move is waited for below.
    let mut grown = PoolMap { leaving: false, ..map };
    grown.extend_unequally(&request.fault_domains, targets)?;
    let shares = shares(&service, &pool, &request.tier_bytes, 1)?;
    let at = |error: daos_common::Error| error.at(format!("adding ranks to pool {uuid}"));
    // What was made stays if something fails, for the next attempt: these ranks may be in the map by now, by another leader's word.
    create_on(&service, &grown, &ranks, Opcode::TargetCreate, &shares).await.map_err(at)?;
    pool.pool_map.extend(&service.cluster, &request.fault_domains, targets).await.map_err(at)?;
    tracing::info!("pool {uuid} grows by ranks {ranks:?}");
    Ok(done)
}

/// Asks ranks how many targets they have.
async fn count_targets(service: &Service, ranks: &[Rank]) -> Result<BTreeMap<Rank, u32>> {
    let request = RankInfoRequest::default();
    let ask = || service.cluster.broadcast_all(ranks, Opcode::RankInfo, &request);
    let engines: Vec<RankInfoReply> = match ask().await {
        // The first request to an engine that has just been restarted fails, because it is addressed to the old process.
        Err(error) if error.code() == Der::UNREACH => ask().await?,
        answers => answers?,
    };
    Ok(engines.iter().map(|engine| (engine.rank, engine.context_uris.len().saturating_sub(1) as u32)).collect())
}

/// The pool shard that a further rank with so many targets is to make.
fn shares(service: &Service, pool: &PoolService, bytes: &[u64], targets: u32) -> Result<TargetCreateRequest> {
    let [scm_bytes, data_bytes] = pool.db.target_size(bytes)?.times(targets);
    let blobs = service.node.tiers().map(|tiers| tiers.blobs()).unwrap_or_default();
    Ok(TargetCreateRequest {
        pool: pool.db.pool(),
        scm_bytes,
        data_bytes,
        data_threshold_bytes: props::data_threshold_bytes(&pool.db.props()),
        meta_in_part: blobs.keys().any(|id| id.pool == pool.db.pool() && id.kind == daos_blob::Kind::Memory),
        service_ranks: pool.db.service_ranks(),
    })
}

/// Carries out POOL_REINT.
///
/// # Errors
/// As [`crate::pool_map::state::MapService::reintegrate`].
pub async fn reintegrate(
    service: Rc<Service>,
    pool: Rc<PoolService>,
    request: mgmt::PoolReintReq,
) -> Result<mgmt::PoolReintResp> {
    let rank = Rank(request.rank);
    let map = pool.db.map();
    map.find_target(rank, 0)?;
    let check_wanted = pool.tickets.until_removal(rank);
    until_known(&service, || service.cluster.check_up(rank)).await?;
    let (targets, in_map) = (count_targets(&service, &[rank]).await?.into_values().sum(), map.targets_of(rank).len());
    if (targets as usize) < in_map
        && (request.target_idx.is_empty() || request.target_idx.iter().any(|index| *index >= targets))
    {
        let existing = (0..targets).map(|index| index.to_string()).collect::<Vec<_>>().join(",");
        return Err(Der::INVAL.err(format!(
            "rank {rank} has {targets} targets, but {in_map} in this pool; name those that it has with `--target-idx {existing}`. \
             If its storage is new, you can also set `targets: {in_map}`, or add the host as a new rank"
        )));
    }
    // If the pool has grown, the rank goes by the blobs that it has, and grows afterwards.
    let data_bytes = pool
        .db
        .target_size(&request.tier_bytes)
        .ok()
        .filter(|size| !size.has_grown)
        .map_or(0, |size| size.times(targets)[1]);
    service.adopt_on(rank, &pool.db, data_bytes).await;
    let sizes = || {
        let mut sizes = shares(&service, &pool, &request.tier_bytes, targets)?;
        // A voter that has lost its store must not come back with an empty one: the leader replaces it.
        sizes.service_ranks.retain(|other| *other != rank);
        Ok(sizes)
    };
    let last_copy = if request.keep_last_copy { LastCopy::Keep } else { LastCopy::GiveUp };
    pool.pool_map.reintegrate(&service.cluster, rank, &request.target_idx, last_copy, sizes, check_wanted).await?;
    Ok(mgmt::PoolReintResp::default())
}

/// Carries out POOL_RESIZE.
///
/// # Errors
/// `INVAL`: a tier would shrink; as [`PoolService::resize`].
pub async fn resize(
    service: Rc<Service>,
    pool: Rc<PoolService>,
    request: mgmt::PoolResizeReq,
) -> Result<mgmt::PoolResizeResp> {
    if request.tier_bytes.len() > 2 {
        return Err(Der::INVAL.err("a pool has one or two tiers"));
    }
    let (map, old) = (pool.db.map(), pool.db.target_size(&request.known_bytes)?);
    let (most, all) = (most_targets(&map), future_targets(&map).count() as u32);
    let new = |tier: usize| match (request.total_bytes, request.tier_bytes.get(tier)) {
        (0, None | Some(0)) => old.times(1)[tier],
        (0, Some(bytes)) => bytes / u64::from(most),
        (total, _) => {
            (u128::from(total) * u128::from(old.times(1)[tier])
                / old.times(all).map(u128::from).iter().sum::<u128>().max(1)) as u64
        }
    };
    if new(0) < old.scm_bytes || new(1) < old.data_bytes {
        let [scm, data] = old.times(most).map(|bytes| bytes >> 20);
        return Err(Der::INVAL.err(format!(
            "a pool can't shrink: it has {scm} MiB of SCM and {data} MiB of NVMe on a rank; \
             `dmg pool drain` gives up whole ranks"
        )));
    }
    let size = TargetSize { scm_bytes: new(0), data_bytes: new(1), has_grown: true, ..old };
    let pending_ranks = pool.resize(&service.cluster, size).await?.into_iter().map(|rank| rank.0).collect();
    Ok(mgmt::PoolResizeResp {
        status: 0,
        tier_bytes: size.times(most).into(),
        tier_totals: size.times(all).into(),
        pending_ranks,
    })
}
