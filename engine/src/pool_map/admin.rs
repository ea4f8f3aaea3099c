//! Exclusion, drain and extension on an administrator's command.

use crate::membership::cluster::Cluster;
use crate::pool_db::extras::{Extra, FailedDrains};
use crate::pool_map::state::MapService;
use daos_common::oclass::{ObjectClass, Redundancy};
use daos_common::placement::Placer;
use daos_common::pool_map::{PoolMap, Target, Wanted};
use daos_common::props::{CONT_LAYOUT_POSIX, co, number};
use daos_common::{Der, Rank, Result, oclass};
use std::rc::Rc;
use std::time::Duration;

/// How long an administrator waits for targets to go; they do anyway.
const TIMEOUT: Duration = Duration::from_secs(5);
const PAUSE: Duration = Duration::from_millis(50);
/// Object type of files (`DAOS_OT_ARRAY_BYTE`).
const OTYPE_FILE: u8 = 13;

impl MapService {
    /// Takes targets of a rank out of service (none named: all), for as long as nobody takes them in again; others get their shards.
    ///
    /// # Errors
    /// `NONEXIST`: the pool has no such target; `RF`: too many fault domains would be away, and it isn't forced;
    /// `NOTLEADER`; `NOSPACE`.
    pub async fn exclude(&self, cluster: &Rc<Cluster>, rank: Rank, targets: &[u32], force: bool) -> Result<()> {
        let ids = self.without(cluster, rank, targets, Wanted::Excluded, force).await?;
        let (mut waited, is_out) = (Duration::ZERO, |id: &u32| self.db.map().targets[*id as usize].state.failed());
        while waited < TIMEOUT && !ids.iter().all(is_out) {
            cluster.node.runtime.sleep(PAUSE).await;
            waited += PAUSE;
        }
        Ok(())
    }

    /// Has targets of a rank (none named: all) give all their shards to others, and go then, until somebody takes them in again.
    ///
    /// # Errors
    /// As [`MapService::exclude`].
    pub async fn drain(&self, cluster: &Rc<Cluster>, rank: Rank, targets: &[u32]) -> Result<()> {
        self.without(cluster, rank, targets, Wanted::Drained, false).await.map(drop)
    }

    async fn without(
        &self,
        cluster: &Rc<Cluster>,
        rank: Rank,
        targets: &[u32],
        wanted: Wanted,
        force: bool,
    ) -> Result<Vec<u32>> {
        let mut map = self.db.map();
        let ids = chosen(&map, rank, targets)?;
        let mut without = map.clone();
        without.lose(&ids, 0)?;
        if wanted == Wanted::Drained
            && !without.targets.iter().any(|it| it.state.takes_part() && it.wanted == Wanted::In)
        {
            return Err(Der::RF.err(format!("no target is left to take the shards of rank {rank}; add a host with `dmg pool extend`, or bring others back")));
        }
        if wanted == Wanted::Drained && !self.can_read_files(&without)? {
            return Err(Der::RF.err(format!(
                "without rank {rank} fewer fault domains are left than erasure-coded files are read from; bring others back first"
            )));
        }
        let has_others = map.ranks().any(|other| other != rank);
        if !force && has_others && without.version != map.version && !self.is_within_limit(&without) {
            return Err(Der::RF.err(format!(
                "without rank {rank} more fault domains are away than the pool survives; wait for the rebuild of the others (dmg \
                 pool query says when), bring them back, or force it"
            )));
        }
        self.forget_failed_drain(rank)?;
        if map.want(&ids, wanted)? {
            self.change_map(cluster, map).await?;
        }
        Ok(ids)
    }

    /// The administrator has given another order for a rank.
    pub(super) fn forget_failed_drain(&self, rank: Rank) -> Result<()> {
        let mut failed: FailedDrains = self.db.extra()?.unwrap_or_default();
        failed.0.remove(&rank).map_or(Ok(()), |_| self.db.change(vec![failed.change()?]))
    }

    /// Whether there are as many domains as it takes to read files of the class that containers have by default.
    fn can_read_files(&self, map: &PoolMap) -> Result<bool> {
        let state = self.db.state.borrow();
        // Files get their classes by the pool as it is then.
        for cont in state
            .conts
            .values()
            .filter(|cont| !cont.destroying && number(&cont.props, co::LAYOUT_TYPE) != CONT_LAYOUT_POSIX)
        {
            let (spread, factor) = (cont.spread(), number(&cont.props, co::REDUN_FAC) as u32);
            let class = oclass::choose(OTYPE_FILE, 0, &Placer::of(map, spread)?.surroundings(factor, 0));
            if let Ok(Redundancy::Erasure { data, .. }) = class.map(ObjectClass::redundancy)
                && map.domains_in_service(spread.level) < u32::from(data)
            {
                return Ok(false);
            }
        }
        Ok(true)
    }

    /// Has rebuilding wait until something else changes, or somebody has it go on.
    ///
    /// # Errors
    /// As [`PoolMap::stop_filling`]; `NOTLEADER`; `NOSPACE`.
    pub async fn stop_rebuild(&self, cluster: &Rc<Cluster>) -> Result<()> {
        let mut map = self.db.map();
        match map.stop_filling(true)? {
            true => self.change_map(cluster, map).await,
            false => Ok(()),
        }
    }

    /// Has rebuilding go on that was stopped, and others take over at once from those that are away, whatever the pool's `self_heal` says.
    ///
    /// # Errors
    /// `RF`: nothing was stopped, and no target is in service; `NOTLEADER`; `NOSPACE`.
    pub async fn start_rebuild(&self, cluster: &Rc<Cluster>) -> Result<()> {
        let mut map = self.db.map();
        let mut changed = map.stop_filling(false)?;
        let away: Vec<u32> = map.targets.iter().filter(|it| it.awaits_rebuild()).map(|it| it.id).collect();
        if !away.is_empty() && !map.leaving {
            match map.targets.iter().any(Target::is_read) {
                true => changed |= map.give_up(&away)?,
                false if changed => {}
                false => return Err(Der::RF.err("no target is in service to rebuild from; bring some back")),
            }
        }
        match changed {
            true => self.change_map(cluster, map).await,
            false => Ok(()),
        }
    }

    /// Adds ranks to the map, by a tree of the fault domains of all ([`PoolMap::extend`]); they must have shards of the pool. They
    /// get their part of the data then.
    ///
    /// # Errors
    /// `INVAL`: the tree; `BUSY`: shards are on their way for long; `NOTLEADER`; `NOSPACE`.
    pub async fn extend(&self, cluster: &Rc<Cluster>, tree: &[u32], targets: &dyn Fn(Rank) -> u32) -> Result<()> {
        let mut waited = Duration::ZERO;
        loop {
            let mut map = self.db.map();
            match map.extend_unequally(tree, targets) {
                Ok(true) => return self.change_map(cluster, map).await,
                Ok(false) => return Ok(()),
                Err(error) if error.code() != Der::BUSY || waited >= TIMEOUT => return Err(error),
                Err(_) => {
                    cluster.node.runtime.sleep(PAUSE).await;
                    waited += PAUSE;
                }
            }
        }
    }
}

/// The numbers in the map of some targets of a rank, or of all.
pub(super) fn chosen(map: &PoolMap, rank: Rank, targets: &[u32]) -> Result<Vec<u32>> {
    map.find_target(rank, 0)?;
    match targets {
        [] => Ok(map.targets_of(rank).iter().map(|target| target.id).collect()),
        some => some.iter().map(|index| map.find_target(rank, *index).map(|target| target.id)).collect(),
    }
}
