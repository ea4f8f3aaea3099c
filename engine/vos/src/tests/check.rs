//! The consistency check finds each kind of damage and says where it is.

use super::{array, config, object, put, single};
use crate::index::container::ContState;
use crate::index::root::Root;
use crate::maintenance::check::check;
use crate::maintenance::walk::AtAkey;
use crate::media::bitmap::{LINE_BYTES, LINE_UNITS, flip};
use crate::media::bytes::{Mem, set_word, word};
use crate::media::checksum;

use crate::media::run::Tier;
use crate::media::tx::State;
use crate::{Durability, Fault, VosPool};
use daos_common::UnitOid;
use std::path::Path;
use uuid::Uuid;

const CONT: Uuid = Uuid::from_u128(3);

/// A store with trees of several levels, values and extents on both tiers, and transactions.
fn make(path: &Path) {
    let config = crate::PoolConfig { blob_bytes: 4 << 20, blob_threshold_bytes: 1000, ..config(path, 1 << 20) };
    let pool = VosPool::create_any_size(&config).unwrap();
    let cont = pool.container(CONT, true).unwrap();
    for number in 0..300u64 {
        let size = if number.is_multiple_of(50) { 5000 } else { 20 };
        let data = vec![number as u8; size as usize];
        put(&cont, object(1), 100 + number, &number.to_le_bytes(), &[single(b"a", size)], &data).unwrap();
        put(&cont, object(2), 100 + number, b"d", &[array(b"x", 1, number * 30, 20)], &data[..20]).unwrap();
    }
    put(&cont, object(2), 500, b"d", &[array(b"x", 1, 1 << 20, 9000)], &[1; 9000]).unwrap();
    cont.punch(object(3), 410, &[b"gone"], &[], 0).unwrap();
    cont.dtx().prepare(Uuid::from_u128(1), 600, b"what is promised", &[]).unwrap();
    assert!(pool.check().is_sound());
}

/// Offsets of the records on the way to a key.
struct Way {
    cont: u64,
    object: u64,
    dkey: u64,
    akey: u64,
}

fn way(state: &State, oid: UnitOid, dkey: &[u8], akey: &[u8]) -> Way {
    let mem = &state.arena;
    let cont = ContState::new(Root::read(mem).unwrap().containers.first(mem).unwrap().unwrap(), state);
    let at =
        AtAkey::find(mem, &cont, &crate::AkeyPath { oid, dkey: dkey.to_vec(), akey: akey.to_vec() }).unwrap().unwrap();
    Way {
        cont: cont.record.get(),
        object: at.parent.object.at.get(),
        dkey: at.parent.dkey.at.get(),
        akey: at.entry.record.addr().get(),
    }
}

/// The words of records that have the punches, the tree below, and the next destroyed container.
const PUNCHES: usize = 1;
const ROOT: usize = 2;
const NEXT: usize = 3;

fn root_of(state: &State, record: u64) -> u64 {
    word(state.arena.view(record, 32).unwrap(), ROOT * 8) % checksum::LIMIT
}

/// Changes bytes of the arena behind its back.
fn poke(state: &mut State, off: u64, change: impl FnOnce(&mut [u8])) {
    let mut bytes = state.arena.view(off, 64).unwrap().to_vec();
    change(&mut bytes);
    state.arena.store(off, &bytes).unwrap();
}

/// Sets a word of a record as the store would.
fn set(state: &mut State, off: u64, index: usize, value: u64) {
    reseal::<4>(state, off, ROOT, |words| words[index] = value);
}

/// Changes words of a piece that is checksummed, and checksums it again.
fn reseal<const N: usize>(state: &mut State, off: u64, host: usize, change: impl FnOnce(&mut [u64; N])) {
    poke(state, off, |bytes| {
        let mut words: [u64; N] = std::array::from_fn(|index| word(bytes, index * 8));
        assert!(checksum::open(&mut words, host));
        change(&mut words);
        checksum::close(&mut words, host);
        words.iter().enumerate().for_each(|(index, value)| set_word(bytes, index * 8, *value));
    });
}

/// Aim: each kind of damage is found, in its place, and a check in many parts finds what a whole one does.
#[test]
fn each_kind_of_damage_is_found() {
    let dir = tempfile::tempdir().unwrap();
    let path = dir.path().join("vos-0");
    make(&path);
    let good = std::fs::read(&path).unwrap();
    type Damage = fn(&mut State, &Way);
    let cases: [(&str, Fault, Damage); 14] = [
        ("a bit set in the arena's map", Fault::Leak, |state, _| {
            let last = (state.arena.layout().map_units - 1) / LINE_UNITS;
            poke(state, state.arena.layout().map_off + last * LINE_BYTES, |line| flip(line, 5, 1, true).unwrap());
        }),
        ("a bit cleared in it", Fault::MarkedFree, |state, way| {
            let (line, unit) = (way.dkey / 16 / LINE_UNITS, way.dkey / 16 % LINE_UNITS);
            poke(state, state.arena.layout().map_off + line * LINE_BYTES, |line| flip(line, unit, 1, false).unwrap());
        }),
        ("the data tier's map cleared", Fault::MarkedFree, |state, _| {
            poke(state, state.arena.layout().blob_map_off, |line| line.fill(0));
        }),
        ("punches that are the keys", Fault::DoubleUse, |state, way| {
            let keys = root_of(state, way.object);
            set(state, way.object, PUNCHES, keys);
        }),
        ("a list of destroyed containers without end", Fault::DoubleUse, |state, way| {
            let (root, cont) = (state.arena.layout().root_off(), way.cont);
            set(state, root, 1, cont);
            set(state, cont, NEXT, cont);
        }),
        ("a tree far outside", Fault::Unreadable, |state, way| {
            set(state, way.akey, ROOT, 1 << 40);
        }),
        ("an extent where none can begin", Fault::OutOfRange, |state, _| {
            let array = way(state, object(2), b"d", b"x").akey;
            let tree = root_of(state, array);
            let leaf = word(state.arena.view(tree + 40, 56).unwrap(), 24) % checksum::LIMIT;
            reseal::<5>(state, leaf + 40, 3, |entry| entry[3] += 8);
        }),
        ("two entries exchanged", Fault::Order, |state, way| {
            let tree = root_of(state, way.cont);
            reseal::<2>(state, tree, 0, |front| front[1] = front[1].swap_bytes() >> 40);
        }),
        ("a node that isn't one", Fault::Unreadable, |state, way| {
            let tree = root_of(state, way.object);
            poke(state, tree, |bytes| bytes[0] = 0);
        }),
        ("a bit of a record", Fault::Unreadable, |state, way| poke(state, way.akey, |bytes| bytes[20] ^= 1)),
        ("a bit of the map", Fault::Checksum, |state, _| {
            poke(state, state.arena.layout().map_off, |bytes| bytes[9] ^= 1);
        }),
        ("a bit of a key", Fault::Checksum, |state, way| poke(state, way.dkey + 32, |bytes| bytes[3] ^= 4)),
        ("a bit of a transaction", Fault::Checksum, |state, way| {
            let tree = root_of(state, way.cont + 32);
            let entry = word(state.arena.view(tree, 40).unwrap(), 16 + 16) % checksum::LIMIT;
            poke(state, entry + 32, |bytes| bytes[3] ^= 4);
        }),
        ("an epoch forgotten", Fault::Contradiction, |state, _| {
            poke(state, state.arena.layout().log_off, |bytes| set_word(bytes, 40, 300));
        }),
    ];
    for (what, fault, damage) in cases {
        std::fs::write(&path, &good).unwrap();
        let pool = VosPool::open(&path, Durability::Process).unwrap();
        {
            let mut state = pool.inner().state.borrow_mut();
            let way = way(&state, object(1), &7u64.to_le_bytes(), b"a");
            damage(&mut state, &way);
        }
        let report = pool.check();
        let all: Vec<String> = report.findings.iter().map(ToString::to_string).collect();
        println!("{what}: {} findings, first: {}", all.len(), all[0]);
        assert!(report.findings.iter().any(|finding| finding.fault == fault), "{what}: {}", all.join("\n"));
        let parts = check(&pool.inner().state.borrow(), 512);
        let faults = |report: &crate::CheckReport| report.findings.iter().any(|finding| finding.fault == fault);
        assert!(faults(&parts), "{what} in parts");
    }
}

/// Aim: the place of a finding names container, object and key, and the counts are what was written.
#[test]
fn places_and_counts() {
    let dir = tempfile::tempdir().unwrap();
    let path = dir.path().join("vos-0");
    make(&path);
    let pool = VosPool::open(&path, Durability::Process).unwrap();
    let report = pool.check();
    let counts = report.counts;
    assert_eq!((counts.containers, counts.destroyed, counts.objects), (1, 0, 3));
    assert_eq!((counts.dkeys, counts.akeys, counts.singles, counts.transactions), (302, 301, 300, 1));
    assert_eq!((counts.extents, counts.blob_bytes, report.newest_epoch), (301, (6 * 2 + 3) * 4096, 600));
    let free = pool.inner().state.borrow().space.free_bytes(Tier::Arena);
    assert_eq!(counts.arena_bytes, (1 << 20) - free);
    let parts = check(&pool.inner().state.borrow(), 64);
    assert!(parts.is_sound());
    assert_eq!(parts.counts, counts);
    let mut state = pool.inner().state.borrow_mut();
    let way = way(&state, object(1), &7u64.to_le_bytes(), b"a");
    set(&mut state, way.akey, ROOT, 1 << 40);
    drop(state);
    let finding = pool.check().findings.remove(0);
    assert_eq!(finding.place.container, Some(CONT));
    assert_eq!(finding.place.object, Some(object(1)));
    assert_eq!(finding.place.dkey.as_deref(), Some(&7u64.to_le_bytes()[..]));
    assert_eq!(finding.place.akey.as_deref(), Some(&b"a"[..]));
    assert!(finding.to_string().contains("akey \"a\""), "{finding}");
}
