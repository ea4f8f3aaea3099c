//! Devices that fail and stall.

use super::rig::Rig;
use crate::storage::tier::devices::FaultKind::{Faulty, Missing, Offline};
use daos_common::Der;
use std::time::Duration;

/// Aim: an error that passes within two seconds isn't seen; one that stays takes the device offline, and old handles with it. The
/// device returns when it takes writes again, and later each time.
#[test]
fn write_errors() {
    let rig = Rig::new();
    rig.disks[0].get().fails_writes = true;
    let write = rig.write(&rig.blob(0), 1);
    rig.pass(1);
    rig.disks[0].get().fails_writes = false;
    rig.run(write).unwrap();
    assert_eq!((rig.faults(), rig.tiers.devices(0)[0].errors.writes), ([None, None], 0));
    for back_off_s in [2, 4, 8] {
        let old = rig.blob(0);
        rig.disks[0].get().fails_writes = true;
        assert_eq!(rig.run(rig.write(&old, 2)).unwrap_err().code(), Der::IO);
        assert_eq!(rig.faults(), [Some(Offline), None]);
        rig.disks[0].get().fails_writes = false;
        assert_eq!(rig.until(|| rig.faults() == [None, None]), back_off_s);
        assert!(rig.run(old.read(0, 1)).is_err() && rig.run(old.flush()).is_err());
        assert_eq!(rig.read(0), Ok(1));
    }
    assert_eq!(rig.tiers.devices(0)[0].errors.writes, 3);
}

/// Aim: a device that only reads stays offline, and is read again once it is marked faulty.
#[test]
fn read_only_device() {
    let rig = Rig::new();
    rig.run(rig.write(&rig.blob(0), 1)).unwrap();
    rig.disks[0].get().fails_writes = true;
    rig.run(rig.write(&rig.blob(0), 2)).unwrap_err();
    rig.pass(30);
    assert_eq!(rig.faults(), [Some(Offline), None]);
    rig.tiers.set_faulty(rig.uuids()[0], true).unwrap();
    rig.until(|| rig.faults() == [Some(Faulty), None]);
    assert_eq!(rig.read(0), Ok(1));
}

/// Aim: a failed flush isn't retried.
#[test]
fn flush_error() {
    let rig = Rig::new();
    let blob = rig.blob(0);
    rig.run(blob.write_behind(0, blob.buffer(4096))).unwrap();
    rig.disks[0].get().failing_flushes = 1;
    assert!(rig.run(blob.flush()).is_err() && rig.run(blob.flush()).is_err());
    assert_eq!(rig.faults(), [Some(Offline), None]);
}

/// Aim: a bad sector fails its read alone, and a device that reads nothing goes offline.
#[test]
fn read_errors() {
    let rig = Rig::new();
    rig.disks[0].get().unreadable_from = Some(65536);
    assert_eq!((rig.read(0).unwrap_err().code(), rig.faults()), (Der::IO, [None, None]));
    rig.disks[0].get().unreadable_from = Some(0);
    assert_eq!((rig.read(0).unwrap_err().code(), rig.faults()), (Der::IO, [Some(Offline), None]));
}

/// Aim: a stall fails all waiting requests after the timeout, and frees the ring for other devices. The device returns only after the
/// abandoned writes have landed.
#[test]
fn stall() {
    let rig = Rig::new();
    rig.disks[0].get().latency = Duration::from_secs(100);
    let writes = [1, 2, 3].map(|fill| rig.write(&rig.blob(0), fill));
    rig.disks[0].get().latency = Duration::ZERO;
    assert_eq!(rig.until(|| rig.faults() == [Some(Offline), None]), 21);
    assert_eq!(writes.map(|write| rig.run(write).unwrap_err().code()), [Der::IO; 3]);
    rig.run(rig.write(&rig.blob(1), 4)).unwrap();
    assert!(rig.until(|| rig.faults() == [None, None]) >= 79);
    assert_eq!(rig.read(0), Ok(2), "the third was never submitted");
}

/// Aim: neither a long queue on a slow device nor a suspended process is a stall; one lost request among answered ones is.
#[test]
fn what_counts_as_a_stall() {
    let rig = Rig::new();
    rig.disks[0].get().latency = Duration::from_secs(15);
    rig.run(futures_util::future::try_join_all((0..12).map(|fill| rig.write(&rig.blob(0), fill)))).unwrap();
    let write = rig.write(&rig.blob(0), 1);
    rig.disks[0].get().is_stalled = true;
    rig.suspend(Duration::from_secs(3600));
    rig.pass(5);
    rig.disks[0].get().is_stalled = false;
    rig.run(write).unwrap();

    rig.disks[0].get().latency = Duration::from_secs(3600);
    let (blob, lost) = (rig.blob(0), rig.write(&rig.blob(0), 1));
    rig.disks[0].get().latency = Duration::from_secs(7);
    assert_eq!((0..20).take_while(|_| rig.run(rig.write(&blob, 2)).is_ok()).count(), 8);
    rig.run(lost).unwrap_err();
}

/// Aim: idle devices that vanish or hang are noticed, and found again under other names.
#[test]
fn idle_devices_are_probed() {
    let rig = Rig::new();
    let uuids = rig.uuids();
    rig.unplug("a");
    rig.disks[1].get().is_stalled = true;
    assert!(rig.until(|| rig.faults() == [Some(Missing), None]) <= 6);
    assert!(rig.until(|| rig.faults() == [Some(Missing), Some(Offline)]) <= 21);
    rig.disks[1].get().is_stalled = false;
    rig.plug("a", &rig.disks[1]);
    rig.plug("b", &rig.disks[0]);
    rig.until(|| rig.faults() == [None, None]);
    assert_eq!(rig.uuids(), uuids);
}
