//! Repair in place, and the record of damaged metadata.

use super::{array, config, get, object, put, single};
use crate::{AkeyPath, AkeyScan, Durability, Place, Scrub, Scrubbed, VosPool};
use daos_common::Der;
use daos_common::checksum::{Kind, Scheme, Sums};
use daos_wire::tx::TxWrite;
use std::os::unix::fs::FileExt;
use uuid::Uuid;

/// Aim: a full store takes new bytes and checksums for a value and for extents, keeps them, and changes nothing else.
#[test]
fn a_full_store_is_repaired_in_place() {
    for kind in [Kind::Crc32, Kind::Sha256] {
        for iod in [single(b"a", 3000), array(b"a", 1, 0, 500), array(b"a", 1, 0, 3000)] {
            let dir = tempfile::tempdir().unwrap();
            let (file, oid, iods) = (dir.path().join("vos-0"), object(1), [iod]);
            let pool = VosPool::create_any_size(&config(&file, 256 << 10)).unwrap();
            let cont = pool.container(Uuid::nil(), true).unwrap();
            let [old, new] = [1, 2].map(|byte| vec![byte; iods[0].data_bytes().unwrap() as usize]);
            let sums = |data: &[u8]| Sums::of(Scheme { kind, chunk_bytes: 1024 }, &iods, &[data]).unwrap();
            let update =
                TxWrite::Update { oid, dkey: b"d".into(), flags: 0, iods: iods.to_vec().into(), data: old.clone() };
            cont.apply(5, &[TxWrite::Sums(sums(&old)), update]).unwrap();
            (2..).find(|number| put(&cont, object(*number), 6, b"d", &[single(b"a", 400)], &[0; 400]).is_err());
            let (before, commits) = ((pool.space(), cont.objects(None, 1).unwrap()), pool.commits());

            let mut scan = AkeyScan::new(AkeyPath { oid, dkey: b"d".into(), akey: b"a".into() }, 0..1);
            let Scrubbed::Value(stored) = cont.next_of_akey(&mut scan).unwrap() else { panic!("no version") };
            let Place::Arena { offset, .. } = stored.fetch.iods[0].places[0] else { panic!("not in the arena") };
            cont.rewrite(&stored, offset, &new).unwrap();
            assert!(pool.commits() > commits);
            for (chunk, sum) in sums(&new).bytes.chunks(kind.bytes()).enumerate() {
                cont.replace_checksum(&stored, chunk, sum).unwrap();
            }
            assert_eq!((pool.space(), cont.objects(None, 1).unwrap()), before);
            drop((stored, cont, pool));

            let pool = VosPool::open(&file, Durability::Process).unwrap();
            let cont = pool.container(Uuid::nil(), false).unwrap();
            assert_eq!(get(&pool, &cont, oid, 5, b"d", iods[0].clone()).unwrap(), new);
            assert_eq!(cont.fetch(oid, 5, b"d", 0, &iods).unwrap().iods[0].checks.sums, sums(&new).bytes[..]);
        }
    }
}

/// Aim: a store remembers damaged metadata and no other error, and a scrub goes on behind the damaged object.
#[test]
fn damaged_metadata_is_remembered() {
    let dir = tempfile::tempdir().unwrap();
    let (file, iods) = (dir.path().join("vos-0"), [single(b"a", 1)]);
    let pool = VosPool::create_any_size(&config(&file, 256 << 10)).unwrap();
    let cont = pool.container(Uuid::nil(), true).unwrap();
    put(&cont, object(1), 5, b"d", &iods, b"x").unwrap();
    assert!(pool.container(Uuid::max(), false).is_err() && pool.damage().is_none());
    let Place::Arena { offset, .. } = cont.fetch(object(1), 5, b"d", 0, &iods).unwrap().iods[0].places[0] else {
        panic!("not in the arena")
    };
    std::fs::File::options().write(true).open(&file).unwrap().write_all_at(&[1], offset - 1).unwrap();
    let mut pass = Scrub::default();
    assert!(cont.next_stored(&mut pass, 100).is_err() && pass.skip_object());
    assert!(matches!(cont.next_stored(&mut pass, 100), Ok(Scrubbed::Done)));
    assert_eq!(pool.damage().map(|error| error.code()), Some(Der::DF_INVAL));
}
