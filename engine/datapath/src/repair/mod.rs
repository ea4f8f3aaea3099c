//! Repair: a target rewrites its damaged data from the replicas or parity of the redundancy group.
//!
//! Every reader on a target reports a wrong checksum or a read error to the pool shard's queue ([`crate::shard::repairs`]). The worker
//! verifies the stored versions of those records, fetches the bad chunks, and writes them in place.

pub(crate) mod group;
pub(crate) mod poison;
mod version;
pub(crate) mod worker;
