//! How replicas of a pool service reach each other: messages of openraft in requests between engines.

use super::Types;
use crate::service::Service;
use daos_common::{Der, Error, Rank, Result};
use daos_wire as wire;
use daos_wire::Opcode;
use daos_wire::pool::ReplicateRequest;
use openraft::error::{
    Fatal, NetworkError, RPCError, RaftError, ReplicationClosed, StreamingError, Unreachable as NotReached,
};
use openraft::network::RPCOption;
use openraft::raft::{AppendEntriesRequest, AppendEntriesResponse, SnapshotResponse, VoteRequest, VoteResponse};
use openraft::{EmptyNode, OptionalSend, RaftNetwork, RaftNetworkFactory, Snapshot, SnapshotMeta, Vote};
use serde::de::DeserializeOwned;
use serde::{Deserialize, Serialize};
use std::future::Future;
use std::rc::{Rc, Weak};
use std::time::Duration;
use uuid::Uuid;

/// What replicas say.
#[derive(Serialize, Deserialize)]
pub enum Message {
    /// Entries, or a sign of life.
    Append(AppendEntriesRequest<Types>),
    /// One wants to lead.
    Vote(VoteRequest<u32>),
    /// All records, for one that is too far behind.
    Snapshot {
        /// The leader's.
        vote: Vote<u32>,
        /// What it holds.
        meta: SnapshotMeta<u32, EmptyNode>,
        /// The records.
        data: Vec<u8>,
    },
    /// Whether the other misses its leader, too; answered with a `bool`.
    MissesLeader,
}

/// The way to the replicas of a pool's service.
#[derive(Clone)]
pub struct Network {
    service: Weak<Service>,
    pool: Uuid,
}

/// The way to one.
pub struct Way {
    network: Network,
    rank: Rank,
}

impl Network {
    /// The way over this service thread.
    pub fn new(service: &Rc<Service>, pool: Uuid) -> Network {
        Network { service: Rc::downgrade(service), pool }
    }

    /// Whether the replica of a rank misses its leader; `false` if it doesn't say.
    pub async fn misses_leader(&self, rank: Rank, limit: Duration) -> bool {
        Way { network: self.clone(), rank }.ask(&Message::MissesLeader, limit).await.unwrap_or(false)
    }
}

impl RaftNetworkFactory<Types> for Network {
    type Network = Way;

    async fn new_client(&mut self, target: u32, _node: &EmptyNode) -> Way {
        Way { network: self.clone(), rank: Rank(target) }
    }
}

impl Way {
    async fn ask<R: DeserializeOwned>(&self, message: &Message, limit: Duration) -> Result<R> {
        let Some(service) = self.network.service.upgrade() else {
            return Err(Der::SHUTDOWN.err("the engine is stopping"));
        };
        let request = ReplicateRequest { pool: self.network.pool, message: wire::encode(message)? };
        let answer: Vec<u8> = service.call_rank_within(self.rank, Opcode::PoolReplicate, &request, limit).await?;
        wire::decode(&answer)
    }
}

fn failed<E: std::error::Error>(error: Error) -> RPCError<u32, EmptyNode, E> {
    match error.code() {
        // openraft waits a while then before it tries again.
        Der::UNREACH | Der::OOG => RPCError::Unreachable(NotReached::new(&error)),
        _ => RPCError::Network(NetworkError::new(&error)),
    }
}

impl RaftNetwork<Types> for Way {
    async fn append_entries(
        &mut self,
        request: AppendEntriesRequest<Types>,
        option: RPCOption,
    ) -> Result<AppendEntriesResponse<u32>, RPCError<u32, EmptyNode, RaftError<u32>>> {
        self.ask(&Message::Append(request), option.hard_ttl()).await.map_err(failed)
    }

    async fn vote(
        &mut self,
        request: VoteRequest<u32>,
        option: RPCOption,
    ) -> Result<VoteResponse<u32>, RPCError<u32, EmptyNode, RaftError<u32>>> {
        self.ask(&Message::Vote(request), option.hard_ttl()).await.map_err(failed)
    }

    async fn full_snapshot(
        &mut self,
        vote: Vote<u32>,
        snapshot: Snapshot<Types>,
        _cancel: impl Future<Output = ReplicationClosed> + OptionalSend + 'static,
        option: RPCOption,
    ) -> Result<SnapshotResponse<u32>, StreamingError<Types, Fatal<u32>>> {
        let message = Message::Snapshot { vote, meta: snapshot.meta, data: *snapshot.snapshot };
        let sent = self.ask(&message, option.hard_ttl()).await;
        sent.map_err(|error| StreamingError::Network(NetworkError::new(&error)))
    }
}
