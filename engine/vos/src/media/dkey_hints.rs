//! Hash table in DRAM from a dkey to its record, which saves fetches of large objects the descent of a cold tree.
//!
//! An entry is 8 bytes: 42 bits tell the unit of a dkey's record, 22 a part of the hash of object and key. Eight of them are a
//! line, which a processor fetches at once. The table grows by a line whenever it is half full: the entries of one
//! older line are divided between both (linear hashing), so that no operation waits for more than that.
//!
//! The record itself tells whether it is that of the key, and of which object. So an entry must go before its record's space
//! is used for something else: `free_branch` sees to it. What isn't here is looked for in the tree.
//!
//! The table ends its growth at 64 MiB, 8 million entries; new ones then take the places of others.

use super::arena::format::UNIT;
use super::arena::{prefetch_line, want_huge_pages};
use xxhash_rust::xxh3::xxh3_64;

const LINE: usize = 8;
/// New dkeys that are added in one go.
const SOON: usize = 32;
/// Lines that there are at least, if there are any.
const FIRST: usize = 1024;
const FIRST_BITS: u32 = FIRST.trailing_zeros();
/// Lines of a part: 16 MiB of addresses, whose memory is taken as it is used.
const PART: usize = 1 << 18;
/// Lines that there are at most.
const LINES_MAX: usize = 4 * PART;
const UNIT_BITS: u32 = 42;
/// Entries of a line that is neither fuller nor emptier than others.
const USUAL: usize = 4;

/// Lines, from the first word on that begins one for the processor.
struct Part {
    words: Vec<u64>,
    begin: usize,
}

impl Part {
    fn new() -> Part {
        let mut words = vec![0; (PART + 1) * LINE];
        want_huge_pages(&mut words);
        // 0 where the alignment can't be told: lines are right anyway.
        let begin = Some(words.as_ptr().align_offset(LINE * 8)).filter(|begin| *begin < LINE).unwrap_or_default();
        Part { words, begin }
    }
}

/// The table.
#[derive(Default)]
pub(crate) struct DkeyHints {
    parts: Vec<Part>,
    lines: usize,
    entries: usize,
    /// Yet to be added, in one go: then the processor fetches their lines at the same time.
    soon: Vec<(u64, u64)>,
}

pub(crate) fn mix(object: u64, key: u64) -> u64 {
    let all = (key ^ object.wrapping_mul(0xc2b2_ae3d_27d4_eb4f)).wrapping_mul(0x9e37_79b9_7f4a_7c15);
    all ^ all >> 32
}

fn entry_of(hash: u64, record: u64) -> u64 {
    (hash >> FIRST_BITS << UNIT_BITS) | (record / UNIT)
}

impl DkeyHints {
    /// Offsets of the records that may be that of a hash.
    pub(crate) fn candidates(&self, hash: u64) -> impl Iterator<Item = u64> {
        let (line, wanted) = (if self.lines == 0 { &[][..] } else { self.line(self.place(hash)) }, entry_of(hash, 0));
        let matching = line.iter().filter(move |&&entry| entry != 0 && (entry ^ wanted) >> UNIT_BITS == 0);
        matching.map(|entry| (entry & ((1 << UNIT_BITS) - 1)) * UNIT)
    }

    /// Adds the record of a new dkey, a little later.
    pub(crate) fn add_soon(&mut self, hash: u64, record: u64) {
        self.soon.push((hash, record));
        if self.soon.len() < SOON {
            return;
        }
        let mut soon = std::mem::take(&mut self.soon);
        if self.lines != 0 {
            soon.iter().for_each(|(hash, _)| prefetch_line(self.line(self.place(*hash))));
        }
        soon.drain(..).for_each(|(hash, record)| self.add(hash, record));
        self.soon = soon;
    }

    /// Adds the record of a dkey, which names its object.
    pub(crate) fn add(&mut self, hash: u64, record: u64) {
        let entry = entry_of(hash, record);
        if self.entries >= self.lines * USUAL && self.lines < LINES_MAX {
            self.grow();
        }
        let place = self.place(hash);
        let line = self.line_mut(place);
        if line.contains(&entry) {
            return;
        }
        match line.iter_mut().find(|old| **old == 0) {
            Some(free) => {
                *free = entry;
                self.entries += 1;
            }
            None => line[(entry >> UNIT_BITS) as usize % LINE] = entry,
        }
    }

    /// Forgets the record of a dkey with these bytes.
    pub(crate) fn remove(&mut self, object: u64, key: &[u8], record: u64) {
        self.soon.retain(|(_, soon)| *soon != record);
        if self.lines == 0 {
            return;
        }
        let hash = mix(object, xxh3_64(key));
        let place = self.place(hash);
        if let Some(entry) = self.line_mut(place).iter_mut().find(|entry| **entry == entry_of(hash, record)) {
            *entry = 0;
            self.entries -= 1;
        }
    }

    /// Forgets all.
    pub(crate) fn clear(&mut self) {
        *self = DkeyHints::default();
    }

    /// The line of a hash: its lower bits, one less where that many lines aren't there yet.
    fn place(&self, hash: u64) -> usize {
        let mask = self.lines.next_power_of_two() - 1;
        let place = hash as usize & mask;
        if place < self.lines { place } else { place & mask >> 1 }
    }

    fn line(&self, place: usize) -> &[u64] {
        let part = &self.parts[place / PART];
        &part.words[part.begin + place % PART * LINE..][..LINE]
    }

    fn line_mut(&mut self, place: usize) -> &mut [u64] {
        let part = &mut self.parts[place / PART];
        &mut part.words[part.begin + place % PART * LINE..][..LINE]
    }

    /// Adds a line, or the first ones.
    fn grow(&mut self) {
        if self.lines == self.parts.len() * PART {
            self.parts.push(Part::new());
        }
        if self.lines == 0 {
            self.lines = FIRST;
            return;
        }
        // The hash's bit that tells both lines apart is among those that entries keep.
        let bit = self.lines.ilog2();
        let (old, new) = (self.lines - (1 << bit), self.lines);
        self.lines += 1;
        let mut moved = [0; LINE];
        for (entry, moved) in self.line_mut(old).iter_mut().zip(&mut moved) {
            if *entry >> (UNIT_BITS + bit - FIRST_BITS) & 1 == 1 {
                *moved = std::mem::take(entry);
            }
        }
        self.line_mut(new).copy_from_slice(&moved);
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use rand::{Rng, SeedableRng, rngs::StdRng};

    impl DkeyHints {
        fn has(&self, hash: u64, record: u64) -> bool {
            self.lines != 0 && self.line(self.place(hash)).contains(&entry_of(hash, record))
        }
    }

    /// Aim: entries stay where they are looked for while the table grows, few are lost, and removed ones are gone.
    #[test]
    fn grows_and_forgets() {
        let mut rng = StdRng::seed_from_u64(5);
        let keys: Vec<(u64, [u8; 8])> = (1..100_000u64).map(|record| (record * UNIT, rng.random())).collect();
        let (mut index, object) = (DkeyHints::default(), 4096);
        let hash = |key: &[u8]| mix(object, xxh3_64(key));
        for (record, key) in &keys {
            index.add(hash(key), *record);
            assert!(index.has(hash(key), *record));
        }
        let kept = keys.iter().filter(|(record, key)| index.has(hash(key), *record)).count();
        assert_eq!(kept, index.entries);
        assert!(kept > keys.len() / 10 * 9, "{kept} of {}", keys.len());
        assert!(index.lines * USUAL >= kept && index.lines < kept / USUAL + 2);
        for (record, key) in &keys {
            index.remove(object, key, *record);
            assert!(!index.has(hash(key), *record));
        }
        assert_eq!(index.entries, 0);
    }
}
