//! Calls of daos_server about pools.

use super::answer::{done, run};
use super::{pool_create, pool_extend, pool_view};
use crate::mgmt::answer::Answer;
use crate::pool::service::PoolService;
use crate::pool::upgrade::Placement;
use crate::pool_db::extras::{Extra, Retired};
use crate::service::state::Service;
use crate::shards::pool_client::is_elsewhere;
use daos_common::acl::{Acl, Entry, Ownership, Principal};
use daos_common::label::parse_name;
use daos_common::{Der, Rank, Result};
use daos_datapath::runtime::lease::may_exclude;
use daos_proto::drpc::{Method, Reply, Status, Ticketed, decode_body};
use daos_proto::{Message, mgmt};
use daos_wire::Opcode;
use daos_wire::mgmt::{ForwardReply, ForwardRequest, TargetDestroyRequest};
use std::rc::Rc;
use std::time::Duration;
use uuid::Uuid;

/// How long a pool service may take to choose a leader, and between looks.
const ELECTION_LIMIT: Duration = Duration::from_secs(15);
const ELECTION_LOOK: Duration = Duration::from_millis(50);

/// A call about one pool: which, and where its service is said to be.
trait PoolCall: Message + Default {
    fn place(&self) -> (&str, &[u32]);
}

macro_rules! pool_calls {
    ($($name:ident: $id:ident),* $(,)?) => {
        $(impl PoolCall for mgmt::$name {
            fn place(&self) -> (&str, &[u32]) {
                (&self.$id, &self.svc_ranks)
            }
        })*
    };
}

pool_calls!(
    PoolDestroyReq: id,
    PoolDrainReq: id,
    PoolEvictReq: id,
    PoolExcludeReq: id,
    PoolExtendReq: id,
    PoolRebuildStartReq: id,
    PoolRebuildStopReq: id,
    PoolReintReq: id,
    PoolQueryReq: id,
    PoolQueryTargetReq: id,
    PoolSetPropReq: id,
    PoolGetPropReq: id,
    ListContReq: id,
    GetAclReq: id,
    ModifyAclReq: id,
    DeleteAclReq: id,
    ContSetOwnerReq: pool_id,
    PoolSelfHealEvalReq: id,
    PoolUpgradeReq: id,
    PoolOkToStopReq: id,
    PoolResizeReq: id,
    PoolRetireReq: id,
);

/// Carries out a call about a pool, here or where its service is; `None` if it isn't such a call.
pub async fn call(service: &Rc<Service>, method: Method, body: &[u8]) -> Option<Reply> {
    Some(match method {
        Method::PoolCreate => {
            run(method, body, |request: mgmt::PoolCreateReq| pool_create::create(service.clone(), request)).await
        }
        Method::PoolDestroy => route::<mgmt::PoolDestroyReq, mgmt::PoolDestroyResp>(service, method, body).await,
        Method::PoolDrain => route::<mgmt::PoolDrainReq, mgmt::PoolDrainResp>(service, method, body).await,
        Method::PoolEvict => route::<mgmt::PoolEvictReq, mgmt::PoolEvictResp>(service, method, body).await,
        Method::PoolExclude => route::<mgmt::PoolExcludeReq, mgmt::PoolExcludeResp>(service, method, body).await,
        Method::PoolExtend => route::<mgmt::PoolExtendReq, mgmt::PoolExtendResp>(service, method, body).await,
        Method::PoolRebuildStart => route::<mgmt::PoolRebuildStartReq, mgmt::DaosResp>(service, method, body).await,
        Method::PoolRebuildStop => route::<mgmt::PoolRebuildStopReq, mgmt::DaosResp>(service, method, body).await,
        Method::PoolSelfHealEval => route::<mgmt::PoolSelfHealEvalReq, mgmt::DaosResp>(service, method, body).await,
        Method::PoolUpgrade => route::<mgmt::PoolUpgradeReq, mgmt::DaosResp>(service, method, body).await,
        Method::PoolOkToStop => route::<mgmt::PoolOkToStopReq, mgmt::OkToStopResp>(service, method, body).await,
        Method::PoolResize => route::<mgmt::PoolResizeReq, mgmt::PoolResizeResp>(service, method, body).await,
        Method::PoolRetire => route::<mgmt::PoolRetireReq, mgmt::DaosResp>(service, method, body).await,
        Method::PoolReint => route::<mgmt::PoolReintReq, mgmt::PoolReintResp>(service, method, body).await,
        Method::PoolQuery => route::<mgmt::PoolQueryReq, mgmt::PoolQueryResp>(service, method, body).await,
        Method::PoolQueryTargets => {
            route::<mgmt::PoolQueryTargetReq, mgmt::PoolQueryTargetResp>(service, method, body).await
        }
        Method::PoolSetProp => route::<mgmt::PoolSetPropReq, mgmt::PoolSetPropResp>(service, method, body).await,
        Method::PoolGetProp => route::<mgmt::PoolGetPropReq, mgmt::PoolGetPropResp>(service, method, body).await,
        Method::ListContainers => route::<mgmt::ListContReq, mgmt::ListContResp>(service, method, body).await,
        Method::PoolGetAcl => route::<mgmt::GetAclReq, mgmt::AclResp>(service, method, body).await,
        Method::PoolOverwriteAcl | Method::PoolUpdateAcl => {
            route::<mgmt::ModifyAclReq, mgmt::AclResp>(service, method, body).await
        }
        Method::PoolDeleteAcl => route::<mgmt::DeleteAclReq, mgmt::AclResp>(service, method, body).await,
        Method::ContSetOwner => route::<mgmt::ContSetOwnerReq, mgmt::DaosResp>(service, method, body).await,
        _ => return None,
    })
}

async fn route<Q: PoolCall, A: Answer>(service: &Rc<Service>, method: Method, body: &[u8]) -> Reply {
    let request: Q = decode_body(body)?;
    let (id, ranks) = request.place();
    match try_route(service, method, body, id, ranks).await {
        Ok(reply) => reply,
        Err(error) => done::<A>(method, Err(error.at(format!("pool {id}")))),
    }
}

/// Asks until a replica leads.
async fn try_route(service: &Rc<Service>, method: Method, body: &[u8], id: &str, ranks: &[u32]) -> Result<Reply> {
    // Counts from the first refusal: a leader may step down after long work.
    let mut leaderless_since = None;
    let mut may_wait = || {
        let now = service.node.runtime.now();
        now - *leaderless_since.get_or_insert(now) < ELECTION_LIMIT
    };
    let mut ranks = ranks.to_vec();
    loop {
        match try_once(service, method, body, id, &ranks).await {
            Err(error) if error.code() == Der::NOTLEADER && may_wait() => {
                // A new replica may lead, and only the pool's own ranks hear of those.
                if service.shards.service_ranks(parse(id)?).unwrap_or_default().is_empty() {
                    let mut up = service.cluster.group_ranks();
                    up.retain(|rank| !ranks.contains(&rank.0) && service.cluster.check_up(*rank).is_ok());
                    ranks.extend(up.into_iter().map(|rank| rank.0));
                }
                service.node.runtime.sleep(ELECTION_LOOK).await;
            }
            outcome => return outcome,
        }
    }
}

async fn try_once(service: &Rc<Service>, method: Method, body: &[u8], id: &str, ranks: &[u32]) -> Result<Reply> {
    let pool = parse(id)?;
    let here = match service.pool(pool) {
        Err(error) if matches!(error.code(), Der::NONEXIST | Der::NOTREPLICA | Der::NOTLEADER) => error,
        _ => return call_here(service, method, body).await,
    };
    let others = ranks.iter().map(|&rank| Rank(rank)).chain(service.shards.service_ranks(pool).unwrap_or_default());
    let mut last = here;
    for rank in others.filter(|&rank| rank != service.node.rank()) {
        let request = ForwardRequest { method: method as i32 as u32, body: body.to_vec() };
        match service.cluster.call_rank::<_, ForwardReply>(rank, Opcode::MgmtForward, &request).await {
            Ok(reply) => return Ok(Ok(reply.body)),
            // That another one has no leader yet says more than that one can't be reached.
            Err(error) if is_elsewhere(&error) || error.code() == Der::NONEXIST => {
                if last.code() != Der::NOTLEADER {
                    last = error;
                }
            }
            // The rank is still starting and hasn't run the command, whose own errors come in the reply. It may become the leader.
            Err(error) if error.code() == Der::INPROGRESS => last = Der::NOTLEADER.err(error.message()),
            // Released engines have no error code for that.
            Err(error) if error.code() == Der::INVAL && error.message().contains("no method has the number") => {
                return Err(Der::NOTSUPPORTED.err(format!("rank {rank} is of an older release; upgrade it")));
            }
            Err(error) => return Err(error),
        }
    }
    // A pool whose service is nowhere can still be cleared away; by force one whose replicas can't agree any more, as when
    // others were deleted already, or are down.
    let is_forced = || mgmt::PoolDestroyReq::decode(body).is_ok_and(|request| request.force);
    if method == Method::PoolDestroy && (last.code() == Der::NONEXIST || is_elsewhere(&last) && is_forced()) {
        await_group_map(service, &Vec::from_iter(ranks.iter().copied().map(Rank))).await;
        destroy_everywhere(service, pool, named(service.cluster.group_ranks(), ranks)).await?;
        return Ok(done(method, Ok(mgmt::PoolDestroyResp::default())));
    }
    Err(last)
}

pub(super) fn parse(uuid: &str) -> Result<Uuid> {
    Uuid::parse_str(uuid).map_err(|_| Der::INVAL.err(format!("{uuid:?} is not a UUID")))
}

/// Whether a call has the same outcome if an earlier leader has done a part of it. Changes whose order matters aren't among these:
/// daos_server repeats them, since it knows whether their caller still waits.
fn may_repeat(method: Method) -> bool {
    matches!(
        method,
        Method::PoolEvict
            | Method::PoolExtend
            | Method::PoolSelfHealEval
            | Method::PoolUpgrade
            | Method::PoolOkToStop
            | Method::PoolResize
            | Method::PoolRetire
            | Method::PoolQuery
            | Method::PoolQueryTargets
            | Method::PoolGetProp
            | Method::PoolGetAcl
            | Method::ListContainers
    )
}

/// Carries out a call about a pool whose service is on this rank.
///
/// # Errors
/// `NONEXIST`, `NOTREPLICA`: it isn't; `PROTO`: malformed; `INVAL`: not such a call.
pub async fn call_here(service: &Rc<Service>, method: Method, body: &[u8]) -> Result<Reply> {
    macro_rules! here {
        ($request:ty, $job:expr) => {{
            let Ticketed { message: request, ticket } = match decode_body::<Ticketed<$request>>(body) {
                Ok(request) => request,
                Err(status) => return Ok(Err(status)),
            };
            let pool = service.pool(parse(request.place().0)?)?;
            if let Some(Err(next)) = ticket.map(|ticket| pool.tickets.take(ticket)) {
                return Ok(Ok(Ticketed { message: (), ticket: Some(next) }.encode_to_vec()));
            }
            match pool.db.answer($job(service.clone(), pool.clone(), request)).await {
                // The next leader is asked to finish it.
                Err(error) if error.code() == Der::NOTLEADER && may_repeat(method) => return Err(error),
                outcome => done(method, outcome),
            }
        }};
    }
    Ok(match method {
        Method::PoolDestroy => {
            let request: mgmt::PoolDestroyReq = match decode_body(body) {
                Ok(request) => request,
                Err(status) => return Ok(Err(status)),
            };
            let pool = service.pool(parse(&request.id)?)?;
            // Nothing is left that could confirm the answer.
            done(method, destroy(service.clone(), pool, request).await)
        }
        Method::PoolCreate => match decode_body(body) {
            Ok(request) => Ok(pool_create::found_here(service, &request).await?.encode_to_vec()),
            Err(status) => Err(status),
        },
        Method::PoolDrain => here!(mgmt::PoolDrainReq, drain),
        Method::PoolEvict => here!(mgmt::PoolEvictReq, evict),
        Method::PoolExclude => here!(mgmt::PoolExcludeReq, exclude),
        Method::PoolExtend => here!(mgmt::PoolExtendReq, pool_extend::extend),
        Method::PoolRebuildStart => here!(mgmt::PoolRebuildStartReq, start_rebuild),
        Method::PoolRebuildStop => here!(mgmt::PoolRebuildStopReq, stop_rebuild),
        Method::PoolReint => here!(mgmt::PoolReintReq, pool_extend::reintegrate),
        Method::PoolSelfHealEval => here!(mgmt::PoolSelfHealEvalReq, evaluate_self_heal),
        Method::PoolUpgrade => here!(mgmt::PoolUpgradeReq, upgrade),
        Method::PoolOkToStop => here!(mgmt::PoolOkToStopReq, ok_to_stop),
        Method::PoolResize => here!(mgmt::PoolResizeReq, pool_extend::resize),
        Method::PoolRetire => here!(mgmt::PoolRetireReq, retire),
        Method::PoolQuery => here!(mgmt::PoolQueryReq, pool_view::query),
        Method::PoolQueryTargets => here!(mgmt::PoolQueryTargetReq, pool_view::query_targets),
        Method::PoolSetProp => here!(mgmt::PoolSetPropReq, pool_view::set_prop),
        Method::PoolGetProp => here!(mgmt::PoolGetPropReq, pool_view::get_prop),
        Method::ListContainers => here!(mgmt::ListContReq, list_containers),
        Method::PoolGetAcl => here!(mgmt::GetAclReq, get_acl),
        Method::PoolOverwriteAcl => here!(mgmt::ModifyAclReq, overwrite_acl),
        Method::PoolUpdateAcl => here!(mgmt::ModifyAclReq, update_acl),
        Method::PoolDeleteAcl => here!(mgmt::DeleteAclReq, delete_acl),
        Method::ContSetOwner => here!(mgmt::ContSetOwnerReq, cont_set_owner),
        _ => Err(Status::UnknownMethod),
    })
}

async fn destroy(
    service: Rc<Service>,
    pool: Rc<PoolService>,
    request: mgmt::PoolDestroyReq,
) -> Result<mgmt::PoolDestroyResp> {
    let open = pool.db.open_handles();
    if open > 0 && !request.force {
        return Err(Der::BUSY
            .err(format!("pool {} has {open} open handles; evict them or destroy it by force", pool.db.pool())));
    }
    match pool.db.answer(pool.evict(&service.cluster, &[], "")).await {
        Err(error) if error.code() != Der::NOTLEADER || !request.force => return Err(error),
        _ => {}
    }
    let (uuid, ranks) = (pool.db.pool(), named(pool.db.map().ranks().collect(), &request.svc_ranks));
    drop(pool);
    await_group_map(&service, &ranks).await;
    destroy_everywhere(&service, uuid, ranks).await?;
    Ok(mgmt::PoolDestroyResp::default())
}

/// Gives ranks that have just joined the time to appear in this engine's group map. One that doesn't counts as away.
async fn await_group_map(service: &Rc<Service>, ranks: &[Rank]) {
    if let Err(error) = pool_create::until_known(service, || pool_create::known(service, ranks)).await {
        tracing::info!("destroying a pool: {error}");
    }
}

/// Those of some ranks that a request to destroy a pool names, if it names any. daos_server names all that are up, and remembers the
/// others.
fn named(mut ranks: Vec<Rank>, up: &[u32]) -> Vec<Rank> {
    ranks.retain(|rank| up.is_empty() || up.contains(&rank.0));
    ranks
}

/// Ends a pool, also one that is still being created.
async fn destroy_everywhere(service: &Rc<Service>, pool: Uuid, ranks: Vec<Rank>) -> Result<()> {
    service.cancel_creation(pool).await?;
    delete_shards(service, pool, ranks).await
}

/// Deletes a pool's pool shards: this rank's, which may hold its service, last.
pub(super) async fn delete_shards(service: &Rc<Service>, pool: Uuid, ranks: Vec<Rank>) -> Result<()> {
    let request = TargetDestroyRequest { pool };
    let others: Vec<Rank> = ranks.into_iter().filter(|&rank| rank != service.node.rank()).collect();
    service.cluster.broadcast_all::<_, ()>(&others, Opcode::TargetDestroy, &request).await?;
    service.target_destroy(request).await
}

async fn evict(
    service: Rc<Service>,
    pool: Rc<PoolService>,
    request: mgmt::PoolEvictReq,
) -> Result<mgmt::PoolEvictResp> {
    let open = pool.db.open_handles();
    if request.destroy && !request.force_destroy && open > 0 {
        return Err(Der::BUSY.err(format!("pool {} has {open} open handles", pool.db.pool())));
    }
    let handles = request.handles.iter().map(|handle| parse(handle)).collect::<Result<Vec<_>>>()?;
    let reply = pool.evict(&service.cluster, &handles, &request.machine).await?;
    Ok(mgmt::PoolEvictResp { status: 0, count: i32::try_from(reply.evicted).unwrap_or(i32::MAX) })
}

async fn exclude(
    service: Rc<Service>,
    pool: Rc<PoolService>,
    request: mgmt::PoolExcludeReq,
) -> Result<mgmt::PoolExcludeResp> {
    pool.tickets.note_removal(Rank(request.rank));
    pool.pool_map.exclude(&service.cluster, Rank(request.rank), &request.target_idx, request.force).await?;
    Ok(mgmt::PoolExcludeResp::default())
}

async fn drain(
    service: Rc<Service>,
    pool: Rc<PoolService>,
    request: mgmt::PoolDrainReq,
) -> Result<mgmt::PoolDrainResp> {
    pool.tickets.note_removal(Rank(request.rank));
    pool.pool_map.drain(&service.cluster, Rank(request.rank), &request.target_idx).await?;
    Ok(mgmt::PoolDrainResp::default())
}

async fn upgrade(service: Rc<Service>, pool: Rc<PoolService>, request: mgmt::PoolUpgradeReq) -> Result<mgmt::DaosResp> {
    let placement = match (request.balance, request.force) {
        (false, _) => Placement::Kept,
        (true, false) => Placement::Balanced,
        (true, true) => Placement::Forced,
    };
    pool.upgrade(&service.cluster, placement).await?;
    Ok(mgmt::DaosResp::default())
}

async fn retire(_: Rc<Service>, pool: Rc<PoolService>, request: mgmt::PoolRetireReq) -> Result<mgmt::DaosResp> {
    pool.db.change(vec![Retired(request.ranks.into_iter().map(Rank).collect()).change()?])?;
    Ok(mgmt::DaosResp::default())
}

async fn ok_to_stop(
    service: Rc<Service>,
    pool: Rc<PoolService>,
    request: mgmt::PoolOkToStopReq,
) -> Result<mgmt::OkToStopResp> {
    let going = Vec::from_iter(request.ranks.iter().copied().map(Rank));
    let is_down = |rank: Rank| request.down_ranks.contains(&rank.0) || service.cluster.check_up(rank).is_err();
    let mut obstacles = pool.pool_map.obstacles_to_stop(&going, is_down, service.node.self_heal().await)?;
    obstacles.extend(pool.pool_map.obstacle_to_removal(&going).filter(|_| request.remove));
    let map = pool.db.map();
    let has_shards = |rank: &u32| map.targets_of(Rank(*rank)).iter().any(|it| it.state.takes_part());
    let group = service.cluster.group_ranks();
    let silent = group.iter().filter(|rank| going.contains(rank) || is_down(**rank)).count();
    if request.ranks.iter().any(has_shards) && !may_exclude(group.len().saturating_sub(1), silent) {
        obstacles.push("too few engines would be left to exclude them, so writes would wait; stop fewer".into());
    }
    Ok(mgmt::OkToStopResp { status: 0, obstacles, ranks: request.ranks.into_iter().filter(has_shards).collect() })
}

async fn evaluate_self_heal(
    service: Rc<Service>,
    pool: Rc<PoolService>,
    request: mgmt::PoolSelfHealEvalReq,
) -> Result<mgmt::DaosResp> {
    pool.pool_map.evaluate_self_heal(&service.cluster, &request.sys_prop_val);
    Ok(mgmt::DaosResp::default())
}

async fn start_rebuild(
    service: Rc<Service>,
    pool: Rc<PoolService>,
    _: mgmt::PoolRebuildStartReq,
) -> Result<mgmt::DaosResp> {
    pool.pool_map.start_rebuild(&service.cluster).await?;
    Ok(mgmt::DaosResp::default())
}

async fn stop_rebuild(
    service: Rc<Service>,
    pool: Rc<PoolService>,
    _: mgmt::PoolRebuildStopReq,
) -> Result<mgmt::DaosResp> {
    pool.pool_map.stop_rebuild(&service.cluster).await?;
    Ok(mgmt::DaosResp::default())
}

async fn list_containers(_: Rc<Service>, pool: Rc<PoolService>, _: mgmt::ListContReq) -> Result<mgmt::ListContResp> {
    let cont = |entry: daos_wire::pool::ContEntry| mgmt::list_cont_resp::Cont { uuid: entry.uuid.to_string() };
    Ok(mgmt::ListContResp { status: 0, containers: pool.containers().into_iter().map(cont).collect() })
}

fn acl_resp((owner, acl): (Ownership, Acl)) -> Result<mgmt::AclResp> {
    let list = mgmt::AccessControlList { entries: acl.to_texts()?, owner_user: owner.user, owner_group: owner.group };
    Ok(mgmt::AclResp { status: 0, acl: Some(list) })
}

fn entries(texts: &[String]) -> Result<Vec<Entry>> {
    texts.iter().map(|text| Entry::parse(text)).collect()
}

async fn get_acl(_: Rc<Service>, pool: Rc<PoolService>, _: mgmt::GetAclReq) -> Result<mgmt::AclResp> {
    acl_resp(pool.acl()?)
}

async fn overwrite_acl(_: Rc<Service>, pool: Rc<PoolService>, request: mgmt::ModifyAclReq) -> Result<mgmt::AclResp> {
    let fresh = Acl::new(entries(&request.entries)?)?;
    acl_resp(pool.change_acl(|acl| {
        *acl = fresh;
        Ok(())
    })?)
}

async fn update_acl(_: Rc<Service>, pool: Rc<PoolService>, request: mgmt::ModifyAclReq) -> Result<mgmt::AclResp> {
    let changes = entries(&request.entries)?;
    acl_resp(pool.change_acl(|acl| changes.into_iter().try_for_each(|entry| acl.set(entry)))?)
}

async fn delete_acl(_: Rc<Service>, pool: Rc<PoolService>, request: mgmt::DeleteAclReq) -> Result<mgmt::AclResp> {
    let principal = Principal::parse(&request.principal)?;
    acl_resp(pool.change_acl(|acl| acl.remove(&principal))?)
}

async fn cont_set_owner(
    service: Rc<Service>,
    pool: Rc<PoolService>,
    request: mgmt::ContSetOwnerReq,
) -> Result<mgmt::DaosResp> {
    let name = parse_name(&request.cont_id)?;
    pool.containers.cont_set_owner(&service.cluster, &name, &request.owner_user, &request.owner_group)?;
    Ok(mgmt::DaosResp::default())
}
