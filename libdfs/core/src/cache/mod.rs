//! What a mount remembers. Data only, and never trusted without a check.

pub(crate) mod dentry;
pub(crate) mod oid_prediction;
pub mod parents;
