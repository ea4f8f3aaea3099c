//! A sorted set of fixed-size records in bounded memory. What doesn't fit goes to an unnamed file in `TMPDIR`, as sorted runs.
//! Where no file can be made there, as on a read-only root, all stays in memory.
//!
//! Records can still be added after it was read, and each reading merges the runs again.

use daos_common::{Der, Error, Result};
use std::cmp::Reverse;
use std::collections::BinaryHeap;
use std::fs::File;
use std::ops::Range;
use std::os::unix::fs::FileExt;
use std::path::PathBuf;
use std::rc::Rc;

/// Memory for the records of a run, and for the buffers of a merge.
const MEMORY_BYTES: usize = if cfg!(test) { 256 } else { 8 << 20 };

pub(super) struct Sorter<const N: usize> {
    unwritten: Vec<[u8; N]>,
    runs: Vec<StoredRun>,
    /// Where the file is made; none after that has failed.
    directory: Option<PathBuf>,
}

impl<const N: usize> Default for Sorter<N> {
    fn default() -> Sorter<N> {
        Sorter { unwritten: Vec::new(), runs: Vec::new(), directory: Some(std::env::temp_dir()) }
    }
}

#[derive(Clone)]
struct StoredRun {
    file: Rc<File>,
    bytes: Range<u64>,
}

impl<const N: usize> Sorter<N> {
    /// # Errors
    /// Those of the temporary file, as in all functions here.
    pub(super) fn insert(&mut self, record: [u8; N]) -> Result<()> {
        self.unwritten.push(record);
        let Some(directory) = self.directory.as_ref().filter(|_| self.unwritten.len() * N >= MEMORY_BYTES) else {
            return Ok(());
        };
        self.unwritten.sort_unstable();
        self.unwritten.dedup();
        let (file, start) = match self.runs.last() {
            Some(last) => (last.file.clone(), last.bytes.end),
            None => {
                let Ok(file) = tempfile::tempfile_in(directory) else {
                    self.directory = None;
                    return Ok(());
                };
                (Rc::new(file), 0)
            }
        };
        file.write_all_at(self.unwritten.as_flattened(), start).map_err(failed)?;
        self.runs.push(StoredRun { file, bytes: start..start + (self.unwritten.len() * N) as u64 });
        self.unwritten.clear();
        Ok(())
    }

    /// The records that it has now, in order and each once.
    pub(super) fn sorted(&mut self) -> Result<Sorted<N>> {
        self.unwritten.sort_unstable();
        let stored = self.runs.iter().map(|run| Run { buffer: Vec::new().into_iter(), rest: Some(run.clone()) });
        let runs = Vec::from_iter(stored.chain([Run { buffer: self.unwritten.clone().into_iter(), rest: None }]));
        let mut sorted = Sorted { runs, heads: BinaryHeap::new() };
        (0..sorted.runs.len()).try_for_each(|index| sorted.advance(index))?;
        Ok(sorted)
    }
}

struct Run<const N: usize> {
    buffer: std::vec::IntoIter<[u8; N]>,
    rest: Option<StoredRun>,
}

/// A reading of a [`Sorter`].
pub(super) struct Sorted<const N: usize> {
    runs: Vec<Run<N>>,
    /// The next record of each run, with its index.
    heads: BinaryHeap<Reverse<([u8; N], usize)>>,
}

impl<const N: usize> Sorted<N> {
    pub(super) fn peek(&self) -> Option<&[u8; N]> {
        self.heads.peek().map(|Reverse((record, _))| record)
    }

    pub(super) fn pop(&mut self) -> Result<Option<[u8; N]>> {
        let first = self.peek().copied();
        while self.peek() == first.as_ref()
            && let Some(Reverse((_, index))) = self.heads.pop()
        {
            self.advance(index)?;
        }
        Ok(first)
    }

    /// Drops the records below one; whether that is the next.
    pub(super) fn seek(&mut self, record: &[u8; N]) -> Result<bool> {
        while self.peek().is_some_and(|next| next < record) {
            self.pop()?;
        }
        Ok(self.peek() == Some(record))
    }

    fn advance(&mut self, index: usize) -> Result<()> {
        let share = (MEMORY_BYTES / N / self.runs.len()).max(1);
        let Run { buffer, rest } = &mut self.runs[index];
        if let Some(StoredRun { file, bytes }) = rest.as_mut().filter(|_| buffer.as_slice().is_empty()) {
            let mut records = vec![[0; N]; share.min((bytes.end - bytes.start) as usize / N)];
            file.read_exact_at(records.as_flattened_mut(), bytes.start).map_err(failed)?;
            bytes.start += (records.len() * N) as u64;
            *buffer = records.into_iter();
        }
        self.heads.extend(buffer.next().map(|record| Reverse((record, index))));
        Ok(())
    }
}

fn failed(error: std::io::Error) -> Error {
    let directory = std::env::temp_dir();
    Der::IO
        .err(format!("a temporary file in {}: {error}; set TMPDIR to a directory with free space", directory.display()))
}

#[cfg(test)]
mod tests {
    use super::*;
    use proptest::prelude::*;
    use std::collections::BTreeSet;

    /// Aim: where no file can be made, all records stay in memory.
    #[test]
    fn it_sorts_without_a_directory() {
        let parent = tempfile::tempdir().unwrap();
        let mut sorter = Sorter { directory: Some(parent.path().join("missing")), ..Sorter::default() };
        for number in (0..1000_u32).chain(0..500).rev() {
            sorter.insert(number.to_be_bytes()).unwrap();
        }
        let mut sorted = sorter.sorted().unwrap();
        assert!(sorter.runs.is_empty());
        assert!(std::iter::from_fn(|| sorted.pop().unwrap()).eq((0..1000).map(u32::to_be_bytes)));
    }

    proptest! {
        /// Aim: each reading gives what a set in memory has, however many runs were written.
        #[test]
        fn it_is_a_sorted_set(rounds in prop::collection::vec(prop::collection::vec(0..900_u32, 0..400), 1..4)) {
            let (mut sorter, mut model) = (Sorter::default(), BTreeSet::new());
            for numbers in rounds {
                for record in numbers.into_iter().map(u32::to_be_bytes) {
                    sorter.insert(record).unwrap();
                    model.insert(record);
                    prop_assert!(sorter.unwritten.len() * 4 < MEMORY_BYTES);
                }
                let [mut all, mut sought] = [(); 2].map(|()| sorter.sorted().unwrap());
                prop_assert!(std::iter::from_fn(|| all.pop().unwrap()).eq(model.iter().copied()));
                for record in (0..900).step_by(7).map(u32::to_be_bytes) {
                    prop_assert_eq!(sought.seek(&record).unwrap(), model.contains(&record));
                }
            }
        }
    }
}
