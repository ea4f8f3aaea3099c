//! The persistent B+tree under everything: containers, objects, keys, punches, single values, extents.
//!
//! The key of every inner entry is exactly the first key of its child. Entries of a tree with more than four words
//! per inner entry carry a summary of their child there (the extent tree: see `extent.rs`), and leave out the last word of
//! a leaf's entries where it is 0 in all. Other trees leave out the last words of keys in nodes where they are 0 in all, and
//! no child has more than its parent. Cost of a look-up: one node per level, of up to 56 entries; of an insertion: two cache
//! lines logged, seldom a split.
//! Nodes are freed when empty and not merged before; a root with one child gives way to it.

pub(crate) mod inspect;
pub(crate) mod node;

use crate::media::bytes::{Mem, damaged};
use crate::media::free_list::Near;
use crate::media::record;
use crate::media::tx::Tx;
use daos_common::{Der, Result};
use node::{
    LARGEST, MAX_LEVELS, MAX_WORDS, Node, NodeMut, Widths, fan_out, init, lone_entry, lone_leaf, node_bytes, width,
};
use std::cmp::Ordering;
use std::ops::Range;

pub(crate) use node::Words;

/// What is looked for: the words of a key, and its bytes where the words don't tell all (lexical order).
#[derive(Clone, Copy)]
pub(crate) struct Probe<'a> {
    pub(crate) words: Words,
    /// Compared with the bytes of the key record that the third word of an entry names, when the first two tie.
    pub(crate) bytes: Option<&'a [u8]>,
}

impl Probe<'_> {
    /// A probe by words alone.
    pub(crate) fn exact(words: Words) -> Probe<'static> {
        Probe { words, bytes: None }
    }
}

/// Nodes of lower levels than this are too many for a processor's near caches, in a tree that is large.
const FAR_LEVELS: usize = 2;
/// While entries are visited, the processor fetches the records of so many more, with what was written behind each.
const VISITED_AHEAD: usize = 4;
const VISITED_BYTES: u64 = 256;

/// One shape of tree: entries of `L` words in leaves and `I` words in inner nodes.
pub(crate) struct Tree<const L: usize, const I: usize>;

/// Trees of keys: entry = key, offset or value.
pub(crate) type KeyTree = Tree<4, 4>;

/// Trees of extents: entry = (lo, !epoch, !seq, place, hi, checksums), inner = (key, child, highest hi, oldest, newest epoch).
pub(crate) type ExtentTree = Tree<6, 7>;

/// A leaf and a place in it. It holds until an entry comes or goes anywhere in the tree.
pub(crate) type Spot = (u64, usize);

/// A place in a tree: the way from the root to an entry of a leaf; by default none.
#[derive(Clone, Copy, Default)]
pub(crate) struct Cursor {
    steps: [(u64, usize); MAX_LEVELS],
    depth: usize,
}

impl Cursor {
    #[inline]
    fn push(&mut self, off: u64, pos: usize) {
        self.steps[self.depth] = (off, pos);
        self.depth += 1;
    }

    /// Levels of the tree.
    pub(crate) fn levels(&self) -> usize {
        self.depth
    }

    /// Where it ends.
    pub(crate) fn leaf(&self) -> Spot {
        self.steps[self.depth - 1]
    }
}

fn compare(mem: &impl Mem, key: Words, words: &Words, bytes: &[u8]) -> Result<Ordering> {
    match (key[0], key[1]).cmp(&(words[0], words[1])) {
        Ordering::Equal => Ok(record::key_bytes(mem, key[2])?.cmp(bytes)),
        other => Ok(other),
    }
}

impl<const L: usize, const I: usize> Tree<L, I> {
    /// Whether this is a tree of keys, whose nodes leave out what they don't need of them.
    const KEYS: bool = L == 4;
    const LEAF: Widths = if Self::KEYS { (2, 4) } else { (L - 1, L) };
    const INNER: Widths = if Self::KEYS { (2, 4) } else { (I, I) };

    #[inline]
    fn load(mem: &impl Mem, off: u64) -> Result<Node<'_, L>> {
        Node::load(mem, off, Self::LEAF, Self::INNER)
    }

    /// The entry of a tree that never had another, without a search. `None` says nothing: what is damaged is
    /// found on the usual way.
    #[inline(always)]
    pub(crate) fn lone(mem: &impl Mem, root: u64) -> Option<[u64; L]> {
        let block = mem.view_up_to(root, LARGEST).ok().filter(|_| root != 0)?;
        if !Self::KEYS {
            return lone_entry(block).or_else(|| lone_entry(block).map(|[a, b, c, d, e]| cut([a, b, c, d, e, 0, 0])));
        }
        let key = lone_entry(block).map(|[a, value]| cut([a, 0, 0, value, 0, 0, 0]));
        key.or_else(|| lone_entry(block).map(|[a, b, value]| cut([a, b, 0, value, 0, 0, 0])))
    }

    /// Number of entries below `probe`, or also at it if `through`.
    #[inline]
    fn rank(mem: &impl Mem, node: &Node<'_, L>, probe: &Probe<'_>, through: bool) -> Result<usize> {
        match probe.bytes {
            None => node.rank(&probe.words, through),
            Some(bytes) => Self::rank_bytes(mem, node, (&probe.words, bytes), through),
        }
    }

    /// As [`Tree::rank`], for keys whose order their records tell.
    fn rank_bytes(mem: &impl Mem, node: &Node<'_, L>, probe: (&Words, &[u8]), through: bool) -> Result<usize> {
        let (mut low, mut high) = (0, node.count);
        while low < high {
            let middle = (low + high) / 2;
            let below = match compare(mem, node.key(middle)?, probe.0, probe.1)? {
                Ordering::Less => true,
                Ordering::Equal => through,
                Ordering::Greater => false,
            };
            if below {
                low = middle + 1;
            } else {
                high = middle;
            }
        }
        Ok(low)
    }

    /// The leaf where the first entry at or above `probe` belongs (above it if `through`), and its place there, which may be
    /// the leaf's end; `visit` learns the node and the place of each step.
    #[inline]
    fn descend<'m>(
        mem: &'m impl Mem,
        root: u64,
        probe: &Probe<'_>,
        through: bool,
        mut visit: impl FnMut(u64, usize),
    ) -> Result<(Node<'m, L>, usize)> {
        let mut off = root;
        let mut level = MAX_LEVELS;
        loop {
            let node = Self::load(mem, off)?;
            if node.level >= level {
                return Err(damaged(format!("a tree node at offset {off} stands on the wrong level")));
            }
            level = node.level;
            if level == 0 {
                let pos = Self::rank(mem, &node, probe, through)?;
                visit(off, pos);
                return Ok((node, pos));
            }
            let pos = Self::rank(mem, &node, probe, true)?.saturating_sub(1);
            visit(off, pos);
            off = node.child(pos)?;
            if level <= FAR_LEVELS {
                let words = if !Self::KEYS && level == 1 { L } else { node.words };
                mem.prefetch(off, node_bytes(fan_out(words), words));
            }
        }
    }

    /// The way to where [`Tree::descend`] ends, and whether an entry is there.
    fn way(mem: &impl Mem, root: u64, probe: &Probe<'_>, through: bool) -> Result<(Cursor, bool)> {
        let mut cursor = Cursor::default();
        let (leaf, pos) = Self::descend(mem, root, probe, through, |off, pos| cursor.push(off, pos))?;
        Ok((cursor, pos < leaf.count))
    }

    /// The first entry at or above `probe`.
    ///
    /// # Errors
    /// `DF_INVAL`, as all functions here.
    pub(crate) fn seek(mem: &impl Mem, root: u64, probe: &Probe<'_>) -> Result<Option<Cursor>> {
        Self::seek_from(mem, root, probe, false)
    }

    /// The first entry above `probe`.
    pub(crate) fn seek_above(mem: &impl Mem, root: u64, probe: &Probe<'_>) -> Result<Option<Cursor>> {
        Self::seek_from(mem, root, probe, true)
    }

    fn seek_from(mem: &impl Mem, root: u64, probe: &Probe<'_>, through: bool) -> Result<Option<Cursor>> {
        if root == 0 {
            return Ok(None);
        }
        let (mut cursor, is_there) = Self::way(mem, root, probe, through)?;
        Ok((is_there || Self::settle(mem, &mut cursor)?).then_some(cursor))
    }

    /// The last entry at or below `probe`.
    pub(crate) fn seek_floor(mem: &impl Mem, root: u64, probe: &Probe<'_>) -> Result<Option<Cursor>> {
        if root == 0 {
            return Ok(None);
        }
        let (mut cursor, _) = Self::way(mem, root, probe, true)?;
        Ok(Self::retreat(mem, &mut cursor)?.then_some(cursor))
    }

    /// What [`Tree::seek`] finds, without the way to it.
    pub(crate) fn peek(mem: &impl Mem, root: u64, probe: &Probe<'_>) -> Result<Option<[u64; L]>> {
        if root == 0 {
            return Ok(None);
        }
        if let (None, Some(entry)) = (probe.bytes, Self::lone(mem, root)) {
            return Ok(((entry[0], entry[1], entry[2]) >= probe.words.into()).then_some(entry));
        }
        let (leaf, pos) = Self::descend(mem, root, probe, false, |_, _| {})?;
        if pos < leaf.count {
            return leaf.entry(pos).map(|words| Some(cut(words)));
        }
        Self::seek(mem, root, probe)?.map(|cursor| Self::entry(mem, &cursor)).transpose()
    }

    /// What [`Tree::seek_floor`] finds, without the way to it.
    pub(crate) fn peek_floor(mem: &impl Mem, root: u64, probe: &Probe<'_>) -> Result<Option<[u64; L]>> {
        if root == 0 {
            return Ok(None);
        }
        if let (None, Some(entry)) = (probe.bytes, Self::lone(mem, root)) {
            return Ok(((entry[0], entry[1], entry[2]) <= probe.words.into()).then_some(entry));
        }
        let (leaf, pos) = Self::descend(mem, root, probe, true, |_, _| {})?;
        if let Some(pos) = pos.checked_sub(1) {
            return leaf.entry(pos).map(|words| Some(cut(words)));
        }
        Self::seek_floor(mem, root, probe)?.map(|cursor| Self::entry(mem, &cursor)).transpose()
    }

    /// The first entry of all.
    pub(crate) fn first(mem: &impl Mem, root: u64) -> Result<Option<Cursor>> {
        Self::seek(mem, root, &Probe::exact([0; 3]))
    }

    /// The last entry of all.
    pub(crate) fn last(mem: &impl Mem, root: u64) -> Result<Option<Cursor>> {
        Self::seek_floor(mem, root, &Probe::exact([u64::MAX; 3]))
    }

    /// The entry under a cursor.
    #[inline]
    pub(crate) fn entry(mem: &impl Mem, cursor: &Cursor) -> Result<[u64; L]> {
        Self::entry_at(mem, cursor.leaf())
    }

    /// The entry at a spot.
    #[inline]
    pub(crate) fn entry_at(mem: &impl Mem, (off, pos): Spot) -> Result<[u64; L]> {
        let node = Self::load(mem, off)?;
        node.entry(pos.min(node.count - 1)).map(cut)
    }

    /// Visits the entry under a cursor and those behind it, until `visit` says `false`: the cursor stands there then. Whether it came
    /// to the end.
    pub(crate) fn visit(
        mem: &impl Mem,
        cursor: &mut Cursor,
        mut visit: impl FnMut([u64; L]) -> Result<bool>,
    ) -> Result<bool> {
        loop {
            let (off, first) = cursor.leaf();
            let leaf = Self::load(mem, off)?;
            let prefetch =
                |pos| leaf.value_hint(pos).into_iter().for_each(|record| mem.prefetch(record, VISITED_BYTES));
            (first..first + VISITED_AHEAD).for_each(prefetch);
            for pos in first..leaf.count {
                prefetch(pos + VISITED_AHEAD);
                if !visit(leaf.entry(pos).map(cut)?)? {
                    cursor.steps[cursor.depth - 1].1 = pos;
                    return Ok(false);
                }
            }
            cursor.steps[cursor.depth - 1].1 = leaf.count;
            if !Self::settle(mem, cursor)? {
                return Ok(true);
            }
        }
    }

    /// Whether `is` holds for any entry: asks from the first on until it does.
    pub(crate) fn any(mem: &impl Mem, root: u64, mut is: impl FnMut([u64; L]) -> Result<bool>) -> Result<bool> {
        if root == 0 {
            return Ok(false);
        }
        if let Some(entry) = Self::lone(mem, root) {
            return is(entry);
        }
        let node = Self::load(mem, root)?;
        if node.level == 0 {
            for pos in 0..node.count {
                if is(node.entry(pos).map(cut)?)? {
                    return Ok(true);
                }
            }
            return Ok(false);
        }
        let Some(mut cursor) = Self::first(mem, root)? else { return Ok(false) };
        Ok(!Self::visit(mem, &mut cursor, |entry| is(entry).map(|is| !is))?)
    }

    /// Moves to the next entry; `false` when there is none.
    pub(crate) fn advance(mem: &impl Mem, cursor: &mut Cursor) -> Result<bool> {
        cursor.steps[cursor.depth - 1].1 += 1;
        Self::settle(mem, cursor)
    }

    fn settle(mem: &impl Mem, cursor: &mut Cursor) -> Result<bool> {
        let (off, pos) = cursor.leaf();
        if pos < Self::load(mem, off)?.count {
            return Ok(true);
        }
        let full_depth = cursor.depth;
        let mut depth = full_depth - 1;
        while depth > 0 {
            depth -= 1;
            let (off, pos) = cursor.steps[depth];
            let node = Self::load(mem, off)?;
            if pos + 1 < node.count {
                cursor.steps[depth].1 = pos + 1;
                let mut child = node.child(pos + 1)?;
                for below in depth + 1..full_depth {
                    cursor.steps[below] = (child, 0);
                    if below + 1 < full_depth {
                        child = Self::load(mem, child)?.child(0)?;
                    }
                }
                return Ok(true);
            }
        }
        Ok(false)
    }

    /// Moves to the entry before; `false` when there is none.
    pub(crate) fn retreat(mem: &impl Mem, cursor: &mut Cursor) -> Result<bool> {
        let last = cursor.depth - 1;
        if cursor.steps[last].1 > 0 {
            cursor.steps[last].1 -= 1;
            return Ok(true);
        }
        let mut depth = last;
        while depth > 0 {
            depth -= 1;
            let (off, pos) = cursor.steps[depth];
            if pos > 0 {
                cursor.steps[depth].1 = pos - 1;
                let mut child = Self::load(mem, off)?.child(pos - 1)?;
                for below in depth + 1..cursor.depth {
                    let node = Self::load(mem, child)?;
                    cursor.steps[below] = (child, node.count - 1);
                    child = node.child(node.count - 1)?;
                }
                return Ok(true);
            }
        }
        Ok(false)
    }

    /// How many levels the tree has, by what its root says, sound or not.
    pub(crate) fn levels(mem: &impl Mem, root: u64) -> Result<usize> {
        Ok(node::level_of(mem.view(root, 8)?) + 1)
    }

    /// What [`Tree::seek`] finds; where an entry for `probe` belongs is pushed to `cursor`, unless the tree has none yet.
    pub(crate) fn place(mem: &impl Mem, root: u64, probe: &Probe<'_>, cursor: &mut Cursor) -> Result<Option<[u64; L]>> {
        if root == 0 {
            return Ok(None);
        }
        let (leaf, pos) = Self::descend(mem, root, probe, false, |off, pos| cursor.push(off, pos))?;
        if pos < leaf.count {
            return leaf.entry(pos).map(|words| Some(cut(words)));
        }
        let mut next = *cursor;
        if Self::settle(mem, &mut next)? { Self::entry(mem, &next).map(Some) } else { Ok(None) }
    }

    /// Inserts an entry whose key is not in the tree.
    ///
    /// # Errors
    /// `NOSPACE`; `INVAL`: the tree leaves out last words, and this entry has one. The transaction is to be dropped then.
    pub(crate) fn insert(tx: &mut Tx<'_>, root: &mut u64, probe: &Probe<'_>, entry: [u64; L]) -> Result<()> {
        if *root != 0 {
            let (mut cursor, _) = Self::way(tx, *root, probe, false)?;
            return Self::insert_under(tx, root, &mut cursor, entry);
        }
        let mut words = [0; MAX_WORDS];
        words[..L].copy_from_slice(&entry);
        let words_needed = match (Self::KEYS, entry[L - 1]) {
            (true, _) => width(&words),
            (false, 0) => L - 1,
            (false, _) => L,
        };
        let len = node_bytes(1, words_needed);
        let off = tx.alloc(len)?;
        tx.write_new(off, &lone_leaf(words, words_needed).as_flattened()[..len as usize])?;
        *root = off;
        Ok(())
    }

    /// As [`Tree::insert`], of an entry that belongs under this cursor, which stands nowhere after it.
    ///
    /// # Errors
    /// As [`Tree::insert`].
    pub(crate) fn insert_under(tx: &mut Tx<'_>, root: &mut u64, cursor: &mut Cursor, entry: [u64; L]) -> Result<()> {
        let mut words = [0; MAX_WORDS];
        words[..L].copy_from_slice(&entry);
        // No child has more words than its parent.
        let (off, pos) = cursor.leaf();
        let leaf = Self::load(tx, off)?;
        let has = leaf.words;
        if Self::KEYS && pos > 0 && leaf.count < leaf.cap && has >= width(&words) {
            // Nothing but the leaf changes.
            Self::change(tx, off)?.insert(pos, &words);
            return Ok(());
        }
        if !Self::KEYS && entry[L - 1] != 0 && has < L {
            return Err(Der::INVAL.err("an extent with checksums in an array without"));
        }
        if Self::KEYS && has < width(&words) {
            Self::widen(tx, root, cursor, width(&words))?;
        }
        if cursor.depth == 1 {
            Self::grow_root_leaf(tx, root, cursor)?;
        }
        Self::foresee(tx, cursor, &words)?;
        Self::insert_at(tx, root, cursor, cursor.depth - 1, cursor.leaf().1, &words)
    }

    fn new_node(tx: &mut Tx<'_>, level: usize, cap: usize, words: usize) -> Result<u64> {
        let len = node_bytes(cap, words);
        let near = match level {
            0 if cap < fan_out(words) => Near::Records,
            0 => Near::Leaves,
            _ => Near::Branches,
        };
        let off = tx.alloc_block(len, near)?;
        init(tx.block_mut(off, len)?, level, cap, words);
        Ok(off)
    }

    fn change<'t>(tx: &'t mut Tx<'_>, off: u64) -> Result<NodeMut<'t>> {
        // Not `load`: a new node has no entries yet.
        let len = |head: &[u8]| node_bytes(head[2] as usize, head[4] as usize);
        Ok(NodeMut::over(tx.block_mut_by(off, 8, len)?))
    }

    /// Moves a node to a new one with room for `cap` entries of `words`.
    fn renew(tx: &mut Tx<'_>, off: u64, cap: usize, words: usize) -> Result<u64> {
        let node = Self::load(tx, off)?;
        let (level, count, len) = (node.level, node.count, node.len());
        let new = Self::new_node(tx, level, cap, words)?;
        Self::copy_entries(tx, off, 0..count, new)?;
        tx.free(off, len);
        Ok(new)
    }

    /// Fills a new node with some entries of another.
    fn copy_entries(tx: &mut Tx<'_>, from: u64, which: Range<usize>, new: u64) -> Result<()> {
        let mut room = [[0; MAX_WORDS]; 8];
        for first in which.clone().step_by(room.len()) {
            let (node, count) = (Self::load(tx, from)?, room.len().min(which.end - first));
            for (entry, pos) in room[..count].iter_mut().zip(first..) {
                *entry = node.entry(pos)?;
            }
            Self::change(tx, new)?.append(&room[..count]);
        }
        Ok(())
    }

    /// Doubles a root that is a full leaf and smaller than a node.
    fn grow_root_leaf(tx: &mut Tx<'_>, root: &mut u64, cursor: &mut Cursor) -> Result<()> {
        let node = Self::load(tx, *root)?;
        let (cap, words) = (node.cap, node.words);
        if node.count == cap && cap < fan_out(words) {
            *root = Self::renew(tx, *root, (cap * 2).min(fan_out(words)), words)?;
            cursor.steps[0].0 = *root;
        }
        Ok(())
    }

    /// Gives all nodes on the way entries of at least `words`.
    fn widen(tx: &mut Tx<'_>, root: &mut u64, cursor: &mut Cursor, words: usize) -> Result<()> {
        // Parents first: those that are wide enough have children that may be.
        for depth in 0..cursor.depth {
            let (off, _) = cursor.steps[depth];
            let node = Self::load(tx, off)?;
            if node.words >= words {
                continue;
            }
            let new = Self::renew(tx, off, node.cap, words)?;
            cursor.steps[depth].0 = new;
            match depth.checked_sub(1).map(|above| cursor.steps[above]) {
                None => *root = new,
                Some((parent, pos)) => {
                    let mut entry = Self::load(tx, parent)?.entry(pos)?;
                    entry[3] = new;
                    Self::change(tx, parent)?.set(pos, &entry);
                }
            }
        }
        Ok(())
    }

    /// Makes the first keys and summaries on the way right for an entry that is about to come in below.
    fn foresee(tx: &mut Tx<'_>, cursor: &Cursor, entry: &[u64; MAX_WORDS]) -> Result<()> {
        let mut first = cursor.leaf().1 == 0;
        for depth in (0..cursor.depth - 1).rev() {
            let (off, pos) = cursor.steps[depth];
            if !first && I == 4 {
                break;
            }
            let mut new = Self::load(tx, off)?.entry(pos)?;
            if first {
                new[..3].copy_from_slice(&entry[..3]);
                first = pos == 0;
            }
            if I > 4 {
                let summary = merge(summary_of(0, entry), summary_of(1, &new));
                new[4..7].copy_from_slice(&summary);
            }
            Self::replace(tx, off, pos, &new)?;
        }
        Ok(())
    }

    /// Puts `new` in the place of an entry that may be the same; whether it wasn't.
    fn replace(tx: &mut Tx<'_>, off: u64, pos: usize, new: &[u64; MAX_WORDS]) -> Result<bool> {
        if Self::load(tx, off)?.entry(pos)? == *new {
            return Ok(false);
        }
        Self::change(tx, off)?.set(pos, new);
        Ok(true)
    }

    /// The inner entry for a node.
    fn inner_entry(mem: &impl Mem, off: u64) -> Result<[u64; MAX_WORDS]> {
        let node = Self::load(mem, off)?;
        let mut entry = [0; MAX_WORDS];
        entry[..3].copy_from_slice(&node.key(0)?);
        entry[3] = off;
        if I > 4 {
            let mut all = summary_of(node.level, &node.entry(0)?);
            for pos in 1..node.count {
                all = merge(all, summary_of(node.level, &node.entry(pos)?));
            }
            entry[4..7].copy_from_slice(&all);
        }
        Ok(entry)
    }

    fn insert_at(
        tx: &mut Tx<'_>,
        root: &mut u64,
        cursor: &Cursor,
        depth: usize,
        pos: usize,
        entry: &[u64; MAX_WORDS],
    ) -> Result<()> {
        let off = cursor.steps[depth].0;
        let node = Self::load(tx, off)?;
        let (level, count, words) = (node.level, node.count, if Self::KEYS { node.words } else { I });
        if count < node.cap {
            Self::change(tx, off)?.insert(pos, entry);
            return Ok(());
        }
        let right = Self::split(tx, cursor, depth, pos)?;
        let kept = Self::load(tx, off)?.count;
        if pos <= kept && kept < count {
            Self::change(tx, off)?.insert(pos, entry);
        } else {
            Self::change(tx, right)?.insert(pos - kept, entry);
        }
        let right_entry = Self::inner_entry(tx, right)?;
        let left_entry = Self::inner_entry(tx, off)?;
        if depth == 0 {
            let top = Self::new_node(tx, level + 1, fan_out(words), words)?;
            let mut node = Self::change(tx, top)?;
            node.insert(0, &left_entry);
            node.insert(1, &right_entry);
            *root = top;
            return Ok(());
        }
        let (parent, parent_pos) = cursor.steps[depth - 1];
        if I > 4 {
            Self::replace(tx, parent, parent_pos, &left_entry)?;
        }
        Self::insert_at(tx, root, cursor, depth - 1, parent_pos + 1, &right_entry)
    }

    /// Moves the upper half of a full node to a new one; nothing, if the new entry is going to be the tree's last,
    /// so that rising keys leave full nodes behind.
    fn split(tx: &mut Tx<'_>, cursor: &Cursor, depth: usize, pos: usize) -> Result<u64> {
        let off = cursor.steps[depth].0;
        let mut at_end = true;
        for &(above, pos) in &cursor.steps[..depth] {
            at_end &= pos + 1 == Self::load(tx, above)?.count;
        }
        let node = Self::load(tx, off)?;
        let (level, cap, count, words) = (node.level, node.cap, node.count, node.words);
        let keep = if at_end && pos == count { count } else { count / 2 };
        let right = Self::new_node(tx, level, cap, words)?;
        if keep < count {
            Self::copy_entries(tx, off, keep..count, right)?;
            Self::change(tx, off)?.truncate(keep);
        }
        Ok(right)
    }

    /// Puts an entry in place of that under a cursor, which has as many words and the same neighbours.
    pub(crate) fn exchange(tx: &mut Tx<'_>, cursor: &Cursor, entry: [u64; L]) -> Result<()> {
        Self::exchange_at(tx, cursor.leaf(), entry)?;
        Self::mend_above(tx, cursor, cursor.depth - 1)
    }

    /// As [`Tree::exchange`], of an entry that was just read and that no inner node tells of: in a tree of keys all but the first of
    /// a leaf.
    pub(crate) fn exchange_at(tx: &mut Tx<'_>, (off, pos): Spot, entry: [u64; L]) -> Result<()> {
        let mut words = [0; MAX_WORDS];
        words[..L].copy_from_slice(&entry);
        Self::change(tx, off)?.set(pos, &words);
        Ok(())
    }

    /// Takes the entry under a cursor out.
    pub(crate) fn remove(tx: &mut Tx<'_>, root: &mut u64, cursor: &Cursor) -> Result<()> {
        let (off, pos) = cursor.leaf();
        if Self::load(tx, off)?.count == 1 {
            return Self::remove_node(tx, root, cursor, cursor.depth - 1);
        }
        Self::change(tx, off)?.remove(pos);
        Self::mend_above(tx, cursor, cursor.depth - 1)
    }

    /// Takes the first leaf out; its entries.
    pub(crate) fn pop_leaf(tx: &mut Tx<'_>, root: &mut u64) -> Result<Vec<[u64; L]>> {
        let Some(cursor) = Self::first(tx, *root)? else { return Ok(Vec::new()) };
        let node = Self::load(tx, cursor.leaf().0)?;
        let entries = (0..node.count).map(|pos| node.entry(pos).map(cut)).collect::<Result<_>>()?;
        Self::remove_node(tx, root, &cursor, cursor.depth - 1)?;
        Ok(entries)
    }

    /// Frees the node at `depth` of the way and takes it out of its parent.
    fn remove_node(tx: &mut Tx<'_>, root: &mut u64, cursor: &Cursor, depth: usize) -> Result<()> {
        let mut depth = depth;
        loop {
            let off = cursor.steps[depth].0;
            let len = Self::load(tx, off)?.len();
            tx.free(off, len);
            if depth == 0 {
                *root = 0;
                return Ok(());
            }
            let (parent, pos) = cursor.steps[depth - 1];
            depth -= 1;
            if Self::load(tx, parent)?.count > 1 {
                Self::change(tx, parent)?.remove(pos);
                Self::mend_above(tx, cursor, depth)?;
                break;
            }
        }
        loop {
            let node = Self::load(tx, *root)?;
            if node.level == 0 || node.count > 1 {
                return Ok(());
            }
            let (child, len) = (node.child(0)?, node.len());
            tx.free(*root, len);
            *root = child;
        }
    }

    /// Makes first keys and summaries right above a node that lost an entry.
    fn mend_above(tx: &mut Tx<'_>, cursor: &Cursor, depth: usize) -> Result<()> {
        for depth in (0..depth).rev() {
            let (off, pos) = cursor.steps[depth];
            let new = Self::inner_entry(tx, cursor.steps[depth + 1].0)?;
            if !Self::replace(tx, off, pos, &new)? {
                return Ok(());
            }
        }
        Ok(())
    }
}

/// The words of an entry that its tree has.
#[inline]
fn cut<const L: usize>(words: [u64; MAX_WORDS]) -> [u64; L] {
    std::array::from_fn(|index| words[index])
}

/// What an entry says about the extents in or under it: highest end, oldest epoch, newest epoch.
#[inline]
fn summary_of(level: usize, entry: &[u64; MAX_WORDS]) -> Words {
    if level == 0 { [entry[4], !entry[1], !entry[1]] } else { [entry[4], entry[5], entry[6]] }
}

fn merge(a: Words, b: Words) -> Words {
    [a[0].max(b[0]), a[1].min(b[1]), a[2].max(b[2])]
}

/// An entry of an extent tree's node, for walks that prune: see `extent.rs`.
#[derive(Clone, Copy)]
pub(crate) enum ExtentEntry {
    Leaf { lo: u64, hi: u64, epoch: u64, seq: u64, place: u64, sums: u64 },
    Store { lo: u64, child: u64, hi: u64, oldest: u64, newest: u64 },
}

impl ExtentTree {
    /// Number of entries of a node and its level.
    pub(crate) fn node(mem: &impl Mem, off: u64) -> Result<(usize, usize)> {
        let node = Self::load(mem, off)?;
        Ok((node.count, node.level))
    }

    /// Entry `pos` of the node at `off`.
    pub(crate) fn node_entry(mem: &impl Mem, off: u64, pos: usize) -> Result<ExtentEntry> {
        let node = Self::load(mem, off)?;
        Self::entry_of(&node, pos.min(node.count - 1))
    }

    /// The entries of the node at `off`, and its level.
    pub(crate) fn node_entries(mem: &impl Mem, off: u64) -> Result<(usize, impl Iterator<Item = Result<ExtentEntry>>)> {
        let node = Self::load(mem, off)?;
        Ok((node.level, (0..node.count).map(move |pos| Self::entry_of(&node, pos))))
    }

    fn entry_of(node: &Node<'_, 6>, pos: usize) -> Result<ExtentEntry> {
        let e = node.entry(pos)?;
        Ok(if node.level == 0 {
            ExtentEntry::Leaf { lo: e[0], hi: e[4], epoch: !e[1], seq: !e[2], place: e[3], sums: e[5] }
        } else {
            ExtentEntry::Store { lo: e[0], child: e[3], hi: e[4], oldest: e[5], newest: e[6] }
        })
    }
}
