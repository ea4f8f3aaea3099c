//! The fabric over libfabric: choice of the provider, endpoint, memory registration.
//!
//! Everything of one endpoint (fabric, domain, address vector, completion queue) is its own and used by one thread at
//! a time, so providers are asked for no locking (`FI_THREAD_DOMAIN`) and no threads (`FI_PROGRESS_MANUAL`).

mod address;
mod bounce;
mod connections;
mod cxi;
mod exposure;
mod handles;
mod library;
pub(crate) mod names;
mod open;
pub(crate) mod provider;
mod reach;
mod registration;
mod settings;
pub(crate) mod transport;

pub(crate) use handles::{Opened, rc_error};
