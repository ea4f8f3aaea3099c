//! Bits that flip in stored data: every reader that checks what a fetch gives it finds them.

use super::{config, object};
use crate::{Aggregation, Fetch, Place, PoolConfig, Scrub, Scrubbed, VosCont, VosPool};
use daos_common::checksum::{Kind, Scheme, Sums};
use daos_common::{Epoch, Iod, IodKind, Recx};
use daos_wire::tx::Peek;
use rand::rngs::StdRng;
use rand::seq::IteratorRandom;
use rand::{RngExt, SeedableRng};
use std::fs::File;
use std::os::unix::fs::FileExt;
use uuid::Uuid;

/// Records of each array.
const RECORDS: u64 = 60_000;
const DKEYS: u8 = 6;

/// A store on two tiers, both of which can be damaged from outside.
struct Media {
    pool: VosPool,
    cont: VosCont,
    arena: File,
    blob: Vec<u8>,
    scheme: Scheme,
    rng: StdRng,
}

impl Media {
    fn new(dir: &std::path::Path, scheme: Scheme, seed: u64) -> Media {
        let path = dir.join(format!("vos-{seed}"));
        let tiers = PoolConfig { blob_bytes: 24 << 20, blob_threshold_bytes: 6000, ..config(&path, 24 << 20) };
        let pool = VosPool::create(&tiers).unwrap();
        let cont = pool.container(Uuid::nil(), true).unwrap();
        let arena = File::options().read(true).write(true).open(path).unwrap();
        Media { pool, cont, arena, blob: vec![0; 24 << 20], scheme, rng: StdRng::seed_from_u64(seed) }
    }

    /// A random value, or extents of an array whose records have 1 to 3 bytes.
    fn iod(&mut self, dkey: u8) -> Iod {
        if self.rng.random_bool(0.2) {
            let size = self.rng.random_range(1..9000);
            return Iod { akey: b"value".into(), kind: IodKind::Single, size, recxs: Vec::new(), flags: 0 };
        }
        let (mut recxs, mut at) = (Vec::new(), 0);
        for _ in 0..self.rng.random_range(1..3) {
            let idx = self.rng.random_range(at..RECORDS - 2);
            let nr = self.rng.random_range(1..=(RECORDS / 3).min(RECORDS - 1 - idx));
            recxs.push(Recx { idx, nr });
            at = (idx + nr).min(RECORDS - 3);
            if idx + nr > RECORDS - 10 {
                break;
            }
        }
        Iod { akey: b"array".into(), kind: IodKind::Array, size: u64::from(dkey % 3 + 1), recxs, flags: 0 }
    }

    /// Writes the epoch's number to bytes of an array of the dkey `d`.
    fn put(&mut self, epoch: Epoch, idx: u64, nr: u64) {
        let iods = [crate::tests::array(b"array", 1, idx, nr)];
        let data = vec![epoch as u8; nr as usize];
        let sums = Sums::of(self.scheme, &iods, &[&data]).unwrap();
        let mut update = self.cont.reserve_summed(object(1), epoch, b"d", 0, &iods, Some(&sums)).unwrap();
        let place = update.places()[0];
        update.bytes_mut(place).copy_from_slice(&data);
        update.commit().unwrap();
    }

    fn update(&mut self, epoch: Epoch) {
        let dkey = self.rng.random_range(0..DKEYS);
        let mut iod = self.iod(dkey);
        if self.rng.random_bool(0.05) {
            iod.size = 0;
        }
        let data: Vec<u8> = (0..iod.data_bytes().unwrap()).map(|_| self.rng.random()).collect();
        let iods = [iod];
        let sums = Sums::of(self.scheme, &iods, &[&data]).unwrap();
        let key = [dkey];
        let mut update = self.cont.reserve_summed(object(1), epoch, &key, 0, &iods, Some(&sums)).unwrap();
        let mut rest = &data[..];
        for place in update.places().to_vec() {
            let (head, tail) = rest.split_at(place.len() as usize);
            rest = tail;
            match place {
                Place::Blob { offset, .. } => self.blob[offset as usize..][..head.len()].copy_from_slice(head),
                place => update.bytes_mut(place).copy_from_slice(head),
            }
        }
        update.commit().unwrap();
    }

    fn read(&self, fetch: &Fetch, place: Place) -> Vec<u8> {
        match place {
            Place::Blob { offset, len } => self.blob[offset as usize..][..len as usize].to_vec(),
            Place::Hole { len } => vec![0; len as usize],
            place => {
                let bytes = self.pool.bytes(fetch, place);
                assert_eq!(bytes.len() as u64, place.len());
                bytes.to_vec()
            }
        }
    }

    /// Whether a chunk of a fetch differs from its checksum. The chunks are all of the data and nothing else.
    fn is_damaged(&self, fetch: &Fetch) -> bool {
        let mut damaged = false;
        for fetched in &fetch.iods {
            let (mut wanted, mut data) = (Vec::new(), Vec::new());
            for (index, chunk) in fetched.checks.chunks.iter().enumerate() {
                let mut sum = Vec::new();
                self.scheme.kind.sum(&self.read(fetch, chunk.stored), &mut sum);
                damaged |= sum != fetched.checks.sum(index);
                wanted.extend(self.read(fetch, chunk.wanted()));
            }
            for place in fetched.places.iter().filter(|place| !matches!(place, Place::Hole { .. })) {
                data.extend(self.read(fetch, *place));
            }
            assert!(wanted == data, "the chunks are not the data");
        }
        damaged
    }

    fn fetch_somewhere(&mut self, epochs: &[Epoch]) -> Fetch {
        let dkey = self.rng.random_range(0..DKEYS);
        let iod = Iod { size: 0, ..self.iod(dkey) };
        let epoch = epochs[self.rng.random_range(0..epochs.len())];
        self.cont.fetch(object(1), epoch, &[dkey], 0, &[iod]).unwrap()
    }

    /// Flips bits of one byte where the medium has it.
    fn flip(&mut self, place: Place, byte: u64, bits: u8) {
        match place.part(byte, 1) {
            Place::Blob { offset, .. } => self.blob[offset as usize] ^= bits,
            Place::Arena { offset, .. } => {
                let mut old = [0];
                self.arena.read_exact_at(&mut old, offset).unwrap();
                self.arena.write_all_at(&[old[0] ^ bits], offset).unwrap();
            }
            Place::Hole { .. } => panic!("a hole has no bits"),
        }
    }

    /// Values and extents that a scrubber comes by, and how many of them are damaged.
    fn scrub(&self) -> (u32, u32) {
        let (mut pass, mut seen, mut damaged) = (Scrub::default(), 0, 0);
        loop {
            match self.cont.next_stored(&mut pass, 3).unwrap() {
                Scrubbed::More => {}
                Scrubbed::Done => return (seen, damaged),
                Scrubbed::Value(stored) => {
                    assert!(
                        stored.epoch > 0
                            && stored.dkey.len() == 1
                            && [&b"array"[..], b"value"].contains(&&stored.akey[..])
                    );
                    seen += 1;
                    damaged += u32::from(self.is_damaged(&stored.fetch));
                }
            }
        }
    }

    fn aggregate(&mut self, ends: &[Epoch]) {
        let mut first = 0;
        for end in ends {
            let mut pass = Aggregation::new(first..=*end);
            while !self.cont.aggregate(&mut pass, 10).unwrap() {}
            first = end + 1;
        }
    }
}

/// Aim: a flipped bit in any stored data that is read is found: extents and values of both tiers, whole, in part, overwritten in
/// part, cut by aggregation, in snapshots; and sound data is never called damaged.
#[test]
fn flipped_bits_are_found() {
    let seed = daos_seeds::seed();
    let flips = crate::tests::env("VOS_FLIPS", 3000);
    println!("SEED={seed} VOS_FLIPS={flips}");
    let dir = tempfile::tempdir().unwrap();
    let (mut injected, mut found) = ([0u64; 2], [0u64; 2]);
    for (number, kind) in Kind::ALL.into_iter().enumerate() {
        let scheme = Scheme { kind, chunk_bytes: [1024, 4096, 5000][number % 3] };
        let mut media = Media::new(dir.path(), scheme, seed.wrapping_add(number as u64));
        let snapshots = [100, 170, 250];
        for epoch in 1..300 {
            media.update(epoch);
            if epoch == 260 {
                media.aggregate(&snapshots);
            }
        }
        let epochs = [snapshots[0], snapshots[1], snapshots[2], Epoch::MAX];
        let (stored, damaged) = media.scrub();
        assert!(damaged == 0 && stored > 100, "{damaged} of {stored} damaged");
        for _ in 0..flips / Kind::ALL.len() as u64 {
            let fetch = media.fetch_somewhere(&epochs);
            assert!(!media.is_damaged(&fetch), "sound data is called damaged");
            let places = fetch.iods[0].places.iter().filter(|place| !matches!(place, Place::Hole { .. }));
            let Some(place) = places.choose(&mut media.rng) else { continue };
            let (byte, bit) = (media.rng.random_range(0..place.len()), 1 << media.rng.random_range(0..8));
            let tier = usize::from(matches!(place, Place::Blob { .. }));
            media.flip(*place, byte, bit);
            injected[tier] += 1;
            found[tier] += u64::from(media.is_damaged(&fetch));
            if injected[tier].is_multiple_of(50) {
                assert_eq!(media.scrub(), (stored, 1), "the scrubber");
            }
            media.flip(*place, byte, bit);
        }
    }
    let missed = injected.iter().sum::<u64>() - found.iter().sum::<u64>();
    println!(
        "arena: injected {}, found {}; data tier: injected {}, found {}",
        injected[0], found[0], injected[1], found[1]
    );
    println!("injected {}, found {}, missed {missed}", injected.iter().sum::<u64>(), found.iter().sum::<u64>());
    assert!(missed == 0 && injected.iter().all(|count| *count > flips / 10));
}

/// Aim: aggregation gives damaged data no new checksum by which it would pass for sound.
#[test]
fn aggregation_keeps_damage_visible() {
    let dir = tempfile::tempdir().unwrap();
    let scheme = Scheme { kind: Kind::Crc32, chunk_bytes: 4096 };
    let mut media = Media::new(dir.path(), scheme, 7);
    media.put(1, 0, 5000);
    media.put(2, 1000, 2000);
    let all = || [crate::tests::array(b"array", 0, 0, 5000)];
    let fetch = media.cont.fetch(object(1), 9, b"d", 0, &all()).unwrap();
    let tail = fetch.iods[0].places[2];
    media.flip(tail, 100, 4);
    assert!(media.is_damaged(&fetch));
    drop(fetch);
    media.aggregate(&[5]);
    assert!(media.is_damaged(&media.cont.fetch(object(1), 9, b"d", 0, &all()).unwrap()));
    // Once it is sound again, the extent is cut, and its parts have checksums of their own.
    media.flip(tail, 100, 4);
    let before = media.pool.space().arena_free;
    media.aggregate(&[6]);
    assert!(media.pool.space().arena_free > before);
    assert!(!media.is_damaged(&media.cont.fetch(object(1), 9, b"d", 0, &all()).unwrap()));
}

/// Aim: a peek, whose bytes nobody verifies later, tells none that are damaged, and no more than it may.
#[test]
fn peeks_tell_nothing_damaged() {
    let dir = tempfile::tempdir().unwrap();
    let mut media = Media::new(dir.path(), Scheme { kind: Kind::Crc32, chunk_bytes: 4096 }, 7);
    media.put(1, 0, 5000);
    media.put(2, 2, 2);
    let peek = |media: &Media, bytes| media.cont.peek(object(1), b"d", &Peek { akey: b"array".into(), bytes }).unwrap();
    let fetch = media.cont.fetch(object(1), 9, b"d", 0, &[crate::tests::array(b"array", 1, 0, 6)]).unwrap();
    for place in &fetch.iods[0].places {
        assert_eq!(peek(&media, 6), Some(vec![1, 1, 2, 2, 1, 1]));
        media.flip(*place, 1, 4);
        assert_eq!(peek(&media, 6), None);
        media.flip(*place, 1, 4);
    }
    assert_eq!(
        [0, Peek::BYTES_MAX, Peek::BYTES_MAX + 1].map(|bytes| peek(&media, bytes).is_some()),
        [false, true, false]
    );
}
