//! Rollback of a container to a snapshot.
//!
//! First the intention is made durable, and the later snapshots go, in steps if many. From then on nobody opens the
//! container, its handles answer INPROGRESS on data, and every target discards what is later than the snapshot, in
//! small steps that may be repeated. When every target of every rank has said that it is done, the intention goes. A
//! service that is restarted in between takes it up again.
//!
//! A target that is lost meanwhile gets the result from the others when it returns. If it has the only copy of something, it can't, and
//! waiting for it would hold up the rebuild of the whole pool. The rollback then fails, and leaves the container unclean.

use super::handles::takeover;
use super::lifecycle::check_write;
use super::snapshot::no_snapshot;
use crate::container::state::ContService;
use crate::membership::cluster::Cluster;
use crate::pool_db::records::{Change, Container};
use daos_common::label::ContName;
use daos_common::pool_map::ComponentState;
use daos_common::props;
use daos_common::{Der, Epoch, Result};
use daos_wire::history::{ContProgressReply, ContRollbackRequest, HistoryAction, SnapshotChange};
use std::rc::Rc;
use std::time::Duration;
use uuid::Uuid;

/// Between attempts to reach all ranks.
const RETRY: Duration = Duration::from_millis(500);

impl ContService {
    /// Takes a container back, for a while: asked again until done.
    ///
    /// # Errors
    /// `NO_HDL`; `NO_PERM`; `INPROGRESS`: a target that was away, or the container, is being rebuilt; `NONEXIST`: no such snapshot; `BUSY`: other handles are open, or it is on its way to another
    /// snapshot; `NOSPACE`; `RF`: it is unclean, or its only copies are away.
    pub async fn rollback(
        self: &Rc<Self>,
        cluster: &Rc<Cluster>,
        request: ContRollbackRequest,
    ) -> Result<ContProgressReply> {
        let (handle, cont) = self.opened(request.cont_handle)?;
        check_write(&handle)?;
        let uuid = handle.cont;
        if self.db.map().count_targets(&[ComponentState::Up]) > 0 || self.db.map().is_moving() {
            return Err(Der::INPROGRESS.err("a target of the pool is being filled"));
        }
        match cont.rolling_back {
            // Its destinations could pull what their sources haven't discarded yet.
            None if self.pool_map.is_recovering(uuid) => {
                return Err(Der::INPROGRESS.err(format!("container {uuid} is being rebuilt after a loss")));
            }
            Some(epoch) if epoch != request.epoch => {
                return Err(Der::BUSY.err(format!("container {uuid} is being rolled back to {epoch}")));
            }
            Some(_) => {}
            None => {
                self.check_all_copies(uuid, &cont)?;
                self.begin_rollback(cluster, uuid, cont, request.epoch)?;
            }
        }
        self.db.settled().await?;
        self.work_on_rollback(cluster, uuid);
        let mut waited = Duration::ZERO;
        while self.returning.borrow().contains(&uuid) && waited < Duration::from_secs(2) {
            cluster.node.runtime.sleep(Duration::from_millis(5)).await;
            waited += Duration::from_millis(5);
        }
        let found = self.db.state.borrow().conts.get(&uuid).cloned();
        let done = found.as_ref().is_none_or(|cont| cont.rolling_back.is_none());
        if let Some(cont) = found.filter(|_| done) {
            self.check_all_copies(uuid, &cont)?;
        }
        Ok(ContProgressReply { done, epoch: request.epoch })
    }

    fn check_all_copies(&self, uuid: Uuid, cont: &Container) -> Result<()> {
        let clean =
            self.pool_map.check_clean(uuid, cont).and_then(|()| self.pool_map.check_none_may_return(uuid, cont));
        clean.map_err(|error| error.with_message(format!("{}. Then repeat the rollback", error.message())))
    }

    async fn note_missing_copies(&self, cluster: &Rc<Cluster>, uuid: Uuid) -> Result<()> {
        let (_, cont) = self.find(&ContName::Uuid(uuid))?;
        if self.pool_map.keep_unclean(cluster, uuid, cont).await? {
            tracing::warn!(
                "pool {}: container {uuid} is only partly rolled back, since ranks with its only copies are away; \
                 bring them back, set it healthy, and repeat the rollback",
                self.db.pool
            );
        }
        Ok(())
    }

    fn begin_rollback(&self, cluster: &Cluster, uuid: Uuid, mut cont: Container, epoch: Epoch) -> Result<()> {
        if self.db.state.borrow().snapshots.of(uuid).at(epoch).is_none() {
            return Err(no_snapshot(uuid, epoch));
        }
        let others = self.handle_count(uuid).saturating_sub(1);
        if others > 0 {
            let message = format!("container {uuid} has {others} other handles open; close them first");
            return Err(Der::BUSY.err(message));
        }
        if self.holds.borrow().contains_key(&uuid) {
            return Err(Der::BUSY.err(format!("a snapshot of container {uuid} is being made")));
        }
        cont.rolling_back = Some(epoch);
        cont.modify_time = cluster.node.clock.now();
        let noted = takeover(uuid, &cont, cont.modify_time);
        let mut changes = self.without_later_snapshots(uuid, cont, epoch);
        changes.push(noted);
        self.db.change(changes)
    }

    fn without_later_snapshots(&self, uuid: Uuid, cont: Container, epoch: Epoch) -> Vec<Change> {
        self.db.state.borrow().snapshot_removal_step(uuid, cont, epoch.saturating_add(1)..=Epoch::MAX).changes
    }

    /// Takes up what an earlier run left unfinished.
    pub(crate) fn resume_rollbacks(self: &Rc<Self>, cluster: &Rc<Cluster>) {
        let conts = self.db.state.borrow().index.rolling_back.clone();
        conts.into_iter().for_each(|cont| self.work_on_rollback(cluster, cont));
    }

    /// Works on it in the background, once at a time.
    fn work_on_rollback(self: &Rc<Self>, cluster: &Rc<Cluster>, cont: Uuid) {
        if !self.returning.borrow_mut().insert(cont) {
            return;
        }
        let (own, other) = (self.clone(), cluster.clone());
        let work = async move {
            own.finish_rollback(&other, cont).await;
            own.returning.borrow_mut().remove(&cont);
        };
        cluster.node.runtime.spawn(work).detach();
    }

    async fn finish_rollback(&self, cluster: &Rc<Cluster>, cont: Uuid) {
        // Ends with the container, and with the service of the pool.
        while self.db.leads() {
            let Some(epoch) = self.db.state.borrow().conts.get(&cont).and_then(|cont| cont.rolling_back) else {
                return;
            };
            cluster.clock_set().await;
            match self.rollback_step(cluster, cont, epoch).await {
                Ok(true) => match self.end_rollback(cont) {
                    Ok(()) => {
                        return self
                            .push_history(cluster, cont, SnapshotChange::Removed(epoch.saturating_add(1)..=Epoch::MAX))
                            .await;
                    }
                    Err(error) => tracing::error!("pool {}: rolling back container {cont}: {error}", self.db.pool),
                },
                Ok(false) => continue,
                Err(error) => {
                    tracing::warn!("pool {}: container {cont} is not rolled back everywhere yet: {error}", self.db.pool)
                }
            }
            cluster.node.runtime.sleep(RETRY).await;
        }
    }

    /// Removes later snapshots, and when none is left has the targets discard; whether they are done.
    async fn rollback_step(&self, cluster: &Rc<Cluster>, uuid: Uuid, epoch: Epoch) -> Result<bool> {
        if self.db.state.borrow().snapshots.of(uuid).newest() > Some(epoch) {
            let (_, cont) = self.find(&ContName::Uuid(uuid))?;
            return self.db.step(cluster, self.without_later_snapshots(uuid, cont, epoch)).await.map(|()| false);
        }
        // A target may be left out of the order and be back at its end, or be excluded while it is on its way.
        self.note_missing_copies(cluster, uuid).await?;
        let action = HistoryAction::Discard { after: epoch, stamp: cluster.node.clock.now() };
        let is_done = self.on_history(cluster, uuid, action).await?.done;
        self.note_missing_copies(cluster, uuid).await?;
        let is_posix = props::number(&self.find(&ContName::Uuid(uuid))?.1.props, props::co::LAYOUT_TYPE)
            == props::CONT_LAYOUT_POSIX;
        if is_done && is_posix && self.is_pool_upgraded() {
            // What clients and targets have cached of where files are holds for one version of the map.
            self.pool_map.renew_version(cluster).await?;
        }
        Ok(is_done)
    }

    fn end_rollback(&self, cont: Uuid) -> Result<()> {
        let found = self.db.state.borrow().conts.get(&cont).cloned();
        let Some(found) = found else { return Ok(()) };
        self.db.change(vec![Change::Cont(cont, Some(Container { rolling_back: None, ..found }))])
    }
}
