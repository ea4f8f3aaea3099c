//! The difference between two epochs against a model: applied to the earlier state it gives the later one, before and after
//! aggregation, in pages of any size, and it names no data that wasn't written in between.

use super::{array, config, put, single};
use crate::{Aggregation, Between, VosCont, VosPool};
use daos_common::{Epoch, ObjectId, UnitOid};
use daos_wire::diff::{DiffAnchor, Entry};
use rand::rngs::StdRng;
use rand::{RngExt, SeedableRng};
use std::collections::BTreeMap;
use uuid::Uuid;

/// Records of an array.
const RECORDS: u64 = 48;
/// Akeys below this have single values.
const SINGLES: u64 = 2;
/// Types of objects with hashed, integer and lexical keys.
const TYPES: [u8; 3] = [0, 4, 7];

/// By object, dkey, akey and record: the epoch of what is there.
type State = BTreeMap<(UnitOid, u64, u64, u64), Epoch>;

fn key(number: u64) -> [u8; 8] {
    number.to_le_bytes()
}

fn number(key: &[u8]) -> u64 {
    u64::from_le_bytes(key.try_into().unwrap())
}

fn change(random: &mut StdRng, cont: &VosCont, epoch: Epoch, state: &mut State) {
    let id = ObjectId { lo: random.random_range(0..2), hi: 0 }.with_class(TYPES[random.random_range(0..3)], 1);
    let oid = UnitOid { oid: id, shard: random.random_range(0..2), layout: 0 };
    let (dkey, akey) = (random.random_range(0..3), random.random_range(0..4));
    let (lo, longest) = (random.random_range(0..RECORDS), if random.random_ratio(1, 8) { RECORDS } else { 3 });
    let records = if akey < SINGLES { 0..1 } else { lo..RECORDS.min(lo + random.random_range(1..=longest)) };
    let iod = |size| match akey < SINGLES {
        true => single(&key(akey), size),
        false => array(&key(akey), size, records.start, records.end - records.start),
    };
    let depth = match random.random_range(0..400) {
        0 => 0,
        1..4 => 1,
        4..12 => 2,
        12..150 => 3,
        _ => {
            put(cont, oid, epoch, &key(dkey), &[iod(2)], &[7; 2 * RECORDS as usize]).unwrap();
            return state.extend(records.map(|record| ((oid, dkey, akey, record), epoch)));
        }
    };
    let keys: [&[u8]; 2] = [&key(dkey), &key(akey)];
    match depth {
        3 => put(cont, oid, epoch, &key(dkey), &[iod(0)], &[]).unwrap(),
        _ => cont.punch(oid, epoch, &keys[..depth.min(1)], &keys[1..depth.max(1)], 0).unwrap(),
    }
    state
        .retain(|at, _| at.0 != oid || [at.1 == dkey, at.2 == akey, records.contains(&at.3)][..depth].contains(&false));
}

/// The earlier state with the difference applied; the records that it names get their epochs from `later`.
fn applied(random: &mut StdRng, cont: &VosCont, between: Between, mut state: State, later: &State) -> State {
    let (mut shards, mut after) = (Vec::new(), None);
    loop {
        let reply = cont.changed_shards(between, after).unwrap();
        shards.extend(reply.shards);
        after = reply.last;
        if after.is_none() {
            break;
        }
    }
    for shard in shards {
        let oid = UnitOid { oid: shard.oid, shard: shard.shard, layout: 0 };
        let mut anchor = Some(DiffAnchor::default());
        if cont.diff(oid, between, &DiffAnchor::default(), 0).unwrap().cleared {
            assert!(later.iter().all(|(at, epoch)| at.0 != oid || *epoch > between.since));
        } else {
            assert!(!shard.punched);
        }
        while let Some(from) = anchor {
            let reply = cont.diff(oid, between, &from, random.random_range(1..12)).unwrap();
            let (mut dkey, mut akey) = (u64::MAX, u64::MAX);
            for entry in reply.entries {
                let (records, size) = match entry {
                    Entry::Dkey { key, punched } => {
                        dkey = number(&key);
                        state.retain(|at, _| !punched || (at.0, at.1) != (oid, dkey));
                        continue;
                    }
                    Entry::Akey { key, punched } => {
                        akey = number(&key);
                        state.retain(|at, _| !punched || (at.0, at.1, at.2) != (oid, dkey, akey));
                        continue;
                    }
                    Entry::Value { size } => (0..1, size),
                    Entry::Extent { recx, size } => (recx.idx..recx.idx + recx.nr, size),
                    Entry::Object { .. } => panic!("{entry:?}"),
                };
                for at in records.map(|record| (oid, dkey, akey, record)) {
                    let old = if size == 0 { state.remove(&at) } else { state.insert(at, later[&at]) };
                    assert!(size == 0 || (size == 2 && old != Some(later[&at])), "{at:?} is no news");
                }
            }
            anchor = reply.next;
        }
    }
    state
}

/// Aim: see the module.
#[test]
fn differences_lead_from_state_to_state() {
    for seed in (daos_seeds::seed()..).take(6) {
        println!("SEED={seed}");
        let (dir, random) = (tempfile::tempdir().unwrap(), &mut StdRng::seed_from_u64(seed));
        let pool = VosPool::create(&config(&dir.path().join("store"), 32 << 20)).unwrap();
        let cont = pool.container(Uuid::nil(), true).unwrap();
        let (mut snapshots, mut state, mut epoch) = (vec![(0, State::new())], State::new(), 0);
        for steps in [1500, 10, 1500, 100, 0, 600] {
            for _ in 0..steps {
                epoch += 1;
                change(random, &cont, epoch, &mut state);
            }
            epoch += 1;
            snapshots.push((epoch, state.clone()));
        }
        // First with all versions, then aggregated between all snapshots, then between ever fewer.
        while snapshots.len() > 3 {
            for (at, (since, earlier)) in snapshots.iter().enumerate() {
                for (until, later) in &snapshots[at + 1..] {
                    let between = Between { since: *since, until: *until };
                    assert!(applied(random, &cont, between, earlier.clone(), later) == *later, "{between:?}");
                }
            }
            snapshots.remove(random.random_range(1..snapshots.len()));
            for pair in snapshots.windows(2) {
                let mut pass = Aggregation::new(pair[0].0 + 1..=pair[1].0);
                while !cont.aggregate(&mut pass, 100).unwrap() {}
            }
        }
    }
}
