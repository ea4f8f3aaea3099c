//! One walk over everything that can be reached.

use super::report::{CheckReport, Counts, Fault, Finding, TreePlace};
use super::usage::{Noted, Usage};
use crate::dtx::record::DtxRecord;
use crate::index::akey::Values;
use crate::index::btree::inspect::inspect;
use crate::index::btree::{Entry, Tree, Words};
use crate::index::checksums::SumsRef;
use crate::index::container::{CONTAINER_BYTES, Container, Tables};
use crate::index::data::{Data, Value};
use crate::index::dkey::Dkey;
use crate::index::history::History;
use crate::index::key_record::KeyRef;
use crate::index::keys::{KeyTree, probe};
use crate::index::marks::Marks;
use crate::index::object::{Object, ObjectEntry};
use crate::index::root::{MarkKind, Root, RootExtension};
use crate::media::address::Addr;
use crate::media::arena::Arena;
use crate::media::arena::format::UNIT;
use crate::media::bitmap::{Said, map_bytes};
use crate::media::bytes::Mem;
use crate::media::record::RECORD_BYTES;
use crate::media::run::{Run, Tier};
use crate::media::scatter::{ScatterMap, is_scattered};
use crate::media::version::Hlc;
use crate::types::Format;
use daos_common::ids::KeyOrder;
use daos_common::{Error, Result, UnitOid};
use uuid::Uuid;

/// What a walk does with each entry of a tree. An error is reported, and the walk goes on.
type Each<'w, 'a, E> = &'w mut dyn FnMut(&mut Walk<'a>, E) -> Result<()>;

/// A walk over one tree.
struct Below<'w, 'a, E> {
    order: KeyOrder,
    last: Option<Words>,
    each: Each<'w, 'a, E>,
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
    /// The current dkey and akey.
    keys: Vec<KeyRef>,
    /// The stored fragments that no data has pointed to yet.
    fragments: ScatterMap,
    /// The marks whose owner has not been met yet.
    unowned_marks: usize,
}

impl<'a> Walk<'a> {
    pub(super) fn new(mem: &'a Arena, report: CheckReport, arena: Usage, blob: Usage) -> Walk<'a> {
        let first = arena.is_first() && blob.is_first();
        Walk {
            mem,
            report,
            arena,
            blob,
            first,
            stopped: false,
            container: None,
            object: None,
            keys: Vec::new(),
            fragments: ScatterMap::new(),
            unowned_marks: 0,
        }
    }

    /// Walks all there is.
    pub(super) fn store(&mut self) {
        self.note(Run { tier: Tier::Arena, unit: 0, units: self.mem.layout().data_off / UNIT });
        if let Some(maps) = Some(self.mem.layout().maps()).filter(|maps| maps.start >= self.mem.layout().data_off) {
            self.note(Run { tier: Tier::Arena, unit: maps.start / UNIT, units: (maps.end - maps.start) / UNIT });
        }
        if self.mem.layout().format >= Format::V9 {
            self.attempt(Walk::root_extension);
        }
        self.attempt(Walk::containers);
        self.container = None;
        let unused = self.fragments.translate(Run { tier: Tier::Blob, unit: 0, units: u64::MAX }).len();
        if self.unowned_marks + unused > 0 {
            self.find(Fault::Leak, format!("{} marks and {unused} fragments belong to nothing", self.unowned_marks));
        }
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
        let key = |at: usize| Some(self.keys.get(at)?.unverified_key(self.mem).unwrap_or(b"?").to_vec());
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

    fn see_epoch(&mut self, Hlc(epoch): Hlc) {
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
    fn note(&mut self, run: Run) -> bool {
        let (usage, unit) = (if run.tier == Tier::Arena { &mut self.arena } else { &mut self.blob }, run.tier.unit());
        let what =
            || format!("{} bytes at offset {} of the {}", run.bytes(), run.unit.saturating_mul(unit), name(run.tier));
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

    fn arena(&mut self, at: Addr, len: u64) -> bool {
        if !at.get().is_multiple_of(UNIT) {
            self.find(Fault::OutOfRange, format!("{len} bytes at offset {at} of the arena: nothing begins there"));
            return false;
        }
        self.note(at.run(len))
    }

    /// Reports what a part of the walk could not read.
    fn attempt(&mut self, part: impl FnOnce(&mut Walk<'a>) -> Result<()>) {
        if let Err(error) = part(self) {
            self.unreadable(&error);
        }
    }

    fn tree<E: Entry<L>, const L: usize>(&mut self, tree: Tree<E, L>, each: Each<'_, 'a, E>) {
        self.ordered_tree(tree, KeyOrder::Integer, each);
    }

    fn ordered_tree<E: Entry<L>, const L: usize>(&mut self, tree: Tree<E, L>, order: KeyOrder, each: Each<'_, 'a, E>) {
        self.attempt(|walk| match tree {
            Tree::Empty => Ok(()),
            Tree::Sole(entry) => each(walk, entry),
            Tree::Node(root) => walk.node(&mut Below { order, last: None, each }, root, None),
        });
    }

    /// Walks a node and what is below it; `above` is the level of its parent.
    fn node<E: Entry<L>, const L: usize>(
        &mut self,
        below: &mut Below<'_, 'a, E>,
        at: Addr,
        above: Option<usize>,
    ) -> Result<()> {
        let node = inspect::<L>(self.mem, at)?;
        if self.stopped || !self.arena(at, node.bytes) {
            return Ok(());
        }
        self.count(|counts| &mut counts.nodes);
        if above.is_some_and(|above| node.level + 1 != above) {
            self.find(Fault::Order, format!("the tree node at offset {at} is on a wrong level"));
            return Ok(());
        }
        if !node.slots_sound {
            self.find(Fault::Order, format!("two entries of the tree node at offset {at} share a place"));
        }
        for words in node.entries {
            let key = [words[0], words[1], words[2]];
            if below.last.replace(key).is_some_and(|last| !self.follows(below.order, last, key)) {
                self.find(Fault::Order, format!("keys in the tree node at offset {at}"));
            }
            self.attempt(|walk| (below.each)(walk, E::decode(words)?));
        }
        for child in node.children {
            if child.contradicts_parent {
                self.find(Fault::Order, format!("the tree node at offset {at} is wrong about that at {}", child.at));
            }
            self.attempt(|walk| walk.node(below, child.at, Some(node.level)));
        }
        Ok(())
    }

    fn follows(&self, order: KeyOrder, last: Words, next: Words) -> bool {
        let bytes = |words: Words| KeyRef::decode(words[2]).and_then(|key| key.key(self.mem)).unwrap_or_default();
        if order == KeyOrder::Lexical && last[..2] == next[..2] { bytes(last) < bytes(next) } else { last < next }
    }

    fn root_extension(&mut self) -> Result<()> {
        let root = RootExtension::read(self.mem)?;
        self.tree(root.marks, &mut |walk, _| {
            walk.unowned_marks += 1;
            Ok(())
        });
        self.tree(root.fragments, &mut |walk, fragment| {
            if !walk.fragments.restore(fragment) {
                walk.find(Fault::DoubleUse, format!("the fragment at virtual unit {}", fragment.virtual_unit));
            }
            Ok(())
        });
        Ok(())
    }

    fn containers(&mut self) -> Result<()> {
        let Root { containers, destroyed: mut next } = Root::read(self.mem)?;
        self.tree(containers, &mut |walk, entry| {
            walk.count(|counts| &mut counts.containers);
            walk.container = Some(entry.uuid);
            walk.container_at(entry.record).map(drop)
        });
        while let Some(at) = next.filter(|_| !self.stopped) {
            self.count(|counts| &mut counts.destroyed);
            self.container = Container::read(self.mem, at).ok().map(|container| container.uuid);
            next = self.container_at(at)?;
        }
        Ok(())
    }

    /// Returns the next destroyed container.
    fn container_at(&mut self, at: Addr) -> Result<Option<Addr>> {
        let container = Container::read(self.mem, at)?;
        if !self.arena(at, CONTAINER_BYTES) {
            return Ok(None);
        }
        if self.container != Some(container.uuid) {
            self.find(Fault::Checksum, format!("the record at offset {at} is of another container"));
        }
        self.attempt(|walk| walk.tables(at));
        self.claim_marks(at);
        self.tree(container.objects, &mut |walk, entry| {
            walk.object = Some(entry.oid);
            walk.attempt(|walk| walk.object_at(entry));
            walk.object = None;
            Ok(())
        });
        Ok(container.next_destroyed)
    }

    /// Damage to their tree is reported already.
    fn claim_marks(&mut self, owner: Addr) {
        for kind in MarkKind::ALL {
            let own = Marks { owner, kind }.list(self.mem, Hlc::MIN..=Hlc::MAX, self.unowned_marks);
            self.unowned_marks -= own.map_or(0, |own| own.len());
        }
    }

    fn tables(&mut self, container: Addr) -> Result<()> {
        let tables = Tables::read(self.mem, container)?;
        self.tree(tables.resends, &mut |_, _| Ok(()));
        self.tree(tables.rebuilt, &mut |_, _| Ok(()));
        self.tree(tables.transactions, &mut |walk, entry| {
            if walk.arena(entry.record, DtxRecord::stored_bytes(walk.mem, entry)?) {
                match DtxRecord::all_in(walk.mem, entry) {
                    Ok(all) => all.iter().for_each(|found| {
                        walk.count(|counts| &mut counts.transactions);
                        walk.see_epoch(found.epoch);
                    }),
                    Err(_) => {
                        walk.find(Fault::Checksum, format!("transaction {} at offset {}", entry.uuid, entry.record))
                    }
                }
            }
            Ok(())
        });
        Ok(())
    }

    fn object_at(&mut self, entry: ObjectEntry) -> Result<()> {
        let object = Object::read(self.mem, entry)?;
        if !self.arena(object.at, RECORD_BYTES) {
            return Ok(());
        }
        self.count(|counts| &mut counts.objects);
        self.punches(object.punches);
        if object.has_marks {
            self.claim_marks(object.at);
        }
        if object.has_marks || object.stores_times {
            self.require_format_9();
        }
        self.keys(&object.dkeys, &mut |walk, dkey| {
            let dkey = object.dkey(walk.mem, dkey)?;
            if !walk.arena(dkey.at, dkey.stored_bytes()) {
                return Ok(());
            }
            walk.count(|counts| &mut counts.dkeys);
            walk.punches(dkey.punches);
            walk.keys(&dkey.akeys, &mut |walk, akey| walk.akey(&dkey, akey))
        })
    }

    fn require_format_9(&mut self) {
        if self.mem.layout().format < Format::V9 {
            self.find(Fault::Contradiction, "a record of format 9 in a store of format 8");
        }
    }

    /// Verifies each key of a tree, and shows it.
    fn keys(&mut self, tree: &KeyTree, each: Each<'_, 'a, KeyRef>) -> Result<()> {
        let mut visit = |walk: &mut Walk<'a>, record: KeyRef, words: Option<Words>| {
            walk.keys.push(record);
            match record.key(walk.mem).and_then(|key| probe(tree.order, key)) {
                Ok(probe) if words.is_none_or(|words| probe.words[..2] == words[..2]) => {}
                Ok(_) => {
                    walk.find(Fault::Checksum, format!("the key at offset {} is filed under another", record.addr()))
                }
                Err(error) => walk.find(Fault::Checksum, error.message()),
            }
            walk.attempt(|walk| each(walk, record));
            walk.keys.pop();
            Ok(())
        };
        if let Some(sole) = tree.sole() {
            self.require_format_9();
            return visit(self, sole, None);
        }
        self.ordered_tree(tree.entries(self.mem)?, tree.order, &mut |walk, entry| {
            visit(walk, entry.record, Some(entry.words))
        });
        Ok(())
    }

    fn punches(&mut self, punches: History) {
        self.tree(punches, &mut |walk, punch| {
            walk.see_epoch(punch.version.epoch);
            Ok(())
        });
    }

    fn akey(&mut self, dkey: &Dkey, record: KeyRef) -> Result<()> {
        let akey = dkey.akey(self.mem, record)?;
        if !dkey.is_packed() && !self.arena(record.addr(), RECORD_BYTES + record.unverified_key(self.mem)?.len() as u64)
        {
            return Ok(());
        }
        self.count(|counts| &mut counts.akeys);
        self.punches(akey.punches);
        match akey.values {
            Values::None => {}
            Values::Array(array) => self.tree(array.tree, &mut |walk, entry| {
                let extent = array.extent(entry);
                walk.count(|counts| &mut counts.extents);
                walk.see_epoch(extent.version.epoch);
                walk.data(extent.data, extent.bytes());
                walk.sums(extent.sums)
            }),
            Values::Single(history) => self.tree(history, &mut |walk, revision| {
                walk.count(|counts| &mut counts.singles);
                walk.see_epoch(revision.version.epoch);
                let Some(value) = revision.value.map(|at| Value::read(walk.mem, at)).transpose()? else {
                    return Ok(());
                };
                walk.arena(value.at, value.arena_bytes());
                value.blob.into_iter().for_each(|blob| walk.data(Data::Blob(blob), value.len));
                walk.sums(value.sums)
            }),
        }
        Ok(())
    }

    fn sums(&mut self, sums: SumsRef) -> Result<()> {
        if let Some((at, bytes)) = sums.allocation(self.mem)? {
            self.arena(at, bytes);
        }
        Ok(())
    }

    fn data(&mut self, data: Data, len: u64) {
        match data {
            Data::Punched | Data::Elsewhere => {}
            Data::Arena(at) => _ = self.arena(at, len),
            Data::Blob(at) if !is_scattered(at.run(len)) => _ = self.note(at.run(len)),
            Data::Blob(at) => {
                let fragments = self.fragments.release(at.run(len));
                if fragments.iter().map(|fragment| fragment.stored.units).sum::<u64>() != at.run(len).units {
                    self.find(Fault::OutOfRange, format!("{len} scattered bytes at {} lack fragments", at.0));
                }
                fragments.into_iter().for_each(|fragment| _ = self.note(fragment.stored));
            }
        }
    }
}

fn name(tier: Tier) -> &'static str {
    match tier {
        Tier::Arena => "arena",
        Tier::Blob => "data tier",
    }
}
