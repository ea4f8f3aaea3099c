//! Nodes of the persistent B+tree.
//!
//! | offset | size | field |
//! |---|---|---|
//! | 0 | 1 | magic 0xB7 |
//! | 1 | 1 | level, 0 for a leaf |
//! | 2 | 1 | capacity: 56 or 32 ([`fan_out`]), less for a root leaf |
//! | 3 | 1 | entries |
//! | 4 | 1 | words of an entry |
//! | 5 | 1 | 0 |
//! | 6 | 2 | checksum of this word and the next field |
//! | 8 | capacity, padded to 8 | slot of each entry in the order of the keys |
//! | … | capacity × words × 8 | slots |
//!
//! An insertion fills a free slot and shifts the row of slot numbers, so it changes two cache lines and not half the
//! node. The first three words of an entry are its key; a leaf's fourth is its value, an inner node's the child. Both are
//! below 2^48: the top of that word is the entry's checksum. Nodes with entries of two or three words leave out the
//! last words of the key, which are 0 in all of them.

use crate::media::address::Addr;
use crate::media::bytes::{Mem, damaged, set_word, word};
use crate::media::checksum;
use crate::media::tx::{BlockMut, LINE_BYTES};
use daos_common::{Error, Result};
use std::hint::select_unpredictable;

/// Entries of the largest node: with the head, the slot numbers are as long as a cache line, and as a checksum reaches.
const MAX_ENTRIES: usize = 56;
/// Levels that a tree may have; 2^48 entries need fewer.
pub(super) const MAX_LEVELS: usize = 16;
/// Words of the largest entry.
pub(super) const MAX_WORDS: usize = 7;
const MAGIC: u8 = 0xB7;
/// Bytes of the largest node, whatever its head says.
pub(super) const LARGEST: u64 = (8 + MAX_ENTRIES + MAX_ENTRIES * MAX_WORDS * 8) as u64;
const _: () = assert!(LARGEST as usize <= LINE_BYTES * 64, "each line has a bit in `BlockMut`");
/// Words of the head and of the longest row of slot numbers.
const FRONT: usize = 1 + MAX_ENTRIES / 8;
/// Word of an entry that is its value or child, and holds its checksum; in front of it is the key.
const HOST: usize = 3;

/// A key: three words, compared in order.
pub(crate) type Words = [u64; 3];

/// Entries of a full node when they have so many words: about 1 KiB of the most frequent ones.
pub(super) fn fan_out(words: usize) -> usize {
    if words == 2 { MAX_ENTRIES } else { 32 }
}

/// Words that a node of keys needs for an entry.
pub(super) fn width(entry: &[u64; MAX_WORDS]) -> usize {
    2 + entry[1..HOST].iter().rposition(|word| *word != 0).map_or(0, |last| last + 1)
}

fn slots_at(cap: usize) -> usize {
    8 + cap.next_multiple_of(8)
}

/// Bytes of a node.
pub(super) fn node_bytes(cap: usize, words: usize) -> u64 {
    (slots_at(cap) + cap * words * 8) as u64
}

#[inline]
fn front(bytes: &[u8], cap: usize) -> [u64; FRONT] {
    if let (MAX_ENTRIES, Some(whole)) = (cap, bytes.as_chunks::<8>().0.first_chunk()) {
        return whole.map(u64::from_le_bytes);
    }
    let mut front = [0; FRONT];
    for (index, value) in front.iter_mut().enumerate().take(1 + cap.div_ceil(8)) {
        *value = word(bytes, index * 8);
    }
    front
}

/// The fewest and the most words that entries may have.
pub(super) type Widths = (usize, usize);

#[inline(always)]
fn pair(first: u64, second: u64) -> u128 {
    u128::from(first) << 64 | u128::from(second)
}

#[inline(always)]
fn is_below([a, b, c]: Words, words: &Words, through: bool) -> bool {
    let (key, other) = (pair(a, b), pair(words[0], words[1]));
    (key < other) | (key == other) & ((c < words[2]) | (c == words[2]) & through)
}

/// A node to read, of a tree whose leaves have entries of up to `L` words.
#[derive(Clone, Copy)]
pub(super) struct Node<'a, const L: usize> {
    /// Slot of each entry.
    row: &'a [u8],
    /// Words of the slots.
    slots: &'a [[u8; 8]],
    off: Addr,
    pub(super) level: usize,
    pub(super) cap: usize,
    pub(super) count: usize,
    pub(super) words: usize,
}

/// The level of the node that begins with these bytes.
pub(super) fn level_of(head: &[u8]) -> usize {
    usize::from(head[1])
}

#[cold]
fn no_node(off: Addr) -> Error {
    damaged(format!("no tree node at offset {off}"))
}

#[cold]
fn changed(off: Addr) -> Error {
    damaged(format!("the tree node at offset {off} has changed (checksum)"))
}

impl<'a, const L: usize> Node<'a, L> {
    /// Whether the tree is one of keys.
    const KEYS: bool = L == HOST + 1;

    /// The node at `off`, of a tree whose leaves have entries of `leaf` words and inner nodes of `inner`.
    ///
    /// # Errors
    /// `DF_INVAL`: no node of such a tree, or not as it was stored; so all that read entries.
    #[inline]
    pub(super) fn load(mem: &'a impl Mem, off: Addr, leaf: Widths, inner: Widths) -> Result<Node<'a, L>> {
        let block = mem.view_up_to(off.get(), LARGEST)?.as_chunks::<8>().0;
        let Some(&[magic, level, cap, count, words, ..]) = block.first() else { return Err(no_node(off)) };
        let [level, cap, count, words] = [level, cap, count, words].map(usize::from);
        let (least, most) = if level == 0 { leaf } else { inner };
        let sound = magic == MAGIC && level < MAX_LEVELS && cap <= MAX_ENTRIES && count <= cap && count > 0;
        if !sound || words < least || words > most {
            return Err(no_node(off));
        }
        let Some((front, slots)) = block.split_at_checked(slots_at(cap) / 8) else { return Err(no_node(off)) };
        let Some(slots) = slots.get(..cap * words) else { return Err(no_node(off)) };
        // A root leaf doubles until it is full.
        let sound = match front.len() {
            2 => checksum::is_sound::<2>(front),
            3 => checksum::is_sound::<3>(front),
            5 => checksum::is_sound::<5>(front),
            FRONT => checksum::is_sound::<FRONT>(front),
            _ => false,
        };
        if !sound {
            return Err(changed(off));
        }
        Ok(Node { row: &front[1..].as_flattened()[..count], slots, off, level, cap, count, words })
    }

    /// The words of the slot of entry `pos`, as they stand.
    #[inline(always)]
    fn slot<const N: usize>(&self, pos: usize) -> [u64; N] {
        let slot = usize::from(self.row.get(pos).copied().unwrap_or_default());
        let words = self.slots.get(slot * N..).and_then(|slots| slots.first_chunk());
        words.map_or([0; N], |words: &[[u8; 8]; N]| words.map(u64::from_le_bytes))
    }

    #[inline(always)]
    fn open<const N: usize>(&self, pos: usize) -> Result<[u64; N]> {
        let mut entry = self.slot(pos);
        if checksum::open(&mut entry, HOST.min(N - 1)) { Ok(entry) } else { Err(changed(self.off)) }
    }

    /// How many entries have keys below `words`, or also at them if `through`.
    ///
    /// Keys are compared as they stand, and only the entries on both sides of the answer are opened: where these are sound
    /// and in order, so is the answer, whatever has happened to others.
    #[inline]
    pub(super) fn rank(&self, words: &Words, through: bool) -> Result<usize> {
        // Where a key lacks words it is in front of all longer ones that begin with it.
        let [first, second, third] = *words;
        let (two, at) = (pair(first, second), through || third != 0);
        match self.words {
            2 if Self::KEYS => {
                let at = at || second != 0;
                self.find(|[a, _]: [u64; 2]| (a < first) | (a == first) & at)
            }
            3 if Self::KEYS => self.find(|[a, b, _]: [u64; 3]| (pair(a, b) < two) | (pair(a, b) == two) & at),
            4 if Self::KEYS => self.find(|[a, b, c, _]: [u64; 4]| is_below([a, b, c], words, through)),
            5 => self.find(|[a, b, c, ..]: [u64; 5]| is_below([a, b, c], words, through)),
            6 => self.find(|[a, b, c, ..]: [u64; 6]| is_below([a, b, c], words, through)),
            _ => self.find(|[a, b, c, ..]: [u64; MAX_WORDS]| is_below([a, b, c], words, through)),
        }
    }

    #[inline(always)]
    fn find<const N: usize>(&self, is_below: impl Fn([u64; N]) -> bool) -> Result<usize> {
        let slots = self.slots.as_chunks::<N>().0;
        let is_below_at = |pos: usize| {
            let slot = slots.get(usize::from(self.row[pos]));
            slot.is_some_and(|words| is_below(words.map(u64::from_le_bytes)))
        };
        let (mut first, mut size) = (0, self.row.len());
        while size > 1 {
            let half = size / 2;
            first = select_unpredictable(is_below_at(first + half), first + half, first);
            size -= half;
        }
        let pos = first + usize::from(is_below_at(first));
        let in_order = (pos == 0 || is_below(self.open(pos - 1)?)) && (pos == self.count || !is_below(self.open(pos)?));
        if in_order { Ok(pos) } else { Err(changed(self.off)) }
    }

    /// Key of entry `pos`.
    #[inline]
    pub(super) fn key(&self, pos: usize) -> Result<Words> {
        self.entry(pos).map(|entry| [entry[0], entry[1], entry[2]])
    }

    /// The child under entry `pos` of an inner node.
    #[inline]
    pub(super) fn child(&self, pos: usize) -> Result<Addr> {
        Addr::decode(self.entry(pos)?[HOST])
    }

    /// Entry `pos`, its words in front.
    #[inline]
    pub(super) fn entry(&self, pos: usize) -> Result<[u64; MAX_WORDS]> {
        Ok(match self.words {
            2 if Self::KEYS => self.open(pos).map(|[a, value]| [a, 0, 0, value, 0, 0, 0])?,
            3 if Self::KEYS => self.open(pos).map(|[a, b, value]| [a, b, 0, value, 0, 0, 0])?,
            4 if Self::KEYS => self.open(pos).map(|[a, b, c, d]| [a, b, c, d, 0, 0, 0])?,
            5 => self.open(pos).map(|[a, b, c, d, e]| [a, b, c, d, e, 0, 0])?,
            6 => self.open(pos).map(|[a, b, c, d, e, f]| [a, b, c, d, e, f, 0])?,
            _ => self.open(pos)?,
        })
    }

    /// In an extent tree, the first entry from `pos` on that ends behind `record`, or is damaged; else the number of entries.
    #[inline]
    pub(super) fn next_ending_behind(&self, pos: usize, record: u64) -> usize {
        match self.words {
            5 => self.skip_to::<5>(pos, record),
            6 => self.skip_to::<6>(pos, record),
            _ => self.skip_to::<MAX_WORDS>(pos, record),
        }
    }

    #[inline(always)]
    fn skip_to<const N: usize>(&self, pos: usize, record: u64) -> usize {
        let slots = self.slots.as_chunks::<N>().0;
        let ends_before = |slot: &&u8| {
            let entry = slots.get(usize::from(**slot)).map(|words| words.map(u64::from_le_bytes));
            entry.is_some_and(|mut entry| entry[4] <= record && checksum::open(&mut entry, HOST))
        };
        pos + self.row.get(pos..self.count).unwrap_or_default().iter().take_while(ends_before).count()
    }

    /// The value of entry `pos` as it stands, sound or not: good for a prefetch.
    #[inline]
    pub(super) fn value_hint(&self, pos: usize) -> Option<u64> {
        let word = self.slots.get(usize::from(*self.row.get(pos)?) * self.words + HOST.min(self.words - 1))?;
        Some(u64::from_le_bytes(*word) % checksum::LIMIT)
    }

    /// Bytes of the node.
    pub(super) fn len(&self) -> u64 {
        node_bytes(self.cap, self.words)
    }

    /// Whether each entry has a slot of its own.
    pub(super) fn slots_sound(&self) -> bool {
        let mut used = 0u64;
        self.row.iter().all(|&slot| {
            let free = usize::from(slot) < self.cap && used >> slot & 1 == 0;
            used |= 1 << (slot & 63);
            free
        })
    }
}

/// The two words in front of a leaf that has one entry of so many words, and no room for more. Most trees are no more than that: an
/// akey for a dkey, a version for an akey.
#[inline(always)]
fn lone_front(words: usize) -> [[u8; 8]; 2] {
    let mut front = [u64::from_le_bytes([MAGIC, 0, 1, 1, words as u8, 0, 0, 0]), 0];
    checksum::close(&mut front, 0);
    front.map(u64::to_le_bytes)
}

/// Such a leaf: the first [`node_bytes`] of these.
#[inline]
pub(super) fn lone_leaf(entry: [u64; MAX_WORDS], words: usize) -> [[u8; 8]; 2 + MAX_WORDS] {
    let ([head, row], [a, b, c, d, e, f, g]) = (lone_front(words), checksummed(entry, words).map(u64::to_le_bytes));
    [head, row, a, b, c, d, e, f, g]
}

/// A full leaf of two entries: the first [`node_bytes`] of these.
pub(super) fn pair_leaf(entries: [[u64; MAX_WORDS]; 2], words: usize) -> [[u8; 8]; 2 + 2 * MAX_WORDS] {
    let mut front = [[MAGIC, 0, 2, 2, words as u8, 0, 0, 0], [0, 1, 0, 0, 0, 0, 0, 0]].map(u64::from_le_bytes);
    checksum::close(&mut front, 0);
    let mut node = [0; 2 + 2 * MAX_WORDS];
    node[..2].copy_from_slice(&front);
    node[2..][..MAX_WORDS].copy_from_slice(&checksummed(entries[0], words));
    node[2 + words..][..MAX_WORDS].copy_from_slice(&checksummed(entries[1], words));
    node.map(u64::to_le_bytes)
}

/// The entry of a block that is such a leaf with `N` words, and sound.
#[inline(always)]
pub(super) fn lone_entry<const N: usize>(block: &[u8]) -> Option<[u64; N]> {
    let (front, slot) = block.as_chunks::<8>().0.split_first_chunk()?;
    if *front != lone_front(N) {
        return None;
    }
    let mut entry = slot.first_chunk::<N>()?.map(u64::from_le_bytes);
    checksum::open(&mut entry, HOST.min(N - 1)).then_some(entry)
}

/// An entry as it is stored in a slot of so many words.
#[inline(always)]
fn checksummed(entry: [u64; MAX_WORDS], words: usize) -> [u64; MAX_WORDS] {
    assert!(words > HOST || width(&entry) <= words, "an entry fits its slot");
    let close = |mut entry: [u64; MAX_WORDS], host| {
        checksum::close(&mut entry, host);
        entry
    };
    match (words, entry) {
        (2, [a, _, _, value, ..]) => close([a, value, 0, 0, 0, 0, 0], 1),
        (3, [a, b, _, value, ..]) => close([a, b, value, 0, 0, 0, 0], 2),
        _ => close(entry, HOST),
    }
}

/// Makes a node out of zeros.
pub(super) fn init(bytes: &mut [u8], level: usize, cap: usize, words: usize) {
    bytes[0] = MAGIC;
    bytes[1] = level as u8;
    bytes[2] = cap as u8;
    bytes[4] = words as u8;
}

/// A node to change.
pub(super) struct NodeMut<'a> {
    bytes: &'a mut [u8],
    changed: &'a mut u64,
    cap: usize,
    words: usize,
}

impl<'a> NodeMut<'a> {
    /// Over the bytes of a node that [`Node::load`] has checked.
    pub(super) fn over(BlockMut { bytes, changed }: BlockMut<'a>) -> NodeMut<'a> {
        let (cap, words) = (bytes[2] as usize, bytes[4] as usize);
        NodeMut { bytes, changed, cap, words }
    }

    fn count(&self) -> usize {
        self.bytes[3] as usize
    }

    /// Seals head and slot numbers after a change of them: the first line.
    fn close(&mut self) {
        *self.changed |= 1;
        let mut front = front(self.bytes, self.cap);
        checksum::close(&mut front, 0);
        set_word(self.bytes, 0, front[0]);
    }

    fn put(&mut self, slot: usize, entry: [u64; MAX_WORDS]) {
        let entry = checksummed(entry, self.words);
        let at = slots_at(self.cap) + slot * self.words * 8;
        let end = at + self.words * 8;
        // An entry is shorter than a line.
        *self.changed |= 1 << (at / LINE_BYTES) | 1 << ((end - 1) / LINE_BYTES);
        let slot = self.bytes.get_mut(at..end).unwrap_or_default();
        for (word, value) in slot.as_chunks_mut::<8>().0.iter_mut().zip(entry) {
            *word = value.to_le_bytes();
        }
    }

    /// Puts an entry in front of entry `pos`; there must be room. Words beyond those of the tree are 0.
    pub(super) fn insert(&mut self, pos: usize, entry: &[u64; MAX_WORDS]) {
        let count = self.count();
        assert!(count < self.cap && pos <= count, "entry {pos} of {count} is inserted into a node of {}", self.cap);
        assert!(entry[HOST] < checksum::LIMIT, "an entry leaves room for its checksum");
        // Mostly nothing was removed, and slots are used in order.
        let row = &self.bytes[8..8 + count];
        let slot = if row.contains(&(count as u8)) {
            let used = row.iter().fold(0u64, |used, slot| used | 1 << (slot & 63));
            ((!used).trailing_zeros() as usize).min(self.cap - 1)
        } else {
            count
        };
        self.bytes.copy_within(8 + pos..8 + count, 8 + pos + 1);
        self.bytes[8 + pos] = slot as u8;
        self.bytes[3] = (count + 1) as u8;
        self.put(slot, *entry);
        self.close();
    }

    /// Puts entries behind those of a new node that has got all of them so; there must be room.
    pub(super) fn append(&mut self, entries: &[[u64; MAX_WORDS]]) {
        for (slot, entry) in (self.count()..).zip(entries) {
            self.bytes[8 + slot] = slot as u8;
            self.put(slot, *entry);
        }
        self.bytes[3] += entries.len() as u8;
        self.close();
    }

    /// Takes entry `pos` out.
    pub(super) fn remove(&mut self, pos: usize) {
        let count = self.count();
        assert!(pos < count && count > 1, "entry {pos} of {count} is removed, and no node is left empty");
        self.bytes.copy_within(8 + pos + 1..8 + count, 8 + pos);
        self.bytes[8 + count - 1] = 0;
        self.bytes[3] = (count - 1) as u8;
        self.close();
    }

    /// Keeps the first `count` entries.
    pub(super) fn truncate(&mut self, count: usize) {
        let old = self.count();
        self.bytes[8 + count..8 + old].fill(0);
        self.bytes[3] = count as u8;
        self.close();
    }

    /// Replaces entry `pos`.
    pub(super) fn set(&mut self, pos: usize, entry: &[u64; MAX_WORDS]) {
        let slot = (self.bytes[8 + pos] as usize).min(self.cap - 1);
        self.put(slot, *entry);
    }
}
