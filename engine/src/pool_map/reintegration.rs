//! Reintegration on an administrator's command, also of targets that have lost their stores.
//!
//! The map says that a target is blank before that gets an empty store. So no crash in between lets it serve as if it had data.

use crate::membership::cluster::Cluster;
use crate::pool_map::admin::chosen;
use crate::pool_map::state::{MapService, Problem};
use daos_common::health::StoreLoss;
use daos_common::pool_map::Wanted;
use daos_common::{Der, Rank, Result};
use daos_failpoints::planted::{self, Bug};
use daos_wire::Opcode;
use daos_wire::mgmt::TargetCreateRequest;
use daos_wire::shards::{TargetInspectReply, TargetInspectRequest, TargetRenewRequest};
use std::rc::Rc;
use std::time::Duration;

/// How long the command waits for the last step of a rebuild, and between looks at that.
const TIMEOUT: Duration = Duration::from_secs(10);
const PAUSE: Duration = Duration::from_millis(50);

/// What becomes of a lost or old store that may have the last copy of something.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum LastCopy {
    /// The administrator accepts its loss.
    GiveUp,
    /// The reintegration is refused.
    Keep,
}

impl MapService {
    /// Takes targets of a rank back into service (none named: all). They get what they missed; those without a store get one of
    /// `sizes`, and all that others have.
    ///
    /// # Errors
    /// `NONEXIST`; `UNREACH`: the rank isn't there; `BUSY`: a target without a store isn't excluded; what is wrong with a device;
    /// `RF`: a last copy is kept; `NOTLEADER`; `NOSPACE`; that of `check_wanted`.
    pub async fn reintegrate(
        &self,
        cluster: &Rc<Cluster>,
        rank: Rank,
        targets: &[u32],
        last_copy: LastCopy,
        sizes: impl FnOnce() -> Result<TargetCreateRequest>,
        check_wanted: impl Fn() -> Result<()>,
    ) -> Result<()> {
        check_wanted()?;
        let ids = chosen(&self.db.map(), rank, targets)?;
        cluster.check_up(rank)?;
        if self.is_bare(cluster, rank).await {
            let all_ids = chosen(&self.db.map(), rank, &[])?;
            let mut sizes = sizes()?;
            // A replica of the pool's service that has forgotten what it agreed to must not agree to something else.
            sizes.service_ranks.retain(|other| *other != rank);
            self.accept_store_loss(cluster, &all_ids, StoreLoss::Replaced, last_copy).await?;
            let created = cluster.call_rank::<_, ()>(rank, Opcode::TargetCreate, &sizes).await;
            created.map_err(|error| error.at("its pool shards"))?;
            self.absent.borrow_mut().bare.remove(&rank);
        } else {
            let lost = self.inspect(cluster, rank, &ids).await?;
            if !lost.is_empty() && !planted::is(Bug::StoreNotRenewed) {
                let lost_ids = chosen(&self.db.map(), rank, &lost)?;
                let request = TargetRenewRequest { sizes: sizes()?, targets: lost };
                self.accept_store_loss(cluster, &lost_ids, StoreLoss::Replaced, last_copy).await?;
                // An empty store must not answer reads by an older map, in which the target is whole.
                self.reach(cluster, rank).await?;
                cluster.call_rank::<_, ()>(rank, Opcode::TargetRenew, &request).await?;
                self.shards().problems.retain(|id, _| !lost_ids.contains(id));
            }
            let old = self.with_problem(&ids, Problem::is_rollback);
            if !old.is_empty() {
                self.accept_store_loss(cluster, &old, StoreLoss::RolledBack, last_copy).await?;
            }
        }
        check_wanted()?;
        self.forget_failed_drain(rank)?;
        let mut map = self.db.map();
        match map.want(&ids, Wanted::In)? {
            true => self.change_map(cluster, map).await,
            false => Ok(()),
        }
    }

    /// Whether a rank that is up has nothing of the pool.
    async fn is_bare(&self, cluster: &Rc<Cluster>, rank: Rank) -> bool {
        rank != cluster.node.rank() && self.reach(cluster, rank).await.is_err_and(|error| error.code() == Der::NONEXIST)
    }

    /// Of some targets of a rank, those whose stores are lost, by their numbers there.
    async fn inspect(&self, cluster: &Rc<Cluster>, rank: Rank, ids: &[u32]) -> Result<Vec<u32>> {
        let map = self.db.map();
        let targets = ids.iter().map(|id| map.targets[*id as usize].index).collect();
        match cluster
            .call_rank(rank, Opcode::TargetInspect, &TargetInspectRequest { pool: self.db.pool, targets })
            .await
        {
            Ok(TargetInspectReply { lost }) => Ok(lost),
            // An engine of an older version.
            Err(error) if error.code() == Der::UNREG => Ok(Vec::new()),
            Err(error) => Err(error),
        }
    }

    async fn accept_store_loss(
        &self,
        cluster: &Rc<Cluster>,
        ids: &[u32],
        how: StoreLoss,
        last_copy: LastCopy,
    ) -> Result<()> {
        let (runtime, began) = (&cluster.node.runtime, cluster.node.runtime.now());
        while (self.db.map().leaving || self.awaits_vacated() || self.examines_retired())
            && runtime.now().duration_since(began) < TIMEOUT
        {
            runtime.sleep(PAUSE).await;
        }
        if self.awaits_vacated() || self.examines_retired() {
            return Err(Der::BUSY
                .err("the targets are still finding out whether retired ranks are missed; try again in a minute"));
        }
        let map = self.db.map();
        if last_copy == LastCopy::Keep && !self.can_spare(&map, ids)? {
            return Err(
                Der::RF.err("the old store may have the last copy of something, and reintegration accepts its loss")
            );
        }
        if let Some(target) = ids.iter().map(|id| &map.targets[*id as usize]).find(|target| !target.state.failed()) {
            return Err(Der::BUSY.err(format!(
                "target {} of rank {} has lost its store, and the pool still counts on it; exclude it first (dmg pool exclude)",
                target.index, target.rank
            )));
        }
        self.publish_store_loss(cluster, ids, how).await
    }
}
