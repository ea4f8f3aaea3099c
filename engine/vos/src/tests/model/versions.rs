//! Copies of objects, made from their versions, against the model.

use super::*;
use crate::Change;
use crate::tests::audit::audit;
use crate::tests::env;
use daos_wire::tx::TxWrite;

/// A random history, without what belongs to prepared transactions.
fn history(dir: &std::path::Path, seed: u64, steps: u64) -> Run {
    let mut run = Run::of_size(dir, seed, 4 << 20, 1 << 20);
    // Few objects, of all key orders in turn, so that much happens to each key.
    run.oids.rotate_left((seed % 6) as usize);
    run.oids.truncate(2);
    for _ in 0..steps {
        if run.rng.random_bool(0.8) { run.update() } else { run.punch() }
    }
    run
}

impl Run {
    /// Makes a change again here that `source` has.
    fn make_again(&mut self, source: &Run, oid: UnitOid, changes: &Changes, change: &Change) {
        let (epoch, dkey, iod, data) = match change {
            Change::Punch { epoch, dkey, akey } => {
                let (dkeys, akeys) = (dkey.as_deref(), akey.as_deref());
                return self.cont.punch(oid, *epoch, dkeys.as_slice(), akeys.as_slice(), 0).unwrap();
            }
            Change::Update { epoch, dkey, iod, elsewhere: true, .. } => {
                let sums = self.scheme.map(|scheme| TxWrite::Sums(Sums { scheme, bytes: Default::default() }));
                let update = TxWrite::Update {
                    oid,
                    dkey: dkey[..].into(),
                    flags: 0,
                    iods: vec![iod.clone()].into(),
                    data: Vec::new(),
                };
                return self
                    .cont
                    .apply(*epoch, &Vec::from_iter(sums.into_iter().chain([TxWrite::Elsewhere, update])))
                    .unwrap();
            }
            Change::Update { epoch, dkey, iod, data, .. } => (epoch, dkey, iod, &changes.data.iods[*data]),
        };
        source.check_sums(&changes.data, data);
        let bytes: Vec<u8> = data.places.iter().flat_map(|place| source.read(&changes.data, *place)).collect();
        let iods = [iod.clone()];
        let sums = self.scheme.map(|scheme| Sums::of(scheme, &iods, &[&bytes]).unwrap());
        let mut update = self.cont.reserve_summed(oid, *epoch, dkey, 0, &iods, sums.as_ref()).unwrap();
        let mut rest = &bytes[..];
        for place in update.places().to_vec() {
            let (bytes, behind) = rest.split_at(place.len() as usize);
            rest = behind;
            match place {
                Place::Blob { offset, .. } => self.blobs.write(&self.pool, offset, bytes),
                place => update.bytes_mut(place).copy_from_slice(bytes),
            }
        }
        assert!(rest.is_empty());
        update.commit().unwrap();
    }

    /// Compares everything with the model, many times at random.
    pub(super) fn compare(&mut self, times: u64) {
        for _ in 0..times {
            self.fetch();
            self.list_keys();
            self.list_recxs();
            self.count();
            self.query();
        }
        self.list_objects();
    }
}

/// What happens to the source while it is copied.
#[derive(Clone, Copy, PartialEq, Debug)]
enum Meanwhile {
    Nothing,
    LaterWrites,
    Aggregation,
    Both,
}

/// One copy of a few objects.
struct Copying {
    source: Run,
    copy: Run,
    until: Epoch,
    meanwhile: Meanwhile,
    room: u64,
    most: usize,
}

impl Copying {
    fn new(dirs: [&std::path::Path; 2], seed: u64, steps: u64) -> Copying {
        let mut source = history(dirs[0], seed, steps);
        let mut copy = Run::of_size(dirs[1], seed ^ 1, 16 << 20, 2 << 20);
        (copy.scheme, copy.oids) = (source.scheme, source.oids.clone());
        let rng = &mut source.rng;
        let until = if rng.random_bool(0.3) { Epoch::MAX } else { rng.random_range(1..55) };
        let meanwhile = match rng.random_range(0..4) {
            _ if until == Epoch::MAX => Meanwhile::Nothing,
            0 => Meanwhile::Nothing,
            1 => Meanwhile::LaterWrites,
            2 => Meanwhile::Aggregation,
            _ => Meanwhile::Both,
        };
        let (room, most) = match rng.random_range(0..3) {
            0 => (1 << 20, 10_000),
            1 => (rng.random_range(1..3000), rng.random_range(1..10)),
            _ => (rng.random_range(1..200_000), rng.random_range(1..200)),
        };
        println!("until {until}, {meanwhile:?}, {room} bytes, {most} changes");
        Copying { source, copy, until, meanwhile, room, most }
    }

    /// Makes those versions of an object again that are later than the pass will go.
    fn copy_later(&mut self, oid: UnitOid) {
        let (mut pass, until) = (Versions::new(oid, Epoch::MAX), self.until);
        while let Some(changes) = self.source.cont.versions(&mut pass, 1 << 20, 1000).unwrap() {
            let is_later = |change: &&Change| match change {
                Change::Update { epoch, .. } | Change::Punch { epoch, .. } => *epoch > until,
            };
            let later = changes.changes.iter().filter(is_later);
            later.for_each(|change| self.copy.make_again(&self.source, oid, &changes, change));
        }
    }

    /// A pass over an object, some batches of it made again twice, now and then begun anew.
    fn copy_object(&mut self, oid: UnitOid) {
        let (mut pass, mut restarts) = (Versions::new(oid, self.until), 2);
        while let Some(changes) = self.source.cont.versions(&mut pass, self.room, self.most).unwrap() {
            assert!(changes.changes.len() <= self.most);
            let all = changes.changes.len();
            let first = if self.source.rng.random_bool(0.1) { self.source.rng.random_range(0..=all) } else { 0 };
            for change in changes.changes[..first].iter().chain(&changes.changes) {
                self.copy.make_again(&self.source, oid, &changes, change);
            }
            drop(changes);
            self.change_source();
            if restarts > 0 && self.source.rng.random_bool(0.05) {
                (pass, restarts) = (Versions::new(oid, self.until), restarts - 1);
            }
        }
        assert!(self.source.cont.versions(&mut pass, self.room, self.most).unwrap().is_none());
    }

    fn change_source(&mut self) {
        let (stable, source) = (self.source.stable, &mut self.source);
        if matches!(self.meanwhile, Meanwhile::LaterWrites | Meanwhile::Both) && source.rng.random_bool(0.3) {
            source.stable = self.until;
            if source.rng.random_bool(0.8) || self.until >= 49 {
                source.update()
            } else {
                source.punch()
            }
            source.stable = stable;
        }
        if matches!(self.meanwhile, Meanwhile::Aggregation | Meanwhile::Both) && source.rng.random_bool(0.05) {
            let asked = source.rng.random_range(stable..=self.until);
            source.aggregate_to(asked);
        }
    }
}

fn copy(seed: u64, steps: u64) {
    let (dir, other) = (tempfile::tempdir().unwrap(), tempfile::tempdir().unwrap());
    let mut copying = Copying::new([dir.path(), other.path()], seed, steps);
    let oids = copying.source.oids.clone();
    let quiet = matches!(copying.meanwhile, Meanwhile::Nothing | Meanwhile::Aggregation);
    let later_first = quiet && copying.source.rng.random_bool(0.5);
    if later_first {
        oids.iter().for_each(|oid| copying.copy_later(*oid));
    }
    oids.iter().for_each(|oid| copying.copy_object(*oid));
    let Copying { source, mut copy, until, .. } = copying;
    copy.model = source.model.clone();
    copy.model.drop_unseen();
    if !later_first {
        oids.iter().for_each(|oid| copy.model.keep(*oid, |epoch| epoch <= until));
    }
    audit(&copy.pool);
    copy.stable = source.stable;
    copy.cont.conflicts().note_aggregated(copy.stable).unwrap();
    assert_eq!(copy.cont.conflicts().aggregated_to().unwrap(), copy.stable);
    if copy.stable > 0 {
        copy.aggregate_to(copy.stable);
    }
    copy.compare(steps / 2);
}

/// Aim: objects made again from their versions answer like the model of the source, whatever the batches are and whatever
/// happens to the source meanwhile.
#[test]
fn copies_agree_with_the_model() {
    let seed = daos_seeds::seed();
    let runs = env("VOS_RUNS", 20);
    for seed in (0..runs).map(|run| seed.wrapping_add(run)) {
        println!("SEED={seed} VOS_RUNS=1");
        copy(seed, 400);
    }
}
