//! What engines ask of their server: dRPC modules SRV and SEC on `daos_server.sock`.

use crate::access::credential;
use crate::mgmt::settings;
use crate::node::server::Server;
use crate::supervisor::report;
use crate::system::events;
use crate::system::state::{PoolService, PoolState};
use daos_common::{Der, Result};
use daos_proto::Message;
use daos_proto::auth::{ValidateCredReq, ValidateCredResp};
use daos_proto::drpc::{AsyncHandler, Method, Module, Peer, Reply, Status, decode_body};
use daos_proto::mgmt::{ListPoolsReq as MgmtListPools, SystemGetPropReq, SystemGetPropResp};
use daos_proto::shared::{ClusterEventReq, ClusterEventResp};
use daos_proto::srv::{
    GetPoolSvcReq, GetPoolSvcResp, ListPoolsReq, ListPoolsResp, NotifyReadyReq, PoolFindByLabelReq,
    PoolFindByLabelResp, list_pools_resp,
};
use std::sync::Arc;
use std::time::{Duration, Instant};

/// Answers the engines.
pub struct EngineCalls {
    /// When the management service has last failed to list the pools in time.
    timed_out_at: tokio::sync::Mutex<Option<Instant>>,
    server: Arc<Server>,
}

impl EngineCalls {
    /// For the engines of `server`.
    pub fn new(server: Arc<Server>) -> EngineCalls {
        EngineCalls { server, timed_out_at: Default::default() }
    }

    /// As [`EngineCalls::ask_for_pools`]. Without a quorum, the lookups of many clients must not hold up the engine's other calls, so
    /// those that have queued up behind a timeout fail at once.
    async fn pools(&self) -> Result<Vec<Found>> {
        const TIMEOUT: Duration = Duration::from_secs(5);
        const BACKOFF: Duration = Duration::from_secs(1);
        if self.timed_out_at.lock().await.is_none_or(|at| at.elapsed() >= BACKOFF) {
            if let Ok(pools) = tokio::time::timeout(TIMEOUT, self.ask_for_pools()).await {
                return pools;
            }
            *self.timed_out_at.lock().await = Some(Instant::now());
        }
        Err(Der::NOTLEADER.err("no leader of the management service answers"))
    }

    /// The pools of the system: from the database here, or from the host that leads.
    async fn ask_for_pools(&self) -> Result<Vec<Found>> {
        if self.server.leads().await {
            let state = self.server.system()?.state();
            let found = |pool: &PoolService| Found {
                uuid: pool.uuid.to_string(),
                label: pool.label.clone(),
                replicas: pool.replicas.clone(),
                ready: pool.state == PoolState::Ready,
            };
            return Ok(state.pools.values().map(found).collect());
        }
        let request = MgmtListPools { sys: self.server.config.name.clone() };
        let response = self
            .server
            .ask_leader(|mut client| {
                let request = request.clone();
                async move { client.list_pools(request).await }
            })
            .await?;
        let found = |pool: daos_proto::mgmt::list_pools_resp::Pool| Found {
            uuid: pool.uuid,
            label: pool.label,
            replicas: pool.svc_reps,
            ready: pool.state == PoolState::Ready.name(),
        };
        Ok(response.pools.into_iter().map(found).collect())
    }

    async fn find(&self, what: &str, matches: impl Fn(&Found) -> bool) -> Result<Found> {
        let found = self.pools().await?.into_iter().find(matches);
        match found {
            Some(pool) if pool.ready => Ok(pool),
            Some(_) => Err(Der::AGAIN.err(format!("pool {what} is being created or destroyed"))),
            None => Err(Der::NONEXIST.err(format!("pool {what} doesn't exist"))),
        }
    }

    async fn list_pools(&self, request: &ListPoolsReq) -> Reply {
        // The answer has no status, and an empty list would be taken for the truth.
        let pools = self.pools().await.map_err(|error| {
            tracing::warn!("list of pools for an engine: {error}");
            Status::Failure
        })?;
        let pools = pools
            .into_iter()
            .filter(|pool| pool.ready || request.include_all)
            .map(|pool| list_pools_resp::Pool { uuid: pool.uuid, label: pool.label, svcreps: pool.replicas })
            .collect();
        Ok(ListPoolsResp { pools }.encode_to_vec())
    }

    async fn cluster_event(&self, request: ClusterEventReq) -> ClusterEventResp {
        let sequence = request.sequence;
        let status = match request.event {
            None => Der::INVAL.rc(),
            Some(event) => {
                report::raise(&self.server, events::complete(event)).await;
                0
            }
        };
        ClusterEventResp { sequence, status }
    }

    async fn system_properties(&self, request: SystemGetPropReq) -> Result<SystemGetPropResp> {
        if self.server.leads().await {
            return settings::get_properties(&self.server, &request);
        }
        self.server
            .ask_leader(|mut client| {
                let request = request.clone();
                async move { client.system_get_prop(request).await }
            })
            .await
    }
}

struct Found {
    uuid: String,
    label: String,
    replicas: Vec<u32>,
    ready: bool,
}

impl AsyncHandler for EngineCalls {
    fn modules(&self) -> &[Module] {
        &[Module::Srv, Module::Sec]
    }

    async fn call(&self, peer: Peer, method: Method, body: Vec<u8>) -> Reply {
        match method {
            Method::NotifyReady => {
                let request: NotifyReadyReq = decode_body(&body)?;
                let delivered =
                    self.server.instance(request.instance_idx).and_then(|instance| instance.notify_ready(request));
                if let Err(error) = delivered {
                    tracing::error!("NOTIFY_READY from pid {}: {error}", peer.pid);
                    return Err(Status::Failure);
                }
                Ok(Vec::new())
            }
            Method::GetPoolSvc => {
                let request: GetPoolSvcReq = decode_body(&body)?;
                let found = self.find(&request.uuid, |pool| pool.uuid.eq_ignore_ascii_case(&request.uuid)).await;
                let response = match found {
                    Ok(pool) => GetPoolSvcResp { status: 0, svcreps: pool.replicas },
                    Err(error) => GetPoolSvcResp { status: error.rc(), ..Default::default() },
                };
                Ok(response.encode_to_vec())
            }
            Method::PoolFindByLabel => {
                let request: PoolFindByLabelReq = decode_body(&body)?;
                let response = match self.find(&request.label, |pool| pool.label == request.label).await {
                    Ok(pool) => PoolFindByLabelResp { status: 0, uuid: pool.uuid, svcreps: pool.replicas },
                    Err(error) => PoolFindByLabelResp { status: error.rc(), ..Default::default() },
                };
                Ok(response.encode_to_vec())
            }
            Method::ListPools => self.list_pools(&decode_body(&body)?).await,
            Method::ClusterEvent => Ok(self.cluster_event(decode_body(&body)?).await.encode_to_vec()),
            Method::GetSysProps => match self.system_properties(decode_body(&body)?).await {
                Ok(response) => Ok(response.encode_to_vec()),
                Err(error) => {
                    tracing::warn!("system properties for an engine: {error}");
                    Err(Status::Failure)
                }
            },
            Method::ValidateCreds => {
                let request: ValidateCredReq = decode_body(&body)?;
                let answer =
                    match credential::check(request.cred, &self.server.caller, &self.server.config.client_cert_dir) {
                        Ok(token) => ValidateCredResp { status: 0, token: Some(token) },
                        Err(error) => {
                            tracing::warn!("credential refused: {error}");
                            ValidateCredResp { status: error.rc(), token: None }
                        }
                    };
                Ok(answer.encode_to_vec())
            }
            _ => Err(Status::UnknownMethod),
        }
    }
}
