//! Safe wrappers of what the C library knows about this host: [`users`] and groups, and network [`interfaces`].
//!
//! Used by the daemons, the tools, the fabric and the C libraries. It depends on no other crate of ours.

pub mod interfaces;
pub mod users;
