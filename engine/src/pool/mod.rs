//! The pool service: leadership, pool handles, properties and queries.

pub(crate) mod handles;
mod metrics;
pub(crate) mod query;
mod resize;
pub mod service;
pub mod settings;
mod tickets;
mod unnamed_groups;
pub(crate) mod upgrade;
