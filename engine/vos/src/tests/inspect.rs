//! Looking into a store: every version is shown, removal frees all of a branch, and looking changes nothing on the medium.

use super::{array, config, get, object, put, single};
use crate::{Durability, Item, Stored, TreePlace, VosPool};
use daos_common::Der;
use uuid::Uuid;

const CONT: Uuid = Uuid::from_u128(3);

fn items(pool: &VosPool, place: &TreePlace) -> Vec<Item> {
    let mut all = Vec::new();
    pool.inspect()
        .items(place, &mut |item| {
            all.push(item);
            true
        })
        .unwrap();
    all
}

/// Aim: each level lists what was written, hidden and punched versions included, in all orders of keys.
#[test]
fn lists_every_version() {
    let dir = tempfile::tempdir().unwrap();
    let pool = VosPool::create(&config(&dir.path().join("vos-0"), 16 << 20)).unwrap();
    let cont = pool.container(CONT, true).unwrap();
    for kind in [0u64, 4, 7] {
        let mut oid = object(kind);
        oid.oid.hi = kind << 56;
        for epoch in 1..4 {
            put(&cont, oid, epoch, b"8 bytes.", &[single(b"a single", epoch)], &[1; 3][..epoch as usize]).unwrap();
            put(&cont, oid, epoch, b"8 bytes.", &[array(b"an array", 2, 5, epoch)], &[1; 6][..2 * epoch as usize])
                .unwrap();
        }
        cont.punch(oid, 5, &[b"8 bytes."], &[b"a single"], 0).unwrap();
        put(&cont, oid, 6, b"8 bytes.", &[single(b"a single", 0)], b"").unwrap();
        let mut place = TreePlace { container: Some(CONT), ..TreePlace::default() };
        assert_eq!(items(&pool, &TreePlace::default()), [Item::Container(CONT)]);
        assert!(items(&pool, &place).contains(&Item::Object { oid, newest_epoch: 6 }));
        place.object = Some(oid);
        assert_eq!(items(&pool, &place), [Item::Key { key: b"8 bytes.".to_vec(), kind: None }]);
        place.dkey = Some(b"8 bytes.".to_vec());
        assert_eq!(items(&pool, &place).len(), 2);
        place.akey = Some(b"a single".to_vec());
        let singles = items(&pool, &place);
        let of = |item: &Item| matches!(item, Item::Single { epoch, size, .. } if epoch == size);
        assert!(singles[..3].iter().all(of) && singles.len() == 4);
        assert_eq!(singles[3], Item::Single { epoch: 6, size: 0, stored: Stored::Punched });
        assert_eq!(pool.inspect().punches(&place).unwrap(), [5]);
        place.akey = Some(b"an array".to_vec());
        let extents = items(&pool, &place);
        assert!(
            matches!(extents[0], Item::Extent { epoch: 3, record_bytes: 2, recx, .. } if recx.idx == 5 && recx.nr == 3)
        );
        assert_eq!(extents.len(), 3);
    }
}

/// Aim: what is removed is gone with its space, what is beside it stays.
#[test]
fn removes_branches() {
    let dir = tempfile::tempdir().unwrap();
    let pool = VosPool::create(&config(&dir.path().join("vos-0"), 16 << 20)).unwrap();
    let cont = pool.container(CONT, true).unwrap();
    let empty = pool.space();
    let all = TreePlace { container: Some(CONT), ..TreePlace::default() };
    let key = |key: &[u8]| Some(key.to_vec());
    for number in 0..500u64 {
        for akey in [b"a", b"b"] {
            put(&cont, object(number % 2), 5, &number.to_le_bytes(), &[single(akey, 200)], &[3; 200]).unwrap();
        }
    }
    let dkey = key(&8u64.to_le_bytes());
    let akey = TreePlace { object: Some(object(0)), dkey: dkey.clone(), akey: key(b"a"), ..all.clone() };
    pool.inspect().remove(&akey).unwrap();
    assert_eq!(pool.inspect().remove(&akey).unwrap_err().code(), Der::NONEXIST);
    let value = |akey| get(&pool, &cont, object(0), 9, &8u64.to_le_bytes(), single(akey, 0)).unwrap().len();
    assert_eq!((value(b"a"), value(b"b")), (0, 200));
    pool.inspect().remove(&TreePlace { object: Some(object(0)), dkey, ..all.clone() }).unwrap();
    assert_eq!(value(b"b"), 0);
    assert!(pool.check().is_sound());
    pool.inspect().remove(&TreePlace { object: Some(object(1)), ..all.clone() }).unwrap();
    assert_eq!(items(&pool, &all).len(), 1);
    pool.inspect().remove(&TreePlace { object: Some(object(0)), ..all.clone() }).unwrap();
    assert_eq!(pool.space(), empty);
    drop(cont);
    pool.inspect().remove(&all).unwrap();
    assert_eq!(items(&pool, &TreePlace::default()), []);
    assert_eq!(pool.inspect().remove(&TreePlace::default()).unwrap_err().code(), Der::INVAL);
    assert!(pool.check().is_sound());
}

/// Aim: a store that is looked at is locked, can be changed for the looker, and is as before afterwards.
#[test]
fn looking_changes_nothing() {
    let dir = tempfile::tempdir().unwrap();
    let path = dir.path().join("vos-0");
    let pool = VosPool::create(&config(&path, 16 << 20)).unwrap();
    put(&pool.container(CONT, true).unwrap(), object(1), 5, b"d", &[single(b"a", 1)], b"1").unwrap();
    let busy = |durability| VosPool::open(&path, durability).err().map(|error| error.code());
    assert_eq!(busy(Durability::Scratch), Some(Der::BUSY));
    drop(pool);
    let before = std::fs::read(&path).unwrap();
    let pool = VosPool::open(&path, Durability::Scratch).unwrap();
    assert_eq!(busy(Durability::Process), Some(Der::BUSY));
    pool.inspect().remove(&TreePlace { container: Some(CONT), ..TreePlace::default() }).unwrap();
    assert_eq!(items(&pool, &TreePlace::default()), []);
    drop(pool);
    assert!(std::fs::read(&path).unwrap() == before);
}
