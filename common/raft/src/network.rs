//! The messages between replicas, and the [`Transport`] that carries them.
//!
//! openraft has one request in flight to each follower, and sends it no heartbeats meanwhile. So they are sent here while entries or a
//! snapshot wait for a disk or the network. Unanswered entries are sent again at doubling intervals, and the first answer counts.

use crate::flushes::Flushes;
use crate::log::MESSAGE_BYTES;
use crate::runtime::{Executor, within};
use crate::types::{Types, entry_bytes};
use daos_common::{Der, Error, Result};
use futures_util::future::{Either, join, select, select_all};
use openraft::error::{
    Fatal, NetworkError, PayloadTooLarge, RPCError, RaftError, ReplicationClosed, StreamingError, Unreachable,
};
use openraft::network::RPCOption;
use openraft::raft::{AppendEntriesRequest, AppendEntriesResponse, SnapshotResponse, VoteRequest, VoteResponse};
use openraft::{Node, NodeId, RaftNetwork, RaftNetworkFactory, Snapshot, SnapshotMeta, Vote};
use serde::de::DeserializeOwned;
use serde::{Deserialize, Serialize};
use std::pin::pin;
use std::rc::Rc;
use std::time::Duration;

/// When an append of up to [`MESSAGE_BYTES`] is sent, in heartbeat intervals. Larger ones get proportionally more time.
const SEND_AT: [u32; 5] = [0, 1, 2, 4, 8];
/// When it is given up, likewise.
const APPEND_TIMEOUT: u32 = 16;
/// Timeout of a vote request, in election timeouts: the voter has to flush.
const VOTE_TIMEOUT: u32 = 8;

/// A request of one replica to another. Names and order are part of both wire formats.
#[derive(Serialize, Deserialize)]
#[serde(bound = "C::SnapshotData: Serialize + DeserializeOwned")]
pub enum Message<C: Types> {
    /// Entries, or a heartbeat.
    Append(AppendEntriesRequest<C>),
    /// A candidate asks for a vote.
    Vote(VoteRequest<C::NodeId>),
    /// The whole state, for a replica that is behind the compacted log.
    Snapshot {
        /// The leader's.
        vote: Vote<C::NodeId>,
        /// What it holds.
        meta: SnapshotMeta<C::NodeId, C::Node>,
        /// The content.
        state: Box<C::SnapshotData>,
    },
    /// Pre-vote: does the receiver miss its leader too?
    Hello,
}

/// The answer to a [`Message`]. It is encoded without a tag: the sender knows what it asked.
#[derive(Serialize)]
#[serde(untagged, bound = "")]
#[allow(missing_docs)]
pub enum Reply<I: NodeId> {
    Append(AppendEntriesResponse<I>),
    Vote(VoteResponse<I>),
    Snapshot(SnapshotResponse<I>),
    MissesLeader(bool),
}

/// The way to the other replicas of a service.
pub trait Transport<C: Types>: Clone + 'static {
    /// Sends a message to a replica, and decodes its [`Reply`]. If it sends a snapshot in chunks, `timeout` is that of each.
    ///
    /// # Errors
    /// `UNREACH`, `OOG`: it is tried again after a pause; `OVERFLOW`: at once, with half the entries.
    fn call<R: DeserializeOwned>(
        &self,
        to: (&C::NodeId, &C::Node),
        message: Message<C>,
        timeout: Duration,
    ) -> impl Future<Output = Result<R>>;

    /// Sends [`Message::Hello`]; `false` also if there is no answer.
    fn misses_leader(&self, to: (&C::NodeId, &C::Node), timeout: Duration) -> impl Future<Output = bool>;
}

/// A transport as openraft uses it.
#[derive(Clone)]
pub(crate) struct Network<T> {
    pub(crate) transport: T,
    pub(crate) executor: Rc<dyn Executor>,
    pub(crate) flushes: Rc<Flushes>,
    pub(crate) heartbeat: Duration,
}

/// The way to one replica.
pub(crate) struct Peer<C: Types, T> {
    network: Network<T>,
    id: C::NodeId,
    node: C::Node,
}

impl<C: Types, T: Transport<C>> RaftNetworkFactory<C> for Network<T> {
    type Network = Peer<C, T>;

    async fn new_client(&mut self, id: C::NodeId, node: &C::Node) -> Peer<C, T> {
        Peer { network: self.clone(), id, node: node.clone() }
    }
}

impl<C: Types, T: Transport<C>> Peer<C, T> {
    async fn call<R: DeserializeOwned>(&self, message: Message<C>, timeout: Duration) -> Result<R> {
        self.network.flushes.check_responsive()?;
        let call = self.network.transport.call((&self.id, &self.node), message, timeout);
        let late = || Err(Der::TIMEDOUT.err(format!("replica {} doesn't answer in {timeout:?}", self.id)));
        within(&*self.network.executor, timeout, call).await.unwrap_or_else(late)
    }

    async fn send_entries(&self, request: &AppendEntriesRequest<C>) -> Result<AppendEntriesResponse<C::NodeId>> {
        let Network { flushes, executor, heartbeat, .. } = &self.network;
        flushes.wait_unless_hung(flushes.ticket_of(request.entries.last().map(|entry| entry.log_id.index))).await?;
        let bytes: u64 = request.entries.iter().map(entry_bytes).sum();
        let interval = *heartbeat * (1 + (bytes / MESSAGE_BYTES) as u32);
        let attempt = |at: u32| async move {
            if at > 0 {
                executor.sleep(interval * at).await;
            }
            let copy = AppendEntriesRequest {
                vote: request.vote.clone(),
                prev_log_id: request.prev_log_id.clone(),
                entries: request.entries.clone(),
                leader_commit: request.leader_commit.clone(),
            };
            self.call(Message::Append(copy), interval * (APPEND_TIMEOUT - at)).await
        };
        select_all(SEND_AT.map(|at| Box::pin(attempt(at)))).await.0
    }

    /// Sends heartbeats until `work` is done.
    async fn with_heartbeats<R>(&self, vote: &Vote<C::NodeId>, work: impl Future<Output = R>) -> R {
        let Network { executor, heartbeat, .. } = &self.network;
        let beat = async {
            executor.sleep(*heartbeat).await;
            loop {
                let empty = AppendEntriesRequest {
                    vote: vote.clone(),
                    prev_log_id: None,
                    entries: Vec::new(),
                    leader_commit: None,
                };
                let call = self.call::<AppendEntriesResponse<C::NodeId>>(Message::Append(empty), *heartbeat);
                // The answer to `work` tells of a higher vote as well.
                let _ = join(call, executor.sleep(*heartbeat)).await;
            }
        };
        select(pin!(work), pin!(beat)).await.factor_first().0
    }
}

type Called<I, N, T> = Result<T, RPCError<I, N, RaftError<I>>>;

fn rpc_error<I: NodeId, N: Node>(error: Error) -> RPCError<I, N, RaftError<I>> {
    match error.code() {
        Der::UNREACH | Der::OOG => RPCError::Unreachable(Unreachable::new(&error)),
        _ => RPCError::Network(NetworkError::new(&error)),
    }
}

impl<C: Types, T: Transport<C>> RaftNetwork<C> for Peer<C, T> {
    async fn append_entries(
        &mut self,
        request: AppendEntriesRequest<C>,
        option: RPCOption,
    ) -> Called<C::NodeId, C::Node, AppendEntriesResponse<C::NodeId>> {
        let count = request.entries.len() as u64;
        let reply = match count {
            0 => self.call(Message::Append(request), option.hard_ttl()).await,
            _ => self.with_heartbeats(&request.vote, self.send_entries(&request)).await,
        };
        reply.map_err(|error| match error.code() {
            Der::OVERFLOW if count > 1 => PayloadTooLarge::new_entries_hint(count / 2).into(),
            _ => rpc_error(error),
        })
    }

    async fn vote(
        &mut self,
        request: VoteRequest<C::NodeId>,
        option: RPCOption,
    ) -> Called<C::NodeId, C::Node, VoteResponse<C::NodeId>> {
        let flushes = &self.network.flushes;
        flushes.wait_unless_hung(flushes.ticket_of(None)).await.map_err(rpc_error)?;
        self.call(Message::Vote(request), option.hard_ttl() * VOTE_TIMEOUT).await.map_err(rpc_error)
    }

    async fn full_snapshot(
        &mut self,
        vote: Vote<C::NodeId>,
        snapshot: Snapshot<C>,
        cancel: impl Future<Output = ReplicationClosed> + 'static,
        option: RPCOption,
    ) -> Result<SnapshotResponse<C::NodeId>, StreamingError<C, Fatal<C::NodeId>>> {
        let unreachable = |error: Error| StreamingError::Unreachable(Unreachable::new(&error));
        self.network.flushes.check_responsive().map_err(unreachable)?;
        let message = Message::Snapshot { vote: vote.clone(), meta: snapshot.meta, state: snapshot.snapshot };
        let call = self.network.transport.call((&self.id, &self.node), message, option.hard_ttl());
        match select(pin!(self.with_heartbeats(&vote, call)), pin!(cancel)).await {
            Either::Left((reply, _)) => reply.map_err(unreachable),
            Either::Right((closed, _)) => Err(StreamingError::Closed(closed)),
        }
    }
}
