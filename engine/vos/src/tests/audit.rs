//! What tests ask of a whole store: that the consistency check finds nothing, and a digest of what it holds.

use crate::VosPool;
use crate::dtx::entries::records;
use crate::index::akey::{Akey, Values};
use crate::index::btree::inspect::inspect;
use crate::index::btree::{Entry, Tree};
use crate::index::checksums::{Row, SumsRef};
use crate::index::container::{Container, Tables};
use crate::index::data::{Data, VALUE_HEADER, Value};
use crate::index::object::Object;
use crate::index::root::{Root, RootExtension};
use crate::media::address::Addr;
use crate::media::arena::Arena;
use crate::media::bytes::Mem;
use crate::media::run::Tier;
use std::fmt::Debug;
use xxhash_rust::xxh3::Xxh3;

/// The entries of a tree whose nodes are sound, in order; adds up the bytes of the nodes.
pub(super) fn entries<E: Entry<L>, const L: usize>(mem: &Arena, tree: Tree<E, L>, bytes: &mut u64) -> Vec<E> {
    let Tree::Node(root) = tree else { return Vec::from_iter(tree.only(mem).unwrap()) };
    let node = inspect::<L>(mem, root).unwrap();
    *bytes += node.bytes;
    assert!(node.slots_sound);
    let mut all = Vec::from_iter(node.entries.into_iter().map(|words| E::decode(words).unwrap()));
    for child in node.children {
        assert!(!child.contradicts_parent && inspect::<L>(mem, child.at).unwrap().level + 1 == node.level);
        all.extend(entries::<E, L>(mem, Tree::Node(child.at), bytes));
    }
    all
}

/// A digest of all versions.
struct Content<'a> {
    mem: &'a Arena,
    digest: Xxh3,
}

impl Content<'_> {
    fn note(&mut self, what: impl Debug) {
        self.digest.update(format!("{what:?}").as_bytes());
    }

    fn all<E: Entry<L>, const L: usize>(&self, tree: Tree<E, L>) -> Vec<E> {
        entries(self.mem, tree, &mut 0)
    }

    /// Returns the next destroyed container.
    fn container(&mut self, at: Addr) -> Option<Addr> {
        let (mem, container, tables) =
            (self.mem, Container::read(self.mem, at).unwrap(), Tables::read(self.mem, at).unwrap());
        self.note((container.uuid, tables.aggregated_to, self.all(tables.rebuilt), self.all(tables.resends)));
        for found in records(mem, at).unwrap() {
            self.note((found.entry.uuid, found.state, found.epoch, found.body(mem)));
            for run in found.promise(mem).unwrap().data.iter().filter(|run| run.tier == Tier::Arena) {
                // A value's header is written by the commit.
                self.digest.update(mem.view(run.offset() + VALUE_HEADER, run.bytes() - VALUE_HEADER).unwrap());
            }
        }
        for object in self.all(container.objects).into_iter().map(|entry| Object::read(mem, entry).unwrap()) {
            self.note((object.oid, object.written, object.keys_changed, object.stores_times, self.all(object.punches)));
            for entry in self.all(object.dkeys.entries(mem).unwrap()) {
                let dkey = object.dkey(mem, entry.record).unwrap();
                self.note((dkey.key(mem), self.all(dkey.punches)));
                for entry in self.all(dkey.akeys.entries(mem).unwrap()) {
                    self.digest.update(entry.record.key(mem).unwrap());
                    self.akey(dkey.akey(mem, entry.record).unwrap());
                }
            }
        }
        container.next_destroyed
    }

    fn akey(&mut self, akey: Akey) {
        self.note(self.all(akey.punches));
        match akey.values {
            Values::None => {}
            Values::Array(array) => {
                for extent in self.all(array.tree).into_iter().map(|entry| array.extent(entry)) {
                    self.note((extent.key(), extent.hi, extent.data == Data::Punched));
                    self.data(extent.data, extent.bytes(), extent.sums);
                }
            }
            Values::Single(history) => {
                for revision in self.all(history) {
                    self.note(revision.version);
                    if let Some(value) = revision.value.map(|at| Value::read(self.mem, at).unwrap()) {
                        self.data(value.data(), value.len, value.sums);
                    }
                }
            }
        }
    }

    fn data(&mut self, data: Data, len: u64, sums: SumsRef) {
        self.note(len);
        if let Data::Arena(at) = data {
            self.digest.update(self.mem.at(at, len).unwrap());
        }
        if let Some(row) = Row::read(self.mem, sums).unwrap() {
            self.digest.update(row.of_record(0, 0).unwrap());
        }
    }
}

/// That a store is sound; a digest of what it holds.
pub(super) fn audit(pool: &VosPool) -> u64 {
    let report = pool.check();
    let findings: Vec<String> = report.findings.iter().map(ToString::to_string).collect();
    assert!(report.is_sound(), "{}", findings.join("\n"));
    let state = pool.inner().state.borrow();
    let mem = &state.arena;
    let (Root { containers, mut destroyed }, mut content) =
        (Root::read(mem).unwrap(), Content { mem, digest: Xxh3::new() });
    for entry in content.all(containers) {
        content.container(entry.record);
    }
    while let Some(at) = destroyed {
        destroyed = content.container(at);
    }
    if let Ok(root) = RootExtension::read(mem) {
        content.note((root.is_migrated, content.all(root.marks), content.all(root.fragments)));
    }
    content.digest.digest()
}
