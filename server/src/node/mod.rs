//! The state of this server.

pub mod address;
pub(crate) mod health;
pub mod server;
