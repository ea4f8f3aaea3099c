//! Distribution of a container's history to the targets (`daos_wire::history`).
//!
//! Of a container with many snapshots only the change is sent, with a digest. Ranks that can't follow it get the whole list.

use super::state::ContService;
use crate::membership::cluster::Cluster;
use crate::pool_db::snapshots::INLINE_MAX;
use daos_common::props::po;
use daos_common::{Der, Rank, Result};
use daos_wire::Opcode;
use daos_wire::history::{
    ContHistory, ContTargetReply, ContTargetRequest, HistoryAction, HistoryDelta, SnapshotChange, SnapshotDigest,
};
use std::rc::Rc;
use uuid::Uuid;

impl ContService {
    /// Which epochs of a container are still needed.
    ///
    /// # Errors
    /// `NONEXIST`; `INPROGRESS`: the container is being rolled back.
    pub fn history(&self, cluster: &Cluster, cont: Uuid) -> Result<ContHistory> {
        let snapshots = self.db.state.borrow().snapshots.of(cont).epochs();
        Ok(ContHistory { snapshots, ..self.history_head(cluster, cont)? })
    }

    /// The digest of a container's snapshots, if it is to be sent in their place.
    pub(super) fn snapshot_digest(&self, cont: Uuid) -> Option<SnapshotDigest> {
        let state = self.db.state.borrow();
        let snapshots = state.snapshots.of(cont);
        (state.has_snapshot_records() && snapshots.count() > INLINE_MAX).then(|| snapshots.digest())
    }

    /// As [`ContService::history`], without the snapshots.
    pub(super) fn history_head(&self, cluster: &Cluster, cont: Uuid) -> Result<ContHistory> {
        let state = self.db.state.borrow();
        let found = state.live_cont(cont);
        let found = found.ok_or_else(|| Der::NONEXIST.err(format!("pool {} has no container {cont}", self.db.pool)))?;
        if let Some(epoch) = found.rolling_back {
            return Err(Der::INPROGRESS.err(format!("container {cont} is being rolled back to {epoch}")));
        }
        Ok(ContHistory {
            stamp: cluster.node.clock.now(),
            snapshots: Vec::new(),
            held: self.holds.borrow().contains_key(&cont),
            background: daos_common::props::number(&state.props, po::RECLAIM) != 0,
        })
    }

    /// Has every target of the pool act on a container's history: the latest clock, and whether all are done.
    pub(super) async fn on_history(
        &self,
        cluster: &Rc<Cluster>,
        cont: Uuid,
        action: HistoryAction,
    ) -> Result<ContTargetReply> {
        let request = ContTargetRequest { pool: self.db.pool, cont, action };
        let answers: Vec<ContTargetReply> =
            cluster.broadcast_all(&self.db.ranks(), Opcode::ContTargetHistory, &request).await?;
        let clock = answers.iter().map(|answer| answer.clock).max().unwrap_or(0);
        Ok(ContTargetReply { clock, done: answers.iter().all(|answer| answer.done) })
    }

    /// Tells every target a container's history. One that cannot be reached aggregates nothing until it has asked.
    pub(super) async fn push_history(&self, cluster: &Rc<Cluster>, cont: Uuid, change: SnapshotChange) {
        let mut ranks = self.db.ranks();
        if let (Some(digest), Ok(head)) = (self.snapshot_digest(cont), self.history_head(cluster, cont)) {
            let delta = HistoryAction::LearnDelta(HistoryDelta { head, change, digest });
            ranks = self.send_history(cluster, cont, &ranks, delta).await;
        }
        if !ranks.is_empty()
            && let Ok(history) = self.history(cluster, cont)
        {
            self.send_history(cluster, cont, &ranks, HistoryAction::Learn(history)).await;
        }
    }

    /// Returns the ranks that need the whole history.
    async fn send_history(
        &self,
        cluster: &Rc<Cluster>,
        cont: Uuid,
        ranks: &[Rank],
        action: HistoryAction,
    ) -> Vec<Rank> {
        // A target may aggregate what this history doesn't name.
        if self.db.settled().await.is_err() {
            return Vec::new();
        }
        let (request, mut behind) = (ContTargetRequest { pool: self.db.pool, cont, action }, Vec::new());
        for (rank, answer) in cluster.broadcast(ranks, Opcode::ContTargetHistory, &request).await {
            match answer {
                Ok(ContTargetReply { done: true, .. }) => {}
                // `PROTO` is an older engine's answer to a delta.
                Err(error) if error.code() != Der::PROTO => {
                    tracing::warn!(
                        "pool {}: rank {rank} doesn't know the snapshots of container {cont}: {error}",
                        self.db.pool
                    );
                }
                _ => behind.push(rank),
            }
        }
        behind
    }
}
