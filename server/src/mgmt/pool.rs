//! Creating, extending and destroying pools.
//!
//! A pool's record goes through Creating → Ready → Destroying. It is written before an engine is asked to create
//! anything and removed after everything is destroyed, so that a crash in between leaves a trace that a repeated
//! request finds.

use super::pool_ops::{Pools, label_of};
use super::pool_size::{Place, Wish, per_rank};
use super::rename::check_free;
use crate::base::time::now_s;
use crate::node::server::Server;
use crate::system::member::MemberState;
use crate::system::properties::add_scrub_defaults;
use crate::system::state::{Change, PoolService, PoolState, State};
use crate::system::{domains, ranks};
use daos_common::label::check_label;
use daos_common::{Der, Error, Result};
use daos_proto::drpc::Method;
use daos_proto::mgmt::{
    ListContReq, ListContResp, PoolCreateReq, PoolCreateResp, PoolDestroyReq, PoolDestroyResp, PoolEvictReq,
    PoolEvictResp, PoolExtendReq, PoolExtendResp, PoolProperty, PoolResizeReq, PoolResizeResp, pool_property,
};
use rand::seq::SliceRandom;
use std::sync::Arc;
use std::time::{Duration, Instant};
use tokio::sync::Mutex;
use uuid::Uuid;

/// Limit of creating a pool on the engines.
const CREATE_LIMIT: Duration = Duration::from_secs(600);
/// Within so many seconds all engines have heard of a rank that has joined.
const SETTLING_S: u64 = 5;
/// How long a creation waits for ranks that have just joined to drop an earlier pool with its UUID.
const LEFTOVERS_LIMIT: Duration = Duration::from_secs(3 * SETTLING_S);
/// Property number of the redundancy factor.
const PROP_RD_FAC: u32 = 11;
/// Redundancy factor of a pool whose request names none, if it has enough hosts.
const RD_FAC_DEFAULT: u64 = 3;
/// Property number of the redundancy factor of the pool's service, and its default.
const PROP_SVC_RF: u32 = 19;
const SVC_RF_DEFAULT: u64 = 2;
/// Most replicas of a pool service.
const SVC_REPLICAS_MAX: u32 = 9;

/// What is decided about a new pool before anything is made.
struct Plan {
    pool: PoolService,
    fault_domains: Vec<u32>,
}

/// Operations that give storage to pools or take it back.
#[derive(Clone)]
pub struct PoolLifecycle {
    server: Arc<Server>,
    pools: Pools,
    /// Held by each of them, so that one runs at a time.
    serial: Arc<Mutex<()>>,
}

impl PoolLifecycle {
    pub(super) fn new(server: Arc<Server>, pools: Pools) -> PoolLifecycle {
        PoolLifecycle { server, pools, serial: Arc::default() }
    }

    /// Creates a pool. A repeated request for a UUID that is Ready gets that pool's data.
    ///
    /// # Errors
    /// `INVAL` for a wrong label, size or set of ranks, `EXIST` for a label, or another label's UUID, in use, `AGAIN` while
    /// a pool of that UUID is in the making, `BUSY` while ranks that are down have one. A failure on the engines is the `status` of the answer; nothing is left behind then.
    pub async fn pool_create(&self, mut request: PoolCreateReq) -> Result<PoolCreateResp> {
        self.server.checked(&request.sys)?;
        self.pools.refuse_while_checking()?;
        let _one_at_a_time = self.serial.lock().await;
        let state = self.server.system()?.state();
        let uuid = match request.uuid.is_empty() {
            true => Uuid::new_v4(),
            false => Uuid::parse_str(&request.uuid)
                .map_err(|_| Der::INVAL.err(format!("pool create: {:?} is not a UUID", request.uuid)))?,
        };
        let label = label_of(&request.properties);
        match state.pools.get(&uuid) {
            Some(pool) if pool.state == PoolState::Ready && label.is_some_and(|label| label != pool.label) => {
                let taken = Der::EXIST.err(format!("pool {:?} has the UUID {uuid} already", pool.label));
                return Err(taken.or_remedy("choose another UUID"));
            }
            Some(pool) if pool.state == PoolState::Ready => return Ok(created(pool)),
            // An earlier attempt was cut off: this one starts over, when nothing is left of that.
            Some(pool) => self.discard(pool.clone()).await?,
            None => {}
        }
        self.free_uuid(uuid).await?;
        let state = self.server.system()?.state();
        let plan = self.plan(&state, uuid, &request)?;
        let add = |state: &State| {
            check_free(state, &plan.pool.label, uuid).map(|()| Some(Change::AddPool(plan.pool.clone())))
        };
        self.server.replica()?.commit(add).await?;
        request.uuid = uuid.to_string();
        request.sys = self.server.config.name.clone();
        request.ranks = plan.pool.ranks.clone();
        request.rank_targets = state.targets_of(&plan.pool.ranks);
        request.num_ranks = 0;
        request.tier_bytes = plan.pool.tier_bytes.clone();
        request.total_bytes = 0;
        request.tier_ratio.clear();
        request.fault_domains = plan.fault_domains;
        add_scrub_defaults(&state, &mut request.properties);
        // Engines that only stand for hosts fail together, so their pools have redundancy only on request.
        let hosts = if self.server.config.engines_as_hosts { 1 } else { domains::count(&state, &plan.pool.ranks) };
        add_redundancy(&mut request, hosts as u64);
        let outcome = self.create_on_engines(&request).await;
        match outcome {
            Ok(response) if response.status == 0 => self.finish_create(plan.pool, response).await,
            Ok(response) => {
                self.undo(plan.pool).await;
                Ok(response)
            }
            Err(error) => {
                self.undo(plan.pool).await;
                Err(error.at(format!("creating pool {uuid}")))
            }
        }
    }

    /// Removes what ranks still have of an earlier pool with this UUID. Engines tell pools apart by their UUIDs alone: old replicas would
    /// take part in the new service, and old shards would be used again.
    ///
    /// # Errors
    /// `BUSY`: some of these ranks are down; `AGAIN`: they don't answer, or keep restarting.
    async fn free_uuid(&self, pool: Uuid) -> Result<()> {
        let began = Instant::now();
        loop {
            let state = self.server.system()?.state();
            let Some(left_on) = state.leftovers.get(&pool) else { return Ok(()) };
            let down = Vec::from_iter(left_on.iter().copied().filter(|rank| !is_joined(&state, *rank)));
            if !down.is_empty() {
                let text = format!("ranks {} are down, and may still have an earlier pool {pool}", ranks::format(down));
                return Err(Der::BUSY.err(text).or_remedy("take another UUID, or start them"));
            }
            if began.elapsed() > LEFTOVERS_LIMIT {
                let ranks = ranks::format(left_on.iter().copied());
                return Err(Der::AGAIN.err(format!("ranks {ranks} still have an earlier pool {pool}; try again")));
            }
            match self.clear_leftovers(pool).await {
                Ok(()) if !self.server.system()?.state().leftovers.contains_key(&pool) => return Ok(()),
                Ok(()) => {}
                Err(error) => tracing::warn!("ranks still have a part of pool {pool}: {error}"),
            }
            tokio::time::sleep(Duration::from_secs(1)).await;
        }
    }

    async fn create_on_engines(&self, request: &PoolCreateReq) -> Result<PoolCreateResp> {
        // The engine that is asked gets the first replica of the pool's service.
        match self.server.any_engine(&request.ranks) {
            Ok(engine) if engine.status().rank.is_some_and(|rank| request.ranks.contains(&rank)) => {
                engine.call(Method::PoolCreate, request, CREATE_LIMIT).await
            }
            _ => self.server.relay(&request.ranks, Method::PoolCreate, request, CREATE_LIMIT).await,
        }
    }

    async fn finish_create(&self, mut pool: PoolService, mut response: PoolCreateResp) -> Result<PoolCreateResp> {
        pool.state = PoolState::Ready;
        pool.replicas = response.svc_reps.clone();
        if !response.tier_bytes.is_empty() {
            pool.tier_bytes = response.tier_bytes.clone();
        }
        self.server.replica()?.commit(|_| Ok(Some(Change::UpdatePool(pool.clone())))).await?;
        tracing::info!("pool {} ({}) created on ranks {:?}", pool.label, pool.uuid, pool.ranks);
        response.tgt_ranks = pool.ranks;
        response.tier_bytes = pool.tier_bytes;
        Ok(response)
    }

    async fn undo(&self, pool: PoolService) {
        if let Err(error) = self.discard(pool).await {
            tracing::warn!("{error}");
        }
    }

    /// Undoes a creation that failed or was cut off. What can't be undone at once is left to [`PoolLifecycle::finish_pools`].
    ///
    /// # Errors
    /// `AGAIN`: that is so; `NOTLEADER`: it is for another replica to do.
    async fn discard(&self, pool: PoolService) -> Result<()> {
        let destroying = PoolService { state: PoolState::Destroying, ..pool.clone() };
        let undo = |state: &State| match state.pools.get(&pool.uuid) == Some(&pool) {
            true => Ok(Some(Change::UpdatePool(destroying.clone()))),
            false => Err(Der::AGAIN.err(format!("pool {} was changed by another leader; try again", pool.uuid))),
        };
        self.server.replica()?.commit(undo).await?;
        // Engines that know nothing of it have nothing to undo.
        let status = self.clear_away(&destroying).await.map_or_else(|error| error.rc(), |response| response.status);
        Error::from_status(status, "undoing it").map_err(|error| {
            let pool = destroying.uuid;
            Der::AGAIN.err(format!("what was begun of pool {pool} isn't removed everywhere yet ({error}); try again"))
        })
    }

    /// Removes a pool from the engines, and from the database when that is done.
    async fn clear_away(&self, pool: &PoolService) -> Result<PoolDestroyResp> {
        let began_s = now_s();
        // The others drop their shards when they are back.
        let state = self.server.system()?.state();
        let svc_ranks =
            state.group().filter(|member| member.state == MemberState::Joined).map(|member| member.rank).collect();
        let response = self.destroy_on_engines(&self.destroy_request(pool.uuid, svc_ranks)).await?;
        if response.status == 0 {
            let left_on = |state: &State| {
                let ranks = pool.ranks.iter().copied().filter(|rank| state.members.contains_key(rank));
                ranks.filter(|rank| !is_settled(state, *rank, began_s)).collect()
            };
            let gone = |state: &State| {
                let known = state.pools.get(&pool.uuid).filter(|known| known.state == PoolState::Destroying);
                Ok(known.map(|known| Change::DestroyPool(known.uuid, left_on(state))))
            };
            self.server.replica()?.commit(gone).await?;
            tracing::info!("pool {} ({}) destroyed", pool.label, pool.uuid);
        }
        Ok(response)
    }

    fn destroy_request(&self, pool: Uuid, svc_ranks: Vec<u32>) -> PoolDestroyReq {
        let sys = self.server.config.name.clone();
        PoolDestroyReq { sys, id: pool.to_string(), force: true, svc_ranks, recursive: true }
    }

    fn plan(&self, state: &State, uuid: Uuid, request: &PoolCreateReq) -> Result<Plan> {
        let label = label_of(&request.properties)
            .ok_or_else(|| Der::INVAL.err("pool create: the label is missing; a pool needs one"))?;
        check_label(label).map_err(|error| error.at("pool create"))?;
        check_free(state, label, uuid)?;
        let ranks = choose_ranks(state, &request.ranks, request.num_ranks)?;
        self.check_redundancy(state, request, &ranks)?;
        let engine = self.server.config.engines.first().ok_or_else(|| Der::NO_SERVICE.err("no engines configured"))?;
        if !(0.0..=1.0).contains(&request.mem_ratio) {
            return Err(
                Der::INVAL.err(format!("pool create: memory ratio {} isn't between 0 and 1", request.mem_ratio))
            );
        }
        let is_in_part = request.mem_ratio > 0.0 && request.mem_ratio < 1.0;
        if is_in_part && self.server.config.control_metadata.is_none() {
            return Err(Der::INVAL.err("a memory ratio below 1 needs metadata on SSD (bdev_roles)"));
        }
        let targets = state.targets_of(&ranks).into_iter().map(u64::from);
        let place = Place {
            all_targets: targets.clone().sum(),
            targets: targets.max().unwrap_or(1),
            has_data_tier: !engine.bdevs.is_empty(),
        };
        let wish =
            Wish { total_bytes: request.total_bytes, tier_ratio: &request.tier_ratio, tier_bytes: &request.tier_bytes };
        let tier_bytes = per_rank(&wish, place)?.to_vec();
        let fault_domains = domains::compress(state, &ranks)?;
        let pool = PoolService {
            uuid,
            label: label.to_string(),
            state: PoolState::Creating,
            replicas: Vec::new(),
            replicas_since: 0,
            ranks,
            tier_bytes,
        };
        Ok(Plan { pool, fault_domains })
    }

    fn check_redundancy(&self, state: &State, request: &PoolCreateReq, ranks: &[u32]) -> Result<()> {
        let most = u32::try_from(ranks.len()).unwrap_or(u32::MAX).min(SVC_REPLICAS_MAX);
        if request.num_svc_reps > most {
            return Err(Der::INVAL.err(format!(
                "pool create: {} service replicas asked for; this pool can have at most {most}",
                request.num_svc_reps
            )));
        }
        if let Some(factor) = number_of(&request.properties, PROP_RD_FAC) {
            let hosts = domains::count(state, ranks) as u64;
            if factor.saturating_add(1) > hosts {
                let by_rank = match factor < ranks.len() as u64 {
                    true => format!(
                        " and give containers rd_fac:{factor},rd_lvl:rank, which counts engines instead of hosts"
                    ),
                    false => String::new(),
                };
                return Err(Der::INVAL.err(format!(
                    "pool create: redundancy factor {factor} needs {} fault domains; the pool's ranks lie in {hosts}; add hosts, \
                     or lower rd_fac{by_rank}",
                    factor.saturating_add(1)
                )));
            }
        }
        Ok(())
    }

    /// Destroys a pool.
    ///
    /// # Errors
    /// `NONEXIST`; `BUSY` when it has containers and `recursive` isn't given, or open handles and `force` isn't. A failure
    /// on the engines is the `status` of the answer.
    pub async fn pool_destroy(&self, request: PoolDestroyReq) -> Result<PoolDestroyResp> {
        self.server.checked(&request.sys)?;
        self.pools.refuse_while_checking()?;
        let _one_at_a_time = self.serial.lock().await;
        let system = self.server.system()?;
        let state = system.state();
        let mut pool = state.find_pool(&request.id)?.clone();
        if pool.state == PoolState::Ready {
            if !request.recursive {
                self.refuse_containers(&pool).await?;
            }
            match self.evict_for_destroy(&pool, request.force).await? {
                status if status == 0 || request.force => {}
                status if status == Der::BUSY.rc() => {
                    let label = &pool.label;
                    return Err(Der::BUSY.err(format!("pool {label} has open connections; --force closes them")));
                }
                status => return Ok(PoolDestroyResp { status }),
            }
        }
        // Once begun, there is no way back.
        if pool.state != PoolState::Destroying {
            pool.state = PoolState::Destroying;
            system.commit(|_| Ok(Some(Change::UpdatePool(pool.clone())))).await?;
        }
        let response = self.clear_away(&pool).await?;
        match Der::from_number(response.status) {
            Some(code @ (Der::UNREACH | Der::TIMEDOUT | Der::OOG | Der::INPROGRESS)) => Err(code.err(format!(
                "pool {}: a rank that holds a part of it doesn't answer; the rest goes without another request when that rank is \
                 back or excluded",
                pool.label
            ))),
            _ => Ok(response),
        }
    }

    /// Adds ranks to a pool, each with as much storage as its others have. Those that it is on already are passed over.
    ///
    /// # Errors
    /// `NONEXIST`, `AGAIN`: the pool; `INVAL`: no ranks, or some that aren't available; those of the call to the engine. A failure on
    /// the engines is the `status` of the answer.
    pub async fn pool_extend(&self, mut request: PoolExtendReq) -> Result<PoolExtendResp> {
        let _one_at_a_time = self.serial.lock().await;
        let state = self.server.checked(&request.sys)?;
        let pool = state.ready_pool(&request.id)?.clone();
        let available = state.available_ranks();
        let missing: Vec<u32> = request.ranks.iter().copied().filter(|rank| !available.contains(rank)).collect();
        if request.ranks.is_empty() || !missing.is_empty() {
            return Err(Der::INVAL.err(format!(
                "pool extend: ranks {} aren't available; those that are: {}",
                ranks::format(missing),
                ranks::format(available)
            )));
        }
        let is_member = |rank: &u32| state.members.contains_key(rank);
        let mut all: Vec<u32> = pool.ranks.iter().copied().filter(is_member).chain(request.ranks.clone()).collect();
        all.sort_unstable();
        all.dedup();
        request.fault_domains = domains::compress(&state, &all)?;
        request.tier_bytes = pool.tier_bytes.clone();
        let response: PoolExtendResp = self.pools.pass_on(Method::PoolExtend, request).await?;
        if response.status == 0 {
            let system = self.server.replica()?;
            let extended = |known: &PoolService| PoolService { ranks: all.clone(), ..known.clone() };
            system.commit(|state| Ok(state.pools.get(&pool.uuid).map(extended).map(Change::UpdatePool))).await?;
        }
        Ok(response)
    }

    /// Has the targets of a pool grow.
    ///
    /// # Errors
    /// `INVAL`: no size, or two; as [`PoolLifecycle::pool_extend`].
    pub async fn pool_resize(&self, mut request: PoolResizeReq) -> Result<PoolResizeResp> {
        let _one_at_a_time = self.serial.lock().await;
        let pool = self.server.checked(&request.sys)?.ready_pool(&request.id)?.clone();
        if (request.total_bytes > 0) == request.tier_bytes.iter().any(|bytes| *bytes > 0)
            || request.tier_bytes.len() > 2
        {
            return Err(Der::INVAL.err("pool resize: give either a total size or the bytes of one or both tiers"));
        }
        request.known_bytes = pool.tier_bytes;
        let response: PoolResizeResp = self.pools.pass_on(Method::PoolResize, request).await?;
        if response.status == 0 {
            let grown = |known: &PoolService| PoolService { tier_bytes: response.tier_bytes.clone(), ..known.clone() };
            self.server
                .replica()?
                .commit(|state| Ok(state.pools.get(&pool.uuid).map(grown).map(Change::UpdatePool)))
                .await?;
        }
        Ok(response)
    }

    /// While this host leads: destroys what is left of pools whose destruction was begun and not finished, of those whose creation
    /// was begun by a leader that is gone, and what ranks still have that come back.
    pub async fn finish_pools(&self) {
        let Ok(system) = self.server.system() else { return };
        if system.state().checker.enabled {
            return;
        }
        let one_at_a_time = self.serial.lock().await;
        // Nobody is creating one now.
        for pool in system.state().pools.values().filter(|pool| pool.state == PoolState::Creating) {
            tracing::warn!("pool {} ({}): its creation was cut off, and is undone", pool.label, pool.uuid);
            self.undo(pool.clone()).await;
        }
        drop(one_at_a_time);
        let state = system.state();
        for pool in state.pools.values().filter(|pool| pool.state == PoolState::Destroying) {
            if let Err(error) = self.finish_destroy(pool.uuid).await {
                tracing::debug!("pool {} is not wholly destroyed yet: {error}", pool.uuid);
            }
        }
        for pool in state.leftovers.keys() {
            let _one_at_a_time = self.serial.lock().await;
            if let Err(error) = self.clear_leftovers(*pool).await {
                tracing::debug!("ranks still have a part of pool {pool}: {error}");
            }
        }
    }

    async fn finish_destroy(&self, pool: Uuid) -> Result<()> {
        let _one_at_a_time = self.serial.lock().await;
        self.pools.refuse_while_checking()?;
        // While this waited, one may have been made anew under that UUID.
        match self.server.system()?.state().pools.get(&pool).filter(|pool| pool.state == PoolState::Destroying) {
            Some(pool) => Error::from_status(self.clear_away(pool).await?.status, "destroying it"),
            None => Ok(()),
        }
    }

    /// The caller holds `serial`.
    async fn clear_leftovers(&self, pool: Uuid) -> Result<()> {
        let (state, began_s) = (self.server.system()?.state(), now_s());
        let Some(left_on) = state.leftovers.get(&pool) else { return Ok(()) };
        let back = |state: &State| left_on.iter().copied().filter(|rank| is_settled(state, *rank, began_s)).collect();
        let ranks: Vec<u32> = back(&state);
        // An earlier release may have made a pool anew under that UUID, or the checker may have entered it again.
        if ranks.is_empty() || state.pools.contains_key(&pool) {
            return Ok(());
        }
        let response = self.destroy_on_engines(&self.destroy_request(pool, ranks)).await?;
        Error::from_status(response.status, "destroying it")?;
        let cleared = |state: &State| Ok(Some(Change::ClearLeftovers(pool, back(state).into_iter().collect())));
        self.server.replica()?.commit(cleared).await.map(drop)
    }

    async fn destroy_on_engines(&self, request: &PoolDestroyReq) -> Result<PoolDestroyResp> {
        let mut response: PoolDestroyResp =
            self.pools.ask_engine(&request.svc_ranks, Method::PoolDestroy, request).await?;
        if response.status == Der::NONEXIST.rc() {
            response.status = 0;
        }
        Ok(response)
    }

    async fn refuse_containers(&self, pool: &PoolService) -> Result<()> {
        let request = ListContReq {
            sys: self.server.config.name.clone(),
            id: pool.uuid.to_string(),
            svc_ranks: pool.replicas.clone(),
        };
        let response: ListContResp = self.pools.ask_engine(&pool.replicas, Method::ListContainers, &request).await?;
        Error::from_status(response.status, format!("listing the containers of pool {}", pool.label))?;
        match response.containers.len() {
            0 => Ok(()),
            count => Err(Der::BUSY.err(format!(
                "pool {} has {count} container(s); destroy them first, or use --recursive to destroy them with it",
                pool.label
            ))),
        }
    }

    /// Closes the pool to new handles and, with `force`, revokes those that are open. The status says if some are.
    async fn evict_for_destroy(&self, pool: &PoolService, force: bool) -> Result<i32> {
        let request = PoolEvictReq {
            sys: self.server.config.name.clone(),
            id: pool.uuid.to_string(),
            svc_ranks: pool.replicas.clone(),
            destroy: true,
            force_destroy: force,
            ..Default::default()
        };
        match self.pools.ask_engine::<PoolEvictResp>(&pool.replicas, Method::PoolEvict, &request).await {
            Ok(response) => Ok(response.status),
            Err(error) if force => {
                tracing::warn!("handles of pool {} were not evicted: {error}", pool.label);
                Ok(error.rc())
            }
            Err(error) => Err(error),
        }
    }
}

fn is_joined(state: &State, rank: u32) -> bool {
    state.members.get(&rank).is_some_and(|member| member.state == MemberState::Joined)
}

/// Whether a rank is in the system, and was long enough at a time for all engines to have known it.
fn is_settled(state: &State, rank: u32, at_s: u64) -> bool {
    let member = state.members.get(&rank).filter(|member| member.state == MemberState::Joined);
    member.is_some_and(|member| member.updated_s + SETTLING_S < at_s)
}

fn created(pool: &PoolService) -> PoolCreateResp {
    PoolCreateResp {
        status: 0,
        svc_ldr: pool.replicas.first().copied().unwrap_or(0),
        svc_reps: pool.replicas.clone(),
        tgt_ranks: pool.ranks.clone(),
        tier_bytes: pool.tier_bytes.clone(),
        ..Default::default()
    }
}

/// Gives a new pool on so many hosts the redundancy that its request leaves open. Its service survives as much as its data, if there
/// are ranks enough.
fn add_redundancy(request: &mut PoolCreateReq, hosts: u64) {
    let mut add = |number: u32, default: u64| {
        if request.properties.iter().all(|property| property.number != number) {
            request.properties.push(PoolProperty { number, value: Some(pool_property::Value::Numval(default)) });
        }
        number_of(&request.properties, number).unwrap_or(default)
    };
    let factor = add(PROP_RD_FAC, RD_FAC_DEFAULT.min(hosts.saturating_sub(1)));
    if factor > SVC_RF_DEFAULT && hosts > 2 * SVC_RF_DEFAULT + 2 {
        add(PROP_SVC_RF, factor);
    }
}

fn number_of(properties: &[PoolProperty], number: u32) -> Option<u64> {
    match properties.iter().find(|property| property.number == number)?.value {
        Some(pool_property::Value::Numval(value)) => Some(value),
        _ => None,
    }
}

/// The ranks of a new pool: those asked for, that many at random, or all that are available.
fn choose_ranks(state: &State, asked: &[u32], number: u32) -> Result<Vec<u32>> {
    let mut available = state.available_ranks();
    if available.is_empty() {
        return Err(
            Der::NO_SERVICE.err("no engine has joined the system; a pool needs at least one: see `dmg system query`")
        );
    }
    if !asked.is_empty() {
        let mut ranks = asked.to_vec();
        ranks.sort_unstable();
        ranks.dedup();
        let missing: Vec<u32> = ranks.iter().copied().filter(|rank| !available.contains(rank)).collect();
        return match missing.is_empty() {
            true => Ok(ranks),
            false => Err(Der::INVAL.err(format!(
                "pool create: ranks {} aren't available; those that are: {}",
                crate::system::ranks::format(missing),
                crate::system::ranks::format(available)
            ))),
        };
    }
    if number > 0 {
        let wanted = number as usize;
        if wanted > available.len() {
            return Err(
                Der::INVAL.err(format!("pool create: {wanted} ranks asked for, {} are available", available.len()))
            );
        }
        available.shuffle(&mut rand::rng());
        available.truncate(wanted);
        available.sort_unstable();
    }
    Ok(available)
}
