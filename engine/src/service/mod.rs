//! The service thread as a whole, and the pools on this rank.

mod check;
pub(crate) mod creations;
mod device_moves;
mod orphan_pools;
pub mod pools;
mod recovery;
mod replicas;
pub mod state;
