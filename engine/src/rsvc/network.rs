//! Raft transport of a pool service: RPCs between the service threads of its ranks.

use super::blob::Blob;
use super::snapshot::{self, Chunk, ChunkReply};
use super::types::{Image, Types};
use crate::membership::cluster::Cluster;
use daos_common::{Der, Rank, Result};
use daos_raft::{AppendRequest, Message, SnapshotMeta, SnapshotReply, Transport, Vote, VoteRequest};
use daos_wire as wire;
use daos_wire::Opcode;
use daos_wire::pool::ReplicateRequest;
use openraft::EmptyNode;
use serde::de::DeserializeOwned;
use serde::{Deserialize, Serialize};
use std::cell::RefCell;
use std::collections::BTreeSet;
use std::rc::{Rc, Weak};
use std::time::Duration;
use uuid::Uuid;

/// Timeout of a chunk with records. The last one, which waits for the receiver's disk, has Raft's.
const CHUNK_TIMEOUT: Duration = Duration::from_secs(4);

/// A request of one replica to another. The first four are [`Message`]'s; engines before wire version 22 refuse the rest with `PROTO`.
#[derive(Serialize, Deserialize)]
pub(super) enum Request {
    Append(AppendRequest<Types>),
    Vote(VoteRequest<u32>),
    Snapshot {
        vote: Vote<u32>,
        meta: SnapshotMeta<u32, EmptyNode>,
        state: Blob,
    },
    Hello,
    Chunk(Chunk),
    /// Answered with the capacity of a store that can't grow, else `None`.
    Ceiling,
}

/// The way to the replicas of a pool's service.
#[derive(Clone)]
pub(super) struct Network {
    pub cluster: Weak<Cluster>,
    pub pool: Uuid,
    /// Ranks that have answered that they have no working replica.
    pub refusing: Rc<RefCell<BTreeSet<Rank>>>,
}

impl Network {
    fn cluster(&self) -> Result<Rc<Cluster>> {
        self.cluster.upgrade().ok_or_else(|| Der::SHUTDOWN.err("the engine is stopping"))
    }

    /// Returns the encoded reply.
    pub async fn send(&self, rank: Rank, request: &Request, timeout: Duration) -> Result<Vec<u8>> {
        let request = ReplicateRequest { pool: self.pool, message: wire::encode(request)? };
        self.cluster()?.call_rank_within(rank, Opcode::PoolReplicate, &request, timeout).await
    }

    async fn send_snapshot(&self, rank: Rank, vote: Vote<u32>, image: Image, timeout: Duration) -> Result<Vec<u8>> {
        let mut after = None;
        loop {
            let records = image.chunk_after(after.as_ref());
            let limit = if records.is_empty() { timeout } else { CHUNK_TIMEOUT };
            let chunk = Request::Chunk(Chunk { vote, applied: image.applied.clone(), after, records });
            let reply = match self.send(rank, &chunk, limit).await {
                Err(error) if error.code() == Der::PROTO => return self.send_whole(rank, vote, image, timeout).await,
                reply => reply?,
            };
            match wire::decode(&reply)? {
                ChunkReply::Continue(key) => after = key,
                ChunkReply::Done(vote) => return wire::encode(&SnapshotReply::<Types> { vote }),
            }
        }
    }

    async fn send_whole(&self, rank: Rank, vote: Vote<u32>, image: Image, timeout: Duration) -> Result<Vec<u8>> {
        let meta = image.applied.clone().snapshot::<Types>(Image::default()).meta;
        let state = self.cluster()?.node.worker()?.run(move || snapshot::encode_whole(&image)).await?;
        self.send(rank, &Request::Snapshot { vote, meta, state }, timeout).await
    }
}

impl Transport<Types> for Network {
    async fn call<R: DeserializeOwned>(
        &self,
        (rank, _): (&u32, &EmptyNode),
        message: Message<Types>,
        timeout: Duration,
    ) -> Result<R> {
        let rank = Rank(*rank);
        let reply = match message {
            Message::Append(request) => self.send(rank, &Request::Append(request), timeout).await,
            Message::Vote(request) => self.send(rank, &Request::Vote(request), timeout).await,
            Message::Snapshot { vote, state, .. } => self.send_snapshot(rank, vote, *state, timeout).await,
            Message::Hello => self.send(rank, &Request::Hello, timeout).await,
        };
        match reply {
            Ok(reply) => wire::decode(&reply),
            Err(error) if matches!(error.code(), Der::TIMEDOUT | Der::OVERFLOW) => Err(error),
            Err(error) => {
                if matches!(error.code(), Der::NOTREPLICA | Der::NONEXIST) {
                    self.refusing.borrow_mut().insert(rank);
                }
                // After any other code Raft would try again without a pause.
                Err(Der::UNREACH.err(error.to_string()))
            }
        }
    }

    async fn misses_leader(&self, to: (&u32, &EmptyNode), timeout: Duration) -> bool {
        self.call(to, Message::Hello, timeout).await.unwrap_or(false)
    }
}
