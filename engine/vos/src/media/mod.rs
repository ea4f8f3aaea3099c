//! The medium: mapped arena, allocation, local transactions and the WAL. Knows nothing of trees.

pub(crate) mod address;
pub(crate) mod allocator;
pub(crate) mod arena;
pub(crate) mod bitmap;
pub(crate) mod bytes;
pub(crate) mod checksum;
pub(crate) mod dkey_hints;
pub(crate) mod free_list;
pub(crate) mod pins;
pub(crate) mod priority;
pub(crate) mod record;
pub(crate) mod run;
pub(crate) mod scatter;
pub(crate) mod tally;
mod thin;
pub(crate) mod tx;
pub(crate) mod version;
pub(crate) mod wal;
