//! B+tree insertion and removal. Functions that may move the root return it.
//!
//! All fail with `DF_INVAL` on damage, and with `NOSPACE`. Removal never allocates.

use super::node::{MAX_WORDS, NodeMut, fan_out, init, lone_leaf, node_bytes, pair_leaf, width};
use super::search::{Cursor, Nodes, Probe, Side, Spot, Summary, narrow};
use crate::media::address::Addr;
use crate::media::bytes::{Mem, damaged};
use crate::media::free_list::Near;
use crate::media::tx::Tx;
use daos_common::{Der, Result};
use std::cmp::Ordering;
use std::ops::Range;

/// An entry of any node, padded with zeros.
type Padded = [u64; MAX_WORDS];
/// The word of an inner entry that points to its child.
const CHILD: usize = 3;
/// The word of an extent that has its checksums.
const SUMS: usize = 5;

#[inline]
fn padded<const L: usize>(entry: [u64; L]) -> Padded {
    std::array::from_fn(|index| if index < L { entry[index] } else { 0 })
}

impl<const L: usize> Nodes<L> {
    /// The words that a leaf needs for an entry.
    #[inline]
    fn width(entry: &Padded) -> usize {
        if Self::KEYS {
            width(entry)
        } else {
            SUMS + entry[SUMS..].iter().rposition(|word| *word != 0).map_or(0, |at| at + 1)
        }
    }

    fn check_sums(leaf_words: usize, entry: &Padded) -> Result<()> {
        if !Self::KEYS && entry[SUMS] != 0 && leaf_words <= SUMS {
            return Err(Der::INVAL.err("an extent with checksums in an array without"));
        }
        Ok(())
    }

    pub(super) fn leaf_of_one(tx: &mut Tx<'_>, entry: [u64; L]) -> Result<Addr> {
        let words = Self::width(&padded(entry));
        Self::write_leaf(tx, &lone_leaf(padded(entry), words), node_bytes(1, words))
    }

    /// `order` is that of the old entry to the new one.
    pub(super) fn leaf_of_two(tx: &mut Tx<'_>, old: [u64; L], new: [u64; L], order: Ordering) -> Result<Addr> {
        let (old, new) = (padded(old), padded(new));
        Self::check_sums(Self::width(&old), &new)?;
        let words = Self::width(&old).max(Self::width(&new));
        Self::write_leaf(
            tx,
            &pair_leaf(if order.is_lt() { [old, new] } else { [new, old] }, words),
            node_bytes(2, words),
        )
    }

    fn write_leaf(tx: &mut Tx<'_>, words: &[[u8; 8]], len: u64) -> Result<Addr> {
        let at = tx.alloc(len)?;
        tx.write_new(at, &words.as_flattened()[..len as usize]).map(|()| at)
    }

    pub(super) fn insert(tx: &mut Tx<'_>, root: Addr, probe: &Probe<'_>, entry: [u64; L]) -> Result<Addr> {
        let mut cursor = Cursor::default();
        Self::descend(tx, root, probe, Side::Before, |spot| cursor.push(spot))?;
        Self::insert_at(tx, &mut cursor, entry)
    }

    pub(super) fn insert_at(tx: &mut Tx<'_>, cursor: &mut Cursor, entry: [u64; L]) -> Result<Addr> {
        let (entry, spot) = (padded(entry), cursor.leaf());
        let leaf = Self::load(tx, spot.node)?;
        let (cap, is_full, words) = (leaf.cap, leaf.count == leaf.cap, leaf.words.max(Self::width(&entry)));
        Self::check_sums(leaf.words, &entry)?;
        if words > leaf.words {
            Self::widen(tx, cursor, words)?;
        } else if Self::KEYS && spot.pos > 0 && !is_full {
            // The usual case: only the leaf changes.
            Self::edit(tx, spot.node)?.insert(spot.pos, &entry);
            return Ok(cursor.root());
        }
        if cursor.levels() == 1 && is_full && cap < fan_out(words) {
            let node = Self::reallocate(tx, cursor.root(), (cap * 2).min(fan_out(words)), words)?;
            cursor.set_step(0, Spot { node, ..spot });
        }
        Self::extend_ancestors(tx, cursor, &entry)?;
        Self::insert_into(tx, cursor, cursor.levels() - 1, spot.pos, &entry)
    }

    /// Inserts into the node at a depth of the path, and splits it if it is full.
    fn insert_into(tx: &mut Tx<'_>, cursor: &Cursor, depth: usize, pos: usize, entry: &Padded) -> Result<Addr> {
        let left = cursor.step(depth).node;
        let node = Self::load(tx, left)?;
        let (level, count, inner_words) = (node.level, node.count, if Self::KEYS { node.words } else { MAX_WORDS });
        if count < node.cap {
            Self::edit(tx, left)?.insert(pos, entry);
            return Ok(cursor.root());
        }
        let right = Self::split(tx, cursor, depth, pos)?;
        match Self::load(tx, left)?.count {
            kept if pos <= kept && kept < count => Self::edit(tx, left)?.insert(pos, entry),
            kept => Self::edit(tx, right)?.insert(pos - kept, entry),
        }
        let halves = [Self::inner_entry(tx, left)?, Self::inner_entry(tx, right)?];
        if depth == 0 {
            let root = Self::new_node(tx, level + 1, fan_out(inner_words), inner_words)?;
            Self::edit(tx, root)?.append(&halves);
            return Ok(root);
        }
        let parent = cursor.step(depth - 1);
        Self::update_inner(tx, parent, &halves[0])?;
        Self::insert_into(tx, cursor, depth - 1, parent.pos + 1, &halves[1])
    }

    /// Moves the upper half of a full node to a new one. If the tree's last entry is about to be inserted, it moves nothing, so that
    /// ascending keys leave full nodes.
    fn split(tx: &mut Tx<'_>, cursor: &Cursor, depth: usize, pos: usize) -> Result<Addr> {
        let mut is_rightmost = true;
        for ancestor in (0..depth).map(|depth| cursor.step(depth)) {
            is_rightmost &= ancestor.pos + 1 == Self::load(tx, ancestor.node)?.count;
        }
        let left = cursor.step(depth).node;
        let node = Self::load(tx, left)?;
        let (level, count, words) = (node.level, node.count, node.words);
        assert_eq!(count, node.cap, "only full nodes are split");
        let keep = if is_rightmost && pos == count { count } else { count / 2 };
        let right = Self::new_node(tx, level, count, words)?;
        if keep < count {
            Self::copy_entries(tx, left, keep..count, right)?;
            Self::edit(tx, left)?.truncate(keep);
        }
        Ok(right)
    }

    /// Gives all nodes of a path slots of at least `words`, from the root down: no child is wider than its parent.
    fn widen(tx: &mut Tx<'_>, cursor: &mut Cursor, words: usize) -> Result<()> {
        for depth in 0..cursor.levels() {
            let spot = cursor.step(depth);
            let old = Self::load(tx, spot.node)?;
            if old.words >= words {
                continue;
            }
            let node = Self::reallocate(tx, spot.node, old.cap, words)?;
            cursor.set_step(depth, Spot { node, ..spot });
            if let Some(parent) = depth.checked_sub(1).map(|depth| cursor.step(depth)) {
                let mut entry = Self::load(tx, parent.node)?.entry(parent.pos)?;
                entry[CHILD] = node.get();
                Self::update_inner(tx, parent, &entry)?;
            }
        }
        Ok(())
    }

    /// Updates first keys and summaries on a path for an entry that is about to be inserted.
    fn extend_ancestors(tx: &mut Tx<'_>, cursor: &Cursor, entry: &Padded) -> Result<()> {
        let mut is_first = cursor.leaf().pos == 0;
        for ancestor in (0..cursor.levels() - 1).rev().map(|depth| cursor.step(depth)) {
            if Self::KEYS && !is_first {
                break;
            }
            let mut inner = Self::load(tx, ancestor.node)?.entry(ancestor.pos)?;
            if is_first {
                inner[..CHILD].copy_from_slice(&entry[..CHILD]);
                is_first = ancestor.pos == 0;
            }
            if !Self::KEYS {
                Summary::of(0, entry).union(Summary::of(1, &inner)).put(&mut inner);
            }
            Self::update_inner(tx, ancestor, &inner)?;
        }
        Ok(())
    }

    /// Recomputes first keys and summaries above the node at a depth, which has changed.
    fn refresh_ancestors(tx: &mut Tx<'_>, cursor: &Cursor, depth: usize) -> Result<()> {
        for depth in (0..depth).rev() {
            let entry = Self::inner_entry(tx, cursor.step(depth + 1).node)?;
            if !Self::update_inner(tx, cursor.step(depth), &entry)? {
                break;
            }
        }
        Ok(())
    }

    /// Sets an inner entry; whether that changed it.
    fn update_inner(tx: &mut Tx<'_>, spot: Spot, entry: &Padded) -> Result<bool> {
        let node = Self::load(tx, spot.node)?;
        if Self::KEYS && width(entry) > node.words {
            return Err(damaged(format!("the tree node at offset {} is narrower than its child", spot.node)));
        }
        let differs = node.entry(spot.pos)? != *entry;
        if differs {
            Self::edit(tx, spot.node)?.set(spot.pos, entry);
        }
        Ok(differs)
    }

    /// The entry that a node has in its parent.
    pub(super) fn inner_entry(mem: &impl Mem, at: Addr) -> Result<Padded> {
        let node = Self::load(mem, at)?;
        let [a, b, c] = node.key(0)?;
        let mut entry = padded([a, b, c, at.get()]);
        if !Self::KEYS {
            let mut summary = Summary::of(node.level, &node.entry(0)?);
            for pos in 1..node.count {
                summary = summary.union(Summary::of(node.level, &node.entry(pos)?));
            }
            summary.put(&mut entry);
        }
        Ok(entry)
    }

    pub(super) fn replace(tx: &mut Tx<'_>, cursor: &Cursor, entry: [u64; L]) -> Result<()> {
        Self::set_entry(tx, cursor.leaf(), entry)?;
        Self::refresh_ancestors(tx, cursor, cursor.levels() - 1)
    }

    pub(super) fn set_entry(tx: &mut Tx<'_>, spot: Spot, entry: [u64; L]) -> Result<()> {
        Self::edit(tx, spot.node)?.set(spot.pos, &padded(entry));
        Ok(())
    }

    pub(super) fn remove(tx: &mut Tx<'_>, cursor: &Cursor) -> Result<Option<Addr>> {
        let spot = cursor.leaf();
        match Self::load(tx, spot.node)?.count {
            count if spot.pos >= count => Err(damaged("a tree is not in order")),
            1 => Self::remove_leaf(tx, cursor),
            _ => {
                Self::edit(tx, spot.node)?.remove(spot.pos);
                Self::refresh_ancestors(tx, cursor, cursor.levels() - 1).map(|()| Some(cursor.root()))
            }
        }
    }

    pub(super) fn pop_leaf(tx: &mut Tx<'_>, root: Addr) -> Result<(Vec<[u64; L]>, Option<Addr>)> {
        let mut cursor = Cursor::default();
        let (leaf, _) = Self::descend(tx, root, &Probe::FIRST, Side::Before, |spot| cursor.push(spot))?;
        let entries = (0..leaf.count).map(|pos| leaf.entry(pos).map(narrow)).collect::<Result<_>>()?;
        Ok((entries, Self::remove_leaf(tx, &cursor)?))
    }

    /// Frees a leaf, and the ancestors that have no other child.
    fn remove_leaf(tx: &mut Tx<'_>, cursor: &Cursor) -> Result<Option<Addr>> {
        for depth in (0..cursor.levels()).rev() {
            let spot = cursor.step(depth);
            let node = Self::load(tx, spot.node)?;
            if node.level > 0 && node.count > 1 {
                Self::edit(tx, spot.node)?.remove(spot.pos);
                Self::refresh_ancestors(tx, cursor, depth)?;
                return Self::collapse(tx, cursor.root()).map(Some);
            }
            tx.free(spot.node, node.len());
        }
        Ok(None)
    }

    /// Replaces a root that has one child by that child.
    fn collapse(tx: &mut Tx<'_>, mut root: Addr) -> Result<Addr> {
        let mut node = Self::load(tx, root)?;
        while node.level > 0 && node.count == 1 {
            let (child, level) = (node.child(0)?, node.level);
            tx.free(root, node.len());
            (root, node) = (child, Self::load_below(tx, child, level)?);
        }
        Ok(root)
    }

    pub(super) fn shrink(tx: &mut Tx<'_>, root: Addr) -> Result<Addr> {
        match Self::load(tx, root)? {
            node if node.level > 0 || node.count * 4 > node.cap => Ok(root),
            node => Self::reallocate(tx, root, node.count.next_power_of_two(), node.words),
        }
    }

    fn new_node(tx: &mut Tx<'_>, level: usize, cap: usize, words: usize) -> Result<Addr> {
        let near = match level {
            0 if cap < fan_out(words) => Near::Records,
            0 => Near::Leaves,
            _ => Near::Branches,
        };
        let at = tx.alloc_block(node_bytes(cap, words), near)?;
        init(tx.block_mut(at, node_bytes(cap, words))?, level, cap, words);
        Ok(at)
    }

    /// A node to change. It was loaded before, or is new.
    fn edit<'t>(tx: &'t mut Tx<'_>, at: Addr) -> Result<NodeMut<'t>> {
        let len = |head: &[u8]| node_bytes(head[2] as usize, head[4] as usize);
        Ok(NodeMut::over(tx.block_mut_by(at, 8, len)?))
    }

    /// Moves a node to a new one with `cap` slots of `words`.
    fn reallocate(tx: &mut Tx<'_>, old: Addr, cap: usize, words: usize) -> Result<Addr> {
        let node = Self::load(tx, old)?;
        let (level, count, len) = (node.level, node.count, node.len());
        assert!(count <= cap && node.words <= words, "a node's entries fit into its successor");
        let new = Self::new_node(tx, level, cap, words)?;
        Self::copy_entries(tx, old, 0..count, new)?;
        tx.free(old, len);
        Ok(new)
    }

    /// Appends some entries of a node to a new one.
    fn copy_entries(tx: &mut Tx<'_>, from: Addr, positions: Range<usize>, new: Addr) -> Result<()> {
        let mut buffer = [[0; MAX_WORDS]; 8];
        for first in positions.clone().step_by(buffer.len()) {
            let (node, count) = (Self::load(tx, from)?, buffer.len().min(positions.end - first));
            for (entry, pos) in buffer[..count].iter_mut().zip(first..) {
                *entry = node.entry(pos)?;
            }
            Self::edit(tx, new)?.append(&buffer[..count]);
        }
        Ok(())
    }
}
