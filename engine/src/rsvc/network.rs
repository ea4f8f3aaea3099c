//! Raft transport of a pool service: RPCs between the service threads of its ranks.

use super::types::Types;
use crate::membership::cluster::Cluster;
use daos_common::{Der, Rank, Result};
use daos_raft::{Message, Transport};
use daos_wire as wire;
use daos_wire::Opcode;
use daos_wire::pool::ReplicateRequest;
use openraft::EmptyNode;
use serde::de::DeserializeOwned;
use std::rc::Weak;
use std::time::Duration;
use uuid::Uuid;

/// The way to the replicas of a pool's service.
#[derive(Clone)]
pub(crate) struct Network {
    pub(crate) cluster: Weak<Cluster>,
    pub(crate) pool: Uuid,
}

impl Transport<Types> for Network {
    async fn call<R: DeserializeOwned>(
        &self,
        (rank, _): (&u32, &EmptyNode),
        message: Message<Types>,
        timeout: Duration,
    ) -> Result<R> {
        let cluster = self.cluster.upgrade().ok_or_else(|| Der::SHUTDOWN.err("the engine is stopping"))?;
        let request = ReplicateRequest { pool: self.pool, message: wire::encode(&message)? };
        let reply: Vec<u8> = cluster.call_rank_within(Rank(*rank), Opcode::PoolReplicate, &request, timeout).await?;
        wire::decode(&reply)
    }

    async fn misses_leader(&self, to: (&u32, &EmptyNode), timeout: Duration) -> bool {
        self.call(to, Message::Hello, timeout).await.unwrap_or(false)
    }
}
