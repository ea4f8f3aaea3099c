//! The state of this server.

pub mod address;
pub(crate) mod health;
mod relay;
pub mod server;
