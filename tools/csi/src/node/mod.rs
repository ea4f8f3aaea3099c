//! CSI's Node service. Staging has the [`mounter`] run one dfuse for a volume; publishing is a bind mount of that, for one pod.
//!
//! The mount table is its only record: the source of a mount is its volume ID. Unpublishing and unstaging need neither DAOS nor the
//! mounter, so pods can always be deleted.
//!
//! Cost: each call reads the node's mount table a few times.

mod dfuse;
mod ledger;
pub mod mounter;
mod mounts;
mod registration;

use crate::base::calls::{Answer, Guard, InFlight, call};
use crate::base::identity::Driver;
use crate::base::socket::{Socket, channel};
use crate::base::volume::{Access, Restrictions, VolumeId};
use crate::csi::identity_server::IdentityServer;
use crate::csi::node_server::{self, NodeServer};
use crate::csi::{
    Capability, Empty, NodeCapabilities, NodeInfo, NodeRpc, PublishRequest, RpcCapability, StageRequest, VolumeAtPath,
    VolumeStats,
};
use crate::packages::mounter::mounter_client::MounterClient;
use crate::packages::mounter::{MountRequest, UsageRequest};
use mounts::{Mount, check_path};
use std::error::Error;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::Duration;
use tonic::service::Routes;
use tonic::transport::Channel;
use tonic::{Request, Response, Status};

/// How much longer than the mounter a call waits, so that the mounter's error arrives.
const MARGIN: Duration = Duration::from_secs(5);

/// The service.
pub struct Node {
    id: String,
    mounter: MounterClient<Channel>,
    /// By path.
    in_flight: InFlight,
    timeout: Duration,
}

/// Serves until SIGTERM or SIGINT; with a `registry`, the kubelet learns of it.
///
/// # Errors
/// A socket can't be made.
pub async fn serve(node: Node, endpoint: &Path, registry: Option<&Path>) -> daos_common::Result<()> {
    let routes = Routes::new(IdentityServer::new(Driver)).add_service(NodeServer::new(node));
    let serving = Socket::bind(endpoint).await?.serve(routes);
    match registry {
        Some(registry) => tokio::try_join!(serving, registration::serve(registry, endpoint)).map(drop),
        None => serving.await,
    }
}

impl Node {
    /// One whose calls wait `timeout` for DAOS.
    ///
    /// # Errors
    /// `INVAL`: `mounter` can't be a socket.
    pub fn new(id: String, mounter: &Path, timeout: Duration) -> daos_common::Result<Node> {
        Ok(Node { id, mounter: MounterClient::new(channel(mounter)?), in_flight: InFlight::default(), timeout })
    }

    async fn stage(&self, request: &StageRequest) -> Answer<Empty> {
        let staging = check_path("staging path", &request.staging_target_path)?;
        let access = Access::of(request.volume_capability.as_ref())?;
        let volume = VolumeId::parse(&request.volume_id)?;
        let _guard = self.take(&staging)?;
        self.mount(&volume, &request.staging_target_path, access.dfuse_options).await
    }

    async fn publish(&self, request: &PublishRequest) -> Answer<Empty> {
        let target = check_path("target path", &request.target_path)?;
        let staging = check_path("staging path", &request.staging_target_path)?;
        let Access { mut restrictions, dfuse_options } = Access::of(request.volume_capability.as_ref())?;
        restrictions.read_only |= request.readonly;
        let volume = VolumeId::parse(&request.volume_id)?;
        let guard = self.take(&target)?;
        // The kubelet doesn't stage again while other pods have the volume, even if its dfuse has died.
        self.mount(&volume, &request.staging_target_path, dfuse_options).await?;
        guard.blocking(move || publish(&volume, &staging, &target, restrictions)).await
    }

    async fn stats(&self, request: &VolumeAtPath) -> Answer<VolumeStats> {
        if request.path.is_empty() {
            return Err(Status::invalid_argument("the volume path is missing"));
        }
        let (volume, path) = (VolumeId::parse(&request.volume_id)?, PathBuf::from(&request.path));
        // A key of its own: it must not keep a pod from being deleted.
        let guard = self.in_flight.take(&format!("usage of {}", request.path))?;
        let mount = guard.blocking(move || Mount::at(&mounts::resolve(&path)?)).await?;
        let mount = mount.filter(|mount| mount.shows(&volume));
        let device =
            mount.ok_or_else(|| Status::not_found(format!("it isn't mounted at {:.300?}", request.path)))?.device;
        let usage = UsageRequest { volume_id: volume.to_string(), device, timeout_ms: self.timeout_ms() };
        self.mounter.clone().usage(usage).await.map(Response::into_inner).map_err(of_mounter)
    }

    async fn unpublish(&self, request: &VolumeAtPath) -> Answer<Empty> {
        let target = check_path("target path", &request.path)?;
        let (volume, guard) = (VolumeId::parse(&request.volume_id)?, self.take(&target)?);
        let work = move || {
            let target = mounts::resolve(&target)?;
            mounts::detach_volume(&volume, &target)?;
            mounts::remove_directory(&target)
        };
        guard.blocking(work).await.map(|()| Empty {})
    }

    async fn unstage(&self, request: &VolumeAtPath) -> Answer<Empty> {
        let staging = check_path("staging path", &request.path)?;
        let (volume, guard) = (VolumeId::parse(&request.volume_id)?, self.take(&staging)?);
        guard.blocking(move || mounts::detach_volume(&volume, &mounts::resolve(&staging)?)).await.map(|()| Empty {})
    }

    async fn mount(&self, volume: &VolumeId, path: &str, options: Vec<String>) -> Answer<Empty> {
        let timeout_ms = self.timeout_ms();
        let request = MountRequest { volume_id: volume.to_string(), path: path.into(), options, timeout_ms };
        self.mounter.clone().mount(request).await.map(Response::into_inner).map_err(of_mounter)
    }

    fn take(&self, path: &Path) -> Answer<Arc<Guard>> {
        self.in_flight.take(&path.to_string_lossy())
    }

    fn timeout_ms(&self) -> u64 {
        self.timeout.as_millis() as u64
    }

    async fn call<T>(
        &self,
        doing: &str,
        volume_id: &str,
        work: impl Future<Output = Answer<T>>,
    ) -> Answer<Response<T>> {
        call(&format!("{doing} volume {volume_id:.300}"), self.timeout + MARGIN, work).await
    }
}

fn publish(volume: &VolumeId, staging: &Path, target: &Path, restrictions: Restrictions) -> Answer<Empty> {
    let (staging, target) = (mounts::resolve(staging)?, mounts::resolve(target)?);
    let staged = Mount::of(volume, &staging)?.ok_or_else(|| {
        Status::failed_precondition(format!(
            "the mounter's mount at {staging:?} isn't seen here: both need that directory with mountPropagation Bidirectional"
        ))
    })?;
    // dfuse mounts read-only what it may not write.
    let restrictions =
        Restrictions { read_only: restrictions.read_only || staged.restrictions.read_only, ..restrictions };
    match Mount::of(volume, &target)? {
        Some(found) if found.restrictions != restrictions => {
            return Err(Status::already_exists(format!("it is mounted at {target:?} with other options")));
        }
        Some(found) if found.device == staged.device => return Ok(Empty {}),
        Some(_dead) => mounts::detach_volume(volume, &target)?,
        None => mounts::make_directory(&target)?,
    }
    mounts::bind_device(&staging, &staged.device, &target, restrictions)?;
    tracing::info!(%volume, ?target, read_only = restrictions.read_only, "published");
    Ok(Empty {})
}

/// Tells a mounter that can't be reached from one that refuses.
fn of_mounter(status: Status) -> Status {
    match status.source() {
        Some(_) => Status::unavailable(format!("is daos_csi mounter running on this node? {}", status.message())),
        None => status,
    }
}

#[tonic::async_trait]
impl node_server::Node for Node {
    async fn node_get_info(&self, _: Request<Empty>) -> Answer<Response<NodeInfo>> {
        Ok(Response::new(NodeInfo { node_id: self.id.clone() }))
    }

    async fn node_get_capabilities(&self, _: Request<Empty>) -> Answer<Response<NodeCapabilities>> {
        let all = [NodeRpc::StageUnstageVolume, NodeRpc::GetVolumeStats];
        let capabilities = all.map(|rpc| RpcCapability { rpc: Some(Capability { r#type: rpc.into() }) }).into();
        Ok(Response::new(NodeCapabilities { capabilities }))
    }

    async fn node_stage_volume(&self, request: Request<StageRequest>) -> Answer<Response<Empty>> {
        self.call("staging", &request.get_ref().volume_id, self.stage(request.get_ref())).await
    }

    async fn node_publish_volume(&self, request: Request<PublishRequest>) -> Answer<Response<Empty>> {
        self.call("publishing", &request.get_ref().volume_id, self.publish(request.get_ref())).await
    }

    async fn node_get_volume_stats(&self, request: Request<VolumeAtPath>) -> Answer<Response<VolumeStats>> {
        self.call("measuring", &request.get_ref().volume_id, self.stats(request.get_ref())).await
    }

    async fn node_unpublish_volume(&self, request: Request<VolumeAtPath>) -> Answer<Response<Empty>> {
        self.call("unpublishing", &request.get_ref().volume_id, self.unpublish(request.get_ref())).await
    }

    async fn node_unstage_volume(&self, request: Request<VolumeAtPath>) -> Answer<Response<Empty>> {
        self.call("unstaging", &request.get_ref().volume_id, self.unstage(request.get_ref())).await
    }
}
