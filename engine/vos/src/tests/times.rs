//! The two modification times of an object, against a model.

use super::{array, config, object, put};
use crate::VosPool;
use rand::rngs::StdRng;
use rand::{Rng, SeedableRng};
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
