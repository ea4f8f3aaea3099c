//! Safe wrappers of what the C library knows about this host: [`users`] and groups, their [`principals`], and network [`interfaces`].
//!
//! Used by the daemons, the tools, the fabric and the C libraries.

pub mod huge_pages;
pub mod interfaces;
pub mod principals;
pub mod users;
