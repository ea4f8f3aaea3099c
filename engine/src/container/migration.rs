//! Migration to format 11: moves snapshots out of the records of containers that have many.
//!
//! An engine of an older release can't lead a pool of that format. So the format is taken only when a container needs it, and when every
//! rank that has or may get a replica has answered with a version that reads it.

use super::state::ContService;
use crate::membership::cluster::Cluster;
use daos_common::Result;
use daos_datapath::runtime::log_scope::LogScope;
use std::rc::Rc;
use std::time::Duration;

/// Engines read format 11 since this version of the protocol.
const READ_SINCE: u16 = 22;
/// Between attempts.
const RETRY: Duration = Duration::from_secs(10);

impl ContService {
    /// Migrates in the background, if a container needs it and that isn't under way.
    pub(crate) fn migrate_snapshots(self: &Rc<Self>, cluster: &Rc<Cluster>) {
        if !self.needs_migration() || self.migrating.replace(true) {
            return;
        }
        let (own, other) = (self.clone(), cluster.clone());
        let work = async move {
            while own.needs_migration() {
                if let Err(error) = own.migration_step(&other).await {
                    tracing::info!("snapshots stay in the records of their containers for now: {error}");
                    other.node.runtime.sleep(RETRY).await;
                }
            }
            own.migrating.set(false);
        };
        cluster.node.runtime.spawn(LogScope::task("migration", self.db.pool).over(work)).detach();
    }

    fn needs_migration(&self) -> bool {
        self.db.leads() && !self.db.state.borrow().index.oversized.is_empty()
    }

    async fn migration_step(&self, cluster: &Rc<Cluster>) -> Result<()> {
        if !self.db.state.borrow().has_snapshot_records() {
            cluster.require_version(&self.db.all_ranks(), READ_SINCE).await?;
        }
        let changes = self.db.state.borrow().snapshot_migration_step();
        self.db.step(cluster, changes).await
    }
}
