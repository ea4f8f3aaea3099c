//! One walk over everything that can be reached.

use super::report::{CheckReport, Fault, Finding, TreePlace};
use super::usage::{Noted, Usage};
use crate::dtx::table::checksum;
use crate::index::btree::Tree;
use crate::index::btree::inspect::{Entry, key_of};
use crate::index::checksums::row_of;
use crate::index::container::{TAIL_BYTES, cont_tail, containers_root, first_destroyed};
use crate::index::evtree::Data;
use crate::index::keys::{Value, container_words, object_of, probe};
use crate::maintenance::check::report::Counts;
use crate::media::arena::Arena;
use crate::media::arena::format::UNIT;
use crate::media::bitmap::{Said, map_bytes};
use crate::media::bytes::Mem;
use crate::media::record::{RECORD_BYTES, Record, key_bytes, raw_key, run_of};
use crate::media::run::Tier;
use daos_common::ids::KeyOrder;
use daos_common::{Epoch, Error, IodKind, UnitOid};
use std::cmp::Ordering;
use uuid::Uuid;

/// How entries of a tree must follow one another.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Order {
    /// By their words.
    Words,
    /// By the bytes of the keys that they point to.
    Keys,
}

/// A walk over one tree.
struct Below<'w, 'a> {
    order: Order,
    last: Option<Entry>,
    each: &'w mut dyn FnMut(&mut Walk<'a>, Entry),
}

/// The walk, and where it is.
pub(super) struct Walk<'a> {
    mem: &'a Arena,
    report: CheckReport,
    arena: Usage,
    blob: Usage,
    /// What isn't about space is reported and counted once.
    first: bool,
    /// The walk went in circles.
    stopped: bool,
    container: Option<Uuid>,
    object: Option<UnitOid>,
    /// Offsets of the records of dkey and akey.
    keys: Vec<u64>,
}

impl<'a> Walk<'a> {
    pub(super) fn new(mem: &'a Arena, report: CheckReport, arena: Usage, blob: Usage) -> Walk<'a> {
        let first = arena.is_first() && blob.is_first();
        Walk { mem, report, arena, blob, first, stopped: false, container: None, object: None, keys: Vec::new() }
    }

    /// Walks all there is.
    pub(super) fn store(&mut self) {
        let layout = self.mem.layout();
        self.arena(0, layout.data_off);
        let roots = containers_root(self.mem).and_then(|root| Ok((root, first_destroyed(self.mem)?)));
        let (containers, mut next) = match roots {
            Ok(roots) => roots,
            Err(error) => return self.unreadable(&error),
        };
        self.tree::<4, 4>(containers, Order::Words, &mut |walk, entry| {
            walk.count(|counts| &mut counts.containers);
            walk.container = Some(Uuid::from_u64_pair(entry[0], entry[1]));
            walk.container_at(entry[3]);
        });
        while next != 0 && !self.stopped {
            self.count(|counts| &mut counts.destroyed);
            self.container = Record::read(self.mem, next).ok().map(|it| Uuid::from_u64_pair(it.head, it.punches));
            next = match self.container_at(next) {
                Some(record) => record.extra,
                None => 0,
            };
        }
        self.container = None;
        if self.first {
            self.check_epoch();
        }
    }

    /// Compares what is in use with the maps, and gives the report back.
    pub(super) fn compare(self) -> CheckReport {
        let Walk { mem, mut report, arena, blob, first, stopped, .. } = self;
        if first {
            report.counts.arena_bytes = arena.seen() * UNIT;
            report.counts.blob_bytes = blob.seen() * Tier::Blob.unit();
        }
        if stopped {
            return report;
        }
        let layout = mem.layout();
        for (tier, usage, map_off) in [(Tier::Arena, arena, layout.map_off), (Tier::Blob, blob, layout.blob_map_off)] {
            // The map is where the checked layout says.
            let map = mem.view(map_off, map_bytes(usage.units())).unwrap_or_default();
            usage.compare(map, |run, said| {
                let (unit, units) = (run.start, run.end - run.start);
                let fault = match said {
                    Said::Free => Fault::MarkedFree,
                    Said::Used => Fault::Leak,
                    Said::Unknown => Fault::Checksum,
                };
                let text =
                    format!("{} bytes at offset {} of the {}", units * tier.unit(), unit * tier.unit(), name(tier));
                report.add(Finding { fault, place: TreePlace::default(), text });
            });
        }
        report
    }

    fn place(&self) -> TreePlace {
        // As they are, damaged or not.
        let key = |at: usize| Some(raw_key(self.mem, *self.keys.get(at)?).unwrap_or(b"?").to_vec());
        TreePlace { container: self.container, object: self.object, dkey: key(0), akey: key(1) }
    }

    /// Reports something that every walk sees.
    fn find(&mut self, fault: Fault, text: impl Into<String>) {
        if self.first {
            self.find_now(fault, text);
        }
    }

    fn find_now(&mut self, fault: Fault, text: impl Into<String>) {
        let (place, text) = (self.place(), text.into());
        self.report.add(Finding { fault, place, text });
    }

    fn unreadable(&mut self, error: &Error) {
        self.find(Fault::Unreadable, error.message());
    }

    fn count(&mut self, which: impl FnOnce(&mut Counts) -> &mut u64) {
        if self.first {
            *which(&mut self.report.counts) += 1;
        }
    }

    fn see_epoch(&mut self, epoch: Epoch) {
        self.report.newest_epoch = self.report.newest_epoch.max(epoch);
    }

    fn check_epoch(&mut self) {
        match self.mem.newest_epoch() {
            Err(error) => self.unreadable(&error),
            Ok(remembered) if remembered < self.report.newest_epoch => {
                let newest = self.report.newest_epoch;
                self.find(Fault::Contradiction, format!("epoch {newest} in a store that remembers {remembered}"));
            }
            Ok(_) => {}
        }
    }

    /// Notes a run in use; `false` when nothing below it may be followed.
    fn note(&mut self, tier: Tier, off: u64, len: u64) -> bool {
        let usage = if tier == Tier::Arena { &mut self.arena } else { &mut self.blob };
        let unit = tier.unit();
        let what = || format!("{len} bytes at offset {off} of the {}", name(tier));
        // Extents on the data tier that were cut may begin anywhere.
        if tier == Tier::Arena && !off.is_multiple_of(unit) {
            self.find(Fault::OutOfRange, format!("{}: nothing begins there", what()));
            return false;
        }
        let run = run_of(tier, off, len);
        match usage.note(run.unit, run.units) {
            Noted::Fine => true,
            Noted::Outside => {
                self.find(Fault::OutOfRange, what());
                false
            }
            Noted::Twice(at) => {
                self.find_now(Fault::DoubleUse, format!("{}, from {} on", what(), at * unit));
                false
            }
            Noted::Endless => {
                if !self.stopped {
                    self.find(Fault::DoubleUse, "more is in use than there is: not all was looked at");
                }
                self.stopped = true;
                false
            }
        }
    }

    fn arena(&mut self, off: u64, len: u64) -> bool {
        self.note(Tier::Arena, off, len)
    }

    fn tree<const L: usize, const I: usize>(
        &mut self,
        root: u64,
        order: Order,
        each: &mut dyn FnMut(&mut Walk<'a>, Entry),
    ) {
        if root != 0 {
            self.node::<L, I>(&mut Below { order, last: None, each }, root, None);
        }
    }

    /// Walks a node and what is below it; `above` is the level of its parent.
    fn node<const L: usize, const I: usize>(&mut self, below: &mut Below<'_, 'a>, off: u64, above: Option<usize>) {
        let node = match Tree::<L, I>::inspect(self.mem, off) {
            Ok(node) => node,
            Err(error) => return self.unreadable(&error),
        };
        if !self.arena(off, node.bytes) {
            return;
        }
        self.count(|counts| &mut counts.nodes);
        if above.is_some_and(|above| node.level + 1 != above) {
            return self.find(Fault::Order, format!("the tree node at offset {off} is on a wrong level"));
        }
        if !node.slots_sound {
            self.find(Fault::Order, format!("two entries of the tree node at offset {off} share a place"));
        }
        for entry in node.entries {
            if self.stopped {
                return;
            }
            if node.level == 0 {
                if below.last.is_some_and(|last| !self.follows(below.order, &last, &entry)) {
                    self.find(Fault::Order, format!("keys in the tree node at offset {off}"));
                }
                below.last = Some(entry);
                (below.each)(self, entry);
                continue;
            }
            if Tree::<L, I>::entry_for(self.mem, entry[3]).is_ok_and(|expected| expected != entry) {
                let child = entry[3];
                self.find(Fault::Order, format!("the tree node at offset {off} is wrong about that at {child}"));
            }
            self.node::<L, I>(below, entry[3], Some(node.level));
        }
    }

    fn follows(&self, order: Order, last: &Entry, next: &Entry) -> bool {
        let bytes = |entry: &Entry| key_bytes(self.mem, entry[3]).unwrap_or_default();
        match (last[0], last[1]).cmp(&(next[0], next[1])) {
            Ordering::Equal if order == Order::Keys => bytes(last) < bytes(next),
            _ => key_of(last) < key_of(next),
        }
    }

    fn record(&mut self, off: u64) -> Option<Record> {
        match Record::read(self.mem, off) {
            Ok(record) => Some(record),
            Err(error) => {
                self.unreadable(&error);
                None
            }
        }
    }

    fn container_at(&mut self, off: u64) -> Option<Record> {
        let record = self.record(off)?;
        if !self.arena(off, RECORD_BYTES + TAIL_BYTES) {
            return None;
        }
        if self.container.is_some_and(|uuid| container_words(uuid)[..2] != [record.head, record.punches]) {
            self.find(Fault::Checksum, format!("the record at offset {off} is of another container"));
        }
        self.transactions(off);
        self.tree::<4, 4>(record.root, Order::Words, &mut |walk, entry| {
            walk.object = Some(object_of(key_of(&entry)));
            walk.object_at(entry[3]);
            walk.object = None;
        });
        Some(record)
    }

    fn transactions(&mut self, container: u64) {
        let tail = match cont_tail(self.mem, container) {
            Ok(tail) => tail,
            Err(error) => return self.unreadable(&error),
        };
        self.tree::<4, 4>(tail.extra, Order::Words, &mut |_, _| {});
        self.tree::<4, 4>(tail.punches, Order::Words, &mut |_, _| {});
        self.tree::<4, 4>(tail.root, Order::Words, &mut |walk, entry| {
            let Some(record) = walk.record(entry[3]) else { return };
            if !walk.arena(entry[3], RECORD_BYTES + record.key_len()) {
                return;
            }
            walk.count(|counts| &mut counts.transactions);
            walk.see_epoch(record.punches);
            let words = [record.head, record.punches, record.root];
            match walk.mem.view(entry[3] + RECORD_BYTES, record.key_len()) {
                Ok(rest) if checksum(words, rest) == record.extra => {}
                Ok(_) => {
                    let tx = Uuid::from_u64_pair(entry[0], entry[1]);
                    walk.find(Fault::Checksum, format!("transaction {tx} at offset {}", entry[3]));
                }
                Err(error) => walk.unreadable(&error),
            }
        });
    }

    fn object_at(&mut self, off: u64) {
        let Some(record) = self.record(off) else { return };
        if !self.arena(off, RECORD_BYTES) {
            return;
        }
        self.count(|counts| &mut counts.objects);
        self.punches(&record);
        let Some(oid) = self.object.map(|object| object.oid) else { return };
        self.keys(&record, oid.dkey_order(), &mut |walk, dkey| {
            walk.count(|counts| &mut counts.dkeys);
            walk.keys(dkey, oid.akey_order(), &mut |walk, akey| {
                walk.count(|counts| &mut counts.akeys);
                walk.values(akey);
            });
        });
    }

    /// Walks the keys below a record and shows each.
    fn keys(&mut self, parent: &Record, order: KeyOrder, each: &mut dyn FnMut(&mut Walk<'a>, &Record)) {
        let by = if order == KeyOrder::Lexical { Order::Keys } else { Order::Words };
        self.tree::<4, 4>(parent.root, by, &mut |walk, entry| {
            let off = entry[3];
            let Some(record) = walk.record(off) else { return };
            if !walk.arena(off, RECORD_BYTES.saturating_add(record.key_len())) {
                return;
            }
            walk.keys.push(off);
            match key_bytes(walk.mem, off).and_then(|key| probe(order, key)) {
                Ok(probe) if probe.words[..2] == entry[..2] => {}
                Ok(_) => walk.find(Fault::Checksum, format!("the key at offset {off} is filed under another")),
                Err(error) => walk.find(Fault::Checksum, error.message()),
            }
            walk.punches(&record);
            each(walk, &record);
            walk.keys.pop();
        });
    }

    fn punches(&mut self, record: &Record) {
        self.tree::<4, 4>(record.punches, Order::Words, &mut |walk, entry| walk.see_epoch(entry[0]));
    }

    fn values(&mut self, akey: &Record) {
        let record_bytes = akey.extra;
        if akey.kind() == Some(IodKind::Array) {
            return self.tree::<6, 7>(akey.root, Order::Words, &mut |walk, entry| {
                walk.count(|counts| &mut counts.extents);
                walk.see_epoch(!entry[1]);
                let records = entry[4].checked_sub(entry[0]).filter(|records| *records != 0);
                match records.and_then(|records| records.checked_mul(record_bytes)) {
                    Some(len) => {
                        walk.data(entry[3], len);
                        walk.sums(entry[5]);
                    }
                    None => walk.find(Fault::Contradiction, format!("an extent from {} to {}", entry[0], entry[4])),
                }
            });
        }
        self.tree::<4, 4>(akey.root, Order::Words, &mut |walk, entry| {
            walk.count(|counts| &mut counts.singles);
            walk.see_epoch(entry[0]);
            if entry[3] != 0 {
                walk.value(entry[3]);
            }
        });
    }

    fn value(&mut self, off: u64) {
        match Value::read(self.mem, off) {
            Err(error) => self.unreadable(&error),
            Ok(value) => {
                self.arena(off, value.record_bytes());
                self.sums(value.sums);
                if let Some(blob) = value.blob {
                    self.note(Tier::Blob, blob, value.len);
                }
            }
        }
    }

    /// Checksums, as the word that stands for them.
    fn sums(&mut self, stored: u64) {
        match row_of(self.mem, stored) {
            Ok(None) => {}
            Ok(Some((off, bytes))) => drop(self.arena(off, bytes)),
            Err(error) => self.unreadable(&error),
        }
    }

    /// The data of an extent.
    fn data(&mut self, place: u64, len: u64) {
        match Data::decode(place) {
            Data::Punched | Data::Elsewhere => {}
            Data::Blob(off) => drop(self.note(Tier::Blob, off, len)),
            Data::Arena(off) => drop(self.arena(off, len)),
        }
    }
}

fn name(tier: Tier) -> &'static str {
    match tier {
        Tier::Arena => "arena",
        Tier::Blob => "data tier",
    }
}
