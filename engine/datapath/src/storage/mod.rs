//! Where pools are stored: the engine's directory, its block devices, and the store of a pool shard.

mod data;
pub mod directory;
pub mod media;
pub(crate) mod prefill;
pub mod store;
pub mod tier;
