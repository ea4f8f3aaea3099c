//! The change index against a model, and what it saves.

use super::{config, object, put, single};
use crate::{Aggregation, Between, Durability, VosCont, VosPool};
use daos_common::{Epoch, UnitOid};
use daos_wire::diff::{DiffAnchor, Entry};
use rand::rngs::StdRng;
use rand::{RngExt, SeedableRng};
use std::collections::{BTreeMap, BTreeSet};
use uuid::Uuid;

fn write(cont: &VosCont, oid: UnitOid, epoch: Epoch, dkey: &[u8]) {
    put(cont, oid, epoch, dkey, &[single(b"a", 1)], b"x").unwrap();
}

fn aggregate(cont: &VosCont, since: Epoch, until: Epoch) {
    let mut pass = Aggregation::new(0..=until).since(since);
    while !cont.aggregate(&mut pass, 100).unwrap() {}
}

/// The dkeys that a backup would send.
fn changed(cont: &VosCont, between: Between) -> BTreeSet<(UnitOid, Vec<u8>)> {
    let (mut found, mut after) = (BTreeSet::new(), None);
    loop {
        let listed = cont.changed_shards(between, after).unwrap();
        for shard in listed.shards {
            let (oid, mut next) =
                (UnitOid { oid: shard.oid, shard: shard.shard, layout: 0 }, Some(DiffAnchor::default()));
            while let Some(anchor) = next {
                let page = cont.diff(oid, between, &anchor, 100).unwrap();
                let dkey = |entry| if let Entry::Dkey { key, .. } = entry { Some((oid, key)) } else { None };
                found.extend(page.entries.into_iter().filter_map(dkey));
                next = page.next;
            }
        }
        after = listed.last;
        if after.is_none() {
            return found;
        }
    }
}

/// Three large objects, one for each order of keys, and many small ones. Some lexical keys share their first 16 bytes.
fn random_dkey(random: &mut StdRng) -> (UnitOid, Vec<u8>) {
    let mut oid = object(0);
    if random.random() {
        return (UnitOid { shard: random.random_range(0..4), ..object(random.random_range(1..60)) }, vec![1]);
    }
    let (kind, number) = ([0, 2, 7][random.random_range(0..3)], random.random_range(0..150_u64));
    oid.oid = oid.oid.with_class(kind, 1);
    let shared = if kind == 7 && number % 3 == 0 { 16 } else { 0 };
    (oid, [vec![(number % 5) as u8 * 63 + 3; shared], number.to_le_bytes().to_vec()].concat())
}

/// Aim: through writes, removals, aggregation and restarts, walks miss no change; and the zones go with their keys.
#[test]
fn no_change_is_skipped() {
    let seed = daos_seeds::seed();
    println!("seed {seed}");
    let (mut random, dir) = (StdRng::seed_from_u64(seed), tempfile::tempdir().unwrap());
    let path = dir.path().join("vos-0");
    let mut pool = VosPool::create(&config(&path, 16 << 20)).unwrap();
    let (mut written, mut now) = (BTreeMap::new(), 0);
    for _ in 0..300 {
        if random.random_ratio(1, 20) {
            drop(pool);
            pool = VosPool::open(&path, Durability::Process).unwrap();
        }
        let (cont, before, punches) = (pool.container(Uuid::nil(), true).unwrap(), now, random.random_range(0.0..1.0));
        for _ in 0..random.random_range(1..40) {
            let (oid, dkey) = random_dkey(&mut random);
            now += 1;
            if random.random_bool(punches) {
                let dkeys = if oid.oid.lo == 0 { vec![&dkey[..]] } else { Vec::new() };
                cont.punch(oid, now, &dkeys, &[], 0).unwrap();
                written.remove(&(oid, dkey));
            } else {
                write(&cont, oid, now, &dkey);
                written.insert((oid, dkey), now);
            }
        }
        // A punched dkey that this has skipped shows in the difference.
        aggregate(&cont, before, now);
        for since in [before, random.random_range(0..now)] {
            let expected = written.iter().filter(|(_, epoch)| **epoch > since).map(|(key, _)| key.clone()).collect();
            assert_eq!(changed(&cont, Between { since, until: now }), expected);
        }
    }
    let cont = pool.container(Uuid::nil(), false).unwrap();
    for (oid, _) in cont.objects(None, 1000).unwrap() {
        cont.punch(oid, now + 1, &[], &[], 0).unwrap();
    }
    let zones = cont.cont.changes.zones();
    aggregate(&cont, now, now + 1);
    assert_eq!(cont.objects(None, 1).unwrap(), []);
    assert!(cont.cont.changes.zones() < zones / 4, "{} of {zones} zones are left", cont.cont.changes.zones());
}

/// The records that passes visit, each after one write to a file and its directory entry: at first, and after a restart and its survey.
fn visited_records(files: u64) -> [u64; 2] {
    let dir = tempfile::tempdir().unwrap();
    let (path, mut now) = (dir.path().join("vos-0"), 1);
    let write_file = |cont: &VosCont, number: u64, epoch| {
        write(cont, object(0), epoch, &number.to_le_bytes());
        write(cont, object(1 + number), epoch, b"d");
    };
    let mut measure = |pool: VosPool| {
        let cont = pool.container(Uuid::nil(), false).unwrap();
        let visited = (0..=20).map(|round| {
            now += 1;
            write_file(&cont, round * 997, now);
            aggregate(&cont, now - 1, now);
            let counts = pool.aggregation_counts();
            counts.scanned.iter().chain(&counts.skipped).sum::<u64>()
        });
        let visited = Vec::from_iter(visited);
        visited[20] - visited[0]
    };
    let pool = VosPool::create(&config(&path, 128 << 20)).unwrap();
    (0..files).for_each(|number| write_file(&pool.container(Uuid::nil(), true).unwrap(), number, 1));
    [measure(pool), measure(VosPool::open(&path, Durability::Process).unwrap())]
}

/// Aim: a pass after one write visits as many records among 200,000 files as among 20,000, within a factor of 1.5.
#[test]
fn aggregation_costs_what_has_changed() {
    for (few, many) in visited_records(20_000).into_iter().zip(visited_records(200_000)) {
        assert!(few > 0 && many * 2 <= few * 3, "{few}, then {many} records");
    }
}
