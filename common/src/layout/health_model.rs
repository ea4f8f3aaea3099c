//! A model of a pool whose service moves shards while any number of ranks fail: one object, of whose writes each is a bit.

use super::*;
use crate::Rank;
use crate::lost::LostData;
use crate::placement::tests::{extend, oid, pool};
use crate::pool_map::{ComponentState, RankPlace, Wanted};
use proptest::prelude::*;
use std::collections::HashMap;

/// S3, RP_2G2, RP_3G2, RP_2G5, RP_5G1, EC_2P1G2, EC_2P2G1, EC_4P2G1.
const CLASSES: [u32; 8] =
    [0x0100_0003, 0x0800_0002, 0x0900_0002, 0x0800_0005, 0x0b00_0001, 0x2000_0002, 0x2100_0001, 0x2300_0001];
const LEVEL: DomainKind = DomainKind::Node;
const CONT: Uuid = Uuid::nil();
/// Ranks that the pool has at first, and at most.
const RANKS: (u32, usize) = (6, 8);
const SPREAD: Spread = Spread { level: LEVEL, founders: 2 * RANKS.0 };

#[derive(Clone, Copy, PartialEq, Debug)]
enum Step {
    Lose,
    Return,
    GiveUp,
    GiveUpUnprotected,
    Exclude,
    Drain,
    Hear,
    Reintegrate,
    Get,
    Tell,
    Rebuild,
    RebuildAll,
    Extend,
    Wipe(StoreLoss),
    Accept,
}

/// The steps by which data gets lost.
const LOSSES: [Step; 4] =
    [Step::Lose, Step::Wipe(StoreLoss::Replaced), Step::Wipe(StoreLoss::RolledBack), Step::Accept];

fn steps(more: &[Step]) -> impl Strategy<Value = Vec<(Step, u32)>> {
    use Step::*;
    let all = [
        Lose,
        Lose,
        Return,
        GiveUp,
        GiveUp,
        GiveUpUnprotected,
        Exclude,
        Drain,
        Hear,
        Reintegrate,
        Get,
        Tell,
        Rebuild,
        RebuildAll,
        RebuildAll,
        Extend,
    ];
    proptest::collection::vec((proptest::sample::select([&all, more].concat()), 0..RANKS.1 as u32), 1..100)
}

proptest! {
    // `make soak` sets the variable.
    #![proptest_config(ProptestConfig::with_cases(if std::env::var_os("FRESH_SEEDS").is_some() { 1024 } else { 64 }))]

    /// Aim: whatever fails, is given up, emptied or added, whoever is read by whatever map has every write; and when all ranks are back
    /// nothing is frozen or lost, and all shards are home again.
    #[test]
    fn nothing_is_lost_or_misread(lo: u64, class in proptest::sample::select(CLASSES.to_vec()), steps in steps(&[])) {
        let mut model = Model::new(oid(lo, class));
        model.run(&steps)?;
        model.bring_all_back()?;
        prop_assert!(!model.lost.has_records());
        let well = pool(model.map.ranks().count() as u32, 1, 2);
        prop_assert_eq!(model.layout().shards, Placer::of(&well, SPREAD).unwrap().layout(model.oid).unwrap().shards);
    }

    /// Aim: when stores are lost and losses accepted, a shard that is read has every write but those that a loss record covers; and
    /// every rebuild ends.
    #[test]
    fn every_loss_is_recorded(lo: u64, class in proptest::sample::select(CLASSES.to_vec()), steps in steps(&LOSSES)) {
        let mut model = Model::new(oid(lo, class));
        model.run(&steps)?;
        model.bring_all_back()?;
    }

    /// Aim: ranks that stay dead keep no rebuild, reintegration, drain or extension from ending.
    #[test]
    fn everything_ends_without_the_dead(lo: u64, class in proptest::sample::select(CLASSES.to_vec()), steps in steps(&[])) {
        let mut model = Model::new(oid(lo, class));
        model.run(&steps)?;
        for _ in 0..8 {
            for rank in 0..RANKS.1 as u32 {
                model.run_without_writes(&[(Step::Hear, rank), (Step::GiveUp, rank), (Step::Rebuild, rank)])?;
            }
        }
        let stays = |target: &Target| target.is_read() && target.wanted == Wanted::In;
        prop_assume!(model.map.targets.iter().any(stays));
        prop_assert!(!model.map.is_filling() && model.losses.recovering(&model.map).next().is_none(), "{:?}", model.map.targets);
    }
}

proptest! {
    #![proptest_config(ProptestConfig::with_cases(32))]

    /// Aim: as many lost stores as the class tolerates freeze nothing. Nothing is recorded if all other ranks then go and return.
    #[test]
    fn tolerated_wipes_lose_nothing(lo: u64, class in proptest::sample::select(CLASSES[1..].to_vec())) {
        let mut model = Model::new(oid(lo, class));
        for rank in 0..model.exposure().tolerated {
            model.run(&[(Step::Lose, rank), (LOSSES[1 + rank as usize % 2], rank), (Step::Return, rank)])?;
        }
        prop_assert!(model.losses.is_empty());
        for rank in model.exposure().tolerated..RANKS.0 {
            model.run(&[(Step::Lose, rank)])?;
        }
        model.run(&[(Step::RebuildAll, 0)])?;
        model.bring_all_back()?;
        prop_assert!(!model.lost.has_records());
    }

    /// Aim: a store that was rolled back is kept where nobody else has anything, and counts as outdated.
    #[test]
    fn an_old_store_is_the_last_resort(lo: u64, class in proptest::sample::select(CLASSES[..3].to_vec()), old: u8) {
        let mut model = Model::new(oid(lo, class));
        let group = model.layout().group(0).to_vec();
        (0..3).for_each(|_| model.write());
        for (at, place) in group.iter().enumerate() {
            let loss = if at == usize::from(old) % group.len() { StoreLoss::RolledBack } else { StoreLoss::Replaced };
            model.run(&[(Step::Lose, place.rank.0), (Step::Wipe(loss), place.rank.0)])?;
        }
        model.bring_all_back()?;
        prop_assert!(model.unknown[0] != 0 && group.iter().all(|it| model.content[&(it.target, it.shard)] & 4 != 0));
    }
}

/// Aim: a recovery that has dropped shards ends with a loss record, also if it begins anew because their ranks return.
#[test]
fn an_accepted_loss_is_final() {
    use Step::*;
    let mut model = Model::new(oid(13_129_745_683_440_704_303, CLASSES[1]));
    model.run(&[(Lose, 2), (Lose, 3), (Lose, 4), (Return, 3), (Lose, 0), (RebuildAll, 0), (Accept, 0)]).unwrap();
    model.bring_all_back().unwrap();
    assert!(model.lost.has_records());
}

struct Model {
    map: PoolMap,
    losses: Losses,
    lost: LostData,
    /// By group: the writes that a loss record covers.
    unknown: Vec<u128>,
    is_accepted: bool,
    oid: ObjectId,
    /// Number of writes, and by group which of them it got.
    writes: u32,
    written: Vec<u128>,
    /// By target and shard: the writes that are there.
    content: HashMap<(u32, u32), u128>,
    /// By version of the map: the places that it lets be read. By rank: the last version that it knows.
    readable: Vec<(u32, Vec<ShardPlace>)>,
    known: [u32; RANKS.1],
    /// By target: the moves, and its own loss, as of which it has all that it is to have; and what the service knows of the former.
    got: HashMap<u32, (u32, u32)>,
    told: HashMap<u32, u32>,
}

impl Model {
    fn new(oid: ObjectId) -> Model {
        let (losses, lost, unknown, is_accepted, written, content, readable, got, told) = Default::default();
        let map = pool(RANKS.0, 1, 2);
        let mut model = Model {
            map,
            losses,
            lost,
            unknown,
            is_accepted,
            oid,
            writes: HAS_OLD_STORE as u32,
            written,
            content,
            readable,
            known: [1; _],
            got,
            told,
        };
        model.written = vec![0; model.layout().groups as usize];
        model.unknown = model.written.clone();
        model.readable.push((1, model.layout().shards));
        model
    }

    fn run(&mut self, steps: &[(Step, u32)]) -> Result<(), TestCaseError> {
        for step in steps {
            self.run_without_writes(&[*step])?;
            self.write();
        }
        self.check()
    }

    fn run_without_writes(&mut self, steps: &[(Step, u32)]) -> Result<(), TestCaseError> {
        steps.iter().try_for_each(|(step, rank)| {
            self.take(*step, *rank);
            self.check()
        })
    }

    fn bring_all_back(&mut self) -> Result<(), TestCaseError> {
        for _ in 0..12 {
            for rank in 0..RANKS.1 as u32 {
                self.run_without_writes(&[(Step::Hear, rank), (Step::Reintegrate, rank), (Step::Rebuild, rank)])?;
            }
            self.write();
        }
        prop_assert!(!self.map.is_filling() && self.losses.is_empty(), "{:?}\n{:?}", self.map.targets, self.losses);
        Ok(())
    }

    fn exposure(&self) -> Exposure {
        Exposure { tolerated: ObjectClass::from_id(self.oid.class()).unwrap().tolerated_failures(), created: 1 }
    }

    /// Has failed targets lose all writes, or the later half.
    fn wipe(&mut self, ids: &[u32], loss: StoreLoss) {
        let before = self.map.clone();
        if self.map.wipe(ids).is_err() {
            return;
        }
        if let Some(scope) = Scope::of_wipe(&before, ids, LEVEL, self.exposure().tolerated) {
            self.losses.freeze(&before, CONT, SPREAD, scope);
        }
        self.losses.lose_stores(&mut self.map, ids, loss);
        // The rank gets this map before the store serves.
        let known = &mut self.known[self.map.targets[ids[0] as usize].rank.0 as usize];
        *known = self.map.version.max(*known);
        let kept = if loss == StoreLoss::Replaced { 0 } else { (2 << (self.writes / 2)) - 1 };
        self.content.iter_mut().filter(|((id, _), _)| ids.contains(id)).for_each(|(_, content)| *content &= kept);
    }

    /// Ends a recovery, with a loss record if the service would make one.
    fn thaw(&mut self) {
        let is_damaged = self.losses.may_lose_data(&self.map, CONT, self.exposure()).unwrap();
        if is_damaged {
            self.map.make_at(0);
            self.lost.record(&self.map, self.losses.clone());
            let (lost, size) = (self.lost.groups(&self.map, CONT).unwrap().unwrap(), self.layout().group_size);
            for (unknown, group) in self.unknown.iter_mut().zip(0..) {
                if lost.lost_until(UnitOid { oid: self.oid, shard: group * size, layout: 0 }) == Some(self.map.made_at)
                {
                    *unknown = (2 << self.writes) - 1;
                }
            }
        }
        let is_lossy = self.losses.thaw(CONT);
        assert!(self.is_accepted || !is_lossy);
        if is_lossy || is_damaged {
            self.map
                .targets
                .iter_mut()
                .filter(|it| it.state.failed() && !it.is_blank())
                .for_each(|it| it.whole_until = 0);
        }
    }

    fn layout(&self) -> Layout {
        Placer::of(&self.map, SPREAD).unwrap().layout(self.oid).unwrap()
    }

    /// The layout that rebuilds work by, and the frozen groups.
    fn located(&self) -> (Layout, Vec<u32>) {
        let mut layout = self.layout();
        let frozen = self.losses.frozen(&self.map, CONT).unwrap().map(|frozen| frozen.apply(self.oid, &mut layout));
        (layout, frozen.unwrap_or_default())
    }

    fn take(&mut self, step: Step, rank: u32) {
        let (number, before) = (rank as usize, (self.map.clone(), self.losses.clone()));
        let Some(first) = self.map.targets_of(Rank(rank)).first().cloned() else { return };
        let (rank, ids, now) = (Rank(rank), [first.id, first.id + 1], Epoch::from(self.writes));
        match step {
            Step::Extend if self.map.ranks().count() < RANKS.1 => drop(extend(&mut self.map, 2)),
            Step::Lose => {
                self.map.lose_rank(rank, now).unwrap();
                // One that is dead, or cut off, answers no more until it knows what has become of it.
                self.known[number] = u32::MAX;
            }
            Step::Wipe(loss) => self.wipe(&ids, loss),
            Step::Accept => {
                self.is_accepted = true;
                self.losses.accept(&self.map, CONT);
                self.map.next_version().unwrap();
            }
            Step::Return => self.take_back(rank),
            Step::GiveUp if first.state == ComponentState::Down && self.map.targets.iter().any(Target::is_read) => {
                drop(self.map.give_up(&ids));
            }
            Step::GiveUpUnprotected => drop(self.map.give_up_unprotected()),
            Step::Exclude => drop(self.map.want(&ids, Wanted::Excluded)),
            Step::Drain => drop(self.map.want(&ids, Wanted::Drained)),
            Step::Hear => {
                self.known[number] = self.map.version;
                match (first.wanted, first.state) {
                    (Wanted::Excluded, state) if state.takes_part() => drop(self.map.lose_rank(rank, now)),
                    (Wanted::Drained, ComponentState::UpIn) => drop(self.map.change_rank(rank, ComponentState::Drain)),
                    (Wanted::In, ComponentState::Drain) => drop(self.map.change_rank(rank, ComponentState::UpIn)),
                    _ => {}
                }
            }
            Step::Reintegrate => {
                self.map.want(&ids, Wanted::In).unwrap();
                self.take_back(rank);
            }
            Step::Get => return ids.into_iter().for_each(|id| self.get(id)),
            Step::Tell => return ids.into_iter().for_each(|id| self.tell(id)),
            Step::Rebuild => return [Step::Get, Step::Tell].into_iter().for_each(|step| self.take(step, rank.0)),
            Step::RebuildAll => {
                return (0..3).flat_map(|_| 0..RANKS.1 as u32).for_each(|rank| self.take(Step::Rebuild, rank));
            }
            Step::Extend | Step::GiveUp => {}
        }
        self.publish(before);
    }

    fn take_back(&mut self, rank: Rank) {
        let back: Vec<_> = self.map.returning(rank).into_iter().map(|id| (id, ComponentState::Up)).collect();
        self.map.change(&back).unwrap();
    }

    /// What the service does with a changed map.
    fn publish(&mut self, (old_map, old_losses): (PoolMap, Losses)) {
        if self.map.moves_unprotected_anywhere() {
            let _ = self.map.give_up_unprotected();
        }
        if self.map.version == old_map.version {
            return;
        }
        self.losses.recover_where_safe(&self.map);
        if self.losses.begins_recovery(&self.map, (&old_losses, &old_map)) {
            self.map.moving_since = self.map.version;
        }
        let (layout, frozen) = (self.layout(), self.located().1);
        let is_usable = |place: &ShardPlace| {
            let group = place.shard / layout.group_size;
            !place.failed && !place.rebuilding && !frozen.contains(&group) && layout.can_read(group)
        };
        self.readable.push((self.map.version, layout.shards.iter().copied().filter(is_usable).collect()));
    }

    /// A write to each group that can be written, by the newest map.
    fn write(&mut self) {
        self.writes += 1;
        let (layout, frozen, bit) = (self.layout(), self.located().1, 1 << self.writes);
        for group in (0..layout.groups).filter(|group| layout.can_read(*group) && !frozen.contains(group)) {
            self.written[group as usize] |= bit;
            for place in layout.places(group).filter(|it| !it.failed) {
                *self.content.entry((place.target, place.shard)).or_default() |= bit;
                self.known[place.rank.0 as usize] = self.map.version;
            }
        }
    }

    /// Has a target get what it lacks, or reclaim what has moved away.
    fn get(&mut self, id: u32) {
        let (own, (layout, frozen)) = (self.map.targets[id as usize].clone(), self.located());
        if !own.state.takes_part() || own.wanted == Wanted::Excluded {
            return;
        }
        self.known[own.rank.0 as usize] = self.map.version;
        let is_recovering = self.losses.recovering(&self.map).next().is_some();
        if !self.map.is_filling() && !is_recovering {
            let belongs =
                |shard: u32| layout.places(shard / layout.group_size).any(|it| (it.target, it.shard) == (id, shard));
            self.content.retain(|(target, shard), _| *target != id || belongs(*shard));
        }
        for group in 0..layout.groups {
            let sources: Vec<_> = layout.group(group).iter().filter(|it| !it.failed && !it.rebuilding).collect();
            for place in layout.places(group).filter(|it| it.target == id && it.rebuilding) {
                let same = sources.iter().find(|source| source.shard == place.shard);
                let Some(source) = same.or(sources.first().filter(|_| layout.can_read(group))) else {
                    if frozen.contains(&group) {
                        self.content.remove(&(id, place.shard));
                    }
                    continue;
                };
                let all = self.content.get(&(source.target, source.shard)).copied().unwrap_or(0);
                let (content, kept) = (self.content.entry((id, place.shard)).or_default(), own.whole_until + 1);
                if place.blank || all >> kept != 0 {
                    *content = all;
                }
            }
        }
        self.got.insert(id, (self.map.moving_since, own.out_version));
    }

    /// Has the service take note that a target has got all.
    fn tell(&mut self, id: u32) {
        let (own, before) = (self.map.targets[id as usize].clone(), (self.map.clone(), self.losses.clone()));
        if !own.state.takes_part() || self.got.get(&id) != Some(&(self.map.moving_since, own.out_version)) {
            return;
        }
        if own.state == ComponentState::Drain && self.is_stranded(id) {
            let ids: Vec<u32> = self.map.targets_of(own.rank).iter().map(|target| target.id).collect();
            self.map.want(&ids, Wanted::In).unwrap();
            self.map.change_rank(own.rank, ComponentState::UpIn).unwrap();
        } else if own.state == ComponentState::Up && own.spared == Spared::None {
            if self.map.is_excluding() {
                // Whoever is refused begins anew.
                self.got.remove(&id);
                return;
            }
            if let Some(scope) = Scope::of_reintegration(&self.map, &own, LEVEL) {
                if self.map.leaving {
                    self.got.remove(&id);
                    return;
                }
                self.losses.freeze(&self.map, CONT, SPREAD, scope);
            }
            self.map.change(&[(id, ComponentState::UpIn)]).unwrap();
        } else {
            self.told.insert(id, self.map.moving_since);
            self.take_step();
        }
        self.publish(before);
    }

    fn is_stranded(&self, id: u32) -> bool {
        let layout = self.located().0;
        let stays = |place: &ShardPlace| layout.moving.iter().all(|other| other.shard != place.shard);
        !self.map.leaving && layout.shards.iter().any(|place| place.target == id && stays(place))
    }

    fn take_step(&mut self) {
        let map = &self.map;
        let is_awaited = |it: &&Target| if map.leaving { it.state.in_service() } else { it.state.takes_part() };
        if !map.targets.iter().filter(is_awaited).all(|it| self.told.get(&it.id) == Some(&map.moving_since)) {
            return;
        }
        let is_recovered = self.losses.recovering(map).next().is_some();
        if is_recovered {
            self.thaw();
        }
        let map = &mut self.map;
        if map.leaving || (map.is_moving() && map.has_destinations(LEVEL) && map.has_unprotected_destinations()) {
            if let Some(scope) = Scope::of_move(map, LEVEL).filter(|_| !map.leaving) {
                self.losses.freeze(map, CONT, SPREAD, scope);
            }
            map.move_on().unwrap();
        } else if is_recovered {
            map.next_version().unwrap();
        }
        if is_recovered {
            (map.moved_in, map.moving_since) = (map.version, map.version);
        }
    }

    /// Reads by all maps that clients may have.
    fn check(&self) -> Result<(), TestCaseError> {
        let size = self.layout().group_size;
        for (version, places) in &self.readable {
            for place in places {
                let content = self.content.get(&(place.target, place.shard)).copied().unwrap_or(0);
                let is_answered = *version == self.map.version || self.known[place.rank.0 as usize] <= *version;
                let group = (place.shard / size) as usize;
                let is_right = !is_answered || (content ^ self.written[group]) & !self.unknown[group] == 0;
                prop_assert!(is_right, "{version}: {place:?}\n{:?}\n{:?}", self.map.targets, self.losses);
            }
        }
        Ok(())
    }
}

/// Aim: a rank that is drained while another is down costs an unprotected container nothing, once the other is back.
#[test]
fn a_drain_beside_an_outage_is_no_loss() {
    let place = |rank| RankPlace { rank: Rank(rank), targets: 1, fault_domain: String::new() };
    let mut map = PoolMap::from_ranks(1, &Vec::from_iter((0..5).map(place))).unwrap();
    map.lose(&[4], 0).unwrap();
    map.give_up(&[4]).unwrap();
    map.change(&[(3, ComponentState::Drain)]).unwrap();
    let mut frozen = Losses::default();
    frozen.freeze(&map, CONT, SPREAD, Scope::of_move(&map, DomainKind::Node).unwrap());
    while map.move_on().unwrap() {}
    let loses = |map: &PoolMap| {
        let mut accepted = frozen.clone();
        accepted.accept(map, CONT);
        accepted.may_lose_data(map, CONT, Exposure { tolerated: 0, created: 1 }).unwrap()
    };
    assert!(loses(&map));
    map.change(&[(4, ComponentState::Up)]).unwrap();
    assert!(!loses(&map));
}
