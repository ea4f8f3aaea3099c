//! What is built on objects: arrays, OID tables, pipelines, verification, backups, original times and global handles.

pub mod array;
pub mod backup;
mod cached_stats;
pub mod enumerate;
pub mod files;
pub mod global;
pub mod oit;
pub mod pipeline;
pub mod split_files;
pub mod times;
pub(crate) mod verify;
