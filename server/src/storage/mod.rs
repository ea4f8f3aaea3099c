//! The storage of an engine before it runs: format and superblock.

pub(crate) mod bdev;
pub mod format;
mod names;
mod ownership;
pub(crate) mod permissions;
pub(crate) mod spdk;
pub mod superblock;
pub(crate) mod unflushed;
pub(crate) mod upstream;
