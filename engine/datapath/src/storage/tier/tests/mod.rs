//! The life cycle of devices.

mod growth;
mod health;
mod identity;
mod rig;

use super::record::MARKS;
use super::*;
use daos_blob::{BlobId, Kind};
use daos_common::Der;
use std::collections::{BTreeMap, BTreeSet};
use uuid::Uuid;

fn owner(engine: u128) -> Owner {
    Owner { system: "test".into(), engine: Uuid::from_u128(engine), targets: 3 }
}

/// Aim: devices are listed with roles and targets; a mark refuses new blobs, holds over a restart, and can be taken back.
#[test]
fn marks() {
    let dir = tempfile::tempdir().unwrap();
    let conf = dir.path().join("daos_nvme.conf");
    let path = |name: &str| dir.path().join(name).display().to_string();
    let tier = |names: &[&str], roles: &[&str]| {
        let devices: Vec<String> = names.iter().map(|name| path(name)).collect();
        serde_json::json!({ "class": "file", "devices": devices, "bytes": 64 << 20, "roles": roles })
    };
    let text = serde_json::json!({
        "tiers": [tier(&["a"], &["wal", "meta"]), tier(&["b", "c"], &["data"])],
        "auto_faulty": { "max_io_errs": 10, "max_csum_errs": 10 },
    });
    std::fs::write(&conf, text.to_string()).unwrap();
    let tiers = Tiers::open(&conf, &owner(1)).unwrap().unwrap();
    let devices = tiers.devices(0);
    assert_eq!(devices[0].kinds, [Kind::Image, Kind::Log]);
    assert_eq!(
        devices.iter().map(|device| device.targets.clone()).collect::<Vec<_>>(),
        [vec![0, 1, 2], vec![0, 2], vec![1]]
    );
    let cluster = devices[1].cluster_bytes;
    let usable = devices.iter().map(|device| device.usable_bytes).collect::<Vec<_>>();
    assert_eq!(usable, [0, 2, 1].map(|targets| targets * (devices[1].free_bytes / cluster / 2 * cluster)));
    assert!(tiers.failing().is_empty() && devices.iter().all(|device| !device.is_faulty));

    let data = |target| BlobId { pool: Uuid::from_u128(1), target, kind: Kind::Data };
    tiers.create(data(0), 1 << 20).unwrap();
    assert_eq!(tiers.pools(), BTreeMap::from([(Uuid::from_u128(1), BTreeSet::from([0]))]));
    let faulty = devices[2].uuid;
    tiers.set_faulty(faulty, true).unwrap();
    assert_eq!(tiers.set_faulty(faulty, true).unwrap_err().code(), Der::ALREADY);
    assert_eq!(tiers.set_faulty(Uuid::nil(), true).unwrap_err().code(), Der::NONEXIST);
    drop(tiers);

    let tiers = Tiers::open(&conf, &owner(1)).unwrap().unwrap();
    assert_eq!(tiers.devices(0).iter().map(|d| d.is_faulty).collect::<Vec<_>>(), [false, false, true]);
    assert_eq!(tiers.create(data(1), 1 << 20).unwrap_err().code(), Der::NVME_IO);
    tiers.set_faulty(faulty, false).unwrap();
    tiers.create(data(1), 1 << 20).unwrap();
    drop(tiers);
    assert!(Tiers::open(&conf, &owner(1)).unwrap().unwrap().devices(0).iter().all(|device| !device.is_faulty));
    std::fs::write(dir.path().join(MARKS), "{").unwrap();
    assert_eq!(Tiers::open(&conf, &owner(1)).err().map(|error| error.code()), Some(Der::DF_INVAL));
}
