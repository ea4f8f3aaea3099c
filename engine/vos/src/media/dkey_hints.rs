//! Hash table in DRAM from a dkey to its record, which saves fetches of large objects the descent of a cold tree.
//!
//! An entry is 8 bytes: 42 bits tell the unit of a dkey's record, 22 a part of the hash of object and key. Eight of them are a
//! line, which a processor fetches at once. The table grows by a line whenever it is half full: the entries of one
//! older line are divided between both (linear hashing), so that no operation waits for more than that.
//!
//! The record tells whether it has the key. The hash tells whether it is of the object: line and entry together hold all 32 bits, and
//! one key has different hashes in all objects. An entry must go before its record's space is reused. What isn't here is looked for in
//! the tree.
//!
//! The table ends its growth at 64 MiB, 8 million entries; new ones then take the places of others.
//!
//! Dkeys of smaller objects have only a few hundred slots, for those that were looked up last. A transaction looks its dkeys up several
//! times between its prepare and its commit.

use super::address::Addr;
use super::arena::format::UNIT;
use super::arena::{prefetch_line, want_huge_pages};
use super::record::RECORD_BYTES;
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
/// Slots for the dkeys of small objects.
const RECENT: usize = 512;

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
    soon: Vec<(u64, Addr)>,
    /// Direct-mapped by the hash.
    recent: Vec<Option<(u64, Addr)>>,
}

/// The hash of a dkey in an object; `None` for objects beyond the first 128 GiB of the arena, for which it would not be unique.
pub(crate) fn hint_hash(object: Addr, key: &[u8]) -> Option<u64> {
    let number = u32::try_from(object.get() / RECORD_BYTES).ok()?;
    // Multiplying by an odd number is a permutation.
    Some(u64::from((xxh3_64(key) as u32).wrapping_add(number.wrapping_mul(0x9e37_79b9))))
}

fn entry_of(hash: u64, record: Addr) -> u64 {
    (hash >> FIRST_BITS << UNIT_BITS) | (record.get() / UNIT)
}

impl DkeyHints {
    /// Offsets of the records that may be that of a hash.
    pub(crate) fn candidates(&self, hash: u64) -> impl Iterator<Item = Addr> {
        let (line, wanted) =
            (if self.lines == 0 { &[][..] } else { self.line(self.place(hash)) }, hash >> FIRST_BITS << UNIT_BITS);
        let matching = line.iter().filter(move |&&entry| entry != 0 && (entry ^ wanted) >> UNIT_BITS == 0);
        matching.filter_map(|entry| Addr::new((entry & ((1 << UNIT_BITS) - 1)) * UNIT))
    }

    /// The record that may be that of a hash in a small object.
    #[inline]
    pub(crate) fn recent(&self, hash: u64) -> Option<Addr> {
        self.recent.get(hash as usize % RECENT)?.filter(|(known, _)| *known == hash).map(|(_, record)| record)
    }

    /// Adds the committed record of a dkey in a small object.
    pub(crate) fn add_recent(&mut self, hash: u64, record: Addr) {
        self.recent.resize(RECENT, None);
        self.recent[hash as usize % RECENT] = Some((hash, record));
    }

    /// Adds the record of a new dkey, a little later.
    pub(crate) fn add_soon(&mut self, hash: u64, record: Addr) {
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

    /// Adds the record of a dkey.
    pub(crate) fn add(&mut self, hash: u64, record: Addr) {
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

    /// Forgets the record of a dkey.
    pub(crate) fn remove(&mut self, hash: u64, record: Addr) {
        self.recent.get_mut(hash as usize % RECENT).and_then(Option::take);
        self.soon.retain(|(_, soon)| *soon != record);
        if self.lines == 0 {
            return;
        }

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
    use rand::{RngExt, SeedableRng, rngs::StdRng};

    impl DkeyHints {
        fn has(&self, hash: u64, record: Addr) -> bool {
            self.lines != 0 && self.line(self.place(hash)).contains(&entry_of(hash, record))
        }
    }

    /// Aim: entries stay where they are looked for while the table grows, few are lost, and removed ones are gone.
    #[test]
    fn grows_and_forgets() {
        let mut rng = StdRng::seed_from_u64(5);
        let keys: Vec<(Addr, [u8; 8])> =
            (1..100_000u64).map(|record| (Addr::new(record * UNIT).unwrap(), rng.random())).collect();
        let (mut index, object) = (DkeyHints::default(), Addr::new(4096).unwrap());
        let hash = |key: &[u8]| hint_hash(object, key).unwrap();
        for (record, key) in &keys {
            index.add(hash(key), *record);
            assert!(index.has(hash(key), *record));
        }
        let kept = keys.iter().filter(|(record, key)| index.has(hash(key), *record)).count();
        assert_eq!(kept, index.entries);
        assert!(kept > keys.len() / 10 * 9, "{kept} of {}", keys.len());
        assert!(index.lines * USUAL >= kept && index.lines < kept / USUAL + 2);
        for (record, key) in &keys {
            index.remove(hash(key), *record);
            assert!(!index.has(hash(key), *record));
        }
        assert_eq!(index.entries, 0);
    }
}
