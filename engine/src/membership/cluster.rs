//! [`Cluster`]: RPCs to the service threads of other ranks. A call ends early when its rank is found dead, and takes a detour around
//! a broken link.

use super::group_map::Group;
use super::liveness::Membership;
use super::routes::Routes;
use super::tree_broadcast;
use crate::node::state::Node;
use daos_common::{Der, Rank, Result};
use daos_datapath::telemetry::Deaths;
use daos_fabric::Request;
use daos_wire as wire;
use daos_wire::Opcode;
use daos_wire::mgmt::{RankInfoReply, RankInfoRequest};
use daos_wire::peers::DetourRequest;
use futures_util::TryFutureExt;
use futures_util::future::{LocalBoxFuture, select};
use serde::Serialize;
use serde::de::DeserializeOwned;
use std::cell::RefCell;
use std::pin::pin;
use std::rc::Rc;
use std::time::Duration;

/// Between looks whether a rank that owes an answer is dead.
const LOOK: Duration = Duration::from_millis(500);

/// The system's engines, as this one sees them.
pub struct Cluster {
    /// This engine.
    pub node: Rc<Node>,
    pub(crate) group: RefCell<Group>,
    pub(crate) tree: tree_broadcast::TreeBroadcast,
    pub(crate) routes: Routes,
    pub(crate) membership: Membership,
    pub(crate) deaths: Deaths,
    pub(crate) loopback: Loopback,
}

/// The way around a broken link.
#[derive(Clone, Copy)]
pub(super) struct Detour {
    through: Rank,
    to: Rank,
    /// How many more engines a request may pass, which ends routing loops.
    hops: u8,
}

impl Detour {
    const HOPS: u8 = 2;

    pub(super) fn new(through: Rank, to: Rank) -> Detour {
        Detour { through, to, hops: Detour::HOPS }
    }
}

/// Carries out an operation of context 0 on this rank.
pub(crate) type Loopback = Box<dyn Fn(Opcode, Vec<u8>) -> LocalBoxFuture<'static, Result<Vec<u8>>>>;

impl Cluster {
    /// Version of the group map known here.
    pub fn group_version(&self) -> u32 {
        self.group.borrow().version()
    }

    /// Whether a rank is in the group map.
    pub fn is_member(&self, rank: Rank) -> bool {
        self.group.borrow().members.contains_key(&rank)
    }

    /// Differs for each start of a rank's engine.
    pub(crate) fn incarnation_of(&self, rank: Rank) -> Option<u64> {
        self.group.borrow().members.get(&rank).map(|it| it.incarnation)
    }

    /// That a rank is in the group map, and not taken for dead.
    ///
    /// # Errors
    /// `UNREACH`.
    pub fn check_up(&self, rank: Rank) -> Result<()> {
        if !self.is_member(rank) || self.is_dead(rank) {
            return Err(Der::UNREACH.err(format!("rank {rank} is not up; start it first (dmg system start)")));
        }
        Ok(())
    }

    /// Ranks of the group map.
    pub fn group_ranks(&self) -> Vec<Rank> {
        self.group.borrow().members.keys().copied().collect()
    }

    /// Calls context 0 of a rank; on this rank directly.
    ///
    /// # Errors
    /// What the rank answers; `OOG`: not in the group map; `TIMEDOUT`, `UNREACH`.
    pub async fn call_rank<Q: Serialize, R: DeserializeOwned>(
        self: &Rc<Self>,
        rank: Rank,
        opcode: Opcode,
        request: &Q,
    ) -> Result<R> {
        self.call_rank_within(rank, opcode, request, self.timeout_of(opcode)).await
    }

    /// How long a rank that lives may take for an operation.
    pub(super) fn timeout_of(&self, opcode: Opcode) -> Duration {
        /// New stores get all their memory at once, which takes minutes for a large pool on a busy host.
        const CREATION_FACTOR: u32 = 4;
        match opcode {
            Opcode::TargetCreate
            | Opcode::TargetCreateUpgraded
            | Opcode::TargetCreateBalanced
            | Opcode::TargetRenew => CREATION_FACTOR * self.node.timeout,
            _ => self.node.timeout,
        }
    }

    /// As [`Cluster::call_rank`], with a limit of its own.
    ///
    /// # Errors
    /// As [`Cluster::call_rank`].
    pub async fn call_rank_within<Q: Serialize, R: DeserializeOwned>(
        self: &Rc<Self>,
        rank: Rank,
        opcode: Opcode,
        request: &Q,
        limit: Duration,
    ) -> Result<R> {
        let answer = self.call_raw(rank, opcode, wire::encode(request)?, limit).await?;
        wire::decode(&answer)
    }

    /// URIs of a rank's contexts.
    ///
    /// # Errors
    /// As [`Cluster::call_rank`]; `STALE`: another rank answers at its address.
    pub async fn context_uris(self: &Rc<Self>, rank: Rank) -> Result<Vec<String>> {
        let request = RankInfoRequest { system: self.node.system.clone() };
        let info: RankInfoReply = self.call_rank(rank, Opcode::RankInfo, &request).await?;
        if info.rank != rank {
            return Err(Der::STALE.err(format!("rank {} answers at the address of rank {rank}", info.rank)));
        }
        Ok(info.context_uris)
    }

    pub(crate) async fn call_raw(
        self: &Rc<Self>,
        rank: Rank,
        opcode: Opcode,
        body: Vec<u8>,
        timeout: Duration,
    ) -> Result<Vec<u8>> {
        if rank == self.node.rank() {
            return (self.loopback)(opcode, body).await;
        }
        let route = self.routes.detour(rank);
        let call = async {
            match route {
                Some(through) => self.call_by_detour(Detour::new(through, rank), opcode, body, timeout).await,
                None => self.call_directly(rank, opcode, body, timeout).await,
            }
        };
        let answer = select(pin!(call), pin!(self.loss_of(rank, route))).await.factor_first().0;
        if answer.as_ref().is_err_and(|error| matches!(error.code(), Der::UNREACH | Der::TIMEDOUT)) {
            self.routes.doubt(rank);
        }
        answer
    }

    /// Passes a request on for an engine that can't reach its receiver.
    ///
    /// # Errors
    /// `INVAL`: no such operation; as [`Cluster::call_rank`].
    pub(crate) async fn pass_on(&self, request: DetourRequest) -> Result<Vec<u8>> {
        let DetourRequest { to, opcode: number, body, timeout_ms, hops } = request;
        let opcode = Opcode::from_number(number).filter(|opcode| *opcode != Opcode::Detour);
        let opcode = opcode.ok_or_else(|| Der::INVAL.err(format!("operation {number} takes no detour")))?;
        let timeout = Duration::from_millis(timeout_ms.into());
        match self.routes.detour(to).zip(hops.min(Detour::HOPS).checked_sub(1)) {
            Some((through, hops)) => self.call_by_detour(Detour { through, to, hops }, opcode, body, timeout).await,
            None => self.call_directly(to, opcode, body, timeout).await,
        }
    }

    pub(super) async fn call_by_detour(
        &self,
        detour: Detour,
        opcode: Opcode,
        body: Vec<u8>,
        timeout: Duration,
    ) -> Result<Vec<u8>> {
        let timeout_ms = u32::try_from(timeout.as_millis()).unwrap_or(u32::MAX);
        let request = DetourRequest { to: detour.to, opcode: opcode as u16, body, timeout_ms, hops: detour.hops };
        self.call_directly(detour.through, Opcode::Detour, wire::encode(&request)?, timeout).await
    }

    pub(super) async fn call_directly(
        &self,
        rank: Rank,
        opcode: Opcode,
        body: Vec<u8>,
        timeout: Duration,
    ) -> Result<Vec<u8>> {
        let uri = self.group.borrow().members.get(&rank).map(|member| member.uri.clone());
        let uri = uri.ok_or_else(|| Der::OOG.err(format!("rank {rank} is not in the group map")))?;
        let endpoint = self.node.runtime.endpoint();
        let peer = endpoint.peer(&uri)?;
        let request = Request { opcode: opcode as u16, body, payload: &[], timeout };
        let answer = endpoint.call_authenticated(&peer, request).map_err(|error| error.at(format!("rank {rank}")));
        Ok(answer.await?.message.body().to_vec())
    }

    /// Fails when a rank is found dead, or the route to it broken: what it still owes will not come.
    async fn loss_of(&self, rank: Rank, route: Option<Rank>) -> Result<Vec<u8>> {
        while !self.is_dead(rank) {
            if self.routes.detour(rank).is_some_and(|through| Some(through) != route) {
                return Err(Der::UNREACH.err(format!("the link to rank {rank} has broken")));
            }
            self.node.runtime.sleep(LOOK).await;
        }
        Err(Der::UNREACH.err(format!("rank {rank} is dead")))
    }
}
