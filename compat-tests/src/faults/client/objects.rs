//! Objects with single values and extents: update, fetch, punch of an akey, of a dkey, of the object.
//!
//! Places of the ledger: `OBJECT/DKEY/value`, and `OBJECT/DKEY/cell/N` for each piece of the array, so that a write of several
//! pieces must be there piece by piece.

use super::protocol::{Kind, Setup, wrong};
use super::session::{Session, Workload};
use crate::client::transaction::NONE;
use daos_api::{Extent, FetchValue, Object, UpdateValue};
use daos_common::{ObjectId, Result};
use daos_compat_tests::checks::content::{Found, HEADER_BYTES, content, identify};
use daos_compat_tests::checks::ledger::{Change, Ledger, Outcome, State};
use rand::RngExt;
use rand::rngs::StdRng;

const OBJECTS: usize = 4;
const DKEYS: usize = 12;
const CELLS: usize = 8;
const CELL_BYTES: usize = 700;
/// Values go from the smallest to some that are staged.
const VALUE_BYTES_MAX: usize = 64 << 10;

pub struct Objects<'a> {
    session: &'a Session,
    objects: Vec<Object>,
    oids: Vec<ObjectId>,
    ledger: Ledger,
}

/// Where something is: the object and the dkey.
type Row = (usize, usize);

impl<'a> Objects<'a> {
    pub fn new(session: &'a Session, setup: &Setup) -> Objects<'a> {
        let numbers = (0..OBJECTS as u64).map(|number| setup.index * OBJECTS as u64 + number);
        let (oids, objects) = numbers.map(|number| session.object(Kind::Objects, number)).unzip();
        Objects { session, objects, oids, ledger: setup.ledger() }
    }

    /// Sends a change that the ledger knows of before, and its outcome after.
    fn change(&mut self, operation: &str, change: Change, act: impl FnOnce(&Object) -> Result<()>, object: usize) {
        let id = self.ledger.begin(&change);
        let result = self.session.timed(operation, || act(&self.objects[object]));
        self.ledger.end(id, change, if result.is_ok() { Outcome::Done } else { Outcome::Unknown });
    }

    fn update_value(&mut self, random: &mut StdRng, row: Row) {
        let (number, size) = (self.ledger.next_number(), random.random_range(0..15));
        let length = random.random_range(HEADER_BYTES..=(HEADER_BYTES << size).min(VALUE_BYTES_MAX));
        let bytes = content(place_of(row, None), number, length);
        let update = |object: &Object| object.update(NONE, 0, &dkey(row), &[(b"value", UpdateValue::Single(&bytes))]);
        self.change("update", vec![(value_place(row), Some(number))], update, row.0);
    }

    fn update_cells(&mut self, random: &mut StdRng, row: Row) {
        let first = random.random_range(0..CELLS);
        let cells = first..random.random_range(first + 1..=CELLS);
        let number = self.ledger.next_number();
        let bytes: Vec<u8> =
            cells.clone().flat_map(|cell| content(place_of(row, Some(cell)), number, CELL_BYTES)).collect();
        let extent = Extent { index: (cells.start * CELL_BYTES) as u64, bytes: &bytes[..] };
        let update = |object: &Object| object.update(NONE, 0, &dkey(row), &[(b"cells", UpdateValue::Bytes(&[extent]))]);
        self.change("update", cells.map(|cell| (cell_place(row, cell), Some(number))).collect(), update, row.0);
    }

    fn punch(&mut self, random: &mut StdRng, row: Row) {
        let cells = |row| (0..CELLS).map(move |cell| (cell_place(row, cell), None));
        let whole = |row| cells(row).chain([(value_place(row), None)]);
        match random.random_range(0..40) {
            0 => {
                let all = (0..DKEYS).flat_map(|dkey| whole((row.0, dkey))).collect();
                self.change("punch", all, |object| object.punch(NONE, 0), row.0);
            }
            1..12 => self.change("punch", whole(row).collect(), |object| object.punch_dkey(NONE, 0, &dkey(row)), row.0),
            12..26 => {
                let punch = |object: &Object| object.punch_akey(NONE, 0, &dkey(row), b"value");
                self.change("punch", vec![(value_place(row), None)], punch, row.0);
            }
            _ => {
                let punch = |object: &Object| object.punch_akey(NONE, 0, &dkey(row), b"cells");
                self.change("punch", cells(row).collect(), punch, row.0);
            }
        }
    }

    /// Compares what a read has found.
    fn compare(&mut self, row: Row, read: &Read) {
        let value = (value_place(row), place_of(row, None), &read.value[..]);
        let cells = read.cells.as_chunks::<CELL_BYTES>().0.iter().enumerate();
        let cells = cells.map(|(cell, bytes)| (cell_place(row, cell), place_of(row, Some(cell)), &bytes[..]));
        for (place, hash, bytes) in std::iter::once(value).chain(cells) {
            if let Err(error) = state_of(&place, hash, bytes).and_then(|state| self.ledger.check(&place, state)) {
                let object = &self.objects[row.0];
                let epoch = object.max_epoch(NONE).map_or("unknown".to_owned(), |epoch| format!("{epoch:#x}"));
                wrong(format!("object {} (last epoch {epoch}): {error}", self.oids[row.0]));
            }
        }
    }
}

impl Workload for Objects<'_> {
    fn step(&mut self, random: &mut StdRng) {
        let row = (random.random_range(0..OBJECTS), random.random_range(0..DKEYS));
        match random.random_range(0..20) {
            0..6 => self.update_value(random, row),
            6..11 => self.update_cells(random, row),
            11 => self.punch(random, row),
            _ => {
                let read = self.session.timed("fetch", || fetch(&self.objects[row.0], row));
                if let Ok(read) = read {
                    self.compare(row, &read);
                }
            }
        }
    }

    fn check(&mut self) -> u64 {
        for object in 0..OBJECTS {
            for row in (0..DKEYS).map(|dkey| (object, dkey)) {
                let read = self.session.until_done("fetch", || fetch(&self.objects[object], row));
                self.compare(row, &read);
            }
            self.session.verify(self.oids[object]);
        }
        (OBJECTS * DKEYS * (1 + CELLS)) as u64
    }
}

/// Takes an object from the first client.
pub fn harm(session: &Session) {
    session.object(Kind::Objects, 0).1.punch(NONE, 0).expect("a punch");
}

/// All that is under a dkey.
struct Read {
    value: Vec<u8>,
    cells: Vec<u8>,
}

fn fetch(object: &Object, row: Row) -> Result<Read> {
    let (mut value, mut cells) = (vec![0; VALUE_BYTES_MAX], vec![0; CELLS * CELL_BYTES]);
    let extent = Extent { index: 0, bytes: &mut cells[..] };
    let mut akeys: [(&[u8], _); 2] = [
        (b"value", FetchValue::Single { room: &mut value, size: 0 }),
        (b"cells", FetchValue::Bytes { extent, found: false }),
    ];
    object.fetch(NONE, 0, &dkey(row), &mut akeys)?;
    let size = if let FetchValue::Single { size, .. } = &akeys[0].1 { *size } else { 0 };
    value.truncate(size);
    Ok(Read { value, cells })
}

/// What bytes say of a place.
pub fn state_of(name: &str, place: u64, bytes: &[u8]) -> Result<State, String> {
    match identify(bytes) {
        Found::Nothing => Ok(None),
        Found::Write { number, place: found } if found == place => Ok(Some(number)),
        Found::Write { number, place: found } => {
            Err(format!("{name}: expected place {place:#x}, found write {number} of place {found:#x}"))
        }
        Found::Damaged { at } => {
            let from = at.saturating_sub(8);
            let near = &bytes[from..bytes.len().min(at + 24)];
            Err(format!("{name}: byte {at} of {} is wrong; from {from} on: {near:02x?}", bytes.len()))
        }
    }
}

/// The number of a place, which its content has.
fn place_of((object, dkey): Row, cell: Option<usize>) -> u64 {
    (object << 32 | dkey << 16 | cell.map_or(0, |cell| cell + 1)) as u64
}

fn dkey((_, dkey): Row) -> Vec<u8> {
    format!("dkey {dkey}").into_bytes()
}

fn value_place((object, dkey): Row) -> String {
    format!("{object}/{dkey}/value")
}

fn cell_place((object, dkey): Row, cell: usize) -> String {
    format!("{object}/{dkey}/cell/{cell}")
}
