//! Stands in for the `daos_server` and `daos_agent` beside engines and clients: believes every credential, answers from the system
//! database, and queues RAS events for it.

use crate::management::{Replicas, SYSTEM};
use daos_common::Der;
use daos_proto::drpc::{Handler, Method, Module, Peer, Reply, Status, decode_body};
use daos_proto::shared::RasEvent;
use daos_proto::{Message, auth, mgmt, srv};
use daos_server::system::member::Member;
use std::sync::atomic::{AtomicU32, Ordering};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};

/// Answers calls of engines and clients.
pub struct Host {
    replicas: Arc<Replicas>,
    events: Mutex<Vec<RasEvent>>,
    /// The `crt_timeout` that clients are told.
    pub timeout_s: AtomicU32,
}

impl Host {
    pub fn new(replicas: Arc<Replicas>) -> Host {
        Host { replicas, events: Mutex::default(), timeout_s: AtomicU32::new(20) }
    }

    /// The events that the management service is yet to get.
    pub fn events(&self) -> MutexGuard<'_, Vec<RasEvent>> {
        self.events.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

/// The credential that every client gets.
fn credential() -> auth::Credential {
    let identity =
        auth::Sys { machinename: "host".into(), user: "user@".into(), group: "group@".into(), ..Default::default() };
    let token = auth::Token { flavor: auth::Flavor::AuthSys as i32, data: identity.encode_to_vec() };
    auth::Credential { token: Some(token), verifier: None, origin: "agent".into() }
}

impl Handler for Host {
    fn modules(&self) -> &[Module] {
        &[Module::SecAgent, Module::Mgmt, Module::Srv, Module::Sec]
    }

    fn call(&self, _: Peer, method: Method, body: &[u8]) -> Reply {
        let state = self.replicas.state();
        let find = |name: &str| match state.ready_pool(name) {
            Ok(pool) => (0, pool.uuid.to_string(), pool.replicas.clone()),
            Err(_) => (Der::NONEXIST.rc(), String::new(), Vec::new()),
        };
        Ok(match method {
            Method::ValidateCreds => {
                let request: auth::ValidateCredReq = decode_body(body)?;
                let token = request.cred.and_then(|cred| cred.token);
                auth::ValidateCredResp { status: 0, token }.encode_to_vec()
            }
            Method::PoolFindByLabel => {
                let request: srv::PoolFindByLabelReq = decode_body(body)?;
                let (status, uuid, svcreps) = find(&request.label);
                srv::PoolFindByLabelResp { status, uuid, svcreps }.encode_to_vec()
            }
            Method::GetPoolSvc => {
                let request: srv::GetPoolSvcReq = decode_body(body)?;
                let (status, _, svcreps) = find(&request.uuid);
                srv::GetPoolSvcResp { status, svcreps }.encode_to_vec()
            }
            Method::ClusterEvent => {
                let request: daos_proto::shared::ClusterEventReq = decode_body(body)?;
                self.events().extend(request.event);
                Vec::new()
            }
            Method::RequestCreds => auth::GetCredResp { status: 0, cred: Some(credential()) }.encode_to_vec(),
            Method::GetAttachInfo => {
                let uri = |member: &Member| mgmt::get_attach_info_resp::RankUri {
                    rank: member.rank,
                    uri: member.uri.clone(),
                    ..Default::default()
                };
                let hint = mgmt::ClientNetHint {
                    provider: "memory".into(),
                    crt_timeout: self.timeout_s.load(Ordering::Relaxed),
                    ..Default::default()
                };
                mgmt::GetAttachInfoResp {
                    rank_uris: state.group().map(uri).collect(),
                    ms_ranks: state.group().map(|member| member.rank).collect(),
                    client_net_hint: Some(hint),
                    sys: SYSTEM.into(),
                    ..Default::default()
                }
                .encode_to_vec()
            }
            Method::NotifyPoolConnect | Method::NotifyPoolDisconnect | Method::NotifyExit => Vec::new(),
            _ => return Err(Status::UnknownMethod),
        })
    }
}
