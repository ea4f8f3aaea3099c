//! Bits that flip in metadata: on the medium while the store is closed, or under an open one.
//!
//! After each flip everything is read. A read gives what was written or an error; what the reads don't notice the
//! consistency check must, unless the bit means nothing (a free entry of a node, the log of what was applied).
//! `VOS_FLIPS` says how many, `SEED` replays a run.

use super::{array, config, env, object, put, single};
use crate::{Durability, Item, PoolConfig, Stored, TreePlace, VosCont, VosPool};
use daos_common::{Epoch, Iod, IodKind, Recx, Result, UnitOid};
use daos_wire::object::{ListKind, Listed};
use rand::rngs::StdRng;
use rand::{RngExt, SeedableRng};
use std::ops::Range;
use std::path::Path;
use uuid::Uuid;
use xxhash_rust::xxh3::Xxh3;

const CONT: Uuid = Uuid::from_u128(3);
/// What is used of the header, and the root block.
const HEADER: u64 = 4096 + 32;

fn make(path: &Path) -> VosPool {
    let config = PoolConfig { blob_bytes: 4 << 20, blob_threshold_bytes: 1000, ..config(path, 512 << 10) };
    let pool = VosPool::create_any_size(&config).unwrap();
    let cont = pool.container(CONT, true).unwrap();
    for number in 0..120u64 {
        for kind in [0u64, 4, 7] {
            let mut oid = object(kind);
            oid.oid.hi = kind << 56;
            let size = if number.is_multiple_of(40) { 5000 } else { 20 };
            let (dkey, data) = (number.to_be_bytes(), vec![number as u8; size as usize]);
            put(&cont, oid, 100 + number, &dkey, &[single(b"single 1", size)], &data).unwrap();
            put(&cont, oid, 100 + number, b"an array", &[array(b"extents.", 1, number * 15, 20)], &data[..20]).unwrap();
        }
    }
    cont.punch(object(0), 150, &[&7u64.to_be_bytes()], &[], 0).unwrap();
    cont.dtx().prepare(Uuid::from_u128(1), 600, b"what is promised", &[]).unwrap();
    cont.dtx().decide(Uuid::from_u128(2), 601, b"what is decided", &[]).unwrap();
    pool
}

/// The bytes of values in the arena: their bits are not metadata.
fn data_of(pool: &VosPool, place: &TreePlace, all: &mut Vec<Range<u64>>) {
    let mut below = Vec::new();
    pool.inspect()
        .items(place, &mut |item| {
            match item {
                Item::Container(container) => below.push(TreePlace { container: Some(container), ..place.clone() }),
                Item::Object { oid, .. } => below.push(TreePlace { object: Some(oid), ..place.clone() }),
                Item::Key { key, .. } if place.dkey.is_none() => {
                    below.push(TreePlace { dkey: Some(key), ..place.clone() })
                }
                Item::Key { key, .. } => below.push(TreePlace { akey: Some(key), ..place.clone() }),
                Item::Single { size, stored: Stored::Arena(off), .. } => all.push(off..off + size),
                Item::Extent { recx, record_bytes, stored: Stored::Arena(off), .. } => {
                    all.push(off..off + recx.nr * record_bytes);
                }
                Item::Single { .. } | Item::Extent { .. } => {}
            }
            true
        })
        .unwrap();
    below.iter().for_each(|place| data_of(pool, place, all));
}

fn keys(cont: &VosCont, oid: UnitOid, epoch: Epoch, what: &ListKind, dkey: &[u8]) -> Result<Vec<Vec<u8>>> {
    let reply = cont.list(oid, epoch, what, dkey, b"", 10_000, 1 << 20)?;
    assert!(reply.eof);
    Ok(if let Listed::Keys(keys) = reply.entries { keys.to_vecs() } else { Vec::new() })
}

/// A digest of all that a reader can see at some epochs, and of what is kept of transactions.
fn contents(pool: &VosPool) -> Result<u64> {
    let mut digest = Xxh3::new();
    for cont in pool.containers()? {
        let cont = pool.container(cont, false)?;
        cont.dtx().transactions()?.iter().for_each(|entry| digest.update(format!("{entry:?}").as_bytes()));
        digest.update(&cont.conflicts().aggregated_to()?.to_le_bytes());
        for epoch in [140, 180, Epoch::MAX] {
            let Listed::Objects(objects) = cont.list(object(0), epoch, &ListKind::Objects, b"", b"", 100, 0)?.entries
            else {
                panic!("not objects")
            };
            for oid in objects {
                digest.update(format!("{oid:?}").as_bytes());
                for dkey in keys(&cont, oid, epoch, &ListKind::Dkeys, b"")? {
                    for akey in keys(&cont, oid, epoch, &ListKind::Akeys, &dkey)? {
                        read(pool, &cont, (oid, epoch), &dkey, akey, &mut digest)?;
                    }
                    digest.update(&dkey);
                }
            }
        }
    }
    Ok(digest.digest())
}

fn read(
    pool: &VosPool,
    cont: &VosCont,
    (oid, epoch): (UnitOid, Epoch),
    dkey: &[u8],
    akey: Vec<u8>,
    digest: &mut Xxh3,
) -> Result<()> {
    digest.update(&akey);
    let extents = Iod { kind: IodKind::Array, recxs: vec![Recx { idx: 0, nr: 2000 }], ..single(&akey, 0) };
    let fetch = cont.fetch(oid, epoch, dkey, 0, &[single(&akey, 0), extents])?;
    for fetched in &fetch.iods {
        digest.update(&fetched.size.to_le_bytes());
        for place in &fetched.places {
            match place {
                crate::Place::Arena { .. } => digest.update(pool.bytes(&fetch, *place)),
                other => digest.update(format!("{other:?}").as_bytes()),
            }
        }
    }
    Ok(())
}

#[derive(Default, Debug)]
struct Tally {
    injected: u64,
    by_opening: u64,
    by_reading: u64,
    by_check: u64,
    meaningless: u64,
    missed: u64,
}

/// Aim: a bit that flips anywhere in the metadata never changes what is read, and is found where it means anything.
#[test]
fn flipped_bits_are_found() {
    let seed = daos_seeds::seed();
    let flips = env("VOS_FLIPS", 800);
    println!("SEED={seed} VOS_FLIPS={flips}");
    let mut rng = StdRng::seed_from_u64(seed);
    let dir = tempfile::tempdir().unwrap();
    let path = dir.path().join("vos-0");
    let pool = make(&path);
    let (expected, mut data) = (contents(&pool).unwrap(), Vec::new());
    data_of(&pool, &TreePlace::default(), &mut data);
    let layout = pool.inner().state.borrow().arena.layout().clone();
    // Small ones as often as large ones.
    let regions = [
        0..HEADER,
        layout.log_off..layout.log_off + 64,
        layout.map_off..layout.data_off,
        layout.data_off..pool.check().counts.arena_bytes + 4096,
    ];
    drop(pool);
    let mut image = std::fs::read(&path).unwrap();
    let mut tally = Tally::default();
    while tally.injected < flips {
        let at = rng.random_range(regions[tally.injected as usize % regions.len()].clone());
        if data.iter().any(|range| range.contains(&at)) {
            continue;
        }
        let bit = 1 << rng.random_range(0..8);
        tally.injected += 1;
        image[at as usize] ^= bit;
        std::fs::write(&path, &image).unwrap();
        image[at as usize] ^= bit;
        let Ok(pool) = VosPool::open(&path, Durability::Process) else {
            tally.by_opening += 1;
            continue;
        };
        match contents(&pool) {
            Err(_) => tally.by_reading += 1,
            // A clock that starts at it must be later than all there is, and not far ahead.
            Ok(found) if found != expected || !(601..=1 << 16).contains(&pool.newest_epoch().unwrap()) => {
                println!("missed: bit {bit} of byte {at}");
                tally.missed += 1;
            }
            Ok(_) if !pool.check().is_sound() => tally.by_check += 1,
            Ok(_) => tally.meaningless += 1,
        }
    }
    println!("{tally:?}");
    assert_eq!(tally.missed, 0);
}
