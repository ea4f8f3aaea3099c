//! Devices that are renamed, missing, foreign, old and replaced.

use super::rig::{Disk, POOL, Rig, id};
use crate::storage::directory::{PoolRecord, Storage};
use crate::storage::tier::Replacement;
use crate::storage::tier::devices::DeviceState;
use crate::storage::tier::devices::FaultKind::Missing;
use crate::storage::tier::probation::{Evidence, Sample};
use crate::storage::tier::record::SLOTS;
use daos_common::Der;
use std::sync::Arc;

const LABEL_BLOCKS: [u64; 2] = [2, 3];

fn forget_slots(rig: &Rig) {
    std::fs::remove_file(rig.home.path().join(SLOTS)).unwrap();
}

/// As an engine before labels left it.
fn unlabelled() -> Rig {
    let rig = Rig::new();
    let storage = Storage::open(rig.home.path(), rig.home.path()).unwrap();
    storage.adopt(POOL, &PoolRecord::new(2, 1 << 20, Vec::new())).unwrap();
    rig.disks.iter().for_each(|disk| disk.get().blocks.retain(|block, _| !LABEL_BLOCKS.contains(block)));
    forget_slots(&rig);
    rig
}

/// Aim: devices are found in any order and under a neighbour's name, also without the record; a foreign one isn't touched.
#[test]
fn names_do_not_count() {
    let (mut rig, other) = (Rig::new(), Rig::new());
    let (uuids, foreign) = (rig.uuids(), other.disks[0].get().blocks.clone());
    rig.plug("a", &other.disks[0]);
    rig.restart(&["b", "a"]);
    assert_eq!((rig.faults(), rig.tiers.next_replacement(&[0])), ([Some(Missing), None], None));
    let refused = rig.tiers.replace(Replacement { old: uuids[0], new: other.uuids()[0] }).unwrap_err();
    assert!(refused.message().contains("belongs to engine"), "{refused}");
    rig.plug("neighbour", &rig.disks[0]);
    rig.until(|| rig.faults() == [None, None]);
    forget_slots(&rig);
    rig.restart(&["b", "a"]);
    assert_eq!((rig.faults(), rig.uuids()), ([None, None], uuids));
    assert!(other.disks[0].get().blocks == foreign);
}

/// Aim: the engine starts with a device that is blank, dead, hung or damaged, and writes nothing to it.
#[test]
fn unusable_at_the_start() {
    let mut rig = Rig::new();
    let disks = <[Arc<Disk>; 4]>::default();
    disks[1].get().unreadable_from = Some(0);
    disks[2].get().is_stalled = true;
    disks[3].get().blocks = rig.disks[0].get().blocks.clone().split_off(&2);
    for (number, disk) in disks.iter().enumerate() {
        let before = disk.get().blocks.clone();
        rig.plug("a", disk);
        rig.restart(&["a", "b"]);
        rig.pass(4);
        assert_eq!((rig.faults(), rig.read(1)), ([Some(Missing), None], Ok(0)));
        assert_eq!(rig.tiers.next_replacement(&[0]).is_some(), number == 0);
        assert!(disk.get().blocks == before);
    }
}

/// Aim: each block of the header may be lost, one after the other: opening repairs it.
#[test]
fn header_is_repaired() {
    let mut rig = Rig::new();
    let blocks: Vec<u64> = rig.disks[0].get().blocks.keys().copied().collect();
    for block in blocks {
        rig.disks[0].get().blocks.remove(&block);
        forget_slots(&rig);
        rig.restart(&["a", "b"]);
        assert_eq!(rig.read(0), Ok(0), "block {block}");
    }
}

/// Aim: a blank device of any name replaces one with a fault, on a command or where there is no other choice. The old one stays
/// out and whole when it returns, and can be put back.
#[test]
fn replacement() {
    let mut rig = Rig::new();
    rig.run(rig.write(&rig.blob(0), 5)).unwrap();
    let old = rig.uuids()[0];
    ["c", "d"].iter().for_each(|name| rig.plug(name, &Arc::default()));
    rig.restart(&["b", "c", "d"]);
    assert_eq!(rig.tiers.next_replacement(&[0]), None);
    rig.restart(&["b", "c"]);
    let blank = rig.tiers.unused_devices().remove(0);
    let new = blank.uuid;
    assert!(matches!(blank.state, DeviceState::New));
    assert_eq!([0, 1].map(|target| rig.tiers.next_replacement(&[target])), [Some(Replacement { old, new }), None]);
    assert_eq!(rig.tiers.replace(Replacement { old: rig.uuids()[1], new }).unwrap_err().code(), Der::BUSY);
    rig.tiers.replace(Replacement { old, new }).unwrap();
    rig.tiers.create(id(0), 1 << 20).unwrap();
    rig.restart(&["a", "b", "c"]);
    assert_eq!((rig.uuids()[0], rig.read(0)), (new, Ok(0)));

    rig.tiers.set_faulty(new, true).unwrap();
    rig.tiers.replace(Replacement { old: new, new: old }).unwrap();
    rig.restart(&["a", "b", "c"]);
    assert_eq!((rig.faults(), rig.read(0)), ([None, None], Ok(5)));
}

/// Aim: a destroy reaches a device that was away, also over a restart. Without pools, targets are dealt anew over changed devices.
#[test]
fn destroy_is_recorded() {
    let mut rig = Rig::new();
    rig.unplug("a");
    rig.restart(&["a", "b"]);
    rig.tiers.destroy(POOL).unwrap();
    rig.plug("a", &rig.disks[0]);
    rig.restart(&["a", "b"]);
    assert_eq!(rig.faults(), [None, None]);
    assert!(rig.tiers.devices(0).iter().all(|device| device.free_bytes == device.total_bytes));
    rig.restart(&["b"]);
    assert_eq!((rig.faults(), &rig.tiers.devices(0)[0].targets), ([None, None], &vec![0, 1]));
}

/// Aim: devices without labels are told apart by their targets, and those of two engines by samples. Only then are they written to.
#[test]
fn devices_without_labels() {
    let (mut rig, other) = (unlabelled(), unlabelled());
    let (uuids, foreign) = (rig.uuids(), other.disks[0].get().blocks.clone());
    let sample = |target, data| Sample { pool: POOL, target, metadata: Evidence::Own, data };
    rig.plug("a", &other.disks[0]);
    rig.plug("neighbour", &rig.disks[0]);
    rig.restart(&["b", "a"]);
    rig.pass(4);
    rig.tiers.judge(&[sample(0, Evidence::Foreign), sample(1, Evidence::Inconclusive)]);
    assert_eq!((rig.faults(), rig.tiers.awaits_samples(POOL)), ([Some(Missing), None], false));
    rig.until(|| rig.tiers.awaits_samples(POOL));
    rig.tiers.judge(&[sample(0, Evidence::Own)]);
    rig.pass(1);
    forget_slots(&rig);
    rig.restart(&["a", "b"]);
    assert_eq!((rig.uuids(), rig.tiers.awaits_samples(POOL)), (uuids, false));
    assert!(other.disks[0].get().blocks == foreign);
}

/// Aim: a device without a label that holds a pool which the engine doesn't know is left alone, until a command adopts it.
#[test]
fn unlabelled_device_of_other_pools() {
    let mut rig = unlabelled();
    let new = rig.uuids()[0];
    rig.tiers.create(daos_blob::BlobId { pool: new, ..id(0) }, 1).unwrap();
    rig.restart(&["a", "b"]);
    assert_eq!(rig.faults(), [Some(Missing), None]);
    rig.tiers.replace(Replacement { old: rig.uuids()[0], new }).unwrap();
    assert_eq!((rig.faults(), rig.tiers.pools().len()), ([None, None], 2));
}
