//! The [`Transport`] between replicas, and when messages are sent over it.
//!
//! One append is in flight to each follower; heartbeats pass beside it. Unanswered entries are sent again at doubling intervals, and the
//! first answer counts.

use crate::flushes::Flushes;
use crate::log::MESSAGE_BYTES;
use crate::message::{AppendReply, AppendRequest, Message, SnapshotReply, VoteRequest};
use crate::runtime::{Executor, within};
use crate::types::{Config, Snapshot, Types, Vote, entry_bytes};
use daos_common::{Der, Error, Result};
use futures_util::future::{Either, select, select_all};
use openraft::errors::{NetworkError, RPCError, ReplicationClosed, StreamingError, Unreachable};
use openraft::network::RPCOption;
use openraft::raft::{AppendResult, VoteResponse};
use openraft::{RaftNetworkFactory, RaftNetworkV2};
use serde::de::DeserializeOwned;
use std::pin::pin;
use std::rc::Rc;
use std::time::Duration;

/// When an append of up to [`MESSAGE_BYTES`] is sent, in [`crate::Settings::retry_ms`]. Larger ones get proportionally more time.
const SEND_AT: [u32; 5] = [0, 1, 2, 4, 8];
/// When it is given up, likewise.
const APPEND_TIMEOUT: u32 = 16;
/// Timeout of a vote request, in election timeouts: the voter has to flush.
const VOTE_TIMEOUT: u32 = 8;

/// The way to the other replicas of a service.
pub trait Transport<C: Types>: Clone + 'static {
    /// Sends a message to a replica, and decodes its [`crate::Reply`]. If it sends a snapshot in chunks, `timeout` is that of each.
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
    pub(crate) retry: Duration,
}

/// The way to one replica.
pub(crate) struct Peer<C: Types, T> {
    network: Network<T>,
    id: C::NodeId,
    node: C::Node,
}

impl<C: Types, T: Transport<C>> RaftNetworkFactory<Config<C>> for Network<T> {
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

    async fn send_entries(&self, request: &AppendRequest<C>) -> Result<AppendReply<C::NodeId>> {
        let Network { flushes, executor, retry, .. } = &self.network;
        flushes.wait_unless_hung(flushes.ticket_of(request.entries.last().map(|entry| entry.log_id.index))).await?;
        let bytes: u64 = request.entries.iter().map(entry_bytes::<C>).sum();
        let interval = *retry * (1 + (bytes / MESSAGE_BYTES) as u32);
        let attempt = |at: u32| async move {
            if at > 0 {
                executor.sleep(interval * at).await;
            }
            self.call(Message::Append(request.clone()), interval * (APPEND_TIMEOUT - at)).await
        };
        select_all(SEND_AT.map(|at| Box::pin(attempt(at)))).await.0
    }
}

type Called<C, T> = Result<T, RPCError<Config<C>>>;

fn rpc_error<C: Types>(error: Error) -> RPCError<Config<C>> {
    match error.code() {
        Der::UNREACH | Der::OOG => RPCError::Unreachable(Unreachable::new(&error)),
        _ => RPCError::Network(NetworkError::new(&error)),
    }
}

impl<C: Types, T: Transport<C>> RaftNetworkV2<Config<C>> for Peer<C, T> {
    type SnapshotData = C::State;

    async fn append_entries(
        &mut self,
        mut request: AppendRequest<C>,
        option: RPCOption,
    ) -> Called<C, AppendResult<Config<C>>> {
        loop {
            let count = request.entries.len();
            let reply = match count {
                0 => self.call(Message::Append(request.clone()), option.hard_ttl()).await,
                _ => self.send_entries(&request).await,
            };
            match reply {
                // openraft sends the rest next.
                Err(error) if error.code() == Der::OVERFLOW && count > 1 => request.entries.truncate(count / 2),
                reply => return reply.and_then(|reply| reply.result::<C>(&request)).map_err(rpc_error),
            }
        }
    }

    async fn vote(
        &mut self,
        request: openraft::raft::VoteRequest<Config<C>>,
        option: RPCOption,
    ) -> Called<C, VoteResponse<Config<C>>> {
        let flushes = &self.network.flushes;
        flushes.wait_unless_hung(flushes.ticket_of(None)).await.map_err(rpc_error)?;
        let request = VoteRequest { vote: request.vote, last_log_id: request.last_log_id };
        self.call(Message::Vote(request), option.hard_ttl() * VOTE_TIMEOUT).await.map_err(rpc_error)
    }

    async fn full_snapshot(
        &mut self,
        vote: Vote<C::NodeId>,
        snapshot: Snapshot<C>,
        cancel: impl Future<Output = ReplicationClosed> + 'static,
        option: RPCOption,
    ) -> Result<SnapshotReply<C>, StreamingError<Config<C>>> {
        let unreachable = |error: Error| StreamingError::Unreachable(Unreachable::new(&error));
        self.network.flushes.check_responsive().map_err(unreachable)?;
        let message = Message::Snapshot { vote, meta: snapshot.meta, state: Box::new(snapshot.snapshot) };
        let call = self.network.transport.call((&self.id, &self.node), message, option.hard_ttl());
        match select(pin!(call), pin!(cancel)).await {
            Either::Left((reply, _)) => reply.map_err(unreachable),
            Either::Right((closed, _)) => Err(StreamingError::Closed(closed)),
        }
    }
}
