//! What a mount remembers. Data only, and never trusted without a check.

pub(crate) mod crowded;
pub(crate) mod dentry;
pub mod parents;
