//! Creation of a pool: pool shards and replicas of the service on its ranks, then the pool's own records, proposed by the replica
//! that leads.

use super::pool_view::props_of;
use super::pools::{delete_shards, parse};
use crate::pool::service::PoolService;
use crate::pool::upgrade::{BALANCES_SINCE, UPGRADES_SINCE};
use crate::pool_db::extras::{Extra, TargetSize};
use crate::pool_db::props::Creation;
use crate::pool_db::reconfiguration::{replicas_wanted, spread};
use crate::service::creations::CreationGuard;
use crate::service::state::Service;
use crate::shards::pool_client::is_elsewhere;
use daos_common::acl::{Acl, Entry, Ownership};
use daos_common::label::check_label;
use daos_common::pool_map::{Balancing, DomainKind, PoolMap, RankPlace, Spared, Target};
use daos_common::props::{Prop, PropValue, Settable, po};
use daos_common::{Der, Rank, Result, props};
use daos_proto::drpc::Method;
use daos_proto::{Message, mgmt};
use daos_wire::Opcode;
use daos_wire::mgmt::{ForwardReply, ForwardRequest, TargetCreateRequest};
use futures_util::future::join_all;
use std::collections::BTreeMap;
use std::rc::Rc;
use std::time::Duration;

/// How long a rank of a new pool may be missing from the group map, and between looks at that.
const TIMEOUT: Duration = Duration::from_secs(5);
const LOOK: Duration = Duration::from_millis(20);

/// Carries out POOL_CREATE. Repeating it for a pool that was made gives the same answer.
///
/// # Errors
/// `INVAL`: UUID, ranks, sizes, fault domains, properties or ACL; `OOG`: a rank that isn't in the group; `NOSPACE`;
/// `CANCELED`: it is destroyed meanwhile; what a rank says. Nothing is left of the pool then.
pub async fn create(service: Rc<Service>, mut request: mgmt::PoolCreateReq) -> Result<mgmt::PoolCreateResp> {
    let pool = parse(&request.uuid)?;
    if service.node.rank() == Rank::NONE {
        return Err(Der::INPROGRESS.err("this engine has no rank yet"));
    }
    if let Ok(there) = service.pool(pool) {
        return Ok(answer(&service, &there, &request));
    }
    let creation = service.creations.begin(pool)?;
    let ranks = until_known(&service, || ranks(&service, &request)).await?;
    let (props, map, asked) = (properties(&request)?, map(&service, &request, &ranks)?, props_of(&request.properties)?);
    let asked = props::get(&asked, po::GLOBAL_VERSION).map(|_| props::number(&asked, po::GLOBAL_VERSION));
    let [scm_bytes, data_bytes] = target_size(&request, &map)?.times(1);
    let shares = TargetCreateRequest {
        pool,
        scm_bytes,
        data_bytes,
        data_threshold_bytes: props::data_threshold_bytes(&props),
        meta_in_part: is_in_part(&request),
        service_ranks: service_ranks(&service, &map, &props),
    };
    let made = async {
        let version = create_shards(&service, &map, &shares, asked).await?;
        // Another rank must come to the same records from it.
        request.ranks = ranks.iter().map(|rank| rank.0).collect();
        request.rank_targets = ranks.iter().map(|rank| map.targets_of(*rank).len() as u32).collect();
        request.properties.retain(|property| property.number != po::GLOBAL_VERSION);
        let value = Some(mgmt::pool_property::Value::Numval(version));
        request.properties.push(mgmt::PoolProperty { number: po::GLOBAL_VERSION, value });
        found_service(&service, &creation, &shares, &request).await
    };
    let outcome = made.await;
    match creation.check().and(outcome) {
        Ok(answer) => {
            tracing::info!("pool {pool} is made on {} ranks", ranks.len());
            Ok(answer)
        }
        Err(error) => {
            if let Err(left) = delete_shards(&service, pool, ranks).await {
                tracing::error!("pool {pool}: what was made of it cannot be removed: {left}");
            }
            Err(error.at(format!("creating pool {pool}")))
        }
    }
}

fn target_size(request: &mgmt::PoolCreateReq, map: &PoolMap) -> Result<TargetSize> {
    let size = TargetSize::of_rank(&request.tier_bytes, most_targets(map))?;
    Ok(TargetSize { mem_ratio: is_in_part(request).then_some(request.mem_ratio), ..size })
}

/// Creates the shards with the `global_version` that is asked for, or else the newest that is of use and that all ranks know; which
/// that is. Each version has an opcode that older ranks refuse, so they are asked for their releases only after a failure.
async fn create_shards(
    service: &Rc<Service>,
    map: &PoolMap,
    shares: &TargetCreateRequest,
    asked: Option<u64>,
) -> Result<u64> {
    let ranks = &map.ranks().collect::<Vec<_>>();
    let create = |opcode| create_on(service, map, ranks, opcode, shares);
    let wanted =
        asked.unwrap_or(if map.gains_by_balancing() { props::BALANCED_POOL_VERSION } else { props::POOL_VERSION });
    let versions = [
        (props::BALANCED_POOL_VERSION, Opcode::TargetCreateBalanced, BALANCES_SINCE),
        (props::POOL_VERSION, Opcode::TargetCreateUpgraded, UPGRADES_SINCE),
    ];
    for (version, opcode, since) in versions.into_iter().filter(|(version, ..)| *version <= wanted) {
        let Err(error) = create(opcode).await else { return Ok(version) };
        let older = service.cluster.require_version(ranks, since).await.err();
        match older.filter(|older| older.code() == Der::NOTSUPPORTED) {
            Some(_) if asked.is_none() => delete_shards(service, shares.pool, ranks.to_vec()).await?,
            older => return Err(older.unwrap_or(error)),
        }
    }
    create(Opcode::TargetCreate).await.map(|_| props::POOL_VERSION - 1)
}

/// Starts the first election, and has the winner write the pool's records. That is this rank, unless it stalls.
async fn found_service(
    service: &Rc<Service>,
    creation: &CreationGuard<'_>,
    shares: &TargetCreateRequest,
    request: &mgmt::PoolCreateReq,
) -> Result<mgmt::PoolCreateResp> {
    let replica = service.replica(shares.pool)?.db.replica.clone();
    replica.found(&shares.service_ranks).await?;
    let deadline = service.node.runtime.now() + service.node.timeout;
    loop {
        creation.check()?;
        let outcome = match replica.leader() {
            Some(rank) if rank == service.node.rank() => found_here(service, request).await,
            Some(rank) => found_at(service, rank, request).await.map_err(|error| error.at(format!("rank {rank}"))),
            None => Err(Der::NOTLEADER.err("none is elected")),
        };
        if let Some(failure) = replica.failure() {
            return Err(Der::IO.err(failure));
        }
        match outcome {
            Err(error) if is_elsewhere(&error) && service.node.runtime.now() > deadline => {
                let ranks = Vec::from_iter(shares.service_ranks.iter().map(|rank| rank.0));
                return Err(
                    Der::TIMEDOUT.err(format!("its service on ranks {ranks:?} has no leader: {}", error.message()))
                );
            }
            Err(error) if is_elsewhere(&error) => service.node.runtime.sleep(LOOK).await,
            outcome => return outcome,
        }
    }
}

/// Has another rank run [`found_here`].
async fn found_at(service: &Rc<Service>, rank: Rank, request: &mgmt::PoolCreateReq) -> Result<mgmt::PoolCreateResp> {
    let request = ForwardRequest { method: Method::PoolCreate as i32 as u32, body: request.encode_to_vec() };
    let reply: ForwardReply = match service.cluster.call_rank(rank, Opcode::MgmtForward, &request).await {
        Err(error) if error.code() == Der::PROTO => {
            return Err(Der::NOTSUPPORTED.err("it leads the new service, and is of an older release; try again"));
        }
        reply => reply?,
    };
    mgmt::PoolCreateResp::decode(reply.body.as_slice()).map_err(|error| Der::PROTO.err(error.to_string()))
}

/// Writes the records of a pool whose shards exist, unless it has them. The request names all ranks, and the pool's version.
///
/// # Errors
/// `NOTLEADER`: this rank doesn't lead its service; those of [`Service::replica`] and [`PoolService::found`].
pub(super) async fn found_here(service: &Rc<Service>, request: &mgmt::PoolCreateReq) -> Result<mgmt::PoolCreateResp> {
    let pool = parse(&request.uuid)?;
    let (replica, service_ranks) = (service.replica(pool)?, service.shards.service_ranks(pool)?);
    let ranks = Vec::from_iter(request.ranks.iter().copied().map(Rank));
    let (props, mut map) = (properties(request)?, map(service, request, &ranks)?);
    if props::number(&props, po::GLOBAL_VERSION) == props::BALANCED_POOL_VERSION {
        map.balancing = Balancing::On(map.version);
    }
    let (size, created) = (target_size(request, &map)?.change()?, service.node.clock.now());
    replica.found(&service.cluster, Creation { pool, map, props, service_ranks, created, size }).await?;
    replica.pool_map.push_map(&service.cluster);
    Ok(answer(service, &replica, request))
}

/// Ranks for the replicas of the service: this one, then those that share the fewest hosts with the others. As many as the
/// redundancy factor says, but an odd number: an even one survives no more losses.
fn service_ranks(service: &Service, map: &PoolMap, props: &[Prop]) -> Vec<Rank> {
    let others = map.ranks().filter(|rank| *rank != service.node.rank()).collect();
    let mut chosen = spread(map, vec![service.node.rank()], others, replicas_wanted(props));
    chosen.truncate((chosen.len() - 1) / 2 * 2 + 1);
    chosen
}

/// What `ask` says of ranks. Those that have just joined may be known to daos_server, and here only a moment later.
pub(super) async fn until_known<T>(service: &Rc<Service>, ask: impl Fn() -> Result<T>) -> Result<T> {
    let mut waited = Duration::ZERO;
    loop {
        match ask() {
            Err(error) if matches!(error.code(), Der::OOG | Der::UNREACH) && waited < TIMEOUT => {
                service.node.runtime.sleep(LOOK).await;
                waited += LOOK;
            }
            answer => return answer,
        }
    }
}

fn ranks(service: &Service, request: &mgmt::PoolCreateReq) -> Result<Vec<Rank>> {
    let known = service.cluster.group_ranks();
    let ranks: Vec<Rank> = match request.ranks.is_empty() {
        true if known.is_empty() => vec![service.node.rank()],
        true => known.clone(),
        false => request.ranks.iter().map(|&rank| Rank(rank)).collect(),
    };
    self::known(service, &ranks)?;
    if !ranks.contains(&service.node.rank()) {
        // The service's replica stands on a rank of the pool, and it is made here.
        return Err(Der::INVAL.err(format!("the pool is asked of rank {}, which it is not on", service.node.rank())));
    }
    Ok(ranks)
}

/// That ranks are in the group.
///
/// # Errors
/// `OOG`; `INVAL`: the number that stands for no rank.
pub(super) fn known(service: &Service, ranks: &[Rank]) -> Result<()> {
    if ranks.contains(&Rank::NONE) {
        return Err(Der::INVAL.err(format!("there is no rank {}", Rank::NONE)));
    }
    let known = service.cluster.group_ranks();
    match ranks.iter().find(|rank| **rank != service.node.rank() && !known.contains(rank)) {
        Some(rank) => Err(Der::OOG.err(format!("rank {rank} is not in the group map"))),
        None => Ok(()),
    }
}

/// Whether not all metadata is to be in memory.
fn is_in_part(request: &mgmt::PoolCreateReq) -> bool {
    request.mem_ratio > 0.0 && request.mem_ratio < 1.0
}

/// Has some ranks of a map create their shards. `of_one` has the sizes of one target.
///
/// # Errors
/// That of the first rank that fails, once all have answered.
pub(super) async fn create_on(
    service: &Rc<Service>,
    map: &PoolMap,
    ranks: &[Rank],
    opcode: Opcode,
    of_one: &TargetCreateRequest,
) -> Result<()> {
    let mut by_targets = BTreeMap::<u64, Vec<Rank>>::new();
    ranks.iter().for_each(|rank| by_targets.entry(map.targets_of(*rank).len() as u64).or_default().push(*rank));
    let create = async |(targets, ranks): (u64, Vec<Rank>)| {
        let [scm_bytes, data_bytes] = [of_one.scm_bytes, of_one.data_bytes].map(|bytes| bytes.saturating_mul(targets));
        let request = TargetCreateRequest { scm_bytes, data_bytes, ..of_one.clone() };
        service.cluster.broadcast_all::<_, ()>(&ranks, opcode, &request).await.map(drop)
    };
    join_all(by_targets.into_iter().map(create)).await.into_iter().collect()
}

/// The targets that have shards when the move under way has ended.
pub(super) fn future_targets(map: &PoolMap) -> impl Iterator<Item = &Target> {
    map.targets.iter().filter(|it| (if map.leaving { it.spared } else { it.spared_too }) == Spared::None)
}

/// The number of targets of the largest rank that stays. Sizes for each rank are meant for such a one.
pub(super) fn most_targets(map: &PoolMap) -> u32 {
    future_targets(map).map(|target| target.index + 1).max().unwrap_or(1)
}

fn map(service: &Service, request: &mgmt::PoolCreateReq, ranks: &[Rank]) -> Result<PoolMap> {
    // A server of an older release names no numbers.
    let own = service.node.uris().len().saturating_sub(1) as u32;
    let named: BTreeMap<&u32, &u32> = request.ranks.iter().zip(&request.rank_targets).collect();
    let targets = |rank: Rank| named.get(&rank.0).map_or(own, |targets| **targets);
    let map = match request.fault_domains.is_empty() {
        true => {
            let place = |&rank: &Rank| RankPlace { rank, targets: targets(rank), fault_domain: String::new() };
            PoolMap::from_ranks(1, &ranks.iter().map(place).collect::<Vec<_>>())?
        }
        false => PoolMap::from_unequal_ranks(1, &request.fault_domains, &targets)?,
    };
    let mut placed: Vec<Rank> = map.ranks().collect();
    let mut asked = ranks.to_vec();
    placed.sort();
    asked.sort();
    if placed != asked {
        return Err(Der::INVAL.err(format!("the fault domains name ranks {placed:?}, the request {asked:?}")));
    }
    Ok(map)
}

fn properties(request: &mgmt::PoolCreateReq) -> Result<Vec<Prop>> {
    let mut asked = props_of(&request.properties)?;
    for prop in &asked {
        let info = props::by_number(prop.number)?;
        match info.settable {
            Settable::Never => {
                return Err(Der::INVAL.err(format!("property {:?} is read-only; leave it out", info.key)));
            }
            Settable::ByApi => {
                return Err(Der::INVAL.err(format!("give {:?} in its own field, not as a property", info.key)));
            }
            _ => {}
        }
    }
    if let Some(PropValue::Text(label)) = props::get(&asked, po::LABEL) {
        check_label(label)?;
    }
    if let Some(losses) = request.num_svc_reps.checked_sub(1).map(|others| u64::from(others / 2)) {
        // The property is what counts later, when replicas are replaced.
        props::merge(&mut asked, &[Prop { number: po::SVC_REDUN_FAC, value: PropValue::Number(losses.min(4)) }]);
    }
    let principal = |name: &str| if name.is_empty() { "NOBODY@".to_owned() } else { name.to_owned() };
    let owner = Ownership { user: principal(&request.user), group: principal(&request.user_group) };
    let acl = match request.acl.is_empty() {
        true => Acl::default_pool(),
        false => Acl::new(request.acl.iter().map(|text| Entry::parse(text)).collect::<Result<_>>()?)?,
    };
    Creation::props(&asked, owner, &acl)
}

/// How many hosts may fail while most replicas of a service are left.
fn hosts_survived(map: &PoolMap, replicas: &[Rank]) -> u32 {
    let mut by_host = BTreeMap::<u32, usize>::new();
    for domain in map.domains.iter().filter(|it| it.kind == DomainKind::Rank && replicas.contains(&Rank(it.id))) {
        *by_host.entry(domain.parent).or_default() += 1;
    }
    let mut counts: Vec<usize> = by_host.into_values().collect();
    counts.sort_unstable_by(|a, b| b.cmp(a));
    let lost = counts.into_iter().scan(0, |lost, count| {
        *lost += count;
        Some(*lost)
    });
    lost.take_while(|lost| 2 * lost < replicas.len()).count() as u32
}

fn answer(service: &Service, pool: &PoolService, request: &mgmt::PoolCreateReq) -> mgmt::PoolCreateResp {
    let numbers = |ranks: Vec<Rank>| ranks.into_iter().map(|rank| rank.0).collect();
    let mut tier_bytes = request.tier_bytes.clone();
    tier_bytes.resize(2, 0);
    let map = pool.db.map();
    let total = |bytes: &u64| (u128::from(*bytes) * map.targets.len() as u128 / u128::from(most_targets(&map))) as u64;
    mgmt::PoolCreateResp {
        status: 0,
        tier_totals: tier_bytes.iter().map(total).collect(),
        svc_ldr: service.node.rank().0,
        svc_reps: numbers(pool.db.service_ranks()),
        tgt_ranks: numbers(pool.db.map().ranks().collect()),
        mem_file_bytes: match is_in_part(request) {
            true => (tier_bytes[0] as f64 * f64::from(request.mem_ratio)) as u64,
            false => tier_bytes[0],
        },
        tier_bytes,
        rd_fac: Some(props::number(&pool.db.props(), po::REDUN_FAC) as u32),
        svc_survives: Some(hosts_survived(&pool.db.map(), &pool.db.service_ranks())),
        md_on_ssd_active: service.node.has_md_on_ssd(),
    }
}
