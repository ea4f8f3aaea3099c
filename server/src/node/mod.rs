//! The state of this server.

pub mod address;
pub mod checking;
pub mod server;
