//! `dmg pool upgrade`: gives the stores of a pool the newest format.
//!
//! The property `upgrade_status` records the order, so every leader goes on with it, and a target that was away gets it with its rebuild.
//! When all targets are done, `global_version` is raised.

use super::service::PoolService;
use crate::membership::cluster::Cluster;
use crate::pool_db::records::Change;
use daos_common::props::{self, POOL_VERSION, Prop, PropValue, UpgradeStatus, po};
use daos_common::{Der, Rank, Result};
use daos_datapath::runtime::log_scope::LogScope;
use daos_wire::Opcode;
use daos_wire::mgmt::TargetUpgradeRequest;
use std::rc::Rc;
use std::time::Duration;
use uuid::Uuid;

/// Engines know the newest format since this version of the protocol.
pub(crate) const UPGRADES_SINCE: u16 = 23;
/// Between questions to the targets.
const POLL: Duration = Duration::from_millis(200);
/// The command waits so long for the end, which is enough for small pools.
const WAIT: Duration = Duration::from_secs(3);

/// Has the targets of some ranks upgrade their stores; whether all are done.
///
/// # Errors
/// That of the first rank that fails.
async fn upgrade_stores(cluster: &Rc<Cluster>, pool: Uuid, ranks: &[Rank]) -> Result<bool> {
    let answers: Vec<bool> =
        cluster.broadcast_all(ranks, Opcode::TargetUpgrade, &TargetUpgradeRequest { pool }).await?;
    Ok(!answers.contains(&false))
}

impl PoolService {
    /// Begins the upgrade, and waits a little for its end.
    ///
    /// # Errors
    /// `NOTSUPPORTED`: a rank is of an older release; `NOSPACE`: a target is too full; a rank doesn't answer.
    pub async fn upgrade(self: &Rc<Self>, cluster: &Rc<Cluster>) -> Result<()> {
        cluster.require_version(&self.db.all_ranks(), UPGRADES_SINCE).await.map_err(|error| match error.code() {
            Der::NOTSUPPORTED => error,
            _ => error.with_message(format!(
                "{}; start it: an upgrade checks the release of each rank that is in service or has a service replica",
                error.message()
            )),
        })?;
        let is_newest = props::number(&self.db.props(), po::GLOBAL_VERSION) >= POOL_VERSION;
        if is_newest && !self.has_status(UpgradeStatus::Failed) {
            return Ok(());
        }
        self.set_status(UpgradeStatus::InProgress)?;
        self.resume_upgrade(cluster);
        let deadline = cluster.node.runtime.now() + WAIT;
        while self.has_status(UpgradeStatus::InProgress) && cluster.node.runtime.now() < deadline {
            cluster.node.runtime.sleep(POLL / 4).await;
        }
        match self.has_status(UpgradeStatus::Failed) {
            true => {
                Err(Der::NOSPACE.err("a target's memory tier is too full; remove data or snapshots, and upgrade again"))
            }
            false => Ok(()),
        }
    }

    /// Follows an upgrade that is in progress to its end, as long as this replica leads.
    pub(super) fn resume_upgrade(self: &Rc<Self>, cluster: &Rc<Cluster>) {
        if !self.has_status(UpgradeStatus::InProgress) || self.upgrading.replace(true) {
            return;
        }
        let (own, other) = (self.clone(), cluster.clone());
        let work = async move {
            while own.db.leads() && own.has_status(UpgradeStatus::InProgress) {
                if let Err(error) = own.poll_upgrade(&other).await {
                    tracing::info!("the upgrade waits: {error}");
                    other.node.runtime.sleep(WAIT).await;
                }
                other.node.runtime.sleep(POLL).await;
            }
            own.upgrading.set(false);
        };
        cluster.node.runtime.spawn(LogScope::task("upgrade", self.db.pool).over(work)).detach();
    }

    async fn poll_upgrade(&self, cluster: &Rc<Cluster>) -> Result<()> {
        // No store changes before the order is durable.
        self.db.settled().await?;
        let version = self.db.map().version;
        match upgrade_stores(cluster, self.db.pool, &self.db.ranks()).await {
            Ok(true) if version == self.db.map().version => self.set_status(UpgradeStatus::Completed),
            Err(error) if error.code() == Der::NOSPACE => {
                tracing::error!("the upgrade has failed: {error}");
                self.set_status(UpgradeStatus::Failed)
            }
            outcome => outcome.map(drop),
        }
    }

    fn has_status(&self, status: UpgradeStatus) -> bool {
        props::number(&self.db.props(), po::UPGRADE_STATUS) == status as u64
    }

    fn set_status(&self, status: UpgradeStatus) -> Result<()> {
        let (mut all, prop) = (self.db.props(), |number, value| [Prop { number, value: PropValue::Number(value) }]);
        props::merge(&mut all, &prop(po::UPGRADE_STATUS, status as u64));
        if status == UpgradeStatus::Completed {
            props::merge(&mut all, &prop(po::GLOBAL_VERSION, POOL_VERSION));
        }
        self.db.change(vec![Change::Props(all)])
    }
}
