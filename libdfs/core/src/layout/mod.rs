//! The stored format: superblock, directory entries and location records.

pub mod acl;
pub mod classes;
pub mod entry;
pub mod filter;
pub mod hints;
pub mod ids;
pub mod location;
pub mod superblock;
