//! The container service: lifecycle, handles, quotas, snapshots and rollback.

pub(crate) mod filter;
pub(crate) mod handles;
pub(crate) mod lifecycle;
mod lost;
pub(crate) mod quota;
pub(crate) mod rollback;
pub(crate) mod snapshot;
pub mod state;
