//! The other engines: group map, SWIM, and RPCs to one rank or many.

pub mod cluster;
pub mod collective;
pub mod group_map;
pub mod liveness;
pub mod swim;
pub(crate) mod tree_broadcast;
