//! The top of the service thread: starts it, checks rights and dispatches requests.

pub(crate) mod access;
pub(crate) mod debug;
pub mod link;
pub mod pool;
pub mod reply;
pub mod requests;
pub mod thread;
pub(crate) mod watchdog;
