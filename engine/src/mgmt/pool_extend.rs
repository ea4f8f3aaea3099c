//! Extension of a pool: pool shards of it are made on further ranks, which then come into its map and get their part of the data. A
//! rank whose storage was replaced gets a pool shard anew.

use super::pool_create::{known, tier_bytes, until_known};
use crate::pool::service::PoolService;
use crate::pool_map::reintegration::LastCopy;
use crate::service::state::Service;
use daos_common::{Rank, Result, props};
use daos_proto::mgmt;
use daos_wire::Opcode;
use daos_wire::mgmt::TargetCreateRequest;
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
    let targets = service.node.uris().len().saturating_sub(1) as u32;
    // What can't be is better known before anything is made.
    map.clone().extend(&request.fault_domains, targets)?;
    let shares = shares(&service, &pool, &request.tier_bytes)?;
    let at = |error: daos_common::Error| error.at(format!("adding ranks to pool {uuid}"));
    // What was made stays if something fails, for the next attempt: these ranks may be in the map by now, by another leader's word.
    service.cluster.broadcast_all::<_, ()>(&ranks, Opcode::TargetCreate, &shares).await.map_err(at)?;
    pool.pool_map.extend(&service.cluster, &request.fault_domains, targets).await.map_err(at)?;
    tracing::info!("pool {uuid} grows by ranks {ranks:?}");
    Ok(done)
}

/// The pool shard that further ranks are to make.
fn shares(service: &Service, pool: &PoolService, bytes: &[u64]) -> Result<TargetCreateRequest> {
    let [scm_bytes, data_bytes] = tier_bytes(bytes)?;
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
    if pool.db.map().ranks().any(|other| other == rank) {
        until_known(&service, || service.cluster.check_up(rank)).await?;
        service.adopt_on(rank, &pool.db, request.tier_bytes.get(1).copied().unwrap_or(0)).await;
    }
    let sizes = || {
        let mut sizes = shares(&service, &pool, &request.tier_bytes)?;
        // A voter that has lost its store must not come back with an empty one: the leader replaces it.
        sizes.service_ranks.retain(|other| *other != rank);
        Ok(sizes)
    };
    let last_copy = if request.keep_last_copy { LastCopy::Keep } else { LastCopy::GiveUp };
    pool.pool_map.reintegrate(&service.cluster, rank, &request.target_idx, last_copy, sizes).await?;
    Ok(mgmt::PoolReintResp::default())
}
