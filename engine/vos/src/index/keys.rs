//! Key trees: the dkeys of an object, or the akeys of a dkey.
//!
//! | order | key in the tree |
//! |---|---|
//! | hashed | XXH3-64, 0, number among the keys with that hash |
//! | integer | the number, 0, 0 |
//! | lexical | the first 16 bytes, pointer to the record |
//!
//! Since format 9, a root pointer with its lowest bit set points straight to the record of the only key.
//!
//! All functions fail with `DF_INVAL` on damage, with `INVAL` for a key that the order doesn't allow, and changes with `NOSPACE`.

use super::btree::{Cursor, Entry, Probe, Tree, Words};
use super::key_record::KeyRef;
use crate::media::address::Addr;
use crate::media::bytes::{Mem, damaged};
use crate::media::tx::Tx;
use crate::types::Format;
use daos_common::ids::KeyOrder;
use daos_common::{Der, Result};
use std::ops::Bound;
use xxhash_rust::xxh3::xxh3_64;

const SOLE: u64 = 1;
/// Bytes before and behind a key's record that are prefetched with it: its value and trees were allocated there.
const NEAR_BEFORE: u64 = 192;
const NEAR_BEHIND: u64 = 128;

/// Checks that a key is not empty, shorter than 4 GiB, and of 8 bytes if it is an integer.
#[inline]
pub(crate) fn check_key(order: KeyOrder, key: &[u8]) -> Result<()> {
    if key.is_empty() || key.len() > u32::MAX as usize {
        return Err(Der::INVAL.err(format!("a key of {} bytes; it must have 1 to 4294967295", key.len())));
    }
    if order == KeyOrder::Integer && key.len() != 8 {
        return Err(Der::INVAL.err(format!("an integer key of {} bytes; it must have 8", key.len())));
    }
    Ok(())
}

/// What to search for. Among hashed keys it finds the first with the same hash.
#[inline]
pub(crate) fn probe(order: KeyOrder, key: &[u8]) -> Result<Probe<'_>> {
    check_key(order, key)?;
    Ok(match order {
        KeyOrder::Hashed => Probe::exact([xxh3_64(key), 0, 0]),
        KeyOrder::Integer => Probe::exact([crate::media::bytes::word(key, 0), 0, 0]),
        KeyOrder::Lexical => {
            let (mut padded, len) = ([0; 16], key.len().min(16));
            padded[..len].copy_from_slice(&key[..len]);
            let prefix = u128::from_be_bytes(padded);
            Probe { words: [(prefix >> 64) as u64, prefix as u64, 0], bytes: Some(key) }
        }
    })
}

#[inline]
pub(super) fn prefetch_near(mem: &impl Mem, record: Addr) {
    mem.prefetch(record.get().saturating_sub(NEAR_BEFORE), NEAR_BEFORE + NEAR_BEHIND);
}

/// An entry of a key tree.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(crate) struct KeyEntry {
    pub(crate) words: Words,
    pub(crate) record: KeyRef,
}

impl Entry for KeyEntry {
    #[inline]
    fn encode(&self) -> [u64; 4] {
        [self.words[0], self.words[1], self.words[2], self.record.encode()]
    }

    #[inline]
    fn decode([a, b, c, record]: [u64; 4]) -> Result<KeyEntry> {
        Ok(KeyEntry { words: [a, b, c], record: KeyRef::Record(Addr::decode(record)?) })
    }
}

/// The result of a search that may be followed by an insertion.
#[derive(Clone, Copy, Default)]
pub(crate) struct Lookup {
    pub(crate) found: Option<KeyRef>,
    /// For an absent key: its words in the tree, and where it belongs if that is known.
    words: Words,
    cursor: Cursor,
}

impl Lookup {
    /// The height of the tree, or 0.
    pub(super) fn levels(&self) -> usize {
        self.cursor.levels()
    }

    /// The words that the key gets in the tree, if it was absent.
    pub(super) fn inserted_as(&self) -> Option<Words> {
        self.found.is_none().then_some(self.words)
    }
}

#[derive(Clone, Copy, PartialEq, Eq, Debug)]
enum Root {
    Sole(KeyRef),
    Nodes(Option<Addr>),
}

/// A key tree. After a change, its owner has to be stored.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(crate) struct KeyTree {
    root: Root,
    pub(crate) order: KeyOrder,
}

impl KeyTree {
    pub(super) fn empty(order: KeyOrder) -> KeyTree {
        KeyTree { root: Root::Nodes(None), order }
    }

    pub(super) fn of_one(key: KeyRef, order: KeyOrder) -> KeyTree {
        KeyTree { root: Root::Sole(key), order }
    }

    #[inline]
    pub(super) fn decode(word: u64, order: KeyOrder) -> KeyTree {
        match Addr::new(word & !SOLE) {
            Some(record) if word & SOLE != 0 => KeyTree::of_one(KeyRef::Record(record), order),
            root => KeyTree { root: Root::Nodes(root), order },
        }
    }

    pub(super) fn encode(&self) -> u64 {
        match self.root {
            Root::Sole(KeyRef::Record(record)) => record.get() | SOLE,
            Root::Sole(KeyRef::EmbeddedIn(_)) => unreachable!("nothing points to an embedded akey"),
            Root::Nodes(root) => Addr::encode(root),
        }
    }

    pub(crate) fn is_empty(&self) -> bool {
        self.root == Root::Nodes(None)
    }

    /// The only key, if the tree has no node.
    pub(crate) fn sole(&self) -> Option<KeyRef> {
        if let Root::Sole(key) = self.root { Some(key) } else { None }
    }

    /// The key of a tree that has exactly one.
    pub(crate) fn only(&self, mem: &impl Mem) -> Result<Option<KeyRef>> {
        match self.root {
            Root::Sole(key) => Ok(Some(key)),
            Root::Nodes(_) => Ok(self.entries(mem)?.only(mem)?.map(|entry| entry.record)),
        }
    }

    /// Its entries, for ordered access.
    #[inline]
    pub(crate) fn entries(&self, mem: &impl Mem) -> Result<Tree<KeyEntry>> {
        match self.root {
            Root::Nodes(root) => Ok(root.map_or(Tree::Empty, Tree::Node)),
            Root::Sole(record) => Ok(Tree::Sole(self.entry(self.stored_probe(record.key(mem)?)?.words, record))),
        }
    }

    fn stored_probe<'k>(&self, key: &'k [u8]) -> Result<Probe<'k>> {
        probe(self.order, key).map_err(|error| damaged(error.message()))
    }

    fn entry(&self, [a, b, collision]: Words, record: KeyRef) -> KeyEntry {
        KeyEntry { words: [a, b, if self.order == KeyOrder::Lexical { record.encode() } else { collision }], record }
    }

    /// Whether `is` holds for any key.
    #[inline]
    pub(crate) fn any(&self, mem: &impl Mem, mut is: impl FnMut(KeyRef) -> Result<bool>) -> Result<bool> {
        match self.root {
            Root::Sole(key) => is(key),
            Root::Nodes(_) => self.entries(mem)?.any(mem, |entry| is(entry.record)),
        }
    }

    #[inline]
    pub(crate) fn find(&self, mem: &impl Mem, key: &[u8]) -> Result<Option<KeyRef>> {
        if let Root::Sole(sole) = self.root {
            return if sole.key(mem)? == key { Ok(Some(sole)) } else { check_key(self.order, key).map(|()| None) };
        }
        Ok(self.find_entry(mem, key)?.map(|entry| entry.record))
    }

    pub(crate) fn find_entry(&self, mem: &impl Mem, key: &[u8]) -> Result<Option<KeyEntry>> {
        let mut probe = probe(self.order, key)?;
        let first = self.entries(mem)?.ceiling(mem, &probe)?;
        self.resolve(mem, key, &mut probe.words, first)
    }

    /// Searches for a key that will be inserted if it is absent. `lookup` is a default one.
    pub(crate) fn look_up(&self, mem: &impl Mem, key: &[u8], lookup: &mut Lookup) -> Result<()> {
        let probe = probe(self.order, key)?;
        let first = self.entries(mem)?.seek(mem, &probe, &mut lookup.cursor)?;
        lookup.words = probe.words;
        lookup.found = self.resolve(mem, key, &mut lookup.words, first)?.map(|entry| entry.record);
        Ok(())
    }

    /// Finds a key among the entries with its hash, from the first on. If it is absent, `words` get an unused collision number.
    #[inline(always)]
    fn resolve(
        &self,
        mem: &impl Mem,
        key: &[u8],
        words: &mut Words,
        first: Option<KeyEntry>,
    ) -> Result<Option<KeyEntry>> {
        let mut next = first;
        while let Some(entry) = next.filter(|entry| (entry.words[0], entry.words[1]) == (words[0], words[1])) {
            prefetch_near(mem, entry.record.addr());
            if self.order == KeyOrder::Integer || entry.record.key(mem)? == key {
                return Ok(Some(entry));
            }
            if self.order == KeyOrder::Lexical {
                break;
            }
            next = self.next_collision(mem, entry)?;
            words[2] = entry.words[2].wrapping_add(1);
        }
        Ok(None)
    }

    #[cold]
    fn next_collision(&self, mem: &impl Mem, entry: KeyEntry) -> Result<Option<KeyEntry>> {
        let next = self.entries(mem)?.iter_from(mem, Bound::Excluded(Probe::exact(entry.words)))?.next().transpose()?;
        Ok(next.filter(|next| next.words > entry.words))
    }

    /// Inserts a key that `lookup` has not found. The tree has not changed since.
    pub(super) fn insert(&mut self, tx: &mut Tx<'_>, key: &[u8], lookup: &mut Lookup, record: Addr) -> Result<()> {
        assert!(lookup.found.is_none(), "a key is inserted once");
        if self.is_empty() && tx.format() >= Format::V9 {
            self.root = Root::Sole(KeyRef::Record(record));
            return Ok(());
        }
        let (mut tree, entry) = (self.entries(tx)?, self.entry(lookup.words, KeyRef::Record(record)));
        match lookup.levels() > 0 && lookup.words[2] == 0 {
            true => tree.insert_at(tx, &mut lookup.cursor, entry)?,
            false => tree.insert_by(tx, &self.probe_of(entry, key), entry)?,
        }
        self.root = Root::Nodes(Addr::new(tree.persist(tx)?));
        Ok(())
    }

    /// Removes a key, whose record is not freed yet.
    pub(super) fn remove(&mut self, tx: &mut Tx<'_>, entry: KeyEntry) -> Result<()> {
        let mut tree = Tree::Empty;
        if self.sole().is_none() {
            let key = self.ordering_bytes(tx, entry)?;
            tree = self.entries(tx)?;
            tree.remove_by(tx, &self.probe_of(entry, &key))?;
        }
        self.root = Root::Nodes(tree.root());
        Ok(())
    }

    /// Points a key to another record.
    pub(super) fn relocate(&mut self, tx: &mut Tx<'_>, old: KeyEntry, record: Addr) -> Result<()> {
        if let Root::Sole(sole) = &mut self.root {
            *sole = KeyRef::Record(record);
            return Ok(());
        }
        let key = self.ordering_bytes(tx, old)?;
        self.entries(tx)?.replace(tx, &self.probe_of(old, &key), self.entry(old.words, KeyRef::Record(record)))
    }

    /// Frees the leaf of a tree with one key. The format is 9 or later.
    pub(super) fn collapse(&mut self, tx: &mut Tx<'_>) -> Result<()> {
        if let (Root::Nodes(_), Some(only)) = (self.root, self.only(tx)?) {
            self.entries(tx)?.pop_leaf(tx)?;
            self.root = Root::Sole(only);
        }
        Ok(())
    }

    /// What it takes besides its words to find an entry again.
    pub(crate) fn ordering_bytes(&self, mem: &impl Mem, entry: KeyEntry) -> Result<Vec<u8>> {
        Ok(if self.order == KeyOrder::Lexical { entry.record.key(mem)?.to_vec() } else { Vec::new() })
    }

    /// The probe for exactly one entry.
    pub(crate) fn probe_of<'k>(&self, entry: KeyEntry, key: &'k [u8]) -> Probe<'k> {
        Probe { words: entry.words, bytes: (self.order == KeyOrder::Lexical).then_some(key) }
    }
}
