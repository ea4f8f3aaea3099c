//! Devices that fail, or do half of what they were asked for.

use super::data::{fetch, single, update, write_nvme};
use super::world::World;
use daos_common::Result;
use daos_wire::Opcode;
use daos_wire::mgmt::{DebugAction, DebugReply, DebugRequest};
use rand::{RngExt, SeedableRng, rngs::StdRng};
use std::collections::BTreeMap;
use std::time::{Duration, Instant};

const BYTES: usize = 10_000;
/// `DAOS_NVME_WRITE_ERR`, `DAOS_NVME_READ_ERR`, some times.
const WRITE: u64 = 0x201_0051;
const READ: u64 = 0x201_0052;

/// Aim: passing errors, whether EIO or ENOSPC, are retried and transfers cut short are completed. While an error lasts, no write is
/// acknowledged and no read answered with data. Afterwards the device returns by itself, with all that was acknowledged.
#[test]
fn failing_device() {
    let mut world = World::empty(write_nvme);
    world.start_program_with("DAOS_FAULT_INJECTION", "1");
    let (_, handle) = world.make_writable(64 << 20);
    let set = |key, value, extra| {
        let request = DebugRequest { action: DebugAction::Parameter { key, value, extra }, all: false };
        world.ask::<_, DebugReply>(0, Opcode::Debug, &request).unwrap();
    };
    let seed = daos_seeds::seed();
    println!("seed {seed}");
    let mut rng = StdRng::seed_from_u64(seed);
    let put = |dkey: &str, fill: u8| update(&world, handle, dkey, vec![single("s", BYTES as u64)], &[fill; BYTES]);
    let get = |dkey: &str| -> Result<Vec<u8>> {
        Ok(fetch(&world, handle, dkey, vec![single("s", 0)], vec![BYTES as u64])?.1)
    };
    let mut stored = BTreeMap::<String, u8>::new();
    for _ in 0..80 {
        let (dkey, fill) = (format!("d{}", rng.random_range(0..40)), rng.random());
        let errno = [0u64, 5, 28][rng.random_range(0..3)];
        let reads = rng.random_bool(0.5) && stored.contains_key(&dkey);
        set(1, errno, 0);
        set(0, if reads { READ } else { WRITE }, 1);
        let outcome = match reads {
            true => get(&dkey).map(|bytes| assert!(bytes == [stored[&dkey]; BYTES], "{dkey} reads wrong")),
            false => put(&dkey, fill).map(|_| _ = stored.insert(dkey.clone(), fill)),
        };
        set(0, 0, 0);
        outcome.unwrap();
    }
    let all_there = || stored.iter().all(|(dkey, fill)| get(dkey).unwrap() == [*fill; BYTES]);
    assert!(all_there());

    set(1, 5, 0);
    for fault in [READ, WRITE] {
        set(0, fault, u64::MAX);
        assert!(if fault == READ { get(stored.keys().next().unwrap()).is_err() } else { put("refused", 1).is_err() });
        set(0, 0, 0);
        let began = Instant::now();
        while let Err(error) = put("late", 1) {
            assert!(began.elapsed() < Duration::from_secs(60), "the device doesn't return: {error}");
            std::thread::sleep(Duration::from_millis(100));
        }
    }
    assert!(all_there());
    world.stop();
}
