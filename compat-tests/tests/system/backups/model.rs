//! What a container should hold, and the lines that make `contents.c` change a real one in the same way.

use daos_common::ObjectId;
use daos_common::oclass::ObjectClass;
use std::collections::{BTreeMap, BTreeSet};
use std::fmt::Write;
use std::sync::LazyLock;

/// What all values are cut from. The stored streams have parts of it, so it stays as it is.
pub static DATA: LazyLock<Vec<u8>> = LazyLock::new(|| {
    let (mut word, mut data) = (1u64, Vec::new());
    while data.len() < 12 << 20 {
        word = word.wrapping_mul(6_364_136_223_846_793_005).wrapping_add(1_442_695_040_888_963_407);
        data.extend_from_slice(&(word ^ word >> 32).to_le_bytes());
    }
    data
});

/// Object, dkey and akey. Keys have 8 bytes, and so suit every type of object.
pub type Akey = (ObjectId, u64, u64);

/// By akey and first record (`None`: the single value): record size and bytes. Neighbours are one.
pub type Contents = BTreeMap<(Akey, Option<u64>), (u64, Vec<u8>)>;

/// Records, or a single value.
#[derive(Clone, Copy)]
struct Run {
    first: Option<u64>,
    count: u64,
    size: u64,
    /// In [`DATA`].
    offset: u64,
}

/// A container's objects.
#[derive(Clone, Default)]
pub struct Model {
    akeys: BTreeMap<Akey, Vec<Run>>,
    /// All that were ever changed.
    pub objects: BTreeSet<ObjectId>,
    /// The changes that are yet to be made to the real one.
    pub script: String,
}

/// An object of a type and class.
pub fn object(number: u64, kind: u8, class: &str) -> ObjectId {
    ObjectId { lo: number, hi: 9 }.with_class(kind, ObjectClass::from_name(class).expect("a class").id())
}

impl Model {
    /// Punches an object, a dkey or an akey.
    pub fn punch(&mut self, oid: ObjectId, keys: &[u64]) {
        self.akeys.retain(|akey, _| akey.0 != oid || ![akey.1, akey.2].starts_with(keys));
        self.line("punch", oid, keys, &[]);
    }

    /// Writes a single value; size 0 removes it.
    pub fn value(&mut self, akey: Akey, size: u64, offset: u64) {
        self.akeys.insert(akey, Vec::from_iter((size > 0).then_some(Run { first: None, count: 1, size, offset })));
        self.line("value", akey.0, &[akey.1, akey.2], &[size, offset]);
    }

    /// Writes records; size 0 makes a hole.
    pub fn extent(&mut self, akey: Akey, size: u64, offset: u64, first: u64, count: u64) {
        let (runs, end) = (self.akeys.entry(akey).or_default(), first + count);
        let rest = runs.iter().flat_map(|run| {
            let from = run.first.expect("an array");
            let parts = [(from, first.min(from + run.count)), (end.max(from), from + run.count)];
            let parts = parts.into_iter().filter(|(lo, hi)| lo < hi);
            parts.map(move |(lo, hi)| Run {
                first: Some(lo),
                count: hi - lo,
                offset: run.offset + (lo - from) * run.size,
                ..*run
            })
        });
        *runs = rest.chain((size > 0).then_some(Run { first: Some(first), count, size, offset })).collect();
        runs.sort_by_key(|run| run.first);
        self.line("extent", akey.0, &[akey.1, akey.2], &[size, offset, first, count]);
    }

    fn line(&mut self, verb: &str, oid: ObjectId, keys: &[u64], numbers: &[u64]) {
        self.objects.insert(oid);
        let keys = keys.iter().map(|key| format!(" {:016x}", key.swap_bytes()));
        let words: String = keys.chain(numbers.iter().map(|number| format!(" {number}"))).collect();
        writeln!(self.script, "object {} {}\n{verb}{words}", oid.hi, oid.lo).expect("a string takes all");
    }

    /// Forgets all objects but some.
    pub fn keep(&mut self, is_kept: impl Fn(&ObjectId) -> bool) {
        self.akeys.retain(|akey, _| is_kept(&akey.0));
        self.objects.retain(is_kept);
    }

    /// What it holds.
    pub fn contents(&self) -> Contents {
        let mut contents = Contents::new();
        for (akey, runs) in &self.akeys {
            for run in runs {
                let bytes = &DATA[run.offset as usize..][..(run.count * run.size) as usize];
                add(&mut contents, *akey, run.first, run.size, bytes);
            }
        }
        contents
    }
}

/// Adds what follows all that the akey has so far.
fn add(contents: &mut Contents, akey: Akey, first: Option<u64>, size: u64, bytes: &[u8]) {
    match contents.range_mut((akey, None)..=(akey, Some(u64::MAX))).next_back() {
        Some(((_, Some(from)), (own, before))) if *own == size && Some(from + before.len() as u64 / size) == first => {
            before.extend_from_slice(bytes);
        }
        _ => drop(contents.insert((akey, first), (size, bytes.to_vec()))),
    }
}

/// What `show` has printed.
pub fn shown(mut output: &[u8]) -> Contents {
    let mut contents = Contents::new();
    while let Some(end) = output.iter().position(|byte| *byte == b'\n') {
        let words: Vec<&str> = std::str::from_utf8(&output[..end]).expect("text").split(' ').collect();
        let number = |at: usize| words[at].parse::<u64>().expect("a number");
        let key = |at: usize| u64::from_str_radix(words[at], 16).expect("a key").swap_bytes();
        let akey = (ObjectId { hi: number(0), lo: number(1) }, key(2), key(3));
        let (bytes, rest) = output[end + 1..].split_at((number(5) * number(7)) as usize);
        add(&mut contents, akey, (words[4] == "extent").then(|| number(6)), number(5), bytes);
        output = rest;
    }
    contents
}
