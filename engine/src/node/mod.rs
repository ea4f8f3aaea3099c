//! This engine by itself, and its calls to daos_server.

pub mod conditions;
pub mod credentials;
pub mod devices;
pub mod events;
pub mod find;
pub(crate) mod self_heal;
pub mod server_client;
pub mod service_disk;
pub mod state;
