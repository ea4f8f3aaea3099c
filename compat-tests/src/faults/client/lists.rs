//! A history of transactions of several clients that read lists and append numbers to them.
//!
//! A list is a single value. Lists that have become long are left for new ones: a history holds every list that was read.

use super::protocol::{Kind, Setup};
use super::recorder::Recorder;
use super::session::{Session, Workload};
use super::transaction::{attempt, is_conflict};
use daos_api::{FetchValue, Object, UpdateValue};
use daos_common::Result;
use daos_compat_tests::checks::history::{Operation, Step, What};
use daos_compat_tests::checks::ledger::Outcome;
use daos_sys::daos_handle_t;
use rand::RngExt;
use rand::rngs::StdRng;

/// Lists in use at once.
const LISTS: usize = 6;
/// Steps of a transaction.
const STEPS_MAX: usize = 4;
/// Length from which on a list is left.
const LENGTH_MAX: usize = 40;
/// Room for a list, which grows beyond that length only by what is under way.
const ROOM: usize = 4 * LENGTH_MAX;

pub struct Lists<'a> {
    session: &'a Session,
    object: Object,
    recorder: Recorder,
    keys: [u64; LISTS],
    client: u64,
    made: u64,
}

impl<'a> Lists<'a> {
    pub fn new(session: &'a Session, setup: &Setup) -> Lists<'a> {
        let keys = std::array::from_fn(|at| at as u64);
        let (object, recorder) = (session.object(Kind::Lists, 0).1, Recorder::new(setup));
        Lists { session, object, recorder, keys, client: setup.index, made: 0 }
    }

    fn get(&self, tx: daos_handle_t, key: u64) -> Result<Vec<u64>> {
        let mut bytes = [0; 8 * ROOM];
        let mut akeys: [(&[u8], _); 1] = [(b"list", FetchValue::Single { room: &mut bytes, size: 0 })];
        self.object.fetch(tx, 0, &dkey(key), &mut akeys)?;
        let size = if let FetchValue::Single { size, .. } = akeys[0].1 { size } else { 0 };
        let words = bytes[..size].as_chunks::<8>().0.iter().map(|word| u64::from_le_bytes(*word));
        Ok(words.collect())
    }

    fn put(&self, tx: daos_handle_t, key: u64, list: &[u64]) -> Result<()> {
        let bytes: Vec<u8> = list.iter().flat_map(|value| value.to_le_bytes()).collect();
        self.object.update(tx, 0, &dkey(key), &[(b"list", UpdateValue::Single(&bytes))])
    }

    /// One try of a transaction that reads all of the keys, and appends to some.
    fn transact(&mut self, wanted: &[(u64, Option<u64>)]) -> Option<Vec<Step>> {
        let steps_of = |key: u64, list: Vec<u64>, value: Option<u64>| {
            std::iter::once(Step::Read { key, list }).chain(value.map(|value| Step::Append { key, value }))
        };
        let asked = wanted.iter().flat_map(|(key, value)| steps_of(*key, Vec::new(), *value)).collect();
        self.recorder.call(Operation::Lists(asked));
        let done = self.session.timed("lists", || {
            let result = attempt(self.session.cont.as_ref(), |tx| {
                let mut steps = Vec::new();
                for (key, value) in wanted {
                    let mut list = self.get(tx, *key)?;
                    steps.extend(steps_of(*key, list.clone(), *value));
                    if let Some(value) = value {
                        list.push(*value);
                        self.put(tx, *key, &list)?;
                    }
                }
                Ok(steps)
            });
            if is_conflict(&result) { Ok(None) } else { result.map(Some) }
        });
        self.recorder.end(match &done {
            Ok(Some(steps)) => What::Done(Operation::Lists(steps.clone())),
            Ok(None) | Err((Outcome::Failed, _)) => What::Failed,
            Err(_) => What::Unknown,
        });
        done.ok().flatten()
    }

    /// Leaves the lists that have become long.
    fn turn_over(&mut self, steps: &[Step]) {
        for step in steps {
            let Step::Read { key, list } = step else { continue };
            if let Some(slot) = self.keys.iter_mut().find(|slot| *slot == key && list.len() >= LENGTH_MAX) {
                *slot += LISTS as u64;
            }
        }
    }
}

impl Workload for Lists<'_> {
    fn step(&mut self, random: &mut StdRng) {
        let (first, count) = (random.random_range(0..LISTS), random.random_range(1..=STEPS_MAX));
        let wanted: Vec<(u64, Option<u64>)> = (first..first + count)
            .map(|at| {
                self.made += 1;
                let value = self.client << 40 | self.made;
                (self.keys[at % LISTS], random.random_bool(0.5).then_some(value))
            })
            .collect();
        if let Some(steps) = self.transact(&wanted) {
            self.turn_over(&steps);
        }
    }

    /// The last reads are part of the history, by which all is judged.
    fn check(&mut self) -> u64 {
        let all = self.keys.map(|key| (key, None));
        while self.transact(&all).is_none() {
            std::thread::sleep(std::time::Duration::from_millis(10));
        }
        LISTS as u64
    }
}

fn dkey(key: u64) -> Vec<u8> {
    format!("list {key}").into_bytes()
}
