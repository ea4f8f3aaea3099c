//! A target thread (upstream: xstream): the state that it owns, and its links to the service thread and to other targets.

pub mod count_cache;
pub(crate) mod failure;
pub mod lease_waiters;
pub(crate) mod lifetime;
pub mod load;
pub mod lock_waiters;
pub mod map_sync;
pub mod peers;
pub mod resends;
pub mod service_link;
pub mod state;
pub mod trouble;
