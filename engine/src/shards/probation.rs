//! Has devices without a label judged by the pool shards on them, before those are reported and serve.

use crate::shards::state::RankPools;
use daos_common::{Der, Result};
use daos_datapath::background::ownership;
use daos_datapath::dispatch::supervision;
use daos_datapath::runtime::blocking::offload;
use daos_datapath::storage::tier::probation::Sample;
use daos_wire::rebuild::RebuildCont;
use daos_wire::shards::ShardReport;
use std::rc::Rc;
use std::sync::Arc;
use uuid::Uuid;

impl RankPools {
    /// Samples a pool's shards if a device waits for that.
    ///
    /// # Errors
    /// `INPROGRESS`: the reports are of another rank's stores; what reaching the pool service says.
    pub(super) async fn check_probation(self: &Rc<Self>, pool: Uuid, reports: &[ShardReport]) -> Result<()> {
        let Ok(tiers) = self.node.tiers() else { return Ok(()) };
        if tiers.awaits_samples(pool) {
            let (tiers, samples) = (tiers.clone(), self.samples(pool).await?);
            offload(&self.node.runtime, move || {
                tiers.judge(&samples);
                Ok(())
            })
            .await?;
        }
        if !tiers.has_refuted() {
            return Ok(());
        }
        // The watermark of a foreign store would make the target's own look rolled back.
        self.node.on_targets(async |target| Ok(supervision::check_all(&target))).await;
        let opening = |report: &ShardReport| report.watermark.map(|watermark| watermark.opened);
        match self.reports_of(pool).await?.iter().map(opening).eq(reports.iter().map(opening)) {
            true => Ok(()),
            false => Err(Der::INPROGRESS.err("a store was closed or opened since it was reported")),
        }
    }

    async fn samples(self: &Rc<Self>, pool: Uuid) -> Result<Vec<Sample>> {
        let (rank, map) = (self.node.rank(), self.pool_map(pool, 0).await?.map);
        let conts: Arc<[RebuildCont]> = self.containers(pool).await?.into();
        let sampled = self.node.on_targets(move |target| {
            let (map, conts) = (map.clone(), conts.clone());
            async move { Ok(ownership::sample(&target, pool, rank, &map, &conts).await) }
        });
        Ok(sampled.await.into_iter().flatten().flatten().collect())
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
