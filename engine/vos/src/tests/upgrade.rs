//! The upgrade from format 8.

use super::crash::Harness;
use super::{array, config, env, get, object, old_store, put, single};
use crate::{Durability, Format, Migration, Place, PoolConfig, VosPool};
use daos_common::{Der, Epoch};
use daos_wire::object::{ListKind, Listed};
use daos_wire::tx::TxWrite;
use uuid::Uuid;

const CONT: Uuid = Uuid::from_u128(1);
const SNAPSHOTS: [Epoch; 3] = [10, 30, 1000];

fn upgrade(pool: &VosPool) {
    pool.upgrade().unwrap();
    let (cont, mut migration) = (pool.container(CONT, false).unwrap(), Migration::new(&SNAPSHOTS));
    while !cont.migrate(&mut migration).unwrap() {}
    pool.finish_upgrade().unwrap();
}

/// The time of the last write, the keys and the values of each object, in each snapshot and now.
fn shown(pool: &VosPool) -> Vec<Vec<u8>> {
    let (cont, mut all) = (pool.container(CONT, false).unwrap(), Vec::new());
    for epoch in SNAPSHOTS.into_iter().chain([Epoch::MAX]) {
        for oid in (0..3).map(object) {
            all.push(cont.snapshot_times(oid, epoch).unwrap().written.to_le_bytes().to_vec());
            let Listed::Keys(dkeys) = cont.list(oid, epoch, &ListKind::Dkeys, &[], &[], 100, 1000).unwrap().entries
            else {
                panic!()
            };
            for dkey in dkeys.iter() {
                all.extend(
                    [single(b"s\0", 0), array(b"a\x02", 7, 0, 70)]
                        .map(|iod| get(pool, &cont, oid, epoch, dkey, iod).unwrap()),
                );
            }
        }
    }
    all
}

/// Aim: after a kill or a power loss at any store of an upgrade, the store opens, shows what it did, and is upgraded by another try.
#[test]
fn survives_a_crash_at_every_store() {
    let (mut seed, mut points) = (daos_seeds::seed(), 0);
    while points < env("VOS_CRASH_POINTS", 2000) {
        println!("SEED={seed}");
        let dir = tempfile::tempdir().unwrap();
        let mut harness = Harness::new(dir.path(), seed, old_store);
        let before = shown(&harness.pool);
        harness.verify = Box::new(move |pool| {
            assert_eq!(shown(pool), before);
            upgrade(pool);
            assert!(pool.is_upgraded().unwrap() && pool.check().is_sound() && shown(pool) == before);
        });
        harness.round(|_, pool, _| upgrade(pool));
        (seed, points) = (seed + 1, points + harness.points());
    }
    println!("{points} crashes");
}

/// Aim: format 8 keeps its rules until the upgrade, which packs its records; a transaction that was prepared by those rules commits.
#[test]
fn rules_change_with_the_upgrade() {
    let dir = tempfile::tempdir().unwrap();
    let config =
        PoolConfig { blob_bytes: 1 << 20, blob_threshold_bytes: 4096, ..config(&dir.path().join("vos"), 2 << 20) };
    let pool = old_store(&config);
    let cont = pool.container(CONT, true).unwrap();
    (0..1000).for_each(|number| put(&cont, object(number), 5, b"d", &[array(b"a", 8, 0, 1)], &[1; 8]).unwrap());
    cont.punch(object(0), 20, &[b"d"], &[b"a"], 0).unwrap();
    let resize = |cont| put(cont, object(0), 21, b"d", &[array(b"a", 4, 0, 1)], &[2; 4]);
    assert_eq!(resize(&cont).unwrap_err().code(), Der::REC_SIZE);
    let (iods, mut far) = (vec![single(b"page", 4096), single(b"more", 4097)], cont.out_of_line());
    assert_eq!(far.take(&iods).unwrap().len(), 1);
    let update = TxWrite::Update {
        oid: object(1),
        dkey: b"tx".into(),
        flags: 0,
        iods: iods.clone().into(),
        data: vec![3; 4096],
    };
    let writes = [TxWrite::OutOfLine, update];
    cont.dtx().prepare_with(Uuid::from_u128(1 << 100), 2000, b"", &writes, &mut far).unwrap();
    assert!(pool.check().is_sound() && !pool.is_upgraded().unwrap());
    let free = pool.space().arena_free;
    upgrade(&pool);
    assert!(pool.space().arena_free > free + 1000 * 150);
    assert!(cont.dtx().commit_prepared(Uuid::from_u128(1 << 100), 2000, &writes).unwrap());
    resize(&cont).unwrap();
    assert_eq!(
        [10, 30].map(|at| get(&pool, &cont, object(0), at, b"d", array(b"a", 0, 0, 1)).unwrap()),
        [vec![1; 8], vec![2; 4]]
    );
    assert_eq!(get(&pool, &cont, object(1), 2000, b"tx", single(b"page", 0)).unwrap(), [3; 4096]);
    assert!(matches!(cont.stage(&iods).unwrap().places(), [Place::Blob { .. }, Place::Blob { .. }]));
    drop((far, cont, pool));
    assert_eq!(VosPool::open(&config.path, Durability::Process).unwrap().format(), Format::V9);
}
