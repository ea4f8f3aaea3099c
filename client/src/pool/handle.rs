//! Pools: connecting, the cached pool map, queries, attributes.
//!
//! A [`Pool`] belongs to the process: any context may use it. What changes (the map, the service's ranks) is swapped
//! whole, so a reader keeps the version it took.

use super::eviction::{Eviction, GONE, OpenRecord, call_recovering};
use super::lookup;
use crate::rpc::retry::TIMEOUT;
use crate::rpc::send::{is_refusal, meanwhile};
use crate::runtime::context::Context;
use crate::runtime::fork::Shared;
use crate::runtime::{fork, process};
use daos_common::pool_map::PoolMap;
use daos_common::props::Prop;
use daos_common::{Der, Error, Rank, Result, flags};
use daos_wire::Opcode;
use daos_wire::mgmt::{
    DebugAction, DebugReply, DebugRequest, PoolFindReply, PoolFindRequest, PoolListEntry, PoolListReply,
    PoolListRequest,
};
use daos_wire::pool::{
    AttrAction, AttrReply, AttrRequest, ContEntry, ContInfo, FilterPart, PoolConnectReply, PoolConnectRequest,
    PoolFilterContReply, PoolFilterContRequest, PoolHandleRequest, PoolListContReply, PoolMapReply, PoolQueryReply,
    PoolQueryRequest, TargetSpaceReply, TargetSpaceRequest, TierSpace,
};
use futures_util::future::{Either, select};
use serde::Serialize;
use serde::de::DeserializeOwned;
use std::collections::BTreeMap;
use std::pin::pin;
use std::rc::Rc;
use std::sync::Arc;
use std::sync::atomic::{AtomicU32, AtomicUsize, Ordering};
use std::time::{Duration, Instant};
use uuid::Uuid;

/// Between two looks for a newer map, and how long one may take: more than a service waits for a silent rank of its own.
const LOOK_EVERY: Duration = Duration::from_millis(250);
const LOOK_TIMEOUT: Duration = Duration::from_millis(1500);

/// A connected pool.
pub struct Pool {
    pub(crate) uuid: Uuid,
    pub(crate) handle: Uuid,
    pub(crate) flags: u64,
    pub(crate) props: Vec<Prop>,
    map: Shared<Arc<PoolMap>>,
    /// Version of `map`, to be compared without the lock.
    map_version: AtomicU32,
    service_ranks: Shared<Vec<Rank>>,
    /// Until when no newer map is looked for.
    looked_until: Shared<Option<Instant>>,
    /// Open containers; a pool with some cannot be disconnected.
    containers: AtomicUsize,
    /// Fork depth at which this process connected it; `None`: another process did, and will disconnect it.
    owned_at: Option<u32>,
    eviction: Eviction,
    /// The container handles that this process has opened, by container and handle.
    pub(crate) opened: Shared<BTreeMap<(Uuid, Uuid), OpenRecord>>,
}

/// Finds a pool by label or UUID.
///
/// # Errors
/// `NONEXIST`: no such pool; `UNREACH`, `TIMEDOUT`: no rank answers.
pub async fn find(context: &Rc<Context>, name: &str) -> Result<PoolFindReply> {
    let body = PoolFindRequest { pool: name.to_owned() };
    let found = lookup::ask_system(context, Opcode::PoolFind, &body).await;
    let found = found.map_err(|error| match error.code() {
        Der::NONEXIST => error.with_message("no such pool; `daos pool list` shows those that exist"),
        _ => error,
    });
    found.map_err(|error| error.at(format_args!("pool {}", name.escape_debug())))
}

/// Sends a request to the service of a pool on `ranks`. If others have taken their places since, the system says which, and they are
/// asked; `ranks` are those then.
async fn ask_service<Q: Serialize, R: DeserializeOwned>(
    context: &Rc<Context>,
    pool: Uuid,
    map: Option<&PoolMap>,
    ranks: &mut Vec<Rank>,
    opcode: Opcode,
    body: &Q,
) -> Result<(R, Rank)> {
    let moved = async || Box::pin(lookup::service_ranks(context, pool, map)).await;
    context.call_moving_service(ranks, opcode, body, TIMEOUT, moved).await
}

/// Lists the system's pools.
///
/// # Errors
/// As [`find`].
pub async fn list_pools(context: &Rc<Context>) -> Result<Vec<PoolListEntry>> {
    let reply: PoolListReply = lookup::ask_system(context, Opcode::PoolList, &PoolListRequest {}).await?;
    Ok(reply.pools)
}

/// Asks an engine, or all of them (`None`), something for tests; the state of the device asked for.
///
/// # Errors
/// `INVAL`; `NO_PERM`: faults are not injected; `OOG`: no such rank; `UNREACH`, `TIMEDOUT`: an engine is away.
pub async fn debug(context: &Rc<Context>, rank: Option<Rank>, action: DebugAction) -> Result<Option<u32>> {
    let body = DebugRequest { action, all: rank.is_none() };
    if let Some(rank) = rank
        && !context.system().rank_uris().iter().any(|(known, _)| *known == rank)
    {
        return Err(Der::OOG.err(format!("the system has no rank {rank}")));
    }
    let ranks = rank.as_ref().map_or(context.system().management_ranks(), std::slice::from_ref);
    let (reply, _): (DebugReply, _) = context.call_service(ranks, Opcode::Debug, &body).await?;
    Ok(reply.device_state)
}

impl Pool {
    /// Connects to the pool of a label or UUID in a system (empty: the agent's).
    ///
    /// Cost: two round trips to ranks; the two exchanges with the agent are done while they are under way. From nothing to
    /// the end of the first operation there are six in a row: the agent's addresses, these two, the container's, the
    /// addresses of the target's rank, the operation's own.
    ///
    /// # Errors
    /// `INVAL`: wrong flags or system; `NONEXIST`: no such pool; `NO_PERM`: the ACL; `BUSY`: it is connected
    /// exclusively; `AGENT_COMM`; `UNREACH`; `TIMEDOUT`.
    pub async fn connect(context: &Rc<Context>, name: &str, system: &str, flags: u64) -> Result<Arc<Pool>> {
        let access = flags & (flags::OPEN_RO | flags::OPEN_RW | flags::OPEN_EX);
        if access.count_ones() != 1 || flags != access {
            return Err(Der::INVAL.err(format!("pool {name:?}: {flags:#x} is not one of DAOS_PC_RO, RW, EX")));
        }
        context.system().check_name(system)?;
        let agent = context.system().agent();
        let (found, credential) = meanwhile(find(context, name), || agent.credential()).await;
        let (found, credential) = (found?, credential?);
        let handle = Uuid::new_v4();
        let body = PoolConnectRequest { pool: found.uuid, handle, flags, credential };
        let mut ranks = found.service_ranks;
        let connecting = ask_service(context, found.uuid, None, &mut ranks, Opcode::PoolConnect, &body);
        // The agent knows of the handle before it can exist: whenever this process dies, it is closed.
        let tell = || agent.notify_connect(context.system().name(), found.uuid, handle);
        let (reply, told) = meanwhile(connecting, tell).await;
        if let Err(error) = told {
            tracing::warn!("the agent will not clean up behind this process: {error}");
        }
        let (reply, leader): (PoolConnectReply, _) = reply.map_err(|error| {
            if let Err(error) = agent.notify_disconnect(context.system().name(), found.uuid, handle) {
                tracing::debug!("the agent was not told of a handle that came to nothing: {error}");
            }
            error.at(format_args!("pool {}", name.escape_debug()))
        })?;
        let parts = PoolParts { uuid: found.uuid, handle, flags, props: reply.props };
        let pool = Pool::assemble(parts, reply.map, reply.service_ranks, Some(fork::depth()));
        pool.note_leader(leader);
        Ok(Arc::new(pool))
    }

    pub(crate) fn assemble(parts: PoolParts, map: PoolMap, service_ranks: Vec<Rank>, owned_at: Option<u32>) -> Pool {
        let PoolParts { uuid, handle, flags, props } = parts;
        Pool {
            uuid,
            handle,
            flags,
            props,
            map_version: AtomicU32::new(map.version),
            map: Shared::new(Arc::new(map)),
            service_ranks: Shared::new(service_ranks),
            looked_until: Shared::new(None),
            containers: AtomicUsize::new(0),
            owned_at,
            eviction: Eviction::new(),
            opened: Shared::new(BTreeMap::new()),
        }
    }

    /// Disconnects. Of a handle that another process owns only the local part goes.
    ///
    /// # Errors
    /// `BUSY`: a container is open; `UNREACH`; `TIMEDOUT`.
    pub async fn disconnect(&self, context: &Rc<Context>) -> Result<()> {
        if self.containers.load(Ordering::Acquire) > 0 {
            return Err(Der::BUSY.err(format!("pool {}: a container of it is open; close it first", self.uuid)));
        }
        if !self.is_owned() {
            return Ok(());
        }
        let body = PoolHandleRequest { pool: self.uuid, handle: self.handle };
        match self.call_once::<_, ()>(context, Opcode::PoolDisconnect, &body).await {
            // A resend whose first reply was lost, an evicted handle, or a destroyed pool: it is gone, as wanted.
            Err(error) if !matches!(error.code(), Der::NO_HDL | Der::NONEXIST) => return Err(error),
            _ => {}
        }
        let system = context.system();
        if let Err(error) = system.agent().notify_disconnect(system.name(), self.uuid, self.handle) {
            tracing::debug!("the agent was not told of a disconnect: {error}");
        }
        Ok(())
    }

    /// The pool's UUID.
    pub fn uuid(&self) -> Uuid {
        self.uuid
    }

    /// `crate::flags::OPEN_*` bits it was connected with.
    pub fn flags(&self) -> u64 {
        self.flags
    }

    /// The properties as they were when it was connected.
    pub fn props(&self) -> &[Prop] {
        &self.props
    }

    /// The newest map known here.
    pub fn map(&self) -> Arc<PoolMap> {
        self.map.read().clone()
    }

    /// Version of the newest map known here.
    pub fn map_version(&self) -> u32 {
        self.map_version.load(Ordering::Acquire)
    }

    /// Ranks of the pool's service, the leader first.
    pub fn service_ranks(&self) -> Vec<Rank> {
        self.service_ranks.read().clone()
    }

    /// Fetches the map, unless a newer one than `than` is known already.
    pub(crate) async fn refresh_map(&self, context: &Rc<Context>, than: u32) -> Result<()> {
        if self.map().version > than {
            return Ok(());
        }
        let body = PoolHandleRequest { pool: self.uuid, handle: self.handle };
        // To the operation that needs the map, `NONEXIST` would mean that its key is missing.
        let gone = |error: Error| if error.code() == Der::NONEXIST { GONE.err(error.message()) } else { error };
        let reply: PoolMapReply = self.call(context, Opcode::PoolMapFetch, &body).await.map_err(gone)?;
        self.learn_map(reply.map);
        Ok(())
    }

    /// Looks whether there is a newer map: not often, and not for long.
    pub(crate) async fn look_for_map(&self, context: &Rc<Context>) {
        if self.is_look_due(context) {
            self.look_for_map_now(context).await;
        }
    }

    pub(crate) fn is_look_due(&self, context: &Context) -> bool {
        self.looked_until.read().is_none_or(|until| context.runtime().now() >= until)
    }

    /// As [`Pool::look_for_map`], however recent the last look was.
    pub(crate) async fn look_for_map_now(&self, context: &Rc<Context>) {
        let began = context.runtime().now();
        *self.looked_until.write() = Some(began + LOOK_TIMEOUT);
        let fetching = self.refresh_map(context, self.map_version());
        // With several silent ranks of the service, no look would last until it has asked where that is now.
        let relocate = async {
            context.runtime().sleep(TIMEOUT).await;
            if let Some(ranks) = Box::pin(lookup::service_ranks(context, self.uuid, Some(&self.map()))).await {
                self.learn_service_ranks(ranks);
            }
            std::future::pending::<()>().await;
        };
        let late = async {
            select(pin!(relocate), pin!(context.runtime().sleep(LOOK_TIMEOUT))).await;
        };
        if let Either::Left((Err(error), _)) = select(pin!(fetching), pin!(late)).await {
            tracing::debug!("pool {}: looking for a newer map: {error}", self.uuid);
        }
        // A service that is silent itself is asked less often: the operation has better uses for its time.
        let now = context.runtime().now();
        *self.looked_until.write() = Some(now + LOOK_EVERY.max(2 * now.duration_since(began)));
    }

    /// Has those that are new asked first.
    fn learn_service_ranks(&self, mut ranks: Vec<Rank>) {
        let mut known = self.service_ranks.write();
        ranks.sort_by_key(|rank| known.iter().position(|it| it == rank));
        *known = ranks;
    }

    fn learn_map(&self, map: PoolMap) {
        let mut current = self.map.write();
        if map.version > current.version {
            self.map_version.store(map.version, Ordering::Release);
            *current = Arc::new(map);
        }
    }

    /// Asks for the pool's state: with space if wanted, with the properties of `props` (`[u32::MAX]`: all).
    ///
    /// # Errors
    /// `NO_HDL`: evicted; `UNREACH`; `TIMEDOUT`.
    pub async fn query(&self, context: &Rc<Context>, space: bool, props: Vec<u32>) -> Result<PoolQueryReply> {
        self.ask(context, PoolQueryRequest { pool: self.uuid, handle: self.handle, space, props, rebuild: false }).await
    }

    /// Whether it is on more than one engine.
    pub(crate) fn has_several_ranks(&self) -> bool {
        let map = self.map();
        map.targets.first().map(|target| target.rank) != map.targets.last().map(|target| target.rank)
    }

    /// As [`Pool::query`], with how far the targets are with a rebuild.
    ///
    /// # Errors
    /// As [`Pool::query`].
    pub async fn query_rebuild(&self, context: &Rc<Context>, space: bool, props: Vec<u32>) -> Result<PoolQueryReply> {
        self.ask(context, PoolQueryRequest { pool: self.uuid, handle: self.handle, space, props, rebuild: true }).await
    }

    async fn ask(&self, context: &Rc<Context>, body: PoolQueryRequest) -> Result<PoolQueryReply> {
        let reply: PoolQueryReply = self.call(context, Opcode::PoolQuery, &body).await?;
        self.learn_map(reply.map.clone());
        *self.service_ranks.write() = reply.service_ranks.clone();
        self.note_leader(reply.leader);
        Ok(reply)
    }

    /// Space of each target of a rank, by tier.
    ///
    /// # Errors
    /// `NONEXIST`: the rank has no share of the pool; `UNREACH`; `TIMEDOUT`.
    pub async fn target_space(&self, context: &Rc<Context>, rank: Rank) -> Result<Vec<[TierSpace; 2]>> {
        let body = TargetSpaceRequest { pool: self.uuid, handle: Some(self.handle) };
        let (reply, _): (TargetSpaceReply, _) = context.call_service(&[rank], Opcode::PoolTargetQuery, &body).await?;
        Ok(reply.targets)
    }

    /// The pool's containers.
    ///
    /// # Errors
    /// As [`Pool::query`].
    pub async fn list_containers(&self, context: &Rc<Context>) -> Result<Vec<ContEntry>> {
        let body = PoolHandleRequest { pool: self.uuid, handle: self.handle };
        let reply: PoolListContReply = self.call(context, Opcode::PoolListCont, &body).await?;
        Ok(reply.containers)
    }

    /// The pool's containers that meet conditions (all of `parts`, or `any` of them), with their state.
    ///
    /// # Errors
    /// As [`Pool::query`]; `INVAL`: too many conditions.
    pub async fn filter_containers(
        &self,
        context: &Rc<Context>,
        parts: Vec<FilterPart>,
        any: bool,
    ) -> Result<Vec<ContInfo>> {
        let body = PoolFilterContRequest { pool: self.uuid, handle: self.handle, parts, any };
        let reply: PoolFilterContReply = self.call(context, Opcode::PoolFilterCont, &body).await?;
        Ok(reply.containers)
    }

    /// Makes the pool's service step down; it is taken over at once.
    ///
    /// # Errors
    /// As [`Pool::query`].
    pub async fn stop_service(&self, context: &Rc<Context>) -> Result<()> {
        let body = PoolHandleRequest { pool: self.uuid, handle: self.handle };
        self.call(context, Opcode::PoolStopService, &body).await
    }

    /// Reads or changes the pool's user attributes.
    ///
    /// # Errors
    /// `NONEXIST`: an attribute asked for is missing; `NO_PERM`: the handle is read-only; as [`Pool::query`].
    pub async fn attributes(&self, context: &Rc<Context>, action: AttrAction) -> Result<AttrReply> {
        let body = AttrRequest { pool: self.uuid, handle: self.handle, action };
        self.call(context, Opcode::PoolAttr, &body).await
    }

    /// Sends a request that names the pool handle to the pool's service.
    pub(crate) async fn call<Q: Serialize, R: DeserializeOwned>(
        &self,
        context: &Rc<Context>,
        opcode: Opcode,
        body: &Q,
    ) -> Result<R> {
        let call = async || self.call_once(context, opcode, body).await;
        call_recovering(context, call, async |error| self.recover(context, error).await).await
    }

    /// As [`Eviction::recover`]. Other errors stay as they are.
    async fn recover(&self, context: &Rc<Context>, error: Error) -> Error {
        if !(Eviction::is_recoverable(&error, self.flags) && self.is_owned()) {
            return error;
        }
        self.eviction.recover(context, &format!("pool {}", self.uuid), Box::pin(self.reconnect(context))).await
    }

    /// Connects its handle again, unless that is open.
    pub(crate) async fn reconnect(&self, context: &Rc<Context>) -> Result<()> {
        let agent = context.system().agent();
        let credential = agent.credential()?;
        // First, so that it is closed whenever this process dies.
        agent.notify_connect(context.system().name(), self.uuid, self.handle)?;
        let body = PoolConnectRequest { pool: self.uuid, handle: self.handle, flags: self.flags, credential };
        let reply: PoolConnectReply = self.call_once(context, Opcode::PoolConnect, &body).await?;
        self.learn_map(reply.map);
        self.eviction.note_open(context.runtime().now());
        Ok(())
    }

    /// Sends a request to the pool's service. An evicted handle stays so.
    pub(crate) async fn call_once<Q: Serialize, R: DeserializeOwned>(
        &self,
        context: &Rc<Context>,
        opcode: Opcode,
        body: &Q,
    ) -> Result<R> {
        let known = self.service_ranks();
        let mut ranks = known.clone();
        let reply = ask_service(context, self.uuid, Some(&self.map()), &mut ranks, opcode, body).await;
        if ranks != known {
            *self.service_ranks.write() = ranks;
        }
        let (reply, leader) = reply.map_err(|error| {
            if is_refusal(error.code()) { error } else { error.at(format_args!("pool {}", self.uuid)) }
        })?;
        self.note_leader(leader);
        Ok(reply)
    }

    /// Has the rank that answered for the service asked first from now on.
    fn note_leader(&self, leader: Rank) {
        if self.service_ranks.read().first() != Some(&leader) {
            self.service_ranks.write().sort_by_key(|rank| *rank != leader);
        }
    }

    pub(crate) fn container_opened(&self) {
        self.containers.fetch_add(1, Ordering::AcqRel);
    }

    pub(crate) fn container_closed(&self) {
        self.containers.fetch_sub(1, Ordering::AcqRel);
    }

    /// Whether closing must tell the service.
    pub(crate) fn is_owned(&self) -> bool {
        self.owned_at == Some(fork::depth()) && process::system().is_ok()
    }
}

/// What of a pool handle never changes.
pub(crate) struct PoolParts {
    pub(crate) uuid: Uuid,
    pub(crate) handle: Uuid,
    pub(crate) flags: u64,
    pub(crate) props: Vec<Prop>,
}
