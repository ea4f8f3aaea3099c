//! Thin provisioning.

use super::{config, get, object, put, single};
use crate::media::wal::PAGE_BYTES;
use crate::{Durability, Format, VosPool};
use daos_common::Der;
use std::os::unix::fs::MetadataExt;
use uuid::Uuid;

const ARENA_BYTES: u64 = 64 << 20;
pub(super) const VALUE_BYTES: u64 = 100_000;
pub(super) const CONT: Uuid = Uuid::from_u128(1);

/// Writes values with these numbers until the store is full; the number behind the last.
pub(super) fn fill(pool: &VosPool, mut numbers: std::ops::Range<u64>) -> u64 {
    let cont = pool.container(CONT, true).unwrap();
    let is_refused = |number: &u64| {
        let value = vec![*number as u8; VALUE_BYTES as usize];
        let written = put(&cont, object(*number), 1, b"d", &[single(b"a", VALUE_BYTES)], &value);
        written.inspect_err(|error| assert_eq!(error.code(), Der::NOSPACE)).is_err()
    };
    numbers.find(is_refused).unwrap_or(numbers.end)
}

/// Aim: a thin store takes blocks as it fills, also after it is opened again, and reports and holds what a thick one does.
#[test]
fn a_thin_store_grows_to_the_size_of_a_thick_one() {
    let dir = tempfile::tempdir().unwrap();
    let path = dir.path().join("thin");
    let taken_mib = || (path.metadata().unwrap().blocks() * 512) >> 20;
    let thin = VosPool::create_thin(&config(&path, ARENA_BYTES), Format::NEWEST).unwrap();
    let thick = VosPool::create(&config(&dir.path().join("thick"), ARENA_BYTES)).unwrap();
    assert!(taken_mib() <= 6, "{} MiB when empty", taken_mib());
    assert_eq!(path.metadata().unwrap().mode() & 0o777, 0o600);
    for pool in [&thin, &thick] {
        assert_eq!(fill(pool, 0..200), 200);
    }
    drop(thin);
    let thin = VosPool::open(&path, Durability::Process).unwrap();
    assert!((19..=28).contains(&taken_mib()), "{} MiB for 19 of data", taken_mib());
    assert_eq!(thin.space(), thick.space());

    let count = fill(&thin, 200..1000);
    assert!(count.abs_diff(fill(&thick, 200..1000)) <= 2, "{count} values");
    let cont = thin.container(CONT, false).unwrap();
    for number in 0..count {
        let value = get(&thin, &cont, object(number), 1, b"d", single(b"a", VALUE_BYTES)).unwrap();
        assert!(value == vec![number as u8; VALUE_BYTES as usize], "value {number}");
    }
}

/// Aim: copying a page that was never used takes no block, which a full tmpfs would answer with SIGBUS.
#[test]
fn an_unused_page_is_copied_without_a_block() {
    let dir = tempfile::tempdir_in("/dev/shm").unwrap();
    let path = dir.path().join("thin");
    let thin = VosPool::create_thin(&config(&path, ARENA_BYTES), Format::NEWEST).unwrap();
    let blocks = path.metadata().unwrap().blocks();
    let mut page = [1; PAGE_BYTES as usize];
    thin.take_page(ARENA_BYTES / PAGE_BYTES - 1, &mut page).unwrap();
    assert!(page.iter().all(|byte| *byte == 0));
    assert_eq!(path.metadata().unwrap().blocks(), blocks);
}
