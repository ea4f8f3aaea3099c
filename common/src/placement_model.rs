//! Aim: the promises of placement hold on random pools: determinism, distinct domains, balance, little movement.

use super::*;
use crate::Epoch;
use crate::oclass::{S1, SX};
use crate::pool_map::{RankPlace, Wanted};
use proptest::prelude::*;
use std::collections::{HashMap, HashSet};

fn pool(nodes: u32, ranks: u32, targets: u32) -> PoolMap {
    let place = |rank| RankPlace { rank: Rank(rank), targets, fault_domain: format!("/n{}", rank / ranks) };
    PoolMap::from_ranks(1, &(0..nodes * ranks).map(place).collect::<Vec<_>>()).unwrap()
}

fn oid(lo: u64, class: u32) -> ObjectId {
    ObjectId { lo, hi: 0 }.with_class(0, class)
}

/// Adds a rank on a node of its own to a map of [`pool`] with one rank on each.
fn extend(map: &mut PoolMap, targets: u32) -> Result<bool> {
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

proptest! {
    /// Aim: while targets are lost, excluded, given up, emptied, and come back, and others come, whoever is read by whatever map has
    /// every write; and in the end all shards are home again.
    #[test]
    fn shards_move_safely(lo: u64, class in 0usize..5, steps in proptest::collection::vec((0u32..STEPS, 0u32..8), 1..100)) {
        let mut pool = Moving::new(oid(lo, [0x0100_0003, 0x0800_0002, 0x0900_0002, 0x0800_0005, 0x0b00_0001][class]));
        for (what, rank) in steps {
            pool.take(what, rank);
            pool.write();
            pool.check()?;
        }
        for _ in 0..12 {
            for (rank, what) in (0..8).flat_map(|rank| [HEAR, REINTEGRATE, FILL].map(|what| (rank, what))) {
                pool.take(what, rank);
                pool.check()?;
            }
            pool.write();
        }
        let layout = pool.layout(&pool.map);
        prop_assert!(!pool.map.is_moving() && layout.moving.is_empty(), "{:?}", pool.map.targets);
        let ranks = pool.map.ranks().count() as u32;
        prop_assert_eq!(layout.shards, pool.layout(&self::pool(ranks, 1, 2)).shards);
    }
}

const LOSE: u32 = 0;
const RETURN: u32 = 1;
const GIVE_UP: u32 = 2;
const EXCLUDE: u32 = 3;
const DRAIN: u32 = 4;
const HEAR: u32 = 5;
const REINTEGRATE: u32 = 6;
const GET: u32 = 7;
const TELL: u32 = 8;
const FILL: u32 = 9;
const FILL_ALL: u32 = 10;
const EXTEND: u32 = 11;
const STEPS: u32 = 14;
/// Ranks that the pool has at first, and at most.
const RANKS: (u32, usize) = (6, 8);

/// A pool whose service moves shards, and one object in it, of whose writes each is a bit.
struct Moving {
    map: PoolMap,
    oid: ObjectId,
    /// Number of writes, and by group which of them it got.
    writes: u32,
    written: Vec<u128>,
    /// By target and shard: the writes that are there.
    content: HashMap<(u32, u32), u128>,
    /// All maps so far with their layouts, and by rank the last that it knows.
    maps: Vec<(u32, Layout)>,
    known: [u32; RANKS.1],
    /// By target: the moves, and its own loss, as of which it has all that it is to have; and what the service knows of the former.
    got: HashMap<u32, (u32, u32)>,
    filled: HashMap<u32, u32>,
}

impl Moving {
    fn new(oid: ObjectId) -> Moving {
        let map = pool(RANKS.0, 1, 2);
        let layout = Placer::new(&map, DomainKind::Node).unwrap().layout(oid).unwrap();
        let written = vec![0; layout.groups as usize];
        let (maps, known) = (vec![(map.version, layout)], [map.version; RANKS.1]);
        let (content, got, filled) = Default::default();
        Moving { map, oid, writes: 0, written, content, maps, known, got, filled }
    }

    fn layout(&self, map: &PoolMap) -> Layout {
        Placer::new(map, DomainKind::Node).unwrap().layout(self.oid).unwrap()
    }

    fn take(&mut self, what: u32, rank: u32) {
        if what == EXTEND && self.map.ranks().count() < RANKS.1 {
            let _ = extend(&mut self.map, 2);
            return self.keep_map();
        }
        let Some(first) = self.map.targets_of(Rank(rank)).first().cloned() else { return };
        let (number, rank) = (rank as usize, Rank(rank));
        let (ids, now) = ([first.id, first.id + 1], Epoch::from(self.writes));
        match what {
            LOSE => {
                self.map.lose_rank(rank, now).unwrap();
                // One that is dead, or cut off, answers no more until it knows what has become of it.
                self.known[number] = u32::MAX;
            }
            RETURN => self.take_back(rank),
            GIVE_UP if first.state == ComponentState::Down && self.map.can_fill(DomainKind::Node) => {
                drop(self.map.give_up(&ids))
            }
            EXCLUDE => {
                let mut without = self.map.clone();
                without.lose_rank(rank, now).unwrap();
                if without.can_fill(DomainKind::Node) {
                    self.map.want(&ids, Wanted::Excluded).unwrap();
                }
            }
            DRAIN => drop(self.map.want(&ids, Wanted::Drained)),
            HEAR => {
                self.known[number] = self.map.version;
                match first.wanted {
                    Wanted::Excluded if first.state.takes_part() => drop(self.map.lose_rank(rank, now)),
                    Wanted::Drained if first.state == ComponentState::UpIn => {
                        drop(self.map.change_rank(rank, ComponentState::Drain));
                    }
                    _ => {}
                }
            }
            REINTEGRATE => {
                self.map.want(&ids, Wanted::In).unwrap();
                if first.state == ComponentState::Drain {
                    let _ = self.map.change_rank(rank, ComponentState::UpIn);
                }
                self.take_back(rank);
            }
            GET => ids.into_iter().for_each(|id| self.get(id)),
            TELL => ids.into_iter().for_each(|id| self.tell(id)),
            FILL => ids.into_iter().for_each(|id| {
                self.get(id);
                self.tell(id);
            }),
            FILL_ALL => (0..3).flat_map(|_| 0..8).for_each(|rank| self.take(FILL, rank)),
            _ => {}
        }
        self.keep_map();
    }

    fn take_back(&mut self, rank: Rank) {
        let back: Vec<_> = self.map.returning(rank).into_iter().map(|id| (id, ComponentState::Up)).collect();
        self.map.change(&back).unwrap();
    }

    fn keep_map(&mut self) {
        if self.maps.last().is_some_and(|(version, _)| *version < self.map.version) {
            self.maps.push((self.map.version, self.layout(&self.map)));
        }
    }

    /// A write to each group that has a leader, by the newest map.
    fn write(&mut self) {
        self.writes += 1;
        let (layout, bit) = (self.layout(&self.map), 1 << self.writes);
        for group in 0..layout.groups {
            if layout.group(group).iter().any(|it| !it.failed && !it.rebuilding) {
                self.written[group as usize] |= bit;
                for place in layout.places(group).filter(|it| !it.failed) {
                    *self.content.entry((place.target, place.shard)).or_default() |= bit;
                    self.known[place.rank.0 as usize] = self.map.version;
                }
            }
        }
    }

    /// Has a target get what it lacks.
    fn get(&mut self, id: u32) {
        let (own, layout) = (self.map.targets[id as usize].clone(), self.layout(&self.map));
        if !own.state.takes_part() || own.wanted == Wanted::Excluded {
            return;
        }
        self.known[own.rank.0 as usize] = self.map.version;
        for group in 0..layout.groups {
            // Without a source nobody knows that there is anything to fill.
            let Some(source) = layout.group(group).iter().find(|it| !it.failed && !it.rebuilding) else { continue };
            let all = self.content.get(&(source.target, source.shard)).copied().unwrap_or(0);
            for place in layout.places(group).filter(|it| it.target == id && it.rebuilding) {
                let content = self.content.entry((id, place.shard)).or_default();
                *content =
                    if place.blank { all } else { *content | (all >> (own.whole_until + 1) << (own.whole_until + 1)) };
            }
        }
        self.got.insert(id, (self.map.moving_since, own.out_version));
    }

    /// Has the service take note that a target has got all.
    fn tell(&mut self, id: u32) {
        let (known, told) = (self.map.targets[id as usize].clone(), self.got.get(&id).copied());
        let Some((since, _)) = told.filter(|told| known.state.takes_part() && told.1 == known.out_version) else {
            return;
        };
        if since != self.map.moving_since {
            return;
        }
        if known.state == ComponentState::Up && known.spared == Spared::None {
            if self.map.lost_later(&known).is_some() {
                return;
            }
            self.map.change(&[(id, ComponentState::UpIn)]).unwrap();
            return self.keep_map();
        }
        self.filled.insert(id, since);
        let awaited = |it: &&Target| if self.map.leaving { it.state.in_service() } else { it.state.takes_part() };
        let all_done = self.map.targets.iter().filter(awaited).all(|it| self.filled.get(&it.id) == Some(&since));
        let can_move = self.map.leaving || (self.map.can_fill(DomainKind::Node) && self.map.can_move_single());
        if all_done && can_move {
            self.map.move_on().unwrap();
        }
    }

    /// Reads by all maps that clients may have.
    fn check(&self) -> std::result::Result<(), TestCaseError> {
        for (version, layout) in &self.maps {
            for place in layout.shards.iter().filter(|it| !it.failed && !it.rebuilding) {
                let content = self.content.get(&(place.target, place.shard)).copied().unwrap_or(0);
                let all = self.written[(place.shard / layout.group_size) as usize];
                let is_answered = *version == self.map.version || self.known[place.rank.0 as usize] <= *version;
                prop_assert!(!is_answered || content == all, "{version}: {place:?}\n{:#?}", self.map.targets);
            }
        }
        Ok(())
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
