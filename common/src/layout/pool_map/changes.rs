//! How a pool map changes: targets go and come back, and their shards move to others and home again.
//!
//! A target that is away for a short time keeps its shards, and gets what it missed. Otherwise they move, in the phases that the parent
//! module shows, so that a shard gets every write as long as any map lets it be read. For the same reason a target that an administrator
//! excludes first stops being read, and fails only once it knows that.

use super::{ComponentState, DomainKind, PoolMap, Spared, Target, Wanted};
use crate::types::error::{Der, Error, Result};
use crate::types::ids::{Epoch, Rank};
use std::collections::{HashMap, HashSet};

/// [`PoolMap::made_at`] is a multiple of this, 4 us, so that targets can note it in 48 bits.
const MADE_AT_UNIT: Epoch = 1 << 16;

impl PoolMap {
    /// Puts targets into new states, as one change: the version grows by one if any state differs. Shards that this moves begin to;
    /// into `DownOut` and out of `Up` they have moved with it. Whether anything changed.
    ///
    /// # Errors
    /// `NONEXIST`: no such target. `BUSY`: that state cannot follow the present one, or not yet. `OVERFLOW`: no version left.
    /// After an error nothing is changed.
    pub fn change(&mut self, changes: &[(u32, ComponentState)]) -> Result<bool> {
        for &(id, next) in changes {
            let target = self.target(id)?;
            let (rank, index, state) = (target.rank, target.index, target.state);
            if state != next && !state.may_become(next) {
                let text = format!("target {index} of rank {rank} is {state:?} and cannot become {next:?}");
                return Err(Error::new(Der::BUSY, text));
            }
            if self.leaving && state != next && state.moves_as(next) {
                let text =
                    format!("target {index} of rank {rank} cannot become {next:?} before all know where shards are");
                return Err(Error::new(Der::BUSY, text));
            }
        }
        let differs = |&&(id, next): &&(u32, ComponentState)| self.targets[id as usize].state != next;
        if !changes.iter().any(|change| differs(&change)) {
            return Ok(false);
        }
        let before = self.begin()?;
        for &(id, next) in changes {
            let (version, leaving, target) = (self.version, self.leaving, &mut self.targets[id as usize]);
            if target.state != next {
                target.enter(next, version, leaving);
            }
        }
        self.leave_behind();
        self.end(before);
        Ok(true)
    }

    /// Has others take over the shards of targets that are `Down`, as one change; whether anything changed.
    ///
    /// # Errors
    /// `NONEXIST`; `BUSY`: one isn't `Down`, or others move and all don't know yet; `OVERFLOW`.
    pub fn give_up(&mut self, ids: &[u32]) -> Result<bool> {
        for &id in ids {
            let Target { rank, index, state, .. } = *self.target(id)?;
            if state != ComponentState::Down || self.leaving {
                return Err(Error::new(
                    Der::BUSY,
                    format!("target {index} of rank {rank} is {state:?}, or others move"),
                ));
            }
        }
        if ids.iter().all(|id| self.targets[*id as usize].spared_too != Spared::None) {
            return Ok(false);
        }
        let before = self.begin()?;
        for target in &mut self.targets {
            if ids.contains(&target.id) {
                target.spared_too = Spared::Redundant;
            }
            // What has not gone yet must not go to one that is given up.
            if target.spared == Spared::None && target.spared_too != Spared::None {
                target.spared_since = self.version;
            }
        }
        self.end(before);
        Ok(true)
    }

    /// Gives spares also to the unprotected shards of all targets that were given up, as one change; whether anything changed. The
    /// spares begin empty: see [`crate::layout::health`] for what keeps that from being read as data.
    ///
    /// # Errors
    /// `BUSY`: a move is about to end; `OVERFLOW`.
    pub fn give_up_unprotected(&mut self) -> Result<bool> {
        if self.leaving {
            return Err(Error::new(Der::BUSY, "a rebuild is about to end"));
        }
        if !self.targets.iter().any(Target::keeps_unprotected) {
            return Ok(false);
        }
        let before = self.begin()?;
        self.targets.iter_mut().filter(|it| it.keeps_unprotected()).for_each(|it| it.spared_too = Spared::All);
        self.end(before);
        Ok(true)
    }

    /// Takes the next version and changes nothing else: for what is published with the map.
    ///
    /// # Errors
    /// `OVERFLOW`.
    pub fn next_version(&mut self) -> Result<()> {
        let stopped = self.stopped;
        self.begin()?;
        self.stopped = stopped;
        Ok(())
    }

    /// Takes note of what an administrator wants of targets; whether anything changed.
    ///
    /// # Errors
    /// `NONEXIST`; `OVERFLOW`.
    pub fn want(&mut self, ids: &[u32], wanted: Wanted) -> Result<bool> {
        let mut changed = false;
        for &id in ids {
            changed |= self.target(id)?.wanted != wanted;
        }
        if changed {
            let before = self.begin()?;
            ids.iter().for_each(|id| self.targets[*id as usize].wanted = wanted);
            self.end(before);
        }
        Ok(changed)
    }

    /// Whether targets are being filled.
    pub fn is_filling(&self) -> bool {
        self.is_moving() || self.targets.iter().any(|target| target.state == ComponentState::Up)
    }

    /// Has filling wait ([`PoolMap::stopped`]), or go on; whether anything changed.
    ///
    /// # Errors
    /// `NONEXIST`: nothing is being filled that could wait; `BUSY`: shards have arrived, and it ends by itself; `OVERFLOW`.
    pub fn stop_filling(&mut self, stop: bool) -> Result<bool> {
        if stop && !self.is_filling() {
            return Err(Error::new(Der::NONEXIST, "nothing is being rebuilt"));
        }
        if stop && self.leaving {
            return Err(Error::new(Der::BUSY, "the rebuild is about to end"));
        }
        if self.stopped == stop {
            return Ok(false);
        }
        self.begin()?;
        self.stopped = stop;
        Ok(true)
    }

    /// The targets of a rank that come back when it does, now.
    pub fn returning(&self, rank: Rank) -> Vec<u32> {
        let is_free = |target: &Target| target.spared == Spared::None || !self.leaving;
        let returning = self.targets_of(rank).iter().filter(|target| target.returns() && is_free(target));
        returning.map(|target| target.id).collect()
    }

    /// Whether shards are on their way to other targets.
    pub fn is_moving(&self) -> bool {
        self.leaving || self.balancing.is_moving() || self.targets.iter().any(Target::is_moving)
    }

    /// The next step of shards that move, when all targets that take part are ready for it. Whether there was one.
    ///
    /// # Errors
    /// `OVERFLOW`: no version left.
    pub fn move_on(&mut self) -> Result<bool> {
        if !self.is_moving() {
            return Ok(false);
        }
        self.begin()?;
        let version = self.version;
        for target in &mut self.targets {
            let was_moving = target.is_moving();
            if self.leaving {
                target.spared_too = target.spared;
                if target.state == ComponentState::Drain && target.spared != Spared::None {
                    (target.state, target.out_version) = (ComponentState::DownOut, version);
                }
            } else if was_moving {
                std::mem::swap(&mut target.spared, &mut target.spared_too);
                match target.state {
                    ComponentState::Up => (target.state, target.in_version) = (ComponentState::UpIn, version),
                    ComponentState::Down => target.state = ComponentState::DownOut,
                    _ => {}
                }
            }
        }
        self.balancing = self.balancing.next(version);
        self.leaving = !self.leaving;
        if self.leaving {
            (self.moving_since, self.moved_in) = (version, version);
        }
        self.refresh_domains();
        Ok(true)
    }

    /// Takes a rank out because it is dead at `now`: whether anything changed.
    ///
    /// # Errors
    /// As [`PoolMap::change_rank`].
    pub fn lose_rank(&mut self, rank: Rank, now: Epoch) -> Result<bool> {
        if self.targets_of(rank).is_empty() {
            return Err(Error::new(Der::NONEXIST, format!("pool has no rank {rank}")));
        }
        let ids: Vec<u32> = self.targets_of(rank).iter().map(|target| target.id).collect();
        self.lose(&ids, now)
    }

    /// As [`PoolMap::lose_rank`], of some targets; those that are out already stay so.
    ///
    /// # Errors
    /// `NONEXIST`; `OVERFLOW`.
    pub fn lose(&mut self, ids: &[u32], now: Epoch) -> Result<bool> {
        let (mut whole, mut changes) = (Vec::new(), Vec::new());
        for &id in ids {
            let state = self.target(id)?.state;
            whole.extend(state.in_service().then_some(id));
            changes.extend(state.may_become(ComponentState::Down).then_some((id, ComponentState::Down)));
        }
        let changed = self.change(&changes)?;
        // One that was lost again before it was filled is as whole as it was.
        whole.into_iter().for_each(|id| self.targets[id as usize].whole_until = now);
        Ok(changed)
    }

    /// Notes that failed targets have nothing that can be relied on ([`Target::is_blank`]), as one change.
    ///
    /// # Errors
    /// `NONEXIST`; `BUSY`: one hasn't failed, or a rebuild is about to end; `OVERFLOW`.
    pub fn wipe(&mut self, ids: &[u32]) -> Result<()> {
        for &id in ids {
            let Target { rank, index, state, .. } = *self.target(id)?;
            if !state.failed() {
                return Err(Der::BUSY.err(format!("target {index} of rank {rank} is not excluded")));
            }
        }
        if self.leaving {
            return Err(Der::BUSY.err("a rebuild is about to end"));
        }
        self.next_version()?;
        for &id in ids {
            let target = &mut self.targets[id as usize];
            (target.failure_seq, target.behind, target.whole_until) = (0, 0, 0);
        }
        Ok(())
    }

    /// Takes note of when this version is made: about now.
    pub fn make_at(&mut self, now: Epoch) {
        let next = now.max(self.made_at.saturating_add(1));
        self.made_at = next.checked_next_multiple_of(MADE_AT_UNIT).unwrap_or(Epoch::MAX);
    }

    /// Puts every target of a rank into a state, skipping those for which the state is no successor. Whether
    /// anything changed.
    ///
    /// # Errors
    /// `NONEXIST`: the pool is not on that rank. As [`PoolMap::change`].
    pub fn change_rank(&mut self, rank: Rank, next: ComponentState) -> Result<bool> {
        if self.targets_of(rank).is_empty() {
            return Err(Error::new(Der::NONEXIST, format!("pool has no rank {rank}")));
        }
        let able = |target: &&Target| target.state.may_become(next);
        let changes: Vec<_> = self.targets_of(rank).iter().filter(able).map(|target| (target.id, next)).collect();
        self.change(&changes)
    }

    /// Takes the next version; what [`PoolMap::end`] is to compare with.
    pub(super) fn begin(&mut self) -> Result<Sources> {
        let overflow = || Error::new(Der::OVERFLOW, "pool map version overflows");
        let sources = self.sources();
        self.version = self.version.checked_add(1).ok_or_else(overflow)?;
        self.stopped = false;
        Ok(sources)
    }

    /// Follows up changes of targets.
    pub(super) fn end(&mut self, before: Sources) {
        self.refresh_domains();
        let now = self.sources();
        // Whoever asked when two were away may have found nobody who had something.
        let more_is_there = now.there.iter().zip(&before.there).any(|(now, before)| now > before);
        if (!self.leaving && now.moves != before.moves) || (before.away > 1 && more_is_there) {
            self.moving_since = self.version;
        }
    }

    fn sources(&self) -> Sources {
        let moves = self.targets.iter().filter(|it| it.spared != Spared::None || it.spared_too != Spared::None);
        let moves = moves.map(|it| (it.id, it.spared, it.spared_too, it.spared_since)).collect();
        let there = self.targets.iter().map(|it| (it.is_read(), it.state.takes_part())).collect();
        let away: HashSet<Rank> = self.targets.iter().filter(|it| !it.is_read()).map(|it| it.rank).collect();
        Sources { moves, there, away: away.len() }
    }

    /// Of targets that have the same, those that are back may be written to without those that aren't.
    fn leave_behind(&mut self) {
        let back: HashSet<(u32, u32)> =
            self.targets.iter().filter(|it| it.state == ComponentState::Up).map(Target::recency).collect();
        for target in self.targets.iter_mut().filter(|it| it.state.failed()) {
            if back.contains(&target.recency()) {
                target.behind = self.version;
            }
        }
    }

    /// By rank: the index of the domain that it is in at this level, or the next lower one that there is.
    pub(crate) fn domains_at(&self, level: DomainKind) -> HashMap<u32, usize> {
        let level = self.level_or_below(level);
        let ranks = self.domains.iter().enumerate().filter(|(_, domain)| domain.kind == DomainKind::Rank);
        let above = ranks.map(|(index, rank)| {
            let mut at = index;
            while (self.domains[at].kind as u8) < level as u8 {
                at = self.domains[at].parent as usize;
            }
            (rank.id, at)
        });
        above.collect()
    }

    /// Gives each domain the best state of what is below it.
    fn refresh_domains(&mut self) {
        let mut best = vec![ComponentState::DownOut; self.domains.len()];
        let improve = |slot: &mut ComponentState, state: ComponentState| {
            if state.badness() < slot.badness() {
                *slot = state;
            }
        };
        let ranks = self.domains_at(DomainKind::Rank);
        for target in &self.targets {
            if let Some(&slot) = ranks.get(&target.rank.0) {
                improve(&mut best[slot], target.state);
            }
        }
        for index in (1..self.domains.len()).rev() {
            let state = best[index];
            improve(&mut best[self.domains[index].parent as usize], state);
        }
        for (domain, state) in self.domains.iter_mut().zip(best) {
            domain.state = state;
        }
    }
}

/// Where shards are, and from whom they can be had.
pub(super) struct Sources {
    moves: Vec<(u32, Spared, Spared, u32)>,
    /// By target: whether it is read, and whether it takes part.
    there: Vec<(bool, bool)>,
    /// Ranks of which not all is read.
    away: usize,
}

impl ComponentState {
    /// Whether shards change their places with this change.
    fn moves_as(self, next: ComponentState) -> bool {
        use ComponentState::*;
        matches!((self, next), (_, Drain | DownOut) | (Drain, UpIn) | (DownOut, Up))
    }
}

impl Target {
    /// Enters another state in a version of the map.
    fn enter(&mut self, next: ComponentState, version: u32, leaving: bool) {
        use ComponentState::*;
        // Others have what it had, or was to have again.
        let next = if next == Down && self.spared != Spared::None { DownOut } else { next };
        if self.state.takes_part() && next.failed() {
            self.out_version = version;
        }
        if self.state.in_service() && next.failed() {
            // One that was lost again before it was whole comes no later than it did.
            (self.failure_seq, self.behind) = (version, 0);
        }
        if next == UpIn {
            self.in_version = version;
        }
        if !leaving {
            let before = (self.spared, self.spared_too);
            (self.spared, self.spared_too) = match (self.state, next) {
                (_, UpIn | Down) | (Down, Up) => (Spared::None, Spared::None),
                (_, Up) => (self.spared, Spared::None),
                (_, Drain) => (Spared::None, Spared::All),
                (Drain, DownOut) => (Spared::All, Spared::All),
                (_, DownOut) => (self.spared.max(Spared::Redundant), self.spared.max(Spared::Redundant)),
            };
            if before == (Spared::None, Spared::None) && self.spared_too != Spared::None {
                self.spared_since = version;
            }
        }
        self.state = next;
    }
}
