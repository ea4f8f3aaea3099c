//! Publishing a new pool map version: its effect on containers' health, and its distribution to the ranks.
//!
//! Map and health ([`daos_common::health`]) change in one log entry and travel in one message. So no target serves by a map without
//! knowing which groups it must refuse.

use crate::membership::cluster::Cluster;
use crate::pool_db::extras::Extra;
use crate::pool_db::records::{Change, FORMAT_WITHOUT_LOST_DATA};
use crate::pool_map::state::MapService;
use daos_common::health::{Health, Losses};
use daos_common::pool_map::PoolMap;
use daos_common::props::{number, po};
use daos_common::{Der, Rank, Result};
use daos_failpoints::fail_point;
use daos_wire::Opcode;
use daos_wire::pool::PoolMapReply;
use daos_wire::shards::MapPushReply;
use std::rc::Rc;
use std::time::Duration;

/// Timeout of asking whether a rank serves the pool.
const REACH_TIMEOUT: Duration = Duration::from_millis(500);

impl MapService {
    /// The frozen groups.
    pub(crate) fn losses(&self) -> Losses {
        self.db.state.borrow().losses.clone()
    }

    /// Makes a map the pool's, and sends it to all who can hear it.
    ///
    /// # Errors
    /// `NOTLEADER`; `NOSPACE`.
    pub(super) async fn change_map(&self, cluster: &Rc<Cluster>, map: PoolMap) -> Result<()> {
        self.publish(cluster, map, self.losses(), Vec::new()).await
    }

    /// Gives the map a new version, and waits until the ranks in service have it.
    ///
    /// # Errors
    /// As [`MapService::change_map`]; a rank doesn't answer.
    pub(crate) async fn renew_version(&self, cluster: &Rc<Cluster>) -> Result<()> {
        let mut map = self.db.map();
        map.next_version()?;
        self.change_map(cluster, map).await?;
        let news = self.news();
        self.db.settled().await?;
        cluster.broadcast_all::<_, MapPushReply>(&self.db.ranks(), Opcode::PoolMapPush, &news).await.map(drop)
    }

    /// As [`MapService::change_map`], with new frozen groups and other changes that go with it. Containers that have lost too much by
    /// this map become unclean.
    ///
    /// # Errors
    /// As [`MapService::change_map`].
    pub(crate) async fn publish(
        &self,
        cluster: &Rc<Cluster>,
        mut map: PoolMap,
        mut losses: Losses,
        mut changes: Vec<Change>,
    ) -> Result<()> {
        cluster.node.clock.time().ok_or_else(daos_datapath::runtime::clock::not_set)?;
        let (old_map, old_losses) = (self.db.map(), self.losses());
        super::invariants::assert_successor(&old_map, &map);
        if old_map.gives_new_homes() && !map.gives_new_homes() {
            // The move has made them the homes of shards that they never had. If it was taken back, they may have discarded their own for it.
            let away = map.targets.iter_mut().filter(|it| !it.state.in_service() && !it.is_blank());
            away.for_each(|it| it.whole_until = 0);
        }
        losses.retain(|cont| self.db.state.borrow().conts.get(&cont).is_some_and(|cont| !cont.destroying));
        losses.recover_where_safe(&map);
        if losses.begins_recovery(&map, (&old_losses, &old_map)) {
            // Targets that have reported haven't looked at these groups.
            map.moving_since = map.version;
        }
        let is_changed = |cont| changes.iter().any(|change| matches!(change, Change::Cont(other, _) if *other == cont));
        let unclean: Vec<_> = self.newly_unclean(&map).into_iter().filter(|(cont, _)| !is_changed(*cont)).collect();
        // Marks that don't fit the map's entry go ahead of it: none may be missing once the map counts.
        let marks = unclean.iter().map(|(uuid, cont)| Change::Cont(*uuid, Some(cont.clone())));
        changes.extend(self.db.change_excess(marks)?);
        if losses != old_losses {
            // In front: other changes may raise it further.
            changes.splice(..0, self.db.state.borrow().raise_format(FORMAT_WITHOUT_LOST_DATA));
            changes.push(Change::Losses(losses.clone()));
        }
        changes.extend(self.end_retirements(&old_map, &map)?);
        map.make_at(cluster.node.clock.now());
        changes.push(Change::Map(map.clone()));
        self.save_watermarks();
        changes.extend(self.first_watermarks(map.targets.iter().skip(old_map.targets.len()).map(|target| target.id))?);
        self.db.change(changes)?;
        // Before the await: later changes may be proposed meanwhile, and those can still be taken back.
        let news = self.news();
        self.db.settled().await?;
        self.map_waits.take();
        fail_point!(MapMade, cluster.node.rank());
        push_map(cluster, news, map.ranks().filter(|rank| !cluster.is_dead(*rank)).collect());
        for (cont, _) in unclean {
            cluster.node.report_unclean(self.db.pool, cont);
        }
        self.report_rebuild(cluster, (&old_map, &old_losses), (&map, &losses));
        Ok(())
    }

    /// A rank that returns is no longer retired, whether or not daos_server has said so.
    fn end_retirements(&self, old: &PoolMap, new: &PoolMap) -> Result<Option<Change>> {
        let mut retired = self.db.retired();
        let returning =
            old.targets.iter().zip(&new.targets).filter(|(old, new)| old.state.failed() && !new.state.failed());
        let ended = returning.filter(|(target, _)| retired.0.remove(&target.rank)).count();
        (ended > 0).then(|| retired.change()).transpose()
    }

    /// The map with what targets have to know beside it.
    pub(super) fn news(&self) -> PoolMapReply {
        let map = self.db.map();
        let rebuild_reserve = number(&self.db.state.borrow().props, po::SPACE_RB).min(100) as u8;
        let has_lost_data = self.db.state.borrow().lost != Default::default();
        let health = Health {
            losses: self.losses(),
            unclean: self.unclean(),
            accepted: self.accepted(&map),
            rebuild_reserve,
            has_lost_data,
            data_threshold_bytes: Some(daos_common::props::data_threshold_bytes(&self.db.state.borrow().props)),
        };
        PoolMapReply { pool: self.db.pool, map, health }
    }

    /// Sends the map to all its ranks that live; it can't be taken back.
    pub fn push_map(&self, cluster: &Rc<Cluster>) {
        let news = self.news();
        let ranks = news.map.ranks().filter(|rank| !cluster.is_dead(*rank)).collect();
        push_map(cluster, news, ranks);
    }

    /// That a rank lives, and serves the pool again: writes wait for targets that are back.
    ///
    /// # Errors
    /// `NONEXIST`: it has nothing of the pool; others: it doesn't.
    pub(super) async fn reach(&self, cluster: &Rc<Cluster>, rank: Rank) -> Result<MapPushReply> {
        let news = self.news();
        if cluster.is_dead(rank) {
            return Err(Der::UNREACH.err(format!("rank {rank} is taken for dead")));
        }
        self.db.settled().await?;
        cluster.call_rank_within(rank, Opcode::PoolMapPush, &news, REACH_TIMEOUT).await
    }

    /// The map, for an engine that will trust in it as long as it isn't cut off.
    ///
    /// # Errors
    /// `INPROGRESS`: it counts as dead, and the map may be about to lose it.
    pub(crate) fn map_for(&self, cluster: &Cluster, rank: Rank) -> Result<PoolMapReply> {
        match cluster.is_dead(rank) {
            true => Err(Der::INPROGRESS.err(format!("pool {}: rank {rank} is taken for dead", self.db.pool))),
            false => Ok(self.news()),
        }
    }
}

/// Sends a pool's map to some ranks, in the background: who misses it fetches it when a client comes with it.
pub fn push_map(cluster: &Rc<Cluster>, news: PoolMapReply, ranks: Vec<Rank>) {
    let (own, pool) = (cluster.clone(), news.pool);
    let task = async move {
        for (rank, answer) in own.broadcast::<_, MapPushReply>(&ranks, Opcode::PoolMapPush, &news).await {
            if let Err(error) = answer {
                tracing::debug!("pool {pool}: rank {rank} has not got map version {}: {error}", news.map.version);
            }
        }
    };
    cluster.node.runtime.spawn(task).detach();
}
