//! RPCs to ranks, with retries.

pub mod ping;
pub mod retry;
pub(crate) mod send;
