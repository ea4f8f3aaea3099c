//! New versions of the pool map: what follows from them for containers, and how the ranks get them.
//!
//! Map and health ([`daos_common::health`]) change in one log entry and travel in one message. So no target serves by a map without
//! knowing which groups it must refuse.

use super::PoolService;
use super::state::{Change, FORMAT_VERSION, Meta};
use crate::service::Service;
use daos_common::health::{Health, Losses};
use daos_common::pool_map::PoolMap;
use daos_common::props::{number, po};
use daos_common::{Der, Rank, Result};
use daos_failpoints::moment;
use daos_wire::Opcode;
use daos_wire::pool::PoolMapReply;
use std::rc::Rc;
use std::time::Duration;

/// Timeout of asking whether a rank serves the pool.
const REACH_TIMEOUT: Duration = Duration::from_millis(500);

impl PoolService {
    /// The frozen groups.
    pub(super) fn losses(&self) -> Losses {
        self.state.borrow().losses.clone()
    }

    /// Makes a map the pool's, and sends it to all who can hear it.
    ///
    /// # Errors
    /// `NOTLEADER`; `NOSPACE`.
    pub(super) async fn change_map(&self, service: &Rc<Service>, map: PoolMap) -> Result<()> {
        self.publish(service, map, self.losses(), Vec::new()).await
    }

    /// As [`PoolService::change_map`], with new frozen groups and other changes that go with it. Containers that have lost too much by
    /// this map become unclean.
    ///
    /// # Errors
    /// As [`PoolService::change_map`].
    pub(super) async fn publish(
        &self,
        service: &Rc<Service>,
        mut map: PoolMap,
        mut losses: Losses,
        mut changes: Vec<Change>,
    ) -> Result<()> {
        let (old_map, old_losses) = (self.map(), self.losses());
        assert!(map.version > old_map.version, "a changed map has a new version");
        losses.retain(|cont| self.state.borrow().conts.get(&cont).is_some_and(|cont| !cont.destroying));
        losses.recover_where_safe(&map);
        if losses.begins_recovery(&map, (&old_losses, &old_map)) {
            // Targets that have reported haven't looked at these groups.
            map.moving_since = map.version;
        }
        let is_changed = |cont| changes.iter().any(|change| matches!(change, Change::Cont(other, _) if *other == cont));
        let unclean: Vec<_> = self.newly_unclean(&map).into_iter().filter(|(cont, _)| !is_changed(*cont)).collect();
        changes.extend(unclean.iter().map(|(uuid, cont)| Change::Cont(*uuid, Some(cont.clone()))));
        if losses != old_losses {
            let older = self.state.borrow().meta.clone().filter(|meta| meta.format < FORMAT_VERSION);
            changes.extend(older.map(|meta| Change::Meta(Meta { format: FORMAT_VERSION, ..meta })));
            changes.push(Change::Losses(losses.clone()));
        }
        map.make_at(service.clock.now());
        changes.push(Change::Map(map.clone()));
        self.change(changes)?;
        // Before the await: later changes may be proposed meanwhile, and those can still be taken back.
        let news = self.news();
        self.settled().await?;
        self.map_waits.take();
        moment!(MapMade, service.rank());
        service.push_map(news, map.ranks().filter(|rank| !service.is_dead(*rank)).collect());
        for (cont, _) in unclean {
            service.report_unclean(self.pool, cont);
        }
        self.report_rebuild(service, (&old_map, &old_losses), (&map, &losses));
        Ok(())
    }

    /// The map with what targets have to know beside it.
    pub(super) fn news(&self) -> PoolMapReply {
        let map = self.map();
        let rebuild_reserve = number(&self.state.borrow().props, po::SPACE_RB).min(100) as u8;
        let health =
            Health { losses: self.losses(), unclean: self.unclean(), accepted: self.accepted(&map), rebuild_reserve };
        PoolMapReply { pool: self.pool, map, health }
    }

    /// Sends the map to all its ranks that live; it can't be taken back.
    pub fn push_map(&self, service: &Rc<Service>) {
        let news = self.news();
        let ranks = news.map.ranks().filter(|rank| !service.is_dead(*rank)).collect();
        service.push_map(news, ranks);
    }

    /// That a rank lives, and serves the pool again: writes wait for targets that are back.
    ///
    /// # Errors
    /// `NONEXIST`: it has nothing of the pool; others: it doesn't.
    pub(super) async fn reach(&self, service: &Rc<Service>, rank: Rank) -> Result<()> {
        let news = self.news();
        if service.is_dead(rank) {
            return Err(Der::UNREACH.err(format!("rank {rank} is taken for dead")));
        }
        self.settled().await?;
        service.call_rank_within(rank, Opcode::PoolMapPush, &news, REACH_TIMEOUT).await
    }

    /// The map, for an engine that will trust in it as long as it isn't cut off.
    ///
    /// # Errors
    /// `INPROGRESS`: it counts as dead, and the map may be about to lose it.
    pub(super) fn map_for(&self, service: &Service, rank: Rank) -> Result<PoolMapReply> {
        match service.is_dead(rank) {
            true => Err(Der::INPROGRESS.err(format!("pool {}: rank {rank} is taken for dead", self.pool))),
            false => Ok(self.news()),
        }
    }
}
