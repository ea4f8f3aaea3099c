//! A pool's replicated records.

pub(crate) mod attributes;
pub(crate) mod check;
pub mod db;
pub(crate) mod extras;
pub(crate) mod index;
#[cfg(test)]
mod index_model;
pub(crate) mod props;
pub(crate) mod reconfiguration;
pub(crate) mod records;
mod reserve;
pub(crate) mod snapshots;
pub(crate) mod state;
pub(crate) mod steps;
mod tombstones;
