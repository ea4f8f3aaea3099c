//! The messages between replicas, and the [`Transport`] that carries them.

use crate::types::Types;
use daos_common::{Der, Error, Result};
use openraft::error::{
    Fatal, NetworkError, PayloadTooLarge, RPCError, RaftError, ReplicationClosed, StreamingError, Unreachable,
};
use openraft::network::RPCOption;
use openraft::raft::{AppendEntriesRequest, AppendEntriesResponse, SnapshotResponse, VoteRequest, VoteResponse};
use openraft::{Node, NodeId, RaftNetwork, RaftNetworkFactory, Snapshot, SnapshotMeta, Vote};
use serde::de::DeserializeOwned;
use serde::{Deserialize, Serialize};
use std::time::Duration;

/// A request of one replica to another. Names and order are part of both wire formats.
#[derive(Serialize, Deserialize)]
#[serde(bound = "")]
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
    /// Sends a message to a replica, and decodes its [`Reply`].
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
pub(crate) struct Network<T>(pub(crate) T);

/// The way to one replica.
pub(crate) struct Peer<C: Types, T>(T, C::NodeId, C::Node);

impl<C: Types, T: Transport<C>> RaftNetworkFactory<C> for Network<T> {
    type Network = Peer<C, T>;

    async fn new_client(&mut self, id: C::NodeId, node: &C::Node) -> Peer<C, T> {
        Peer(self.0.clone(), id, node.clone())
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
        let reply = self.0.call((&self.1, &self.2), Message::Append(request), option.hard_ttl()).await;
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
        self.0.call((&self.1, &self.2), Message::Vote(request), option.hard_ttl()).await.map_err(rpc_error)
    }

    async fn full_snapshot(
        &mut self,
        vote: Vote<C::NodeId>,
        snapshot: Snapshot<C>,
        _cancel: impl Future<Output = ReplicationClosed> + 'static,
        option: RPCOption,
    ) -> Result<SnapshotResponse<C::NodeId>, StreamingError<C, Fatal<C::NodeId>>> {
        let message = Message::Snapshot { vote, meta: snapshot.meta, state: snapshot.snapshot };
        let reply = self.0.call((&self.1, &self.2), message, option.hard_ttl()).await;
        reply.map_err(|error| StreamingError::Network(NetworkError::new(&error)))
    }
}
