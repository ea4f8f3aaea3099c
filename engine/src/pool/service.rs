//! [`PoolService`]: opening a replica, founding the service, and taking over as its leader.

use super::metrics::ServiceGauges;
use super::tickets::Tickets;
use super::unnamed_groups::UnnamedGroups;
use crate::container::state::ContService;
use crate::membership::cluster::Cluster;
use crate::pool_db::db::PoolDb;
use crate::pool_db::props::Creation;
use crate::pool_db::records::{Change, FORMAT_VERSION, FORMAT_WITHOUT_LOSSES, Meta};
use crate::pool_db::state::State;
use crate::pool_map::state::MapService;
use crate::rsvc::replica::Replica;
use crate::rsvc::types::Records;
use daos_common::pool_map::Balancing;
use daos_common::{Der, Result};
use daos_datapath::telemetry::ServiceOps;
use daos_failpoints::planted;
use daos_failpoints::planted::Bug;
use std::cell::{Cell, RefCell};
use std::path::Path;
use std::rc::Rc;
use std::time::Duration;
use uuid::Uuid;

/// One pool's service, as far as it is on this rank.
pub struct PoolService {
    /// Its replicated records.
    pub db: Rc<PoolDb>,
    /// Changes of the pool map.
    pub pool_map: Rc<MapService>,
    /// Its containers.
    pub containers: Rc<ContService>,
    /// Its metrics.
    pub operations: ServiceOps,
    pub(crate) tickets: Tickets,
    /// A task follows the upgrade.
    pub(super) upgrading: Cell<bool>,
    pub(super) unnamed_groups: UnnamedGroups,
    _gauges: Rc<ServiceGauges>,
}

impl PoolService {
    /// Takes up the replica at `path`. One that is alone leads when this returns.
    ///
    /// # Errors
    /// As [`Replica::open`].
    pub async fn open(cluster: &Rc<Cluster>, path: &Path, pool: Uuid) -> Result<Rc<PoolService>> {
        let replica = Replica::open(cluster, pool, path).await?;
        let db = Rc::new(PoolDb { pool, replica, state: RefCell::default() });
        let (reports, absent, map_waits, shards, holds, returning) = Default::default();
        let pool_map = Rc::new(MapService { db: db.clone(), reports, absent, map_waits, shards });
        let containers = Rc::new(ContService {
            db: db.clone(),
            pool_map: pool_map.clone(),
            holds,
            returning,
            claims: Default::default(),
            ledgers: Default::default(),
            migrating: Default::default(),
        });
        let own = Rc::new(PoolService {
            _gauges: ServiceGauges::start(cluster, pool_map.clone()),
            db,
            pool_map,
            containers,
            tickets: Tickets::default(),
            upgrading: Cell::new(false),
            unnamed_groups: UnnamedGroups::default(),
            operations: ServiceOps::new(&cluster.node.pool_metrics, pool),
        });
        if own.db.replica.is_alone()
            && let Err(error) = own.take_over(cluster).await
        {
            tracing::warn!("pool {pool}: this replica cannot lead yet: {error}");
        }
        cluster.node.runtime.spawn(own.clone().lead(cluster.clone())).detach();
        Ok(own)
    }

    /// Writes the first records of a new pool; what is there already stays.
    ///
    /// # Errors
    /// `NOTLEADER`: this replica doesn't lead, or no longer; `INVAL`: a property; `NOSPACE`.
    pub async fn found(self: &Rc<Self>, cluster: &Rc<Cluster>, creation: Creation) -> Result<()> {
        let Creation { pool, mut map, props, service_ranks, created, size } = creation;
        if !self.db.leads() {
            return Err(Der::NOTLEADER.err(format!("rank {} has not taken over", cluster.node.rank())));
        }
        map.make_at(created);
        let create = async {
            match self.db.is_founded() {
                true => Ok(()),
                false => {
                    let watermarks = self.pool_map.first_watermarks(map.targets.iter().map(|target| target.id))?;
                    let format = if map.balancing == Balancing::Off { FORMAT_WITHOUT_LOSSES } else { FORMAT_VERSION };
                    let meta = Meta { format, pool, service_ranks, created };
                    let mut changes = vec![Change::Meta(meta), Change::Map(map), Change::Props(props), size];
                    changes.extend(watermarks);
                    self.db.change(changes)?;
                    cluster.node.runtime.spawn(self.pool_map.clone().watch_ranks(cluster.clone())).detach();
                    cluster.node.runtime.spawn(self.clone().watch_size(cluster.clone())).detach();
                    Ok(())
                }
            }
        };
        self.db.answer(create).await
    }

    /// Leads whenever this replica is elected.
    async fn lead(self: Rc<Self>, cluster: Rc<Cluster>) {
        cluster.clock_set().await;
        while self.db.replica.elected().await {
            if let Err(error) = self.take_over(&cluster).await
                && !self.db.replica.has_ended()
            {
                tracing::warn!("pool {}: this replica cannot lead yet: {error}", self.db.pool);
                cluster.node.runtime.sleep(Duration::from_millis(100)).await;
            }
        }
        if let Some(failure) = self.db.replica.failure() {
            cluster
                .node
                .report_pool_failure(self.db.pool, format!("this rank's replica of the service has ended: {failure}"));
            tracing::error!("pool {}: this rank's replica of the service has ended: {failure}", self.db.pool);
        }
    }

    async fn take_over(self: &Rc<Self>, cluster: &Rc<Cluster>) -> Result<()> {
        let decode = |mut records: Records| {
            if planted::is(Bug::HandlesForgotten) {
                records.retain(|key, _| !key.starts_with(b"o/"));
            }
            if records.is_empty() { Ok(State::default()) } else { State::from_records(&records) }
        };
        let (version, state) = self.db.replica.newest(decode).await?;
        // A snapshot taken before a restart must not be later than what is written after it.
        let newest_time = state.newest_time();
        cluster.node.worker()?.discard(self.db.state.replace(state));
        self.pool_map.admit_times(cluster, newest_time)?;
        self.tickets.begin_tenure(cluster.node.rank(), cluster.node.clock.now());
        self.db.replica.begin(version);
        if self.db.is_founded() {
            tracing::info!("pool {}: this rank leads its service", self.db.pool);
            self.pool_map.push_map(cluster);
            self.resume(cluster);
            cluster.node.runtime.spawn(self.pool_map.clone().watch_ranks(cluster.clone())).detach();
            cluster.node.runtime.spawn(self.clone().watch_size(cluster.clone())).detach();
        }
        Ok(())
    }

    /// Takes up what an earlier run left unfinished.
    fn resume(self: &Rc<Self>, cluster: &Rc<Cluster>) {
        self.containers.resume_destroys(cluster);
        self.containers.migrate_snapshots(cluster);
        self.containers.resume_rollbacks(cluster);
        self.resume_upgrade(cluster);
    }

    /// Ends it, on the word of an open pool handle: it answers no more changes, and its store can be opened anew.
    ///
    /// # Errors
    /// `NO_HDL`.
    pub async fn step_down(&self, handle: Uuid) -> Result<()> {
        self.db.handle(handle)?;
        self.stop().await;
        Ok(())
    }

    /// Ends it; the replica can be taken up anew.
    pub async fn stop(&self) {
        self.db.replica.stop().await;
    }
}
