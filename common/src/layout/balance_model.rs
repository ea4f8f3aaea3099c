//! Aim: balanced placement keeps groups apart on every level and fills hosts evenly, and a pool gets it by a move that leaves no shard behind.

use crate::hash::mix;
use crate::oclass::{self, ObjectClass};
use crate::placement::tests::oid;
use crate::placement::{Layout, Placer};
use crate::pool_map::{Balancing, ComponentState, DomainKind, PoolMap, RankPlace};
use crate::{Rank, stored};
use proptest::prelude::*;

const CLASSES: [&str; 8] = ["RP_2G1", "RP_3G1", "RP_4G1", "EC_4P1G1", "EC_4P3G1", "RP_2GX", "EC_4P2GX", "EC_4P3GX"];

/// Of hosts with their racks and targets. Two racks make a row.
fn site(hosts: &[(u32, u32)], balancing: Balancing) -> PoolMap {
    let place = |(rank, &(rack, targets)): (u32, &(u32, u32))| RankPlace {
        rank: Rank(rank),
        targets,
        fault_domain: format!("/{}/{rack}/{rank}", rack / 2),
    };
    PoolMap { balancing, ..PoolMap::from_ranks(1, &(0..).zip(hosts).map(place).collect::<Vec<_>>()).unwrap() }
}

fn layouts(map: &PoolMap, class: &str, numbers: std::ops::Range<u64>) -> Vec<Layout> {
    let placer = Placer::new(map, DomainKind::Node).unwrap();
    let class = oclass::fit(ObjectClass::from_name(class).unwrap().id(), &placer.surroundings(1, 0)).unwrap();
    numbers.map(|lo| placer.layout(oid(lo, class.id())).unwrap()).collect()
}

/// The most hosts of a set in one row, and in one rack.
fn crowding(hosts: &[(u32, u32)], set: u32) -> [usize; 2] {
    let racks = || (0..).zip(hosts).filter(|(rank, _)| set >> rank & 1 == 1).map(|(_, host)| host.0);
    [2, 1].map(|per| racks().map(|rack| racks().filter(|other| other / per == rack / per).count()).max().unwrap())
}

fn hosts() -> impl Strategy<Value = Vec<(u32, u32)>> {
    prop::collection::vec((0u32..5, 1u32..5), 8..11)
}

proptest! {
    #![proptest_config(ProptestConfig::with_cases(128))]

    /// Aim: no other choice of hosts is less crowded. After a loss that still holds for the top level.
    #[test]
    fn groups_are_as_far_apart_as_can_be(hosts in hosts(), class in 0..CLASSES.len(), loses: bool) {
        let mut map = site(&hosts, Balancing::On(1));
        for state in [ComponentState::Down, ComponentState::DownOut].into_iter().filter(|_| loses) {
            map.change_rank(Rank(0), state).unwrap();
        }
        let all = layouts(&map, CLASSES[class], 0..8);
        let is_choice = |set: &u32| set.count_ones() == all[0].group_size && set & u32::from(loses) == 0;
        let best = (0..1 << hosts.len()).filter(is_choice).map(|set| crowding(&hosts, set)).min().unwrap();
        for group in all.iter().flat_map(|layout| layout.shards.chunks(layout.group_size as usize)) {
            let set = group.iter().fold(0, |set, shard| set | 1 << shard.rank.0);
            prop_assert!(is_choice(&set));
            let levels = if loses { 1 } else { 2 };
            prop_assert_eq!(&crowding(&hosts, set)[..levels], &best[..levels]);
        }
    }

    /// Aim: both layouts are written until the move has ended, and each phase survives its encoding.
    #[test]
    fn an_upgrade_writes_both_layouts(hosts in hosts(), class in 0..CLASSES.len(), lo in 0u64..1000) {
        let layout = |map: &PoolMap| layouts(map, CLASSES[class], lo..lo + 1).remove(0);
        let mut map = site(&hosts, Balancing::Off);
        let (old, new) = (layout(&map), layout(&site(&hosts, Balancing::On(1))));
        prop_assert!(map.begin_balancing().unwrap());
        for (read, written) in [(&old, &new), (&new, &old), (&new, &new)] {
            prop_assert_eq!(&stored::decode::<PoolMap>(&stored::encode(&map).unwrap()).unwrap(), &map);
            let now = layout(&map);
            prop_assert_eq!(&now.shards, &read.shards);
            let differing = written.shards.iter().filter(|it| !read.shards.contains(it));
            prop_assert!(now.moving.iter().map(|it| (it.shard, it.target)).eq(differing.map(|it| (it.shard, it.target))));
            map.move_on().unwrap();
        }
        prop_assert_eq!([2, 3].map(|version| map.balancing.as_of(version)), [Balancing::Off, Balancing::On(3)]);
    }
}

/// Aim: on hosts of 2, 4 and 8 targets, the pool is 90 % full when its first host is.
#[test]
fn unequal_hosts_fill_evenly() {
    let hosts: Vec<_> = (0..12).map(|host| (0, 2 << (host % 3))).collect();
    for class in CLASSES {
        let mut shards = [0; 12];
        let all = layouts(&site(&hosts, Balancing::On(1)), class, 0..6000);
        all.iter().flat_map(|layout| &layout.shards).for_each(|shard| shards[shard.rank.0 as usize] += 1);
        let fullest = shards.iter().zip(&hosts).map(|(shards, host)| shards / host.1).max().unwrap();
        assert!(shards.iter().sum::<u32>() * 100 >= 90 * 56 * fullest, "{class}: {shards:?}");
    }
}

/// Aim: stored data is found again. This digest of layouts must never change.
#[test]
fn layouts_stay_as_they_are() {
    let hosts: Vec<_> = (0..14).map(|host| (host % 5, 1 + host % 4)).collect();
    let mut map = site(&hosts, Balancing::On(1));
    let mut digest = 0;
    for state in [ComponentState::Down, ComponentState::DownOut] {
        map.change_rank(Rank(3), state).unwrap();
        let all = CLASSES.into_iter().flat_map(|class| layouts(&map, class, 0..100));
        digest = all.flat_map(|layout| layout.shards).fold(digest, |digest, shard| mix(digest, shard.target.into()));
    }
    assert_eq!(digest, 4_531_923_300_372_259_925);
}
