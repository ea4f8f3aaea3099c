//! `dmg pool upgrade`: gives the stores of a pool the newest format.
//!
//! The property `upgrade_status` records the order, so every leader goes on with it, and a target that was away gets it with its rebuild.
//! When all targets are done, `global_version` is raised.
//!
//! A second upgrade gives a pool on racks or unequal hosts balanced placement. That is a move of the pool map, and shuts older clients out.

use super::service::PoolService;
use crate::membership::cluster::Cluster;
use crate::pool_db::records::{Change, FORMAT_VERSION};
use daos_common::pool_map::Balancing;
use daos_common::props::{self, BALANCED_POOL_VERSION, POOL_VERSION, Prop, PropValue, UpgradeStatus, po};
use daos_common::{Der, Rank, Result};
use daos_datapath::runtime::log_scope::LogScope;
use daos_wire::Opcode;
use daos_wire::mgmt::TargetUpgradeRequest;
use std::rc::Rc;
use std::time::Duration;
use uuid::Uuid;

/// Engines know the newest format since this version of the protocol.
pub(crate) const UPGRADES_SINCE: u16 = 23;
/// Engines and clients know balanced placement since this one.
pub(crate) const BALANCES_SINCE: u16 = 26;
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

/// What the administrator says of the clients that have the pool open.
#[derive(Clone, Copy, PartialEq, Eq)]
pub enum Clients {
    /// Some may be of an older release.
    Unknown,
    /// All know balanced placement.
    Upgraded,
}

impl PoolService {
    /// Begins the upgrade, and waits a little for its end.
    ///
    /// # Errors
    /// `NOTSUPPORTED`: a rank is of an older release; `NOSPACE`: a target is too full; a rank doesn't answer.
    pub async fn upgrade(self: &Rc<Self>, cluster: &Rc<Cluster>, clients: Clients) -> Result<()> {
        cluster.require_version(&self.db.all_ranks(), UPGRADES_SINCE).await.map_err(|error| match error.code() {
            Der::NOTSUPPORTED => error,
            _ => error.with_message(format!(
                "{}; start it: an upgrade checks the release of each rank that is in service or has a service replica",
                error.message()
            )),
        })?;
        let is_newest = props::number(&self.db.props(), po::GLOBAL_VERSION) >= POOL_VERSION;
        match is_newest && !self.has_status(UpgradeStatus::Failed) {
            true => self.begin_balancing(cluster, clients).await?,
            false => self.set_status(UpgradeStatus::InProgress)?,
        }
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

    /// The `global_version` that the next upgrade leads to.
    pub(crate) fn next_version(&self) -> u64 {
        match props::number(&self.db.props(), po::GLOBAL_VERSION) {
            POOL_VERSION if self.db.map().gains_by_balancing() => BALANCED_POOL_VERSION,
            version => version.max(POOL_VERSION),
        }
    }

    /// Checks that a client with this version of the protocol can find the pool's shards.
    ///
    /// # Errors
    /// `NOTSUPPORTED`.
    pub(crate) fn check_client(&self, version: u16) -> Result<()> {
        if version < BALANCES_SINCE && self.db.map().balancing != Balancing::Off {
            return Err(Der::NOTSUPPORTED
                .err("the pool has global_version 6, whose placement this client doesn't know; upgrade the client"));
        }
        Ok(())
    }

    async fn begin_balancing(&self, cluster: &Rc<Cluster>, clients: Clients) -> Result<()> {
        let map = self.db.map();
        if map.balancing != Balancing::Off || !map.gains_by_balancing() {
            return Ok(());
        }
        cluster.require_version(&self.db.all_ranks(), BALANCES_SINCE).await?;
        if let (open @ 1.., Clients::Unknown) = (self.db.open_handles(), clients) {
            return Err(Der::BUSY.err(format!(
"the pool has {open} open handles, and clients of release 0.3 or older can't use it after this upgrade; upgrade all \
                 clients, then add --force"
)));
        }
        let mut map = self.db.map();
        if !map
            .begin_balancing()
            .map_err(|error| error.or_remedy("upgrade when `dmg pool query` says that it is done"))?
        {
            return Ok(());
        }
        let mut changes = Vec::from_iter(self.db.state.borrow().raise_format(FORMAT_VERSION));
        changes.push(self.change_of_status(UpgradeStatus::InProgress));
        self.pool_map.publish(cluster, map, self.pool_map.losses(), changes).await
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
        if self.db.map().balancing.is_moving() {
            return Ok(());
        }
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
        self.db.change(vec![self.change_of_status(status)])
    }

    fn change_of_status(&self, status: UpgradeStatus) -> Change {
        let (mut all, prop) = (self.db.props(), |number, value| [Prop { number, value: PropValue::Number(value) }]);
        props::merge(&mut all, &prop(po::UPGRADE_STATUS, status as u64));
        if status == UpgradeStatus::Completed {
            let version = if self.db.map().balancing == Balancing::Off { POOL_VERSION } else { BALANCED_POOL_VERSION };
            props::merge(&mut all, &prop(po::GLOBAL_VERSION, version));
        }
        Change::Props(all)
    }
}
