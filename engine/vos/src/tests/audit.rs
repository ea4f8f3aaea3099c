//! What tests ask of a whole store: that the consistency check finds nothing, and a digest of what it holds.

use crate::VosPool;
use crate::dtx::table::promised;
use crate::index::btree::Tree;
use crate::index::btree::inspect::Entry;
use crate::index::checksums::Row;
use crate::index::container::{cont_tail, containers_root, first_destroyed};
use crate::index::keys::{VALUE_HEADER, Value};
use crate::media::arena::Arena;
use crate::media::arena::format::UNIT;
use crate::media::bytes::Mem;
use crate::media::record::{Record, key_bytes};
use crate::media::run::Tier;
use daos_common::IodKind;
use xxhash_rust::xxh3::Xxh3;

/// The entries of a tree whose nodes are sound, in order; adds up the bytes of the nodes.
pub(super) fn entries<const L: usize, const I: usize>(mem: &Arena, root: u64, bytes: &mut u64) -> Vec<Entry> {
    if root == 0 {
        return Vec::new();
    }
    let node = Tree::<L, I>::inspect(mem, root).unwrap();
    *bytes += node.bytes;
    assert!(node.slots_sound);
    if node.level == 0 {
        return node.entries;
    }
    let below = |entry: &Entry| {
        assert_eq!(Tree::<L, I>::inspect(mem, entry[3]).unwrap().level + 1, node.level);
        assert_eq!(Tree::<L, I>::entry_for(mem, entry[3]).unwrap(), *entry, "an inner entry differs from its child");
        entries::<L, I>(mem, entry[3], bytes)
    };
    node.entries.iter().flat_map(below).collect()
}

/// A digest of contents, of all versions, that doesn't depend on where they are.
struct Content<'a> {
    mem: &'a Arena,
    digest: Xxh3,
}

impl Content<'_> {
    fn note(&mut self, words: &[u64]) {
        words.iter().for_each(|word| self.digest.update(&word.to_le_bytes()));
    }

    fn bytes(&mut self, off: u64, len: u64) {
        self.digest.update(self.mem.view(off, len).unwrap());
    }

    fn keys(&self, root: u64) -> Vec<Entry> {
        entries::<4, 4>(self.mem, root, &mut 0)
    }

    fn record(&mut self, off: u64, depth: usize) {
        let record = Record::read(self.mem, off).unwrap();
        self.note(&[depth as u64, record.head]);
        if depth >= 2 {
            self.digest.update(key_bytes(self.mem, off).unwrap());
        }
        if depth == 0 {
            self.transactions(off);
        } else {
            self.note(&[record.extra]);
            self.keys(record.punches).iter().for_each(|punch| self.note(&punch[..2]));
        }
        if depth == 3 {
            return self.values(&record);
        }
        for entry in self.keys(record.root) {
            self.note(&[entry[0], entry[1]]);
            self.record(entry[3], depth + 1);
        }
    }

    fn transactions(&mut self, cont: u64) {
        let tail = cont_tail(self.mem, cont).unwrap();
        self.note(&[tail.head]);
        let mut staged = Vec::new();
        promised(self.mem, cont, |_, promise| staged.extend(promise.data)).unwrap();
        for run in staged.iter().filter(|run| run.tier == Tier::Arena) {
            // A value's header is written by the commit.
            self.bytes(run.unit * UNIT + VALUE_HEADER, run.units * UNIT - VALUE_HEADER);
        }
        [tail.punches, tail.extra].iter().for_each(|root| self.keys(*root).iter().for_each(|entry| self.note(entry)));
        for entry in self.keys(tail.root) {
            let record = Record::read(self.mem, entry[3]).unwrap();
            self.note(&[entry[0], entry[1], record.head, record.punches, record.root, record.extra]);
        }
    }

    fn values(&mut self, akey: &Record) {
        if akey.kind() == Some(IodKind::Array) {
            for entry in entries::<6, 7>(self.mem, akey.root, &mut 0) {
                self.note(&[entry[0], entry[4], entry[1], entry[2], u64::from(entry[3] != 0)]);
                if entry[3] != 0 && entry[3] & 1 == 0 {
                    self.bytes(entry[3], (entry[4] - entry[0]) * akey.extra);
                }
                self.sums(entry[5]);
            }
            return;
        }
        for entry in self.keys(akey.root) {
            self.note(&[entry[0], entry[1]]);
            if entry[3] != 0 {
                let value = Value::read(self.mem, entry[3]).unwrap();
                self.note(&[value.len]);
                self.sums(value.sums);
                if value.blob.is_none() {
                    self.bytes(value.off + VALUE_HEADER, value.len);
                }
            }
        }
    }

    fn sums(&mut self, stored: u64) {
        if let Some(row) = Row::read(self.mem, stored).unwrap() {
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
    let (containers, mut destroyed) = (containers_root(mem).unwrap(), first_destroyed(mem).unwrap());
    let mut content = Content { mem, digest: Xxh3::new() };
    for entry in content.keys(containers) {
        content.record(entry[3], 0);
    }
    while destroyed != 0 {
        content.record(destroyed, 0);
        destroyed = Record::read(mem, destroyed).unwrap().extra;
    }
    content.digest.digest()
}
