//! Open objects: their layout, and RPCs to one shard. Only the operations of `file` know transactions.

pub mod anchor;
pub(crate) mod file;
pub mod flags;
pub mod handle;
pub mod listed_keys;
pub mod route;
pub mod split;
pub(crate) mod times_table;
