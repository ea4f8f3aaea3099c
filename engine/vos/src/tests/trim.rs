//! Discarding freed space of the data tier, against a model of its blocks.

use super::{config, object, single};
use crate::{Place, PoolConfig, VosPool};
use rand::rngs::StdRng;
use rand::{RngExt, SeedableRng};
use std::collections::BTreeMap;
use std::ops::Range;
use uuid::Uuid;

/// Aim: what is offered for a discard holds no value, isn't allocated meanwhile and still counts as free; all that was freed is offered.
#[test]
fn only_free_space_is_discarded() {
    let dir = tempfile::tempdir().unwrap();
    let tiers =
        PoolConfig { blob_bytes: 256 << 20, blob_threshold_bytes: 4096, ..config(&dir.path().join("vos-0"), 16 << 20) };
    let (pool, mut rng) = (VosPool::create(&tiers).unwrap(), StdRng::seed_from_u64(1));
    pool.track_frees();
    let (mut live, mut trim) = (BTreeMap::<Uuid, Range<u64>>::new(), None::<crate::Trim>);
    let mut is_written = [false; 256];
    let overlap = |a: &Range<u64>, b: &Range<u64>| a.start < b.end && b.start < a.end;
    let discard = |trim: &crate::Trim, is_written: &mut [bool; 256]| {
        trim.ranges()
            .iter()
            .for_each(|range| is_written[(range.start >> 20) as usize..(range.end >> 20) as usize].fill(false));
    };
    let destroy = |cont| {
        pool.destroy_container(cont).unwrap();
        while !pool.reclaim(1000).unwrap() {}
    };
    for step in 1..1500u128 {
        let cont = Uuid::from_u128(rng.random_range(1..40));
        if live.remove(&cont).is_some() {
            destroy(cont);
        } else {
            let (opened, iods) = (pool.container(cont, true).unwrap(), [single(b"a", rng.random_range(5000..3 << 20))]);
            let update = opened.reserve_update(object(1), 5, b"d", 0, &iods).unwrap();
            let [Place::Blob { offset, len }] = *update.places() else { panic!("one place on the data tier") };
            update.commit().unwrap();
            is_written[(offset >> 20) as usize..(offset + len).div_ceil(1 << 20) as usize].fill(true);
            live.insert(cont, offset..offset + len);
        }
        if step % 7 == 0 {
            let free = pool.space().blob_free;
            drop(trim);
            trim = pool.trim();
            trim.iter().for_each(|trim| discard(trim, &mut is_written));
            assert_eq!(pool.space().blob_free, free);
        }
        let mut offered = trim.iter().flat_map(|trim| trim.ranges());
        assert!(offered.all(|range| !live.values().any(|value| overlap(range, value))), "step {step}");
    }
    drop(trim);
    live.into_keys().for_each(destroy);
    while let Some(trim) = pool.trim() {
        discard(&trim, &mut is_written);
    }
    assert_eq!((is_written, pool.space().blob_free), ([false; 256], pool.space().blob_total));
}

/// Aim: only free blocks can be withheld, and only where space is ample; they count as free, and are used next once they are back.
#[test]
fn withheld_space_is_free_and_comes_back() {
    let dir = tempfile::tempdir().unwrap();
    let tiers =
        PoolConfig { blob_bytes: 64 << 20, blob_threshold_bytes: 4096, ..config(&dir.path().join("vos-0"), 16 << 20) };
    let pool = VosPool::create(&tiers).unwrap();
    let cont = pool.container(Uuid::from_u128(1), true).unwrap();
    let iods = [single(b"a", 8192)];
    let store = |number| {
        let update = cont.reserve_update(object(number), 5, b"d", 0, &iods).unwrap();
        let [Place::Blob { offset, .. }] = *update.places() else { panic!("one place on the data tier") };
        update.commit().unwrap();
        offset
    };
    let first = store(1);
    let next = pool.blob_used_until();
    assert_eq!(next, first + 8192);
    assert!(pool.withhold(next - 4096..next + 4096).is_none(), "a block is used");
    assert!(pool.withhold(next..next + (2 << 20)).is_none(), "too much of the free space");
    assert!(pool.withhold(64 << 20..(64 << 20) + 4096).is_none(), "behind the end");

    let free = pool.space().blob_free;
    let withheld = pool.withhold(next..next + 65536).unwrap();
    assert_eq!(pool.space().blob_free, free);
    assert_eq!(store(2), next + 65536);
    drop(withheld);
    assert_eq!(store(3), next);
}
