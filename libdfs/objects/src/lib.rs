//! Objects on DFS: keys are paths, objects are regular files, and directories come and go with them.
//!
//! Called by `daos_s3`, `libds3.so` and `daos-object-store`, each of which describes its stored layout by a [`Store`]. It knows no
//! protocol, reads nothing into a record, and all its calls block. `compat-tests/src/objects/model.rs` is its model test.
//!
//! | job | by | invariant |
//! |---|---|---|
//! | walk | [`Trail`] | a writer whose directory is pruned makes it again |
//! | publish | [`Draft`] | an object appears whole, in one transaction, with the mode, owners and xattrs of the file that it replaces |
//! | read | [`Reader`] | all bytes are of one version |
//! | list | [`Listing`] | keys come in byte order, in bounded memory for each directory |
//! | prune | [`Trail::prune`], [`remove_directory`] | no directory is removed that has a setting which a new one would lack |
#![forbid(unsafe_code)]

mod directory;
mod draft;
mod entry;
mod listing;
mod reader;
mod removal;
mod scan;
mod sorted;
mod store;
mod trail;
mod transact;

pub use directory::Directory;
pub use draft::{Draft, remove_abandoned};
pub use entry::{Entry, system_time};
pub use listing::{Item, Listing, Selection};
pub use reader::{Reader, Version, versions};
pub use removal::{remove_directory, remove_empty_tree, remove_file};
pub use scan::{Visit, entries, search};
pub use sorted::Windows;
pub use store::{Layout, RGW_AKEY, S3_AKEY, Store, existing};
pub use trail::{Trail, in_directory};
pub use transact::{Failure, in_transaction, in_view, rename_if};
