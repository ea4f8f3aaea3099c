//! Aim: the promises of placement hold on random pools: determinism, distinct domains, balance, little movement.

use super::*;
use crate::oclass::{S1, SX};
use crate::pool_map::RankPlace;
use proptest::prelude::*;
use std::collections::HashSet;

pub(crate) fn pool(nodes: u32, ranks: u32, targets: u32) -> PoolMap {
    let place = |rank| RankPlace { rank: Rank(rank), targets, fault_domain: format!("/n{}", rank / ranks) };
    PoolMap::from_ranks(1, &(0..nodes * ranks).map(place).collect::<Vec<_>>()).unwrap()
}

pub(crate) fn oid(lo: u64, class: u32) -> ObjectId {
    ObjectId { lo, hi: 0 }.with_class(0, class)
}

/// Adds a rank on a node of its own to a map of [`pool`] with one rank on each.
pub(crate) fn extend(map: &mut PoolMap, targets: u32) -> Result<bool> {
    let ranks = map.ranks().count() as u32 + 1;
    let nodes = (0..ranks).flat_map(|rank| [1, 2 + rank, 1]);
    map.extend(&[0, 2, 1, ranks].into_iter().chain(nodes).chain(0..ranks).collect::<Vec<_>>(), targets)
}

/// Node number of a place in a map of [`pool`].
fn node(place: &ShardPlace, ranks: u32) -> u32 {
    place.rank.0 / ranks
}

fn check(layout: &Layout, ranks: u32) {
    assert_eq!(layout.shards.len(), (layout.groups * layout.group_size) as usize);
    for group in 0..layout.groups {
        let shards = layout.group(group);
        let nodes: HashSet<u32> = shards.iter().map(|shard| node(shard, ranks)).collect();
        assert_eq!(nodes.len(), shards.len(), "{shards:?}");
    }
    let targets: HashSet<u32> = layout.shards.iter().map(|shard| shard.target).collect();
    assert_eq!(targets.len(), layout.shards.len(), "a target used twice");
}

proptest! {
    #![proptest_config(ProptestConfig::with_cases(64))]

    /// Aim: every class on every pool: layouts repeat, groups stand on distinct nodes, no target is used twice while
    /// others are free; too large classes are refused.
    #[test]
    fn layouts_are_sound(nodes in 1u32..9, ranks in 1u32..3, targets in 1u32..5, ordinal in 0usize..8, groups in 1u32..12, lo: u64) {
        let map = pool(nodes, ranks, targets);
        let placer = Placer::new(&map, DomainKind::Node).unwrap();
        let class = ([1, 8, 9, 10, 11, 32, 35, 36][ordinal] << 24) | groups;
        let size = ObjectClass::from_id(class).unwrap().group_size(nodes);
        let object = oid(lo, class);
        match placer.layout(object) {
            Err(error) => {
                prop_assert_eq!(error.code(), Der::INVAL);
                prop_assert!(size > nodes || groups * size > nodes * ranks * targets);
            }
            Ok(layout) => {
                prop_assert!(size <= nodes);
                prop_assert_eq!(&layout, &placer.layout(object).unwrap());
                // Of what whole groups leave over, a target may have to be used again for a fresh domain.
                if groups <= ranks * targets * (nodes / size) {
                    check(&layout, ranks);
                }
            }
        }
    }

    /// Aim: losing targets changes only the shards on them, which stay with them until they are given up; spares stand on other
    /// nodes and in service; and all shards are home again when the targets are.
    #[test]
    fn failures_move_only_what_failed(lo: u64, dead in proptest::collection::vec(0u32..48, 1..6), out: bool) {
        let mut map = pool(6, 2, 4);
        let object = oid(lo, 0x0900_0004);
        let before = Placer::new(&map, DomainKind::Node).unwrap().layout(object).unwrap();
        for &target in &dead {
            map.change(&[(target, ComponentState::Down)]).unwrap();
            if out {
                map.change(&[(target, ComponentState::DownOut)]).unwrap();
            }
            if out { break; }
        }
        let dead: &[u32] = if out { &dead[..1] } else { &dead };
        let after = Placer::new(&map, DomainKind::Node).unwrap().layout(object).unwrap();
        for (old, new) in before.shards.iter().zip(&after.shards) {
            let lost = dead.contains(&old.target);
            prop_assert!(lost || old == new);
            prop_assert!(!lost || !new.rebuilding);
            let spared = !new.failed && !dead.contains(&new.target);
            let waits = new.failed && new.target == old.target;
            let right = if out { spared } else { waits };
            prop_assert!(!lost || right);
        }
        check(&after, 2);
        for state in [ComponentState::Up, ComponentState::UpIn] {
            map.change(&dead.iter().map(|&target| (target, state)).collect::<Vec<_>>()).unwrap();
        }
        let back = Placer::new(&map, DomainKind::Node).unwrap().layout(object).unwrap();
        prop_assert_eq!(before.shards, back.shards);
    }

    /// Aim: who may be read has every write, however targets come and go, and the group can be read when all are back.
    #[test]
    fn who_is_read_has_everything(lo: u64, steps in proptest::collection::vec((0usize..3, 0u32..3), 1..40)) {
        let mut map = pool(3, 1, 1);
        let layout = |map: &PoolMap| Placer::new(map, DomainKind::Node).unwrap().layout(oid(lo, 0x0900_0001)).unwrap();
        let mut whole = [true; 3];
        let all_back = (0..3).map(|rank| (rank, 1)).chain((0..3).map(|rank| (rank, 2)));
        for (rank, next) in steps.into_iter().chain(all_back) {
            let (place, readable) = (Rank(rank as u32), |map: &PoolMap| layout(map).shards.iter().any(|it| !it.failed && !it.rebuilding));
            match next {
                0 => drop(map.change_rank(place, ComponentState::Down)),
                1 => drop(map.change_rank(place, ComponentState::Up)),
                // It is filled by those who can be read.
                _ if map.targets[rank].state == ComponentState::Up && readable(&map) => {
                    map.change_rank(place, ComponentState::UpIn).unwrap();
                    whole[rank] = true;
                }
                _ => {}
            }
            let shards = layout(&map).shards;
            for shard in shards.iter().filter(|shard| !shard.failed && !shard.rebuilding) {
                prop_assert!(whole[shard.rank.0 as usize], "{shards:?}");
            }
            // A write, if there can be one.
            if readable(&map) {
                shards.iter().filter(|shard| shard.failed).for_each(|shard| whole[shard.rank.0 as usize] = false);
            }
        }
        prop_assert!(layout(&map).shards.iter().all(|shard| !shard.failed && !shard.rebuilding));
    }
}

/// Asserts that each share is within 10 % of the mean, which chance alone allows for 10^5 things in up to 64 places.
fn assert_even(what: &str, shares: &[u32]) {
    let mean = f64::from(shares.iter().sum::<u32>()) / shares.len() as f64;
    let (least, most) = (*shares.iter().min().unwrap(), *shares.iter().max().unwrap());
    println!("{what}: {least}..{most}, mean {mean}");
    assert!(f64::from(least) > mean * 0.9 && f64::from(most) < mean * 1.1, "{what}: {least}..{most}, mean {mean}");
}

/// Aim: objects spread evenly over targets, also if nodes differ in size or one is lost, and the dkeys of one object
/// evenly over its groups.
#[test]
fn balance() {
    let even = pool(8, 1, 8);
    let place = |rank| RankPlace { rank: Rank(rank), targets: 4, fault_domain: format!("/n{}", rank % 8) };
    let uneven = PoolMap::from_ranks(1, &(0..12).map(place).collect::<Vec<_>>()).unwrap();
    let mut lessened = even.clone();
    lessened.change_rank(Rank(3), ComponentState::Drain).unwrap();
    lessened.change_rank(Rank(3), ComponentState::DownOut).unwrap();
    for (what, map) in [("even", &even), ("uneven", &uneven), ("one node lost", &lessened)] {
        let placer = Placer::new(map, DomainKind::Node).unwrap();
        let mut load = vec![0u32; map.targets.len()];
        (0..100_000).for_each(|lo| load[placer.layout(oid(lo, S1)).unwrap().shards[0].target as usize] += 1);
        let serving = map.targets.iter().zip(load).filter(|(target, _)| target.state.in_service());
        let load: Vec<u32> = serving.map(|(_, shards)| shards).collect();
        assert_eq!(load.iter().sum::<u32>(), 100_000);
        assert_even(what, &load);
    }
    let layout = Placer::new(&even, DomainKind::Node).unwrap().layout(oid(7, SX)).unwrap();
    assert_eq!(layout.shards.iter().map(|shard| shard.target).collect::<HashSet<_>>().len(), 64);
    let mut groups = vec![0u32; 64];
    for key in 0..100_000u32 {
        groups[layout.group_of(dkey_hash(oid(7, SX), &key.to_le_bytes()).unwrap()) as usize] += 1;
    }
    assert_even("dkeys", &groups);
}

/// Aim: a component being added moves nothing; once in service it takes its share, within 10 %, and nothing else
/// moves: for objects of one shard, of one group, and of as many as fit.
#[test]
fn extension_moves_little() {
    let old_map = pool(7, 1, 4);
    let mut map = old_map.clone();
    assert!(extend(&mut map, 4).unwrap());
    let around = |map: &PoolMap| crate::oclass::Surroundings::of_pool(map, DomainKind::Node, 1, 0);
    assert_eq!(around(&old_map), around(&map));
    // S1, SX, RP_3G1, EC_4P2G4.
    let classes = [(S1, 1), (SX, 28), (0x0900_0001, 3), (0x2300_0004, 24)];
    let layouts = |map: &PoolMap| {
        let placer = Placer::of(map, Spread { level: DomainKind::Node, founders: 28 }).unwrap();
        assert_eq!(placer.surroundings(1, 0), around(&old_map));
        let place = |class, lo| placer.layout(oid(lo, class)).unwrap().shards.into_iter().map(|shard| shard.target);
        classes.map(|(class, width)| (0..16_000 / width).flat_map(|lo| place(class, lo)).collect::<Vec<_>>())
    };
    let old = layouts(&old_map);
    assert!(old == layouts(&map));
    for state in [ComponentState::Down, ComponentState::Up] {
        map.change_rank(Rank(7), state).unwrap();
        assert!(old == layouts(&map));
    }
    map.move_on().unwrap();
    for ((old, new), class) in old.iter().zip(&layouts(&map)).zip(classes) {
        let moved: Vec<_> = old.iter().zip(new).filter(|(old, new)| old != new).collect();
        assert!(moved.iter().all(|(_, new)| **new >= 28));
        let share = moved.len() as f64 / old.len() as f64 * 8.0;
        println!("class {:#x}: growing 7 to 8 nodes moved {share:.3} of the ideal", class.0);
        assert!((0.9..1.1).contains(&share));
    }
}

/// Aim: an unprotected shard waits while its target is down or given up, is read when that is back, and moves when it is given
/// away; a group without a spare domain stays degraded.
#[test]
fn unprotected_and_degraded() {
    let mut map = pool(2, 1, 2);
    let place = |map: &PoolMap, class| Placer::new(map, DomainKind::Node).unwrap().layout(oid(1, class)).unwrap();
    let home = place(&map, S1).shards[0];
    map.change(&[(home.target, ComponentState::Down)]).unwrap();
    assert!(place(&map, S1).shards[0].failed);
    map.change(&[(home.target, ComponentState::Up)]).unwrap();
    assert_eq!(place(&map, S1).shards[0], home);
    map.change(&[(home.target, ComponentState::DownOut)]).unwrap();
    assert_eq!(place(&map, S1).shards[0], ShardPlace { failed: true, ..home });
    for state in [ComponentState::Up, ComponentState::UpIn, ComponentState::Drain, ComponentState::DownOut] {
        map.change(&[(home.target, state)]).unwrap();
    }
    let moved = place(&map, S1).shards[0];
    assert!(!moved.failed && !moved.rebuilding && moved.target != home.target);

    let mut map = pool(2, 1, 2);
    map.change_rank(Rank(0), ComponentState::Down).unwrap();
    let degraded = place(&map, 0x0800_0001);
    assert_eq!(degraded.shards.iter().filter(|shard| shard.failed).count(), 1);
    assert!(degraded.shards.iter().all(|shard| shard.failed == (shard.rank == Rank(0))));
}

/// Aim: dkey hashes are fixed: integer dkeys are their own hash, others murmur; a short integer dkey is refused.
#[test]
fn dkey_hashes() {
    let integer = ObjectId::default().with_class(13, S1);
    assert_eq!(dkey_hash(integer, &77u64.to_le_bytes()).unwrap(), 77);
    assert_eq!(dkey_hash(integer, b"short").unwrap_err().code(), Der::INVAL);
    assert_eq!(dkey_hash(oid(1, S1), b"abc").unwrap(), murmur64(b"abc", 5731));
}

/// Aim: objects of unknown, test and oversized classes are refused; one replica per domain works.
#[test]
fn odd_classes() {
    let placer = Placer::new(&pool(3, 1, 2), DomainKind::Rank).unwrap();
    let code = |class| placer.layout(oid(1, class)).map(|layout| layout.shards.len()).map_err(|error| error.code());
    assert_eq!(code(0), Err(Der::INVAL));
    assert_eq!(code(51), Err(Der::INVAL));
    assert_eq!(code(18), Err(Der::NOTSUPPORTED));
    assert_eq!(code(0x0100_0007), Err(Der::INVAL));
    assert_eq!(code(0x0a00_0001), Err(Der::INVAL));
    assert_eq!(code(80), Ok(3));
    assert_eq!(code(SX), Ok(6));
}

/// Aim: this version of the format has fixtures.
#[test]
fn stored_format() {
    daos_formats::Format::new("placement", super::LAYOUT_VERSION).check();
}
