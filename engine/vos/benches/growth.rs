//! How costs grow with the number of keys: a table for 10^5, 10^6 and 10^7 dkeys with one value each, `VOS_KEYS` at most.
//! Values of 64 B are in the arena, those of 4 KiB on the data tier, of which only the places are managed here.
//! Times are those that the thread had a core.

#![allow(missing_docs)]

use daos_common::{Iod, IodKind, ObjectId, UnitOid};
use daos_vos::{Durability, Place, PoolConfig, VosCont, VosPool};
use daos_wire::object::ListKind;
use std::time::Duration;
use uuid::Uuid;

const OBJECT: UnitOid = UnitOid { oid: ObjectId { lo: 1, hi: 0 }, shard: 0, layout: 0 };
/// Operations in a measurement.
const SAMPLE: u64 = 20_000;
const LISTED: u32 = 1000;

fn core_time() -> Duration {
    let now = rustix::time::clock_gettime(rustix::time::ClockId::ThreadCPUTime);
    Duration::new(now.tv_sec as u64, now.tv_nsec as u32)
}

/// Nanoseconds of each of so many operations.
fn each(count: u64, mut operation: impl FnMut(u64)) -> f64 {
    let begin = core_time();
    (0..count).for_each(&mut operation);
    (core_time() - begin).as_nanos() as f64 / count as f64
}

fn dkey(number: u64) -> [u8; 8] {
    number.wrapping_mul(0x9e37_79b9_7f4a_7c15).to_le_bytes()
}

struct Store {
    cont: VosCont,
    iods: [Iod; 1],
    data: Vec<u8>,
    epoch: u64,
}

impl Store {
    fn put(&mut self, number: u64) {
        self.epoch += 1;
        let dkey = dkey(number);
        let mut update = self.cont.reserve_update(OBJECT, self.epoch, &dkey, 0, &self.iods).expect("room");
        let place = update.places()[0];
        if !matches!(place, Place::Blob { .. }) {
            update.bytes_mut(place).copy_from_slice(&self.data);
        }
        update.commit().expect("a commit");
    }
}

fn main() {
    let most = std::env::var("VOS_KEYS").ok().and_then(|keys| keys.parse().ok()).unwrap_or(10_000_000);
    let titles = ["value", "keys", "update", "fetch", "list", "punch", "arena"];
    println!("{}", titles.map(|title| format!("{title:>12}")).concat());
    for size in [64u64, 4096] {
        let dir = tempfile::tempdir().expect("a directory for the store");
        let config = PoolConfig {
            path: dir.path().join("vos-0"),
            pool: Uuid::nil(),
            arena_bytes: (64 << 20) + most * 600,
            blob_bytes: if size == 64 { 0 } else { (most + SAMPLE) * 2 * size },
            blob_threshold_bytes: 64,
            durability: Durability::Process,
        };
        let pool = VosPool::create(&config).expect("a store");
        let cont = pool.container(Uuid::nil(), true).expect("a container");
        cont.set_snapshot_bound(0);
        let iods = [Iod { akey: b"value".into(), kind: IodKind::Single, size, recxs: Vec::new(), flags: 0 }];
        let mut store = Store { cont, iods, data: vec![7; size as usize], epoch: 0 };
        let (mut keys, before) = (0, pool.space().arena_free);
        for goal in [100_000, 1_000_000, 10_000_000].into_iter().filter(|goal| *goal <= most) {
            (keys..goal).for_each(|number| store.put(number));
            keys = goal;
            let arena = (before - pool.space().arena_free) as f64 / keys as f64;
            // Far apart, so that none finds what the one before it had in the cache.
            let known = |at: u64| at.wrapping_mul(7_919_999) % goal;
            let update = each(SAMPLE, |at| store.put(goal + at));
            let fetch = each(SAMPLE, |at| {
                let found = store.cont.fetch(OBJECT, u64::MAX, &dkey(known(at)), 0, &store.iods).expect("a fetch");
                assert_eq!(found.iods[0].size, size);
            });
            let mut anchor = Vec::new();
            let list = each(100, |_| {
                let reply = store.cont.list(OBJECT, u64::MAX, &ListKind::Dkeys, b"", &anchor, LISTED, 1 << 20);
                let reply = reply.expect("a list");
                anchor = if reply.eof { Vec::new() } else { reply.anchor };
            });
            let punch = each(SAMPLE, |at| {
                store.epoch += 1;
                store.cont.punch(OBJECT, store.epoch, &[&dkey(goal + at)], &[], 0).expect("a punch");
            });
            let times = [update, fetch, list / f64::from(LISTED), punch].map(|ns| format!("{ns:>9.0} ns")).concat();
            println!("{:>12}{keys:>12}{times}{arena:>10.0} B", format!("{size} B"));
        }
    }
}
