//! [`PoolDb`]: reading and changing a pool's records.
//!
//! Every operation checks against the leader's state in memory, proposes its [`Change`]s as one log entry, and applies them at once;
//! nothing else runs on the thread between check and proposal. It is answered when the entry is committed ([`PoolDb::settled`]). Orders to
//! other ranks that can't be undone (destroy a container, aggregate) wait for that too, and the next leader repeats them where it matters.
//!
//! Operations carry UUIDs chosen by the client, so a resend finds its own result.

use super::props;
use super::records::{Change, ContHandle, PoolHandle};
use super::state::State;
use super::steps::STEP_RECORDS;
use crate::membership::cluster::Cluster;
use crate::rsvc::replica::Replica;
use daos_common::acl::{Acl, Ownership, User};
use daos_common::pool_map::PoolMap;
use daos_common::props::{Prop, po};
use daos_common::{Der, Rank, Result};
use daos_failpoints::planted;
use daos_failpoints::planted::Bug;
use daos_wire::Opcode;
use daos_wire::pool::HandleRevokeRequest;
use std::cell::RefCell;
use std::future::Future;
use std::rc::Rc;
use uuid::Uuid;

/// Between looks whether a replica leads.
pub(crate) const LOOK: std::time::Duration = std::time::Duration::from_millis(1);

/// Bytes of records beyond which [`PoolDb::change_excess`] begins another proposal.
const PART_BYTES: usize = 512 << 10;

/// The records of a pool, on one replica.
pub struct PoolDb {
    pub(crate) pool: Uuid,
    pub(crate) replica: Rc<Replica>,
    /// What the leader works on; else out of date.
    pub(crate) state: RefCell<State>,
}

/// The user of a handle.
pub(crate) fn user_of(handle: &PoolHandle) -> User {
    User { name: handle.user.clone(), groups: handle.groups.clone() }
}

impl PoolDb {
    /// Whether the pool's own records are there.
    pub fn is_founded(&self) -> bool {
        self.state.borrow().meta.is_some()
    }

    /// Whether this replica leads.
    pub fn leads(&self) -> bool {
        self.replica.leads()
    }

    /// Gives the outcome of an operation once it can't be taken back: it may rest on changes that are only proposed.
    ///
    /// # Errors
    /// `NOTLEADER`: another replica leads now; the operation is to be sent there.
    pub async fn answer<T>(&self, operation: impl Future<Output = Result<T>>) -> Result<T> {
        let tenure = self.replica.tenure();
        let outcome = operation.await;
        if planted::is(Bug::AnsweredBeforeLog) {
            return outcome;
        }
        self.replica.settled(tenure).await?;
        outcome
    }

    /// Waits until all changes up to now can't be taken back.
    ///
    /// # Errors
    /// `NOTLEADER`.
    pub(crate) async fn settled(&self) -> Result<()> {
        self.replica.settled(self.replica.tenure()).await
    }

    /// The pool.
    pub fn pool(&self) -> Uuid {
        self.pool
    }

    /// The map.
    pub fn map(&self) -> PoolMap {
        self.state.borrow().map.clone().unwrap_or_default()
    }

    /// Version of the map.
    pub fn map_version(&self) -> u32 {
        self.state.borrow().map.as_ref().map_or(0, |map| map.version)
    }

    /// Ranks of the map that take part in writes.
    pub fn ranks(&self) -> Vec<Rank> {
        self.state.borrow().map.as_ref().map(|map| map.ranks_taking_part().collect()).unwrap_or_default()
    }

    /// The ranks that take part, and those of the service.
    pub fn all_ranks(&self) -> Vec<Rank> {
        Vec::from_iter(std::collections::BTreeSet::from_iter(self.ranks().into_iter().chain(self.service_ranks())))
    }

    /// Ranks of the service, the leader first.
    pub fn service_ranks(&self) -> Vec<Rank> {
        self.state.borrow().meta.as_ref().map(|meta| meta.service_ranks.clone()).unwrap_or_default()
    }

    /// Number of open pool handles.
    pub fn open_handles(&self) -> usize {
        self.state.borrow().handles.len()
    }

    /// The pool's properties.
    pub fn props(&self) -> Vec<Prop> {
        self.state.borrow().props.clone()
    }

    /// The pool's label.
    pub fn label(&self) -> String {
        daos_common::props::text(&self.state.borrow().props, po::LABEL).to_owned()
    }

    /// Proposes changes and applies them, all or none: what follows builds on them, and is answered when they are settled.
    pub(crate) fn change(&self, changes: Vec<Change>) -> Result<()> {
        if changes.is_empty() {
            return Ok(());
        }
        self.propose(&changes)?;
        let mut state = self.state.borrow_mut();
        changes.into_iter().for_each(|change| state.apply(change));
        Ok(())
    }

    /// Proposes independent changes in parts of a bounded size, all but the last part, which it returns.
    pub(crate) fn change_excess(&self, changes: impl Iterator<Item = Change>) -> Result<Vec<Change>> {
        let (mut part, mut bytes) = (Vec::new(), 0);
        for change in changes {
            if part.len() == STEP_RECORDS || bytes > PART_BYTES {
                self.change(std::mem::take(&mut part))?;
                bytes = 0;
            }
            bytes += change.record()?.1.map_or(0, |value| value.len());
            part.push(change);
        }
        Ok(part)
    }

    /// As [`PoolDb::change`], and makes the ranks forget the container handles that go.
    pub(crate) async fn change_and_revoke(&self, cluster: &Rc<Cluster>, changes: Vec<Change>) -> Result<()> {
        let closed = |change: &Change| if let Change::ContHandle(uuid, None) = change { Some(*uuid) } else { None };
        let closed = changes.iter().filter_map(closed).collect();
        self.change(changes)?;
        self.revoke(cluster, closed).await;
        Ok(())
    }

    /// Takes one step of a large change: waits until it is committed, and lets other requests in.
    ///
    /// # Errors
    /// `NOTLEADER`: the tenure has ended meanwhile; `NOSPACE`.
    pub(crate) async fn step(&self, cluster: &Rc<Cluster>, changes: Vec<Change>) -> Result<()> {
        let tenure = self.replica.tenure();
        self.change_and_revoke(cluster, changes).await?;
        cluster.node.runtime.sleep(std::time::Duration::ZERO).await;
        self.replica.settled(tenure).await
    }

    /// An open pool handle.
    pub(crate) fn handle(&self, handle: Uuid) -> Result<PoolHandle> {
        let found = self.state.borrow().handles.get(&handle).cloned();
        found.ok_or_else(|| Der::NO_HDL.err(format!("pool handle {handle} is not open")))
    }

    /// An open container handle. Those of a container that is being destroyed count as closed.
    pub(crate) fn cont_handle(&self, handle: Uuid) -> Result<ContHandle> {
        let state = self.state.borrow();
        let found = state.cont_handles.get(&handle).filter(|it| !state.is_destroying(it.cont)).cloned();
        found.ok_or_else(|| Der::NO_HDL.err(format!("container handle {handle} is not open")))
    }

    /// Who owns the pool, and its ACL.
    pub(crate) fn security(&self) -> Result<(Ownership, Acl)> {
        props::security(&self.state.borrow().props, props::POOL_SECURITY)
    }

    /// Makes every rank forget container handles. A rank that cannot be reached now knows none when it is back.
    async fn revoke(&self, cluster: &Rc<Cluster>, cont_handles: Vec<Uuid>) {
        if cont_handles.is_empty() {
            return;
        }
        let request = HandleRevokeRequest { pool: self.pool, cont_handles };
        for (rank, answer) in cluster.broadcast::<_, ()>(&self.ranks(), Opcode::PoolHandleRevoke, &request).await {
            if let Err(error) = answer {
                tracing::warn!("pool {}: rank {rank} may still know closed handles: {error}", self.pool);
            }
        }
    }
}
