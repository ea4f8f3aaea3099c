//! Metadata cache of a POSIX container: directory entries, sizes and times, kept coherent by leases (`daos_wire::lease`).
//!
//! A handle has one only if it asks for it, as dfuse does. Nobody else may then use that handle: the engines don't recall a lease for its
//! holder's own writes, which go through the cache instead.
//!
//! Data only: `crate::lease` sends the messages.

pub(crate) mod contents;
pub(crate) mod exclusive;
pub mod table;
