//! Validation of a single node, for the consistency check.

use super::Tree;
use super::node::{MAX_WORDS, Words};
use crate::media::bytes::Mem;
use daos_common::Result;

/// The words of an entry, those it has in front.
pub(crate) type Entry = [u64; MAX_WORDS];

/// A node as found.
pub(crate) struct Inspected {
    /// Bytes of the node.
    pub(crate) bytes: u64,
    /// 0 for a leaf.
    pub(crate) level: usize,
    pub(crate) entries: Vec<Entry>,
    /// Each entry has a slot of its own.
    pub(crate) slots_sound: bool,
}

impl<const L: usize, const I: usize> Tree<L, I> {
    /// Reads a node.
    ///
    /// # Errors
    /// `DF_INVAL`: there is none of this kind of tree.
    pub(crate) fn inspect(mem: &impl Mem, off: u64) -> Result<Inspected> {
        let node = Self::load(mem, off)?;
        let entries = (0..node.count).map(|pos| node.entry(pos)).collect::<Result<_>>()?;
        Ok(Inspected { bytes: node.len(), level: node.level, entries, slots_sound: node.slots_sound() })
    }

    /// What the entry for a child must say, by what the child holds.
    ///
    /// # Errors
    /// `DF_INVAL`: there is no node.
    pub(crate) fn entry_for(mem: &impl Mem, child: u64) -> Result<Entry> {
        Self::inner_entry(mem, child)
    }
}

/// The key of an entry.
pub(crate) fn key_of(entry: &Entry) -> Words {
    [entry[0], entry[1], entry[2]]
}
