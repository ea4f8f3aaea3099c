//! What controller, node plugin and mounter share.

pub mod calls;
pub mod identity;
pub mod socket;
pub mod volume;
