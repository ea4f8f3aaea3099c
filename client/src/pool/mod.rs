//! Pool handles and the cached pool map.

pub mod handle;
pub mod targets;
