//! The storage of an engine before it runs: format and superblock.

pub(crate) mod bdev;
pub mod format;
pub mod superblock;
