//! Safe Rust over the C ABI of `libdaos.so`. Called by `libdfs`, the `daos` tool and any Rust application.
//!
#![doc = include_str!("../README.md")]

mod acl;
pub mod aio;
mod akey_values;
mod array;
mod attrs;
mod backup;
mod cache;
mod container;
mod descriptors;
mod dfs;
#[doc(hidden)]
pub mod dfuse;
mod failure;
mod files;
mod filter;
#[doc(hidden)]
pub mod host;
mod info;
mod kv;
mod layout;
mod lost;
mod object;
mod object_table;
mod pool;
mod prop;
mod records;
mod servers;
#[doc(hidden)]
pub mod serving;
mod snapshot;
mod temporary_snapshot;
mod together;
mod transaction;
mod transfer;
mod values;

pub use acl::ContAccess;
pub use akey_values::{Extent, FetchValue, UpdateValue};
pub use array::{Array, ArrayStat};
pub use backup::{ReceiveOptions, Selection, SnapshotName, StreamInfo, StreamProgress};
#[doc(hidden)]
pub use cache::{Generation, Promised};
pub use container::{ContInfo, ContRef, Container, Quota};
pub use daos_common::Keys;
pub use daos_common::{Cause, Der, Error, ObjectId, Result};
pub use daos_sys as sys;
pub use dfs::{DfsAttributes, check_errno, create_posix, query_posix, set_posix_owner};
pub use failure::{note_error, note_failure, set_errors_reported};
pub use files::InodePattern;
pub use filter::{Filter, FilterPart};
pub use info::{PoolEntry, PoolInfo, Rebuild, SystemInfo, TargetInfo, TierSpace, list_pools, system_info};
pub use kv::KeyValue;
pub use layout::{ObjectLayout, ShardPlace};
pub use lost::Losses;
pub use object::{Anchor, Object, ObjectMode, Presumed, generate_oid, generate_stored_oid};
pub use object_table::ObjectTable;
pub use pool::{Pool, PoolRef};
pub use prop::PropList;
pub use records::Run;
pub use servers::{Fault, ServerVersion, ping, server_version, set_fault};
pub use snapshot::{AtSnapshot, Snapshot};
#[doc(hidden)]
pub use temporary_snapshot::TemporarySnapshot;
pub use transaction::{NO_TX, Transaction, TxMode, TxRef, is_transaction, read_epoch};
pub use transfer::{Buffers, Event, Transfer};

/// Turns the return value of a libdaos call into a result; `what` names the call.
///
/// # Errors
/// The DER_ code that was returned.
pub fn check(rc: i32, what: &str) -> Result<()> {
    if rc == 0 {
        return Ok(());
    }
    let code = Der::from_number(rc).unwrap_or(Der::MISC);
    Err(match failure::last(rc, code) {
        Some(error) => failure::in_context(error, what),
        None => Error::new(code, [what, code.description()].join(": ")),
    })
}

/// Starts the library; every `init` wants a [`fini`].
///
/// # Errors
/// What `daos_init` returns; `ALREADY` counts as success, as it does upstream.
pub fn init() -> Result<()> {
    // SAFETY: no preconditions.
    match unsafe { daos_sys::daos_init() } {
        rc if rc == Der::ALREADY.rc() => Ok(()),
        rc => check(rc, "daos_init"),
    }
}

/// Undoes one [`init`].
///
/// # Errors
/// What `daos_fini` returns.
pub fn fini() -> Result<()> {
    // SAFETY: no preconditions.
    check(unsafe { daos_sys::daos_fini() }, "daos_fini")
}
