//! This rank's shards of pools, and its questions to their services.

pub mod pool_client;
pub(crate) mod pool_maps;
pub mod state;
pub mod targets;
