//! Snapshots of containers: names and epochs.
//!
//! Cost of making one: three rounds of messages to all ranks of the pool, one change of the store.

use super::lifecycle::check_write;
use super::state::ContService;
use crate::membership::cluster::Cluster;
use crate::pool_db::props;
use crate::pool_db::records::{Container, Snapshot};
use crate::pool_db::snapshots::Snapshots;
use crate::pool_db::steps::SnapshotStep;
use daos_common::ids::EPOCH_MAX;
use daos_common::props::co;
use daos_common::{Der, Epoch, Result};
use daos_wire::history::{
    ContAggregateRequest, ContProgressReply, ContSnapOitReply, ContSnapOitRequest, ContSnapWaitReply,
    ContSnapWaitRequest, HistoryAction, OitAction, SnapshotChange,
};
use daos_wire::pool::{
    ContSnapCreateRequest, ContSnapDestroyReply, ContSnapDestroyRequest, ContSnapListReply, ContSnapReply,
    SnapshotEntry,
};
use std::rc::Rc;
use std::time::Duration;
use uuid::Uuid;

/// Longest name in bytes: `DAOS_SNAPSHOT_MAX_LEN` with its NUL.
const NAME_MAX_BYTES: usize = 127;
/// How long a wait for a snapshot is answered late at the most.
const WAIT: Duration = Duration::from_secs(2);
/// Between looks whether a snapshot that is waited for is there.
const LOOK: Duration = Duration::from_millis(20);

/// A snapshot being made; while it lives, targets aggregate nothing newer in the container.
struct Hold<'a> {
    pool: &'a ContService,
    cont: Uuid,
}

impl Drop for Hold<'_> {
    fn drop(&mut self) {
        let mut holds = self.pool.holds.borrow_mut();
        if let Some(count) = holds.get_mut(&self.cont) {
            *count -= 1;
            if *count == 0 {
                holds.remove(&self.cont);
            }
        }
    }
}

impl ContService {
    /// Makes a snapshot of this moment.
    ///
    /// # Errors
    /// `NO_HDL`; `NO_PERM`; `INVAL`: the name; `EXIST`: the name is taken; `NOSPACE`: the container has as many as it
    /// may; `BUSY`: it is being rolled back, or a write does not end; `UNREACH`, `TIMEDOUT`: a rank of the pool.
    pub async fn snap_create(
        self: &Rc<Self>,
        cluster: &Rc<Cluster>,
        request: ContSnapCreateRequest,
    ) -> Result<ContSnapReply> {
        let (handle, found) = self.opened(request.cont_handle)?;
        check_write(&handle)?;
        if let Some(epoch) = check_new(&found, self.db.state.borrow().snapshots.of(handle.cont), &request)? {
            return Ok(ContSnapReply { epoch });
        }
        let cont = handle.cont;
        let hold = self.hold(cont);
        let outcome = async {
            let clocks = self.on_history(cluster, cont, HistoryAction::Hold(cluster.node.clock.now())).await?;
            let epoch = clocks.clock.max(cluster.node.clock.now());
            self.on_history(cluster, cont, HistoryAction::Close(epoch)).await?;
            cluster.node.clock.merge(epoch)?;
            // Everything may have changed meanwhile.
            let (_, mut found) = self.opened(request.cont_handle)?;
            if let Some(epoch) = check_new(&found, self.db.state.borrow().snapshots.of(handle.cont), &request)? {
                return Ok(ContSnapReply { epoch });
            }
            let snapshot = Snapshot { epoch, name: request.name.clone(), operation: request.operation, oit: None };
            found.modify_time = epoch;
            let changes = self.db.state.borrow().change_snapshot(cont, found, snapshot);
            self.db.change(changes)?;
            Ok(ContSnapReply { epoch })
        };
        let outcome = outcome.await;
        drop(hold);
        self.migrate_snapshots(cluster);
        let change = outcome.as_ref().map_or(SnapshotChange::None, |made| SnapshotChange::Added(made.epoch));
        self.push_history(cluster, cont, change).await;
        outcome
    }

    fn hold(&self, cont: Uuid) -> Hold<'_> {
        *self.holds.borrow_mut().entry(cont).or_insert(0) += 1;
        Hold { pool: self, cont }
    }

    /// Destroys the snapshots of an epoch range; one epoch must be a snapshot's.
    ///
    /// # Errors
    /// `NO_HDL`; `NO_PERM`; `INVAL`: the range is empty; `NONEXIST`: the one epoch is no snapshot's; `NOSPACE`.
    pub async fn snap_destroy(
        &self,
        cluster: &Rc<Cluster>,
        request: ContSnapDestroyRequest,
    ) -> Result<ContSnapDestroyReply> {
        let (handle, _) = self.opened(request.cont_handle)?;
        check_write(&handle)?;
        if request.low > request.high {
            return Err(Der::INVAL.err(format!("snapshots from {} to {}", request.low, request.high)));
        }
        // Snapshots that are made between the steps stay.
        let newest = self.db.state.borrow().snapshots.of(handle.cont).newest().unwrap_or(0);
        let (range, mut oits) = (request.low..=request.high.min(newest), Vec::new());
        let is_left = || self.db.state.borrow().snapshots.of(handle.cont).within(range.clone()).next().is_some();
        if !is_left() {
            return match request.low == request.high {
                true => Err(no_snapshot(handle.cont, request.low)),
                false => Ok(ContSnapDestroyReply { oits }),
            };
        }
        while is_left() {
            let cont = Container { modify_time: cluster.node.clock.now(), ..self.opened(request.cont_handle)?.1 };
            let SnapshotStep { changes, oits: more } =
                self.db.state.borrow().snapshot_removal_step(handle.cont, cont, range.clone());
            oits.extend(more);
            self.db.step(cluster, changes).await?;
        }
        self.push_history(cluster, handle.cont, SnapshotChange::Removed(range)).await;
        Ok(ContSnapDestroyReply { oits })
    }

    /// The snapshots.
    ///
    /// # Errors
    /// `NO_HDL`; `NO_PERM`: the handle reads neither data nor properties.
    pub fn snap_list(&self, cont_handle: Uuid) -> Result<ContSnapListReply> {
        let (cont, state) = (self.readable(cont_handle)?, self.db.state.borrow());
        let entry = |snapshot: &Snapshot| SnapshotEntry { epoch: snapshot.epoch, name: snapshot.name.clone() };
        Ok(ContSnapListReply { snapshots: state.snapshots.of(cont).within(0..=EPOCH_MAX).map(entry).collect() })
    }

    /// The container of a handle that may see its snapshots.
    fn readable(&self, cont_handle: Uuid) -> Result<Uuid> {
        let handle = self.db.cont_handle(cont_handle)?;
        if !props::may_read_props(handle.permissions) {
            return Err(Der::NO_PERM.err(format!("the handle does not allow reading container {}", handle.cont)));
        }
        Ok(handle.cont)
    }

    /// Reads or changes the note of which object lists the objects of a snapshot.
    ///
    /// # Errors
    /// `NO_HDL`; `NO_PERM`; `NONEXIST`: no such snapshot; `NOSPACE`.
    pub fn snap_oit(&self, cluster: &Cluster, request: ContSnapOitRequest) -> Result<ContSnapOitReply> {
        let (handle, mut cont) = self.opened(request.cont_handle)?;
        let found = self.db.state.borrow().snapshots.of(handle.cont).at(request.epoch).cloned();
        let mut found = found.ok_or_else(|| no_snapshot(handle.cont, request.epoch))?;
        let new = match request.action {
            OitAction::Get => return Ok(ContSnapOitReply { oit: found.oit }),
            OitAction::Set(oit) => Some(oit),
            OitAction::Remove => None,
        };
        check_write(&handle)?;
        let oit = std::mem::replace(&mut found.oit, new);
        cont.modify_time = cluster.node.clock.now();
        let changes = self.db.state.borrow().change_snapshot(handle.cont, cont, found);
        self.db.change(changes)?;
        Ok(ContSnapOitReply { oit: new.or(oit) })
    }

    /// Waits a while for a snapshot at or after an epoch.
    ///
    /// # Errors
    /// `NO_HDL`; `NO_PERM`.
    pub async fn snap_wait(&self, cluster: &Rc<Cluster>, request: ContSnapWaitRequest) -> Result<ContSnapWaitReply> {
        let mut waited = Duration::ZERO;
        loop {
            let cont = self.readable(request.cont_handle)?;
            let epoch =
                self.db.state.borrow().snapshots.of(cont).within(request.epoch..=EPOCH_MAX).next().map(|it| it.epoch);
            if epoch.is_some() || waited >= WAIT {
                return Ok(ContSnapWaitReply { epoch });
            }
            cluster.node.runtime.sleep(LOOK).await;
            waited += LOOK;
        }
    }

    /// Has the targets aggregate versions up to an epoch, for a while.
    ///
    /// # Errors
    /// `NO_HDL`; `NO_PERM`; `INVAL`: 2^64-1; `UNREACH`, `TIMEDOUT`: a rank of the pool.
    pub async fn aggregate(&self, cluster: &Rc<Cluster>, request: ContAggregateRequest) -> Result<ContProgressReply> {
        let (handle, _) = self.opened(request.cont_handle)?;
        check_write(&handle)?;
        if request.epoch == EPOCH_MAX {
            return Err(Der::INVAL.err("aggregation up to epoch 2^64-1"));
        }
        let now = cluster.node.clock.now();
        let epoch = if request.epoch == 0 { now } else { request.epoch.min(now) };
        // A target that was never told the snapshots aggregates nothing.
        self.push_history(cluster, handle.cont, SnapshotChange::None).await;
        let reply = self.on_history(cluster, handle.cont, HistoryAction::Aggregate(epoch)).await?;
        Ok(ContProgressReply { done: reply.done, epoch })
    }
}

/// Whether a snapshot may be made; the epoch of the one that this request made before.
fn check_new(cont: &Container, snapshots: &Snapshots, request: &ContSnapCreateRequest) -> Result<Option<Epoch>> {
    if let Some(epoch) = snapshots.made_by(request.operation) {
        return Ok(Some(epoch));
    }
    if cont.rolling_back.is_some() {
        return Err(Der::BUSY.err("the container is being rolled back"));
    }
    let name = &request.name;
    if name.len() > NAME_MAX_BYTES {
        return Err(Der::INVAL.err(format!("a snapshot's name of {} bytes; at most {NAME_MAX_BYTES}", name.len())));
    }
    if snapshots.named(name).is_some() {
        return Err(Der::EXIST.err(format!("the container has a snapshot {name:?} already; choose another name")));
    }
    let limit = daos_common::props::number(&cont.props, co::SNAPSHOT_MAX);
    if limit != 0 && snapshots.count() as u64 >= limit {
        return Err(Der::NOSPACE.err(format!("the container has its {limit} snapshots (max_snapshot); destroy one")));
    }
    Ok(None)
}

/// That an epoch is no snapshot's.
pub(super) fn no_snapshot(cont: Uuid, epoch: Epoch) -> daos_common::Error {
    Der::NONEXIST.err(format!("container {cont} has no snapshot at epoch {epoch}; see `daos container list-snap`"))
}
