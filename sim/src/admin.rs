//! What an administrator does with pools: the calls that daos_server would pass on to an engine.

use crate::world::World;
use daos_common::pool_map::Wanted;
use daos_common::props::{POOL_VERSION, po};
use daos_common::{Der, Result};
use daos_engine::mgmt::calls;
use daos_proto::drpc::Method;
use daos_proto::{Message, ctl, mgmt};
use daos_server::system::domains;
use daos_server::system::state::{Change, PoolService, PoolState, State};
use futures_util::future::{Either, select};
use std::pin::pin;
use std::rc::Rc;
use std::time::Duration;
use uuid::Uuid;

const QUERY_SPACE: u64 = 1;
const QUERY_REBUILD: u64 = 2;

impl World {
    /// Makes a pool of the first `ranks`, whose service has so many replicas.
    ///
    /// # Errors
    /// What the engine says.
    pub async fn create_pool(&self, label: &str, ranks: u32, replicas: u32) -> Result<()> {
        let all: Vec<u32> = (0..ranks).collect();
        let has_paths = all.iter().any(|rank| !self.profile(*rank).fault_path.is_empty());
        let fault_domains = if has_paths { domains::compress(&self.state(), &all)? } else { Vec::new() };
        self.create_pool_with(label, ranks, replicas, fault_domains, Vec::new()).await
    }

    /// As [`World::create_pool`], with the format before the newest.
    ///
    /// # Errors
    /// What the engine says.
    pub async fn create_old_pool(&self, label: &str, ranks: u32, replicas: u32) -> Result<()> {
        let value = Some(mgmt::pool_property::Value::Numval(POOL_VERSION - 1));
        let version = vec![mgmt::PoolProperty { number: po::GLOBAL_VERSION, value }];
        self.create_pool_with(label, ranks, replicas, Vec::new(), version).await
    }

    /// As [`World::create_pool`], with the fault domains that daos_server would send, and more properties.
    pub(crate) async fn create_pool_with(
        &self,
        label: &str,
        ranks: u32,
        replicas: u32,
        fault_domains: Vec<u32>,
        mut properties: Vec<mgmt::PoolProperty>,
    ) -> Result<()> {
        use mgmt::pool_property::Value;
        let uuid = Uuid::new_v4();
        let label_prop = mgmt::PoolProperty { number: 1, value: Some(Value::Strval(label.into())) };
        properties.extend([label_prop, mgmt::PoolProperty { number: 11, value: Some(Value::Numval(0)) }]);
        let request = mgmt::PoolCreateReq {
            uuid: uuid.to_string(),
            user: "user@".into(),
            user_group: "group@".into(),
            properties,
            num_ranks: ranks,
            num_svc_reps: replicas,
            ranks: (0..ranks).collect(),
            fault_domains,
            tier_bytes: self.tier_bytes(),
            ..Default::default()
        };
        let Some(service) = self.service(0) else {
            return Err(Der::NO_SERVICE.err("rank 0 isn't up"));
        };
        let answer = calls::call(&service, Method::PoolCreate, &request.encode_to_vec()).await;
        let answer = answer.map_err(|status| Der::PROTO.err(status.as_str_name()))?;
        let answer =
            mgmt::PoolCreateResp::decode(answer.as_slice()).map_err(|error| Der::PROTO.err(error.to_string()))?;
        daos_common::Error::from_status(answer.status, "creating the pool")?;
        let (label, replicas, mgmt::PoolCreateReq { ranks, tier_bytes, .. }) = (label.into(), answer.svc_reps, request);
        let pool = PoolService { uuid, label, state: PoolState::Ready, replicas, replicas_since: 0, ranks, tier_bytes };
        let add = |state: &State| Ok((!state.pools.contains_key(&uuid)).then(|| Change::AddPool(pool.clone())));
        self.management.commit(&self.narrator, add).await.map(drop)
    }

    /// Bytes of a pool on each rank.
    fn tier_bytes(&self) -> Vec<u64> {
        let data_bytes = if self.enclosure(0).is_some() { 64 << 20 } else { 0 };
        vec![u64::from(self.targets) * (16 << 20), u64::from(self.targets) * data_bytes]
    }

    /// Has an administrator add a rank to a pool that all before it are in; whether the pool service does it.
    pub async fn extend(&self, label: &str, rank: u32) -> bool {
        let Some(pool) = self.pool(label) else { return false };
        let hosts = (0..=rank).flat_map(|rank| [1, 2 + rank, 1]);
        let request = mgmt::PoolExtendReq {
            id: pool.to_string(),
            ranks: vec![rank],
            svc_ranks: (0..self.engines()).collect(),
            tier_bytes: self.tier_bytes(),
            fault_domains: [0, 2, 1, rank + 1].into_iter().chain(hosts).chain(0..=rank).collect(),
            ..Default::default()
        };
        let answer = self.ask(Method::PoolExtend, &request.encode_to_vec()).await;
        let status = answer.and_then(|answer| mgmt::PoolExtendResp::decode(answer.as_slice()).ok());
        tracing::info!("pool {label} is to grow by rank {rank}: {status:?}");
        status.is_some_and(|answer| answer.status == 0)
    }

    /// Has an administrator say what becomes of a rank of a pool; whether the pool service does it.
    pub async fn want(&self, label: &str, rank: u32, wanted: Wanted) -> bool {
        let Some(pool) = self.pool(label) else { return false };
        let (id, svc_ranks) = (pool.to_string(), (0..self.engines()).collect());
        let (method, request) = match wanted {
            Wanted::Drained => {
                let request = mgmt::PoolDrainReq { id, rank, svc_ranks, ..Default::default() };
                (Method::PoolDrain, request.encode_to_vec())
            }
            Wanted::Excluded => {
                let request = mgmt::PoolExcludeReq { id, rank, svc_ranks, ..Default::default() };
                (Method::PoolExclude, request.encode_to_vec())
            }
            Wanted::In => {
                let request =
                    mgmt::PoolReintReq { id, rank, svc_ranks, tier_bytes: self.tier_bytes(), ..Default::default() };
                (Method::PoolReint, request.encode_to_vec())
            }
        };
        let answer = self.ask(method, &request).await;
        // All answers are a status alone.
        let status = answer.and_then(|answer| mgmt::PoolExcludeResp::decode(answer.as_slice()).ok());
        tracing::info!("pool {label}, rank {rank}: wanted {wanted:?}: {status:?}");
        status.is_some_and(|answer| answer.status == 0)
    }

    /// What `dmg storage replace nvme` asks of a pool for one target; the status.
    pub async fn reintegrate_keeping_last_copy(&self, label: &str, rank: u32, target: u32) -> Option<i32> {
        let request = mgmt::PoolReintReq {
            id: self.pool(label)?.to_string(),
            rank,
            svc_ranks: (0..self.engines()).collect(),
            target_idx: vec![target],
            tier_bytes: self.tier_bytes(),
            keep_last_copy: true,
            ..Default::default()
        };
        let answer = self.ask(Method::PoolReint, &request.encode_to_vec()).await?;
        mgmt::PoolExcludeResp::decode(answer.as_slice()).ok().map(|it| it.status)
    }

    /// `dmg pool exclude --force` of one target; whether it is done.
    pub async fn force_out(&self, label: &str, rank: u32, target: u32) -> bool {
        let Some(pool) = self.pool(label) else { return false };
        let (id, svc_ranks) = (pool.to_string(), (0..self.engines()).collect());
        let request =
            mgmt::PoolExcludeReq { id, rank, svc_ranks, target_idx: vec![target], force: true, ..Default::default() };
        let answer = self.ask(Method::PoolExclude, &request.encode_to_vec()).await;
        answer.and_then(|answer| mgmt::PoolExcludeResp::decode(answer.as_slice()).ok()).is_some_and(|it| it.status == 0)
    }

    /// `dmg pool query`, with the state of the rebuild; `None` if it fails.
    pub async fn query_pool(&self, label: &str) -> Option<mgmt::PoolQueryResp> {
        self.query_pool_for(label, QUERY_REBUILD).await
    }

    /// As [`World::query_pool`], with what all targets report: their space, and how far their upgrades are.
    pub async fn query_targets(&self, label: &str) -> Option<mgmt::PoolQueryResp> {
        self.query_pool_for(label, QUERY_SPACE).await
    }

    async fn query_pool_for(&self, label: &str, query_mask: u64) -> Option<mgmt::PoolQueryResp> {
        let (id, svc_ranks) = (self.pool(label)?.to_string(), (0..self.engines()).collect());
        let request = mgmt::PoolQueryReq { id, svc_ranks, query_mask, ..Default::default() };
        let answer = self.ask(Method::PoolQuery, &request.encode_to_vec()).await?;
        mgmt::PoolQueryResp::decode(answer.as_slice()).ok().filter(|answer| answer.status == 0)
    }

    /// What the engines that run tell `dmg system health`. None may be killed meanwhile.
    pub async fn health(&self) -> Vec<ctl::HealthCondition> {
        let mut all = Vec::new();
        for service in (0..self.engines()).filter_map(|rank| self.service(rank)) {
            let answer = calls::call(&service, Method::Health, &[]).await.expect("an answer");
            all.extend(ctl::EngineHealthResp::decode(answer.as_slice()).expect("a report").conditions);
        }
        all
    }

    /// `dmg pool upgrade`; whether it is accepted.
    pub async fn upgrade(&self, label: &str) -> bool {
        let Some(pool) = self.pool(label) else { return false };
        let request = mgmt::PoolUpgradeReq {
            id: pool.to_string(),
            svc_ranks: (0..self.engines()).collect(),
            ..Default::default()
        };
        let answer = self.ask(Method::PoolUpgrade, &request.encode_to_vec()).await;
        answer.and_then(|answer| mgmt::DaosResp::decode(answer.as_slice()).ok()).is_some_and(|it| it.status == 0)
    }

    /// `dmg pool rebuild stop` or `start`; whether it is done.
    pub async fn pause_rebuild(&self, label: &str, paused: bool) -> bool {
        let Some(pool) = self.pool(label) else { return false };
        let (id, svc_ranks) = (pool.to_string(), (0..self.engines()).collect());
        let (method, request) = match paused {
            true => (
                Method::PoolRebuildStop,
                mgmt::PoolRebuildStopReq { id, svc_ranks, ..Default::default() }.encode_to_vec(),
            ),
            false => (
                Method::PoolRebuildStart,
                mgmt::PoolRebuildStartReq { id, svc_ranks, ..Default::default() }.encode_to_vec(),
            ),
        };
        let answer = self.ask(method, &request).await;
        answer.and_then(|answer| mgmt::DaosResp::decode(answer.as_slice()).ok()).is_some_and(|it| it.status == 0)
    }

    /// `dmg pool evict`; whether it is done.
    pub async fn evict(&self, label: &str) -> bool {
        let Some(pool) = self.pool(label) else { return false };
        let request =
            mgmt::PoolEvictReq { id: pool.to_string(), svc_ranks: (0..self.engines()).collect(), ..Default::default() };
        let answer = self.ask(Method::PoolEvict, &request.encode_to_vec()).await;
        answer.and_then(|answer| mgmt::PoolEvictResp::decode(answer.as_slice()).ok()).is_some_and(|it| it.status == 0)
    }

    /// Has an administrator destroy a pool on the ranks that run; whether that is done.
    pub async fn destroy_pool(&self, label: &str) -> bool {
        let Some(pool) = self.pool(label) else { return false };
        let svc_ranks = (0..self.engines()).filter(|rank| self.service(*rank).is_some()).collect();
        let request = mgmt::PoolDestroyReq { id: pool.to_string(), force: true, svc_ranks, ..Default::default() };
        let answer = self.ask(Method::PoolDestroy, &request.encode_to_vec()).await;
        answer.and_then(|answer| mgmt::PoolDestroyResp::decode(answer.as_slice()).ok()).is_some_and(|it| it.status == 0)
    }

    /// Asks the first engine that runs; `None` if it doesn't answer.
    pub async fn ask(&self, method: Method, request: &[u8]) -> Option<Vec<u8>> {
        let service = (0..self.engines()).find_map(|rank| self.service(rank))?;
        let call = calls::call(&service, method, request);
        // One that is killed meanwhile never answers.
        let lives =
            || (0..self.engines()).any(|rank| self.service(rank).is_some_and(|other| Rc::ptr_eq(&other, &service)));
        let ended = async {
            while lives() {
                self.sleep(Duration::from_millis(100)).await;
            }
        };
        match select(pin!(call), pin!(ended)).await {
            Either::Left((answer, _)) => answer.ok(),
            Either::Right(_) => None,
        }
    }
}
