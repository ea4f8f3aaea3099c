//! Pool handles and the cached pool map.

pub(crate) mod eviction;
pub mod handle;
pub mod targets;
