//! File system operations on names, data and locks, carried out by `daos_dfs`.

pub mod data;
pub mod deferred;
pub mod file_handles;
pub mod files;
pub mod ioctl;
pub mod locks;
pub mod readdir;
pub mod snapshots;
pub mod tree;
pub mod write_back;
