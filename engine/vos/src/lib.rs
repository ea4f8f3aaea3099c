//! The versioned object store (VOS) of one target: object → dkey → akey → single values by epoch, or extents by
//! epoch and offset, in a persistent arena.
//!
//! Called by the target threads of `daos_engine`, one thread per [`VosPool`]; never by clients. It does no network
//! and no device I/O: values that belong on the data tier get a place there ([`Place::Blob`]), and the caller moves
//! the bytes between [`VosCont::reserve_update`] and [`Update::commit`], or after [`VosCont::fetch`].
//!
//! From the bottom: `arena` (mapped file, redo log; all `unsafe`), `space` (allocation), `tx` (transactions), `tree`
//! (B+tree), `record` and `extent` (what the trees hold), `index` (where dkeys are), and the verbs: `update`, `fetch`, `list`, `rows`, `query`, `count`, `reclaim`, `aggregate`, `discard`,
//! `versions`;
//! for distributed transactions `apply`, `far`, `changes`, `transactions`; for copies of what others have `filled`. `check` looks whether all of it is sound,
//! `inspect` shows it to tools.

mod aggregate;
mod apply;
mod arena;
mod changes;
mod check;
mod checks;
mod count;
mod discard;
mod extent;
mod face;
mod far;
mod fetch;
mod filled;
mod index;
mod inspect;
mod journal;
mod list;
mod merge;
mod operations;
mod premise;
mod query;
mod reclaim;
mod record;
mod rows;
mod scrub;
mod seal;
mod space;
mod space_map;
mod store;
mod sums;
mod sweep;
mod times;
mod transactions;
mod tree;
mod trim;
mod tx;
mod update;
mod versions;

pub use aggregate::Aggregation;
pub use apply::is_removal;
pub use changes::Scan;
pub use check::{CheckReport, Counts, Fault, Finding, TreePlace};
pub use checks::{Checks, Chunk};
pub use count::Count;
pub use discard::Discard;
pub use face::*;
pub use far::{FarSpace, Staged};
pub use inspect::{Item, Stored, Superblock};
pub use journal::{Journal, Memory, PAGE_BYTES, Rebuild};
pub use list::extents_from;
pub use operations::Known;
pub use query::{GET_AKEY, GET_DKEY, GET_MAX, GET_MIN, GET_RECX};
pub use rows::Rows;
pub use scrub::{Scrub, Scrubbed, Summed};
pub use times::Times;
pub use transactions::{Decision, TxEntry, TxState};
pub use trim::Trim;
pub use versions::{Change, Changes, Versions};

#[cfg(test)]
mod tests;
