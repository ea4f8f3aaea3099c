//! The management service: membership, pools, properties of the system.
//!
//! [`Mgmt`] has the operations as plain functions; `service` puts them behind gRPC. Nearly all of them need the host whose
//! replica of the system database leads. An operation on a pool is checked here and passed by dRPC to an engine
//! of this host, which knows how to reach the pool's service.

pub mod attach;
pub mod check;
mod erase;
mod exclude;
mod heal;
mod join;
mod pool;
mod pool_extend;
mod pool_ops;
pub mod pool_size;
mod replace;
mod secret;
pub(crate) mod service;
mod system_ops;

use crate::node::server::Server;
use crate::system::System;
use crate::system::state::State;
use daos_common::Result;
use std::sync::Arc;

pub use service::Replicas;

/// The management service's operations.
#[derive(Clone)]
pub struct Mgmt {
    server: Arc<Server>,
}

impl Mgmt {
    /// On `server`.
    pub fn new(server: Arc<Server>) -> Mgmt {
        Mgmt { server }
    }

    /// The database, to read from: it is the newest.
    fn system(&self) -> Result<Arc<System>> {
        self.server.system()
    }

    /// The database, to change it: that shows by itself whether this host leads.
    fn replica(&self) -> Result<Arc<System>> {
        self.server.replica()
    }

    /// Checks that a request is meant for this system, and gives the current state.
    ///
    /// # Errors
    /// `CONTROL_INCOMPAT` naming both systems; those of [`Server::system`].
    fn checked(&self, sys: &str) -> Result<Arc<State>> {
        self.check_name(sys)?;
        Ok(self.system()?.state())
    }

    fn check_name(&self, sys: &str) -> Result<()> {
        self.server.check_name(sys)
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
