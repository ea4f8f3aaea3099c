//! Open objects: their layout, and RPCs to one shard. Knows no transactions.

pub mod anchor;
pub mod flags;
pub mod handle;
pub mod listed_keys;
pub mod route;
pub mod split;
