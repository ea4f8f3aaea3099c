//! Finds out whether this host is one of `mgmt_svc_replicas`, and by which address it is known.

use super::server::place_at;
use crate::base::sys;
use crate::config::ServerConfig;
use crate::system::replica::Place;
use daos_proto::control::{Caller, Component};
use std::net::SocketAddr;
use std::time::Duration;

/// How long a host may take to be known by its name.
const NAME_TIMEOUT: Duration = Duration::from_secs(60);

/// The replica of the system database that this host has, if it has one.
pub async fn place(config: &ServerConfig) -> Option<Place> {
    let (is_replica, address) = place_in_system(config).await;
    // Nobody is called as long as it isn't open.
    place_at(config, address, &Caller::insecure(Component::Server)).filter(|_| is_replica)
}

/// Whether this host has a replica of the database, and the address by which it is known. Where addresses come with their hosts, as those
/// of pods do, a name is known a little later, and stands for the old address until then: a host that finds its own among the replicas
/// waits for that.
pub(crate) async fn place_in_system(config: &ServerConfig) -> (bool, String) {
    let deadline = tokio::time::Instant::now() + NAME_TIMEOUT;
    let mut is_first = true;
    loop {
        for replica in &config.replicas {
            match is_own_address(replica, config.port).await {
                Some(true) => return (true, replica.clone()),
                None if is_first => tracing::warn!("mgmt_svc_replicas: {replica} can't be resolved"),
                _ => {}
            }
        }
        let own = config.replicas.iter().find(|replica| is_own_name(replica, config.port));
        let Some(own) = own.filter(|_| tokio::time::Instant::now() < deadline) else {
            return (false, format!("0.0.0.0:{}", config.port));
        };
        if std::mem::take(&mut is_first) {
            tracing::info!("{own} isn't an address of this host yet; waiting up to {NAME_TIMEOUT:?}");
        }
        tokio::time::sleep(Duration::from_secs(1)).await;
    }
}

/// Whether `host:port` has our port, and a host whose name begins as this one's.
fn is_own_name(address: &str, port: u16) -> bool {
    let host = address.strip_suffix(&format!(":{port}"));
    host.and_then(|host| host.split('.').next()).is_some_and(|first| first.eq_ignore_ascii_case(&sys::host_name()))
}

/// Whether `host:port` is this host and our port: an address is ours if a socket can be bound to it. `None`: nobody knows the host.
async fn is_own_address(address: &str, port: u16) -> Option<bool> {
    let found = tokio::net::lookup_host(address).await.ok()?;
    Some(found.into_iter().any(|a| a.port() == port && std::net::UdpSocket::bind(SocketAddr::new(a.ip(), 0)).is_ok()))
}
