//! Aggregation joins neighbouring extents.

use super::{array, config, get, object};
use crate::{Aggregation, Item, TreePlace, VosCont, VosPool};
use daos_common::checksum::{Kind, Scheme, Sums};
use daos_common::head::FIRST_DKEY;
use daos_common::ids::TYPE_BYTE_ARRAY;
use daos_common::{Epoch, Recx};
use uuid::Uuid;

const SIZE: u64 = 100;

fn put(cont: &VosCont, epoch: Epoch, number: u64, scheme: Option<Scheme>) {
    let iods = [array(b"a", 2, number * SIZE / 2, SIZE / 2)];
    let data = vec![number as u8; SIZE as usize];
    let sums = scheme.map(|scheme| Sums::of(scheme, &iods, &[&data]).unwrap());
    let mut update = cont.reserve_summed(object(1), epoch, b"d", 0, &iods, sums.as_ref()).unwrap();
    let place = update.places()[0];
    update.bytes_mut(place).copy_from_slice(&data);
    update.commit().unwrap();
}

fn extents(pool: &VosPool) -> Vec<(Epoch, Recx)> {
    let place = TreePlace {
        container: Some(Uuid::nil()),
        object: Some(object(1)),
        dkey: Some(b"d".to_vec()),
        akey: Some(b"a".to_vec()),
    };
    let mut all = Vec::new();
    pool.inspect()
        .items(&place, &mut |item| {
            let Item::Extent { epoch, recx, .. } = item else { panic!("not an extent") };
            all.push((epoch, recx));
            true
        })
        .unwrap();
    all
}

fn aggregate(cont: &VosCont, epochs: std::ops::RangeInclusive<Epoch>) {
    let mut pass = Aggregation::new(epochs);
    while !cont.aggregate(&mut pass, 3).unwrap() {}
}

/// Aim: small neighbours become few large extents with the same data and sound checksums, in less space, and passes leave these
/// alone; a snapshot between them keeps its view.
#[test]
fn neighbours_are_joined() {
    for scheme in [
        None,
        Some(Scheme { kind: Kind::Crc32, chunk_bytes: 1024 }),
        Some(Scheme { kind: Kind::Sha1, chunk_bytes: 1 << 20 }),
    ] {
        let dir = tempfile::tempdir().unwrap();
        let pool = VosPool::create(&config(&dir.path().join("vos-0"), 16 << 20)).unwrap();
        let cont = pool.container(Uuid::nil(), true).unwrap();
        let expected: Vec<u8> = (0..2000 * SIZE).map(|at| (at / SIZE) as u8).collect();
        for number in 0..2000 {
            put(&cont, 10 + number, number, scheme);
        }
        let before = pool.space().arena_free;
        let read = |epoch| get(&pool, &cont, object(1), epoch, b"d", array(b"a", 0, 0, 1000 * SIZE)).unwrap();
        aggregate(&cont, 0..=1009);
        assert!(extents(&pool).len() < 1000 + 40, "{}", extents(&pool).len());
        assert!(read(1009)[..1000 * SIZE as usize] == expected[..1000 * SIZE as usize]);
        assert!(read(1009)[1000 * SIZE as usize..].iter().all(|byte| *byte == 0));
        aggregate(&cont, 1010..=3000);
        // What was joined may be joined once more.
        aggregate(&cont, 0..=1009);
        aggregate(&cont, 1010..=3001);
        let joined = extents(&pool);
        assert!(joined.len() < 12, "{}", joined.len());
        assert!(joined.iter().all(|(epoch, recx)| (recx.idx + recx.nr <= 500 * SIZE) == (*epoch <= 1009)));
        assert!(read(Epoch::MAX) == expected);
        assert!(pool.space().arena_free > before + 2000 * 20);
        aggregate(&cont, 0..=1009);
        aggregate(&cont, 1010..=3002);
        assert_eq!(extents(&pool), joined);
        let fetch = cont.fetch(object(1), Epoch::MAX, b"d", 0, &[array(b"a", 0, 7, 900 * SIZE)]).unwrap();
        let checks = &fetch.iods[0].checks;
        assert_eq!(checks.chunks.is_empty(), scheme.is_none());
        for (index, chunk) in checks.chunks.iter().enumerate() {
            let mut sum = Vec::new();
            checks.kind.unwrap().sum(pool.bytes(&fetch, chunk.stored), &mut sum);
            assert_eq!(sum, checks.sum(index));
        }
        drop(fetch);
        assert!(pool.check().is_sound());
    }
}

/// Aim: a small file takes no more memory with a checksum for each block, whether it was written at once or joined.
#[test]
fn small_files_have_one_checksum() {
    let data = Vec::from_iter((0..30_000).map(|at| (at % 251) as u8));
    let free_with = |chunk_bytes: u32, piece_bytes: usize| {
        let dir = tempfile::tempdir().unwrap();
        let pool = VosPool::create(&config(&dir.path().join("vos-0"), 16 << 20)).unwrap();
        let cont = pool.container(Uuid::nil(), true).unwrap();
        let mut file = object(1);
        file.oid = file.oid.with_class(TYPE_BYTE_ARRAY, file.oid.class());
        for (number, piece) in (0..).zip(data.chunks(piece_bytes)) {
            let iods = [array(b"0", 1, number * piece_bytes as u64, piece.len() as u64)];
            let sums = Sums::of(Scheme { kind: Kind::Crc32, chunk_bytes }, &iods, &[piece]).unwrap();
            let mut update = cont.reserve_summed(file, 10 + number, &FIRST_DKEY, 0, &iods, Some(&sums)).unwrap();
            let place = update.places()[0];
            update.bytes_mut(place).copy_from_slice(piece);
            update.commit().unwrap();
        }
        aggregate(&cont, 0..=100);
        let fetch = cont.fetch(file, Epoch::MAX, &FIRST_DKEY, 0, &[array(b"0", 1, 0, data.len() as u64)]).unwrap();
        assert!(Kind::Crc32.is_sum_of(&fetch.iods[0].checks.sums, &data));
        pool.space().arena_free
    };
    for piece_bytes in [data.len(), 10_240] {
        assert_eq!(free_with(4 << 10, piece_bytes), free_with(32 << 10, piece_bytes));
    }
}
