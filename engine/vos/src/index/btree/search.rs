//! B+tree lookups and scans. All functions fail with `DF_INVAL` on damage.

use super::node::{LARGEST, MAX_LEVELS, MAX_WORDS, Node, Widths, Words, fan_out, lone_entry, node_bytes};
use crate::index::key_record::KeyRef;
use crate::media::address::Addr;
use crate::media::bytes::{Mem, damaged};
use crate::media::version::Hlc;
use daos_common::Result;
use std::cmp::Ordering;
use std::ops::Bound;

/// Nodes below this level are prefetched: a large tree has too many of them for the processor's caches.
const COLD_LEVELS: usize = 2;
/// A scan prefetches the record so many entries ahead, with so many bytes.
const PREFETCH_AHEAD: usize = 4;
const PREFETCH_BYTES: u64 = 256;

/// A key to search for.
#[derive(Clone, Copy)]
pub(crate) struct Probe<'a> {
    pub(crate) words: Words,
    /// In lexical trees the first two words are a prefix. On a tie these bytes are compared with the key that the third word points to.
    pub(crate) bytes: Option<&'a [u8]>,
}

impl Probe<'_> {
    pub(crate) const FIRST: Probe<'static> = Probe::exact([0; 3]);
    pub(crate) const LAST: Probe<'static> = Probe::exact([u64::MAX; 3]);

    /// A probe by words alone.
    pub(crate) const fn exact(words: Words) -> Probe<'static> {
        Probe { words, bytes: None }
    }

    /// How a stored key compares to this one.
    #[inline]
    pub(crate) fn order_of(&self, mem: &impl Mem, [a, b, c]: Words) -> Result<Ordering> {
        match ((a, b).cmp(&(self.words[0], self.words[1])), self.bytes) {
            (Ordering::Equal, Some(bytes)) => Ok(KeyRef::decode(c)?.key(mem)?.cmp(bytes)),
            (order, _) => Ok(order.then(c.cmp(&self.words[2]))),
        }
    }
}

/// A position in a node. It is valid until an entry is inserted or removed anywhere in the tree.
#[derive(Clone, Copy)]
pub(crate) struct Spot {
    pub(super) node: Addr,
    pub(super) pos: usize,
}

/// The path from the root to a position in a leaf. The default is unset.
#[derive(Clone, Copy, Default)]
pub(crate) struct Cursor {
    nodes: [Option<Addr>; MAX_LEVELS],
    positions: [u8; MAX_LEVELS],
    levels: usize,
}

impl Cursor {
    /// The height of the tree; 0 if it is unset.
    pub(crate) fn levels(&self) -> usize {
        self.levels
    }

    /// The step at a depth; the root has depth 0.
    #[inline]
    pub(super) fn step(&self, depth: usize) -> Spot {
        Spot { node: self.nodes[depth].expect("a cursor has a node on each level"), pos: self.positions[depth].into() }
    }

    #[inline]
    pub(super) fn set_step(&mut self, depth: usize, spot: Spot) {
        (self.nodes[depth], self.positions[depth]) = (Some(spot.node), spot.pos as u8);
    }

    pub(super) fn root(&self) -> Addr {
        self.step(0).node
    }

    pub(crate) fn leaf(&self) -> Spot {
        self.step(self.levels - 1)
    }

    #[inline]
    pub(super) fn push(&mut self, spot: Spot) {
        self.set_step(self.levels, spot);
        self.levels += 1;
    }
}

/// The bounding box of the extents in a subtree: records `lo..hi`, and epochs.
#[derive(Clone, Copy)]
pub(crate) struct Summary {
    pub(crate) lo: u64,
    pub(crate) hi: u64,
    pub(crate) oldest: Hlc,
    pub(crate) newest: Hlc,
}

impl Summary {
    /// Of an entry of a node on some level.
    #[inline]
    pub(super) fn of(level: usize, entry: &[u64; MAX_WORDS]) -> Summary {
        let (oldest, newest) = if level == 0 { (!entry[1], !entry[1]) } else { (entry[5], entry[6]) };
        Summary { lo: entry[0], hi: entry[4], oldest: Hlc(oldest), newest: Hlc(newest) }
    }

    pub(super) fn union(self, other: Summary) -> Summary {
        let (oldest, newest) = (self.oldest.min(other.oldest), self.newest.max(other.newest));
        Summary { lo: self.lo.min(other.lo), hi: self.hi.max(other.hi), oldest, newest }
    }

    /// Writes it into an inner entry, whose key has `lo`.
    pub(super) fn put(self, entry: &mut [u64; MAX_WORDS]) {
        entry[4..].copy_from_slice(&[self.hi, self.oldest.0, self.newest.0]);
    }
}

/// On which side of an equal key a search ends.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Side {
    Before,
    After,
}

/// The algorithms for trees whose leaves have entries of up to `L` words: 4 for keys, 7 for extents.
pub(super) struct Nodes<const L: usize>;

impl<const L: usize> Nodes<L> {
    /// Key trees leave out trailing zero words of keys. Extent trees have summaries, and leave out trailing zero words of leaf entries.
    pub(super) const KEYS: bool = L == 4;
    const LEAF: Widths = if Self::KEYS { (2, 4) } else { (5, 7) };
    const INNER: Widths = if Self::KEYS { (2, 4) } else { (7, 7) };

    #[inline]
    pub(super) fn load(mem: &impl Mem, at: Addr) -> Result<Node<'_, L>> {
        Node::load(mem, at, Self::LEAF, Self::INNER)
    }

    /// Loads a child. Levels have to fall, so that no damage leads in a circle.
    #[inline]
    pub(super) fn load_below(mem: &impl Mem, at: Addr, parent_level: usize) -> Result<Node<'_, L>> {
        let node = Self::load(mem, at)?;
        if node.level >= parent_level {
            return Err(damaged(format!("the tree node at offset {at} is on a wrong level")));
        }
        Ok(node)
    }

    /// Fast path for a key tree that is a sound leaf with one slot.
    #[inline(always)]
    pub(super) fn lone(mem: &impl Mem, root: Addr) -> Option<[u64; L]> {
        let block = mem.view_up_to(root.get(), LARGEST).ok().filter(|_| Self::KEYS)?;
        let short = lone_entry(block).map(|[a, value]| narrow([a, 0, 0, value, 0, 0, 0]));
        short.or_else(|| lone_entry(block).map(|[a, b, value]| narrow([a, b, 0, value, 0, 0, 0])))
    }

    pub(super) fn only(mem: &impl Mem, root: Addr) -> Result<Option<[u64; L]>> {
        let node = Self::load(mem, root)?;
        (node.level == 0 && node.count == 1).then(|| node.entry(0).map(narrow)).transpose()
    }

    pub(super) fn entry_at(mem: &impl Mem, spot: Spot) -> Result<[u64; L]> {
        let node = Self::load(mem, spot.node)?;
        node.entry(spot.pos.min(node.count - 1)).map(narrow)
    }

    /// Binary search in a node.
    #[inline]
    fn position(mem: &impl Mem, node: &Node<'_, L>, probe: &Probe<'_>, side: Side) -> Result<usize> {
        match probe.bytes {
            None => node.rank(&probe.words, side == Side::After),
            Some(_) => Self::lexical_position(mem, node, probe, side),
        }
    }

    #[inline(never)]
    fn lexical_position(mem: &impl Mem, node: &Node<'_, L>, probe: &Probe<'_>, side: Side) -> Result<usize> {
        let (mut low, mut high) = (0, node.count);
        while low < high {
            let middle = (low + high) / 2;
            match (probe.order_of(mem, node.key(middle)?)?, side) {
                (Ordering::Less, _) | (Ordering::Equal, Side::After) => low = middle + 1,
                _ => high = middle,
            }
        }
        Ok(low)
    }

    /// The leaf in which a key belongs, and its position there, which may be the end. `visit` gets each step.
    #[inline]
    pub(super) fn descend<'m>(
        mem: &'m impl Mem,
        root: Addr,
        probe: &Probe<'_>,
        side: Side,
        mut visit: impl FnMut(Spot),
    ) -> Result<(Node<'m, L>, usize)> {
        let (mut at, mut level) = (root, MAX_LEVELS);
        loop {
            let node = Self::load_below(mem, at, level)?;
            level = node.level;
            if level == 0 {
                let pos = Self::position(mem, &node, probe, side)?;
                visit(Spot { node: at, pos });
                return Ok((node, pos));
            }
            let pos = Self::position(mem, &node, probe, Side::After)?.saturating_sub(1);
            visit(Spot { node: at, pos });
            at = node.child(pos)?;
            if level <= COLD_LEVELS {
                mem.prefetch(at.get(), node_bytes(fan_out(node.words), node.words));
            }
        }
    }

    pub(super) fn ceiling(mem: &impl Mem, root: Addr, probe: &Probe<'_>) -> Result<Option<[u64; L]>> {
        if let (None, Some(entry)) = (probe.bytes, Self::lone(mem, root)) {
            return Ok(((entry[0], entry[1], entry[2]) >= probe.words.into()).then_some(entry));
        }
        match Self::descend(mem, root, probe, Side::Before, drop)? {
            (leaf, pos) if pos < leaf.count => leaf.entry(pos).map(|words| Some(narrow(words))),
            _ => Self::seek(mem, root, probe, &mut Cursor::default()),
        }
    }

    pub(super) fn floor(mem: &impl Mem, root: Addr, probe: &Probe<'_>) -> Result<Option<[u64; L]>> {
        if let (None, Some(entry)) = (probe.bytes, Self::lone(mem, root)) {
            return Ok(((entry[0], entry[1], entry[2]) <= probe.words.into()).then_some(entry));
        }
        // Inner keys are exact, so only the first leaf can begin above the key.
        let (leaf, pos) = Self::descend(mem, root, probe, Side::After, drop)?;
        pos.checked_sub(1).map(|pos| leaf.entry(pos).map(narrow)).transpose()
    }

    pub(super) fn seek(mem: &impl Mem, root: Addr, probe: &Probe<'_>, cursor: &mut Cursor) -> Result<Option<[u64; L]>> {
        assert_eq!(cursor.levels, 0, "a search begins with an unset cursor");
        match Self::descend(mem, root, probe, Side::Before, |spot| cursor.push(spot))? {
            (leaf, pos) if pos < leaf.count => leaf.entry(pos).map(|words| Some(narrow(words))),
            _ => Self::sibling(mem, &mut { *cursor }, Side::After)?.map(|leaf| leaf.entry(0).map(narrow)).transpose(),
        }
    }

    /// Moves a cursor to the neighbouring leaf.
    fn sibling<'m>(mem: &'m impl Mem, cursor: &mut Cursor, side: Side) -> Result<Option<Node<'m, L>>> {
        for depth in (0..cursor.levels - 1).rev() {
            let Spot { node: mut at, pos } = cursor.step(depth);
            let mut node = Self::load(mem, at)?;
            let next = if side == Side::After { Some(pos + 1) } else { pos.checked_sub(1) };
            let Some(mut pos) = next.filter(|next| *next < node.count) else { continue };
            cursor.levels = depth;
            loop {
                cursor.push(Spot { node: at, pos });
                if node.level == 0 {
                    return Ok(Some(node));
                }
                at = node.child(pos)?;
                node = Self::load_below(mem, at, node.level)?;
                pos = if side == Side::After { 0 } else { node.count - 1 };
            }
        }
        Ok(None)
    }
}

/// A scan of the leaves in one direction.
pub(super) struct Scan<'m, M, const L: usize> {
    mem: &'m M,
    cursor: Cursor,
    leaf: Node<'m, L>,
    /// It stands in front of this entry of the leaf.
    pos: usize,
    direction: Side,
}

impl<'m, M: Mem, const L: usize> Scan<'m, M, L> {
    pub(super) fn ascending(mem: &'m M, root: Addr, start: Bound<Probe<'_>>) -> Result<Self> {
        let (probe, side) = match start {
            Bound::Unbounded => (Probe::FIRST, Side::Before),
            Bound::Included(probe) => (probe, Side::Before),
            Bound::Excluded(probe) => (probe, Side::After),
        };
        let mut cursor = Cursor::default();
        let (leaf, pos) = Nodes::descend(mem, root, &probe, side, |spot| cursor.push(spot))?;
        Ok(Scan { mem, cursor, leaf, pos, direction: Side::After })
    }

    pub(super) fn descending(mem: &'m M, root: Addr, start: &Probe<'_>) -> Result<Self> {
        Ok(Scan { direction: Side::Before, ..Self::ascending(mem, root, Bound::Excluded(*start))? })
    }

    /// Passes up to so many entries of its leaf without reading them; how many.
    pub(super) fn skip_in_leaf(&mut self, entries: usize) -> usize {
        assert!(self.direction == Side::After, "only ascending scans skip");
        let skipped = entries.min(self.leaf.count - self.pos);
        self.pos += skipped;
        skipped
    }

    #[inline]
    pub(super) fn next(&mut self) -> Result<Option<[u64; L]>> {
        let ascends = self.direction == Side::After;
        if self.pos == if ascends { self.leaf.count } else { 0 } {
            let Some(leaf) = Nodes::sibling(self.mem, &mut self.cursor, self.direction)? else { return Ok(None) };
            (self.leaf, self.pos) = (leaf, if ascends { 0 } else { leaf.count });
        }
        if !ascends {
            self.pos -= 1;
            return self.leaf.entry(self.pos).map(|words| Some(narrow(words)));
        }
        if let Some(record) = self.leaf.value_hint(self.pos + PREFETCH_AHEAD).filter(|_| Nodes::<L>::KEYS) {
            self.mem.prefetch(record, PREFETCH_BYTES);
        }
        self.pos += 1;
        self.leaf.entry(self.pos - 1).map(|words| Some(narrow(words)))
    }
}

/// The first `L` words of an entry.
#[inline]
pub(super) fn narrow<const L: usize>(words: [u64; MAX_WORDS]) -> [u64; L] {
    std::array::from_fn(|index| words[index])
}
