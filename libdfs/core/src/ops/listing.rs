//! Positions in a directory stream, as `telldir` and `seekdir` need them.
//!
//! A position is the number of entries before it, when they were first listed. It stays valid whatever is added or removed later:
//! for each batch the stream keeps its anchor and a hash of each name, and a batch that is listed again is matched against those. A
//! stream that is given a position it hasn't reached lists up to there.
//!
//! Cost: a message for each batch, and 8 bytes for each entry listed.

use super::dir;
use crate::errno::Result;
use crate::layout::entry::Inode;
use crate::mount::dfs::Dfs;
use crate::mount::node::Node;
use daos_api::Anchor;
use std::hash::{DefaultHasher, Hash, Hasher};

/// Entries of one batch.
const BATCH: usize = 128;

/// A name, with the inode that it had when it was listed.
pub type Listed = (Vec<u8>, Inode);

/// An open directory stream.
#[derive(Default)]
pub struct Listing {
    /// Where each batch begins, and the hashes of its names.
    batches: Vec<(Anchor, Vec<u64>)>,
    /// Where the batch behind these begins.
    next: Anchor,
    /// The number of the batch at hand, and its entries; `None` for those that are gone.
    at_hand: Option<(usize, Vec<Option<Listed>>)>,
}

impl Listing {
    /// Some entries from a position on, each with the position behind it; none at the end of the directory.
    ///
    /// # Errors
    /// What listing gives.
    pub fn from(&mut self, dfs: &Dfs, node: &Node, position: u64) -> Result<Vec<(u64, &Listed)>> {
        let list = &mut |anchor: &mut Anchor| dir::read_entries(dfs, node, anchor, BATCH);
        let (mut number, mut skip) = (position as usize / BATCH, position as usize % BATCH);
        loop {
            if self.at_hand.as_ref().is_none_or(|(at_hand, _)| *at_hand != number) && !self.load(number, list)? {
                return Ok(Vec::new());
            }
            match &self.at_hand {
                Some((_, entries)) if entries.iter().skip(skip).any(Option::is_some) => break,
                _ => (number, skip) = (number + 1, 0),
            }
        }
        let entries = self.at_hand.iter().flat_map(|(_, entries)| entries.iter().enumerate().skip(skip));
        Ok(entries.filter_map(|(at, entry)| Some(((number * BATCH + at + 1) as u64, entry.as_ref()?))).collect())
    }

    /// Takes a batch at hand; `false`: the directory ends before it.
    fn load(&mut self, number: usize, list: &mut Source<'_>) -> Result<bool> {
        if number < self.batches.len() {
            self.at_hand = Some((number, self.list_again(number, list)?));
            return Ok(true);
        }
        while self.batches.len() <= number {
            if self.next.is_eof() {
                return Ok(false);
            }
            let (start, mut anchor) = (self.next, self.next);
            let entries = list(&mut anchor)?;
            self.next = anchor;
            self.batches.push((start, entries.iter().map(|(name, _)| hash(name)).collect()));
            self.at_hand = Some((self.batches.len() - 1, entries.into_iter().map(Some).collect()));
        }
        Ok(true)
    }

    /// The entries of a batch that are still there, each in its old place.
    fn list_again(&self, number: usize, list: &mut Source<'_>) -> Result<Vec<Option<Listed>>> {
        let (mut anchor, hashes) = (self.batches[number].0, &self.batches[number].1);
        let behind = self.batches.get(number + 1).map_or(&[][..], |(_, hashes)| hashes);
        let (mut entries, mut is_past_it) = (vec![None; hashes.len()], false);
        while !anchor.is_eof() && !is_past_it && entries.iter().any(Option::is_none) {
            for entry in list(&mut anchor)? {
                let hash = hash(&entry.0);
                is_past_it |= behind.contains(&hash);
                if let Some(at) = hashes.iter().position(|other| *other == hash) {
                    entries[at] = Some(entry);
                }
            }
        }
        Ok(entries)
    }
}

/// Lists a batch from an anchor on, and moves that.
type Source<'a> = dyn FnMut(&mut Anchor) -> Result<Vec<Listed>> + 'a;

fn hash(name: &[u8]) -> u64 {
    let mut hasher = DefaultHasher::new();
    name.hash(&mut hasher);
    hasher.finish()
}
