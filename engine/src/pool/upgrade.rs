//! `dmg pool upgrade`: gives the stores of a pool the newest format.
//!
//! The property `upgrade_status` records the order, so every leader goes on with it, and a target that was away gets it with its rebuild.
//! When all targets are done, `global_version` is raised.
//!
//! `--balance` gives a pool balanced placement. That is a move of the pool map, and shuts older clients out.

use super::service::PoolService;
use crate::membership::cluster::Cluster;
use crate::pool_db::extras::{BalancingOrdered, Extra};
use crate::pool_db::records::{Change, FORMAT_VERSION, PoolHandle};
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

/// Percent of a tier that may be used on any target when shards begin to move, since they take space in both places.
const USED_MAX: u64 = 60;

/// What an upgrade does to the placement.
#[derive(Clone, Copy, PartialEq, Eq)]
pub enum Placement {
    /// Nothing.
    Kept,
    /// It becomes balanced, if there is room for the move and no older client is connected.
    Balanced,
    /// The same, in any case.
    Forced,
}

impl PoolService {
    /// Begins the upgrade, and waits a little for its end.
    ///
    /// # Errors
    /// `NOTSUPPORTED`: a rank is of an older release; `NOSPACE`: a target is too full; `BUSY`: older clients are connected; a rank doesn't answer.
    pub async fn upgrade(self: &Rc<Self>, cluster: &Rc<Cluster>, placement: Placement) -> Result<()> {
        // A request that is resent after the leader has died finds its order recorded, and one rank less to ask.
        let is_ordered = self.has_status(UpgradeStatus::InProgress)
            && (placement == Placement::Kept || self.db.extra::<BalancingOrdered>()?.is_some());
        if !is_ordered {
            self.order_upgrade(cluster, placement).await?;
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

    async fn order_upgrade(&self, cluster: &Rc<Cluster>, placement: Placement) -> Result<()> {
        cluster.require_version(&self.db.all_ranks(), UPGRADES_SINCE).await.map_err(|error| match error.code() {
            Der::NOTSUPPORTED => error,
            _ => error.with_message(format!(
                "{}; start it: an upgrade checks the release of each rank that is in service or has a service replica",
                error.message()
            )),
        })?;
        let is_newest = props::number(&self.db.props(), po::GLOBAL_VERSION) >= POOL_VERSION;
        match is_newest && !self.has_status(UpgradeStatus::Failed) {
            true if placement == Placement::Kept => Ok(()),
            true => self.begin_balancing(cluster, placement).await,
            false if placement != Placement::Kept => {
                Err(Der::INVAL.err("its stores have an older format; upgrade it without --balance first"))
            }
            false => self.set_status(UpgradeStatus::InProgress),
        }
    }

    /// Checks that a client with this version of the protocol can find the pool's shards.
    ///
    /// # Errors
    /// `NOTSUPPORTED`.
    pub(crate) fn check_client(&self, version: u16) -> Result<()> {
        // Balancing that has given way to a rebuild is off in the map, and will go on.
        if version < BALANCES_SINCE
            && (self.db.map().balancing != Balancing::Off || self.db.extra::<BalancingOrdered>()?.is_some())
        {
            return Err(Der::NOTSUPPORTED
                .err("the pool has global_version 6, whose placement this client doesn't know; upgrade the client"));
        }
        Ok(())
    }

    fn check_connected_clients(&self) -> Result<()> {
        let state = self.db.state.borrow();
        let mut older = state.handles.values().filter(|it| it.flags & PoolHandle::KNOWS_BALANCING == 0);
        let Some(first) = older.next() else { return Ok(()) };
        let why = format!(
            "clients or servers of release 0.3 or older have made {} of its connections, one for host {:?}; such clients would fail",
            1 + older.count(),
            first.machine
        );
        Err(Der::BUSY
            .err(why)
            .or_remedy("mount and start them again with this release, run `dmg pool evict`, or add --force"))
    }

    async fn begin_balancing(&self, cluster: &Rc<Cluster>, placement: Placement) -> Result<()> {
        if self.db.map().balancing != Balancing::Off {
            return Ok(());
        }
        cluster.require_version(&self.db.all_ranks(), BALANCES_SINCE).await?;
        let space = self.space(cluster).await?;
        let is_short = |tier: usize| {
            space.free_min[tier] * u64::from(space.targets) < space.sum[tier].total / 100 * (100 - USED_MAX)
        };
        if placement != Placement::Forced && (0..2).any(is_short) {
            let why = format!("a target is over {USED_MAX} % full, and shards take twice their space while they move");
            return Err(Der::NOSPACE.err(why).or_remedy("remove data, run `dmg pool resize`, or add --force"));
        }
        if placement != Placement::Forced {
            self.check_connected_clients()?;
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
        changes.push(BalancingOrdered { map_version: map.version }.change()?);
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
        if self.db.map().balancing == Balancing::Off && self.db.extra::<BalancingOrdered>()?.is_some() {
            // It has given way to a rebuild, and a part of its space may still be taken.
            return match self.db.map().is_filling() {
                true => Ok(()),
                false => self.begin_balancing(cluster, Placement::Forced).await,
            };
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
