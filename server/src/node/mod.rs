//! The state of this server.

pub mod address;
pub mod checking;
pub(crate) mod health;
pub mod server;
