//! The steps of a site's life, each as its runbook has it.

use super::load::Load;
use super::site::{Pool, RACKS, Site, decode};
use crate::device::Device;
use crate::enclosure::CONFIG;
use daos_common::props::{BALANCED_POOL_VERSION, POOL_VERSION, po};
use daos_common::{Der, Result};
use daos_engine::mgmt::calls;
use daos_proto::drpc::Method;
use daos_proto::mgmt::pool_property::Value;
use daos_proto::mgmt::{self, DaosResp};
use daos_proto::{Message, ctl};
use daos_server::system::domains;
use daos_server::system::member::{Member, MemberState};
use daos_server::system::state::{Change, PoolService, PoolState};
use futures_util::future::join;
use rand::rngs::StdRng;
use rand::{RngExt, SeedableRng};
use std::time::Duration;
use uuid::Uuid;

const MIB: u64 = 1 << 20;

#[derive(Clone, Copy, Debug)]
pub(super) enum Step {
    Add {
        rack: u32,
    },
    /// For maintenance: it comes back.
    Drain(u32),
    Retire(u32),
    /// It is gone for good, without a drain.
    Lose(u32),
    Replace(u32),
    Renumber(u32),
    AddDisk(u32),
    Resize {
        pool: usize,
    },
    Upgrade {
        pool: usize,
    },
    NewPool,
    NewContainer {
        pool: usize,
    },
}

/// A step that leaves each rack two or three hosts.
pub(super) fn choose(site: &mut Site) -> Step {
    loop {
        let (rank, rack, pool) =
            (site.any_host(), site.random.random_range(0..RACKS), site.random.random_range(0..site.pools.len()));
        let is_spare = site.rack(site.hosts[&rank]).len() > 2;
        let has_free_slot = site
            .world
            .enclosure(rank)
            .is_some_and(|it| Some(it.devices().len() as u32) < site.world.profile(rank).targets);
        return match site.random.random_range(0..15) {
            0..3 if site.rack(rack).len() < 3 && site.next_rank() < site.world.engines() => Step::Add { rack },
            3 => Step::Drain(rank),
            4 | 5 if is_spare => Step::Retire(rank),
            6 if is_spare => Step::Lose(rank),
            7 => Step::Replace(rank),
            8 => Step::Renumber(rank),
            9 if has_free_slot => Step::AddDisk(rank),
            10 if site.pools[pool].tier_bytes.iter().sum::<u64>() < 44 * MIB => Step::Resize { pool },
            11 | 12 if !site.pools[pool].is_balanced => Step::Upgrade { pool },
            13 if site.pools.len() < 2 => Step::NewPool,
            14 => Step::NewContainer { pool },
            _ => continue,
        };
    }
}

pub(super) async fn take(site: &mut Site<'_>, load: &Load<'_>, step: Step) -> Result<()> {
    match step {
        Step::Add { rack } => add(site, rack).await?,
        Step::Drain(rank) => {
            drain(site, rank).await?;
            reintegrate(site, rank).await?;
        }
        Step::Retire(rank) => {
            drain(site, rank).await?;
            await_ok_to_stop(site, rank, true).await?;
            retire(site, rank).await?;
        }
        Step::Lose(rank) => retire(site, rank).await?,
        Step::Replace(rank) => replace(site, rank).await?,
        Step::Renumber(rank) => {
            await_ok_to_stop(site, rank, false).await?;
            site.world.profile(rank).subnet.push('n');
            site.world.kill(rank);
        }
        Step::AddDisk(rank) => add_disk(site, rank).await?,
        Step::Resize { pool } => resize(site, pool).await?,
        Step::Upgrade { pool } => upgrade(site, pool).await?,
        Step::NewPool => new_pool(site, load).await?,
        Step::NewContainer { pool } => load.add_container(&site.pools[pool].label).await?,
    }
    load.add_file().await
}

pub(super) async fn new_pool(site: &mut Site<'_>, load: &Load<'_>) -> Result<()> {
    let (uuid, label, ranks) = (Uuid::new_v4(), format!("pool{}", site.pools.len()), site.ranks());
    let data_bytes = if site.world.enclosure(0).is_some() && site.random.random_ratio(3, 4) { 12 * MIB } else { 0 };
    let pool = Pool {
        label: label.clone(),
        id: uuid.to_string(),
        is_balanced: site.random.random_ratio(2, 3),
        tier_bytes: [16 * MIB, data_bytes],
    };
    let mut properties = vec![(po::LABEL, Value::Strval(label.clone())), (po::REDUN_FAC, Value::Numval(1))];
    properties.extend((!pool.is_balanced).then_some((po::GLOBAL_VERSION, Value::Numval(POOL_VERSION))));
    let request = mgmt::PoolCreateReq {
        uuid: pool.id.clone(),
        user: "user@".into(),
        properties: properties
            .into_iter()
            .map(|(number, value)| mgmt::PoolProperty { number, value: Some(value) })
            .collect(),
        fault_domains: domains::compress(&site.world.state(), &ranks)?,
        rank_targets: site.world.state().targets_of(&ranks),
        ranks: ranks.clone(),
        tier_bytes: site.rank_bytes(&pool),
        ..Default::default()
    };
    let mgmt::PoolCreateResp { svc_reps: replicas, tier_bytes, .. } = site.call(Method::PoolCreate, &request).await?;
    site.commit(Change::AddPool(PoolService {
        uuid,
        label,
        state: PoolState::Ready,
        replicas,
        replicas_since: 0,
        ranks,
        tier_bytes,
    }))
    .await?;
    load.add_container(&pool.label).await?;
    site.pools.push(pool);
    Ok(())
}

async fn add(site: &mut Site<'_>, rack: u32) -> Result<()> {
    let ranks = vec![site.buy(rack).await?];
    let fault_domains = domains::compress(&site.world.state(), &site.ranks())?;
    let request = mgmt::PoolExtendReq { ranks, fault_domains, svc_ranks: site.ranks(), ..Default::default() };
    for pool in &site.pools {
        site.call::<DaosResp>(Method::PoolExtend, &mgmt::PoolExtendReq { id: pool.id.clone(), ..request.clone() })
            .await?;
    }
    Ok(())
}

async fn drain(site: &Site<'_>, rank: u32) -> Result<()> {
    for pool in &site.pools {
        let request = mgmt::PoolDrainReq { id: pool.id.clone(), rank, svc_ranks: site.ranks(), ..Default::default() };
        site.call::<DaosResp>(Method::PoolDrain, &request).await?;
    }
    site.await_rebuild(&[rank]).await
}

async fn reintegrate(site: &Site<'_>, rank: u32) -> Result<()> {
    for pool in &site.pools {
        let request = mgmt::PoolReintReq { id: pool.id.clone(), rank, svc_ranks: site.ranks(), ..Default::default() };
        repeat(site, Method::PoolReint, &request).await?;
    }
    Ok(())
}

/// Gives an order until it is accepted.
async fn repeat(site: &Site<'_>, method: Method, request: &impl Message) -> Result<()> {
    site.await_no(async || site.call::<DaosResp>(method, request).await.err().map(|error| format!("{method}: {error}")))
        .await
}

async fn await_ok_to_stop(site: &Site<'_>, rank: u32, remove: bool) -> Result<()> {
    for pool in &site.pools {
        let request = mgmt::PoolOkToStopReq {
            id: pool.id.clone(),
            ranks: vec![rank],
            remove,
            svc_ranks: site.ranks(),
            ..Default::default()
        };
        let first = |answer: mgmt::OkToStopResp| answer.obstacles.into_iter().next();
        site.await_no(async || {
            site.call(Method::PoolOkToStop, &request).await.map_or_else(|error| Some(error.to_string()), first)
        })
        .await?;
    }
    Ok(())
}

async fn retire(site: &mut Site<'_>, rank: u32) -> Result<()> {
    site.switch_off(rank)?;
    site.hosts.remove(&rank);
    site.retired.push(rank);
    let member = Member { state: MemberState::AdminExcluded, ..site.world.state().members[&rank].clone() };
    site.commit(Change::UpdateMember(member)).await?;
    site.world.send_group_map().await;
    for pool in &site.pools {
        let request = mgmt::PoolRetireReq {
            id: pool.id.clone(),
            ranks: site.retired.clone(),
            svc_ranks: site.ranks(),
            ..Default::default()
        };
        repeat(site, Method::PoolRetire, &request).await?;
    }
    Ok(())
}

async fn replace(site: &mut Site<'_>, rank: u32) -> Result<()> {
    site.switch_off(rank)?;
    site.await_rebuild(&[rank]).await?;
    for entry in site.world.storage(rank).read_dir()?.flatten().filter(|entry| entry.file_name() != CONFIG) {
        std::fs::remove_dir_all(entry.path()).or_else(|_| std::fs::remove_file(entry.path()))?;
    }
    if let Some(enclosure) = site.world.enclosure(rank) {
        (0..enclosure.devices().len())
            .for_each(|slot| enclosure.plug(slot, Device::new(StdRng::from_rng(&mut site.random))));
    }
    site.world.start(rank).await?;
    site.world.keep_down(rank, false);
    reintegrate(site, rank).await
}

/// In half of the runs, a host loses its power for a moment while `work` is under way.
async fn with_crash(site: &Site<'_>, rank: u32, within_ms: u64, work: impl Future<Output = Result<()>>) -> Result<()> {
    let mut random = StdRng::seed_from_u64(Uuid::new_v4().as_u64_pair().1);
    let crash = async {
        site.world.sleep(Duration::from_millis(random.random_range(0..within_ms))).await;
        if random.random() { site.world.cut_power(rank, &mut random) } else { Ok(()) }
    };
    let (crashed, done) = join(crash, work).await;
    crashed.and(done)
}

async fn resize(site: &mut Site<'_>, index: usize) -> Result<()> {
    let tier = if site.world.enclosure(0).is_some() { site.random.random_range(0..2) } else { 0 };
    site.pools[index].tier_bytes[tier] += if site.pools[index].tier_bytes[tier] == 0 { 12 * MIB } else { 3 * MIB };
    let (victim, pool) = (site.any_host(), &site.pools[index]);
    let request = mgmt::PoolResizeReq {
        id: pool.id.clone(),
        tier_bytes: site.rank_bytes(pool),
        svc_ranks: site.ranks(),
        ..Default::default()
    };
    with_crash(site, victim, 60, repeat(site, Method::PoolResize, &request)).await?;
    let wanted = daos_vos::TierBytes { arena: pool.tier_bytes[0], blob: pool.tier_bytes[1] };
    let is_small =
        |rank: &u32| site.world.store(&pool.label, *rank).is_none_or(|store| store.grown_sizes(wanted) != Ok(None));
    site.await_no(async || site.ranks().into_iter().find(is_small).map(|rank| format!("rank {rank} has not grown")))
        .await
}

async fn upgrade(site: &mut Site<'_>, index: usize) -> Result<()> {
    site.pools[index].is_balanced = true;
    let (victim, pool) = (site.any_host(), &site.pools[index]);
    let request =
        mgmt::PoolUpgradeReq { id: pool.id.clone(), svc_ranks: site.ranks(), balance: true, ..Default::default() };
    with_crash(site, victim, 500, repeat(site, Method::PoolUpgrade, &request)).await?;
    let version = async || site.world.query_pool(&pool.label).await.map(|it| u64::from(it.pool_layout_ver));
    site.await_no(async || {
        (version().await != Some(BALANCED_POOL_VERSION)).then(|| "the upgrade doesn't end".to_owned())
    })
    .await
}

async fn add_disk(site: &mut Site<'_>, rank: u32) -> Result<()> {
    await_ok_to_stop(site, rank, false).await?;
    site.world.enclosure(rank).map_or(Ok(()), |enclosure| enclosure.add(&mut site.random))?;
    site.world.kill(rank);
    site.settle().await?;
    let tiers = || site.world.service(rank).ok_or_else(|| Der::UNREACH.err("it is down"))?.node.tiers();
    let uuid = tiers()?.unused_devices().first().ok_or_else(|| Der::NONEXIST.err("the new disk isn't listed"))?.uuid;
    if let Some(service) = site.world.service(rank) {
        let answer =
            calls::call(&service, Method::DevAdd, &ctl::DevAddReq { uuid: uuid.to_string() }.encode_to_vec()).await;
        decode::<DaosResp>(&answer.map_err(|status| Der::PROTO.err(status.as_str_name()))?)?;
    }
    let is_filled = || {
        tiers()
            .is_ok_and(|tiers| tiers.filling().is_empty() && tiers.devices(0).iter().all(|it| !it.targets.is_empty()))
    };
    with_crash(
        site,
        rank,
        1200,
        site.await_no(async || (!is_filled()).then(|| "the new disk gets no target".to_owned())),
    )
    .await
}
