//! The versioned object store (VOS) of one target: object → dkey → akey → single values by epoch, or extents by
//! epoch and offset, in a persistent arena. `README.md` beside this crate has its design and layers.
//!
//! Called by the target threads of `daos_engine`, one thread per [`VosPool`]; never by clients. It does no network
//! and no device I/O: values that belong on the data tier get a place there ([`Place::Blob`]), and the caller moves
//! the bytes between [`VosCont::reserve_update`] and [`Update::commit`], or after [`VosCont::fetch`].

mod api;
mod dtx;
mod index;
mod maintenance;
mod media;
mod ops;
mod store;
#[cfg(test)]
mod tests;
mod types;

pub use api::container::VosCont;
pub use api::files::Registration;
pub use api::handover::{Mapping, OpenedPool};
pub use api::md_on_ssd::Recovery;
pub use api::pool::VosPool;
pub use api::removed::{RemovedFile, RemovedFiles};
pub use dtx::apply::is_removal;
pub use dtx::conflicts::{Conflicts, Scan};
pub use dtx::out_of_line::{OutOfLine, Staged};
pub use dtx::record::TxState;
pub use dtx::table::{Decision, DtxTable, TxEntry};
pub use index::chunks::{Checks, Chunk};
pub use maintenance::aggregation::rewrite::Rewrite;
pub use maintenance::aggregation::{Aggregated, Aggregation};
pub use maintenance::check::report::{CheckReport, Counts, Fault, Finding, TreePlace};
pub use maintenance::diff::Between;
pub use maintenance::discard::Discard;
pub use maintenance::inspect::{Inspector, Item, Stored, Superblock};
pub use maintenance::outline::{Compared, Comparison};
pub use maintenance::rebuild_log::RebuildLog;
pub use maintenance::repair::AkeyScan;
pub use maintenance::scrub::{Scrub, Scrubbed, Summed};
pub use maintenance::trim::Trim;
pub use maintenance::upgrade::Migration;
pub use maintenance::versions::{Change, Changes, Versions};
pub use media::arena::map::Allocation;
pub use media::priority::Priority;
pub use media::tally::KEY_OVERHEAD_BYTES;
pub use media::wal::{Memory, PAGE_BYTES, Wal};
pub use ops::count::Count;
pub use ops::list::extents_from;
pub use ops::overwritten::Question;
pub use ops::pin::Fetch;
pub use ops::query::{GET_AKEY, GET_DKEY, GET_MAX, GET_MIN, GET_RECX};
pub use ops::resend::{Known, ResendTable};
pub use ops::rows::Rows;
pub use ops::times::Times;
pub use ops::update::Update;
pub use store::Fetched;
pub use types::{
    AggregationCounts, AkeyPath, BlobFragment, Durability, Format, MIN_ARENA_BYTES, Place, PoolConfig, Provisioning,
    Retention, Space, TierBytes, Usage,
};
