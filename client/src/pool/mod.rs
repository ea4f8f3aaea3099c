//! Pool handles and the cached pool map.

pub(crate) mod eviction;
pub mod handle;
mod lookup;
pub mod targets;
