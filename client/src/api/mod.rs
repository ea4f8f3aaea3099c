//! What is built on objects: arrays, OID tables, pipelines, verification and global handles.

pub mod array;
pub mod enumerate;
pub mod global;
pub mod oit;
pub mod pipeline;
pub(crate) mod verify;
