//! Where the shards of an object are: from object id, pool map and redundancy level, the same on every machine.
//!
//! Every redundancy domain offers its targets one by one, in as many layers as the largest domain has targets: in
//! each layer one target of a domain, first a random one, then round in turn. For each layer the domains stand in a
//! random order of the object's own, and the object's groups are dealt out to the layers in turn, each taking the next
//! domains of the order:
//!
//! ```text
//!              order of the domains, groups of 3       target of domain 6
//!   layer 0    6 2 0 | 4 1 5 | 3     groups 0 and 4    2
//!   layer 1    3 6 1 | 5 0 2 | 4     groups 1 and 5    3
//!   layer 2    5 4 2 | 6 3 0 | 1     groups 2 and 6    0
//!   layer 3    0 1 6 | 3 2 4 | 5     group 3           1
//! ```
//!
//! So a group never has two shards in one redundancy domain (classes with more shards than domains are refused), and
//! no target has two. A domain that is added takes at most one place in each order, and the domain that stood there
//! goes to the end: 1 of N + 1 shards moves, to the new domain, and no other. Components being added are not part of
//! the layers, so a layout changes only when they come into service.
//!
//! A shard has no home where the groups of a layer need more domains than there are (the order then has gaps), or
//! where its domain has no target left for the layer. It gets a spare: hashes pick among all targets until one fits,
//! at most [`PROBES`] times, then the fitting target with the highest hash is taken. What fits:
//!
//! 1. a target this object does not use yet, in a redundancy domain this group does not use yet;
//! 2. else any target in a redundancy domain this group does not use yet.
//!
//! That gives every target the same share also where domains differ in size. Two prices: when the largest domain
//! grows alone, there are more layers, and more than its share moves; and so it does, by up to 40 %, for groups that
//! together use every target of a small pool, since some of their spares make room.
//!
//! A shard whose target is `Down` stays with it: its group is degraded until the target is back. Then (`Up`) the target is
//! written to but not read ([`ShardPlace::rebuilding`]) until it has been given what it missed. When nobody in a group is
//! in service, those who were written to last have all there is, and are read as soon as they are back; likewise when there
//! are fewer than it takes to read an erasure-coded group, which isn't written either then. So an unprotected
//! shard, which is alone in its group, is there again at once.
//!
//! A shard whose target was given up keeps its number and gets a spare, too, as if all that were given up had been one after
//! another: at each the shards that are there choose among the targets that had not been given up yet, hashed with its number
//! ([`Target::spared_since`]). Whether a target is away at the moment plays no part, so that none that comes and goes moves
//! anything. Without a spare domain the group stays degraded. An unprotected shard keeps waiting for its target, since nobody
//! else has its data, unless that was drained or the loss is accepted ([`Spared`], [`crate::layout::health`]).
//!
//! While shards move, because a target is given up, emptied or taken back, a shard has two places: one that is read and written,
//! and another that is only written ([`Layout::moving`]), first the new one, then the old one (see `pool_map`'s changes). If the
//! one to be read is gone, the other stands for it, and is only written.
//!
//! Pools with racks or unequal hosts add the rules of `balance` ([`super::pool_map::Balancing`]).
//!
//! Cost of a layout: a hash for each domain in each layer used, then steps for each shard; with spares a bit for each
//! target. `benches/placement.rs` measures it, and the promises.

use super::grid::{Grid, Spares, spare_key};
use super::head::Seed;
use super::oclass::{GROUPS_MAX, ObjectClass, Redundancy, Surroundings};
use super::pool_map::{ComponentState, DomainKind, PoolMap, Spared, Target};
use crate::types::error::{Der, Error, Result};
use crate::types::hash::{jump, mix, murmur64};
use crate::types::ids::{KeyOrder, ObjectId, Rank, TargetIndex};
use crate::types::{hash, planted};
use serde::{Deserialize, Serialize};

/// Version of this algorithm, stored in [`crate::UnitOid::layout`].
pub const LAYOUT_VERSION: u16 = 3;

pub use super::grid::PROBES;

/// The 64-bit hash that a dkey's group follows from: the number itself for objects with integer dkeys, else
/// MurmurHash64A of the bytes with seed [`crate::types::hash::DKEY_SEED`]. Both as upstream.
///
/// # Errors
/// `INVAL`: an integer dkey that is not 8 bytes long.
pub fn dkey_hash(oid: ObjectId, dkey: &[u8]) -> Result<u64> {
    if oid.dkey_order() != KeyOrder::Integer {
        return Ok(murmur64(dkey, hash::DKEY_SEED));
    }
    let bytes = <[u8; 8]>::try_from(dkey);
    let wrong = |_| Error::new(Der::INVAL, format!("integer dkey of object {oid} has {} bytes, not 8", dkey.len()));
    bytes.map(u64::from_le_bytes).map_err(wrong)
}

/// One shard's place.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct ShardPlace {
    /// Number of the shard in the object, from 0: group × group size + number in the group.
    pub shard: u32,
    /// Id of the target in the pool map.
    pub target: u32,
    /// The target's engine.
    pub rank: Rank,
    /// The target's number in its engine.
    pub index: TargetIndex,
    /// The target is out of service and there is no spare: send nothing.
    pub failed: bool,
    /// The target was away, or gets the shard, and is not filled yet: write, but do not read.
    pub rebuilding: bool,
    /// What the target has of the shard from before, if anything, doesn't count.
    pub blank: bool,
}

/// The places of all shards of an object.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct Layout {
    /// Version of the pool map it follows from.
    pub version: u32,
    /// Number of redundancy groups; not 0.
    pub groups: u32,
    /// Shards of a group; not 0.
    pub group_size: u32,
    /// How many of them it takes to read its data.
    pub needed: u32,
    /// In order of shard number; `groups` × `group_size` of them.
    pub shards: Vec<ShardPlace>,
    /// Further places of some of them: where they are only written.
    pub moving: Vec<ShardPlace>,
}

impl Layout {
    /// The group of a dkey's hash.
    pub fn group_of(&self, dkey_hash: u64) -> u32 {
        jump(dkey_hash, self.groups)
    }

    /// The shards of a group below `groups`.
    pub fn group(&self, group: u32) -> &[ShardPlace] {
        let size = self.group_size as usize;
        let first = group as usize * size;
        self.shards.get(first..first + size).unwrap_or(&[])
    }

    /// All places of a group: of its shards, and of those again that are moving.
    pub fn places(&self, group: u32) -> impl Iterator<Item = &ShardPlace> {
        let size = self.group_size.max(1);
        self.group(group).iter().chain(self.moving.iter().filter(move |place| place.shard / size == group))
    }

    /// Whether enough shards of a group can be read to have its data.
    pub fn can_read(&self, group: u32) -> bool {
        self.group(group).iter().filter(|place| !place.failed && !place.rebuilding).count() >= self.needed as usize
    }

    /// The shards that hold a dkey.
    pub fn shards_of(&self, dkey_hash: u64) -> &[ShardPlace] {
        self.group(self.group_of(dkey_hash))
    }
}

/// What of a container decides where its objects are.
#[derive(Clone, Copy, PartialEq, Eq, Hash, Debug, Serialize, Deserialize)]
pub struct Spread {
    /// Level of the domains that shards of one group must not share.
    pub level: DomainKind,
    /// Number of targets that the pool had when the container was made ([`PoolMap::founders`]). "As many as fit" means as many as fitted on
    /// these: else objects would be others when the pool has grown. Messages and stored records have no other room for the
    /// [`ObjectLayout`], so it is in the top bit.
    pub founders: u32,
}

/// How a container lays out its objects (property `object_layout`).
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug, Default, Serialize, Deserialize)]
pub enum ObjectLayout {
    /// Every client knows it.
    #[default]
    Classic,
    /// Small files are in [heads](super::head), which are placed by seeds, as directories are. Of an erasure-coded group only the parity
    /// shards know all records.
    Compact,
}

impl ObjectLayout {
    /// That of a value of the property.
    pub fn of_property(value: u64) -> ObjectLayout {
        if value == 0 { ObjectLayout::Classic } else { ObjectLayout::Compact }
    }
}

impl Spread {
    const COMPACT: u32 = 1 << 31;

    /// That of a container.
    pub fn new(level: DomainKind, founders: u32, layout: ObjectLayout) -> Spread {
        Spread { level, founders: founders | if layout == ObjectLayout::Compact { Spread::COMPACT } else { 0 } }
    }

    /// The container's layout.
    pub fn object_layout(self) -> ObjectLayout {
        ObjectLayout::of_property((self.founders & Spread::COMPACT).into())
    }
}

/// A pool map prepared for the placement of a container's objects. Made once per map version, shared freely.
pub struct Placer {
    version: u32,
    /// By target id.
    places: Vec<Place>,
    /// What shards are placed on where they are read.
    read: Grid,
    /// The same of where they are written, too, if it differs.
    too: Option<Grid>,
    /// The targets that are neither given up nor being drained.
    staying: Grid,
    /// Numbers of domains and targets that there were when the container was made.
    founders: (u32, u32),
    /// Targets that are not in service, or not to stay.
    troubled: Vec<u32>,
    is_moving: bool,
    object_layout: ObjectLayout,
}

struct Place {
    rank: Rank,
    index: TargetIndex,
    state: ComponentState,
    is_read: bool,
    recency: (u32, u32),
    /// It may lack what moved to it when it was away.
    missed_moves: bool,
    spared: Places<Spared>,
    spared_since: u32,
}

/// Something of where shards are read, and of where they are written, too.
#[derive(Clone, Copy)]
struct Places<T> {
    read: T,
    too: T,
}

impl Place {
    /// The number by which it was given up, if it was: nothing goes to it from then on.
    fn given_up_at(&self, when: fn(&Places<Spared>) -> Spared) -> Option<u32> {
        (when(&self.spared) != Spared::None).then_some(self.spared_since)
    }

    /// The same if shards of groups of this size have left it then.
    fn left_at(&self, group_size: u32, when: fn(&Places<Spared>) -> Spared) -> Option<u32> {
        // One that isn't there yet has none.
        let has_left = match when(&self.spared) {
            Spared::None | Spared::Absent => false,
            Spared::Redundant => group_size > 1,
            Spared::All => true,
        };
        has_left.then_some(self.spared_since)
    }
}

impl Placer {
    /// Prepares a map for a container that is made on it, with this redundancy level (`rd_lvl`).
    ///
    /// # Errors
    /// As [`Placer::of`].
    pub fn new(map: &PoolMap, level: DomainKind) -> Result<Placer> {
        Placer::of(map, Spread { level, founders: map.founders() })
    }

    /// Prepares a map for a container; one without its level uses the next lower one.
    ///
    /// # Errors
    /// `INVAL`: the map breaks a rule of [`PoolMap::validate`].
    pub fn of(map: &PoolMap, spread: Spread) -> Result<Placer> {
        map.validate()?;
        let above = map.domains_at(spread.level);
        let place = |target: &Target| Place {
            rank: target.rank,
            index: target.index,
            state: target.state,
            is_read: target.is_read(),
            recency: target.recency(),
            missed_moves: target.failure_seq < map.moved_in,
            spared: Places { read: target.spared, too: target.spared_too },
            spared_since: target.spared_since,
        };
        let places: Vec<Place> = map.targets.iter().map(place).collect();
        let grid = |is_present: &dyn Fn(&Target) -> bool, is_balanced: bool| {
            let grid = Grid::new(map, &above, is_present);
            if is_balanced { grid.balanced(map, &above) } else { grid }
        };
        let founders =
            Grid::new(map, &above, &|target| target.id < spread.founders & !Spread::COMPACT && target.is_placed());
        let is_growing = |target: &Target| (target.spared == Spared::Absent) != (target.spared_too == Spared::Absent);
        let has_other_homes = map.balancing.is_moving() || map.targets.iter().any(is_growing);
        let too = has_other_homes
            .then(|| grid(&|target| target.spared_too != Spared::Absent, map.balancing.in_second_layout()));
        let is_well =
            |place: &Place| place.state == ComponentState::UpIn && place.is_read && place.spared.too == Spared::None;
        let troubled = places.iter().zip(0..).filter(|(place, _)| !is_well(place)).map(|(_, id)| id).collect();
        Ok(Placer {
            version: map.version,
            places,
            read: grid(&Target::is_placed, map.balancing.in_first_layout()),
            staying: grid(&|target| map.keeps_shards(target), map.balancing.in_first_layout()),
            too,
            founders: (founders.domains.len() as u32, founders.present.len() as u32),
            troubled,
            is_moving: map.is_moving(),
            object_layout: spread.object_layout(),
        })
    }

    /// Version of the map.
    pub fn version(&self) -> u32 {
        self.version
    }

    /// Number of redundancy domains.
    pub fn domains(&self) -> u32 {
        self.read.domains.len() as u32
    }

    /// Number of targets that layouts are made of.
    pub fn targets(&self) -> u32 {
        self.read.present.len() as u32
    }

    /// What decides the classes of the container's objects.
    pub fn surroundings(&self, redundancy_factor: u32, reserved_targets: u32) -> Surroundings {
        let (domains, targets) = self.founders;
        Surroundings { domains, targets, redundancy_factor, reserved_targets }
    }

    /// As [`Placer::surroundings`], of the pool as it is now: with the targets that were added, and without those that were given up.
    pub fn present_surroundings(&self, redundancy_factor: u32, reserved_targets: u32) -> Surroundings {
        let Grid { domains, present, .. } = &self.staying;
        Surroundings {
            domains: domains.len() as u32,
            targets: present.len() as u32,
            redundancy_factor,
            reserved_targets,
        }
    }

    /// Most shards in a group of a default class, if racks or unequal hosts limit them.
    pub fn widest_group(&self, redundancy_factor: u32) -> Option<u32> {
        self.staying.widest_group(redundancy_factor.max(1))
    }

    /// Number of groups and size of a group of an object's class on this map.
    ///
    /// # Errors
    /// `INVAL`: the object's class is unknown or larger than the pool. `NOTSUPPORTED`: a specified-rank class.
    pub fn geometry(&self, oid: ObjectId) -> Result<(u32, u32)> {
        self.geometry_of(oid, class_of(oid)?)
    }

    #[inline]
    fn geometry_of(&self, oid: ObjectId, class: ObjectClass) -> Result<(u32, u32)> {
        if class.is_private() {
            return Err(Error::new(
                Der::NOTSUPPORTED,
                format!("object {oid}: class {class} is for tests of placement"),
            ));
        }
        let (domains, targets) = (self.domains(), self.targets());
        let size = class.group_size(self.founders.0);
        if size == 0 || size > domains {
            let text = format!("object {oid}: class {class} needs {size} fault domains, the pool has {domains}");
            return Err(Error::new(Der::INVAL, text));
        }
        let groups = match class.groups() {
            GROUPS_MAX => (self.founders.1 / size).max(1),
            groups => groups,
        };
        if groups > self.read.most_groups(size) {
            let text = format!("object {oid}: class {class} needs {} targets, the pool has {targets}", groups * size);
            return Err(Error::new(Der::INVAL, text));
        }
        Ok((groups, size))
    }

    /// The layout of an object.
    ///
    /// # Errors
    /// As [`Placer::geometry`].
    pub fn layout(&self, oid: ObjectId) -> Result<Layout> {
        self.place(oid, self.is_moving)
    }

    /// As [`Placer::layout`], without the places that shards are moving to or from.
    ///
    /// # Errors
    /// As [`Placer::geometry`].
    pub(crate) fn read_layout(&self, oid: ObjectId) -> Result<Layout> {
        self.place(oid, false)
    }

    fn place(&self, oid: ObjectId, with_moves: bool) -> Result<Layout> {
        let class = class_of(oid)?;
        let (groups, group_size) = self.geometry_of(oid, class)?;
        let seed = (self.object_layout == ObjectLayout::Compact).then(|| Seed::of(oid)).flatten();
        let key = object_key(seed.map_or(oid, |Seed(lo)| ObjectId { lo, hi: 0 }));
        // The geometry left room for every shard; an object that finds none anyway is refused.
        let none = || Error::new(Der::INVAL, format!("object {oid}: not all of its shards find a target"));
        let homes = self.read.homes(key, groups, group_size).ok_or_else(none)?;
        let shards = homes.iter().zip(0..).map(|(target, shard)| self.shard_at(shard, *target)).collect();
        let needed = match class.redundancy() {
            Redundancy::Erasure { data, .. } => data.into(),
            _ => 1,
        };
        let mut layout = Layout { version: self.version, groups, group_size, needed, shards, moving: Vec::new() };
        if !self.troubled.is_empty() || self.is_moving {
            let read = self.after_failures(&self.read, key, group_size, &homes, |spared| spared.read);
            self.mark_returning(&homes, &read, &mut layout);
            if with_moves {
                // One with more groups than fitted before the pool grew was not there then.
                let others = self.too.as_ref().map(|grid| grid.homes(key, groups, group_size));
                if let Some(homes) = others.unwrap_or(Some(homes)) {
                    self.add_written(key, &homes, &read, &mut layout);
                }
            }
        }
        Ok(layout)
    }

    fn shard_at(&self, shard: u32, target: u32) -> ShardPlace {
        let place = &self.places[target as usize];
        let (rank, index) = (place.rank, place.index);
        ShardPlace { shard, target, rank, index, failed: !place.is_read, rebuilding: false, blank: false }
    }

    /// Puts shards where they are, and tells who is written to of those who aren't read.
    fn mark_returning(&self, homes: &[u32], read: &[u32], layout: &mut Layout) {
        let size = layout.group_size as usize;
        let needed = if planted::is("LastOneIsEnough") { 1 } else { layout.needed as usize };
        for shard in &mut layout.shards {
            *shard = self.shard_at(shard.shard, read[shard.shard as usize]);
        }
        for group in layout.shards.chunks_mut(size) {
            let place = |shard: &ShardPlace| &self.places[shard.target as usize];
            let recency = |shard: &ShardPlace| place(shard).recency;
            // Those without which nothing may have been written any more.
            let is_compared =
                |shard: &&ShardPlace| shard.failed && (needed > 1 || place(shard).state != ComponentState::DownOut);
            // One that is being excluded is never read: whoever has an older map would go on with that when others are written.
            let counts = |shard: &&ShardPlace| is_compared(shard) && (size == 1 || !place(shard).state.in_service());
            let lacking = needed.saturating_sub(group.iter().filter(|shard| !shard.failed).count());
            let last = lacking.checked_sub(1).and_then(|lacking| {
                let mut away: Vec<_> = group.iter().filter(is_compared).map(recency).collect();
                away.sort_unstable();
                away.into_iter().rev().nth(lacking)
            });
            for shard in group.iter_mut().filter(|shard| shard.failed) {
                let (place, counts) = (place(shard), counts(&&*shard));
                shard.failed = !place.state.takes_part();
                let is_last = counts && last.is_some_and(|last| place.recency >= last);
                shard.rebuilding = !shard.failed && !is_last && !planted::is("ReadBeforeRebuilt");
                shard.blank = place.missed_moves && homes[shard.shard as usize] != shard.target;
            }
        }
    }

    /// Adds the places where shards are only written.
    fn add_written(&self, key: u64, homes: &[u32], read: &[u32], layout: &mut Layout) {
        if planted::is("MovesNotWritten") {
            return;
        }
        let grid = self.too.as_ref().unwrap_or(&self.read);
        let too = self.after_failures(grid, key, layout.group_size, homes, |spared| spared.too);
        for (at, target) in too.into_iter().enumerate().filter(|(at, target)| read[*at] != *target) {
            let place = &self.places[target as usize];
            if !place.state.takes_part() {
                continue;
            }
            // One that comes back has what it had.
            let blank = homes[at] != target || place.state != ComponentState::Up;
            let next = ShardPlace { failed: false, rebuilding: true, blank, ..self.shard_at(at as u32, target) };
            match layout.shards[at].failed {
                true => layout.shards[at] = next,
                false => layout.moving.push(next),
            }
        }
    }

    /// By shard: its target after all that some have been given up.
    fn after_failures(
        &self,
        grid: &Grid,
        key: u64,
        group_size: u32,
        homes: &[u32],
        when: fn(&Places<Spared>) -> Spared,
    ) -> Vec<u32> {
        let (mut targets, size) = (homes.to_vec(), group_size as usize);
        let left_at = |id: u32| self.places[id as usize].left_at(group_size, when);
        let mut failures: Vec<u32> = self.troubled.iter().filter_map(|&id| left_at(id)).collect();
        failures.sort_unstable();
        failures.dedup();
        for failure in failures {
            let stays = |id: u32| self.places[id as usize].given_up_at(when).is_none_or(|given_up| given_up > failure);
            let mut spares = Spares::new(grid, group_size, stays);
            targets.iter().for_each(|&id| spares.take(id));
            for at in 0..targets.len() {
                if left_at(targets[at]) == Some(failure) {
                    let group = targets[at / size * size..][..size].to_vec();
                    let others = group.into_iter().filter(|&id| stays(id));
                    targets[at] = spares.choose(spare_key(key, at, failure), others).unwrap_or(targets[at]);
                }
            }
        }
        targets
    }
}

#[inline]
fn class_of(oid: ObjectId) -> Result<ObjectClass> {
    ObjectClass::from_id(oid.class()).map_err(|error| error.at(format!("object {oid}")))
}

fn object_key(oid: ObjectId) -> u64 {
    mix(mix(oid.hi, u64::from(LAYOUT_VERSION)), oid.lo)
}

#[cfg(test)]
#[path = "placement_model.rs"]
pub(crate) mod tests;
