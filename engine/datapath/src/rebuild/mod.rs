//! Rebuild, reintegration, drain and extension: scan on the sources, pull on the destination, then reclaim.

pub mod discovery;
mod listings;
mod migrate;
mod pace;
mod progress;
pub mod pull;
pub(crate) mod reclaim;
pub(crate) mod reconstruct;
pub mod scan;
pub(crate) mod small_objects;
pub mod source;
mod space;
pub(crate) mod stale_dkeys;
pub mod too_wide;
