//! Devices that grow, and devices that are added.

use super::rig::{Rig, id};
use crate::storage::tier::record::SLOTS;
use daos_blob::BlobCopy;
use daos_common::Der;
use std::collections::BTreeMap;
use std::path::Path;

const FIXTURE: &str =
    concat!(env!("CARGO_MANIFEST_DIR"), "/../../compat-tests/released/systems/pool-service-12/added-device.json");

/// An engine's record of slots, and the blocks of its disks without their trailing zeros.
#[derive(serde::Serialize, serde::Deserialize)]
struct Stored {
    slots: serde_json::Value,
    disks: [BTreeMap<u64, Vec<u8>>; 2],
}

fn record_fixture(rig: &Rig) {
    let trimmed =
        |(at, block): (&u64, &Vec<u8>)| Some((*at, block[..=block.iter().rposition(|byte| *byte != 0)?].to_vec()));
    let stored = Stored {
        slots: serde_json::from_slice(&std::fs::read(rig.home.path().join(SLOTS)).unwrap()).unwrap(),
        disks: rig.disks.each_ref().map(|disk| disk.get().blocks.iter().filter_map(trimmed).collect()),
    };
    std::fs::write(FIXTURE, serde_json::to_vec(&stored).unwrap()).unwrap();
}

fn write(rig: &Rig, target: u32, fill: u8) {
    rig.run(rig.write(&rig.blob(target), fill)).unwrap();
}

fn copy_round(copy: &mut BlobCopy) {
    copy.begin_round().unwrap();
    while copy.pending_bytes() > 0 {
        copy.step().unwrap();
    }
}

/// Aim: what a device gains is used without a restart, and is still there after one.
#[test]
fn a_grown_device_is_used() {
    let mut rig = Rig::new();
    write(&rig, 0, 1);
    assert_eq!(rig.tiers.create(id(0), 12 << 20).unwrap_err().code(), Der::NOSPACE);
    rig.disks[0].get().added_bytes = 8 << 20;
    assert!(rig.until(|| rig.tiers.create(id(0), 12 << 20).is_ok()) < 10);
    rig.restart(&["a", "b"]);
    assert_eq!((rig.tiers.blobs()[&id(0)], rig.read(0)), (12 << 20, Ok(1)));
}

/// Aim: a target moves with what was written during its copy, also after a crash. The labels alone tell where it is.
#[test]
fn an_added_device_takes_a_target() {
    let mut rig = Rig::on(&["a"]);
    write(&rig, 0, 1);
    rig.restart(&["a", "b"]);
    let added = rig.tiers.unused_devices()[0].uuid;
    rig.tiers.add(added).unwrap();
    for (fill, commits) in [(2, false), (3, true)] {
        assert_eq!(rig.tiers.filling(), [added]);
        let (planned, mut copy) = rig.tiers.begin_move(added).unwrap().unwrap();
        copy_round(&mut copy);
        write(&rig, planned.target, fill);
        if commits {
            copy_round(&mut copy);
            rig.tiers.commit_move(planned, &copy).unwrap();
        }
        drop(copy);
        rig.restart(&["a", "b"]);
        assert_eq!([rig.read(0), rig.read(1)], [Ok(1), Ok(fill)]);
    }
    assert!(rig.tiers.begin_move(added).unwrap().is_none());
    write(&rig, 1, 4);
    rig.until(|| rig.tiers.devices(0)[0].free_bytes == rig.tiers.devices(0)[1].free_bytes);
    if std::env::var_os("DAOS_RECORD_FORMATS").is_some() && !Path::new(FIXTURE).exists() {
        record_fixture(&rig);
    }
    std::fs::remove_file(rig.home.path().join(SLOTS)).unwrap();
    rig.restart(&["b", "a"]);
    assert_eq!([rig.read(0), rig.read(1)], [Ok(1), Ok(4)]);
}

/// Aim: version 2 of labels and slots is read as it was stored.
#[test]
fn a_stored_added_device_opens() {
    let stored: Stored = serde_json::from_slice(&std::fs::read(FIXTURE).unwrap()).unwrap();
    let mut rig = Rig::new();
    rig.owner.engine = serde_json::from_value(stored.slots["engine"].clone()).unwrap();
    std::fs::write(rig.home.path().join(SLOTS), stored.slots.to_string()).unwrap();
    for (disk, mut blocks) in rig.disks.iter().zip(stored.disks) {
        blocks.values_mut().for_each(|block| block.resize(4096, 0));
        disk.get().blocks = blocks;
    }
    rig.restart(&["a", "b"]);
    assert_eq!([rig.read(0), rig.read(1)], [Ok(1), Ok(4)]);
}
