//! The persistent B+tree under every index.
//!
//! - `node`: the format of a node.
//! - `search` and `update`: the algorithms, on entries of plain words.
//! - Here: [`Tree`], the typed handle that the indexes use.
//!
//! The key of an inner entry is exactly the first key of its child. In extent trees it also has a [`Summary`] of the child. A root leaf
//! starts with one slot and doubles. Nodes are freed when they are empty, and are not merged before.
//!
//! Cost: a lookup reads one node per level, of up to 56 entries. An insertion logs two cache lines, and seldom splits a node.

pub(crate) mod inspect;
pub(crate) mod node;
mod search;
mod update;

use crate::media::address::Addr;
use crate::media::bytes::{Mem, damaged};
use crate::media::tx::Tx;
use daos_common::Result;
use search::{Nodes, Scan};
use std::cmp::Ordering;
use std::ops::{Bound, ControlFlow};

pub(crate) use node::Words;
pub(crate) use search::{Cursor, Probe, Spot, Summary};

/// An entry of a leaf. Its first three words are the key, and the fourth is below 2^48. Only extents have more than four.
pub(crate) trait Entry<const L: usize = 4>: Copy {
    fn encode(&self) -> [u64; L];

    /// # Errors
    /// `DF_INVAL`: the words are no such entry.
    fn decode(words: [u64; L]) -> Result<Self>;

    fn key(&self) -> Words {
        let words = self.encode();
        [words[0], words[1], words[2]]
    }
}

/// The root of a tree, as a value: after a change, its owner has to store it again.
///
/// All methods fail with `DF_INVAL` on damage, and those that allocate with `NOSPACE`. The transaction has to be dropped then.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(crate) enum Tree<E, const L: usize = 4> {
    Empty,
    /// One entry and no node. The owner embeds it in its own record, or calls [`Tree::persist`].
    Sole(E),
    Node(Addr),
}

impl<E: Entry<L>, const L: usize> Tree<E, L> {
    /// The tree under a stored root pointer.
    #[inline]
    pub(crate) fn decode(word: u64) -> Self {
        Addr::new(word).map_or(Tree::Empty, Tree::Node)
    }

    /// The root pointer to store. A sole entry gets a leaf.
    #[inline]
    pub(crate) fn persist(&mut self, tx: &mut Tx<'_>) -> Result<u64> {
        if let Tree::Sole(entry) = self {
            *self = Tree::Node(Nodes::leaf_of_one(tx, entry.encode())?);
        }
        Ok(Addr::encode(self.root()))
    }

    pub(crate) fn root(&self) -> Option<Addr> {
        if let Tree::Node(root) = self { Some(*root) } else { None }
    }

    pub(crate) fn is_empty(&self) -> bool {
        matches!(self, Tree::Empty)
    }

    /// Its height, unverified.
    pub(crate) fn levels(&self, mem: &impl Mem) -> Result<usize> {
        self.root().map_or(Ok(0), |root| Ok(node::level_of(mem.at(root, 8)?) + 1))
    }

    /// The entry of a tree that has exactly one.
    pub(crate) fn only(&self, mem: &impl Mem) -> Result<Option<E>> {
        match *self {
            Tree::Empty => Ok(None),
            Tree::Sole(entry) => Ok(Some(entry)),
            Tree::Node(root) => Nodes::only(mem, root)?.map(E::decode).transpose(),
        }
    }

    /// The first entry at or above a key.
    #[inline]
    pub(crate) fn ceiling(&self, mem: &impl Mem, probe: &Probe<'_>) -> Result<Option<E>> {
        match *self {
            Tree::Empty => Ok(None),
            Tree::Sole(entry) => Ok(probe.order_of(mem, entry.key())?.is_ge().then_some(entry)),
            Tree::Node(root) => Nodes::ceiling(mem, root, probe)?.map(E::decode).transpose(),
        }
    }

    /// The last entry at or below a key.
    #[inline]
    pub(crate) fn floor(&self, mem: &impl Mem, probe: &Probe<'_>) -> Result<Option<E>> {
        match *self {
            Tree::Empty => Ok(None),
            Tree::Sole(entry) => Ok(probe.order_of(mem, entry.key())?.is_le().then_some(entry)),
            Tree::Node(root) => Nodes::floor(mem, root, probe)?.map(E::decode).transpose(),
        }
    }

    pub(crate) fn get(&self, mem: &impl Mem, key: Words) -> Result<Option<E>> {
        Ok(self.floor(mem, &Probe::exact(key))?.filter(|entry| entry.key() == key))
    }

    pub(crate) fn first(&self, mem: &impl Mem) -> Result<Option<E>> {
        self.ceiling(mem, &Probe::FIRST)
    }

    /// All entries in order. The iterator ends after an error.
    pub(crate) fn iter<'m, M: Mem>(&self, mem: &'m M) -> Result<Iter<'m, M, E, L>> {
        self.iter_from(mem, Bound::Unbounded)
    }

    /// As [`Tree::iter`], from a key on.
    pub(crate) fn iter_from<'m, M: Mem>(&self, mem: &'m M, start: Bound<Probe<'_>>) -> Result<Iter<'m, M, E, L>> {
        let sole = match (*self, start) {
            (Tree::Sole(entry), Bound::Excluded(probe)) => probe.order_of(mem, entry.key())?.is_gt().then_some(entry),
            (Tree::Sole(_), Bound::Included(probe)) => self.ceiling(mem, &probe)?,
            (Tree::Sole(entry), Bound::Unbounded) => Some(entry),
            _ => None,
        };
        Ok(Iter { sole, scan: self.root().map(|root| Scan::ascending(mem, root, start)).transpose()? })
    }

    /// The entries at or below a key, highest first.
    pub(crate) fn iter_down_from<'m, M: Mem>(&self, mem: &'m M, start: &Probe<'_>) -> Result<Iter<'m, M, E, L>> {
        match *self {
            Tree::Node(root) => Ok(Iter { sole: None, scan: Some(Scan::descending(mem, root, start)?) }),
            _ => Ok(Iter { sole: self.floor(mem, start)?, scan: None }),
        }
    }

    /// Whether `is` holds for any entry. It is asked in order, until it does.
    pub(crate) fn any(&self, mem: &impl Mem, mut is: impl FnMut(E) -> Result<bool>) -> Result<bool> {
        if let Some(words) = self.root().and_then(|root| Nodes::lone(mem, root)) {
            return is(E::decode(words)?);
        }
        for entry in self.iter(mem)? {
            if is(entry?)? {
                return Ok(true);
            }
        }
        Ok(false)
    }

    /// As [`Tree::ceiling`]. An unset `cursor` gets the path to where the key belongs, if the tree has nodes.
    pub(crate) fn seek(&self, mem: &impl Mem, probe: &Probe<'_>, cursor: &mut Cursor) -> Result<Option<E>> {
        match *self {
            Tree::Node(root) => Nodes::seek(mem, root, probe, cursor)?.map(E::decode).transpose(),
            _ => self.ceiling(mem, probe),
        }
    }

    /// About which part of the entries is before a key, from 0 to 1.
    pub(crate) fn share_before(&self, mem: &impl Mem, probe: &Probe<'_>) -> Result<f64> {
        let mut cursor = Cursor::default();
        self.seek(mem, probe, &mut cursor)?;
        (0..cursor.levels())
            .rev()
            .map(|depth| cursor.step(depth))
            .try_fold(0.0, |below, spot| Ok((spot.pos as f64 + below) / Nodes::<L>::load(mem, spot.node)?.count as f64))
    }

    /// The entry at a spot of an earlier [`Tree::seek`].
    pub(crate) fn at_spot(mem: &impl Mem, spot: Spot) -> Result<E> {
        E::decode(Nodes::entry_at(mem, spot)?)
    }

    /// Inserts an entry whose key is not in the tree.
    #[inline]
    pub(crate) fn insert(&mut self, tx: &mut Tx<'_>, entry: E) -> Result<()> {
        self.insert_by(tx, &Probe::exact(entry.key()), entry)
    }

    /// As [`Tree::insert`], where the words of the key don't tell its order.
    #[inline]
    pub(crate) fn insert_by(&mut self, tx: &mut Tx<'_>, probe: &Probe<'_>, entry: E) -> Result<()> {
        *self = match *self {
            Tree::Empty => Tree::Sole(entry),
            Tree::Sole(old) => {
                let order = probe.order_of(tx, old.key())?;
                Tree::Node(Nodes::leaf_of_two(tx, old.encode(), entry.encode(), order)?)
            }
            Tree::Node(root) => Tree::Node(Nodes::insert(tx, root, probe, entry.encode())?),
        };
        Ok(())
    }

    /// As [`Tree::insert`], at the cursor of a [`Tree::seek`] since which the tree has not changed.
    pub(crate) fn insert_at(&mut self, tx: &mut Tx<'_>, cursor: &mut Cursor, entry: E) -> Result<()> {
        assert_eq!(self.root(), Some(cursor.root()), "a cursor is of its tree");
        *self = Tree::Node(Nodes::insert_at(tx, cursor, entry.encode())?);
        Ok(())
    }

    /// Replaces an entry by one that has the same neighbours, and needs no more words.
    pub(crate) fn replace(&mut self, tx: &mut Tx<'_>, old: &Probe<'_>, entry: E) -> Result<()> {
        match self.path_to(tx, old)? {
            Some(cursor) => Nodes::replace(tx, &cursor, entry.encode())?,
            None => *self = Tree::Sole(entry),
        }
        Ok(())
    }

    /// As [`Tree::replace`], at a spot; `false` if inner nodes would have to change.
    pub(crate) fn replace_at_spot(&self, tx: &mut Tx<'_>, spot: Spot, entry: E) -> Result<bool> {
        let is_local = spot.pos > 0 || self.root() == Some(spot.node);
        if is_local {
            Nodes::set_entry(tx, spot, entry.encode())?;
        }
        Ok(is_local)
    }

    /// Removes an entry that is in the tree.
    pub(crate) fn remove(&mut self, tx: &mut Tx<'_>, entry: &E) -> Result<()> {
        self.remove_by(tx, &Probe::exact(entry.key()))
    }

    /// As [`Tree::remove`].
    pub(crate) fn remove_by(&mut self, tx: &mut Tx<'_>, probe: &Probe<'_>) -> Result<()> {
        let root = self.path_to(tx, probe)?.map(|cursor| Nodes::<L>::remove(tx, &cursor)).transpose()?;
        *self = root.flatten().map_or(Tree::Empty, Tree::Node);
        Ok(())
    }

    /// The path to an entry that is in the tree; `None` for a sole one.
    fn path_to(&self, mem: &impl Mem, probe: &Probe<'_>) -> Result<Option<Cursor>> {
        let mut cursor = Cursor::default();
        match self.seek(mem, probe, &mut cursor)?.map(|entry| probe.order_of(mem, entry.key())).transpose()? {
            Some(Ordering::Equal) => Ok(self.root().map(|_| cursor)),
            _ => Err(damaged("a tree is not in order")),
        }
    }

    /// Removes the first leaf, and returns its entries.
    pub(crate) fn pop_leaf(&mut self, tx: &mut Tx<'_>) -> Result<Vec<E>> {
        match std::mem::replace(self, Tree::Empty) {
            Tree::Empty => Ok(Vec::new()),
            Tree::Sole(entry) => Ok(vec![entry]),
            Tree::Node(root) => {
                let (entries, root) = Nodes::pop_leaf(tx, root)?;
                *self = root.map_or(Tree::Empty, Tree::Node);
                entries.into_iter().map(E::decode).collect()
            }
        }
    }

    /// Moves a root leaf that is at most a quarter full to a smaller one.
    pub(crate) fn shrink(&mut self, tx: &mut Tx<'_>) -> Result<()> {
        if let Tree::Node(root) = self {
            *root = Nodes::<L>::shrink(tx, *root)?;
        }
        Ok(())
    }
}

/// The callbacks of a pruning walk over an extent tree.
pub(crate) trait Visitor<E> {
    /// Whether the walk is from the highest key down.
    const DESCENDS: bool = false;

    /// In an ascending walk, what ends at or before this record needn't be shown.
    fn first_record(&self) -> u64 {
        0
    }

    /// Whether to enter a subtree; or the end of the walk.
    fn subtree(&mut self, summary: Summary) -> ControlFlow<(), bool>;

    fn entry(&mut self, entry: E) -> ControlFlow<()>;
}

impl<E: Entry<7>> Tree<E, 7> {
    /// Shows a visitor the entries in order, but for the subtrees that it skips.
    pub(crate) fn walk(&self, mem: &impl Mem, visitor: &mut impl Visitor<E>) -> Result<()> {
        let _ = match *self {
            Tree::Empty => return Ok(()),
            Tree::Sole(entry) => visitor.entry(entry),
            Tree::Node(root) => Self::walk_node(mem, root, node::MAX_LEVELS, visitor)?,
        };
        Ok(())
    }

    fn walk_node<V: Visitor<E>>(
        mem: &impl Mem,
        at: Addr,
        parent_level: usize,
        visitor: &mut V,
    ) -> Result<ControlFlow<()>> {
        let node = Nodes::<7>::load_below(mem, at, parent_level)?;
        let (first_record, mut seen) = (visitor.first_record(), 0);
        loop {
            if first_record != 0 {
                seen = node.next_ending_behind(seen, first_record);
            }
            if seen == node.count {
                break;
            }
            let pos = if V::DESCENDS { node.count - 1 - seen } else { seen };
            seen += 1;
            let words = node.entry(pos)?;
            let flow = match node.level {
                0 => visitor.entry(E::decode(words)?),
                level => match visitor.subtree(Summary::of(level, &words)) {
                    ControlFlow::Continue(true) => Self::walk_node(mem, node.child(pos)?, level, visitor)?,
                    other => other.map_continue(drop),
                },
            };
            if flow.is_break() {
                return Ok(flow);
            }
        }
        Ok(ControlFlow::Continue(()))
    }
}

/// See [`Tree::iter`].
pub(crate) struct Iter<'m, M, E, const L: usize = 4> {
    sole: Option<E>,
    scan: Option<Scan<'m, M, L>>,
}

impl<M: Mem, E: Entry<L>, const L: usize> Iter<'_, M, E, L> {
    /// As [`Iterator::nth`] of an ascending iterator, but reads and verifies only one of the skipped entries in each leaf.
    pub(crate) fn nth_unverified(mut self, mut entries: usize) -> Option<Result<E>> {
        loop {
            entries -= self.scan.as_mut().map_or(0, |scan| scan.skip_in_leaf(entries));
            match self.next()? {
                Ok(_) if entries > 0 => entries -= 1,
                found => return Some(found),
            }
        }
    }
}

impl<M: Mem, E: Entry<L>, const L: usize> Iterator for Iter<'_, M, E, L> {
    type Item = Result<E>;

    #[inline]
    fn next(&mut self) -> Option<Result<E>> {
        let Some(scan) = &mut self.scan else { return self.sole.take().map(Ok) };
        let next = scan.next().transpose().map(|words| words.and_then(E::decode));
        if !matches!(next, Some(Ok(_))) {
            self.scan = None;
        }
        next
    }
}
