//! `NOSPACE` means full: fragmentation, pins, small writes and dead space.

use super::audit::audit;
use super::blob::Blob;
use super::{array, config, object, single};
use crate::{Aggregation, Durability, Place, PoolConfig, VosCont, VosPool};
use daos_common::checksum::{Kind, Scheme, Sums};
use daos_common::{Epoch, Iod, Result};
use daos_wire::tx::TxWrite;
use rand::{RngExt, SeedableRng, rngs::StdRng};
use uuid::Uuid;

const MIB: u64 = 1 << 20;
const SCHEME: Scheme = Scheme { kind: Kind::Crc32, chunk_bytes: 32 << 10 };

struct Shard {
    pool: VosPool,
    cont: VosCont,
    blob: Blob,
    now: Epoch,
    dir: tempfile::TempDir,
}

fn random_bytes(len: u64) -> Vec<u8> {
    let mut bytes = vec![0; len as usize];
    StdRng::seed_from_u64(len).fill(&mut bytes[..]);
    bytes
}

impl Shard {
    fn new(arena_bytes: u64, blob_bytes: u64) -> Shard {
        let dir = tempfile::tempdir().unwrap();
        let config =
            PoolConfig { blob_bytes, blob_threshold_bytes: 4096, ..config(&dir.path().join("vos"), arena_bytes) };
        let pool = VosPool::create_any_size(&config).unwrap();
        let cont = pool.container(Uuid::nil(), true).unwrap();
        cont.set_snapshot_bound(0);
        Shard { blob: Blob::of(&pool), cont, pool, now: 0, dir }
    }

    fn reopen(self) -> Shard {
        drop((self.pool, self.cont));
        let pool = VosPool::open(&self.dir.path().join("vos"), Durability::Process).unwrap();
        Shard { cont: pool.container(Uuid::nil(), false).unwrap(), pool, ..self }
    }

    /// Prepares a transaction with staged data.
    fn prepare(&mut self, number: u64, iod: Iod, mut data: &[u8]) -> Result<[TxWrite; 3]> {
        let (iods, mut space) = (vec![iod], self.cont.out_of_line());
        let sums = Sums::of(SCHEME, &iods, &[data])?;
        let mut staged = self.cont.stage_summed(&iods, Some(&sums))?;
        for index in 0..staged.places().len() {
            let place = staged.places()[index];
            match (place, data.split_off(..place.len() as usize).unwrap()) {
                (Place::Blob { offset, .. }, bytes) => self.blob.write(&self.pool, offset, bytes),
                (_, bytes) => staged.bytes_mut(place).copy_from_slice(bytes),
            }
        }
        space.add(staged);
        let update =
            TxWrite::Update { oid: object(number), dkey: b"d".into(), flags: 0, iods: iods.into(), data: Vec::new() };
        let writes = [TxWrite::Sums(sums), TxWrite::Staged(0), update];
        self.now += 1;
        self.cont.dtx().prepare_with(Uuid::from_u128(1 << 100), self.now, b"", &writes, &mut space).map(|_| writes)
    }

    fn write(&mut self, number: u64, iod: Iod, data: &[u8]) -> Result<()> {
        let writes = self.prepare(number, iod, data)?;
        self.cont.dtx().commit_prepared(Uuid::from_u128(1 << 100), self.now, &writes).map(drop)
    }

    fn write_at(&mut self, number: u64, at: u64, data: &[u8]) -> Result<()> {
        self.write(number, array(b"a", 1, at, data.len() as u64), data)
    }

    fn read(&self, number: u64, iod: Iod) -> Vec<u8> {
        let fetch = self.cont.fetch(object(number), Epoch::MAX, b"d", 0, &[iod]).unwrap();
        Vec::from_iter(fetch.iods[0].places.iter().map(|place| self.blob.read(&self.pool, &fetch, *place))).concat()
    }

    fn remove(&mut self, numbers: impl Iterator<Item = u64>) {
        self.now += 1;
        numbers.for_each(|number| self.cont.punch(object(number), self.now, &[], &[], 0).unwrap());
        self.aggregate();
    }

    fn aggregate(&mut self) -> u64 {
        self.blob.aggregate(&self.pool, &self.cont, Aggregation::new(0..=self.now))
    }
}

/// Aim: a transaction uses free space that is in small pieces, on either tier, also across a restart; and all of it comes back.
#[test]
fn transactions_use_scattered_space() {
    let extent = array(b"a", 1, 100, MIB);
    for (blob_bytes, hole, iod) in
        [(3 * MIB, 4096, extent.clone()), (3 * MIB, 4096, single(b"a", MIB)), (0, 40 << 10, extent)]
    {
        let (mut shard, data) = (Shard::new(4 * MIB, blob_bytes), random_bytes(MIB));
        let empty = shard.pool.space();
        let count = (1..).find(|number| shard.write_at(*number, 0, &data[..hole]).is_err()).unwrap();
        shard.remove((1..count).step_by(2));
        let writes = shard.prepare(0, iod.clone(), &data).unwrap();
        shard = shard.reopen();
        shard.cont.dtx().commit_prepared(Uuid::from_u128(1 << 100), shard.now, &writes).unwrap();
        shard = shard.reopen();
        audit(&shard.pool);
        assert!(shard.read(0, iod) == data && shard.read(2, array(b"a", 1, 0, hole as u64)) == data[..hole]);
        shard.remove((0..count).step_by(2));
        assert_eq!(shard.pool.space(), empty);
    }
}

/// Aim: a reader keeps its own data, and nothing else, from being reused.
#[test]
fn readers_pin_only_what_they_read() {
    for blob_bytes in [0, 4 * MIB] {
        let (mut shard, first) = (Shard::new(4 * MIB, blob_bytes), random_bytes(MIB));
        shard.write_at(0, 0, &first).unwrap();
        let [one, other] = [0, 1].map(|_| shard.cont.fetch(object(0), 1, b"d", 0, &[array(b"a", 1, 0, MIB)]).unwrap());
        shard.remove(0..1);
        drop(one);
        for round in 0..20 {
            shard.write_at(0, 0, &vec![round; MIB as usize]).unwrap();
            shard.aggregate();
        }
        assert!(shard.blob.read(&shard.pool, &other, other.iods[0].places[0]) == first);
        let before = shard.pool.available();
        drop(other);
        let freed = shard.pool.available().minus(before);
        assert_eq!(freed.arena + freed.blob, MIB);
    }
}

/// Aim: small sequential writes leave the arena as few large extents, and are copied about twice at most.
#[test]
fn small_writes_move_to_the_data_tier() {
    let (mut shard, data, mut copied) = (Shard::new(MIB, 12 * MIB), random_bytes(10 * MIB), 0);
    for (at, piece) in (0..).step_by(1024).zip(data.chunks(1024)) {
        if shard.write_at(0, at, piece).is_err() {
            copied += shard.aggregate();
            shard.write_at(0, at, piece).unwrap();
        }
    }
    copied += shard.aggregate();
    assert!(shard.read(0, array(b"a", 1, 0, 10 * MIB)) == data);
    let counts = shard.pool.check().counts;
    assert!(
        counts.extents <= 80 && counts.blob_bytes < 10 * MIB + MIB / 8 && copied < 22 * MIB,
        "{counts:?}, {copied} copied"
    );
}

/// Aim: under pressure, small values and extents that have no neighbours leave the arena too, and don't come back.
#[test]
fn small_values_are_evicted() {
    let (mut shard, data) = (Shard::new(MIB, 4 * MIB), random_bytes(3000));
    let iod = |number: u64| if number.is_multiple_of(2) { single(b"a", 3000) } else { array(b"a", 1, 0, 3000) };
    let count = (0..).find(|number| shard.write(*number, iod(*number), &data).is_err()).unwrap();
    assert_eq!(shard.aggregate(), 0);
    assert_eq!(
        shard.blob.aggregate(&shard.pool, &shard.cont, Aggregation::new(0..=shard.now).evicting()),
        count * 3000
    );
    shard.aggregate();
    assert!(
        shard.pool.space().arena_free > count * 2800
            && (0..count).all(|number| shard.read(number, iod(number)) == data)
    );
    audit(&shard.pool);
}

/// Aim: after random overwrites of any size little dead space stays, and the next pass copies nothing.
#[test]
fn dead_space_is_bounded() {
    let (mut shard, mut file, mut rng) =
        (Shard::new(4 * MIB, 12 * MIB), random_bytes(8 * MIB), StdRng::seed_from_u64(1));
    shard.write_at(0, 0, &file).unwrap();
    for _ in 0..100 {
        for _ in 0..10 {
            let largest = 1 << rng.random_range(0..19);
            let data = random_bytes(rng.random_range(1..=largest));
            let at = rng.random_range(0..file.len() - data.len());
            file[at..][..data.len()].copy_from_slice(&data);
            shard.write_at(0, at as u64, &data).unwrap();
        }
        shard.aggregate();
        let report = shard.pool.check();
        assert!(report.is_sound() && report.counts.blob_bytes < 8 * MIB / 10 * 11, "{:?}", report.counts);
        assert_eq!(shard.aggregate(), 0);
    }
    assert!(shard.read(0, array(b"a", 1, 0, 8 * MIB)) == file);
}

/// Aim: damaged data gets no new checksum by a rewrite, and is reported.
#[test]
fn damage_is_not_rewritten() {
    let mut shard = Shard::new(MIB, MIB);
    (0..4).for_each(|index| shard.write_at(0, index * 4096, &[1; 4096]).unwrap());
    shard.blob.write(&shard.pool, 4096, &[2; 4096]);
    assert_eq!((shard.aggregate(), shard.cont.take_suspects().len(), shard.pool.check().counts.extents), (0, 1, 4));
}

/// Aim: extents below the coalescing floor are not joined with newer ones, so a discard removes them.
#[test]
fn coalescing_has_a_floor() {
    let mut shard = Shard::new(4 * MIB, 4 * MIB);
    (0..3).for_each(|page| shard.write_at(1, page * 4096, &[7; 4096]).unwrap());
    shard.cont.set_coalescing_floor(Some(1));
    shard.aggregate();
    let mut discard = crate::Discard::object(object(1), 1);
    while !shard.cont.discard(&mut discard, 100).unwrap() {}
    assert!(shard.read(1, array(b"a", 1, 0, 3 * 4096)) == [[0; 4096], [7; 4096], [7; 4096]].concat());
}
