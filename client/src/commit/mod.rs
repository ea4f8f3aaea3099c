//! Commit of transactions, and of updates to redundant objects. It reads to compute parity.

pub(crate) mod parity;
pub(crate) mod read_only;
pub(crate) mod send;
pub(crate) mod staging;
