//! Objects as the changes that made them, in the cases that random histories seldom meet; those are in `model::versions`.

use super::{array, config, get, object, put, single};
use crate::{Aggregation, Change, Changes, Place, Versions, VosCont, VosPool};
use daos_common::checksum::{Kind, Scheme, Sums};
use daos_common::{Epoch, Iod, Recx, flags};
use daos_wire::tx::TxWrite;
use uuid::Uuid;

fn store(dir: &tempfile::TempDir, name: &str) -> (VosPool, VosCont) {
    let pool = VosPool::create(&config(&dir.path().join(name), 32 << 20)).unwrap();
    let cont = pool.container(Uuid::nil(), true).unwrap();
    (pool, cont)
}

fn bytes_of(changes: &Changes) -> u64 {
    changes.data.iods.iter().flat_map(|data| &data.places).map(Place::len).sum()
}

/// Makes updates again.
fn make_again(source: &VosPool, copy: &VosCont, changes: &Changes) {
    for change in &changes.changes {
        let Change::Update { epoch, dkey, iod, data, .. } = change else { panic!("{change:?}") };
        let places = &changes.data.iods[*data].places;
        let data: Vec<u8> = places.iter().flat_map(|place| source.bytes(&changes.data, *place)).copied().collect();
        put(copy, object(1), *epoch, dkey, std::slice::from_ref(iod), &data).unwrap();
    }
}

/// Aim: neighbours that aggregation joins while a pass is between them are given whole.
#[test]
fn joined_in_between() {
    let dir = tempfile::tempdir().unwrap();
    for given in 0..4 {
        let (pool, cont) = store(&dir, &format!("source-{given}"));
        let (other, copy) = store(&dir, &format!("copy-{given}"));
        for (index, epoch) in [(0, 7), (1, 9), (2, 8), (3, 5)] {
            put(&cont, object(1), epoch, b"d", &[array(b"a", 1, index * 100, 100)], &[epoch as u8; 100]).unwrap();
        }
        let mut pass = Versions::new(object(1), 10);
        for _ in 0..given {
            make_again(&pool, &copy, &cont.versions(&mut pass, 100, 1).unwrap().unwrap());
        }
        while !cont.aggregate(&mut Aggregation::new(0..=10), 10).unwrap() {}
        while let Some(changes) = cont.versions(&mut pass, 100, 1).unwrap() {
            make_again(&pool, &copy, &changes);
        }
        let all = || array(b"a", 1, 0, 400);
        let expected = get(&pool, &cont, object(1), 10, b"d", all()).unwrap();
        assert!(expected == get(&other, &copy, object(1), 10, b"d", all()).unwrap(), "joined after {given}");
    }
}

/// Aim: an extent that is larger than the room is cut at the ends of its chunks, whose checksums stay of use.
#[test]
fn large_extents_are_cut_at_chunks() {
    let dir = tempfile::tempdir().unwrap();
    let (_pool, cont) = store(&dir, "source");
    let (iods, data) = ([array(b"a", 4, 1000, 250_000)], vec![5; 1_000_000]);
    let sums = Sums::of(Scheme { kind: Kind::Crc32, chunk_bytes: 32 << 10 }, &iods, &[&data]).unwrap();
    let mut update = cont.reserve_summed(object(1), 3, b"d", 0, &iods, Some(&sums)).unwrap();
    update.bytes_mut(update.places()[0]).copy_from_slice(&data);
    update.commit().unwrap();
    let (mut pass, mut bytes, mut at) = (Versions::new(object(1), 3), 0, 1000);
    while let Some(changes) = cont.versions(&mut pass, 100_000, 100).unwrap() {
        for change in &changes.changes {
            let Change::Update { iod: Iod { recxs, .. }, data, .. } = change else { panic!("{change:?}") };
            assert_eq!((recxs.len(), recxs[0].idx), (1, at));
            at += recxs[0].nr;
            assert!(changes.data.iods[*data].checks.chunks.iter().all(crate::Chunk::is_whole));
        }
        assert!(bytes_of(&changes) <= 100_000);
        bytes += bytes_of(&changes);
    }
    assert_eq!((bytes, at), (1_000_000, 251_000));
}

/// Aim: many versions of one record and of one value come in many batches, each once.
#[test]
fn more_versions_than_fit() {
    let dir = tempfile::tempdir().unwrap();
    let (_pool, cont) = store(&dir, "source");
    for epoch in 1..=2000 {
        put(&cont, object(1), epoch, b"d", &[array(b"a", 8, 5, 1), single(b"v", 8)], &[1; 16]).unwrap();
    }
    for (most, room) in [(100, 1 << 20), (1_000_000, 800)] {
        let (mut pass, mut epochs, mut batches) = (Versions::new(object(1), 1500), Vec::<Epoch>::new(), 0);
        while let Some(changes) = cont.versions(&mut pass, room, most).unwrap() {
            batches += 1;
            assert!(changes.changes.len() <= 100);
            epochs.extend(changes.changes.iter().map(|change| match change {
                Change::Update { epoch, .. } | Change::Punch { epoch, .. } => *epoch,
            }));
        }
        epochs.sort_unstable();
        assert!(epochs.iter().copied().eq((1..=1500).flat_map(|epoch| [epoch, epoch])));
        assert!(batches <= 32, "{batches} batches");
    }
}

/// Aim: records whose data is with other shards are there for listings, queries, punches and passes, take no space, and come in
/// between own ones; those who ask for what is here don't see them.
#[test]
fn records_elsewhere() {
    let dir = tempfile::tempdir().unwrap();
    let (pool, cont) = store(&dir, "source");
    let update = |iod: Iod, data: &[u8]| {
        let (oid, dkey, flags) = (object(1), b"d".to_vec(), 0);
        TxWrite::Update { oid, dkey: dkey.into(), flags, iods: vec![iod].into(), data: data.to_vec() }
    };
    let all = || array(b"a", 4, 0, 1000);
    for epoch in [5, 6] {
        let own = update(array(b"a", 4, 100, 2), &[epoch as u8; 8]);
        cont.apply(epoch, &[TxWrite::Elsewhere, update(all(), &[]), own]).unwrap();
    }
    put(&cont, object(1), 7, b"d", &[array(b"a", 0, 900, 200)], &[]).unwrap();
    let present = |flags| cont.fetch(object(1), 9, b"d", flags, &[all()]).unwrap().iods[0].present.clone();
    assert_eq!((present(0), present(flags::HERE)), (vec![Recx { idx: 0, nr: 900 }], vec![Recx { idx: 100, nr: 2 }]));
    let data = get(&pool, &cont, object(1), 9, b"d", all()).unwrap();
    assert!(data.len() == 4000 && data.iter().filter(|byte| **byte != 0).eq([&6; 8]));
    assert_eq!(cont.query_key(object(1), 9, 1 | 16, b"d", b"a").unwrap().recx, Some(Recx { idx: 102, nr: 798 }));
    while !cont.aggregate(&mut Aggregation::new(0..=8), 10).unwrap() {}
    assert_eq!((present(0), pool.check().findings.len()), (vec![Recx { idx: 0, nr: 900 }], 0));
    let (mut pass, mut elsewhere) = (Versions::new(object(1), 8), Vec::new());
    while let Some(changes) = cont.versions(&mut pass, 100, 100).unwrap() {
        elsewhere.extend(changes.changes.iter().map(|change| match change {
            Change::Update { elsewhere, epoch, .. } => (*epoch, *elsewhere),
            other => panic!("{other:?}"),
        }));
    }
    elsewhere.dedup();
    assert_eq!(elsewhere, [(6, true), (6, false), (7, false)]);
    let changes = cont.versions(&mut Versions::new(object(1), 8).without_records(), 1, 100).unwrap().unwrap().changes;
    let known =
        |change: &Change| matches!(change, Change::Update { iod, elsewhere, .. } if *elsewhere == (iod.size > 0));
    assert!(changes.len() == 3 && changes.iter().all(known), "{changes:?}");
}

/// Aim: a long stretch of keys that are later than the pass is gone over in several calls; objects are listed in portions.
#[test]
fn later_keys_and_objects() {
    let dir = tempfile::tempdir().unwrap();
    let (_pool, cont) = store(&dir, "source");
    for key in 0..5000u64 {
        put(&cont, object(1), 50, &key.to_le_bytes(), &[single(b"v", 1)], b"x").unwrap();
    }
    let (mut pass, mut calls) = (Versions::new(object(1), 49), 0);
    while let Some(changes) = cont.versions(&mut pass, 1000, 100).unwrap() {
        assert!(changes.changes.is_empty());
        calls += 1;
    }
    assert!(calls > 1);
    for number in 2..10 {
        cont.punch(object(number), 50 + number, &[], &[], 0).unwrap();
    }
    let (mut all, mut after) = (Vec::new(), None);
    while let Some(last) = cont.objects(after, 4).unwrap().into_iter().inspect(|found| all.push(*found)).last() {
        after = Some(last.0);
    }
    all.sort_unstable_by_key(|(_, epoch)| *epoch);
    assert!(all.into_iter().eq((1..10).map(|number| (object(number), if number == 1 { 50 } else { 50 + number }))));
}
