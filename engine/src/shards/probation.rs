//! Has devices without a label judged by the pool shards on them, before those are reported and serve.

use crate::shards::state::RankPools;
use daos_common::{Der, Result};
use daos_datapath::background::ownership;
use daos_wire::rebuild::RebuildCont;
use std::rc::Rc;
use std::sync::Arc;
use uuid::Uuid;

impl RankPools {
    /// Samples a pool's shards if a device waits for that.
    ///
    /// # Errors
    /// `INPROGRESS`: a device was another rank's, so the shards' conditions have changed; what reaching the pool service says.
    pub(super) async fn check_probation(self: &Rc<Self>, pool: Uuid) -> Result<()> {
        let Some(tiers) = self.node.tiers().ok().filter(|tiers| tiers.awaits_samples(pool)) else { return Ok(()) };
        let (rank, map) = (self.node.rank(), self.pool_map(pool, 0).await?.map);
        let conts: Arc<[RebuildCont]> = self.containers(pool).await?.into();
        let sampled = self.node.on_targets(move |target| {
            let (map, conts) = (map.clone(), conts.clone());
            async move { Ok(ownership::sample(&target, pool, rank, &map, &conts).await) }
        });
        let samples: Vec<_> = sampled.await.into_iter().flatten().flatten().collect();
        match tiers.judge(&samples) {
            true => Ok(()),
            false => Err(Der::INPROGRESS.err("a device holds pool shards of another rank")),
        }
    }

    /// None while one is being rolled back, since that waits for these shards.
    async fn containers(self: &Rc<Self>, pool: Uuid) -> Result<Vec<RebuildCont>> {
        if let Ok(plan) = self.rebuild_plan(pool, None).await {
            return Ok(plan.containers);
        }
        // An election gives the same error as a rollback.
        self.newest_pool_map(pool).await?;
        match self.rebuild_plan(pool, None).await {
            Err(error) if error.code() == Der::INPROGRESS => Ok(Vec::new()),
            plan => Ok(plan?.containers),
        }
    }
}
