//! Allocation bitmap of a tier: one bit per unit, set while the unit is in use.
//!
//! A line of 64 bytes holds the bits of 496 units, the rest of its last word is its checksum (`seal`). A line of zeros is
//! sound too and all free, so that a new map need not be written.

use super::bytes::{damaged, word};
use super::checksum;
use daos_common::Result;
use std::ops::Range;

/// Units of a line.
pub(crate) const LINE_UNITS: u64 = 496;
/// Bytes of a line.
pub(crate) const LINE_BYTES: u64 = 64;
const HOST: usize = 7;

/// Bytes of the map of `units` units.
pub(crate) fn map_bytes(units: u64) -> u64 {
    units.div_ceil(LINE_UNITS) * LINE_BYTES
}

/// What a map says of a run of units.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(crate) enum Said {
    Free,
    Used,
    /// The line is damaged.
    Unknown,
}

#[inline]
fn open(stored: [u64; 8]) -> Option<[u64; 8]> {
    let mut words = stored;
    (checksum::open(&mut words, HOST) || stored == [0; 8]).then_some(words)
}

/// Sets or clears `count` bits from `bit` on in one line; they must all be the opposite before.
///
/// # Errors
/// `DF_INVAL`: a bit was not, or the line is damaged.
pub(crate) fn flip(line: &mut [u8], bit: u64, count: u64, set: bool) -> Result<()> {
    let line: &mut [[u8; 8]; 8] =
        line.as_chunks_mut().0.first_chunk_mut().ok_or_else(|| damaged("a record overlaps its space map"))?;
    let mut words = open(line.map(u64::from_le_bytes)).ok_or_else(|| damaged("its space map has changed (seal)"))?;
    assert!(count > 0 && bit + count <= LINE_UNITS, "the bits are in the line");
    let (last_bit, before) = (bit + count - 1, if set { 0 } else { u64::MAX });
    let (mut mask, mut wrong) = (u64::MAX << (bit % 64), 0);
    let mut toggle = |word: &mut u64, mask| {
        wrong |= (*word ^ before) & mask;
        *word ^= mask;
    };
    for word in &mut words[(bit / 64) as usize..(last_bit / 64) as usize] {
        toggle(word, mask);
        mask = u64::MAX;
    }
    toggle(&mut words[(last_bit / 64) as usize], mask & u64::MAX >> (63 - last_bit % 64));
    if wrong != 0 {
        return Err(damaged("its space map contradicts its trees"));
    }
    checksum::close(&mut words, HOST);
    *line = words.map(u64::to_le_bytes);
    Ok(())
}

/// Shows what a map says of `units`, run by run, each as long as it can be.
pub(crate) fn runs(map: &[u8], units: Range<u64>, mut show: impl FnMut(Range<u64>, Said)) {
    let mut last = (units.start..units.start, Said::Free);
    let mut add = |run: Range<u64>, said: Said| {
        let run = run.start.max(units.start)..run.end.min(units.end);
        if run.is_empty() {
            return;
        }
        if said == last.1 {
            last.0.end = run.end;
            return;
        }
        let before = std::mem::replace(&mut last, (run, said));
        if !before.0.is_empty() {
            show(before.0, before.1);
        }
    };
    for line in units.start / LINE_UNITS..units.end.div_ceil(LINE_UNITS) {
        let start = line * LINE_UNITS;
        let bytes = map.get((line * LINE_BYTES) as usize..).unwrap_or_default();
        let Some(words) = open(std::array::from_fn(|index| word(bytes, index * 8))) else {
            add(start..start + LINE_UNITS, Said::Unknown);
            continue;
        };
        for (index, word) in words.into_iter().enumerate() {
            let (start, bits) = (start + index as u64 * 64, if index == HOST { 48 } else { 64 });
            let mut bit = 0;
            while bit < bits {
                let rest = word >> bit;
                let (alike, said) = if rest & 1 == 1 {
                    (rest.trailing_ones(), Said::Used)
                } else {
                    (rest.trailing_zeros(), Said::Free)
                };
                let end = bits.min(bit + u64::from(alike));
                add(start + bit..start + end, said);
                bit = end;
            }
        }
    }
    if !last.0.is_empty() {
        show(last.0, last.1);
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use rand::{RngExt, SeedableRng, rngs::StdRng};

    fn all(map: &[u8], units: Range<u64>) -> Vec<(u64, u64, Said)> {
        let mut all = Vec::new();
        runs(map, units, |run, said| all.push((run.start, run.end, said)));
        all
    }

    /// Aim: bits are set and cleared where they are the opposite and nowhere else, and a damaged line says so.
    #[test]
    fn lines() {
        let mut map = vec![0u8; 128];
        assert_eq!(all(&map, 0..900), [(0, 900, Said::Free)]);
        flip(&mut map[..64], 3, 130, true).unwrap();
        assert!(flip(&mut map[..64], 100, 2, true).is_err());
        assert!(flip(&mut map[..64], 0, 5, false).is_err());
        flip(&mut map[..64], 490, 6, true).unwrap();
        flip(&mut map[64..], 0, 1, true).unwrap();
        let expected = [(2, 3, Said::Free), (3, 133, Said::Used), (133, 490, Said::Free), (490, 497, Said::Used)];
        assert_eq!(all(&map, 2..497), expected);
        for bit in 0..512 {
            let mut bad = map.clone();
            bad[bit / 8] ^= 1 << (bit % 8);
            assert_eq!(all(&bad, 0..496), [(0, 496, Said::Unknown)]);
            assert!(flip(&mut bad[..64], 200, 1, true).is_err());
        }
    }

    /// Aim: runs are what the bits say, across lines, for any part of the map.
    #[test]
    fn runs_are_the_bits() {
        let mut rng = StdRng::seed_from_u64(9);
        let units = 3000u64;
        let (mut map, mut used) = (vec![0u8; map_bytes(units) as usize], vec![false; units as usize]);
        for _ in 0..3000 {
            let unit = rng.random_range(0..units);
            let line = (unit / LINE_UNITS * LINE_BYTES) as usize;
            let bit = &mut used[unit as usize];
            flip(&mut map[line..line + 64], unit % LINE_UNITS, 1, !*bit).unwrap();
            *bit = !*bit;
            if rng.random_bool(0.05) {
                let from = rng.random_range(0..units);
                let to = rng.random_range(from..=units);
                let found = all(&map, from..to);
                let bits = found.iter().flat_map(|&(from, to, said)| (from..to).map(move |_| said == Said::Used));
                assert!(bits.eq(used[from as usize..to as usize].iter().copied()));
                assert!(found.windows(2).all(|pair| pair[0].2 != pair[1].2));
            }
        }
    }
}
