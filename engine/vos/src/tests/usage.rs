//! The usage that is kept up with each change, against a new scan.

use super::{array, config, env, object, put, single};
use crate::{Aggregation, Discard, KEY_OVERHEAD_BYTES, Usage, VosCont, VosPool};
use daos_common::{Epoch, UnitOid};
use daos_wire::tx::TxWrite;
use rand::{RngExt, SeedableRng, rngs::StdRng};
use uuid::Uuid;

/// Types with hashed, integer and lexical dkeys.
const TYPES: [u8; 3] = [0, 2, 5];

fn counted(cont: &VosCont) -> Usage {
    cont.usage(usize::MAX).unwrap().expect("it is complete")
}

fn forget(cont: &VosCont) {
    cont.cont.meter.reached.set(None);
    cont.cont.meter.usage.take();
}

fn change(cont: &VosCont, random: &mut StdRng, epoch: Epoch) {
    let mut place = || {
        let (number, key) = (random.random_range(0..6u64), random.random_range(0..9u64));
        let oid = object(number).oid.with_class(TYPES[number as usize % 3], 0x0100_0001);
        // Lexical keys share their first words.
        let dkey =
            if number % 3 == 2 { format!("{:016}{}", key / 3, key).into_bytes() } else { key.to_le_bytes().to_vec() };
        (UnitOid { oid, ..object(0) }, dkey)
    };
    let ((oid, dkey), other) = (place(), place());
    let (size, first, records) =
        (random.random_range(0..5), random.random_range(0..3000), random.random_range(1..2000));
    let iod = if random.random() { single(b"s", size * 700) } else { array(b"arr", size.min(1) * 2, first, records) };
    let data = vec![1; iod.data_bytes().unwrap() as usize];
    match random.random_range(0..20) {
        0 => cont.punch(oid, epoch, &[], &[], 0).unwrap(),
        1 | 2 => cont.punch(oid, epoch, &[&dkey], &[], 0).unwrap(),
        3 => cont.punch(oid, epoch, &[&dkey], &[b"arr", b"none"], 0).unwrap(),
        4..=8 => {
            let update = |(oid, dkey): (UnitOid, Vec<u8>), flags| TxWrite::Update {
                oid,
                dkey: dkey.into(),
                flags,
                iods: vec![iod.clone()].into(),
                data: data.clone(),
            };
            // Many fail at their last write, and count for nothing.
            let flags = if random.random() { daos_common::flags::COND_DKEY_UPDATE } else { 0 };
            let _ = cont.apply(epoch, &[update((oid, dkey.clone()), 0), update((oid, dkey), 0), update(other, flags)]);
        }
        _ => put(cont, oid, epoch, &dkey, &[iod], &data).unwrap(),
    }
}

/// Aim: with writes, punches, transactions, aggregation and discards between the steps of the scan and after it, the usage is what a new
/// scan finds; and nothing once all is punched and aggregated.
#[test]
fn usage_is_exact() {
    let first = daos_seeds::seed();
    for seed in first..first + env("SEEDS", 8) {
        println!("SEED={seed} SEEDS=1");
        let directory = tempfile::tempdir().unwrap();
        let pool = VosPool::create(&config(&directory.path().join("vos"), 32 << 20)).unwrap();
        let (cont, mut random) = (pool.container(Uuid::from_u128(1), true).unwrap(), StdRng::seed_from_u64(seed));
        let mut pass = Aggregation::new(0..=1);
        for epoch in 2..1500 {
            change(&cont, &mut random, epoch);
            cont.usage(random.random_range(0..3)).unwrap();
            if cont.aggregate(&mut pass, random.random_range(0..9)).unwrap() {
                pass = Aggregation::new(0..=epoch);
            }
            if random.random_ratio(1, 100) {
                let mut discard = Discard::new(epoch.saturating_sub(9), epoch, |_, _| false);
                while !cont.discard(&mut discard, 3).unwrap() {
                    cont.usage(1).unwrap();
                }
            }
            if epoch % 150 == 0 {
                let kept = counted(&cont);
                forget(&cont);
                assert_eq!(kept, counted(&cont), "seed {seed}, epoch {epoch}");
                forget(&cont);
            }
        }
        assert_ne!(counted(&cont).entries, 0);
        for (oid, _) in cont.objects(None, 100).unwrap() {
            cont.punch(oid, 2000, &[], &[], 0).unwrap();
        }
        assert!(cont.aggregate(&mut Aggregation::new(0..=2000), usize::MAX).unwrap());
        assert_eq!(counted(&cont), Usage::default(), "seed {seed}");
    }
}

/// Aim: a new value counts for its bytes and its keys, which is what was announced.
#[test]
fn growth_is_announced() {
    let directory = tempfile::tempdir().unwrap();
    let pool = VosPool::create(&config(&directory.path().join("vos"), 16 << 20)).unwrap();
    let (cont, iods) = (pool.container(Uuid::from_u128(1), true).unwrap(), [single(b"akey", 100)]);
    let expected = Usage { bytes: 100 + 2 * KEY_OVERHEAD_BYTES + 5, objects: 1, entries: 1 };
    assert_eq!(cont.growth(object(1), b"d", &iods, 100).unwrap(), expected);
    put(&cont, object(1), 1, b"d", &iods, &[0; 100]).unwrap();
    assert_eq!(counted(&cont), expected);
    assert_eq!(cont.growth(object(1), b"d", &iods, 100).unwrap(), Usage { objects: 0, entries: 0, ..expected });
}
