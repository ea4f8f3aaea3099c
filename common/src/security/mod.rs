//! Access control.

pub mod acl;
