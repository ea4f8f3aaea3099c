//! Replicated service: a pool service's Raft replica (`daos_raft`) over a VOS store.

pub mod log;
pub mod machine;
pub mod network;
pub mod replica;
pub(crate) mod store;
pub mod types;
