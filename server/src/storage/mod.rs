//! The storage of an engine before it runs: format and superblock.

pub(crate) mod bdev;
pub mod format;
mod ownership;
pub mod superblock;
