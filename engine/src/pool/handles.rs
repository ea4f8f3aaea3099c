//! Pool handles: connect, disconnect, evict.
//!
//! Handles are closed in steps, and the request is answered after the last one. If the leader changes before that, the request is sent
//! to the next one, which closes the rest.

use super::service::PoolService;
use super::upgrade::BALANCES_SINCE;
use crate::membership::cluster::Cluster;
use crate::node::credentials;
use crate::pool_db::props;
use crate::pool_db::records::{Change, PoolHandle};
use crate::pool_db::state::State;
use crate::pool_db::steps::{EvictionStep, STEP_RECORDS};
use daos_common::{Der, Result, acl, flags};
use daos_wire::pool::{PoolConnectReply, PoolConnectRequest, PoolEvictReply};
use std::collections::BTreeSet;
use std::ops::Bound;
use std::rc::Rc;
use uuid::Uuid;

impl PoolService {
    /// Opens a handle for a client with this version of the protocol.
    ///
    /// # Errors
    /// `NO_PERM`: the ACL; `BUSY`: exclusive, now or wanted; `INVAL`; `NOTSUPPORTED`; what validating the credential says.
    pub async fn connect(
        &self,
        cluster: &Rc<Cluster>,
        request: PoolConnectRequest,
        version: u16,
    ) -> Result<PoolConnectReply> {
        self.check_client(version)?;
        if request.handle.is_nil() {
            return Err(Der::INVAL.err("a nil pool handle"));
        }
        if self.is_resend(&request)? {
            return Ok(self.connected());
        }
        let caller = credentials::validate(&cluster.node, &request.credential).await?;
        self.unnamed_groups.admit(cluster, &self.db, &caller.user).await?;
        // Another attempt may have succeeded while daos_server and the ranks were asked.
        if self.is_resend(&request)? {
            return Ok(self.connected());
        }
        let (owner, acl) = self.db.security()?;
        let access =
            acl::pool_access(&acl, &owner, &caller.user, request.flags).map_err(|error| match error.code() {
                Der::NO_PERM => error.or_remedy("an administrator grants rights with `dmg pool update-acl`"),
                _ => error,
            })?;
        self.check_exclusive(request.flags)?;
        // Balancing may have begun while the credential was validated.
        self.check_client(version)?;
        let handle = PoolHandle {
            flags: request.flags | if version >= BALANCES_SINCE { PoolHandle::KNOWS_BALANCING } else { 0 },
            user: caller.user.name,
            groups: caller.user.groups,
            machine: caller.machine,
            create_cont: access.create_cont,
            delete_cont: access.delete_cont,
        };
        self.db.change(vec![Change::Handle(request.handle, Some(handle))])?;
        Ok(self.connected())
    }

    fn is_resend(&self, request: &PoolConnectRequest) -> Result<bool> {
        match self.db.state.borrow().handles.get(&request.handle) {
            Some(open) if open.flags & !PoolHandle::KNOWS_BALANCING == request.flags => Ok(true),
            Some(_) => Err(Der::EXIST.err(format!("pool handle {} is open in another mode", request.handle))),
            None => Ok(false),
        }
    }

    fn check_exclusive(&self, wanted: u64) -> Result<()> {
        let state = self.db.state.borrow();
        if !state.open.exclusive.is_empty() {
            return Err(Der::BUSY.err(format!("pool {} is open exclusively", self.db.pool)));
        }
        if wanted & flags::OPEN_EX != 0 && !state.handles.is_empty() {
            let message =
                format!("pool {} cannot be opened exclusively: {} handles are open", self.db.pool, state.handles.len());
            return Err(Der::BUSY.err(message));
        }
        Ok(())
    }

    fn connected(&self) -> PoolConnectReply {
        let props = props::select(&self.db.props(), &[u32::MAX]);
        PoolConnectReply { map: self.db.map(), props, service_ranks: self.db.service_ranks() }
    }

    /// Closes a handle and the container handles opened with it. One that isn't open is no error.
    ///
    /// # Errors
    /// `NOSPACE`, `IO`.
    pub async fn disconnect(&self, cluster: &Rc<Cluster>, handle: Uuid) -> Result<()> {
        self.evict(cluster, &[handle], "").await.map(drop)
    }

    /// Closes handles on an administrator's or agent's word: these, or all, or all of a machine.
    ///
    /// # Errors
    /// `NOSPACE`, `IO`.
    pub async fn evict(&self, cluster: &Rc<Cluster>, handles: &[Uuid], machine: &str) -> Result<PoolEvictReply> {
        if handles.is_empty() && machine.is_empty() {
            self.close_most_cont_handles(cluster).await?;
        }
        let named: BTreeSet<Uuid> = handles.iter().copied().collect();
        // One pass in order of UUID: it ends, however many connect meanwhile.
        let (mut from, mut evicted) = (Bound::Unbounded, 0);
        loop {
            let EvictionStep { changes, closed } = next_step(&self.db.state.borrow(), &named, machine, from);
            from = closed.last().copied().map_or(from, Bound::Excluded);
            evicted += closed.len() as u32;
            if changes.len() < STEP_RECORDS {
                return self.db.change_and_revoke(cluster, changes).await.map(|()| PoolEvictReply { evicted });
            }
            self.db.step(cluster, changes).await?;
        }
    }

    /// Closes container handles in UUID order, so that each step removes adjacent keys from the store and the indexes. Taken by pool
    /// handle they are scattered, which is slower in a large pool. Fewer than a full step are left to the caller.
    async fn close_most_cont_handles(&self, cluster: &Rc<Cluster>) -> Result<()> {
        let mut from = Bound::Unbounded;
        loop {
            let next = self.db.state.borrow().cont_handles_from(from);
            let Some(last) = next.get(STEP_RECORDS - 1) else { return Ok(()) };
            from = Bound::Excluded(*last);
            self.db.step(cluster, next.into_iter().map(|uuid| Change::ContHandle(uuid, None)).collect()).await?;
        }
    }
}

fn next_step(state: &State, named: &BTreeSet<Uuid>, machine: &str, from: Bound<Uuid>) -> EvictionStep {
    let rest = (from, Bound::Unbounded);
    let is_meant = |uuid: &Uuid| state.handles.get(uuid).is_some_and(|it| machine.is_empty() || it.machine == machine);
    match (named.is_empty(), machine) {
        (false, _) => state.eviction_step(named.range(rest).copied().filter(is_meant)),
        (true, "") => state.eviction_step(state.handles.range(rest).map(|(uuid, _)| *uuid)),
        (true, _) => state.eviction_step(state.open.by_machine.get(machine).range(rest).copied()),
    }
}
