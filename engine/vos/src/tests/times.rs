//! The two modification times of an object, against a model.

use super::{array, config, object, put};
use crate::{Discard, Registration, VosPool};
use daos_common::reach::Reach;
use rand::rngs::StdRng;
use rand::{RngExt, SeedableRng};
use uuid::Uuid;

/// Aim: the time of the set of dkeys follows creations and punches, and no update of a dkey that exists: now, and at every
/// earlier epoch.
#[test]
fn keys_have_their_own_time() {
    let directory = tempfile::tempdir().unwrap();
    let pool = VosPool::create(&config(&directory.path().join("vos-0"), 16 << 20)).unwrap();
    let cont = pool.container(Uuid::nil(), true).unwrap();
    for seed in 1..20 {
        let (mut random, oid) = (StdRng::seed_from_u64(seed), object(seed));
        let (mut exists, mut keys_changed) = ([false; 3], vec![0]);
        for epoch in 1..60 {
            let at = random.random_range(0..exists.len());
            let (dkey, is_punch) = ([at as u8], exists[at] && random.random_bool(0.3));
            match is_punch {
                true => cont.punch(oid, epoch, &[&dkey], &[], 0).unwrap(),
                false => put(&cont, oid, epoch, &dkey, &[array(b"inode", 1, 0, 1)], b"x").unwrap(),
            }
            keys_changed.push(if is_punch || !exists[at] { epoch } else { keys_changed[epoch as usize - 1] });
            exists[at] = !is_punch;
            assert_eq!(cont.keys_changed(oid).unwrap(), keys_changed[epoch as usize], "seed {seed}, epoch {epoch}");
        }
        for (epoch, keys_changed) in (0..).zip(keys_changed) {
            assert_eq!(cont.times_at(oid, epoch).unwrap(), (epoch, keys_changed), "seed {seed}");
        }
    }
}

/// Aim: a shard that is emptied for rebuild loses its time, also if a later registration keeps its record.
#[test]
fn discard_drops_the_time() {
    let directory = tempfile::tempdir().unwrap();
    let pool = VosPool::create(&config(&directory.path().join("vos-0"), 16 << 20)).unwrap();
    let (cont, oid) = (pool.container(Uuid::nil(), true).unwrap(), object(1));
    put(&cont, oid, 20, b"d", &[array(b"a", 1, 0, 1)], b"x").unwrap();
    let reach = *Reach::ALL.last().unwrap();
    cont.register(oid, Registration { reach, since: 40, changed: 40, unless_punched: false }).unwrap();
    let mut pass = Discard::object(oid, 30);
    while !cont.discard(&mut pass, 10).unwrap() {}
    put(&cont, oid, 10, b"d", &[array(b"a", 1, 0, 1)], b"y").unwrap();
    assert_eq!(cont.times_at(oid, 50).unwrap(), (10, 10));
}
