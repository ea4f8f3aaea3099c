//! The operations whose instructions are counted. Everything is settled beforehand: keys, sizes, epochs, the pool's map.

use daos_common::checksum::{Kind, Scheme, Sums};
use daos_common::oclass::ObjectClass;
use daos_common::placement::Placer;
use daos_common::pool_map::{DomainKind, PoolMap, RankPlace};
use daos_common::{Iod, IodKind, ObjectId, OperationId, Rank, Result, UnitOid};
use daos_vos::{Durability, PoolConfig, VosPool};
use daos_wire as wire;
use daos_wire::object::{DataPath, ObjHeader, ObjUpdateRequest};
use std::hint::black_box;
use uuid::Uuid;

const OBJECT: UnitOid = UnitOid { oid: ObjectId { lo: 1, hi: 0 }, shard: 0, layout: 0 };
/// Values in the store before anything is counted.
const FILLED: u64 = 20_000;
const VALUE_BYTES: usize = 4096;
/// Operations that are counted together.
const COUNTED: u64 = 1000;

/// Valgrind sets its counter to zero when this is called.
#[inline(never)]
pub fn counting_begins() {
    black_box("begin");
}

/// Valgrind writes its counter down when this is called.
#[inline(never)]
pub fn counting_ends() {
    // Other bytes than above: functions that are the same become one.
    black_box("end");
}

/// Runs all operations, in the order in which valgrind writes their counts down, and prints a line `NUMBER NAME` for each:
/// how many were counted together.
///
/// # Errors
/// Those of the store, of messages and of placement.
pub fn run() -> Result<()> {
    store()?;
    messages()?;
    placement()
}

fn count(name: &str, mut operation: impl FnMut(u64) -> Result<()>) -> Result<()> {
    // The first ones make tables, buffers and pages.
    (0..COUNTED).try_for_each(&mut operation)?;
    counting_begins();
    let outcome = (COUNTED..2 * COUNTED).try_for_each(&mut operation);
    counting_ends();
    println!("{COUNTED} {name}");
    outcome
}

fn dkey(number: u64) -> [u8; 8] {
    number.wrapping_mul(0x9e37_79b9_7f4a_7c15).to_le_bytes()
}

fn value() -> Vec<Iod> {
    vec![Iod { akey: b"value".into(), kind: IodKind::Single, size: VALUE_BYTES as u64, recxs: Vec::new(), flags: 0 }]
}

fn store() -> Result<()> {
    let dir = tempfile::tempdir()?;
    let pool = VosPool::create(&PoolConfig {
        path: dir.path().join("vos-0"),
        pool: Uuid::nil(),
        arena_bytes: 256 << 20,
        blob_bytes: 0,
        blob_threshold_bytes: u64::MAX,
        durability: Durability::Process,
    })?;
    let cont = pool.container(Uuid::nil(), true)?;
    // As an engine does for a container without snapshots.
    cont.set_snapshot_bound(0);
    let (iods, data) = (value(), [7u8; VALUE_BYTES]);
    let mut epoch = 0;
    let mut put = |number| {
        epoch += 1;
        let dkey = dkey(number);
        let mut update = cont.reserve_update(OBJECT, epoch, &dkey, 0, &iods)?;
        let place = update.places()[0];
        update.bytes_mut(place).copy_from_slice(&data);
        update.commit()
    };
    (0..FILLED).try_for_each(&mut put)?;
    count("VOS update, 4 KiB, new dkey", |number| put(FILLED + number))?;
    count("VOS update, 4 KiB, new version", put)?;
    let mut back = [0u8; VALUE_BYTES];
    count("VOS fetch, 4 KiB", |number| {
        let fetch = cont.fetch(OBJECT, u64::MAX, &dkey(number * 7), 0, &iods)?;
        back.copy_from_slice(pool.bytes(&fetch, fetch.iods[0].places[0]));
        black_box(&back);
        Ok(())
    })
}

fn messages() -> Result<()> {
    let (iods, data) = (value(), [7u8; VALUE_BYTES]);
    let sums = Sums::of(Scheme { kind: Kind::Crc32, chunk_bytes: 32 << 10 }, &iods, &[&data])?;
    let request = ObjUpdateRequest {
        header: ObjHeader {
            pool: Uuid::from_u128(1),
            cont_handle: Uuid::from_u128(2),
            oid: OBJECT,
            map_version: 3,
            epoch: 0,
            flags: 0,
        },
        operation: OperationId { session: 4, slot: 5, sequence: 6 },
        dkey: b"dkey".into(),
        iods: iods.into(),
        data: DataPath::Inline,
        sums: Some(sums),
    };
    count("encode an update's request", |_| {
        black_box(wire::encode(black_box(&request))?);
        Ok(())
    })?;
    let bytes = wire::encode(&request)?;
    count("decode an update's request", |_| {
        black_box(wire::decode::<ObjUpdateRequest>(black_box(&bytes))?);
        Ok(())
    })
}

fn placement() -> Result<()> {
    let place = |rank| RankPlace { rank: Rank(rank), targets: 8, fault_domain: String::new() };
    let map = PoolMap::from_ranks(1, &(0..64).map(place).collect::<Vec<_>>())?;
    let placer = Placer::new(&map, DomainKind::Node)?;
    for class in ["S1", "RP_3G1", "EC_8P2G1"] {
        let id = ObjectClass::from_name(class)?.id();
        count(&format!("place an object of class {class}, 64 ranks"), |lo| {
            black_box(placer.layout(ObjectId { lo, hi: 0 }.with_class(0, id))?);
            Ok(())
        })?;
    }
    Ok(())
}
