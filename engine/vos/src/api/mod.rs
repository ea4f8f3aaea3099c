//! The handles that the engine uses.

pub(crate) mod container;
pub(crate) mod diff;
pub(crate) mod handover;
pub(crate) mod lost;
pub(crate) mod md_on_ssd;
pub(crate) mod pool;
mod repair;
