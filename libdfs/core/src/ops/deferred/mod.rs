//! Write-back of names and attributes: new small files, changes of attributes and unlinks are committed in batches.
//!
//! A change is deferred only under an exclusive lease on its directory, so other clients wait for the batch. The mount's own calls recall
//! nothing. It has to commit before it reads what the batch changes, and before any change that isn't deferred.
//!
//! A batch is one transaction, and batches are committed one after another. So a mount that dies leaves a prefix of its changes. A batch
//! that comes after the end of its lease still succeeds where its entries are as they were. It never replaces or removes what
//! another client has stored meanwhile: that change is reported as lost.
//!
//! Cost: one commit for up to 64 entries, a round trip for each directory's lease, and one of parallel reads for the files that are removed.
//! A file's data is committed before its attributes
//! change, since an explicit mtime names the epoch of the last write. Those attributes then go with the next batch.

mod calls;
mod change;
mod commit;
mod import;
mod queue;

pub use calls::{change_attributes, create, remove_directory, unlink};
pub use change::{Loss, Report};
pub use import::{NewFile, import};
pub use queue::Queue;
