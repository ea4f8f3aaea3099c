//! Health of a pool's containers: which are unclean, and which redundancy groups are frozen. It is published with the pool map.
//!
//! A rebuild doesn't wait for ranks that stay away. So it may end while some group has too few shards left to be rebuilt from, as
//! happens to a class that tolerates fewer failures than there were. Placement then names spares that are empty, or replicas that are
//! stale. The pool service therefore keeps the map of before that step, an `Outage`, and the groups that lack shards by it are
//! *frozen*:
//!
//! - Targets refuse to read or write them. Clients need not know of it.
//! - Rebuild and reclaim leave their shards where the outage has them, also on targets that come back.
//!
//! *Recovery* copies frozen groups from those places to the ones of the current map, as a rebuild does, and ends the freeze. It begins
//! by itself when the targets with the newest shards are back, and nothing is lost then. Or it begins when somebody accepts the loss: a
//! group then gets the newest replica that is there, or is empty, and [`crate::lost`] keeps that from being read as its data.
//!
//! Cost: nothing without an outage. With one, a request computes a layout only if its class may have lost too many shards.

use super::oclass::{ORDINALS, ObjectClass, Redundancy};
use super::placement::{Layout, Placer, ShardPlace, Spread};
use super::pool_map::{ComponentState, DomainKind, PoolMap, Spared, Target};
use crate::types::error::{Der, Error, Result};
use crate::types::ids::{Epoch, ObjectId, UnitOid};
use crate::types::planted;
use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;
use uuid::Uuid;

/// Marks a second entry in [`Outage::wiped`] of a target that has kept an older state. Target ids have 24 bits, so readers of format 9
/// that don't know the mark take the target for empty.
const ROLLED_BACK: u32 = 1 << 31;
/// Bits of a target's id.
const ID_BITS: u32 = 24;
/// [`Target::whole_until`] of a blank target that has kept an older state. Nothing is written that early.
const HAS_OLD_STORE: Epoch = 1;

/// What targets have to know of a pool's containers beside its map. It changes only with the map's version.
#[derive(Clone, PartialEq, Eq, Debug, Default, Serialize, Deserialize)]
pub struct Health {
    /// Frozen groups.
    pub losses: Losses,
    /// Containers that have lost more than their redundancy factor covers, in order. Their data is neither read nor written.
    pub unclean: Vec<Uuid>,
    /// Containers that go on without the targets that had failed by a version of the map.
    pub accepted: BTreeMap<Uuid, u32>,
    /// Percent of each target's space that clients leave to rebuilds (`space_rb`).
    pub rebuild_reserve: u8,
    /// Some container has lost data. The records ([`crate::lost::LostData`]) have a message of their own. Since version 22.
    pub has_lost_data: bool,
    /// The size from which values go to the data tier (`data_thresh`). Since version 25; without it, as when the store was made.
    pub data_threshold_bytes: Option<u64>,
}

/// The outages of a pool, and the containers that have not recovered from them.
#[derive(Clone, PartialEq, Eq, Debug, Default, Serialize, Deserialize)]
pub struct Losses {
    /// Oldest first.
    outages: Vec<Outage>,
    containers: BTreeMap<Uuid, Affected>,
}

/// A pool map as far as it differs from one in which all is well.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
struct Outage {
    version: u32,
    /// Number of the targets.
    targets: u32,
    moved_in: u32,
    /// The targets that could not be read.
    unread: Vec<Target>,
    /// Targets that have lost their store since; see also [`ROLLED_BACK`].
    wiped: Vec<u32>,
}

/// A container that may have frozen groups.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
struct Affected {
    spread: Spread,
    /// Versions of its outages, oldest first. The first that freezes a group says where its shards are.
    outages: Vec<(u32, Scope)>,
    recovery: Option<Recovery>,
}

/// How a target has lost its store.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum StoreLoss {
    /// It gets an empty one.
    Replaced,
    /// It has an older state of it.
    RolledBack,
}

/// What decides whether failures can have cost a container data.
#[derive(Clone, Copy, PartialEq, Eq, Hash, Debug)]
pub struct Exposure {
    /// Failures that each of its objects tolerates.
    pub tolerated: u32,
    /// It held nothing before this version of the map.
    pub created: u32,
}

/// The number of shards of some groups, each of which needs a fault domain of its own.
#[derive(Clone, Copy, PartialEq, Eq, Hash, Debug, Serialize, Deserialize)]
pub struct Width {
    /// The redundancy level of their containers.
    pub level: DomainKind,
    /// Shards in a group.
    pub shards: u32,
    /// Shards from which it can be read.
    pub needed: u32,
}

/// Which groups an outage freezes.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug, Serialize, Deserialize)]
pub enum Scope {
    /// Those with several shards of which too few could be read.
    Redundant,
    /// Also unprotected shards that could not be read.
    Unprotected,
    /// All: the rebuild left the container out.
    All,
}

#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
struct Recovery {
    /// The targets that it does without. It runs while all others take part.
    ///
    /// An entry with a number above its [`ID_BITS`] is a target that an earlier attempt has given up, in so many of the first outages.
    /// That attempt may have dropped shards, so it is final.
    without: Vec<u32>,
    /// Somebody has accepted that data may be lost.
    is_lossy: bool,
}

/// The answer to whoever opens an unclean container, or uses its data.
pub fn unclean(cont: Uuid) -> Error {
    Der::RF.err(format!(
        "container {cont} is unclean: more fault domains have failed than its redundancy factor covers. Bring back the ranks that \
         can be (dmg system start, dmg pool reintegrate), then set it healthy (daos container set-prop status:healthy); what only \
         the others have is lost then"
    ))
}

impl Scope {
    /// What is to be frozen of containers of a redundancy level when the move under way ends, by the map of before.
    pub fn of_move(map: &PoolMap, level: DomainKind) -> Option<Scope> {
        match map.moves_lost_unprotected() {
            true => Some(Scope::Unprotected),
            false => map.may_lack_sources(level).then_some(Scope::Redundant),
        }
    }

    /// The same when a target that kept its shards comes into service again.
    pub fn of_reintegration(map: &PoolMap, target: &Target, level: DomainKind) -> Option<Scope> {
        (map.all_lost_later(target).next().is_some() && map.may_lack_sources(level)).then_some(Scope::Redundant)
    }

    /// The same when failed targets lose their stores, of a container whose objects tolerate so many failures.
    pub fn of_wipe(map: &PoolMap, ids: &[u32], level: DomainKind, tolerated: u32) -> Option<Scope> {
        if tolerated == 0 && map.targets.iter().any(|it| ids.contains(&it.id) && !it.spared.is_all()) {
            return Some(Scope::Unprotected);
        }
        may_break_group(map, level, tolerated, |target| !target.is_read()).then_some(Scope::Redundant)
    }
}

/// Whether a group with several shards, of a class that tolerates at least so many failures, may have too few without some targets.
fn may_break_group(map: &PoolMap, level: DomainKind, tolerated: u32, is_out: impl Fn(&Target) -> bool) -> bool {
    let all = map.count_domains(level, Target::is_placed);
    let rest = map.count_domains(level, |target| target.spared == Spared::None);
    let out = map.count_domains(level, |target| target.spared == Spared::None && is_out(target));
    let breaks = |(_, redundancy): &(u8, Redundancy)| {
        let (needed, size) = match *redundancy {
            Redundancy::Erasure { data, parity } => (u32::from(data), u32::from(data + parity)),
            Redundancy::Replicas(replicas) => (1, replicas.into()),
            Redundancy::EveryDomain => (1, all),
        };
        (needed + tolerated.max(1)..=all).contains(&size) && size.min(rest) < out + needed
    };
    out > 0 && ORDINALS.iter().any(breaks)
}

impl Health {
    /// Whether a container is unclean.
    pub fn is_unclean(&self, cont: Uuid) -> bool {
        self.unclean.binary_search(&cont).is_ok()
    }
}

impl Losses {
    /// Whether nothing is frozen.
    pub fn is_empty(&self) -> bool {
        self.containers.is_empty()
    }

    /// Whether a container may have frozen groups.
    pub fn affects(&self, cont: Uuid) -> bool {
        self.containers.contains_key(&cont)
    }

    /// The containers that may have frozen groups.
    pub fn affected(&self) -> impl Iterator<Item = Uuid> {
        self.containers.keys().copied()
    }

    /// Whether neither redundancy nor a frozen group waits for a target: it is new, or all its shards have moved.
    pub fn can_do_without(&self, target: &Target) -> bool {
        target.spared == Spared::Absent || (target.spared == Spared::All && self.is_empty())
    }

    /// Whether the move under way has a part that only evens out the pool.
    pub fn has_optional_move(&self, map: &PoolMap) -> bool {
        map.gives_new_homes() || map.targets.iter().any(|it| it.state == ComponentState::Up && self.can_do_without(it))
    }

    /// Whether groups of these widths may be frozen in a container that isn't being recovered.
    pub fn may_freeze(&self, map: &PoolMap, cont: Uuid, widths: &[Width]) -> bool {
        let Some(affected) = self.containers.get(&cont).filter(|it| it.running(map).is_none()) else { return false };
        let is_own = |outage: &&Outage| affected.outages.iter().any(|(version, _)| *version == outage.version);
        self.outages.iter().filter(is_own).any(|outage| outage.may_break(map, widths))
    }

    /// Whether two containers have the same outages and the same recovery.
    pub fn are_alike(&self, one: Uuid, other: Uuid) -> bool {
        let course = |cont| self.containers.get(&cont).map(|it| (it.spread.level, &it.outages, &it.recovery));
        course(one) == course(other)
    }

    /// Whether all groups of a container are frozen, and stay so for now.
    pub fn excludes(&self, map: &PoolMap, cont: Uuid) -> bool {
        let is_whole = |it: &Affected| it.outages.iter().any(|(_, scope)| *scope == Scope::All);
        self.containers.get(&cont).is_some_and(|it| is_whole(it) && it.running(map).is_none())
    }

    /// The containers that are being recovered, each with the targets that it does without.
    pub fn recovering<'a>(&'a self, map: &'a PoolMap) -> impl Iterator<Item = (Uuid, &'a [u32])> {
        self.containers.iter().filter_map(|(cont, it)| Some((*cont, it.running(map)?.without.as_slice())))
    }

    /// Whether a recovery runs by a map that did not, or not with these targets, by the one before.
    pub fn begins_recovery(&self, map: &PoolMap, (before, old_map): (&Losses, &PoolMap)) -> bool {
        let before: BTreeMap<Uuid, &[u32]> = before.recovering(old_map).collect();
        self.recovering(map).any(|(cont, without)| before.get(&cont) != Some(&without))
    }

    /// Freezes the groups of a container that lack shards by `map`, which is about to change.
    pub fn freeze(&mut self, map: &PoolMap, cont: Uuid, spread: Spread, scope: Scope) {
        let outage = Outage::of(map);
        let affected = self.containers.entry(cont).or_insert(Affected { spread, outages: Vec::new(), recovery: None });
        let covers = |(version, known): &(u32, Scope)| {
            let is_same = |it: &Outage| it.version == *version && it.covers(&outage);
            *known == Scope::All || (*known >= scope && self.outages.iter().any(is_same))
        };
        if affected.outages.iter().any(covers) {
            return;
        }
        // It was decided without this outage.
        affected.recover_without(Vec::new(), false);
        affected.recovery.take_if(|recovery| recovery.without.is_empty());
        affected.outages.push((outage.version, scope));
        if self.outages.last().is_none_or(|last| last.version != outage.version) {
            self.outages.push(outage);
        }
    }

    /// Has a container recover with the targets that are there now, whatever the others have.
    pub fn accept(&mut self, map: &PoolMap, cont: Uuid) {
        self.accept_with(map, cont, &[]);
    }

    /// As [`Losses::accept`], but waits for some targets that are about to return.
    pub fn accept_with(&mut self, map: &PoolMap, cont: Uuid, returning: &[u32]) {
        if let Some(affected) = self.containers.get_mut(&cont) {
            let without = absent(map).map(|it| it.id).filter(|id| !returning.contains(id)).collect();
            affected.recover_without(without, true);
        }
    }

    /// Has every container recover that loses nothing more by doing without the targets that are away.
    pub fn recover_where_safe(&mut self, map: &PoolMap) {
        for affected in self.containers.values_mut().filter(|it| it.running(map).is_none() && !map.leaving) {
            let Recovery { without, is_lossy } =
                affected.recovery.clone().unwrap_or(Recovery { without: Vec::new(), is_lossy: false });
            let Ok(outages) = affected.outages_in(&self.outages) else { continue };
            let is_needless = |away: &Target| {
                let lacks = |(outage, scope): &(Outage, Scope)| outage.needs(map, away, affected.spread.level, *scope);
                // Until it has a spare, recovered shards may have to go there.
                away.spared != Spared::None && !outages.iter().any(lacks)
            };
            if absent(map).all(|away| without.contains(&away.id) || is_needless(away)) {
                affected.recover_without(absent(map).map(|it| it.id).collect(), is_lossy);
            }
        }
    }

    /// Whether the recovery of a container may leave a group without its newest state.
    ///
    /// # Errors
    /// As [`Losses::frozen`].
    pub fn may_lose_data(&self, map: &PoolMap, cont: Uuid, exposure: Exposure) -> Result<bool> {
        let Some(affected @ Affected { spread, recovery: Some(recovery), .. }) = self.containers.get(&cont) else {
            return Ok(false);
        };
        for (outage, scope) in &affected.outages_in(&self.outages)? {
            let then = outage.map(map)?;
            let is_gone = |it: &Target| outage.wiped.contains(&it.id) || recovery.without.contains(&it.id);
            // A recovery that nobody has accepted does only without targets that aren't needed.
            let is_missed = |it: &&Target| {
                let is_given_up = outage.wiped.contains(&it.id) || (recovery.is_lossy && is_gone(it));
                is_given_up && !it.spared.is_all() && written_until(it) > exposure.created
            };
            let Some(newest) = then.targets.iter().filter(is_missed).map(Target::recency).max() else { continue };
            let breaks =
                |is_out: &dyn Fn(&Target) -> bool| may_break_group(&then, spread.level, exposure.tolerated, is_out);
            let freezes = *scope == Scope::All || breaks(&|it| !it.is_read());
            // The unprotected shards of a target that was read are not frozen: a drain has moved them.
            let misses_unprotected = match scope {
                Scope::Redundant => false,
                Scope::Unprotected => then.targets.iter().filter(is_missed).any(|it| !it.is_read()),
                Scope::All => true,
            };
            if (exposure.tolerated == 0 && misses_unprotected)
                || (freezes && breaks(&|it| is_gone(it) || it.recency() < newest))
            {
                return Ok(true);
            }
        }
        Ok(false)
    }

    /// Ends the freeze of a container that all targets have recovered; whether data may have been lost.
    pub fn thaw(&mut self, cont: Uuid) -> bool {
        let recovery = self.containers.get(&cont).and_then(|it| it.recovery.as_ref());
        let is_lossy = recovery.is_some_and(|recovery| recovery.is_lossy);
        self.retain(|other| other != cont);
        is_lossy
    }

    /// Forgets all other containers, and the outages that only they had.
    pub fn retain(&mut self, keep: impl Fn(Uuid) -> bool) {
        self.containers.retain(|cont, _| keep(*cont));
        let has = |affected: &Affected, version| affected.outages.iter().any(|(other, _)| *other == version);
        self.outages.retain(|outage| self.containers.values().any(|affected| has(affected, outage.version)));
    }

    /// Notes how targets have lost their stores, after [`PoolMap::wipe`].
    pub fn lose_stores(&mut self, map: &mut PoolMap, ids: &[u32], loss: StoreLoss) {
        for target in map.targets.iter_mut().filter(|it| loss == StoreLoss::RolledBack && ids.contains(&it.id)) {
            target.whole_until = HAS_OLD_STORE;
        }
        self.mark_in_outages(ids, loss);
    }

    /// Notes that targets have empty stores.
    pub fn wipe(&mut self, ids: &[u32]) {
        self.mark_in_outages(ids, StoreLoss::Replaced);
    }

    fn mark_in_outages(&mut self, ids: &[u32], loss: StoreLoss) {
        for outage in &mut self.outages {
            outage.wiped.retain(|entry| !ids.contains(&(entry & !ROLLED_BACK)));
            if loss == StoreLoss::RolledBack {
                outage.wiped.extend(ids.iter().map(|id| id | ROLLED_BACK));
            }
            outage.wiped.extend(ids);
            outage.wiped.sort_unstable();
            outage.wiped.dedup();
        }
    }

    /// The frozen groups of a container; `None` if it has none.
    ///
    /// # Errors
    /// `INVAL`: an outage is missing, or is none of this pool.
    pub fn frozen(&self, map: &PoolMap, cont: Uuid) -> Result<Option<Frozen>> {
        let affected = self.containers.get(&cont).filter(|_| !planted::is("DoubleFaultCountedOnce"));
        let Some(affected) = affected else { return Ok(None) };
        let outages = self.prepare(map, affected)?;
        Ok(Some(Frozen { outages, recovery: affected.running(map).map(|recovery| recovery.without.clone()) }))
    }

    /// As [`Losses::frozen`], of a recovery that has ended: it doesn't matter who takes part by `map`.
    pub(super) fn recovered(&self, map: &PoolMap, cont: Uuid) -> Result<Option<Frozen>> {
        let Some(affected) = self.containers.get(&cont) else { return Ok(None) };
        let recovery = affected.recovery.as_ref().map(|recovery| recovery.without.clone());
        Ok(Some(Frozen { outages: self.prepare(map, affected)?, recovery }))
    }

    fn prepare(&self, map: &PoolMap, affected: &Affected) -> Result<Vec<Prepared>> {
        let prepare = |(outage, scope): &(Outage, Scope)| Prepared::new(outage, map, affected.spread, *scope);
        affected.outages_in(&self.outages)?.iter().map(prepare).collect()
    }
}

/// The version of the map from which on a target got no writes.
fn written_until(target: &Target) -> u32 {
    if target.state.failed() { target.out_version } else { u32::MAX }
}

fn absent(map: &PoolMap) -> impl Iterator<Item = &Target> {
    map.targets.iter().filter(|target| !target.state.takes_part())
}

impl Affected {
    /// Replaces its recovery. What the last one has given up stays so.
    fn recover_without(&mut self, mut without: Vec<u32>, is_lossy: bool) {
        let (mut given_up, outages) = (BTreeMap::new(), u8::try_from(self.outages.len()).unwrap_or(u8::MAX));
        if let Some(last) = &self.recovery {
            given_up.extend(last.given_up());
            let is_dropped = |id: &&u32| last.is_lossy && **id >> ID_BITS == 0 && !without.contains(id);
            given_up.extend(last.without.iter().filter(is_dropped).map(|id| (*id, outages)));
        }
        without.extend(given_up.into_iter().map(|(id, outages)| id | (u32::from(outages) << ID_BITS)));
        self.recovery = Some(Recovery { without, is_lossy });
    }

    /// Its outages, in which the targets that it has given up count as wiped.
    fn outages_in(&self, all: &[Outage]) -> Result<Vec<(Outage, Scope)>> {
        let own = |(index, (version, scope)): (usize, &(u32, Scope))| {
            let outage = all.iter().find(|it| it.version == *version).cloned();
            let mut outage =
                outage.ok_or_else(|| Der::INVAL.err(format!("there is no outage of map version {version}")))?;
            let given_up = self.recovery.iter().flat_map(Recovery::given_up);
            let given_up = given_up.filter(|(_, outages)| index < usize::from(*outages) || *outages == u8::MAX);
            outage.wiped.extend(given_up.map(|(id, _)| id));
            Ok((outage, *scope))
        };
        self.outages.iter().enumerate().map(own).collect()
    }

    fn running(&self, map: &PoolMap) -> Option<&Recovery> {
        let can_run = |recovery: &&Recovery| absent(map).all(|target| recovery.without.contains(&target.id));
        self.recovery.as_ref().filter(|_| !map.leaving).filter(can_run)
    }
}

impl Recovery {
    /// The targets that earlier attempts have given up, each with the number of outages that there were.
    fn given_up(&self) -> impl Iterator<Item = (u32, u8)> {
        let split = |entry: &u32| (entry & ((1 << ID_BITS) - 1), (entry >> ID_BITS) as u8);
        self.without.iter().map(split).filter(|(_, outages)| *outages > 0)
    }
}

impl Outage {
    fn of(map: &PoolMap) -> Outage {
        assert!(!map.leaving, "an outage is taken before shards are read in their new places");
        let unread = map.targets.iter().filter(|target| !target.is_read()).cloned().collect();
        let (version, targets, moved_in) = (map.version, map.targets.len() as u32, map.moved_in);
        Outage { version, targets, moved_in, unread, wiped: Vec::new() }
    }

    fn find(&self, id: u32) -> Option<&Target> {
        self.unread.iter().find(|target| target.id == id)
    }

    /// Whether it freezes all that a later one would: the targets of a rank come back one by one.
    fn covers(&self, later: &Outage) -> bool {
        let is_known = |target: &Target| self.find(target.id) == Some(target);
        (self.targets, self.moved_in) == (later.targets, later.moved_in) && later.unread.iter().all(is_known)
    }

    /// Whether a group of one of these widths may have had too few shards, counting those that had found no spare.
    fn may_break(&self, later: &PoolMap, widths: &[Width]) -> bool {
        let Ok(map) = self.map(later) else { return false };
        widths.iter().any(|&Width { level, shards, needed }| {
            let all = map.count_domains(level, Target::is_placed);
            let rest = map.count_domains(level, |it| it.spared == Spared::None);
            let away = map.count_domains(level, |it| it.spared == Spared::None && !it.is_read());
            (2..=all).contains(&shards) && shards.min(rest) < away + needed
        })
    }

    /// Whether a target that is away by `map` may be one without which a frozen group isn't whole.
    fn needs(&self, map: &PoolMap, away: &Target, level: DomainKind, scope: Scope) -> bool {
        let has_unprotected = scope > Scope::Redundant;
        if has_unprotected && !away.spared.is_all() {
            return true;
        }
        let is_empty = self.wiped.contains(&away.id) && !self.wiped.contains(&(away.id | ROLLED_BACK));
        if away.id >= self.targets || is_empty {
            return false;
        }
        let Some(then) = self.find(away.id) else { return true };
        if then.spared != Spared::None {
            // What it had went to spares before, or was frozen by an earlier outage.
            return has_unprotected && !then.spared.is_all();
        }
        // A group with several shards does without the one that was lost first.
        let domains = map.domains_at(level);
        let is_no_better = |other: &Target| {
            let is_back =
                map.target(other.id).is_ok_and(|now| now.state.takes_part()) && !self.wiped.contains(&other.id);
            let has_shards = other.is_placed() && (other.spared == Spared::None || map.may_lack_spares(level));
            has_shards
                && domains.get(&other.rank.0) != domains.get(&away.rank.0)
                && (other.recency() < then.recency() || !is_back)
        };
        has_unprotected || self.unread.iter().any(is_no_better)
    }

    /// The map that it was taken of. Domains are only ever added, so those of a later map will do.
    fn map(&self, later: &PoolMap) -> Result<PoolMap> {
        let balancing = later.balancing.as_of(self.version);
        let mut map =
            PoolMap { version: self.version, moved_in: self.moved_in, leaving: false, balancing, ..later.clone() };
        for target in &mut map.targets {
            let well = Target::new(target.id, target.rank, target.index, 1);
            *target = match self.find(target.id) {
                Some(then) => then.clone(),
                None if target.id < self.targets => well,
                None => Target { spared: Spared::Absent, spared_too: Spared::Absent, ..well },
            };
        }
        map.validate()?;
        Ok(map)
    }
}

/// The frozen groups of one container, prepared for one version of the map.
pub struct Frozen {
    outages: Vec<Prepared>,
    /// While it is being recovered: the targets that this does without.
    recovery: Option<Vec<u32>>,
}

/// An outage, prepared for a container.
struct Prepared {
    placer: Placer,
    scope: Scope,
    /// By target.
    recency: Vec<(u32, u32)>,
    written_until: Vec<u32>,
    wiped: Vec<u32>,
    /// Targets that were rolled back, before the outage or since.
    old: Vec<u32>,
    /// Domains that could not be read, and those that were not given up.
    away: u32,
    rest: u32,
}

impl Prepared {
    fn new(outage: &Outage, later: &PoolMap, spread: Spread, scope: Scope) -> Result<Prepared> {
        let map = outage.map(later)?;
        let is_old = |it: &&Target| match outage.wiped.contains(&it.id) {
            true => outage.wiped.contains(&(it.id | ROLLED_BACK)),
            false => it.is_blank() && it.whole_until == HAS_OLD_STORE,
        };
        Ok(Prepared {
            placer: Placer::of(&map, spread)?,
            scope,
            recency: map.targets.iter().map(Target::recency).collect(),
            written_until: map.targets.iter().map(written_until).collect(),
            wiped: outage.wiped.clone(),
            old: map.targets.iter().filter(is_old).map(|it| it.id).collect(),
            away: map.count_domains(spread.level, |target| !target.is_read() && target.spared == Spared::None),
            rest: map.count_domains(spread.level, |target| target.spared == Spared::None),
        })
    }

    /// The layout of an object by the outage, unless none of its groups can be frozen.
    fn layout(&self, oid: ObjectId) -> Option<Layout> {
        // One that didn't fit into the pool then had no data.
        let (_, size) = self.placer.geometry(oid).ok()?;
        let needed = match ObjectClass::from_id(oid.class()).ok()?.redundancy() {
            Redundancy::Erasure { data, .. } => data.into(),
            _ => 1,
        };
        let is_safe = match size {
            1 => self.scope == Scope::Redundant,
            _ => self.scope < Scope::All && size.min(self.rest) >= self.away + needed,
        };
        if is_safe { None } else { self.placer.read_layout(oid).ok() }
    }

    fn freezes(&self, layout: &Layout, group: u32) -> bool {
        self.scope == Scope::All || !layout.can_read(group)
    }

    /// The shards of a group as recovery sees them: those are read that have the newest state that can be had.
    fn sources(&self, layout: &Layout, group: u32, without: &[u32]) -> Vec<ShardPlace> {
        let shards = layout.group(group);
        let needed = if planted::is("LastOneIsEnough") { 1 } else { layout.needed as usize };
        let recency = |place: &ShardPlace| self.recency[place.target as usize];
        let is_there = |place: &ShardPlace| !without.contains(&place.target) && !self.wiped.contains(&place.target);
        // Any replica is a state that there was. Shards of an erasure code go together only if they got the same writes.
        let mut order: Vec<_> = shards.iter().filter(|place| needed > 1 || is_there(place)).map(recency).collect();
        order.sort_unstable_by(|a, b| b.cmp(a));
        let is_whole =
            |place: &ShardPlace| is_there(place) && order.get(needed - 1).is_some_and(|last| recency(place) >= *last);
        let is_enough = shards.iter().filter(|place| is_whole(place)).count() >= needed;
        // Replicas that were rolled back, or rebuilt in part, differ from each other: just one is taken, and only as a last resort.
        let is_last_resort = needed == 1 && order.first().is_none_or(|(failure_seq, _)| *failure_seq == 0);
        let is_old = |it: &&ShardPlace| !without.contains(&it.target) && self.old.contains(&it.target);
        let old = shards.iter().find(is_old).filter(|_| self.lacks_newest(layout, group, without));
        let last_resort = old.or_else(|| shards.iter().find(|it| is_whole(it)));
        let is_source =
            |it: &ShardPlace| if is_last_resort { last_resort == Some(it) } else { is_enough && is_whole(it) };
        shards.iter().map(|it| ShardPlace { failed: !is_source(it), rebuilding: false, ..*it }).collect()
    }

    /// Whether too few shards of a group are left that got its last write.
    fn lacks_newest(&self, layout: &Layout, group: u32, without: &[u32]) -> bool {
        let (shards, needed) = (layout.group(group), layout.needed as usize);
        let recency = |place: &ShardPlace| self.recency[place.target as usize];
        let is_newest = |place: &&ShardPlace| shards.iter().filter(|it| recency(it) > recency(place)).count() < needed;
        let is_there = |place: &&ShardPlace| !without.contains(&place.target) && !self.wiped.contains(&place.target);
        shards.iter().filter(is_newest).filter(is_there).count() < needed
    }

    /// Whether a group may have been written by a version of the map, or a later one, before it was frozen.
    fn was_writable(&self, layout: &Layout, group: u32, since: u32) -> bool {
        let there = layout.group(group).iter().filter(|place| self.written_until[place.target as usize] > since);
        since <= layout.version && there.count() >= layout.needed as usize
    }
}

impl Frozen {
    /// Whether they are being recovered.
    pub fn is_recovering(&self) -> bool {
        self.recovery.is_some()
    }

    /// Whether a shard is of a frozen group.
    pub fn holds(&self, oid: UnitOid) -> bool {
        self.outages.iter().any(|outage| {
            outage.layout(oid.oid).is_some_and(|layout| outage.freezes(&layout, oid.place() / layout.group_size))
        })
    }

    /// Whether recovery leaves a shard's group without its newest state. The object held nothing before map version `created`.
    pub(super) fn loses(&self, oid: UnitOid, created: u32) -> bool {
        let without = self.recovery.as_deref().unwrap_or_default();
        let verdict = |outage: &Prepared| {
            let layout = outage.layout(oid.oid)?;
            let group = oid.place() / layout.group_size;
            let is_lost =
                || outage.was_writable(&layout, group, created) && outage.lacks_newest(&layout, group, without);
            outage.freezes(&layout, group).then(is_lost)
        };
        self.outages.iter().find_map(verdict).unwrap_or(false)
    }

    /// Makes an object's layout the one that rebuild and reclaim work by; the groups that are frozen. Their shards are where the outage
    /// has them. While they are recovered they move from there to the places of the current map.
    pub fn apply(&self, oid: ObjectId, layout: &mut Layout) -> Vec<u32> {
        let mut frozen = Vec::new();
        for outage in &self.outages {
            let Some(then) = outage.layout(oid) else { continue };
            assert_eq!((then.groups, then.group_size), (layout.groups, layout.group_size), "object {oid}");
            for group in (0..then.groups).filter(|group| outage.freezes(&then, *group)) {
                if !frozen.contains(&group) {
                    frozen.push(group);
                    self.apply_group(outage, &then, group, layout);
                }
            }
        }
        frozen
    }

    fn apply_group(&self, outage: &Prepared, then: &Layout, group: u32, layout: &mut Layout) {
        let size = layout.group_size;
        let now: Vec<ShardPlace> = layout.places(group).filter(|place| !place.failed).copied().collect();
        layout.moving.retain(|place| place.shard / size != group);
        let shards = match &self.recovery {
            Some(without) => outage.sources(then, group, without),
            None => then.group(group).iter().map(|it| ShardPlace { failed: true, rebuilding: false, ..*it }).collect(),
        };
        if self.is_recovering() {
            let is_source = |place: &ShardPlace| {
                shards.iter().any(|it| !it.failed && (it.shard, it.target) == (place.shard, place.target))
            };
            let lacking = now.into_iter().filter(|place| !is_source(place));
            layout.moving.extend(lacking.map(|place| ShardPlace { rebuilding: true, blank: true, ..place }));
        }
        layout.shards[(group * size) as usize..][..size as usize].copy_from_slice(&shards);
    }
}

#[cfg(test)]
#[path = "health_model.rs"]
mod tests;
