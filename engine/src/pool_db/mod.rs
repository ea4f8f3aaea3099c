//! A pool's replicated records.

pub(crate) mod attributes;
pub(crate) mod check;
pub mod db;
pub(crate) mod props;
pub(crate) mod reconfiguration;
pub(crate) mod records;
mod tombstones;
