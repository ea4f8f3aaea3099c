//! [`Cluster`]: RPCs to the service threads of other ranks. A call ends early when its rank is found dead.

use super::group_map::Group;
use super::liveness::Membership;
use super::tree_broadcast;
use crate::node::state::Node;
use daos_common::{Der, Rank, Result};
use daos_datapath::telemetry::Deaths;
use daos_fabric::Request;
use daos_wire as wire;
use daos_wire::Opcode;
use daos_wire::mgmt::{RankInfoReply, RankInfoRequest};
use futures_util::TryFutureExt;
use futures_util::future::{Either, LocalBoxFuture, select};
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
    pub(crate) membership: Membership,
    pub(crate) deaths: Deaths,
    pub(crate) loopback: Loopback,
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
        self.call_rank_within(rank, opcode, request, self.node.timeout).await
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

    pub(super) async fn call_raw(
        self: &Rc<Self>,
        rank: Rank,
        opcode: Opcode,
        body: Vec<u8>,
        timeout: Duration,
    ) -> Result<Vec<u8>> {
        if rank == self.node.rank() {
            return (self.loopback)(opcode, body).await;
        }
        let uri = self.group.borrow().members.get(&rank).map(|member| member.uri.clone());
        let uri = uri.ok_or_else(|| Der::OOG.err(format!("rank {rank} is not in the group map")))?;
        let endpoint = self.node.runtime.endpoint();
        let peer = endpoint.peer(&uri)?;
        let request = Request { opcode: opcode as u16, body, payload: &[], timeout };
        let answer = endpoint.call_authenticated(&peer, request).map_err(|error| error.at(format!("rank {rank}")));
        match select(pin!(answer), pin!(self.death_of(rank))).await {
            Either::Left((reply, _)) => Ok(reply?.message.body().to_vec()),
            Either::Right(_) => Err(Der::UNREACH.err(format!("rank {rank} is dead"))),
        }
    }

    /// Waits until a rank is found dead: what it still owes will not come.
    async fn death_of(&self, rank: Rank) {
        while !self.is_dead(rank) {
            self.node.runtime.sleep(LOOK).await;
        }
    }
}
