//! Engines joining the system, and events about them.

use super::relocate::relocate_members;
use crate::base::version;
use crate::node::server::Server;
use crate::system::membership::{CHANGING_EVENTS, on_event, on_join, on_join_after_restore};
use crate::system::state::State;
use daos_common::{Der, Result};
use daos_proto::ctl::HealthReq;
use daos_proto::mgmt::{JoinReq, JoinResp, join_resp};
use daos_proto::shared::{ClusterEventReq, ClusterEventResp};
use std::net::IpAddr;
use std::time::Duration;
use uuid::Uuid;

/// Longest address, URI and fault path of a member, bytes.
const TEXT_MAX: usize = 4096;
/// How long a member's old address has to answer.
const OLD_HOST_TIMEOUT: Duration = Duration::from_secs(4);

/// Makes an engine a member. A known UUID keeps its rank; a new one gets the next, or rank 0 when it is engine 0
/// of the first replica. `peer` is where the request came from; `None` for this host itself.
///
/// # Errors
/// `EXCLUDED` for a member that an administrator excluded, `NOTAPPLICABLE` for an engine that runs for a check while none is
/// wanted, or the reverse, `INVAL` or `EXIST` when the request contradicts what is known, and those of the database.
pub async fn join(server: &Server, request: JoinReq, peer: Option<IpAddr>) -> Result<JoinResp> {
    server.check_name(&request.sys)?;
    let uuid = Uuid::parse_str(&request.uuid)
        .map_err(|_| Der::INVAL.err(format!("join: {:?} is not a UUID", request.uuid)))?;
    if request.uri.is_empty() {
        return Err(Der::INVAL.err("join: the engine gave no fabric URI"));
    }
    let address = peer_address(&request.addr, peer);
    let is_address =
        address.rsplit_once(':').is_some_and(|(host, port)| !host.is_empty() && port.parse::<u16>().is_ok());
    if !is_address || [&address, &request.uri, &request.srv_fault_domain].iter().any(|text| text.len() > TEXT_MAX) {
        return Err(Der::INVAL.err(format!(
            "join: the engine's server is at {address:?}, its URI {:?}, its fault path {:?}: one isn't valid",
            request.uri, request.srv_fault_domain
        )));
    }
    let local = peer.is_none();
    let founds = server.config.replicas.first() == Some(&address);
    let moves = server.config.allow_address_change;
    if moves {
        relocate_members(server).await?;
    }
    let moves = moves || has_moved(server, uuid, &address).await?;
    let may_be_forgotten = request.rank != u32::MAX && server.replica()?.standing().was_recovered;
    let enter = |state: &State| match may_be_forgotten
        && !state.members.contains_key(&request.rank)
        && state.member_by_uuid(uuid).is_none()
    {
        true => on_join_after_restore(state, &request, (uuid, &address)),
        false => on_join(state, &request, (uuid, &address), founds, moves),
    };
    let state = server.replica()?.commit(enter).await?;
    let member = state.member_by_uuid(uuid).ok_or_else(|| Der::MISC.err("join: the member got lost"))?;
    tracing::info!("rank {} joined: engine {uuid} at {}, {}", member.rank, member.address, member.uri);
    Ok(JoinResp {
        status: 0,
        rank: member.rank,
        state: join_resp::State::In as i32,
        fault_domain: member.fault_domain.clone(),
        local_join: local,
        map_version: state.map_version,
        daos_version: version::packed(),
    })
}

/// Whether a member joins from a new address, and doesn't run at its old one. If it does, this is a copy of its storage.
async fn has_moved(server: &Server, uuid: Uuid, address: &str) -> Result<bool> {
    let state = server.replica()?.state();
    let Some(known) = state.member_by_uuid(uuid).filter(|known| known.address != address) else { return Ok(false) };
    let ask = async {
        server
            .caller
            .ctl(&known.address)
            .await
            .ok()?
            .host_health(HealthReq { sys: server.config.name.clone() })
            .await
            .ok()
    };
    let report = tokio::time::timeout(OLD_HOST_TIMEOUT, ask)
        .await
        .ok()
        .flatten()
        .map(tonic::Response::into_inner)
        .unwrap_or_default();
    let runs_there = report.engines.iter().any(|it| it.rank == known.rank && it.status != Der::NO_SERVICE.rc());
    if !runs_there {
        tracing::warn!("rank {} has moved from {} to {address}", known.rank, known.address);
    }
    Ok(!runs_there)
}

/// Takes an event from an engine or another server into the database.
///
/// # Errors
/// `INVAL` without an event; those of the database.
pub async fn cluster_event(server: &Server, request: &ClusterEventReq) -> Result<ClusterEventResp> {
    let Some(event) = &request.event else { return Err(Der::INVAL.err("cluster event without an event")) };
    if CHANGING_EVENTS.contains(&event.id) {
        server.replica()?.commit(|state| on_event(state, event)).await?;
    }
    Ok(ClusterEventResp { sequence: request.sequence, status: 0 })
}

/// The address of a server that doesn't know its own is the one that it called from.
pub(super) fn peer_address(address: &str, peer: Option<IpAddr>) -> String {
    match (address.strip_prefix("0.0.0.0:"), peer) {
        (Some(port), Some(IpAddr::V6(ip))) => format!("[{ip}]:{port}"),
        (Some(port), Some(ip)) => format!("{ip}:{port}"),
        _ => address.to_string(),
    }
}
