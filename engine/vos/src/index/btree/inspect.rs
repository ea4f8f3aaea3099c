//! Validation of a single node, for the consistency check.

use super::search::{Nodes, narrow};
use crate::media::address::Addr;
use crate::media::bytes::Mem;
use daos_common::Result;

/// A node as found.
pub(crate) struct Inspected<const L: usize> {
    pub(crate) bytes: u64,
    /// 0 for a leaf.
    pub(crate) level: usize,
    /// Each entry has a slot of its own.
    pub(crate) slots_sound: bool,
    /// Of a leaf.
    pub(crate) entries: Vec<[u64; L]>,
    /// Of an inner node.
    pub(crate) children: Vec<Child>,
}

/// A child of an inner node.
pub(crate) struct Child {
    pub(crate) at: Addr,
    /// Its first key or its summary differs from what the parent says.
    pub(crate) contradicts_parent: bool,
}

/// Reads a node of a tree whose entries have `L` words.
///
/// # Errors
/// `DF_INVAL`: there is none.
pub(crate) fn inspect<const L: usize>(mem: &impl Mem, at: Addr) -> Result<Inspected<L>> {
    let (node, mut entries, mut children) = (Nodes::<L>::load(mem, at)?, Vec::new(), Vec::new());
    for pos in 0..node.count {
        let entry = node.entry(pos)?;
        if node.level == 0 {
            entries.push(narrow(entry));
            continue;
        }
        let at = node.child(pos)?;
        children.push(Child { at, contradicts_parent: Nodes::<L>::inner_entry(mem, at).is_ok_and(|own| own != entry) });
    }
    Ok(Inspected { bytes: node.len(), level: node.level, slots_sound: node.slots_sound(), entries, children })
}
