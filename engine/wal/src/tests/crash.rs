//! Power losses at every write and flush that reaches the disks.
//!
//! `JOURNAL_CRASHES` sets how many, `SEED` replays a run.

use super::*;
use crate::Media;
use daos_common::{Der, Result};
use rand::{RngExt, SeedableRng, rngs::StdRng};

/// Crash points of one life of the store before a new one begins from what a crash has left.
const POINTS_PER_LIFE: u64 = 150;

/// One life of a store, from an opening to a power loss.
struct Life {
    rng: StdRng,
    path: PathBuf,
    shared: bool,
    machine: Machine,
    ranges: Ranges,
    keeper: Rc<Keeper<Range>>,
    cont: VosCont,
    tasks: Tasks,
    model: Model,
    /// The model after so many records, oldest first.
    states: Vec<(u64, Model)>,
    points: u64,
    left: Vec<Vec<u8>>,
}

impl Life {
    fn begin(mut rng: StdRng, path: &Path, shared: bool, disks: Option<Vec<Vec<u8>>>) -> Life {
        let machine = Machine::new(disks.clone().unwrap_or_else(|| blank_disks(shared)));
        machine.set_lacks_fua(rng.random_bool(0.5));
        let ranges = ranges(&machine, shared);
        let devices = ranges.devices();
        let keeper = Rc::new(match disks {
            Some(_) => at_once(Keeper::open(&path.into(), devices)).unwrap(),
            None => at_once(Keeper::create(&config(path.parent().unwrap()), &Memory::from(path), devices)).unwrap(),
        });
        let mut tasks = tasks_of(&keeper, &machine);
        let cont = keeper.vos().container(CONT, true).unwrap();
        settle_at_once(&keeper, &mut tasks);
        machine.set_instant(false);
        let model = contents(&keeper, &cont, &ranges.data);
        let states = vec![(keeper.appended(), model.clone())];
        let rng = StdRng::from_rng(&mut rng);
        let (path, left) = (path.to_owned(), Vec::new());
        Life { rng, path, shared, machine, ranges, keeper, cont, tasks, model, states, points: 0, left }
    }

    /// Lets one operation of a disk complete, and perhaps the power go before it or after it.
    fn step(&mut self) {
        run_tasks(&mut self.tasks);
        if self.rng.random_bool(0.5) {
            self.lose_power();
        }
        assert!(self.machine.complete(&mut self.rng), "everything waits, and no disk has anything to do");
        run_tasks(&mut self.tasks);
    }

    fn wait_for<F: Future>(&mut self, future: F) -> F::Output {
        let mut future = pin!(future);
        loop {
            if let Some(output) = poll_once(future.as_mut()) {
                return output;
            }
            self.step();
        }
    }

    /// Aim of all this: what is left holds everything that was durable, and the state after one of the changes since.
    fn lose_power(&mut self) {
        let durable = self.keeper.durable();
        let mut disks = self.machine.lose_power(&mut self.rng);
        if self.rng.random_bool(0.1) {
            disks = self.lose_power_again(disks);
        }
        let found = recover(&self.path.with_extension("crashed"), disks.clone(), self.shared).unwrap();
        let first = self.states.iter().rposition(|(records, _)| *records <= durable).unwrap();
        let known = self.states[first..].iter().any(|(_, state)| *state == found);
        assert!(known, "after {durable} durable records: no state since then is what was found");
        self.states.drain(..first);
        self.points += 1;
        self.left = disks;
    }

    /// The power goes while the store is being opened after a crash.
    fn lose_power_again(&mut self, disks: Vec<Vec<u8>>) -> Vec<Vec<u8>> {
        let machine = Machine::new(disks);
        machine.set_instant(false);
        let ranges = ranges(&machine, self.shared);
        let memory = Memory::File(self.path.with_extension("opening"));
        let mut opening = pin!(Keeper::open(&memory, ranges.devices()));
        for _ in 0..self.rng.random_range(0..8) {
            if poll_once(opening.as_mut()).is_some() {
                break;
            }
            machine.complete(&mut self.rng);
        }
        machine.lose_power(&mut self.rng)
    }

    /// Writes or removes a value, or now and then more of them than a group defers.
    fn put(&mut self) {
        if self.rng.random_bool(0.05) {
            return (0..6).for_each(|_| self.put_of_size(BLOCK));
        }
        let size = match self.rng.random_range(0..10) {
            0 => 0,
            1..4 => self.rng.random_range(THRESHOLD..12_000),
            _ => self.rng.random_range(1..=THRESHOLD),
        };
        self.put_of_size(size);
    }

    /// As the engine does it: room, space, data, commit.
    fn put_of_size(&mut self, size: u64) {
        let key = self.rng.random_range(0..KEYS);
        let value: Vec<u8> = (0..size).map(|_| self.rng.random()).collect();
        let keeper = self.keeper.clone();
        let admitted = self.wait_for(keeper.admit(size)).unwrap();
        let (cont, iods) = (self.cont.clone(), [single(size)]);
        let dkey = [b'd', key];
        let mut update = match cont.reserve_update(object(), 5, &dkey, 0, &iods) {
            Err(error) if error.code() == Der::NOSPACE => return self.settle(),
            other => other.unwrap(),
        };
        for place in update.places().to_vec() {
            match place {
                Place::Blob { offset, .. } => {
                    let mut bytes = value.clone();
                    bytes.resize(bytes.len().next_multiple_of(BLOCK as usize), 0);
                    let data = self.ranges.data.clone();
                    self.wait_for(keeper.log().write_data(&data, offset, bytes)).unwrap();
                    self.check_readable(offset, &value);
                }
                place => update.bytes_mut(place).copy_from_slice(&value),
            }
        }
        // As a request that fails after its data has come: the space is free again at once.
        if self.rng.random_bool(0.15) {
            return;
        }
        match update.commit() {
            Err(error) if error.code() == Der::NOSPACE => return,
            other => other.unwrap(),
        }
        drop(admitted);
        self.model.remove(&key);
        if !value.is_empty() {
            self.model.insert(key, value);
        }
        self.states.push((self.keeper.appended(), self.model.clone()));
    }

    /// Checks that a read which begins before a value, or within it, finds its bytes.
    fn check_readable(&mut self, offset: u64, value: &[u8]) {
        let start = offset.saturating_sub(BLOCK);
        let end = (offset + value.len() as u64).next_multiple_of(BLOCK);
        let mut read = at_once(self.ranges.data.read(start, (end - start) as usize)).unwrap();
        let skip = self.rng.random_range(0..value.len());
        for write in self.keeper.log().deferred_data(start..end) {
            write.overlay(start, &mut read);
            assert!(write.get(offset + skip as u64, value.len() - skip).is_none_or(|bytes| *bytes == value[skip..]));
        }
        assert!(read[(offset - start) as usize..].starts_with(value));
    }

    /// Makes a container, or destroys one and frees what it held.
    fn other_container(&mut self) {
        let vos = self.keeper.vos().clone();
        let other = Uuid::from_u128(u128::from(self.rng.random_range(2..4u8)));
        match self.rng.random_range(0..3) {
            0 => {
                let cont = self.insist(|| vos.container(other, true));
                let iods = [single(300)];
                self.insist(|| cont.reserve_update(object(), 9, b"x", 0, &iods)?.commit());
            }
            1 => self.insist(|| vos.destroy_container(other)),
            _ => drop(self.insist(|| vos.reclaim(3))),
        }
    }

    /// Tries what asks for no room until there is some.
    fn insist<T>(&mut self, mut change: impl FnMut() -> Result<T>) -> T {
        loop {
            match change() {
                Err(error) if error.code() == Der::AGAIN => self.step(),
                other => return other.unwrap(),
            }
        }
    }

    fn settle(&mut self) {
        let keeper = self.keeper.clone();
        self.wait_for(keeper.settled()).unwrap();
    }
}

/// Aim: wherever the power goes, the store holds all that was acknowledged and one whole state, large values too; also when
/// it goes again while the store is opened, and in all lives after. Nothing ever waits for ever, however small the log.
#[test]
fn power_loss_at_every_operation() {
    let (seed, wanted) = (daos_seeds::seed(), env("JOURNAL_CRASHES", 3000));
    println!("SEED={seed} JOURNAL_CRASHES={wanted}");
    let mut rng = StdRng::seed_from_u64(seed);
    let dir = folder();
    let path = dir.path().join("vos-0");
    let (mut points, mut operations, mut lives) = (0, 0, 0);
    let mut left: Option<(bool, Vec<Vec<u8>>)> = None;
    while points < wanted {
        let (shared, disks) = match left.take().filter(|_| rng.random_bool(0.9)) {
            Some((shared, disks)) => (shared, Some(disks)),
            None => (rng.random_bool(0.5), None),
        };
        let mut life = Life::begin(StdRng::from_rng(&mut rng), &path, shared, disks);
        while life.points < POINTS_PER_LIFE {
            match life.rng.random_range(0..12) {
                0 => life.other_container(),
                1 => life.settle(),
                2 => life.look(),
                3 => life.step_if_busy(),
                _ => life.put(),
            }
        }
        points += life.points;
        operations += life.machine.operations();
        lives += 1;
        left = Some((shared, life.left));
    }
    println!("{points} power losses in {lives} lives, at {operations} writes and flushes");
}

impl Life {
    /// What a read waits for is enough: a crash after that many records leaves what it has seen.
    fn look(&mut self) {
        let key = self.rng.random_range(0..KEYS);
        let needs = self.cont.fetch_needs(object(), &[b'd', key]);
        let kept = self.states.iter().rfind(|(records, _)| *records <= needs).unwrap_or(&self.states[0]);
        assert_eq!(kept.1.get(&key), self.model.get(&key), "key {key}, {needs} records");
    }

    fn step_if_busy(&mut self) {
        if !self.keeper.is_settled() {
            self.step();
        }
    }
}
