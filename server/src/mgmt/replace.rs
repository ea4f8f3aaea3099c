//! An engine with empty storage that takes the place of one with the same addresses (`dmg storage format --replace`).

use super::join::peer_address;
use super::pool_ops::Pools;
use crate::node::server::Server;
use crate::system::membership::predecessor;
use crate::system::ranks;
use crate::system::state::PoolState;
use daos_common::{Der, Error, Result};
use daos_proto::mgmt::{JoinReq, PoolQueryReq};
use std::net::IpAddr;
use std::sync::Arc;

/// Asks a pool for the ranks with targets in service (`DAOS_PIB` bit).
const ASK_ENABLED: u64 = 1 << 2;

/// Checks that no pool takes the replaced rank for one in service: it would be read from.
///
/// # Errors
/// `BUSY` naming the pools; those of the calls to them.
pub async fn check_replacement(server: &Arc<Server>, request: &JoinReq, peer: Option<IpAddr>) -> Result<()> {
    if !request.replace {
        return Ok(());
    }
    let state = server.checked(&request.sys)?;
    let address = peer_address(&request.addr, peer);
    let Some(old) = predecessor(&state, &address, &request.uri) else { return Ok(()) };
    let mut serving = Vec::new();
    // A pool whose only service replica was on that rank can't be asked, nor used.
    let is_alive = |replicas: &[u32]| replicas.iter().any(|rank| *rank != old.rank);
    let pools = state.pools.values().filter(|pool| pool.state == PoolState::Ready && pool.ranks.contains(&old.rank));
    for pool in pools.filter(|pool| is_alive(&pool.replicas)) {
        let query = PoolQueryReq { id: pool.uuid.to_string(), query_mask: ASK_ENABLED, ..Default::default() };
        let answer = Pools::new(Arc::clone(server)).pool_query(query).await?;
        Error::from_status(answer.status, format!("pool {}", pool.label))?;
        if ranks::parse(&answer.enabled_ranks)?.contains(&old.rank) {
            serving.push(pool.label.clone());
        }
    }
    match serving.is_empty() {
        true => Ok(()),
        false => Err(Der::BUSY.err(format!(
            "rank {} can't be replaced while pools have it in service: {}; they exclude it by themselves when it is dead, \
             or run `dmg pool exclude`",
            old.rank,
            serving.join(", ")
        ))),
    }
}
