//! Read coalescing: small pieces of the data tier that lie close together are read from the device at once.
//!
//! A strided fetch names thousands of extents of a few bytes. Each lies in a block of the device, and in a chunk whose checksum covers
//! all of it. So they are sorted by where they are stored, and read by windows: each block is read once, and each chunk verified once.
//!
//! The gaps hold free space or other data. An unreadable sector there must not fail the fetch, and no repair of the fetched data would
//! rewrite it. So gaps are skipped on a device that has had a read error.

use daos_blob::{BLOCK, Blob};
use std::ops::Range;

/// Stored ranges that are at most so far apart are read together: a read costs more than so many bytes do.
const GAP_BYTES: u64 = 32 << 10;
/// Most bytes of a window, unless one range has more.
const WINDOW_BYTES: u64 = 1 << 20;

/// What is done with the blocks between two ranges that lie close together.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(crate) enum Gaps {
    Read,
    Skipped,
}

impl Gaps {
    pub(crate) fn on(blob: Option<&Blob>) -> Gaps {
        if blob.is_some_and(Blob::has_read_errors) { Gaps::Skipped } else { Gaps::Read }
    }

    /// Whether one read goes on from `end` to `start`.
    fn joins(self, end: u64, start: u64) -> bool {
        match self {
            Gaps::Read => start <= end + GAP_BYTES,
            Gaps::Skipped => start / BLOCK <= end.div_ceil(BLOCK),
        }
    }
}

/// One read of the device.
#[derive(Clone, PartialEq, Eq, Debug)]
pub(crate) struct Window {
    /// What is read.
    pub(crate) stored: Range<u64>,
    /// The ranges that lie in it, by their numbers.
    pub(crate) ranges: Range<usize>,
}

/// The windows for ranges that are in order of their starts.
pub(crate) fn windows(ranges: impl IntoIterator<Item = Range<u64>>, gaps: Gaps) -> Vec<Window> {
    let mut windows: Vec<Window> = Vec::new();
    for (index, range) in ranges.into_iter().enumerate() {
        let joins = |last: &&mut Window| {
            range.end <= last.stored.end
                || (gaps.joins(last.stored.end, range.start) && range.end - last.stored.start <= WINDOW_BYTES)
        };
        match windows.last_mut().filter(joins) {
            Some(last) => (last.stored.end, last.ranges.end) = (last.stored.end.max(range.end), index + 1),
            None => windows.push(Window { stored: range, ranges: index..index + 1 }),
        }
    }
    windows
}

#[cfg(test)]
mod tests {
    use super::*;
    use rand::{RngExt, SeedableRng, rngs::StdRng};

    /// Aim: every range lies in its window, and no more is read than the ranges and the gaps between them have.
    #[test]
    fn windows_cover_their_ranges() {
        let seed = daos_seeds::seed();
        println!("seed {seed}");
        let mut random = StdRng::seed_from_u64(seed);
        let chunk_bytes = 1 << random.random_range(9..20);
        let mut chunks: Vec<u64> = (0..2000).map(|_| random.random_range(0..500)).collect();
        chunks.sort_unstable();
        let ranges: Vec<_> = chunks.iter().map(|chunk| chunk * chunk_bytes..(chunk + 1) * chunk_bytes).collect();
        let blocks = |range: &Range<u64>| range.start / BLOCK..range.end.div_ceil(BLOCK);
        for window in windows(ranges.iter().cloned(), Gaps::Skipped) {
            let is_wanted = |block| ranges[window.ranges.clone()].iter().any(|range| blocks(range).contains(&block));
            assert!(blocks(&window.stored).all(is_wanted));
        }
        let windows = windows(ranges.iter().cloned(), Gaps::Read);
        assert!(windows.iter().flat_map(|window| window.ranges.clone()).eq(0..ranges.len()));
        for window in &windows {
            let is_inside = |range: &Range<u64>| window.stored.start <= range.start && range.end <= window.stored.end;
            assert!(ranges[window.ranges.clone()].iter().all(is_inside));
            assert!(window.stored.end - window.stored.start <= WINDOW_BYTES.max(chunk_bytes));
        }
        assert!(windows.windows(2).all(|pair| pair[0].stored.end <= pair[1].stored.start));
    }
}
