//! A mounted file system, and its open nodes.

pub mod dfs;
pub mod liveness;
pub mod node;
pub mod open_files;
pub(crate) mod transact;
