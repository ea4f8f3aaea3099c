//! The pool service: a pool's map, properties, ACL, handles and containers, on the ranks that have its replicas.
//!
//! One replica leads. Every operation checks against its state in memory, proposes its [`Change`]s as one entry of the
//! [`replica`]'s log, and applies them at once; between check and proposal nothing else runs on the thread. It is
//! answered when the log has them for good ([`PoolService::settled`]). So is anything that other ranks are told and
//! could not take back (drop containers, merge versions), which is repeated by the next leader where it matters.
//!
//! Operations carry UUIDs chosen by the client, so that a resend finds its own result.

mod attr;
mod check;
mod cont;
mod cont_handle;
mod filter;
mod handle;
mod health;
mod props;
mod publish;
mod query;
mod rebuild;
pub mod replica;
mod rollback;
mod scrub;
pub mod security;
mod snapshot;
mod state;
mod status;
mod store;
mod successors;
mod targets;

pub use props::Creation;
pub use query::TargetSpaces;
pub use successors::{replicas_wanted, spread};

use crate::service::{Service, encode};
use daos_common::acl::{Acl, Ownership, User};
use daos_common::checksum::Scheme;
use daos_common::pool_map::PoolMap;
use daos_common::props::Prop;
use daos_common::props::{co, po};
use daos_common::{Der, Rank, Result, flags};
use daos_datapath::clock;
use daos_datapath::telemetry::ServiceOps;
use daos_failpoints::planted;
use daos_failpoints::planted::Bug;
use daos_vos::Durability;
use daos_wire as wire;
use daos_wire::Opcode;
use daos_wire::pool::{HandleCheckReply, HandleCheckRequest, HandleRevokeRequest, PoolMapReply};
use futures_channel::oneshot;
use replica::Replica;
use serde::de::DeserializeOwned;
use state::{Change, ContHandle, FORMAT_WITHOUT_LOSSES, Meta, PoolHandle, State};
use std::cell::RefCell;
use std::collections::{BTreeMap, BTreeSet};
use std::future::Future;
use std::path::Path;
use std::rc::Rc;
use std::time::Duration;
use store::Store;
use uuid::Uuid;

/// Between looks whether a replica leads.
const LOOK: Duration = Duration::from_millis(1);

/// One pool's service, as far as it is on this rank.
pub struct PoolService {
    pool: Uuid,
    replica: Rc<Replica>,
    /// What the leader works on; else out of date.
    state: RefCell<State>,
    /// Snapshots being made, by container.
    holds: RefCell<BTreeMap<Uuid, u32>>,
    /// Containers whose way back to a snapshot is being worked on.
    returning: RefCell<BTreeSet<Uuid>>,
    /// What targets have reported of the rebuild.
    fills: RefCell<BTreeMap<u32, rebuild::Report>>,
    /// What the leader has seen of the ranks that are away.
    absent: RefCell<health::Absent>,
    /// Dropped when the map changes: who looks after it waits for that.
    map_waits: RefCell<Option<oneshot::Sender<()>>>,
    /// Its metrics.
    operations: ServiceOps,
}

/// Carries out a pool or container operation of context 0.
///
/// # Errors
/// `BAD_TARGET`: the operation belongs to another context; what the operation says.
pub async fn execute(service: &Rc<Service>, opcode: Opcode, body: &[u8]) -> Result<Vec<u8>> {
    match opcode {
        Opcode::PoolReplicate => {
            let request: wire::pool::ReplicateRequest = decode(body)?;
            return encode(service.replica(request.pool)?.replica.receive(&request.message).await);
        }
        // It ends the turn that the others wait for.
        Opcode::PoolStopService => {
            let request: wire::pool::PoolHandleRequest = decode(body)?;
            return encode(service.stop_pool_service(request.pool, request.handle).await);
        }
        _ => {}
    }
    let pool = wire::pool_of(body).ok_or_else(|| Der::PROTO.err("a request that names no pool"))?;
    let pool = service.pool(pool)?;
    let answer = pool.answer(async { execute_here(service, opcode, body).await }).await?;
    pool.operations.add(opcode);
    Ok(answer)
}

async fn execute_here(service: &Rc<Service>, opcode: Opcode, body: &[u8]) -> Result<Vec<u8>> {
    match opcode {
        Opcode::PoolConnect => {
            let request: wire::pool::PoolConnectRequest = decode(body)?;
            encode(service.pool(request.pool)?.connect(service, request).await)
        }
        Opcode::PoolDisconnect => {
            let request: wire::pool::PoolHandleRequest = decode(body)?;
            encode(service.pool(request.pool)?.disconnect(service, request.handle).await)
        }
        Opcode::PoolQuery => {
            let request: wire::pool::PoolQueryRequest = decode(body)?;
            encode(service.pool(request.pool)?.query(service, request).await)
        }
        Opcode::PoolAttr => {
            let request: wire::pool::AttrRequest = decode(body)?;
            encode(service.pool(request.pool)?.pool_attr(request))
        }
        Opcode::PoolListCont => {
            let request: wire::pool::PoolHandleRequest = decode(body)?;
            encode(service.pool(request.pool)?.list_containers(request.handle))
        }
        Opcode::PoolEvict => {
            let request: wire::pool::PoolEvictRequest = decode(body)?;
            encode(service.pool(request.pool)?.evict(service, &request.handles, &request.machine).await)
        }
        Opcode::PoolHandleCheck => {
            let request: HandleCheckRequest = decode(body)?;
            encode(service.pool(request.pool)?.check_handle(service, request.cont_handle))
        }
        Opcode::PoolMapFetch => {
            let request: wire::pool::PoolHandleRequest = decode(body)?;
            let pool = service.pool(request.pool)?;
            let reply = PoolMapReply { pool: request.pool, map: pool.map(), health: Default::default() };
            encode(pool.handle(request.handle).map(|_| reply))
        }
        Opcode::PoolTargetMap => {
            let request: wire::pool::TargetMapRequest = decode(body)?;
            encode(service.pool(request.pool)?.map_for(service, request.rank))
        }
        Opcode::PoolFillPlan => {
            let request: wire::rebuild::FillPlanRequest = decode(body)?;
            encode(service.pool(request.pool)?.fill_plan(request.fill))
        }
        Opcode::PoolTargetFilled => {
            let request: wire::rebuild::TargetFilledRequest = decode(body)?;
            encode(service.pool(request.pool)?.target_filled(service, request).await)
        }
        Opcode::PoolScrub => {
            let request: wire::pool::ScrubRequest = decode(body)?;
            encode(service.pool(request.pool).map(|pool| pool.scrub_settings()))
        }
        Opcode::PoolTargetDamaged => {
            let request: wire::pool::TargetDamagedRequest = decode(body)?;
            encode(service.pool(request.pool)?.target_damaged(service, request).await)
        }
        _ => execute_container(service, opcode, body).await,
    }
}

async fn execute_container(service: &Rc<Service>, opcode: Opcode, body: &[u8]) -> Result<Vec<u8>> {
    match opcode {
        Opcode::ContCreate => {
            let request: wire::pool::ContCreateRequest = decode(body)?;
            encode(service.pool(request.pool)?.cont_create(service, request))
        }
        Opcode::ContDestroy => {
            let request: wire::pool::ContDestroyRequest = decode(body)?;
            encode(service.pool(request.pool)?.cont_destroy(service, request).await)
        }
        Opcode::ContOpen => {
            let request: wire::pool::ContOpenRequest = decode(body)?;
            encode(service.pool(request.pool)?.cont_open(service, request).await)
        }
        Opcode::ContClose => {
            let request: wire::pool::ContHandleRequest = decode(body)?;
            encode(service.pool(request.pool)?.cont_close(service, request.cont_handle).await)
        }
        Opcode::ContQuery => {
            let request: wire::pool::ContQueryRequest = decode(body)?;
            encode(service.pool(request.pool)?.cont_query(request.cont_handle))
        }
        Opcode::ContSetProp => {
            let request: wire::pool::ContSetPropRequest = decode(body)?;
            encode(service.pool(request.pool)?.cont_set_prop(service, request).await)
        }
        Opcode::ContChangeAcl => {
            let request: wire::pool::ContChangeAclRequest = decode(body)?;
            encode(service.pool(request.pool)?.cont_change_acl(service, request).await)
        }
        Opcode::ContAttr => {
            let request: wire::pool::AttrRequest = decode(body)?;
            encode(service.pool(request.pool)?.cont_attr(service, request))
        }
        Opcode::ContAllocOids => {
            let request: wire::pool::ContAllocOidsRequest = decode(body)?;
            encode(service.pool(request.pool)?.alloc_oids(request))
        }
        Opcode::ContSnapCreate => {
            let request: wire::pool::ContSnapCreateRequest = decode(body)?;
            encode(service.pool(request.pool)?.snap_create(service, request).await)
        }
        Opcode::ContSnapDestroy => {
            let request: wire::pool::ContSnapDestroyRequest = decode(body)?;
            encode(service.pool(request.pool)?.snap_destroy(service, request).await)
        }
        Opcode::ContSnapList => {
            let request: wire::pool::ContHandleRequest = decode(body)?;
            encode(service.pool(request.pool)?.snap_list(request.cont_handle))
        }
        _ => execute_history(service, opcode, body).await,
    }
}

async fn execute_history(service: &Rc<Service>, opcode: Opcode, body: &[u8]) -> Result<Vec<u8>> {
    match opcode {
        Opcode::ContSnapOit => {
            let request: wire::history::ContSnapOitRequest = decode(body)?;
            encode(service.pool(request.pool)?.snap_oit(service, request))
        }
        Opcode::ContSnapWait => {
            let request: wire::history::ContSnapWaitRequest = decode(body)?;
            encode(service.pool(request.pool)?.snap_wait(service, request).await)
        }
        Opcode::ContHistoryFetch => {
            let request: wire::history::ContHistoryRequest = decode(body)?;
            encode(service.pool(request.pool)?.history(service, request.cont))
        }
        Opcode::ContAggregate => {
            let request: wire::history::ContAggregateRequest = decode(body)?;
            encode(service.pool(request.pool)?.aggregate(service, request).await)
        }
        Opcode::ContRollback => {
            let request: wire::history::ContRollbackRequest = decode(body)?;
            encode(service.pool(request.pool)?.rollback(service, request).await)
        }
        Opcode::PoolFilterCont => {
            let request: wire::pool::PoolFilterContRequest = decode(body)?;
            encode(service.pool(request.pool)?.filter_containers(request))
        }
        other => Err(Der::BAD_TARGET.err(format!("{other:?} is served by targets, not by context 0"))),
    }
}

fn decode<T: DeserializeOwned>(body: &[u8]) -> Result<T> {
    wire::decode(body)
}

impl PoolService {
    /// Makes a replica of a new pool's service at `path`.
    ///
    /// # Errors
    /// `EXIST`; `NOSPACE`; `IO`.
    pub fn create(path: &Path, pool: Uuid, rank: Rank, durability: Durability) -> Result<()> {
        Store::create(path, pool, durability, &Replica::first_records(rank)?).map(drop)
    }

    /// Takes up the replica at `path`. One that is alone leads when this returns.
    ///
    /// # Errors
    /// As [`Store::open`]; `DF_INVAL`, `DF_INCOMPT`: its records.
    pub async fn open(service: &Rc<Service>, path: &Path, pool: Uuid) -> Result<Rc<PoolService>> {
        let store = Store::open(path, pool, service.durability)?;
        let replica = Replica::open(service, pool, store).await.map_err(|error| error.at(path.display()))?;
        let own = Rc::new(PoolService {
            pool,
            replica,
            state: RefCell::default(),
            holds: RefCell::default(),
            returning: RefCell::default(),
            fills: RefCell::default(),
            absent: RefCell::default(),
            map_waits: RefCell::default(),
            operations: ServiceOps::new(&service.pool_metrics, pool),
        });
        if own.replica.is_alone() {
            own.take_over(service).await.map_err(|error| error.at(path.display()))?;
        }
        service.runtime.spawn(own.clone().lead(service.clone())).detach();
        Ok(own)
    }

    /// Founds the service of a new pool; what is there already stays.
    ///
    /// # Errors
    /// `INVAL`: a property; `TIMEDOUT`: too few of the other replicas answer; `CANCELED`: the pool is destroyed meanwhile; `NOSPACE`,
    /// `IO`.
    pub async fn found(self: &Rc<Self>, service: &Rc<Service>, creation: Creation) -> Result<()> {
        self.try_to_found(service, creation).await.map_err(|error| match self.replica.failure() {
            Some(failure) => Der::IO.err(failure),
            None if self.replica.is_stopped() => Der::CANCELED.err("another request destroys it"),
            None => error,
        })
    }

    async fn try_to_found(self: &Rc<Self>, service: &Rc<Service>, creation: Creation) -> Result<()> {
        let Creation { pool, mut map, props, service_ranks, created } = creation;
        map.make_at(created);
        self.replica.found(&service_ranks).await?;
        let began = service.runtime.now();
        while !self.replica.leads() && !self.replica.has_ended() {
            if service.runtime.now().duration_since(began) > service.timeout {
                return Err(Der::TIMEDOUT.err(format!("ranks {service_ranks:?} don't agree on a leader")));
            }
            service.runtime.sleep(LOOK).await;
        }
        let create = async {
            match self.is_founded() {
                true => Ok(()),
                false => {
                    self.change(vec![
                        Change::Meta(Meta { format: FORMAT_WITHOUT_LOSSES, pool, service_ranks, created }),
                        Change::Map(map),
                        Change::Props(props),
                    ])?;
                    service.runtime.spawn(self.clone().watch_ranks(service.clone())).detach();
                    Ok(())
                }
            }
        };
        self.answer(create).await
    }

    /// Leads whenever this replica is elected.
    async fn lead(self: Rc<Self>, service: Rc<Service>) {
        while self.replica.elected().await {
            if let Err(error) = self.take_over(&service).await
                && !self.replica.has_ended()
            {
                tracing::warn!("pool {}: this replica cannot lead yet: {error}", self.pool);
                service.runtime.sleep(Duration::from_millis(100)).await;
            }
        }
        if let Some(failure) = self.replica.failure() {
            service.report_pool_failure(self.pool, format!("this rank's replica of the service has ended: {failure}"));
            tracing::error!("pool {}: this rank's replica of the service has ended: {failure}", self.pool);
        }
    }

    async fn take_over(self: &Rc<Self>, service: &Rc<Service>) -> Result<()> {
        let (version, records) = self.replica.newest().await?;
        let mut state = if records.is_empty() { State::default() } else { State::from_records(&records)? };
        if planted::is(Bug::HandlesForgotten) {
            state.cont_handles.clear();
        }
        // A snapshot taken before a restart must not be later than what is written after it.
        clock::start_after(&service.clock, state.newest_time(), self.pool)?;
        self.state.replace(state);
        self.replica.begin(version);
        if self.is_founded() {
            tracing::info!("pool {}: this rank leads its service", self.pool);
            self.push_map(service);
            self.resume(service);
            service.runtime.spawn(self.clone().watch_ranks(service.clone())).detach();
        }
        Ok(())
    }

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
        let turn = self.replica.turn();
        let outcome = operation.await;
        if planted::is(Bug::AnsweredBeforeLog) {
            return outcome;
        }
        self.replica.settled(turn).await?;
        outcome
    }

    /// Waits until all changes up to now can't be taken back.
    ///
    /// # Errors
    /// `NOTLEADER`.
    async fn settled(&self) -> Result<()> {
        self.replica.settled(self.replica.turn()).await
    }

    /// Takes up what an earlier run left unfinished.
    fn resume(self: &Rc<Self>, service: &Rc<Service>) {
        let dying: Vec<Uuid> =
            self.state.borrow().conts.iter().filter(|(_, cont)| cont.destroying).map(|(uuid, _)| *uuid).collect();
        for cont in dying {
            let (own, other) = (self.clone(), service.clone());
            service.runtime.spawn(async move { own.finish_destroy(&other, cont).await }).detach();
        }
        self.resume_rollbacks(service);
    }

    /// Ends it, on the word of an open pool handle: it answers no more changes, and its store can be opened anew.
    ///
    /// # Errors
    /// `NO_HDL`.
    pub async fn step_down(&self, handle: Uuid) -> Result<()> {
        self.handle(handle)?;
        self.stop().await;
        Ok(())
    }

    /// Ends it; the replica can be taken up anew.
    pub async fn stop(&self) {
        self.replica.stop().await;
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
    fn change(&self, changes: Vec<Change>) -> Result<()> {
        if changes.is_empty() {
            return Ok(());
        }
        self.replica.propose(changes.iter().map(Change::record).collect::<Result<Vec<_>>>()?)?;
        let mut state = self.state.borrow_mut();
        changes.into_iter().for_each(|change| state.apply(change));
        Ok(())
    }

    /// An open pool handle.
    fn handle(&self, handle: Uuid) -> Result<PoolHandle> {
        let found = self.state.borrow().handles.get(&handle).cloned();
        found.ok_or_else(|| Der::NO_HDL.err(format!("pool handle {handle} is not open")))
    }

    /// An open container handle.
    fn cont_handle(&self, handle: Uuid) -> Result<ContHandle> {
        let found = self.state.borrow().cont_handles.get(&handle).cloned();
        found.ok_or_else(|| Der::NO_HDL.err(format!("container handle {handle} is not open")))
    }

    /// What an open container handle allows on data.
    ///
    /// # Errors
    /// `NO_HDL`; `INPROGRESS`: the container is being rolled back.
    fn check_handle(&self, service: &Service, handle: Uuid) -> Result<HandleCheckReply> {
        use daos_common::acl::perm;
        let found = self.cont_handle(handle)?;
        let history = self.history(service, found.cont)?;
        let may = |permission: u64, flag: u64| if found.permissions & permission != 0 { flag } else { 0 };
        let flags = may(perm::READ, flags::OPEN_RO) | may(perm::WRITE, flags::OPEN_RW);
        let state = self.state.borrow();
        let props = state.conts.get(&found.cont).map_or(&[][..], |cont| &cont.props);
        let verify_updates = daos_common::props::number(props, co::CSUM_SERVER_VERIFY) != 0;
        let (cont, scheme, map_version) = (found.cont, Scheme::of_container(props), self.map_version());
        Ok(HandleCheckReply { cont, flags, map_version, history, scheme, verify_updates })
    }

    /// Who owns the pool, and its ACL.
    fn security(&self) -> Result<(Ownership, Acl)> {
        props::security(&self.state.borrow().props, props::POOL_SECURITY)
    }

    /// Makes every rank forget container handles. A rank that cannot be reached now knows none when it is back.
    async fn revoke(&self, service: &Rc<Service>, cont_handles: Vec<Uuid>) {
        if cont_handles.is_empty() {
            return;
        }
        let request = HandleRevokeRequest { pool: self.pool, cont_handles };
        for (rank, answer) in service.broadcast::<_, ()>(&self.ranks(), Opcode::PoolHandleRevoke, &request).await {
            if let Err(error) = answer {
                tracing::warn!("pool {}: rank {rank} may still know closed handles: {error}", self.pool);
            }
        }
    }
}

/// The user of a handle.
fn user_of(handle: &PoolHandle) -> User {
    User { name: handle.user.clone(), groups: handle.groups.clone() }
}
