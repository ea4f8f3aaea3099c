//! Pool maps on their way from the pool service to this engine's targets.

use super::Service;
use daos_common::{Rank, Result};
use daos_datapath::target::map::Published;
use daos_failpoints::moment;
use daos_wire::Opcode;
use daos_wire::pool::{PoolMapReply, TargetMapRequest};
use daos_wire::rebuild::{FillPlanReply, FillPlanRequest, TargetFill, TargetFilledRequest};
use std::rc::Rc;
use uuid::Uuid;

impl Service {
    /// A pool's map, at least of a version.
    ///
    /// # Errors
    /// As [`Service::check_handle`].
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
    /// `INPROGRESS`: it takes this engine for dead and may be about to go on without it; as [`Service::check_handle`].
    pub async fn newest_pool_map(self: &Rc<Self>, pool: Uuid) -> Result<Published> {
        let request = TargetMapRequest { pool, rank: self.rank() };
        let reply: PoolMapReply = self.ask_pool_service(pool, Opcode::PoolTargetMap, &request).await?;
        reply.map.validate()?;
        Ok(self.keep_map(reply))
    }

    fn keep_map(&self, news: PoolMapReply) -> Published {
        let (pool, news, mut maps) = (news.pool, Published::from(news), self.maps.borrow_mut());
        let known = maps.entry(pool).or_insert_with(|| news.clone());
        if known.map.version < news.map.version {
            *known = news;
        }
        known.clone()
    }

    /// Asks the pool service what there is to be filled, and tells it which filling begins with that.
    ///
    /// # Errors
    /// As [`Service::check_handle`]; `STALE`: there is nothing to be filled so any more.
    pub async fn fill_plan(self: &Rc<Self>, pool: Uuid, fill: Option<TargetFill>) -> Result<FillPlanReply> {
        self.ask_pool_service(pool, Opcode::PoolFillPlan, &FillPlanRequest { pool, fill }).await
    }

    /// Tells the pool service that a target of this rank has all it missed.
    ///
    /// # Errors
    /// As [`Service::check_handle`]; as the pool service answers.
    pub async fn target_filled(self: &Rc<Self>, told: TargetFilledRequest) -> Result<()> {
        self.ask_pool_service(told.pool, Opcode::PoolTargetFilled, &told).await
    }

    /// Takes a map that the pool service sends.
    ///
    /// # Errors
    /// `INVAL`: no sound map; `NONEXIST`: the pool is not on this rank.
    pub async fn learn_pool_map(&self, news: PoolMapReply) -> Result<()> {
        let pool = news.pool;
        self.service_ranks(pool)?;
        news.map.validate()?;
        moment!(MapArrives, self.rank());
        let (rank, map) = (self.rank(), self.keep_map(news));
        let learned = self.on_targets(move |target| {
            let map = map.clone();
            async move {
                target.set_rank(rank);
                let share = target.share(pool)?;
                target.learn_map(&share, map)
            }
        });
        learned.await.into_iter().collect()
    }

    /// Sends a pool's map to some ranks, in the background: who misses it fetches it when a client comes with it.
    pub fn push_map(self: &Rc<Self>, news: PoolMapReply, ranks: Vec<Rank>) {
        let (own, pool) = (self.clone(), news.pool);
        let task = async move {
            for (rank, answer) in own.broadcast::<_, ()>(&ranks, Opcode::PoolMapPush, &news).await {
                if let Err(error) = answer {
                    tracing::debug!("pool {pool}: rank {rank} has not got map version {}: {error}", news.map.version);
                }
            }
        };
        self.runtime.spawn(task).detach();
    }
}
