//! Commit of transactions, and of updates to redundant objects. It reads to compute parity and frames.

pub(crate) mod column;
mod file_locks;
pub(crate) mod frames;
pub(crate) mod own_writes;
pub(crate) mod parity;
mod parts;
mod plan;
pub(crate) mod read_only;
pub(crate) mod removal;
pub(crate) mod send;
pub(crate) mod single;
pub(crate) mod staging;
