//! Write-back: small writes to a file are gathered while its mount has an exclusive lease on it.
//!
//! The engines recall the lease before another client reads or writes the file, and the mount then has to [flush](Gathered::flush) and
//! [return](Gathered::give_back) it. So others see each write that has returned, unless the mount is stopped for longer than a lease. Its
//! writes then come late; appends still go to the end.
//!
//! The mount's own calls recall nothing: it has to flush before any other use of the file.

use super::removed::{self, stale};
use super::{io, size};
use crate::errno::Result;
use crate::mount::dfs::Dfs;
use crate::mount::node::Node;
use daos_api::sys::daos_range_t;
use daos_api::{Buffers, Transfer};
use std::collections::BTreeMap;
use std::ops::Range;

/// Bytes and runs that are gathered of one file.
const BYTES_MAX: usize = 1 << 20;
const RUNS_MAX: usize = 256;

/// Where a write goes.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Position {
    /// To an offset.
    At(u64),
    /// Behind the end.
    End,
}

/// The writes that are held back of one file.
#[derive(Default)]
pub struct Gathered {
    /// By offset; they don't overlap.
    runs: BTreeMap<u64, Vec<u8>>,
    bytes: usize,
    /// There is one run, of appends.
    is_appended: bool,
}

impl Gathered {
    /// Whether nothing is held back.
    pub fn is_empty(&self) -> bool {
        self.runs.is_empty()
    }

    /// Whether a write can join those that are there without a flush.
    pub fn has_space_for(&self, position: Position, len: usize) -> bool {
        let fits = |offset: u64| match self.runs.range(..offset.saturating_add(len as u64)).next_back() {
            Some((start, run)) if start + run.len() as u64 > offset => *start <= offset,
            _ => self.runs.len() < RUNS_MAX,
        };
        self.is_empty()
            || self.bytes + len <= BYTES_MAX
                && match position {
                    Position::At(offset) => !self.is_appended && fits(offset),
                    Position::End => self.is_appended,
                }
    }

    /// Holds back a write that there is [space for](Gathered::has_space_for); `false` if there is no lease for it.
    ///
    /// # Errors
    /// ESTALE: another client has removed the file; what asking for its size gives.
    pub fn add(&mut self, dfs: &Dfs, node: &Node, position: Position, data: &[u8]) -> Result<bool> {
        let chunk_bytes = node.file()?.chunk_cells()?;
        let hold = |chunk: u64| dfs.cont.hold_exclusively(node.oid, &(chunk + 1).to_le_bytes());
        let offset = match (position, self.runs.first_key_value()) {
            (Position::At(offset), _) => offset,
            (Position::End, Some((start, run))) => start + run.len() as u64,
            // The lease on the first chunk keeps the size as it is.
            (Position::End, None) if hold(0)? => size::of(dfs, node)?,
            (Position::End, None) => return Ok(false),
        };
        let Some(last) = offset.checked_add(data.len() as u64).filter(|end| *end > offset).map(|end| end - 1) else {
            return Ok(false);
        };
        for chunk in offset / chunk_bytes..=last / chunk_bytes {
            if !hold(chunk)? {
                return Ok(false);
            }
        }
        if self.is_empty() {
            removed::check_exists(dfs, node)?;
        }
        self.put(offset, data);
        self.is_appended = position == Position::End;
        Ok(true)
    }

    fn put(&mut self, offset: u64, data: &[u8]) {
        let before = self.runs.range(..=offset).next_back().filter(|(start, run)| *start + run.len() as u64 >= offset);
        let start = before.map_or(offset, |(start, _)| *start);
        let (run, at) = (self.runs.entry(start).or_default(), (offset - start) as usize);
        let (over, behind) = data.split_at(data.len().min(run.len() - at));
        run[at..at + over.len()].copy_from_slice(over);
        run.extend_from_slice(behind);
        self.bytes += behind.len();
    }

    /// Where the writes are, if they are one run at a fixed offset.
    pub fn only_run(&self) -> Option<Range<u64>> {
        let (start, run) = self.runs.first_key_value().filter(|_| self.runs.len() == 1 && !self.is_appended)?;
        Some(*start..start + run.len() as u64)
    }

    /// Takes the data of [`Gathered::only_run`], which the caller has to store before the lease is returned.
    pub fn take_only_run(&mut self) -> Vec<u8> {
        assert!(self.only_run().is_some(), "other runs would be lost");
        std::mem::take(self).runs.into_values().next().unwrap_or_default()
    }

    /// Sends the writes. They are gone from here in any case.
    ///
    /// # Errors
    /// As [`io::write`].
    pub fn flush(&mut self, dfs: &Dfs, node: &Node) -> Result<()> {
        let Gathered { runs, is_appended, .. } = std::mem::take(self);
        let ranges: Vec<_> =
            runs.iter().map(|(start, run)| daos_range_t { rg_idx: *start, rg_len: run.len() as u64 }).collect();
        let data = Buffers::of_parts(&runs.values().map(Vec::as_slice).collect::<Vec<_>>());
        match is_appended {
            _ if runs.is_empty() => Ok(()),
            true => io::append(dfs, node, data).map(drop),
            false => io::write(dfs, node, Transfer::new(&ranges, data), None),
        }
    }

    /// Flushes, and returns the lease.
    ///
    /// # Errors
    /// As [`Gathered::flush`].
    pub fn give_back(&mut self, dfs: &Dfs, node: &Node) -> Result<()> {
        let flushed = self.flush(dfs, node);
        flushed.and(dfs.cont.return_due(node.oid).map_err(|error| stale(error.into())))
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use proptest::prelude::*;

    proptest! {
        /// Aim: the runs hold what the writes would have left in a file, and never overlap.
        #[test]
        fn runs_are_the_writes(writes in prop::collection::vec((0u64..60, 1usize..12), 1..30)) {
            let (mut gathered, mut model) = (Gathered::default(), BTreeMap::new());
            for (value, (offset, len)) in (0u8..).zip(writes) {
                if !gathered.has_space_for(Position::At(offset), len) {
                    (gathered, model) = Default::default();
                }
                gathered.put(offset, &vec![value; len]);
                model.extend((offset..offset + len as u64).map(|at| (at, value)));
                let held: Vec<_> = gathered.runs.iter().flat_map(|(start, run)| (*start..).zip(run.iter().copied())).collect();
                prop_assert_eq!(gathered.bytes, held.len());
                prop_assert_eq!(held, model.clone().into_iter().collect::<Vec<_>>());
            }
        }
    }
}
