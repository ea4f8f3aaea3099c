//! Operations on a pool that exists: checked here, done by its service.

use super::ordered::NewestChanges;
use super::rename::RenameLocks;
use crate::node::server::Server;
use crate::system::properties;
use crate::system::state::{PoolService, PoolState, State};
use daos_common::{Der, Error, Result};
use daos_proto::Message;
use daos_proto::drpc::Method;
use daos_proto::mgmt::system_cleanup_resp::CleanupResult;
use daos_proto::mgmt::{
    AclResp, ContSetOwnerReq, DaosResp, DeleteAclReq, GetAclReq, ListContReq, ListContResp, ListPoolsReq,
    ListPoolsResp, ModifyAclReq, PoolDrainReq, PoolDrainResp, PoolEvictReq, PoolEvictResp, PoolExcludeReq,
    PoolExcludeResp, PoolExtendReq, PoolGetPropReq, PoolGetPropResp, PoolOkToStopReq, PoolProperty, PoolQueryReq,
    PoolQueryResp, PoolQueryTargetReq, PoolQueryTargetResp, PoolRebuildStartReq, PoolRebuildStopReq, PoolReintReq,
    PoolReintResp, PoolResizeReq, PoolRetireReq, PoolSelfHealEvalReq, PoolServiceState, PoolSetPropReq,
    PoolSetPropResp, PoolUpgradeReq, SystemCleanupReq, SystemCleanupResp, list_pools_resp, pool_property,
};
use std::sync::Arc;
use std::time::{Duration, Instant};

/// What a query tells that doesn't say what it asks for: space, rebuild, ranks out of service (bits of `DAOS_PIB`).
const ASK_USUAL: u64 = 1 | 1 << 1 | 1 << 3;

/// A request to a pool's service.
pub trait PoolRequest: Message {
    /// The system it is for.
    fn system(&mut self) -> &mut String;
    /// The pool, by label or UUID.
    fn pool(&mut self) -> &mut String;
    /// The ranks of the pool's service.
    fn service_ranks(&mut self) -> &mut Vec<u32>;
}

macro_rules! pool_requests {
    ($($name:ident: $pool:ident;)*) => {
        $(impl PoolRequest for $name {
            fn system(&mut self) -> &mut String { &mut self.sys }
            fn pool(&mut self) -> &mut String { &mut self.$pool }
            fn service_ranks(&mut self) -> &mut Vec<u32> { &mut self.svc_ranks }
        })*
    };
}

pool_requests! {
    PoolQueryReq: id;
    PoolQueryTargetReq: id;
    GetAclReq: id;
    ModifyAclReq: id;
    DeleteAclReq: id;
    PoolSetPropReq: id;
    PoolGetPropReq: id;
    PoolEvictReq: id;
    PoolDrainReq: id;
    PoolExcludeReq: id;
    PoolExtendReq: id;
    PoolRebuildStartReq: id;
    PoolRebuildStopReq: id;
    PoolReintReq: id;
    ListContReq: id;
    ContSetOwnerReq: pool_id;
    PoolSelfHealEvalReq: id;
    PoolUpgradeReq: id;
    PoolOkToStopReq: id;
    PoolResizeReq: id;
    PoolRetireReq: id;
}

/// Limit of other operations on a pool.
pub(super) const POOL_LIMIT: Duration = Duration::from_secs(300);

/// Between looks whether an engine that was asked stands still.
const LOOK: Duration = Duration::from_millis(200);
/// How long a call is sent again while the engines that it goes to have ended.
const FAILOVER_LIMIT: Duration = Duration::from_secs(5);

/// Property number of the label.
pub(super) const PROP_LABEL: u32 = 1;

/// Operations on pools that exist. An engine of this host passes them to the pool's service.
#[derive(Clone)]
pub struct Pools {
    pub(super) server: Arc<Server>,
    pub(super) renames: Arc<RenameLocks>,
    pub(super) newest_changes: Arc<NewestChanges>,
}

impl Pools {
    /// On `server`.
    pub fn new(server: Arc<Server>) -> Pools {
        Pools { server, renames: Arc::default(), newest_changes: Arc::default() }
    }

    /// Passes a request to the pool's service, with the pool's UUID and service ranks filled in.
    pub(super) async fn pass_on<Q: PoolRequest, R: Message + Default>(
        &self,
        method: Method,
        mut request: Q,
    ) -> Result<R> {
        if is_reversible(method) {
            return self.pass_on_in_order(method, request).await;
        }
        let ranks = self.address(&mut request)?;
        self.ask_engine(&ranks, method, &request).await
    }

    /// Fills in the system, the pool's UUID and its service ranks, and returns those.
    pub(super) fn address(&self, request: &mut impl PoolRequest) -> Result<Vec<u32>> {
        let state = self.server.checked(request.system())?;
        self.refuse_while_checking()?;
        let pool = state.ready_pool(request.pool())?;
        *request.pool() = pool.uuid.to_string();
        *request.system() = self.server.config.name.clone();
        if request.service_ranks().is_empty() {
            *request.service_ranks() = service_ranks(&state, pool)?;
        }
        Ok(request.service_ranks().clone())
    }

    /// As [`Pools::ask_engine_once`], and again if that engine ends: it takes a moment until the server knows, and asks another.
    pub(super) async fn ask_engine<R: Message + Default>(
        &self,
        ranks: &[u32],
        method: Method,
        request: &impl Message,
    ) -> Result<R> {
        let mut first_failure = None;
        loop {
            match self.ask_engine_once(ranks, method, request).await {
                Err(error)
                    if error.code() == Der::UNREACH
                        && first_failure.get_or_insert_with(Instant::now).elapsed() < FAILOVER_LIMIT =>
                {
                    tokio::time::sleep(LOOK).await;
                }
                answer => return answer,
            }
        }
    }

    /// Has an engine of this host carry out a call about a pool, best one of `ranks`; another one when that turns out to stand
    /// still, and one of another host if none is up here.
    ///
    /// # Errors
    /// `NO_SERVICE`: none is up; `UNREACH`: it has ended, perhaps during the call; those of the call.
    pub(super) async fn ask_engine_once<R: Message + Default>(
        &self,
        ranks: &[u32],
        method: Method,
        request: &impl Message,
    ) -> Result<R> {
        loop {
            let Ok(engine) = self.server.any_engine(ranks) else {
                let mut all: Vec<u32> = self.server.system()?.state().members.keys().copied().collect();
                all.sort_by_key(|rank| !ranks.contains(rank));
                return self.server.relay(&all, method, request, POOL_LIMIT).await;
            };
            let excluded = async {
                while self.server.serves(engine) {
                    tokio::time::sleep(LOOK).await;
                }
            };
            tokio::select! {
                answer = engine.call(method, request, POOL_LIMIT) => return answer,
                () = excluded => tracing::warn!("engine {} doesn't answer {method}; another is asked", engine.index),
            }
            // The stalled engine still has the request. If it resumed, it could destroy a new pool with the same UUID.
            if method == Method::PoolDestroy && engine.is_joined() {
                engine.fence();
            }
        }
    }

    /// # Errors
    /// `BUSY`: engines run for a check; pools are left alone.
    pub(super) fn refuse_while_checking(&self) -> Result<()> {
        match self.server.system()?.state().checker.enabled {
            true => {
                Err(Der::BUSY.err("the system is being checked; `dmg check disable` and `dmg system start` end that"))
            }
            false => Ok(()),
        }
    }

    /// All pools of the system.
    ///
    /// # Errors
    /// Those of the database.
    pub fn list_pools(&self, request: &ListPoolsReq) -> Result<ListPoolsResp> {
        let state = self.server.checked(&request.sys)?;
        let pools = state
            .pools
            .values()
            .map(|pool| list_pools_resp::Pool {
                uuid: pool.uuid.to_string(),
                label: pool.label.clone(),
                svc_reps: pool.replicas.clone(),
                state: pool.state.name().to_string(),
                rebuild_state: "idle".to_string(),
            })
            .collect();
        Ok(ListPoolsResp { status: 0, pools, data_version: state.version })
    }

    /// State and space of a pool.
    ///
    /// # Errors
    /// `NONEXIST`, `AGAIN`, and those of the call to the engine.
    pub async fn pool_query(&self, mut request: PoolQueryReq) -> Result<PoolQueryResp> {
        if request.query_mask == 0 {
            request.query_mask = ASK_USUAL;
        }
        let state = self.server.checked(&request.sys)?;
        let pool = state.ready_pool(&request.id)?.clone();
        let mut response: PoolQueryResp = self.pass_on(Method::PoolQuery, request).await?;
        if response.status != 0 {
            return Ok(response);
        }
        response.uuid = pool.uuid.to_string();
        if response.label.is_empty() {
            response.label = pool.label;
        }
        if response.svc_reps.is_empty() {
            response.svc_reps = pool.replicas;
        }
        if response.state() == PoolServiceState::Creating {
            response.state = PoolServiceState::Ready as i32;
        }
        response.sys_self_heal_policy = properties::self_heal_policy(&state);
        Ok(response)
    }

    /// State and space of targets.
    ///
    /// # Errors
    /// As [`Pools::pool_query`].
    pub async fn pool_query_targets(&self, request: PoolQueryTargetReq) -> Result<PoolQueryTargetResp> {
        self.pass_on(Method::PoolQueryTargets, request).await
    }

    /// Reads, replaces, changes the access list of a pool, or deletes an entry; by `method`.
    ///
    /// # Errors
    /// As [`Pools::pool_query`].
    pub async fn pool_acl<Q: PoolRequest>(&self, method: Method, request: Q) -> Result<AclResp> {
        self.pass_on(method, request).await
    }

    /// Sets properties. A new label is checked and goes into the directory of pools.
    ///
    /// # Errors
    /// As [`Pools::pool_query`]; `EXIST` for a label in use.
    pub async fn pool_set_prop(&self, request: PoolSetPropReq) -> Result<PoolSetPropResp> {
        match label_of(&request.properties).map(str::to_owned) {
            Some(label) => self.rename(request, &label).await,
            None => self.pass_on(Method::PoolSetProp, request).await,
        }
    }

    /// Reads properties.
    ///
    /// # Errors
    /// As [`Pools::pool_query`].
    pub async fn pool_get_prop(&self, request: PoolGetPropReq) -> Result<PoolGetPropResp> {
        self.pass_on(Method::PoolGetProp, request).await
    }

    /// Revokes handles.
    ///
    /// # Errors
    /// As [`Pools::pool_query`].
    pub async fn pool_evict(&self, request: PoolEvictReq) -> Result<PoolEvictResp> {
        self.pass_on(Method::PoolEvict, request).await
    }

    /// Revokes the handles of a machine, in all pools.
    ///
    /// # Errors
    /// `INVAL`: none is named. What becomes of each pool is in the answer.
    pub async fn system_cleanup(&self, request: SystemCleanupReq) -> Result<SystemCleanupResp> {
        let state = self.server.checked(&request.sys)?;
        if request.machine.is_empty() {
            return Err(Der::INVAL.err("system cleanup: no machine is named"));
        }
        let mut results = Vec::new();
        for pool in state.pools.values().filter(|pool| pool.state == PoolState::Ready) {
            let (pool_id, machine) = (pool.uuid.to_string(), request.machine.clone());
            let evict = PoolEvictReq { id: pool_id.clone(), machine, ..Default::default() };
            let done = self.pool_evict(evict).await;
            let done = done.and_then(|it| Error::from_status(it.status, "revoking handles").map(|()| it.count));
            results.push(match done {
                Ok(count) => CleanupResult { pool_id, count: count.unsigned_abs(), ..Default::default() },
                Err(error) => {
                    CleanupResult { pool_id, status: error.rc(), msg: error.to_string(), ..Default::default() }
                }
            });
        }
        Ok(SystemCleanupResp { results })
    }

    /// Takes targets out of service; others get their shards.
    ///
    /// # Errors
    /// As [`Pools::pool_query`].
    pub async fn pool_exclude(&self, request: PoolExcludeReq) -> Result<PoolExcludeResp> {
        self.pass_on(Method::PoolExclude, request).await
    }

    /// Has targets give their shards to others, and go then.
    ///
    /// # Errors
    /// As [`Pools::pool_query`].
    pub async fn pool_drain(&self, request: PoolDrainReq) -> Result<PoolDrainResp> {
        self.pass_on(Method::PoolDrain, request).await
    }

    /// Has a rebuild that was stopped go on, or begin at once.
    ///
    /// # Errors
    /// As [`Pools::pool_query`].
    pub async fn pool_rebuild_start(&self, request: PoolRebuildStartReq) -> Result<DaosResp> {
        explained(self.pass_on(Method::PoolRebuildStart, request).await?)
    }

    /// Has a rebuild wait.
    ///
    /// # Errors
    /// As [`Pools::pool_query`].
    pub async fn pool_rebuild_stop(&self, request: PoolRebuildStopReq) -> Result<DaosResp> {
        explained(self.pass_on(Method::PoolRebuildStop, request).await?)
    }

    /// Takes targets back into service. A rank whose storage was replaced gets as much of it as others have.
    ///
    /// # Errors
    /// As [`Pools::pool_query`].
    pub async fn pool_reintegrate(&self, mut request: PoolReintReq) -> Result<PoolReintResp> {
        request.tier_bytes = self.server.checked(&request.sys)?.ready_pool(&request.id)?.tier_bytes.clone();
        self.pass_on(Method::PoolReint, request).await
    }

    /// Lists containers.
    ///
    /// # Errors
    /// As [`Pools::pool_query`].
    pub async fn list_containers(&self, request: ListContReq) -> Result<ListContResp> {
        self.pass_on(Method::ListContainers, request).await
    }

    /// Sets the owner of a container.
    ///
    /// # Errors
    /// As [`Pools::pool_query`].
    pub async fn cont_set_owner(&self, request: ContSetOwnerReq) -> Result<DaosResp> {
        self.pass_on(Method::ContSetOwner, request).await
    }
}

/// Whether it is a change that another can take back, so that their order matters.
fn is_reversible(method: Method) -> bool {
    matches!(
        method,
        Method::PoolSetProp
            | Method::PoolOverwriteAcl
            | Method::PoolUpdateAcl
            | Method::PoolDeleteAcl
            | Method::ContSetOwner
            | Method::PoolExclude
            | Method::PoolDrain
            | Method::PoolReint
            | Method::PoolRebuildStart
            | Method::PoolRebuildStop
    )
}

/// What engines mean when they refuse to start or stop a rebuild.
fn explained(answer: DaosResp) -> Result<DaosResp> {
    Err(match Der::from_number(answer.status) {
        Some(Der::NONEXIST) => Der::NONEXIST.err("nothing is being rebuilt"),
        Some(Der::BUSY) => Der::BUSY.err("the rebuild is about to end"),
        Some(Der::RF) => Der::RF.err("too many ranks are away to make their data anew: bring some of them back"),
        _ => return Ok(answer),
    })
}

/// The ranks of a pool's service that are up.
fn service_ranks(state: &State, pool: &PoolService) -> Result<Vec<u32>> {
    let is_up = |rank: &u32| state.members.get(rank).is_some_and(|member| member.state.is_available());
    let ranks: Vec<u32> = pool.replicas.iter().copied().filter(is_up).collect();
    match ranks.is_empty() {
        false => Ok(ranks),
        true => Err(Der::NO_SERVICE.err(format!(
            "no service rank of pool {} is up (they are {})",
            pool.label,
            crate::system::ranks::format(pool.replicas.iter().copied())
        ))),
    }
}

/// The label among properties.
pub(super) fn label_of(properties: &[PoolProperty]) -> Option<&str> {
    let label = properties.iter().find(|property| property.number == PROP_LABEL)?;
    match label.value.as_ref()? {
        pool_property::Value::Strval(text) => Some(text),
        _ => None,
    }
}
