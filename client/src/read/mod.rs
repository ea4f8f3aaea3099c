//! Fetch, enumeration and queries, inside or outside a transaction.

pub(crate) mod ec;
pub(crate) mod fan_out;
pub mod fetch;
pub mod list;
pub mod query;
pub(crate) mod readahead;
pub mod split;
