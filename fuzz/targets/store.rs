//! A target's store with changed bytes: it is refused or used, and neither crashes nor goes on for ever.
#![no_main]

use daos_common::{Epoch, Iod, IodKind, ObjectId, Recx, Result, UnitOid};
use daos_fuzz::{Medium, folder};
use daos_vos::{Aggregation, Discard, Durability, Item, PoolConfig, TreePlace, Versions, VosCont, VosPool};
use daos_wire::object::ListKind;
use daos_wire::tx::{ReadScope, TxWrite};
use libfuzzer_sys::fuzz_target;
use std::cell::RefCell;
use uuid::Uuid;

const KINDS: [u64; 3] = [0, 4, 7];

fn object(kind: u64) -> UnitOid {
    UnitOid { oid: ObjectId { lo: kind, hi: kind << 56 }, shard: 0, layout: 0 }
}

fn write(kind: u64, number: u64, len: u64) -> [TxWrite; 2] {
    let single = Iod { akey: b"a single".into(), kind: IodKind::Single, size: len, recxs: Vec::new(), flags: 0 };
    let recxs = vec![Recx { idx: number * 7 % 90, nr: 9 }];
    let array = Iod { akey: b"an array".into(), kind: IodKind::Array, size: 1, recxs, flags: 0 };
    let update = |dkey: Vec<u8>, iod: Iod| {
        let data = vec![number as u8; iod.data_bytes().unwrap_or(0) as usize];
        TxWrite::Update { oid: object(kind), dkey: dkey.into(), flags: 0, iods: vec![iod].into(), data }
    };
    [update(number.to_be_bytes().to_vec(), single), update(b"one dkey".to_vec(), array)]
}

/// A small store with something of everything.
fn medium() -> Medium {
    let path = folder("store").join("vos-0");
    let _ = std::fs::remove_file(&path);
    let config = PoolConfig {
        path: path.clone(),
        pool: Uuid::nil(),
        arena_bytes: 16 << 20,
        blob_bytes: 4 << 20,
        blob_threshold_bytes: 4096,
        durability: Durability::Process,
    };
    let pool = VosPool::create(&config).expect("a store");
    let cont = pool.container(Uuid::nil(), true).expect("a container");
    for number in 0..80 {
        for kind in KINDS {
            cont.apply(1 + number, &write(kind, number, 1 + number % 40)).expect("an update");
        }
    }
    cont.punch(object(0), 50, &[&3u64.to_be_bytes()], &[], 0).expect("a punch");
    cont.dtx().prepare(Uuid::from_u128(1), 100, b"prepared", &write(0, 1, 9)).expect("a prepared transaction");
    cont.dtx().decide(Uuid::from_u128(2), 101, b"decided", &write(0, 2, 9)).expect("a decided transaction");
    let other = pool.container(Uuid::max(), true).expect("a container");
    other.apply(5, &write(0, 2, 9)).expect("an update");
    drop(other);
    pool.destroy_container(Uuid::max()).expect("a destroyed container");
    let used = pool.check().counts.arena_bytes;
    drop((cont, pool));
    let data = used - 200_000;
    // Header and root, the log's header and body, the maps, and twice what the trees are in.
    Medium::new(
        path,
        vec![0..4200, 8192..8192 + 400, 1_056_768..1_056_768 + 20_000, data..used + 4096, data..used + 4096],
    )
}

fn read_all(pool: &VosPool, place: &TreePlace, left: &mut u32) {
    let mut below = Vec::new();
    let _ = pool.inspect().items(place, &mut |item| {
        *left = left.saturating_sub(1);
        match item {
            Item::Container(container) => below.push(TreePlace { container: Some(container), ..place.clone() }),
            Item::Object { oid, .. } => below.push(TreePlace { object: Some(oid), ..place.clone() }),
            Item::Key { key, .. } if place.dkey.is_none() => below.push(TreePlace { dkey: Some(key), ..place.clone() }),
            Item::Key { key, .. } => below.push(TreePlace { akey: Some(key), ..place.clone() }),
            Item::Single { .. } | Item::Extent { .. } => {}
        }
        *left > 0
    });
    for place in &below {
        if *left > 0 {
            read_all(pool, place, left);
        }
    }
}

fn use_container(cont: &VosCont) -> Result<()> {
    for kind in KINDS {
        let oid = object(kind);
        for what in [ListKind::Dkeys, ListKind::Akeys, ListKind::Objects] {
            let _ = cont.list(oid, Epoch::MAX, &what, b"one dkey", b"", 100, 10_000);
        }
        for descending in [false, true] {
            let what = ListKind::Recxs { akey: b"an array".to_vec(), kind: None, descending };
            let _ = cont.list(oid, 60, &what, b"one dkey", b"", 100, 10_000);
        }
        let recxs = vec![Recx { idx: 0, nr: 100 }];
        let iod = Iod { akey: b"an array".into(), kind: IodKind::Array, size: 0, recxs, flags: 0 };
        let _ = cont.fetch(oid, 60, b"one dkey", 0, &[iod]);
        let _ = cont.query_key(oid, Epoch::MAX, 4 | 8 | 16 | 1, b"one dkey", b"an array");
        let _ = cont.conflicts().changed_since(oid, &ReadScope::Dkey(b"one dkey".to_vec()), 3);
        let _ = cont.apply(200, &write(kind, 7, 20));
        let _ = cont.punch(oid, 201, &[b"one dkey"], &[], 0);
    }
    let _ = cont.dtx().transactions();
    let _ = cont.dtx().commit_prepared(Uuid::from_u128(1), 150, &write(0, 1, 9));
    let _ = cont.dtx().forget(&[Uuid::from_u128(2)]);
    let _ = cont.aggregate(&mut Aggregation::new(0..=60), 100);
    for (oid, _) in cont.objects(None, 10).unwrap_or_default() {
        let mut pass = Versions::new(oid, Epoch::MAX);
        for _ in 0..100 {
            let _ = cont.versions(&mut pass, 1000, 10);
        }
        let _ = cont.discard(&mut Discard::object(oid, 30), 20);
    }
    let _ = cont.discard(&mut Discard::new(40, 60, |_, _| false), 100);
    Ok(())
}

thread_local! {
    static MEDIUM: RefCell<Medium> = RefCell::new(medium());
}

fuzz_target!(|input: &[u8]| {
    MEDIUM.with_borrow_mut(|medium| {
        medium.damage(input);
        if let Ok(pool) = VosPool::open(&medium.path, Durability::Scratch) {
            pool.check();
            read_all(&pool, &TreePlace::default(), &mut 5000);
            let _ = pool.container(Uuid::nil(), true).and_then(|cont| use_container(&cont));
            let _ = pool.destroy_container(Uuid::nil());
            let _ = pool.reclaim(300);
            pool.check();
        }
        medium.mend();
    });
});
