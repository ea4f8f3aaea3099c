//! The metadata of a file, in the connector's format, read and changed with DAOS transactions.
//!
//! The connector changes links, attributes and counts in several steps, without a transaction, and goes on after a step has failed. Here
//! each call of HDF5 is one transaction: it happens whole or not at all, and processes that write independently are serialised.
//!
//! | file | idea |
//! |---|---|
//! | `format` | keys and values |
//! | `keys` | fetching, listing and updating keys through libdaos |
//! | `view` | transactions that read their own writes |
//! | `order` | the indexes by creation order |
//! | `links`, `attributes` | the members of a group; the attributes of an object |
//! | `paths` | resolving paths, and walking below a group |
//! | `chunks` | the shapes of datasets, and erasing what lies outside |
//! | `unlinked` | link counts, and freeing objects without links |

pub mod attributes;
pub mod chunks;
pub mod format;
mod keys;
pub mod links;
mod order;
pub mod paths;
pub mod unlinked;
mod view;

pub use keys::Value;
pub use view::{Store, VALUE_BYTES_MAX, View};
