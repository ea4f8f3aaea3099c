//! The management service on gRPC. Methods that aren't here answer UNIMPLEMENTED.

use super::{Mgmt, join, replace, secret, settings};
use crate::base::reason;
use crate::node::server::Server;
use crate::system::events;
use daos_common::{Der, Result};
use daos_proto::control::status::{Elsewhere, numbered, status_of};
use daos_proto::drpc::Method;
use daos_proto::mgmt::mgmt_svc_server::MgmtSvc;
use daos_proto::mgmt::*;
use daos_proto::ms::Letter;
use daos_proto::ms::replicas_server::Replicas as ReplicasSvc;
use daos_proto::shared::{ClusterEventReq, ClusterEventResp};
use prost::Message;
use std::sync::Arc;
use tonic::{Request, Response, Status};

#[tonic::async_trait]
impl MgmtSvc for Mgmt {
    async fn join(&self, request: Request<JoinReq>) -> Result<Response<JoinResp>, Status> {
        let peer = request.remote_addr().map(|address| address.ip());
        let peer = peer.unwrap_or(std::net::IpAddr::V4(std::net::Ipv4Addr::LOCALHOST));
        let request = request.into_inner();
        let joined = match replace::check_replacement(&self.server, &request, Some(peer)).await {
            Ok(()) => join::join(&self.server, request, Some(peer)).await,
            Err(error) => Err(error),
        };
        self.answer(joined)
    }

    async fn system_engine_secret(&self, request: Request<EngineSecretReq>) -> Result<Response<EngineSecret>, Status> {
        self.answer(secret::engine_secret(&self.server, request.get_ref()).await)
    }

    async fn system_backup(&self, request: Request<SystemBackupReq>) -> Result<Response<SystemBackupResp>, Status> {
        let backup = async {
            self.server.check_name(&request.get_ref().sys)?;
            Ok(SystemBackupResp { snapshot: self.server.system()?.backup().await?.encode()? })
        };
        self.answer(backup.await)
    }

    async fn cluster_event(&self, request: Request<ClusterEventReq>) -> Result<Response<ClusterEventResp>, Status> {
        let request = request.into_inner();
        if let Some(event) = &request.event {
            events::log(event);
        }
        self.answer(join::cluster_event(&self.server, &request).await)
    }

    async fn leader_query(&self, request: Request<LeaderQueryReq>) -> Result<Response<LeaderQueryResp>, Status> {
        self.answer(self.members.leader_query(request.get_ref()).await)
    }

    async fn pool_create(&self, request: Request<PoolCreateReq>) -> Result<Response<PoolCreateResp>, Status> {
        self.answer(
            self.detached(request, |this, request| async move { this.lifecycle.pool_create(request).await }).await,
        )
    }

    async fn pool_destroy(&self, request: Request<PoolDestroyReq>) -> Result<Response<PoolDestroyResp>, Status> {
        self.answer(
            self.detached(request, |this, request| async move { this.lifecycle.pool_destroy(request).await }).await,
        )
    }

    async fn pool_evict(&self, request: Request<PoolEvictReq>) -> Result<Response<PoolEvictResp>, Status> {
        self.answer(self.pools.pool_evict(request.into_inner()).await)
    }

    async fn pool_exclude(&self, request: Request<PoolExcludeReq>) -> Result<Response<PoolExcludeResp>, Status> {
        self.answer(self.pools.pool_exclude(request.into_inner()).await)
    }

    async fn pool_drain(&self, request: Request<PoolDrainReq>) -> Result<Response<PoolDrainResp>, Status> {
        self.answer(self.pools.pool_drain(request.into_inner()).await)
    }

    async fn pool_extend(&self, request: Request<PoolExtendReq>) -> Result<Response<PoolExtendResp>, Status> {
        self.answer(
            self.detached(request, |this, request| async move { this.lifecycle.pool_extend(request).await }).await,
        )
    }

    async fn pool_resize(&self, request: Request<PoolResizeReq>) -> Result<Response<PoolResizeResp>, Status> {
        self.answer(
            self.detached(request, |this, request| async move { this.lifecycle.pool_resize(request).await }).await,
        )
    }

    async fn pool_reintegrate(&self, request: Request<PoolReintReq>) -> Result<Response<PoolReintResp>, Status> {
        self.answer(self.pools.pool_reintegrate(request.into_inner()).await)
    }

    async fn pool_rebuild_start(&self, request: Request<PoolRebuildStartReq>) -> Result<Response<DaosResp>, Status> {
        self.answer(self.pools.pool_rebuild_start(request.into_inner()).await)
    }

    async fn pool_rebuild_stop(&self, request: Request<PoolRebuildStopReq>) -> Result<Response<DaosResp>, Status> {
        self.answer(self.pools.pool_rebuild_stop(request.into_inner()).await)
    }

    async fn pool_upgrade(&self, request: Request<PoolUpgradeReq>) -> Result<Response<DaosResp>, Status> {
        self.answer(self.pools.pool_upgrade(request.into_inner()).await)
    }

    async fn pool_self_heal_eval(&self, request: Request<PoolSelfHealEvalReq>) -> Result<Response<DaosResp>, Status> {
        self.answer(self.pools.pool_self_heal(request.into_inner()).await)
    }

    async fn pool_query(&self, request: Request<PoolQueryReq>) -> Result<Response<PoolQueryResp>, Status> {
        self.answer(self.pools.pool_query(request.into_inner()).await)
    }

    async fn pool_query_target(
        &self,
        request: Request<PoolQueryTargetReq>,
    ) -> Result<Response<PoolQueryTargetResp>, Status> {
        self.answer(self.pools.pool_query_targets(request.into_inner()).await)
    }

    async fn pool_set_prop(&self, request: Request<PoolSetPropReq>) -> Result<Response<PoolSetPropResp>, Status> {
        self.answer(self.pools.pool_set_prop(request.into_inner()).await)
    }

    async fn pool_get_prop(&self, request: Request<PoolGetPropReq>) -> Result<Response<PoolGetPropResp>, Status> {
        self.answer(self.pools.pool_get_prop(request.into_inner()).await)
    }

    async fn pool_get_acl(&self, request: Request<GetAclReq>) -> Result<Response<AclResp>, Status> {
        self.answer(self.pools.pool_acl(Method::PoolGetAcl, request.into_inner()).await)
    }

    async fn pool_overwrite_acl(&self, request: Request<ModifyAclReq>) -> Result<Response<AclResp>, Status> {
        self.answer(self.pools.pool_acl(Method::PoolOverwriteAcl, request.into_inner()).await)
    }

    async fn pool_update_acl(&self, request: Request<ModifyAclReq>) -> Result<Response<AclResp>, Status> {
        self.answer(self.pools.pool_acl(Method::PoolUpdateAcl, request.into_inner()).await)
    }

    async fn pool_delete_acl(&self, request: Request<DeleteAclReq>) -> Result<Response<AclResp>, Status> {
        self.answer(self.pools.pool_acl(Method::PoolDeleteAcl, request.into_inner()).await)
    }

    async fn get_attach_info(&self, request: Request<GetAttachInfoReq>) -> Result<Response<GetAttachInfoResp>, Status> {
        self.answer(self.attach_info(request.get_ref()))
    }

    async fn list_pools(&self, request: Request<ListPoolsReq>) -> Result<Response<ListPoolsResp>, Status> {
        self.answer(self.pools.list_pools(request.get_ref()))
    }

    async fn list_containers(&self, request: Request<ListContReq>) -> Result<Response<ListContResp>, Status> {
        self.answer(self.pools.list_containers(request.into_inner()).await)
    }

    async fn cont_set_owner(&self, request: Request<ContSetOwnerReq>) -> Result<Response<DaosResp>, Status> {
        self.answer(self.pools.cont_set_owner(request.into_inner()).await)
    }

    async fn system_query(&self, request: Request<SystemQueryReq>) -> Result<Response<SystemQueryResp>, Status> {
        self.answer(self.members.system_query(request.get_ref()).await)
    }

    async fn system_stop(&self, request: Request<SystemStopReq>) -> Result<Response<SystemStopResp>, Status> {
        self.answer(self.members.system_stop(request.get_ref()).await)
    }

    async fn system_start(&self, request: Request<SystemStartReq>) -> Result<Response<SystemStartResp>, Status> {
        self.answer(self.members.system_start(request.get_ref()).await)
    }

    async fn system_drain(&self, request: Request<SystemDrainReq>) -> Result<Response<SystemDrainResp>, Status> {
        self.answer(self.pools.system_drain(request.get_ref()).await)
    }

    async fn system_ok_to_stop(&self, request: Request<SystemOkToStopReq>) -> Result<Response<OkToStopResp>, Status> {
        self.answer(self.pools.ok_to_stop(request.get_ref()).await)
    }

    async fn system_rebuild_manage(
        &self,
        request: Request<SystemRebuildManageReq>,
    ) -> Result<Response<SystemRebuildManageResp>, Status> {
        self.answer(self.pools.system_rebuild_manage(request.get_ref()).await)
    }

    async fn system_self_heal_eval(
        &self,
        request: Request<SystemSelfHealEvalReq>,
    ) -> Result<Response<DaosResp>, Status> {
        self.answer(self.pools.system_self_heal(request.get_ref()).await)
    }

    async fn system_erase(&self, request: Request<SystemEraseReq>) -> Result<Response<SystemEraseResp>, Status> {
        self.answer(
            self.detached(request, |this, request| async move { this.members.system_erase(&request).await }).await,
        )
    }

    async fn system_cleanup(&self, request: Request<SystemCleanupReq>) -> Result<Response<SystemCleanupResp>, Status> {
        self.answer(self.pools.system_cleanup(request.into_inner()).await)
    }

    async fn system_exclude(&self, request: Request<SystemExcludeReq>) -> Result<Response<SystemExcludeResp>, Status> {
        self.answer(self.members.system_exclude(request.get_ref()).await)
    }

    async fn system_check_enable(&self, request: Request<CheckEnableReq>) -> Result<Response<DaosResp>, Status> {
        self.answer(
            self.detached(request, |this, request| async move { this.checks.check_enable(&request).await }).await,
        )
    }

    async fn system_check_disable(&self, request: Request<CheckDisableReq>) -> Result<Response<DaosResp>, Status> {
        self.answer(
            self.detached(request, |this, request| async move { this.checks.check_disable(&request).await }).await,
        )
    }

    async fn system_check_start(&self, request: Request<CheckStartReq>) -> Result<Response<CheckStartResp>, Status> {
        self.answer(self.checks.check_start(request.get_ref()).await)
    }

    async fn system_check_stop(&self, request: Request<CheckStopReq>) -> Result<Response<CheckStopResp>, Status> {
        self.answer(self.checks.check_stop(request.get_ref()).await)
    }

    async fn system_check_query(&self, request: Request<CheckQueryReq>) -> Result<Response<CheckQueryResp>, Status> {
        self.answer(self.checks.check_query(request.get_ref()))
    }

    async fn system_check_set_policy(&self, request: Request<CheckSetPolicyReq>) -> Result<Response<DaosResp>, Status> {
        self.answer(self.checks.check_set_policy(request.get_ref()).await)
    }

    async fn system_check_get_policy(
        &self,
        request: Request<CheckGetPolicyReq>,
    ) -> Result<Response<CheckGetPolicyResp>, Status> {
        self.answer(self.checks.check_get_policy(request.get_ref()))
    }

    async fn system_check_repair(&self, request: Request<CheckActReq>) -> Result<Response<CheckActResp>, Status> {
        self.answer(self.checks.check_repair(request.get_ref()).await)
    }

    async fn system_set_attr(&self, request: Request<SystemSetAttrReq>) -> Result<Response<DaosResp>, Status> {
        self.answer(settings::set_attributes(&self.server, request.get_ref()).await)
    }

    async fn system_get_attr(&self, request: Request<SystemGetAttrReq>) -> Result<Response<SystemGetAttrResp>, Status> {
        self.answer(settings::get_attributes(&self.server, request.get_ref()))
    }

    async fn system_set_prop(&self, request: Request<SystemSetPropReq>) -> Result<Response<DaosResp>, Status> {
        self.answer(settings::set_properties(&self.server, request.get_ref()).await)
    }

    async fn system_get_prop(&self, request: Request<SystemGetPropReq>) -> Result<Response<SystemGetPropResp>, Status> {
        self.answer(settings::get_properties(&self.server, request.get_ref()))
    }
}

impl Mgmt {
    /// The answer to a call, an error if its status is one. Who should have asked another replica is told which.
    #[allow(clippy::result_large_err)] // tonic's type
    fn answer<T: Message>(&self, result: Result<T>) -> Result<Response<T>, Status> {
        let error = match result {
            Ok(message) => {
                let engines = reason::of_status(reason::status_in(&message), "the engines' part");
                return engines.map(|()| Response::new(message)).map_err(|error| numbered(&error));
            }
            Err(error) => error,
        };
        tracing::debug!("request refused: {error}");
        let replicas = self.server.config.replicas.clone();
        let is_elsewhere = match error.code() {
            Der::NOTLEADER | Der::NOTREPLICA => true,
            // This replica isn't up; others may be.
            Der::NO_SERVICE | Der::SHUTDOWN | Der::IO => replicas.len() > 1 && self.server.system().is_err(),
            _ => false,
        };
        let leader = || self.server.replica().ok().and_then(|replica| replica.leader());
        Err(match is_elsewhere {
            true => Elsewhere { leader: leader(), replicas }.refuse(&error),
            false => status_of(&error),
        })
    }

    /// Runs an operation to its end even if the caller goes away in the middle: one that was begun on the engines
    /// must be finished in the database.
    async fn detached<Q, R, Fut>(&self, request: Request<Q>, run: impl FnOnce(Mgmt, Q) -> Fut) -> Result<R>
    where
        Q: Send + 'static,
        R: Send + 'static,
        Fut: Future<Output = Result<R>> + Send + 'static,
    {
        match tokio::spawn(reason::kept(run(self.clone(), request.into_inner()))).await {
            Ok(result) => result,
            Err(error) => Err(Der::CANCELED.err(format!("the operation was cut off: {error}"))),
        }
    }
}

/// What other replicas of the system database ask.
pub struct Replicas {
    server: Arc<Server>,
}

impl Replicas {
    /// On `server`.
    pub fn new(server: Arc<Server>) -> Replicas {
        Replicas { server }
    }
}

#[tonic::async_trait]
impl ReplicasSvc for Replicas {
    async fn tell(&self, request: Request<Letter>) -> Result<Response<Letter>, Status> {
        let answer = async { self.server.replica()?.answer(request.into_inner().json).await };
        answer.await.map(|json| Response::new(Letter { json })).map_err(|error| status_of(&error))
    }
}
