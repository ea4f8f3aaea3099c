//! The change of a pool to balanced placement. It is a move like any other: all shards are written by both layouts until they have arrived.
//!
//! A map stands in the middle of messages, so it can't grow at its end. Unless balancing is off, the encoded map has a second root as its
//! last domain. Releases up to 0.3 refuse such a map, and so never look for shards in the wrong place.
//!
//! | its field | value |
//! |---|---|
//! | `parent` | 1: rebuilding, 2: switching, 3: on |
//! | `id` | the map version since which the balanced layout is read |

use super::{ComponentState, Domain, DomainKind, PoolMap, Spared, Target};
use crate::types::error::{Der, Result};
use crate::types::ids::{Epoch, Rank};
use serde::{Deserialize, Serialize};
use std::collections::{HashMap, HashSet};

/// How far a pool is on its way to balanced placement.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Default)]
pub enum Balancing {
    /// Only the container's redundancy level keeps shards apart. Every release knows this placement.
    #[default]
    Off,
    /// The balanced layout is being rebuilt.
    Rebuilding,
    /// It is read since this version of the map, and the old one is still written.
    Switching(u32),
    /// It is the only one, and is read since this version.
    On(u32),
}

impl Balancing {
    /// Whether the layout that is read is balanced.
    pub fn in_first_layout(self) -> bool {
        matches!(self, Balancing::Switching(_) | Balancing::On(_))
    }

    /// Whether the layout that is only written is.
    pub fn in_second_layout(self) -> bool {
        matches!(self, Balancing::Rebuilding | Balancing::On(_))
    }

    /// Whether the two differ.
    pub fn is_moving(self) -> bool {
        self.in_first_layout() != self.in_second_layout()
    }

    /// The layout that an earlier version of the map has read.
    pub(crate) fn as_of(self, version: u32) -> Balancing {
        match self {
            Balancing::Switching(since) | Balancing::On(since) if since <= version => Balancing::On(since),
            _ => Balancing::Off,
        }
    }

    /// After a step of the move, which makes this version of the map.
    pub(super) fn next(self, version: u32) -> Balancing {
        match self {
            Balancing::Rebuilding => Balancing::Switching(version),
            Balancing::Switching(since) => Balancing::On(since),
            at_rest => at_rest,
        }
    }
}

impl PoolMap {
    /// Whether hosts are in racks, or differ in their numbers of targets.
    pub fn gains_by_balancing(&self) -> bool {
        let hosts = self.domains_at(DomainKind::Node);
        let mut sizes = HashMap::<usize, u32>::new();
        self.targets.iter().for_each(|target| *sizes.entry(hosts[&target.rank.0]).or_default() += 1);
        sizes.keys().any(|host| self.domains[*host].parent != 0) || sizes.values().collect::<HashSet<_>>().len() > 1
    }

    /// Begins the move to balanced placement; `false` if that has been done.
    ///
    /// # Errors
    /// `BUSY`: a rebuild is due or under way; `OVERFLOW`.
    pub fn begin_balancing(&mut self) -> Result<bool> {
        if self.balancing != Balancing::Off {
            return Ok(false);
        }
        if self.is_filling() || self.targets.iter().any(Target::awaits_rebuild) {
            return Err(Der::BUSY.err("a rebuild is due or under way"));
        }
        self.begin()?;
        self.balancing = Balancing::Rebuilding;
        self.moving_since = self.version;
        Ok(true)
    }

    /// Whether a rebuild is under way that makes targets the homes of shards which they never had.
    pub fn gives_new_homes(&self) -> bool {
        self.balancing == Balancing::Rebuilding
            || self.targets.iter().any(|it| it.spared == Spared::Absent && it.is_moving())
    }

    /// For each rank, the indices of the domains that it is in, from below the root down to its host.
    pub fn fault_paths(&self) -> HashMap<Rank, Vec<u32>> {
        let path = |rank: &Domain| {
            let upwards = std::iter::successors(Some(rank.parent), |index| Some(self.domains[*index as usize].parent));
            let mut path: Vec<u32> = upwards.take_while(|index| *index != 0).collect();
            path.reverse();
            (Rank(rank.id), path)
        };
        self.domains.iter().filter(|domain| domain.kind == DomainKind::Rank).map(path).collect()
    }

    /// Whether some targets are all in one rack, and balanced placement gives every redundant group a shard outside of it.
    pub(super) fn is_one_rack(&self, is_meant: impl Fn(&Target) -> bool) -> bool {
        if !self.balancing.in_first_layout() {
            return false;
        }
        let paths = self.fault_paths();
        let count = |depth: usize, has: &dyn Fn(&Target) -> bool| {
            self.targets.iter().filter(|it| has(it)).map(|it| paths[&it.rank].get(depth)).collect::<HashSet<_>>().len()
        };
        let depth = paths.values().map(Vec::len).max().unwrap_or(0);
        let top = (0..depth).find(|depth| count(*depth, &|it| it.spared == Spared::None) > 1);
        top.is_some_and(|top| count(top, &is_meant) == 1)
    }
}

/// A [`PoolMap`] in messages and records.
#[derive(Serialize, Deserialize)]
#[serde(rename = "PoolMap")]
pub(super) struct Encoded {
    version: u32,
    domains: Vec<Domain>,
    targets: Vec<Target>,
    moving_since: u32,
    leaving: bool,
    moved_in: u32,
    stopped: bool,
    made_at: Epoch,
}

impl From<PoolMap> for Encoded {
    fn from(map: PoolMap) -> Encoded {
        let PoolMap { version, mut domains, targets, moving_since, leaving, moved_in, stopped, made_at, balancing } =
            map;
        let root = |parent, id| Domain { kind: DomainKind::Root, id, parent, state: ComponentState::UpIn };
        domains.extend(match balancing {
            Balancing::Off => None,
            Balancing::Rebuilding => Some(root(1, 0)),
            Balancing::Switching(since) => Some(root(2, since)),
            Balancing::On(since) => Some(root(3, since)),
        });
        Encoded { version, domains, targets, moving_since, leaving, moved_in, stopped, made_at }
    }
}

impl TryFrom<Encoded> for PoolMap {
    type Error = &'static str;

    fn try_from(map: Encoded) -> std::result::Result<PoolMap, &'static str> {
        let Encoded { version, mut domains, targets, moving_since, leaving, moved_in, stopped, made_at } = map;
        let balancing = match domains.pop_if(|last| last.kind == DomainKind::Root && last.parent != 0) {
            None => Balancing::Off,
            Some(Domain { parent: 1, .. }) => Balancing::Rebuilding,
            Some(Domain { parent: 2, id, .. }) => Balancing::Switching(id),
            Some(Domain { parent: 3, id, .. }) => Balancing::On(id),
            Some(_) => return Err("the pool has the placement of a later release"),
        };
        Ok(PoolMap { version, domains, targets, moving_since, leaving, moved_in, stopped, made_at, balancing })
    }
}
