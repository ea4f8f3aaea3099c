//! The system checker's view of a replica, and forced recovery when the quorum is lost for good.

use super::db::{LOOK, PoolDb};
use super::records::{Change, Meta};
use super::state::State;
use crate::membership::cluster::Cluster;
use crate::rsvc::replica::Seen;
use daos_common::{Der, Rank, Result};
use daos_proto::chk::ServiceLook;
use uuid::Uuid;

impl PoolDb {
    /// What this replica knows, whether it leads or not.
    ///
    /// # Errors
    /// `DF_INVAL`, `IO`: its records are damaged.
    pub async fn look(&self) -> Result<ServiceLook> {
        self.replica.look(PoolDb::describe).await
    }

    fn describe(seen: Seen) -> Result<ServiceLook> {
        let state = if seen.records.is_empty() { State::default() } else { State::from_records(&seen.records)? };
        let map = state.map.unwrap_or_default();
        let taking_part: Vec<Rank> = map.ranks_taking_part().collect();
        let down = map.ranks().filter(|rank| !taking_part.contains(rank));
        Ok(ServiceLook {
            status: 0,
            leads: seen.leads,
            last_term: seen.last.0,
            last_index: seen.last.1,
            replicas: seen.replicas,
            label: daos_common::props::text(&state.props, daos_common::props::po::LABEL).to_owned(),
            map_version: map.version,
            ranks: map.ranks().map(|rank| rank.0).collect(),
            down_ranks: down.map(|rank| rank.0).collect(),
            containers: state.conts.keys().map(Uuid::to_string).collect(),
        })
    }

    /// Takes note of the ranks of the service, as soon as this replica leads.
    ///
    /// # Errors
    /// `NOTLEADER`: it doesn't in time; `NOSPACE`.
    pub async fn set_service_ranks(&self, cluster: &Cluster, service_ranks: &[Rank]) -> Result<()> {
        let began = cluster.node.runtime.now();
        loop {
            let meta = self.state.borrow().meta.clone();
            let changed = meta.map(|meta| Change::Meta(Meta { service_ranks: service_ranks.to_vec(), ..meta }));
            let outcome = match self.change(changed.into_iter().collect()) {
                Ok(()) => self.settled().await,
                Err(error) => Err(error),
            };
            match outcome {
                Err(error)
                    if error.code() == Der::NOTLEADER && cluster.node.runtime.now() - began < cluster.node.timeout =>
                {
                    cluster.node.runtime.sleep(LOOK).await;
                }
                outcome => return outcome,
            }
        }
    }
}
