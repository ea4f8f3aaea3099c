//! The container service: lifecycle, handles, quotas, snapshots and rollback.

pub(crate) mod audit;
mod claim_table;
mod claims;
mod defaults;
mod destroy;
pub(crate) mod filter;
pub(crate) mod handles;
mod history;
pub(crate) mod lifecycle;
mod lost;
mod migration;
pub(crate) mod quota;
pub(crate) mod rollback;
pub(crate) mod snapshot;
pub mod state;
