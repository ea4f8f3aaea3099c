//! Removing versions of one object up to an epoch, against the model.

use super::super::{audit::audit, env};
use super::*;

impl Run {
    /// Passes that are interrupted, by a restart or by later writes, and begun again; then a whole one.
    fn remove(&mut self, oid: UnitOid, until: Epoch) {
        self.model.keep(oid, |epoch| epoch > until);
        for _ in 0..self.rng.random_range(0..4) {
            let mut pass = Discard::object(oid, until);
            for _ in 0..self.rng.random_range(0..20) {
                let budget = self.rng.random_range(1..4);
                if self.cont.discard(&mut pass, budget).unwrap() {
                    break;
                }
                if until < 59 && self.rng.random_bool(0.2) {
                    let epoch = self.rng.random_range(until + 1..60);
                    self.update_at(oid, epoch, 0);
                }
            }
            if self.rng.random_bool(0.5) {
                self.reopen();
            }
        }
        let mut pass = Discard::object(oid, until);
        while !self.cont.discard(&mut pass, 2).unwrap() {}
        let before = audit(&self.pool);
        let mut again = Discard::object(oid, until);
        while !self.cont.discard(&mut again, 100).unwrap() {}
        assert_eq!(audit(&self.pool), before, "removing twice is removing once");
        self.check_entries();
    }
}

fn removals(seed: u64) {
    let dir = tempfile::tempdir().unwrap();
    let mut run = Run::of_size(dir.path(), seed, 2 << 20, 1 << 20);
    run.oids.rotate_left((seed % 6) as usize);
    run.oids.truncate(3);
    let empty = run.pool.space();
    for _ in 0..400 {
        match run.rng.random_range(0..10) {
            0..7 => run.update(),
            7 => run.punch(),
            _ => run.transaction(),
        }
    }
    for _ in 0..4 {
        let oid = run.oid();
        let until = if run.rng.random_bool(0.2) { Epoch::MAX } else { run.rng.random_range(1..62) };
        println!("object {} up to {until}", oid.oid);
        run.remove(oid, until);
        run.compare(60);
        // What was prepared before is carried out as if nothing had been removed.
        run.commit_prepared();
        run.compare(20);
    }
    for entry in run.cont.dtx().transactions().unwrap() {
        match entry.state {
            TxState::Prepared => assert!(run.cont.dtx().abort_prepared(entry.tx).unwrap()),
            TxState::Committed => run.cont.dtx().forget(&[entry.tx]).unwrap(),
        }
    }
    run.entries.clear();
    for oid in run.oids.clone() {
        run.remove(oid, Epoch::MAX);
    }
    assert!(run.cont.objects(None, 1).unwrap().is_empty());
    let space = run.pool.space();
    assert_eq!((space.arena_free, space.blob_free), (empty.arena_free, empty.blob_free), "space leaked");
}

/// Aim: what is left of an object is what the model has without the removed versions, its space is free, and prepared
/// transactions stay.
#[test]
fn removals_agree_with_the_model() {
    let seed = daos_seeds::seed();
    let runs = env("VOS_RUNS", 20);
    for seed in (0..runs).map(|run| seed.wrapping_add(run)) {
        println!("SEED={seed} VOS_RUNS=1");
        removals(seed);
    }
}
