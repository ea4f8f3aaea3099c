//! The other engines: group map, SWIM, clocks, links, and RPCs to one rank or many.

mod clock_state;
mod clock_sync;
mod clock_vote;
pub mod cluster;
pub mod collective;
pub mod group_map;
mod lifeguard;
pub(crate) mod links;
pub mod liveness;
mod ports;
mod routes;
pub mod swim;
pub(crate) mod tree_broadcast;
