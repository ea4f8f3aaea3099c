//! One page of a listing, with S3's grouping of keys into common prefixes.

use daos_dfs::errno::{Errno, Result};
use daos_dfs_objects::Selection;

/// What is to be listed.
#[derive(Clone, Copy)]
pub struct Query<'a> {
    /// What the keys begin with.
    pub prefix: &'a [u8],
    /// Keys that have it behind the prefix are grouped; empty for none.
    pub delimiter: &'a [u8],
    /// Where the page before has ended; empty at the start.
    pub marker: &'a [u8],
    /// Entries and common prefixes together, at most.
    pub limit: usize,
    /// Common prefixes at most.
    pub prefix_limit: usize,
}

impl Query<'_> {
    /// The keys, without the limits.
    pub fn selection(&self) -> Selection<'_> {
        Selection { prefix: self.prefix, delimiter: self.delimiter, after: self.marker }
    }
}

/// What was listed.
pub struct Page<T> {
    /// Entries, in order.
    pub entries: Vec<T>,
    /// Common prefixes, in order.
    pub prefixes: Vec<Vec<u8>>,
    /// Something was found that had no room.
    pub is_truncated: bool,
    /// The marker behind the last entry or prefix.
    pub marker: Vec<u8>,
    limits: (usize, usize),
}

impl<T> Page<T> {
    /// An empty one.
    pub fn new(query: &Query<'_>) -> Page<T> {
        let (marker, limits) = (query.marker.to_vec(), (query.limit, query.prefix_limit));
        Page { entries: Vec::new(), prefixes: Vec::new(), is_truncated: false, marker, limits }
    }

    /// Adds an entry, or truncates the page.
    pub fn add(&mut self, entry: T, marker: Vec<u8>) {
        self.is_truncated = self.len() == self.limits.0;
        if !self.is_truncated {
            self.entries.push(entry);
            self.marker = marker;
        }
    }

    /// Whether a common prefix is the one that was added last.
    pub fn ends_with(&self, prefix: &[u8]) -> bool {
        self.prefixes.last().is_some_and(|last| last == prefix)
    }

    /// Adds a common prefix, or truncates the page.
    ///
    /// # Errors
    /// EINVAL: the page stays empty for want of room for prefixes, so the listing would never go on.
    pub fn add_prefix(&mut self, prefix: &[u8], marker: Vec<u8>) -> Result<()> {
        self.is_truncated = self.len() == self.limits.0 || self.prefixes.len() == self.limits.1;
        if !self.is_truncated {
            self.prefixes.push(prefix.to_vec());
            self.marker = marker;
        }
        if self.len() == 0 && self.limits.0 > 0 { Errno::err(libc::EINVAL) } else { Ok(()) }
    }

    fn len(&self) -> usize {
        self.entries.len() + self.prefixes.len()
    }
}
