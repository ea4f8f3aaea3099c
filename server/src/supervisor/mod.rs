//! Keeps this host's engines running, joined and supplied with the group map, and answers their calls.

pub mod drpc;
pub mod engine;
pub(crate) mod group_map;
pub mod report;
mod restarts;
pub(crate) mod secret;
