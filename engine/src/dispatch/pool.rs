//! Dispatch of pool and container operations to the pool service that leads here.

use super::reply::encode;
use crate::container::audit::Entry;
use crate::membership::cluster::Cluster;
use crate::pool::service::PoolService;
use crate::service::state::Service;
use daos_common::{Der, Result};
use daos_wire as wire;
use daos_wire::pool::PoolMapReply;
use daos_wire::{Opcode, decode};
use std::rc::Rc;
use uuid::Uuid;

/// Carries out a pool or container operation of context 0.
///
/// # Errors
/// `BAD_TARGET`: the operation belongs to another context; what the operation says.
pub async fn execute(service: &Rc<Service>, opcode: Opcode, body: &[u8]) -> Result<Vec<u8>> {
    match opcode {
        Opcode::PoolReplicate => {
            let request: wire::pool::ReplicateRequest = decode(body)?;
            return encode(service.replica(request.pool)?.db.replica.receive(&request.message).await);
        }
        // Most of them need no quorum.
        Opcode::PoolShardReport => {
            let request: wire::shards::ShardReportRequest = decode(body)?;
            return encode(find(service, request.pool).await?.pool_map.shard_report(&service.cluster, request).await);
        }
        // It ends the turn that the others wait for.
        Opcode::PoolStopService => {
            let request: wire::pool::PoolHandleRequest = decode(body)?;
            return encode(service.stop_pool_service(request.pool, request.handle).await);
        }
        _ => {}
    }
    let pool = wire::pool_of(body).ok_or_else(|| Der::PROTO.err("a request that names no pool"))?;
    let pool = find(service, pool).await?;
    let audit = pool.containers.audit_entry(opcode, body);
    let answer = pool.db.answer(execute_here(&pool, &service.cluster, opcode, body)).await?;
    audit.into_iter().for_each(Entry::log);
    pool.operations.add(opcode);
    Ok(answer)
}

/// As [`Service::pool`]. A rank that has lost its part of a pool must not say that the pool, or what is asked of it, doesn't exist.
async fn find(service: &Service, pool: Uuid) -> Result<Rc<PoolService>> {
    let missing = match service.pool(pool) {
        Err(error) if error.code() == Der::NONEXIST => error,
        found => return found,
    };
    let may_be_elsewhere = match service.node.pool_find(wire::mgmt::PoolFindRequest { pool: pool.to_string() }).await {
        Ok(found) => found.service_ranks != [service.node.rank()],
        Err(error) => !matches!(error.code(), Der::NONEXIST | Der::AGAIN),
    };
    Err(if may_be_elsewhere { Der::NOTREPLICA.err(missing.message()) } else { missing })
}

async fn execute_here(pool: &Rc<PoolService>, cluster: &Rc<Cluster>, opcode: Opcode, body: &[u8]) -> Result<Vec<u8>> {
    let PoolService { db, pool_map, containers, .. } = &**pool;
    let handle = || decode(body).map(|request: wire::pool::PoolHandleRequest| request.handle);
    let cont_handle = || decode(body).map(|request: wire::pool::ContHandleRequest| request.cont_handle);
    containers.expect_claims(cluster);
    match opcode {
        Opcode::PoolConnect => {
            let request = decode(body)?;
            encode(pool.connect(cluster, request, wire::version_of(body)).await)
        }
        Opcode::PoolDisconnect => encode(pool.disconnect(cluster, handle()?).await),
        Opcode::PoolQuery => encode(pool.query(cluster, decode(body)?).await),
        Opcode::PoolAttr => encode(db.pool_attr(decode(body)?)),
        Opcode::PoolListCont => encode(pool.list_containers(handle()?)),
        Opcode::PoolEvict => {
            let request: wire::pool::PoolEvictRequest = decode(body)?;
            encode(pool.evict(cluster, &request.handles, &request.machine).await)
        }
        Opcode::PoolHandleCheck => encode(containers.check_handle(cluster, &decode(body)?)),
        Opcode::PoolMapFetch => {
            let reply = |_| PoolMapReply { pool: db.pool, map: db.map(), health: Default::default() };
            encode(db.handle(handle()?).map(reply))
        }
        Opcode::PoolTargetMap => encode(pool_map.map_for(cluster, decode::<wire::pool::TargetMapRequest>(body)?.rank)),
        Opcode::PoolLease => encode(pool_map.grant_lease(cluster, &decode(body)?)),
        Opcode::PoolRebuildPlan => encode(pool_map.rebuild_plan(&decode(body)?)),
        Opcode::PoolTargetRebuilt => encode(pool_map.target_rebuilt(cluster, decode(body)?).await),
        Opcode::PoolTargetFull => encode(pool_map.target_full(cluster, decode(body)?).await),
        Opcode::PoolScrub => encode(decode(body).map(|_: wire::pool::ScrubRequest| pool_map.scrub_settings())),
        Opcode::PoolTargetDamaged => encode(pool_map.target_damaged(cluster, decode(body)?).await),
        Opcode::PoolFilterCont => encode(containers.filter_containers(decode(body)?)),
        Opcode::ContCreate => encode(containers.cont_create(cluster, decode(body)?)),
        Opcode::ContDestroy => encode(containers.cont_destroy(cluster, decode(body)?).await),
        Opcode::ContOpen => encode(containers.cont_open(cluster, decode(body)?).await),
        Opcode::ContClose => encode(containers.cont_close(cluster, cont_handle()?).await),
        Opcode::ContQuery => encode(containers.cont_query(&decode(body)?)),
        Opcode::ContSetProp => encode(containers.cont_set_prop(cluster, decode(body)?).await),
        Opcode::ContChangeAcl => encode(containers.cont_change_acl(cluster, decode(body)?).await),
        Opcode::ContAttr => encode(db.cont_attr(cluster, decode(body)?)),
        Opcode::ContAllocOids => encode(containers.alloc_oids(decode(body)?)),
        Opcode::ContSnapCreate => encode(containers.snap_create(cluster, decode(body)?).await),
        Opcode::ContSnapDestroy => encode(containers.snap_destroy(cluster, decode(body)?).await),
        Opcode::ContSnapList => encode(containers.snap_list(cont_handle()?)),
        Opcode::ContSnapOit => encode(containers.snap_oit(cluster, decode(body)?)),
        Opcode::ContSnapWait => encode(containers.snap_wait(cluster, decode(body)?).await),
        Opcode::ContHistoryFetch => {
            encode(containers.history(cluster, decode::<wire::history::ContHistoryRequest>(body)?.cont))
        }
        Opcode::PoolLost => encode(decode(body).map(|_: wire::pool::TargetMapRequest| pool_map.news_with_lost())),
        Opcode::ContLosses => encode(containers.losses(cont_handle()?)),
        Opcode::ContForgetLosses => encode(containers.forget_losses(cluster, cont_handle()?).await),
        Opcode::ContUsage => encode(containers.usage(cluster, cont_handle()?).await),
        Opcode::ContSpace => encode(containers.space(cluster, cont_handle()?).await),
        Opcode::ContQuotaClaim => encode(containers.claim_quota(cluster, decode(body)?).await),
        Opcode::ContClaimFiles => encode(containers.claim_files(cluster, &decode(body)?)),
        Opcode::ContClaimsQuery => encode(decode(body).map(|query| containers.query_claims(cluster, query))),
        Opcode::ContAggregate => encode(containers.aggregate(cluster, decode(body)?).await),
        Opcode::ContRollback => encode(containers.rollback(cluster, decode(body)?).await),
        other => Err(Der::BAD_TARGET.err(format!("{other:?} is served by targets, not by context 0"))),
    }
}
