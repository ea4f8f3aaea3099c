//! Replicated service: a pool service's Raft replica (`daos_raft`) and its store.

mod admission;
mod blob;
pub(crate) mod health;
mod log;
mod machine;
mod network;
pub mod replica;
mod snapshot;
pub(crate) mod store;
pub mod types;
