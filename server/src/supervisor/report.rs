//! What this host tells the management service, wherever that leads: joins and RAS events.

use super::secret;
use crate::engine::instance::Instance;
use crate::mgmt::join::{self, cluster_event};
use crate::mgmt::replace::check_replacement;
use crate::node::server::{LOG_EVERY, Server};
use crate::storage::superblock::Superblock;
use crate::system::events;
use daos_common::{Der, Error, Result};
use daos_proto::mgmt::engine_secret_req::Holder;
use daos_proto::mgmt::{JoinReq, JoinResp};
use daos_proto::shared::{ClusterEventReq, RasEvent};
use daos_proto::srv::NotifyReadyReq;
use std::sync::{Arc, PoisonError};
use std::time::Duration;

/// How long joining is tried in all.
const JOIN_TOTAL: Duration = Duration::from_secs(3600);
/// Between two attempts to join.
const JOIN_PAUSE: Duration = Duration::from_secs(1);

/// Has the engine join the system: here, or at the host that holds the database. Tries for an hour.
///
/// # Errors
/// A refusal, or the last failure when the hour is over.
pub async fn join_system(
    server: &Arc<Server>,
    index: usize,
    superblock: &Superblock,
    ready: &NotifyReadyReq,
) -> Result<JoinResp> {
    let request = JoinReq {
        sys: server.config.name.clone(),
        uuid: superblock.uuid.to_string(),
        rank: superblock.rank().unwrap_or(u32::MAX),
        uri: ready.uri.clone(),
        nctxs: ready.nctxs,
        addr: server.address.clone(),
        srv_fault_domain: server.config.fault_path_of(index),
        idx: u32::try_from(index).unwrap_or(u32::MAX),
        incarnation: ready.incarnation,
        secondary_uris: ready.secondary_uris.clone(),
        secondary_nctxs: ready.secondary_nctxs.clone(),
        check_mode: ready.check_mode,
        replace: server.instances.get(index).is_some_and(|instance| instance.replaces()),
    };
    let deadline = tokio::time::Instant::now() + JOIN_TOTAL;
    let mut failures = 0_u32;
    loop {
        let error = match join_once(server, &request).await {
            Ok(response) => return Ok(response),
            Err(error) => error,
        };
        let passing = matches!(
            error.code(),
            Der::UNREACH | Der::TIMEDOUT | Der::NO_SERVICE | Der::AGAIN | Der::NOTREPLICA | Der::NOTLEADER
        );
        if !passing || tokio::time::Instant::now() >= deadline {
            return Err(error.at("joining the system"));
        }
        if failures.is_multiple_of(LOG_EVERY) {
            tracing::warn!("engine {index} can't join yet: {error}");
        }
        failures += 1;
        tokio::time::sleep(JOIN_PAUSE).await;
    }
}

async fn join_once(server: &Arc<Server>, request: &JoinReq) -> Result<JoinResp> {
    if let Some(instance) = server.instances.get(request.idx as usize) {
        let holder = Holder { uuid: request.uuid.clone(), incarnation: request.incarnation };
        secret::before_join(server, instance, holder).await?;
    }
    if server.leads().await {
        check_replacement(server, request, None).await?;
        return join::join(server, request.clone(), None).await;
    }
    server
        .ask_leader(|mut client| {
            let request = request.clone();
            async move { client.join(request).await }
        })
        .await
}

/// Logs a RAS event and delivers it to the management service.
pub async fn raise(server: &Arc<Server>, event: RasEvent) {
    events::log(&event);
    let sequence = {
        let mut next = server.event_sequence.lock().unwrap_or_else(PoisonError::into_inner);
        *next += 1;
        *next
    };
    let request = ClusterEventReq { sequence, event: Some(event) };
    let outcome = match server.leads().await {
        true => cluster_event(server, &request).await.map(|_| ()),
        false => send_event(server, request).await,
    };
    if let Err(error) = outcome {
        tracing::debug!("RAS event not delivered: {error}");
    }
}

async fn send_event(server: &Arc<Server>, request: ClusterEventReq) -> Result<()> {
    server
        .ask_leader(|mut client| {
            let request = request.clone();
            async move { client.cluster_event(request).await }
        })
        .await
        .map(|_| ())
}

/// Reports that an engine ended unasked. Doesn't wait for the report: the restart must not. The incarnation in it
/// tells a late report from one about the next life.
pub(crate) fn engine_died(server: &Arc<Server>, instance: &Instance, reason: &Error) {
    let status = instance.status();
    let Some(rank) = status.rank else { return };
    let event = events::engine_died(rank, status.incarnation, instance.index, reason);
    let server = Arc::clone(server);
    tokio::spawn(async move { raise(&server, event).await });
}

pub(crate) fn join_failed(server: &Arc<Server>, instance: &Instance, reason: &Error) {
    let event = events::join_failed(instance.index, reason);
    let server = Arc::clone(server);
    tokio::spawn(async move { raise(&server, event).await });
}
