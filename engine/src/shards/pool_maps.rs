//! Cache of pool maps, and their distribution to this engine's targets.

use crate::shards::state::RankPools;
use daos_common::{Der, Result};
use daos_datapath::background::watermark;
use daos_datapath::dispatch::supervision;
use daos_datapath::shard::pool_map::Published;
use daos_failpoints::fail_point;
use daos_wire::Opcode;
use daos_wire::lost::PoolLostReply;
use daos_wire::pool::{PoolMapReply, TargetMapRequest};
use daos_wire::rebuild::{RebuildPlanReply, RebuildPlanRequest, TargetRebuild, TargetRebuiltRequest};
use daos_wire::shards::{Condition, MapPushReply};
use std::rc::Rc;
use uuid::Uuid;

impl RankPools {
    /// A pool's map, at least of a version.
    ///
    /// # Errors
    /// As [`RankPools::check_handle`].
    pub async fn pool_map(self: &Rc<Self>, pool: Uuid, version: u32) -> Result<Published> {
        let known = self.maps.borrow().get(&pool).cloned();
        if let Some(map) = known.filter(|known| known.map.version >= version) {
            return Ok(map);
        }
        self.newest_pool_map(pool).await
    }

    /// A pool's map as the pool service has it now.
    ///
    /// # Errors
    /// `INPROGRESS`: it takes this engine for dead and may be about to go on without it; as [`RankPools::check_handle`].
    pub async fn newest_pool_map(self: &Rc<Self>, pool: Uuid) -> Result<Published> {
        let request = TargetMapRequest { pool, rank: self.node.rank() };
        let reply: PoolMapReply = self.ask_pool_service(pool, Opcode::PoolTargetMap, &request).await?;
        reply.map.validate()?;
        self.keep_map(reply).await
    }

    async fn keep_map(self: &Rc<Self>, news: PoolMapReply) -> Result<Published> {
        let (pool, mut news) = (news.pool, Published::from(news));
        let is_new = self.maps.borrow().get(&pool).is_none_or(|known| known.map.version < news.map.version);
        if is_new && news.health.has_lost_data {
            let request = TargetMapRequest { pool, rank: self.node.rank() };
            let whole: PoolLostReply = self.ask_pool_service(pool, Opcode::PoolLost, &request).await?;
            whole.news.map.validate()?;
            news = Published { lost: whole.lost.into(), ..whole.news.into() };
        }
        let mut maps = self.maps.borrow_mut();
        let known = maps.entry(pool).or_insert_with(|| news.clone());
        if known.map.version < news.map.version {
            *known = news;
        }
        Ok(known.clone())
    }

    /// Indices of the targets that a pool's map has on this rank and the engine lacks.
    pub(super) fn nonexistent_targets(&self, pool: Uuid) -> Vec<u32> {
        let (maps, count) = (self.maps.borrow(), self.node.targets.borrow().len());
        let own = maps.get(&pool).map(|known| known.map.targets_of(self.node.rank()));
        own.into_iter().flatten().skip(count).map(|it| it.index).collect()
    }

    /// During a check the stores are not compared with their watermarks, so none may be a source or get a new stamp.
    fn check_verified(&self) -> Result<()> {
        match self.node.keeps_clients_out() {
            true => Err(Der::INPROGRESS.err("the system is being checked; `dmg check disable` ends that")),
            false => Ok(()),
        }
    }

    /// Asks the pool service what there is to be rebuilt, and tells it which rebuild begins with that.
    ///
    /// # Errors
    /// As [`RankPools::check_handle`]; `STALE`: there is nothing to be rebuilt so any more.
    pub async fn rebuild_plan(self: &Rc<Self>, pool: Uuid, fill: Option<TargetRebuild>) -> Result<RebuildPlanReply> {
        self.check_verified()?;
        self.ask_pool_service(pool, Opcode::PoolRebuildPlan, &RebuildPlanRequest { pool, fill, with_destroyed: true })
            .await
    }

    /// Tells the pool service that a target of this rank has all it missed.
    ///
    /// # Errors
    /// As [`RankPools::check_handle`]; as the pool service answers.
    pub async fn target_rebuilt(self: &Rc<Self>, told: TargetRebuiltRequest) -> Result<()> {
        self.check_verified()?;
        // Rebuilt data has old epochs: only a new stamp tells the store from a copy that lacks it.
        let (pool, remote) = (told.pool, self.node.targets.borrow()[told.fill.target as usize].clone());
        remote
            .ask(&self.node.home, async move |target| watermark::flush(&target, &*target.shards.get(pool)?).await)
            .await?;
        self.send_reports(pool, &self.reports_of(pool).await?).await?;
        self.ask_pool_service(told.pool, Opcode::PoolTargetRebuilt, &told).await
    }

    /// Takes a map that the pool service sends.
    ///
    /// # Errors
    /// `INVAL`: no sound map; `NONEXIST`: the pool is not on this rank.
    pub async fn learn_pool_map(self: &Rc<Self>, news: PoolMapReply) -> Result<MapPushReply> {
        let pool = news.pool;
        self.service_ranks(pool)?;
        news.map.validate()?;
        fail_point!(MapArrives, self.node.rank());
        let (rank, map) = (self.node.rank(), self.keep_map(news).await?);
        let learned = self.node.on_targets(move |target| {
            let map = map.clone();
            async move {
                target.set_rank(rank);
                let shard = target.shards.get(pool)?;
                target.learn_map(&shard, map)?;
                Ok((supervision::report(&target, &shard).condition != Condition::Serving).then_some(target.index))
            }
        });
        let mut unready: Vec<u32> = learned.await.into_iter().filter_map(Result::transpose).collect::<Result<_>>()?;
        unready.extend(self.nonexistent_targets(pool));
        Ok(MapPushReply { unready, unreachable: self.cluster.report_links() })
    }
}
