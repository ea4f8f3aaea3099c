//! The callbacks of the class that HDF5 registers. Metadata goes through [`crate::store`]. The connector opens objects by their tokens,
//! creates them without a name, and moves the values of datasets.
//!
//! Only reads and writes of datasets stay asynchronous. All other calls have ended when they return, as in a native file.
//!
//! | file | idea |
//! |---|---|
//! | `access` | from a location to an object, and to an item of the connector |
//! | `files` | opening and closing files and items; freeing unlinked objects |
//! | `links`, `listings` | changing links; reading them |
//! | `objects` | creating and opening objects; their names and infos |
//! | `blobs` | values of variable length |
//! | `attributes`, `attribute_values` | attributes; their values |
//! | `extents` | the shapes of datasets |
//! | `datasets`, `members` | their creation and values; writes of some members of a compound |

mod access;
pub mod attribute_values;
pub mod attributes;
pub mod blobs;
pub mod datasets;
pub mod extents;
pub mod files;
pub mod links;
pub mod listings;
mod members;
pub mod objects;

pub use access::handle_of;

use crate::errors::{self, Outcome};
use crate::fork;
use crate::types::{FAILED, Status};
use crate::vol::Item;

/// Runs a callback that gives a status, or the result of the program's visitor.
fn visited(work: impl FnOnce() -> Outcome<Status>) -> Status {
    run(work).unwrap_or(FAILED)
}

fn status(work: impl FnOnce() -> Outcome<()>) -> Status {
    run(work).map_or(FAILED, |()| 0)
}

fn item(work: impl FnOnce() -> Outcome<Item>) -> Item {
    run(work).unwrap_or(std::ptr::null_mut())
}

/// The failure is pushed last, since every call of HDF5 clears the error stack.
fn run<T>(work: impl FnOnce() -> Outcome<T>) -> Option<T> {
    fork::attach_child().and_then(|()| work()).map_err(|failure| errors::push(failure.kind, &failure.text)).ok()
}
