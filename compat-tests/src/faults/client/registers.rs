//! A history of reads, writes and compare-and-set of single values by several clients. Reads and writes stand alone, a swap is
//! a transaction.
//!
//! A value says how many stand before it in its register, more or less; after some hundred its clients go on with another
//! register, so that the judge has many short histories.

use super::protocol::{Kind, Setup};
use super::recorder::Recorder;
use super::session::{Session, Workload};
use super::transaction::{NONE, attempt, is_conflict};
use daos_api::{FetchValue, Object, UpdateValue};
use daos_common::Result;
use daos_compat_tests::checks::history::{Operation, What};
use daos_compat_tests::checks::ledger::Outcome;
use daos_sys::daos_handle_t;
use rand::RngExt;
use rand::rngs::StdRng;

/// Registers in use at once.
const REGISTERS: usize = 3;
/// Values that one gets.
const VALUES_MAX: u64 = 150;
/// Where a value says how many stand before it; below are its client and the number that this gave it.
const COUNT_SHIFT: u32 = 48;
const CLIENT_SHIFT: u32 = 40;

pub struct Registers<'a> {
    session: &'a Session,
    object: Object,
    recorder: Recorder,
    /// The registers in use, and what was last known of each.
    known: [(u64, Option<u64>); REGISTERS],
    client: u64,
    made: u64,
}

impl<'a> Registers<'a> {
    pub fn new(session: &'a Session, setup: &Setup) -> Registers<'a> {
        let known = std::array::from_fn(|at| (at as u64, None));
        let (object, recorder) = (session.object(Kind::Registers, 0).1, Recorder::new(setup));
        Registers { session, object, recorder, known, client: setup.index, made: 0 }
    }

    fn get(&self, tx: daos_handle_t, key: u64) -> Result<Option<u64>> {
        let mut bytes = [0; 8];
        let value = FetchValue::Single { room: &mut bytes, size: 0 };
        self.object.fetch(tx, 0, &dkey(key), &mut [(b"register", value)])?;
        Ok(Some(u64::from_le_bytes(bytes)).filter(|value| *value != 0))
    }

    fn put(&self, tx: daos_handle_t, key: u64, value: u64) -> Result<()> {
        self.object.update(tx, 0, &dkey(key), &[(b"register", UpdateValue::Single(&value.to_le_bytes()))])
    }

    /// A value that no register ever had.
    fn next_value(&mut self, before: Option<u64>) -> u64 {
        self.made += 1;
        (((before.unwrap_or(0) >> COUNT_SHIFT) + 1) << COUNT_SHIFT) | (self.client << CLIENT_SHIFT) | self.made
    }

    fn read(&mut self, key: u64) -> Option<u64> {
        self.recorder.call(Operation::Read { key, value: None });
        let read = self.session.timed("fetch", || self.get(NONE, key));
        let done = |value| What::Done(Operation::Read { key, value });
        self.recorder.end(read.as_ref().map_or(What::Failed, |value| done(*value)));
        read.unwrap_or(None)
    }

    fn write(&mut self, key: u64, value: u64) {
        let write = Operation::Write { key, value };
        self.recorder.call(write.clone());
        let written = self.session.timed("update", || self.put(NONE, key, value));
        self.recorder.end(written.map_or(What::Unknown, |()| What::Done(write)));
    }

    /// Whether the register held what was expected.
    fn swap(&mut self, key: u64, from: Option<u64>, to: u64) -> bool {
        let swap = Operation::Swap { key, from, to };
        self.recorder.call(swap.clone());
        let swapped = self.session.timed("swap", || {
            let result = attempt(self.session.cont.as_ref(), |tx| {
                let holds = self.get(tx, key)? == from;
                if holds {
                    self.put(tx, key, to)?;
                }
                Ok(holds)
            });
            if is_conflict(&result) { Ok(false) } else { result }
        });
        self.recorder.end(match &swapped {
            Ok(true) => What::Done(swap),
            Ok(false) | Err((Outcome::Failed, _)) => What::Failed,
            Err(_) => What::Unknown,
        });
        matches!(swapped, Ok(true))
    }
}

impl Workload for Registers<'_> {
    fn step(&mut self, random: &mut StdRng) {
        let at = random.random_range(0..REGISTERS);
        let (key, known) = self.known[at];
        let value = self.next_value(known);
        self.known[at].1 = match random.random_range(0..5) {
            0 => {
                self.write(key, value);
                Some(value)
            }
            1 | 2 if self.swap(key, known, value) => Some(value),
            _ => self.read(key),
        };
        if self.known[at].1.is_some_and(|value| value >> COUNT_SHIFT >= VALUES_MAX) {
            self.known[at] = (key + REGISTERS as u64, None);
        }
    }

    /// The last reads are part of the history, by which all is judged.
    fn check(&mut self) -> u64 {
        for (key, _) in self.known {
            self.read(key);
        }
        REGISTERS as u64
    }
}

fn dkey(key: u64) -> Vec<u8> {
    format!("register {key}").into_bytes()
}
