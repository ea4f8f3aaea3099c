//! The top of a target: starts the thread, opens pool shards and dispatches requests.

pub mod requests;
pub mod shards;
pub mod supervision;
pub mod thread;
