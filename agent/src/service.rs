//! The dRPC calls that libdaos makes.

use crate::attach::AttachCache;
use crate::config::AgentConfig;
use crate::credential::Credentials;
use crate::fabric::Fabric;
use crate::monitor::Monitor;
use daos_common::{Der, Error, Result};
use daos_proto::Message;
use daos_proto::auth::{DataKey, GetCredResp};
use daos_proto::drpc::{AsyncHandler, Method, Module, Peer, Reason, Reply, Status, decode_body};
use daos_proto::mgmt::{ClientTelemetryResp, GetAttachInfoReq, GetAttachInfoResp, PoolMonitorReq};
use std::sync::Arc;
use tokio::sync::Notify;

/// Everything that a call needs.
#[derive(Debug)]
pub struct Service {
    pub config: AgentConfig,
    pub fabric: Fabric,
    pub attach: AttachCache,
    pub credentials: Arc<Credentials>,
    pub monitor: Monitor,
    /// Told when a mount connects, so that [`crate::handover`] records it at once.
    pub mount_connected: Notify,
}

impl Service {
    /// For the machine and the configuration; nothing is asked of anyone yet.
    pub fn new(config: AgentConfig) -> Service {
        Service {
            fabric: Fabric::detect(&config),
            config,
            attach: AttachCache::default(),
            credentials: Arc::default(),
            monitor: Monitor::default(),
            mount_connected: Notify::new(),
        }
    }

    async fn attach_info(&self, peer: Peer, body: &[u8]) -> Reply {
        let request: GetAttachInfoReq = decode_body(body)?;
        let answer = self.attach.answer(&request, peer.pid, &self.config, &self.fabric).await;
        Ok(answer.map(|answer| answer.encode_to_vec()).unwrap_or_else(|error| {
            tracing::error!(pid = peer.pid, %error, "attach information refused");
            let reason = Reason { rc: error.rc(), text: error.message().to_owned() };
            [GetAttachInfoResp { status: error.rc(), ..Default::default() }.encode_to_vec(), reason.encode_to_vec()]
                .concat()
        }))
    }

    async fn credential(&self, peer: Peer) -> Reply {
        let credentials = Arc::clone(&self.credentials);
        let config = self.config.clone();
        let made = tokio::task::spawn_blocking(move || credentials.of(peer, &config)).await;
        Ok(match made.unwrap_or_else(|_| Err(Der::MISC.err("the user lookup was cut off"))) {
            Ok(credential) => GetCredResp { status: 0, cred: Some(credential) }.encode_to_vec(),
            Err(error) => {
                tracing::error!(pid = peer.pid, uid = peer.uid, gid = peer.gid, %error, "credential refused");
                let reason = Reason { rc: Der::MISC.rc(), text: error.message().to_owned() };
                [GetCredResp { status: reason.rc, cred: None }.encode_to_vec(), reason.encode_to_vec()].concat()
            }
        })
    }

    /// A notification has no answer body; whatever is wrong with it is the agent's to log, not the caller's failure.
    fn noted(&self, peer: Peer, what: &str, outcome: Result<()>) -> Reply {
        if let Err(error) = outcome {
            tracing::warn!(pid = peer.pid, %error, "{what} not noted");
        }
        Ok(Vec::new())
    }

    fn other_system(&self, request: &PoolMonitorReq) -> Option<Error> {
        let other = !request.sys.is_empty() && request.sys != self.config.name;
        other.then(|| Der::INVAL.err(format!("system {:?} isn't served here", request.sys)))
    }
}

fn key_reply(peer: Peer, answer: Result<DataKey>) -> Reply {
    Ok(answer.map(|answer| answer.encode_to_vec()).unwrap_or_else(|error| {
        tracing::warn!(pid = peer.pid, uid = peer.uid, %error, "data key refused");
        let reason = Reason { rc: error.rc(), text: error.message().to_owned() };
        [DataKey { status: error.rc(), ..DataKey::default() }.encode_to_vec(), reason.encode_to_vec()].concat()
    }))
}

impl AsyncHandler for Service {
    /// What libraries send is short, and every user can send.
    const REQUEST_BYTES_MAX: usize = 64 << 10;

    fn modules(&self) -> &[Module] {
        &[Module::SecAgent, Module::Mgmt]
    }

    async fn call(&self, peer: Peer, method: Method, body: Vec<u8>) -> Reply {
        tracing::debug!(pid = peer.pid, uid = peer.uid, %method, "call");
        match method {
            Method::RequestCreds => self.credential(peer).await,
            Method::WrapKey => key_reply(peer, self.config.keys.wrap(peer, decode_body(&body)?).await),
            Method::UnwrapKey => key_reply(peer, self.config.keys.unwrap(peer, decode_body(&body)?).await),
            Method::GetAttachInfo => self.attach_info(peer, &body).await,
            Method::NotifyPoolConnect => {
                let request: PoolMonitorReq = decode_body(&body)?;
                let outcome = match self.other_system(&request) {
                    Some(error) => Err(error),
                    None => self.monitor.connected(peer.pid, &request),
                };
                if request.outlasts_agent {
                    self.mount_connected.notify_one();
                }
                self.noted(peer, "pool connection", outcome)
            }
            Method::NotifyPoolDisconnect => {
                let request: PoolMonitorReq = decode_body(&body)?;
                self.noted(peer, "pool disconnection", self.monitor.disconnected(peer.pid, &request))
            }
            Method::NotifyExit => {
                self.monitor.exited(peer.pid);
                Ok(Vec::new())
            }
            // Its metrics say by themselves whose they are.
            Method::SetupClientTelem => {
                let agent_uid = i32::try_from(rustix::process::geteuid().as_raw()).unwrap_or(-1);
                let status = if self.config.telemetry.is_enabled { 0 } else { Der::UNINIT.rc() };
                Ok(ClientTelemetryResp { status, agent_uid }.encode_to_vec())
            }
            _ => Err(Status::UnknownMethod),
        }
    }
}
