//! The advisory locks of a file: their stored table, and what a mount knows of them. No I/O.
//!
//! A mount resolves conflicts between its own processes in memory ([`owners`]). It stores one [`Entry`] for each distinct range that
//! they hold ([`mirror`]), in the name of its session. All sessions share the file's [`table`], which takes one [`Change`] at a time.
//! The leader of the table's redundancy group applies that in one replicated update. Where it can't, the client runs the same code
//! in a transaction.

mod change;
mod codec;
mod entry;
pub mod mirror;
pub mod owners;
mod root;
pub mod table;
#[cfg(test)]
mod tests;
mod tree;

pub use change::{BATCH, Change, Outcome, Reply, Request};
pub use codec::{decode, encode};
pub use entry::{Entry, Range};
