//! The handles that the engine uses.

pub(crate) mod aggregation;
pub(crate) mod container;
pub(crate) mod diff;
pub(crate) mod files;
mod growth;
pub(crate) mod handover;
pub(crate) mod lost;
pub(crate) mod md_on_ssd;
pub(crate) mod pool;
mod rebuild;
pub(crate) mod removed;
pub(crate) mod repair;
pub(crate) mod times;
pub(crate) mod upgrade;
