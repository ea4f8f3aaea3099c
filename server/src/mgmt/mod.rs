//! The management service: membership, pools, properties of the system.
//!
//! [`Mgmt`] holds its parts, and `service` puts them behind gRPC. Nearly all operations need the host whose replica of the system database
//! leads.
//!
//! | part | what | its state |
//! |---|---|---|
//! | `join`, `replace`, `secret` | what engines ask for when they start | |
//! | `attach`, `settings` | what clients need to reach the system; its attributes and properties | |
//! | [`Members`] | querying, stopping, starting, excluding and erasing ranks | |
//! | [`Pools`] | operations on existing pools, checked here and passed by dRPC to an engine of this host | the locks of renames, and each pool's newest change |
//! | [`PoolLifecycle`] | creating, extending and destroying pools | the lock that serialises them |
//! | [`Checks`] | `dmg check` | the check that is under way |

mod all_pools;
pub mod attach;
pub mod check;
mod erase;
mod exclude;
mod heal;
pub mod join;
mod ok_to_stop;
mod ordered;
mod pool;
mod pool_ops;
pub mod pool_size;
mod relocate;
mod rename;
pub(crate) mod replace;
mod retire;
pub(crate) mod secret;
mod selection;
pub(crate) mod service;
pub(crate) mod settings;
mod system_ops;

use crate::node::server::Server;
use std::sync::Arc;

pub use check::Checks;
pub use pool::PoolLifecycle;
pub use pool_ops::Pools;
pub use service::Replicas;
pub use system_ops::Members;

/// The management service of a server. Clones share their state.
#[derive(Clone)]
pub struct Mgmt {
    server: Arc<Server>,
    members: Members,
    pub(crate) pools: Pools,
    pub(crate) lifecycle: PoolLifecycle,
    checks: Checks,
}

impl Mgmt {
    /// To be made once for a server: a second one would not share its locks.
    pub(crate) fn new(server: Arc<Server>) -> Mgmt {
        let (members, pools) = (Members::new(Arc::clone(&server)), Pools::new(Arc::clone(&server)));
        let lifecycle = PoolLifecycle::new(Arc::clone(&server), pools.clone());
        let checks = Checks::new(Arc::clone(&server), members.clone(), pools.clone());
        Mgmt { server, members, pools, lifecycle, checks }
    }
}

#[cfg(test)]
mod tests {
    use crate::base::time::timestamp;
    use crate::node::server::strip_version;

    /// Aim: dates, leap days included.
    #[test]
    fn timestamps() {
        assert_eq!(timestamp(0), "1970-01-01T00:00:00.000+00:00");
        assert_eq!(timestamp(951_782_400), "2000-02-29T00:00:00.000+00:00");
        assert_eq!(timestamp(1_793_577_599), "2026-11-01T23:59:59.000+00:00");
    }

    /// Aim: a version behind the system's name is taken off, a hyphen in the name isn't.
    #[test]
    fn versions_behind_names() {
        assert_eq!(strip_version("sys-2.6.0"), "sys");
        assert_eq!(strip_version("my-sys"), "my-sys");
        assert_eq!(strip_version(""), "");
    }
}
