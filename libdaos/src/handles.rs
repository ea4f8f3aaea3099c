//! The handle tables of the process. That of event queues, kind 6, is [`QUEUES`].

use crate::queue::QUEUES;
use daos_client::runtime::handle::HandleTable;
use daos_client::{Array, Container, Object, Pool, Transaction};
use daos_common::Result;

pub(crate) static POOLS: HandleTable<Pool> = HandleTable::new(1, "pool");
pub(crate) static CONTAINERS: HandleTable<Container> = HandleTable::new(2, "container");
pub(crate) static OBJECTS: HandleTable<Object> = HandleTable::new(3, "object");
pub(crate) static ARRAYS: HandleTable<Array> = HandleTable::new(4, "array");
pub(crate) static KEY_VALUES: HandleTable<Object> = HandleTable::new(5, "key-value");
pub(crate) static TRANSACTIONS: HandleTable<Transaction> = HandleTable::new(7, "transaction");

/// Closes a handle of an object, array or key-value store. Upstream doesn't check the kind, and programs rely on that.
///
/// # Errors
/// `NO_HDL`: it is none of these.
pub(crate) fn close_object(cookie: u64) -> Result<()> {
    if ARRAYS.is_kind_of(cookie) {
        ARRAYS.remove(cookie).map(drop)
    } else if KEY_VALUES.is_kind_of(cookie) {
        KEY_VALUES.remove(cookie).map(drop)
    } else {
        OBJECTS.remove(cookie).map(drop)
    }
}

/// Drops every handle, after the last `daos_fini`.
pub(crate) fn clear() {
    // Inner before outer, so that each finds what it counts itself out of.
    ARRAYS.clear();
    KEY_VALUES.clear();
    OBJECTS.clear();
    TRANSACTIONS.clear();
    CONTAINERS.clear();
    POOLS.clear();
    QUEUES.clear();
}
