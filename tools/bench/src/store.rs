//! VOS alone, on one core: a store with many dkeys, and updates and fetches of 4 KiB in it, with their data copied in and out. The
//! store is on the file system of `TMPDIR`; class `ram`, so every update writes its redo log and nothing is flushed.
//!
//! Times are those that the thread had a core. The peer is what upstream has published of its `vos_perf` on Optane memory, which
//! copies the data too, and fetches keys in the order in which it wrote them.

use crate::Setting;
use crate::interleave::{Series, take};
use crate::report::{Goal, Row};
use daos_common::{Der, Iod, IodKind, ObjectId, Result, UnitOid};
use daos_vos::{Durability, PoolConfig, VosCont, VosPool};
use std::hint::black_box;
use std::ops::Range;
use std::time::{Duration, Instant};
use uuid::Uuid;

const OBJECT: UnitOid = UnitOid { oid: ObjectId { lo: 1, hi: 0 }, shard: 0, layout: 0 };
const SMALL_BYTES: usize = 64;
const VALUE_BYTES: usize = 4096;
/// Operations of a round.
const OPERATIONS: u64 = 50_000;
/// Space that a value takes at most beside its data.
const OVERHEAD_BYTES: u64 = 600;
/// Upstream's updates and fetches per second.
const PUBLISHED: [f64; 2] = [80_335.0, 418_689.0];

/// A store with one object in one container, removed with this.
pub struct Store {
    pool: VosPool,
    cont: VosCont,
    epoch: u64,
    _dir: tempfile::TempDir,
}

impl Store {
    /// One with room for `bytes`, all of which have been written before: the first write to a page of tmpfs costs more.
    ///
    /// # Errors
    /// No room in `TMPDIR`.
    pub fn new(bytes: u64) -> Result<Store> {
        let dir = tempfile::tempdir()?;
        let pool = VosPool::create(&PoolConfig {
            path: dir.path().join("vos-0"),
            pool: Uuid::nil(),
            arena_bytes: (64 << 20) + bytes + bytes / 8,
            blob_bytes: 0,
            blob_threshold_bytes: u64::MAX,
            durability: Durability::Process,
        })?;
        let cont = pool.container(Uuid::from_u128(1), true)?;
        cont.set_snapshot_bound(0);
        let mut store = Store { pool, cont, epoch: 0, _dir: dir };
        let (value, mut number) = (Value::new(1 << 20), 0u64);
        while number << 20 < bytes {
            store.put(&number.to_le_bytes(), &value)?;
            number += 1;
        }
        store.pool.destroy_container(Uuid::from_u128(1))?;
        while !store.pool.reclaim(10_000)? {}
        store.cont = store.pool.container(Uuid::from_u128(2), true)?;
        store.cont.set_snapshot_bound(0);
        Ok(store)
    }

    /// Writes a value under a dkey.
    pub fn put(&mut self, dkey: &[u8], value: &Value) -> Result<()> {
        self.epoch += 1;
        let mut update = self.cont.reserve_update(OBJECT, self.epoch, dkey, 0, &value.iods)?;
        let place = update.places()[0];
        update.bytes_mut(place).copy_from_slice(&value.data);
        update.commit()
    }

    /// Reads it.
    pub fn get(&self, dkey: &[u8], value: &mut Value) -> Result<()> {
        let fetch = self.cont.fetch(OBJECT, u64::MAX, dkey, 0, &value.iods)?;
        let place = fetch.iods[0].places.first().ok_or_else(|| Der::MISC.err("a value is missing"))?;
        value.data.copy_from_slice(self.pool.bytes(&fetch, *place));
        Ok(())
    }

    fn used(&self) -> u64 {
        let space = self.pool.space();
        space.arena_total - space.arena_free
    }
}

/// A value with its description.
pub struct Value {
    iods: [Iod; 1],
    data: Vec<u8>,
}

impl Value {
    /// One of so many bytes.
    pub fn new(bytes: usize) -> Value {
        let kind = IodKind::Single;
        let iods = [Iod { akey: b"value".into(), kind, size: bytes as u64, recxs: Vec::new(), flags: 0 }];
        Value { iods, data: vec![7; bytes] }
    }
}

/// What a dkey with an akey and a value of 64 B takes in the arena.
const TAKEN_BYTES: usize = 281;

/// Memory into which, and out of which, as many bytes are copied as values of 64 B take in a store, to and from places as far apart.
pub struct Copies(Vec<u8>);

impl Copies {
    /// With room for so many.
    pub fn new(values: u64) -> Copies {
        Copies(vec![1; values as usize * TAKEN_BYTES])
    }

    /// Copies into the places of `keys`; the seconds that it took.
    pub fn put(&mut self, keys: Range<u64>) -> f64 {
        let (started, piece) = (Instant::now(), [7u8; TAKEN_BYTES]);
        keys.for_each(|number| {
            let place = self.place(number);
            self.0[place..][..TAKEN_BYTES].copy_from_slice(&piece);
        });
        started.elapsed().as_secs_f64()
    }

    /// Copies out of them.
    pub fn get(&self, keys: Range<u64>) -> f64 {
        let (started, mut piece) = (Instant::now(), [0u8; TAKEN_BYTES]);
        keys.for_each(|number| black_box(&mut piece).copy_from_slice(&self.0[self.place(number)..][..TAKEN_BYTES]));
        started.elapsed().as_secs_f64()
    }

    fn place(&self, number: u64) -> usize {
        u64::from_le_bytes(dkey(number)) as usize % (self.0.len() / TAKEN_BYTES) * TAKEN_BYTES
    }
}

/// Keys that lie far apart.
pub fn dkey(number: u64) -> [u8; 8] {
    number.wrapping_mul(0x9e37_79b9_7f4a_7c15).to_le_bytes()
}

/// The figures of this module.
pub fn measure(setting: &Setting) -> Result<Vec<Row>> {
    let (keys, rounds) = (setting.keys, u64::from(setting.rounds) + 1);
    let small_bytes = keys * (SMALL_BYTES as u64 + OVERHEAD_BYTES);
    let mut store = Store::new(small_bytes + rounds * OPERATIONS * (VALUE_BYTES as u64 + OVERHEAD_BYTES))?;
    let (small, mut value, before) = (Value::new(SMALL_BYTES), Value::new(VALUE_BYTES), store.used());
    (0..keys).try_for_each(|number| store.put(&dkey(number), &small))?;
    let arena = Series::known((store.used() - before) as f64 / keys as f64);
    let [update, fetch, scattered] = take(setting.rounds(), |round| {
        let first = keys + round as u64 * OPERATIONS;
        let update = rate(|number| store.put(&dkey(first + number), &value))?;
        let fetch = rate(|number| store.get(&dkey(first + number), &mut value))?;
        // In another order: none finds what the one before it had in the cache.
        let scattered = rate(|number| store.get(&dkey(first + number * 7919 % OPERATIONS), &mut value))?;
        Ok([update, fetch, scattered])
    })?;
    let name = |what| format!("VOS {what}, 4 KiB, one core, {keys} dkeys");
    let row = |what, series, published| {
        Row::beside(name(what), series, "op/s", "upstream on Optane, published", &Series::known(published))
    };
    Ok(vec![
        row("update", &update, PUBLISHED[0]).reaching(Goal::RatioAtLeast(4.0)),
        row("fetch", &fetch, PUBLISHED[1]).reaching(Goal::RatioAtLeast(3.0)),
        row("fetch in random order", &scattered, PUBLISHED[1]),
        Row::new(format!("arena for a dkey, an akey and {SMALL_BYTES} B, {keys} of them"), &arena, "B")
            .reaching(Goal::AtMost(400.0)),
    ])
}

/// Operations per second of the thread's time on a core.
fn rate(operation: impl FnMut(u64) -> Result<()>) -> Result<f64> {
    let started = core_time();
    (0..OPERATIONS).try_for_each(operation)?;
    Ok(OPERATIONS as f64 / (core_time() - started).as_secs_f64())
}

fn core_time() -> Duration {
    let now = rustix::time::clock_gettime(rustix::time::ClockId::ThreadCPUTime);
    Duration::new(now.tv_sec as u64, now.tv_nsec as u32)
}
