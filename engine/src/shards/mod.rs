//! This rank's shards of pools, and its questions to their services.

mod gray_failures;
mod growth;
mod monitor;
pub mod pool_client;
mod pool_leases;
pub(crate) mod pool_maps;
mod probation;
mod renewal;
pub mod state;
pub mod targets;
