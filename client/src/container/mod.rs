//! Container handles, object classes and object IDs.

pub mod caching;
pub(crate) mod claim_set;
mod claims;
pub mod class;
pub mod clocks;
pub(crate) mod epochs;
pub(crate) mod file_hints;
pub(crate) mod framing;
pub mod handle;
pub mod oid;
mod outage;
pub(crate) mod owners;
pub mod placement;
mod reopen;
