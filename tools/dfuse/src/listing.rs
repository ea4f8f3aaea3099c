//! Reading a folder: batches of names, and where in them a reader is.
//!
//! The kernel asks on from the last name that a program took, which may lie before the last one it was given. So a batch is
//! kept until the next is asked for, and no answer holds names of two: what is removed meanwhile moves nothing. Going back
//! further lists the old batch again from its anchor.

use daos_api::Anchor;
use daos_dfs::dir;
use daos_dfs::entry::Inode;
use daos_dfs::errno::Result;
use daos_dfs::mount::Dfs;
use daos_dfs::node::Node;

/// Names of one batch.
const BATCH: usize = 128;
/// Bits of a position that count names in their batch.
const BATCH_BITS: u32 = 16;
/// Position of the first name; `.` and `..` come before.
const FIRST: u64 = 2;

/// Names, with the inodes that they had when they were listed.
type Batch = Vec<(Vec<u8>, Inode)>;

/// An open folder.
#[derive(Default)]
pub struct Listing {
    /// Where each batch begins, up to the one after the last that was read.
    starts: Vec<Anchor>,
    /// The batch at hand and its number.
    batch: Option<(usize, Batch)>,
}

impl Listing {
    /// The entries from a position on, each with the position behind it; none at the end of the folder.
    ///
    /// # Errors
    /// What listing gives.
    pub fn from(&mut self, dfs: &Dfs, node: &Node, position: u64) -> Result<Vec<(u64, &[u8], &Inode)>> {
        let position = position.saturating_sub(FIRST);
        let (mut number, mut skip) = ((position >> BATCH_BITS) as usize, (position & ((1 << BATCH_BITS) - 1)) as usize);
        if position == 0 {
            *self = Listing { starts: vec![Anchor::default()], batch: None };
        }
        loop {
            if self.batch.as_ref().is_none_or(|(at_hand, _)| *at_hand != number) && !self.load(dfs, node, number)? {
                return Ok(Vec::new());
            }
            match &self.batch {
                Some((_, names)) if names.len() > skip => break,
                _ => (number, skip) = (number + 1, 0),
            }
        }
        let names = self.batch.iter().flat_map(|(_, names)| names.iter().enumerate().skip(skip));
        let behind = |at: usize| FIRST + ((number as u64) << BATCH_BITS) + at as u64 + 1;
        Ok(names.map(|(at, (name, inode))| (behind(at), &name[..], inode)).collect())
    }

    /// Reads a batch; `false`: the folder ends before it.
    fn load(&mut self, dfs: &Dfs, node: &Node, number: usize) -> Result<bool> {
        let Some(start) = self.starts.get(number).copied() else { return Ok(false) };
        if start.is_eof() {
            return Ok(false);
        }
        let mut anchor = start;
        let names = dir::read_entries(dfs, node, &mut anchor, BATCH)?;
        self.starts.truncate(number + 1);
        self.starts.push(anchor);
        self.batch = Some((number, names));
        Ok(true)
    }
}
