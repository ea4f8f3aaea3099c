//! Migration to format 11: moves snapshots out of the records of containers that have many.
//!
//! An engine of an older release can't lead a pool of that format. So the format is taken only when a container needs it, and when every
//! rank that has or may get a replica has answered with a version that reads it.

use super::state::ContService;
use crate::membership::cluster::Cluster;
use daos_common::{Der, Result};
use daos_datapath::runtime::log_scope::LogScope;
use daos_wire::Opcode;
use daos_wire::mgmt::{RankInfoReply, RankInfoRequest};
use std::collections::BTreeSet;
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
            self.check_upgraded(cluster).await?;
        }
        let changes = self.db.state.borrow().snapshot_migration_step();
        self.db.step(cluster, changes).await
    }

    async fn check_upgraded(&self, cluster: &Rc<Cluster>) -> Result<()> {
        let ranks = Vec::from_iter(BTreeSet::from_iter(self.db.ranks().into_iter().chain(self.db.service_ranks())));
        let engines: Vec<RankInfoReply> =
            cluster.broadcast_all(&ranks, Opcode::RankInfo, &RankInfoRequest::default()).await?;
        match engines.iter().find(|engine| engine.version < READ_SINCE) {
            Some(older) => {
                Err(Der::NOTSUPPORTED.err(format!("rank {} is of an older release; upgrade it", older.rank)))
            }
            None => Ok(()),
        }
    }
}
