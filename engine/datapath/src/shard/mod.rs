//! The state of pool shards. Data only: nothing here sends a message or starts a task.

pub(crate) mod append_queues;
pub(crate) mod availability;
pub mod committed;
pub mod epochs;
pub(crate) mod files;
pub mod handles;
pub mod leases;
pub mod locks;
pub(crate) mod lost;
pub mod offers;
pub(crate) mod outbox;
pub(crate) mod overdraft;
pub mod passes;
pub mod pool_map;
pub mod pool_shard;
pub mod pull_cursors;
pub mod quota;
pub(crate) mod removals;
pub mod repairs;
pub mod scan_cache;
pub mod staged;
pub mod table;
pub mod transactions;
