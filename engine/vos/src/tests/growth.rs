//! Growth of a store in a file.

use super::thin::{CONT, VALUE_BYTES, fill};
use super::{config, get, object, single};
use crate::media::arena::Arena;
use crate::{Durability, Format, Provisioning, TierBytes, VosPool};
use std::path::Path;

fn sizes(mib: u64) -> TierBytes {
    TierBytes { arena: mib << 20, blob: 0 }
}

/// Opens a store that has to be sound, and to have so many values.
fn open_whole(path: &Path, count: u64) -> VosPool {
    let pool = VosPool::open(path, Durability::Process).unwrap();
    let report = pool.check();
    assert!(report.is_sound(), "{:?}", Vec::from_iter(report.findings.iter().map(ToString::to_string)));
    let cont = pool.container(CONT, false).unwrap();
    for number in 0..count {
        let value = get(&pool, &cont, object(number), 1, b"d", single(b"a", VALUE_BYTES)).unwrap();
        assert!(value == vec![number as u8; VALUE_BYTES as usize], "value {number}");
    }
    pool
}

/// Aim: a full store keeps its values and takes more after each growth, also when the one before was interrupted.
#[test]
fn a_full_store_grows() {
    for (format, provisioning) in [(Format::V8, Provisioning::Thick), (Format::NEWEST, Provisioning::Thin)] {
        let dir = tempfile::tempdir().unwrap();
        let path = dir.path().join("store");
        let open = || Arena::open(&path, Durability::Process).unwrap().0;
        let arena = Arena::create(&config(&path, 16 << 20), format, provisioning).unwrap();
        let mut count = fill(&VosPool::over(arena, 0).unwrap(), 0..1000);
        for mib in [24, 32, 40] {
            let abandoned = open().layout().grown(sizes(mib + 1)).unwrap().unwrap();
            open().extend_file(&abandoned, provisioning).unwrap();
            open_whole(&path, count);
            open().stage_growth(&abandoned).unwrap();
            assert_eq!(open_whole(&path, count).arena_bytes(), (mib - 8) << 20);

            VosPool::grow_file(&path, Durability::Process, provisioning, sizes(mib)).unwrap();
            let more = fill(&open_whole(&path, count), count..1000) - count;
            assert!((70..90).contains(&more), "{more} values in 8 MiB");
            count += more;
        }
        assert_eq!(open_whole(&path, count).grown_sizes(sizes(40)), Ok(None));
    }
}
