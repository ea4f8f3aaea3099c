//! The addresses of members in a system on one host whose ports change from start to start, as those of `daos_server dev` do.
//!
//! The first engine that joins gets a group map with all the others. Their earlier ports may by now belong to a copy of this system, which
//! has the same pools and would take its requests. So all members get their new ports before any of them joins.

use crate::config::ServerConfig;
use crate::node::server::Server;
use crate::storage::superblock::Superblock;
use crate::system::member::Member;
use crate::system::state::{Change, State};
use daos_common::{Der, Result};
use std::collections::BTreeMap;
use std::net::SocketAddr;

/// Gives each member the address of this server, and the port that its engine has in the configuration.
///
/// # Errors
/// Those of the database.
pub(super) async fn relocate_members(server: &Server) -> Result<()> {
    let config = server.config.clone();
    let ports = tokio::task::spawn_blocking(move || ports_by_rank(&config)).await;
    for (rank, port) in ports.map_err(|_| Der::SHUTDOWN.err("the server ends"))? {
        let change =
            |state: &State| relocated(state.members.get(&rank)?, &server.address, port).map(Change::UpdateMember);
        if change(&server.replica()?.state()).is_some() {
            server.replica()?.commit(|state| Ok(change(state))).await?;
        }
    }
    Ok(())
}

/// An engine whose superblock can't be read reports that itself.
fn ports_by_rank(config: &ServerConfig) -> BTreeMap<u32, u16> {
    let rank_of = |index| Superblock::read(&config.superblock_dir(index)?, &config.name).ok()??.rank();
    let engines = config.engines.iter().enumerate();
    engines.filter_map(|(index, engine)| Some((rank_of(index)?, engine.fabric_port))).collect()
}

/// The member with its new addresses, unless it has them. Only URIs of providers on IP have a port.
fn relocated(member: &Member, address: &str, port: u16) -> Option<Member> {
    let uri = with_port(&member.uri, port).unwrap_or_else(|| member.uri.clone());
    (member.address != address || member.uri != uri).then(|| Member {
        address: address.to_owned(),
        uri,
        ..member.clone()
    })
}

fn with_port(uri: &str, port: u16) -> Option<String> {
    let (provider, place) = uri.split_once("://")?;
    Some(format!("{provider}://{}", SocketAddr::new(place.parse::<SocketAddr>().ok()?.ip(), port)))
}
