//! Background work is invisible: a store that aggregates, restarts, is upgraded and is rebuilt shows the same as one that does none of
//! that, now and in every snapshot.

use super::Run;
use crate::tests::audit::audit;
use crate::tests::{array, env, single};
use crate::{Aggregated, Aggregation, Change, Format, Migration, Place, Times, Versions};
use daos_common::checksum::Sums;
use daos_common::{Der, Epoch, Iod, UnitOid};
use daos_wire::object::{ListKind, Listed};
use daos_wire::tx::{TxWrite, with_data};
use rand::RngExt;
use xxhash_rust::xxh3::xxh3_64;

const RECORDS: u64 = 3000;

impl Run {
    fn keys(&self, oid: UnitOid, epoch: Epoch, what: ListKind, dkey: &[u8]) -> Vec<Vec<u8>> {
        match self.cont.list(oid, epoch, &what, dkey, &[], 100, u64::MAX).unwrap().entries {
            Listed::Keys(keys) => keys.to_vecs(),
            other => panic!("{other:?}"),
        }
    }

    /// Listings, sizes, holes and bytes at an epoch, a line for each akey.
    pub(super) fn contents(&self, epoch: Epoch) -> Vec<String> {
        let mut lines =
            vec![format!("{:?}", self.cont.list(self.oids[0], epoch, &ListKind::Objects, &[], &[], 100, 0))];
        for &oid in &self.oids {
            for dkey in self.keys(oid, epoch, ListKind::Dkeys, &[]) {
                for akey in self.keys(oid, epoch, ListKind::Akeys, &dkey) {
                    let fetch = self
                        .cont
                        .fetch(oid, epoch, &dkey, 0, &[single(&akey, 0), array(&akey, 0, 0, RECORDS)])
                        .unwrap();
                    for found in &fetch.iods {
                        self.check_sums(&fetch, found);
                        let bytes = Vec::from_iter(found.places.iter().map(|place| self.read(&fetch, *place))).concat();
                        let keys = (dkey.escape_ascii(), akey.escape_ascii());
                        lines.push(format!(
                            "{} {} {}: {} {:?} {}",
                            oid.oid,
                            keys.0,
                            keys.1,
                            found.size,
                            found.present,
                            xxh3_64(&bytes)
                        ));
                    }
                }
            }
        }
        lines
    }

    /// An object whose last change was its punch has no times.
    pub(super) fn times(&self, epoch: Epoch) -> Vec<Option<(Epoch, Epoch)>> {
        let times = |oid: &UnitOid| {
            let (times, punched) = (
                self.cont.snapshot_times(*oid, epoch).unwrap(),
                self.cont.query_key(*oid, epoch, 0, &[], &[]).unwrap().punched_at,
            );
            // Nor does it matter when its keys changed while it has had none since.
            (times.written > punched)
                .then_some((times.written, if times.keys_changed > punched { times.keys_changed } else { 0 }))
        };
        self.oids.iter().map(times).collect()
    }

    fn update_of(&self, oid: UnitOid, dkey: &[u8], iod: Iod, data: Vec<u8>, elsewhere: bool) -> Vec<TxWrite> {
        let iods = vec![iod];
        let sums =
            self.scheme.map(|scheme| TxWrite::Sums(Sums::of(scheme, &with_data(&iods, elsewhere), &[&data]).unwrap()));
        let update = TxWrite::Update { oid, dkey: dkey.into(), flags: 0, iods: iods.into(), data };
        sums.into_iter().chain(elsewhere.then_some(TxWrite::Elsewhere)).chain([update]).collect()
    }

    pub(super) fn random_writes(&mut self) -> Vec<TxWrite> {
        let oid = self.oid();
        let (dkey, akey) = (self.key(oid.oid.dkey_order(), 3), self.key(oid.oid.akey_order(), oid.oid.lo % 3 + 1));
        let punch = |dkeys, akeys| vec![TxWrite::Punch { oid, dkeys, akeys, flags: 0 }];
        let may_resize = self.pool.format() == Format::V9;
        let rng = &mut self.rng;
        let (idx, longest) =
            (rng.random_range(0..RECORDS / 2) * rng.random_range(0..2), [20, RECORDS / 2][rng.random_range(0..2)]);
        let iod = match rng.random_range(0..40) {
            0 => return punch(vec![], vec![]),
            1..5 => return punch(vec![dkey], vec![]),
            5..7 => return punch(vec![dkey], vec![akey]),
            dice if xxh3_64(&[&dkey[..], &akey].concat()).is_multiple_of(3) => {
                single(&akey, if dice < 14 { 0 } else { rng.random_range(1..longest * 5) })
            }
            7..9 => array(&akey, 0, 0, RECORDS),
            9..13 => array(&akey, 0, idx, rng.random_range(1..longest)),
            dice => array(&akey, if dice < 20 && may_resize { 3 } else { 8 }, idx, rng.random_range(1..longest)),
        };
        let mut data = vec![0; iod.data_bytes().unwrap() as usize];
        rng.fill(&mut data[..]);
        self.update_of(oid, &dkey, iod, data, false)
    }

    /// Carries out the writes of one descriptor, with its data on the tier for its size.
    pub(super) fn store(
        &mut self,
        epoch: Epoch,
        mut writes: Vec<TxWrite>,
        mut space: crate::OutOfLine,
    ) -> Result<(), Der> {
        if let Some(TxWrite::Update { iods, data, .. }) = writes.last_mut()
            && !data.is_empty()
        {
            for (place, range) in space.take(iods).unwrap().into_iter().rev() {
                let Place::Blob { offset, .. } = place else { panic!("{place:?}") };
                self.blobs.write(&self.pool, offset, data.drain(range).as_slice());
            }
            writes.insert(0, TxWrite::OutOfLine);
        }
        self.cont.apply_with(epoch, &writes, &mut space).map_err(|error| error.code())
    }

    fn rebuild_from(&mut self, source: &Run, until: Epoch, snapshots: &[Epoch]) {
        for (oid, changed) in source.cont.objects(None, 100).unwrap() {
            self.replay(source, oid, Versions::new(oid, until));
            self.take_times(source, oid, changed, until, snapshots);
        }
    }

    pub(super) fn replay(&mut self, source: &Run, oid: UnitOid, mut pass: Versions) {
        while let Some(found) = source.cont.versions(&mut pass, 20_000, 5).unwrap() {
            for change in found.changes {
                let (epoch, writes) = match change {
                    Change::Punch { epoch, dkey, akey } => (
                        epoch,
                        vec![TxWrite::Punch {
                            oid,
                            dkeys: Vec::from_iter(dkey),
                            akeys: Vec::from_iter(akey),
                            flags: 0,
                        }],
                    ),
                    Change::Update { epoch, dkey, iod, data, elsewhere } => {
                        let bytes =
                            found.data.iods[data].places.iter().flat_map(|place| source.read(&found.data, *place));
                        (epoch, self.update_of(oid, &dkey, iod, bytes.collect(), elsewhere))
                    }
                };
                self.store(epoch, writes, self.cont.rebuild_space()).unwrap();
            }
        }
    }

    pub(super) fn take_times(&self, source: &Run, oid: UnitOid, changed: Epoch, until: Epoch, snapshots: &[Epoch]) {
        let resynced = source.cont.resynced(oid).unwrap();
        let history = Vec::from_iter(
            [Epoch::MAX].iter().chain(snapshots).map(|at| source.cont.snapshot_times(oid, *at).unwrap()),
        );
        let times = Times { changed, resynced, keys_changed: Some(history[0].keys_changed), until, was_written: true };
        self.cont.take_history(oid, times, &history).unwrap();
    }
}

/// The store under test, and the one without background work.
struct Twins {
    busy: Run,
    idle: Run,
    now: Epoch,
    snapshots: Vec<Epoch>,
    /// The times that the snapshots of format 8 showed at the upgrade.
    frozen: Vec<(Epoch, AllTimes)>,
}

impl Twins {
    fn write(&mut self) {
        let writes = self.busy.random_writes();
        self.now += 1;
        let [busy, idle] =
            [&mut self.busy, &mut self.idle].map(|run| run.store(self.now, writes.clone(), run.cont.out_of_line()));
        assert!(busy == idle && [Ok(()), Err(Der::REC_SIZE)].contains(&busy), "{busy:?}, not {idle:?}");
    }

    /// As the engine makes one: writes go on while its epoch isn't known.
    fn snapshot(&mut self) {
        self.busy.cont.set_snapshot_bound(Epoch::MAX);
        self.write();
        let epoch = self.now;
        self.write();
        self.snapshots.push(epoch);
        self.busy.cont.set_snapshot_bound(epoch);
    }

    fn aggregate(&mut self) {
        let ends = Vec::from_iter(self.snapshots.iter().copied().chain([self.now]));
        let pass = ends.windows(2).fold(Aggregation::new(0..=ends[0]), |pass, pair| pass.and(pair[0] + 1..=pair[1]));
        let mut pass = if self.busy.rng.random() { pass.evicting() } else { pass };
        loop {
            let step = self.busy.cont.aggregate_with_io(&mut pass, 5).unwrap();
            if self.busy.rng.random_bool(0.1) {
                self.write();
                self.compare();
            }
            match step {
                Aggregated::Done => return assert_eq!(self.busy.cont.take_suspects(), []),
                Aggregated::More => {}
                Aggregated::Rewrite(rewrite) => _ = self.busy.blobs.rewrite(&self.busy.pool, *rewrite),
            }
        }
    }

    fn upgrade(&mut self) {
        self.frozen = self.snapshots.iter().map(|epoch| (*epoch, self.busy.times(*epoch))).collect();
        self.busy.pool.upgrade().unwrap();
        let mut migration = Migration::new(&self.snapshots);
        while !self.busy.cont.migrate(&mut migration).unwrap() {}
    }

    fn compare(&self) {
        for &epoch in self.snapshots.iter().chain(&[Epoch::MAX]) {
            assert_eq!(self.busy.contents(epoch), self.idle.contents(epoch), "at {epoch}");
            if epoch == Epoch::MAX || self.busy.pool.format() == Format::V9 {
                let frozen = self.frozen.iter().find(|(snapshot, _)| *snapshot == epoch);
                assert_eq!(
                    self.busy.times(epoch),
                    frozen.map_or_else(|| self.idle.times(epoch), |(_, times)| times.clone()),
                    "at {epoch}"
                );
            }
        }
    }
}

fn run(seed: u64) {
    let dirs = [(); 3].map(|()| tempfile::tempdir().unwrap());
    let store = |dir: usize, seed| Run::of_size(dirs[dir].path(), seed, 2 << 20, 8 << 20);
    let busy = store(0, seed);
    let [idle, mut spare] = [1, 2].map(|dir| Run { scheme: busy.scheme, ..store(dir, 1) });
    let mut twins = Twins { busy, idle, now: 1, snapshots: Vec::new(), frozen: Vec::new() };
    for round in 0..24 {
        (0..15).for_each(|_| twins.write());
        match twins.busy.rng.random_range(0..8) {
            _ if round == 8 && twins.busy.pool.format() == Format::V8 => twins.upgrade(),
            _ if round == 16 => {
                spare.rebuild_from(&twins.busy, twins.now, &twins.snapshots);
                std::mem::swap(&mut spare, &mut twins.busy);
            }
            0 | 1 => twins.snapshot(),
            2 => twins.snapshots.retain(|_| twins.busy.rng.random()),
            3 => twins.busy.reopen(),
            _ => twins.aggregate(),
        }
        audit(&twins.busy.pool);
        twins.compare();
    }
}

/// Aim: bytes, sizes, listings of keys, times and the outcome of writes don't depend on aggregation, restart, upgrade or rebuild.
#[test]
fn background_work_is_invisible() {
    let first = daos_seeds::seed();
    for seed in first..first + env("VOS_RUNS", 12) {
        println!("SEED={seed} VOS_RUNS=1");
        run(seed);
    }
}

/// The two times of each object that has some.
type AllTimes = Vec<Option<(Epoch, Epoch)>>;
