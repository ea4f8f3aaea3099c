//! The containers that a mount has open: their handles, cache settings, leases, links and snapshots.

pub mod borrowed;
pub mod caching;
pub mod claims;
pub mod handle_file;
pub mod links;
pub mod lock_access;
pub mod recalls;
pub mod rights;
pub mod routes;
pub mod snapshot_list;
pub mod volume;
