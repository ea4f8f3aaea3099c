//! Anchors made of a key: where a listing begins then.

use super::{config, put, single};
use crate::VosPool;
use daos_common::{Der, Iod, IodKind, ObjectId, Recx, UnitOid};
use daos_wire::object::{ListKind, Listed, anchor_between};
use uuid::Uuid;

/// Aim: in every order of keys, short and long, a listing from a key's anchor begins with it, and with the next one
/// once it is punched; without an object or dkey there is nothing to list. Clients make anchors of hashed keys that fit.
#[test]
fn listings_begin_at_a_key() {
    let dir = tempfile::tempdir().unwrap();
    let pool = VosPool::create(&config(&dir.path().join("vos-0"), 16 << 20)).unwrap();
    let cont = pool.container(Uuid::nil(), true).unwrap();
    let name = |number: u64, length: usize| [vec![b'x'; length], number.to_be_bytes().to_vec()].concat();
    // Hashed, integer, lexical; the length of what stands before the number.
    for (otype, length) in [(0u8, 0), (4, 0), (7, 10), (7, 120)] {
        let id = ObjectId { lo: 5 + length as u64, hi: 0 }.with_class(otype, 0x0100_0001);
        let oid = UnitOid { oid: id, shard: 0, layout: 0 };
        assert_eq!(cont.key_anchor(oid, &name(0, length), None).unwrap(), None);
        for number in 0..20 {
            put(&cont, oid, 3, &name(number, length), &[single(&name(number, length), 1)], b"v").unwrap();
            put(&cont, oid, 3, &name(0, length), &[single(&name(number, length), 1)], b"v").unwrap();
        }
        let list = |anchor: &[u8], akeys: bool, limit: u32| {
            let what = if akeys { ListKind::Akeys } else { ListKind::Dkeys };
            let dkey = if akeys { name(0, length) } else { Vec::new() };
            let reply = cont.list(oid, 9, &what, &dkey, anchor, limit, 1 << 20).unwrap();
            let Listed::Keys(keys) = reply.entries else { panic!("not keys") };
            keys.to_vecs()
        };
        for akeys in [false, true] {
            let all = list(&[], akeys, 100);
            assert_eq!(all.len(), 20);
            for (index, key) in all.iter().enumerate() {
                let anchor = match akeys {
                    false => cont.key_anchor(oid, key, None),
                    true => cont.key_anchor(oid, &name(0, length), Some(key)),
                };
                let anchor = anchor.unwrap().expect("there is something to list");
                assert!(anchor.len() <= 96);
                assert_eq!(list(&anchor, akeys, 100), all[index..], "type {otype}");
            }
        }
        let all = list(&[], false, 100);
        for next in (1..all.len()).filter(|_| otype == 0) {
            assert_eq!(list(&anchor_between(&all[next - 1], &all[next], 9).unwrap(), false, 100), all[next..]);
        }
        let anchor = cont.key_anchor(oid, &all[7], None).unwrap().unwrap();
        cont.punch(oid, 5, &[&all[7]], &[], 0).unwrap();
        assert_eq!(list(&anchor, false, 100), all[8..]);
        assert_eq!(cont.key_anchor(oid, &name(77, length), Some(&name(0, length))).unwrap(), None);
    }
}

/// Aim: a listing with room for just all keys says that these are all; with less room it doesn't.
#[test]
fn the_last_key_ends_a_listing() {
    let dir = tempfile::tempdir().unwrap();
    let pool = VosPool::create(&config(&dir.path().join("vos-0"), 16 << 20)).unwrap();
    let cont = pool.container(Uuid::nil(), true).unwrap();
    let oid = UnitOid { oid: ObjectId { lo: 5, hi: 0 }.with_class(0, 0x0100_0001), shard: 0, layout: 0 };
    // More than a leaf.
    for number in 0..100u64 {
        put(&cont, oid, 3, &number.to_be_bytes(), &[single(b"a", 1)], b"v").unwrap();
    }
    for limit in [1, 56, 99, 100, 101] {
        let reply = cont.list(oid, 9, &ListKind::Dkeys, b"", &[], limit, 1 << 20).unwrap();
        let Listed::Keys(keys) = reply.entries else { panic!("not keys") };
        assert_eq!((keys.len(), reply.eof), (limit.min(100) as usize, limit >= 100));
    }
}

/// Aim: rows end in front of a dkey that can't be fetched, which fails the next call; and they end when they have many places.
#[test]
fn rows_end_early() {
    let dir = tempfile::tempdir().unwrap();
    let pool = VosPool::create(&config(&dir.path().join("vos-0"), 16 << 20)).unwrap();
    let cont = pool.container(Uuid::nil(), true).unwrap();
    let oid = UnitOid { oid: ObjectId { lo: 5, hi: 0 }.with_class(4, 0x0100_0001), shard: 0, layout: 0 };
    let array = |size, extents: u64| {
        let recxs = (0..extents).map(|number| Recx { idx: 2 * number, nr: 1 }).collect();
        [Iod { kind: IodKind::Array, recxs, ..single(&[0; 8], size) }]
    };
    for (number, size) in [(1u64, 1), (2, 1), (3, 1), (4, 2)] {
        put(&cont, oid, 3, &number.to_le_bytes(), &array(size, 1), &b"vv"[..size as usize]).unwrap();
    }
    let rows = cont.rows(oid, 9, &[], 10, &array(1, 1)).unwrap();
    assert_eq!((rows.dkeys.len(), rows.anchors.len(), rows.data.iods.len()), (3, 3, 3));
    let failed = cont.rows(oid, 9, &rows.next.unwrap(), 10, &array(1, 1));
    assert_eq!(failed.err().map(|error| error.code()), Some(Der::INVAL));
    let rows = cont.rows(oid, 9, &[], 10, &array(0, 600)).unwrap();
    assert_eq!((rows.dkeys.len(), rows.next.is_some()), (2, true));
    assert_eq!(cont.rows(oid, 9, &[], 10, &[]).unwrap().dkeys.len(), 4);
}
