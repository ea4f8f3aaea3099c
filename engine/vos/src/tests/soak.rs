//! A long life in fast-forward: updates, punches, snapshots, aggregation, restarts, and a pool that fills up again and again.
//!
//! Contents follow from who wrote them, so the model is a number for each value and record, and a snapshot a copy of it.
//! `VOS_SOAK_STEPS` says how long (50 million are about a day of a busy target), `SEED` replays a run.

use super::{array, config, env, get, object, put, single};
use crate::media::run::Tier;
use crate::{Aggregation, Durability, VosCont, VosPool};
use daos_common::{Der, Epoch, Iod, IodKind, Recx};
use rand::rngs::StdRng;
use rand::{RngExt, SeedableRng};
use std::path::PathBuf;
use std::time::Instant;
use uuid::Uuid;

const CONT: Uuid = Uuid::from_u128(1);
const ARENA: u64 = 24 << 20;
const DKEYS: u64 = 600;
/// Single values of a dkey.
const AKEYS: u64 = 10;
const ARRAYS: u64 = 40;
const RECORDS: u64 = 2000;
const RECORD: u64 = 8;
const SNAPSHOTS: usize = 3;

/// Who wrote each value and record last; 0 for nobody.
#[derive(Clone)]
struct Model {
    values: Vec<u32>,
    records: Vec<u32>,
}

/// How many bytes a value has.
fn size_of(stamp: u32) -> usize {
    match stamp.wrapping_mul(0x9e37_79b1) >> 24 {
        0 => 3000,
        small => 1 + small as usize,
    }
}

fn value_of(stamp: u32) -> Vec<u8> {
    if stamp == 0 { Vec::new() } else { vec![stamp as u8; size_of(stamp)] }
}

fn record_of(stamp: u32, index: u64) -> [u8; RECORD as usize] {
    if stamp == 0 { [0; 8] } else { (u64::from(stamp) << 32 | index).to_le_bytes() }
}

struct Soak {
    rng: StdRng,
    path: PathBuf,
    pool: VosPool,
    cont: VosCont,
    now: Epoch,
    stamp: u32,
    live: Model,
    snapshots: Vec<(Epoch, Model)>,
    /// Passes of the round of aggregation under way.
    passes: Vec<Aggregation>,
    /// Bytes in use after each round.
    used: Vec<u64>,
    full: u64,
    checks: u64,
}

impl Soak {
    fn new(dir: &std::path::Path, seed: u64) -> Soak {
        let path = dir.join("vos-0");
        let pool = VosPool::create(&config(&path, ARENA)).unwrap();
        let cont = pool.container(CONT, true).unwrap();
        let nobody = |count: u64| vec![0; count as usize];
        Soak {
            rng: StdRng::seed_from_u64(seed),
            path,
            pool,
            cont,
            now: 1,
            stamp: 0,
            live: Model { values: nobody(DKEYS * AKEYS), records: nobody(ARRAYS * RECORDS) },
            snapshots: Vec::new(),
            passes: Vec::new(),
            used: Vec::new(),
            full: 0,
            checks: 0,
        }
    }

    /// Whether a write took place; a full store is the one reason why not.
    fn wrote(&mut self, result: daos_common::Result<()>) -> bool {
        match result {
            Ok(()) => true,
            Err(error) => {
                assert_eq!(error.code(), Der::NOSPACE, "{error}");
                self.full += 1;
                false
            }
        }
    }

    fn write_value(&mut self, stamp: u32) {
        let at = self.rng.random_range(0..DKEYS * AKEYS);
        let data = value_of(stamp);
        let iod = single(&[(at % AKEYS) as u8], data.len() as u64);
        let done = put(&self.cont, object(1), self.now, &(at / AKEYS).to_le_bytes(), &[iod], &data);
        if self.wrote(done) {
            self.live.values[at as usize] = stamp;
        }
    }

    fn write_records(&mut self, stamp: u32) {
        let (which, lo) = (self.rng.random_range(0..ARRAYS), self.rng.random_range(0..RECORDS));
        let nr = self.rng.random_range(1..60).min(RECORDS - lo);
        let data: Vec<u8> = (lo..lo + nr).flat_map(|index| record_of(stamp, index)).collect();
        let (iod, data) = match stamp {
            0 => (array(b"x", 0, lo, nr), &[][..]),
            _ => (array(b"x", RECORD, lo, nr), &data[..]),
        };
        let done = put(&self.cont, object(2), self.now, &which.to_le_bytes(), &[iod], data);
        if self.wrote(done) {
            let from = (which * RECORDS + lo) as usize;
            self.live.records[from..from + nr as usize].fill(stamp);
        }
    }

    fn punch(&mut self) {
        let values = self.rng.random_bool(0.7);
        let which = self.rng.random_range(0..if values { DKEYS } else { ARRAYS });
        let done = self.cont.punch(object(if values { 1 } else { 2 }), self.now, &[&which.to_le_bytes()], &[], 0);
        if self.wrote(done) {
            let (all, each) = if values { (&mut self.live.values, AKEYS) } else { (&mut self.live.records, RECORDS) };
            all[(which * each) as usize..((which + 1) * each) as usize].fill(0);
        }
    }

    fn read(&self, epoch: Epoch, model: &Model, rng: &mut StdRng) {
        let at = rng.random_range(0..DKEYS * AKEYS);
        let iod = single(&[(at % AKEYS) as u8], 0);
        let value = get(&self.pool, &self.cont, object(1), epoch, &(at / AKEYS).to_le_bytes(), iod).unwrap();
        assert!(value == value_of(model.values[at as usize]), "value {at} at epoch {epoch}");
        let (which, lo) = (rng.random_range(0..ARRAYS), rng.random_range(0..RECORDS - 50));
        let iod = Iod { kind: IodKind::Array, recxs: vec![Recx { idx: lo, nr: 50 }], ..single(b"x", 0) };
        let found = get(&self.pool, &self.cont, object(2), epoch, &which.to_le_bytes(), iod).unwrap();
        let stamp = |index: u64| model.records[(which * RECORDS + index) as usize];
        let expected: Vec<u8> = (lo..lo + 50).flat_map(|index| record_of(stamp(index), index)).collect();
        // Without any data the size of a record is unknown.
        assert!(found == expected || (found.is_empty() && expected.iter().all(|byte| *byte == 0)));
    }

    /// Reads at random, now and at each snapshot.
    fn compare(&mut self, reads: u64) {
        let mut rng = StdRng::from_rng(&mut self.rng);
        for _ in 0..reads {
            self.read(self.now, &self.live, &mut rng);
            self.snapshots.iter().for_each(|(epoch, model)| self.read(*epoch, model, &mut rng));
        }
    }

    /// Everything is accounted for, to the unit.
    fn check(&mut self) {
        let report = self.pool.check();
        assert!(report.is_sound(), "{}", report.findings[0]);
        let state = self.pool.inner().state.borrow();
        assert_eq!(report.counts.arena_bytes, ARENA - state.space.free_bytes(Tier::Arena));
        self.checks += 1;
    }

    /// A slice of a round of aggregation: between the snapshots, and after the last.
    fn aggregate(&mut self) {
        if self.passes.is_empty() {
            let mut from = 0;
            let ends = self.snapshots.iter().map(|(epoch, _)| *epoch).chain([self.now - 1]);
            self.passes = ends.map(|end| Aggregation::new(std::mem::replace(&mut from, end + 1)..=end)).collect();
            self.passes.reverse();
        }
        if let Some(pass) = self.passes.last_mut()
            && self.cont.aggregate(pass, 50).unwrap()
        {
            self.passes.pop();
            if self.passes.is_empty() {
                self.used.push(ARENA - self.pool.inner().state.borrow().space.free_bytes(Tier::Arena));
            }
        }
    }

    fn snapshot(&mut self) {
        if !self.passes.is_empty() {
            return;
        }
        if self.snapshots.len() == SNAPSHOTS {
            self.snapshots.remove(self.rng.random_range(0..SNAPSHOTS));
        }
        self.snapshots.push((self.now, self.live.clone()));
        self.now += 1;
    }

    fn restart(&mut self) {
        let space = self.pool.space();
        let idle = VosPool::create(&config(&self.path.with_extension("idle"), 16 << 20)).unwrap();
        self.cont = idle.container(CONT, true).unwrap();
        self.pool = idle;
        std::fs::remove_file(self.path.with_extension("idle")).unwrap();
        self.pool = VosPool::open(&self.path, Durability::Process).unwrap();
        self.cont = self.pool.container(CONT, false).unwrap();
        assert_eq!(self.pool.space(), space);
    }

    fn step(&mut self, step: u64) {
        self.now += 1;
        self.stamp = self.stamp.wrapping_add(1).max(1);
        let stamp = if self.rng.random_bool(0.08) { 0 } else { self.stamp };
        match self.rng.random_range(0..1000) {
            0..550 => self.write_value(stamp),
            550..850 => self.write_records(stamp),
            850..852 => self.punch(),
            _ => self.compare(1),
        }
        // Aggregation rests for a while in each cycle, until the store is full.
        if step % 400_000 > 150_000 && step.is_multiple_of(20) {
            self.aggregate();
        }
        if step.is_multiple_of(70_000) {
            self.snapshot();
        }
        if step.is_multiple_of(100_000) {
            self.check();
            self.compare(200);
        }
        if step % 500_000 == 499_999 {
            self.restart();
        }
    }
}

/// Aim: a store that is written to for long answers like the model all the way, uses as much space at the end as when its
/// contents stopped growing, accounts for every unit, and gets out of being full by itself.
#[test]
fn long_life() {
    let seed = daos_seeds::seed();
    let steps = env("VOS_SOAK_STEPS", 300_000);
    println!("SEED={seed} VOS_SOAK_STEPS={steps}");
    let dir = tempfile::tempdir().unwrap();
    let mut soak = Soak::new(dir.path(), seed);
    let start = Instant::now();
    for step in 1..=steps {
        soak.step(step);
        if step.is_multiple_of(5_000_000) {
            println!(
                "{step} steps, {:.0} s, {} bytes in use",
                start.elapsed().as_secs_f64(),
                soak.used.last().unwrap()
            );
        }
    }
    let rounds = soak.used.len();
    let settled = &soak.used[rounds / 2..];
    let (least, most) = (settled.iter().min().unwrap(), settled.iter().max().unwrap());
    println!(
        "{steps} steps in {:.0} s: {rounds} rounds of aggregation, {} exact checks, {} writes met a full store; \\
         {least} to {most} bytes in use after the later half of the rounds",
        start.elapsed().as_secs_f64(),
        soak.checks,
        soak.full
    );
    assert!(soak.full > 0, "the store was never full");
}
