//! Copying the bytes of a file. Holes are skipped, and stay holes.

use super::tree::File;
use std::io::Result;
use std::ops::Range;
use std::sync::atomic::{AtomicU64, Ordering};

/// Aligned runs of zeros of this length are not written; in a file that has holes, those of [`SMALL_HOLE_BYTES`].
const HOLE_BYTES: usize = 64 << 10;
const SMALL_HOLE_BYTES: usize = 4 << 10;

/// A source and its empty copy.
pub struct Contents {
    pub from: Box<dyn File>,
    pub to: Box<dyn File>,
    /// The source has holes.
    pub is_sparse: bool,
}

impl Contents {
    /// Copies a range, as far as the file goes, and counts its bytes in `copied`. A range up to `u64::MAX` sets the size, too.
    pub fn copy(&self, range: Range<u64>, block: &mut [u8], copied: &AtomicU64) -> Result<()> {
        let hole_bytes = if self.is_sparse { SMALL_HOLE_BYTES } else { HOLE_BYTES };
        let (mut at, mut written) = (range.start, range.start);
        while at < range.end {
            let wanted = block.len().min(usize::try_from(range.end - at).unwrap_or(usize::MAX));
            let read = self.from.read_at(at, &mut block[..wanted])?;
            for run in data_runs(&block[..read], hole_bytes) {
                written = at + run.end as u64;
                self.to.write_at(at + run.start as u64, &block[run])?;
            }
            let mut next = at + read as u64;
            if read == wanted && written < next && range.end != u64::MAX {
                next = self.next_data(next)?.unwrap_or(range.end).min(range.end);
            }
            copied.fetch_add(next - at, Ordering::Relaxed);
            at = next;
            if read < wanted {
                break;
            }
        }
        if written < at && range.end == u64::MAX { self.to.set_bytes(at) } else { Ok(()) }
    }

    /// The start of the first block at or after `offset`, which starts one, that may hold data.
    pub fn next_data(&self, offset: u64) -> Result<Option<u64>> {
        Ok(self.from.next_data(offset)?.map(|found| (found - found % HOLE_BYTES as u64).max(offset)))
    }
}

/// The parts of a block that aren't holes.
fn data_runs(block: &[u8], hole_bytes: usize) -> Vec<Range<usize>> {
    let mut runs: Vec<Range<usize>> = Vec::new();
    for (index, part) in block.chunks(hole_bytes).enumerate() {
        let start = index * hole_bytes;
        let is_hole = part.chunks(64).all(|bytes| bytes == &[0; 64][..bytes.len()]);
        match runs.last_mut() {
            _ if is_hole => {}
            Some(run) if run.end == start => run.end += part.len(),
            _ => runs.push(start..start + part.len()),
        }
    }
    runs
}
