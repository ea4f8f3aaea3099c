//! Devices that fail, or do half of what they were asked for.

use super::data::{fetch, single, update, write_nvme};
use super::world::{World, code};
use daos_common::{Der, Result};
use daos_wire::Opcode;
use daos_wire::mgmt::{DebugAction, DebugReply, DebugRequest};
use rand::{Rng, SeedableRng, rngs::StdRng};
use std::collections::BTreeMap;
use std::time::{Duration, Instant};

/// Errors that the device may have before it is taken out of use.
const BORNE: u32 = 79;
const BYTES: usize = 10_000;
/// `DAOS_NVME_WRITE_ERR`, `DAOS_NVME_READ_ERR`, some times.
const WRITE: u64 = 0x201_0051;
const READ: u64 = 0x201_0052;

/// Aim: a failed write is never acknowledged and a failed read never answered with data, whether it is EIO or ENOSPC; transfers cut
/// short are completed; what was acknowledged is there. After too many errors the device takes no more writes and is still read.
#[test]
fn failing_device() {
    let mut world = World::empty(|dir| {
        let conf = write_nvme(dir)?;
        let mut text: serde_json::Value = serde_json::from_slice(&std::fs::read(&conf).unwrap()).unwrap();
        text["auto_faulty"] = serde_json::json!({ "max_io_errs": BORNE, "max_csum_errs": 1 });
        std::fs::write(&conf, text.to_string()).unwrap();
        Some(conf)
    });
    world.start_program_with("DAOS_FAULT_INJECTION", "1");
    let (_, handle) = world.make_writable(64 << 20);
    let set = |key, value, extra| {
        let request = DebugRequest { action: DebugAction::Parameter { key, value, extra }, all: false };
        world.ask::<_, DebugReply>(0, Opcode::Debug, &request).unwrap();
    };
    let seed = rand::random();
    println!("seed {seed}");
    let mut rng = StdRng::seed_from_u64(seed);
    let put = |dkey: &str, fill: u8| update(&world, handle, dkey, vec![single("s", BYTES as u64)], &[fill; BYTES]);
    let get = |dkey: &str| -> Result<Vec<u8>> {
        Ok(fetch(&world, handle, dkey, vec![single("s", 0)], vec![BYTES as u64])?.1)
    };
    let (mut stored, mut errors, mut shortened, mut missed) = (BTreeMap::<String, u8>::new(), 0, 0, 0);
    while errors <= BORNE {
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
        match (errno, outcome) {
            (0, outcome) => {
                outcome.unwrap();
                shortened += 1;
            }
            // The engine makes room and writes again; whether that holds is seen below.
            (28, Ok(())) if !reads => errors += 1,
            (_, Ok(())) => missed += 1,
            (errno, Err(error)) => {
                assert_eq!(error.code(), if errno == 5 { Der::IO } else { Der::NOSPACE }, "{error}");
                errors += 1;
            }
        }
    }
    println!("injected {} errors, found {errors}, missed {missed}; {shortened} transfers cut short", errors + missed);
    assert_eq!(missed, 0);
    let all_there = || stored.iter().all(|(dkey, fill)| get(dkey).unwrap() == [*fill; BYTES]);
    assert!(all_there());

    let began = Instant::now();
    while put("late", 1).is_ok() {
        assert!(began.elapsed() < Duration::from_secs(30), "the device is still in use");
        std::thread::sleep(Duration::from_millis(100));
    }
    assert_eq!(code(put("later", 1)), Der::NVME_IO);
    assert!(all_there());
    world.stop();
}
