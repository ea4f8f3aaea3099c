//! The trees alone, large enough to have levels, against maps of the standard library.

use super::audit::entries;
use super::config;
use crate::VosPool;
use crate::index::btree::{Entry, Probe, Tree};
use crate::index::checksums::SumsRef;
use crate::index::data::Data;
use crate::index::evtree::{Array, Extent};
use crate::index::visibility::Piece;
use crate::media::arena::Arena;
use crate::media::run::Room;
use crate::media::tx::Tx;
use crate::media::version::{Hlc, Seq, Version, View};
use rand::rngs::StdRng;
use rand::{RngExt, SeedableRng};
use std::collections::BTreeMap;

impl Entry for [u64; 4] {
    fn encode(&self) -> [u64; 4] {
        *self
    }

    fn decode(words: [u64; 4]) -> daos_common::Result<Self> {
        Ok(words)
    }
}

/// A key whose last words are seldom needed.
fn random_key(rng: &mut StdRng) -> [u64; 3] {
    let mut seldom = |most: u64| if rng.random_bool(0.001) { rng.random_range(0..=most) } else { 0 };
    let (second, third) = (seldom(2), seldom(1));
    [rng.random_range(0..6000), second, third]
}

/// Aim: insertions, removals, seeks and steps agree with a `BTreeMap`, and all invariants and the space hold.
#[test]
fn key_tree_is_a_sorted_map() {
    let seed = daos_seeds::seed();
    println!("SEED={seed}");
    let mut rng = StdRng::seed_from_u64(seed);
    let dir = tempfile::tempdir().unwrap();
    let pool = VosPool::create(&config(&dir.path().join("vos-0"), 16 << 20)).unwrap();
    let free = pool.space().arena_free;
    let mut state = pool.inner().state.borrow_mut();
    let mut model: BTreeMap<[u64; 3], u64> = BTreeMap::new();
    let mut root: Tree<[u64; 4]> = Tree::Empty;
    for round in 0..120 {
        let growing = round % 40 < 25;
        let before = root;
        let saved = model.clone();
        let mut tx = Tx::begin(&mut state, Room::Ordinary).unwrap();
        for _ in 0..300 {
            let words = random_key(&mut rng);
            let probe = Probe::exact(words);
            if rng.random_bool(if growing { 0.8 } else { 0.1 }) {
                if model.contains_key(&words) {
                    continue;
                }
                let value = rng.random_range(0..1 << 48);
                root.insert(&mut tx, [words[0], words[1], words[2], value]).unwrap();
                model.insert(words, value);
            } else if let Some(entry) = root.ceiling(&tx, &probe).unwrap() {
                let found = [entry[0], entry[1], entry[2]];
                assert_eq!(model.range(words..).next(), Some((&found, &entry[3])));
                root.remove(&mut tx, &entry).unwrap();
                model.remove(&found);
            } else {
                assert!(model.range(words..).next().is_none());
            }
        }
        if rng.random_bool(0.1) {
            drop(tx);
            root = before;
            model = saved;
        } else {
            tx.commit().unwrap();
        }
        let mem = &state.arena;
        let found = entries(mem, root, &mut 0);
        let entries: Vec<_> = found.iter().map(|entry| ([entry[0], entry[1], entry[2]], entry[3])).collect();
        assert_eq!(entries, model.iter().map(|(key, value)| (*key, *value)).collect::<Vec<_>>());
        let words = random_key(&mut rng);
        let floor = root.floor(mem, &Probe::exact(words)).unwrap().map(|entry| entry[0]);
        assert_eq!(floor, model.range(..=words).next_back().map(|(key, _)| key[0]));
        for skipped in [0, found.len() / 3, found.len().saturating_sub(1), found.len()] {
            let entry = root.iter(mem).unwrap().nth_unverified(skipped).map(Result::unwrap);
            assert_eq!(entry.as_ref(), found.get(skipped));
        }
        assert!(root.iter(mem).unwrap().map(Result::unwrap).eq(found));
        let backwards = Vec::from_iter(root.iter_down_from(mem, &Probe::LAST).unwrap().map(|entry| entry.unwrap()[0]));
        assert!(backwards.iter().rev().eq(model.keys().map(|key| &key[0])));
    }
    while !root.is_empty() {
        let mut tx = Tx::begin(&mut state, Room::Kept).unwrap();
        for entry in root.pop_leaf(&mut tx).unwrap() {
            assert_eq!(model.pop_first(), Some(([entry[0], entry[1], entry[2]], entry[3])));
        }
        tx.commit().unwrap();
    }
    assert_eq!(state.space.report().arena_free, free);
}

/// Aim: rising keys fill their nodes.
#[test]
fn rising_keys_leave_full_nodes() {
    let dir = tempfile::tempdir().unwrap();
    let pool = VosPool::create(&config(&dir.path().join("vos-0"), 16 << 20)).unwrap();
    let mut state = pool.inner().state.borrow_mut();
    let (mut root, mut bytes) = (Tree::Empty, 0);
    for key in 0..3200 {
        let mut tx = Tx::begin(&mut state, Room::Ordinary).unwrap();
        root.insert(&mut tx, [key, 0, 0, 1]).unwrap();
        tx.commit().unwrap();
    }
    entries(&state.arena, root, &mut bytes);
    assert!(bytes < 3200 * 19, "{bytes} bytes");
}

const RECORDS: u64 = 1500;

/// Aim: visible pieces, upwards, downwards and with a limit, agree with painting record by record.
#[test]
fn extents_agree_with_painting() {
    let seed = daos_seeds::seed();
    println!("SEED={seed}");
    let mut rng = StdRng::seed_from_u64(seed);
    let dir = tempfile::tempdir().unwrap();
    let pool = VosPool::create(&config(&dir.path().join("vos-0"), 16 << 20)).unwrap();
    let mut state = pool.inner().state.borrow_mut();
    let mut root = Array::EMPTY;
    let mut extents: Vec<(u64, u64, Version, bool)> = Vec::new();
    for _ in 0..60 {
        let mut tx = Tx::begin(&mut state, Room::Ordinary).unwrap();
        for number in 0..40 {
            let lo = rng.random_range(0..RECORDS - 1);
            let nr = if rng.random_bool(0.1) { 600 } else { rng.random_range(1..20) };
            let (lo, hi) = if rng.random_bool(0.3) { (lo / 64 * 64, lo / 64 * 64 + 64) } else { (lo, lo + nr) };
            let hi = hi.min(RECORDS);
            let version = tx.version(Hlc(rng.random_range(1..200))).plus(number);
            let punched = rng.random_bool(0.15);
            extents.retain(|old| (old.0, old.1, old.2.epoch) != (lo, hi, version.epoch));
            extents.push((lo, hi, version, punched));
            // The version stands for the data: nothing is stored there.
            let data = if punched { Data::Punched } else { Data::Elsewhere };
            root.put(&mut tx, Extent { lo, hi, version, data, sums: SumsRef::NONE, record_bytes: 1 }).unwrap();
        }
        tx.commit().unwrap();
        for _ in 0..30 {
            check_query(&mut rng, &state.arena, root, &extents);
        }
    }
}

fn check_query(rng: &mut StdRng, mem: &Arena, root: Array, extents: &[(u64, u64, Version, bool)]) {
    let lo = rng.random_range(0..RECORDS);
    let hi = rng.random_range(lo..=RECORDS);
    let (epoch, floor) =
        (Hlc(rng.random_range(0..220)), Version { epoch: Hlc(rng.random_range(0..120)), seq: Seq(30 << 16) });
    let view = View { epoch, floor };
    let mut best: Vec<Option<(Version, bool)>> = vec![None; RECORDS as usize];
    for &(a, b, version, punched) in extents.iter().filter(|extent| extent.2.epoch <= epoch && extent.2 > floor) {
        for slot in &mut best[a as usize..b as usize] {
            if slot.is_none_or(|old| old.0 < version) {
                *slot = Some((version, punched));
            }
        }
    }
    let expected = |from: u64, to: u64| -> Vec<(u64, Version)> {
        (from..to).filter_map(|index| Some((index, best[index as usize].filter(|found| !found.1)?.0))).collect()
    };
    let flat = |pieces: &[Piece]| -> Vec<(u64, Version)> {
        pieces.iter().flat_map(|piece| (piece.lo..piece.hi).map(|index| (index, piece.extent.version))).collect()
    };
    assert_eq!(flat(&root.visible(mem, view, lo..hi, usize::MAX).unwrap()), expected(lo, hi));
    let some = root.visible(mem, view, lo..hi, 3).unwrap();
    let until = some.last().map_or(lo, |piece| piece.hi);
    assert_eq!(flat(&some), expected(lo, until));
    assert!(some.len() >= 3 || expected(until, hi).is_empty());
    let mut down = root.visible_descending(mem, view, hi, 3).unwrap();
    down.reverse();
    let from = down.first().map_or(hi, |piece| piece.lo);
    assert_eq!(flat(&down), expected(from, hi));
    assert!(down.len() >= 3 || expected(0, from).is_empty());
    let any = extents.iter().any(|extent| !extent.3 && extent.2.epoch <= epoch && extent.2 > floor);
    assert_eq!(root.has_data(mem, view).unwrap(), any);
}
