//! What controller, node plugin and mounter share.

mod authority;
pub mod calls;
pub mod identity;
pub mod socket;
pub mod volume;
