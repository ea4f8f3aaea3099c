//! Fetch, enumeration and queries, inside or outside a transaction.

pub(crate) mod columns;
pub(crate) mod ec;
pub(crate) mod entries;
pub(crate) mod fan_out;
pub mod fetch;
pub(crate) mod framed;
pub(crate) mod frames;
pub mod list;
pub(crate) mod pipeline;
pub mod query;
pub(crate) mod readahead;
pub mod split;
