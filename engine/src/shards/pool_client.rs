//! Client of the pool services: finds the leader among a pool's replicas, and asks it for this rank's targets.

use crate::shards::state::RankPools;
use daos_common::{Der, Error, Rank, Result};
use daos_wire::Opcode;
use daos_wire::claims::{ClaimsQuery, ClaimsReply, Coverage};
use daos_wire::history::{ContHistory, ContHistoryRequest};
use daos_wire::pool::{HandleCheckReply, HandleCheckRequest, ScrubReply, ScrubRequest, TargetDamagedRequest};
use daos_wire::quota::{ClaimReply, ClaimRequest};
use daos_wire::rebuild::TargetFullRequest;
use futures_util::future::{pending, select};
use serde::Serialize;
use serde::de::DeserializeOwned;
use std::pin::pin;
use std::rc::Rc;
use std::time::Duration;
use uuid::Uuid;

/// How long a rank of a pool service may be silent before the next one is asked.
const TIMEOUT: Duration = Duration::from_secs(3);
/// How long a leader with a slow disk may take. Asking it again would not help: each request waits for the changes before it.
const SLOW_LEADER_TIMEOUT: Duration = Duration::from_secs(10);
const PING_TIMEOUT: Duration = Duration::from_millis(500);

/// Whether an error says that another replica should be asked.
pub fn is_elsewhere(error: &Error) -> bool {
    matches!(error.code(), Der::UNREACH | Der::TIMEDOUT | Der::NOREPLY | Der::NOTLEADER | Der::NOTREPLICA | Der::OOG)
}

impl RankPools {
    /// Asks the pool service which epochs of a container are still needed.
    ///
    /// # Errors
    /// As [`RankPools::check_handle`]; `NONEXIST`: there is no such container.
    pub async fn fetch_history(self: &Rc<Self>, pool: Uuid, cont: Uuid) -> Result<ContHistory> {
        self.ask_pool_service(pool, Opcode::ContHistoryFetch, &ContHistoryRequest { pool, cont }).await
    }

    /// Asks the pool service which of some files are claimed.
    ///
    /// # Errors
    /// As [`RankPools::check_handle`].
    pub async fn query_claims(self: &Rc<Self>, query: ClaimsQuery) -> Result<ClaimsReply> {
        match self.ask_pool_service(query.pool, Opcode::ContClaimsQuery, &query).await {
            // A service of release 0.3 or older takes none.
            Err(error) if error.code() == Der::UNREG => {
                Ok(ClaimsReply { claimed: Vec::new(), coverage: Coverage::All })
            }
            reply => reply,
        }
    }

    /// Tells the pool service what a container uses on a target, and asks for more.
    ///
    /// # Errors
    /// As [`RankPools::fetch_history`].
    pub async fn claim_quota(self: &Rc<Self>, mut claim: ClaimRequest) -> Result<ClaimReply> {
        claim.target.rank = self.node.rank();
        self.ask_pool_service(claim.pool, Opcode::ContQuotaClaim, &claim).await
    }

    /// Asks the pool service how the pool's data is to be scrubbed.
    ///
    /// # Errors
    /// As [`RankPools::check_handle`].
    pub async fn scrub_settings(self: &Rc<Self>, pool: Uuid) -> Result<ScrubReply> {
        self.ask_pool_service(pool, Opcode::PoolScrub, &ScrubRequest { pool }).await
    }

    /// Tells the pool service that a target of this rank has no space for its rebuild.
    ///
    /// # Errors
    /// As [`RankPools::check_handle`].
    pub async fn report_full(self: &Rc<Self>, request: TargetFullRequest) -> Result<()> {
        self.ask_pool_service(request.pool, Opcode::PoolTargetFull, &request).await
    }

    /// Tells the pool service that a target of this rank damages data.
    ///
    /// # Errors
    /// As [`RankPools::check_handle`]; `BUSY`: the target is out of service.
    pub async fn report_damaged(self: &Rc<Self>, pool: Uuid, target: u32) -> Result<()> {
        let request = TargetDamagedRequest { pool, rank: self.node.rank(), target };
        self.ask_pool_service(pool, Opcode::PoolTargetDamaged, &request).await
    }

    /// Whether a container handle is open: asked of the pool service, here or elsewhere.
    ///
    /// # Errors
    /// `NO_HDL`; what reaching the pool service says.
    pub async fn check_handle(self: &Rc<Self>, pool: Uuid, handle: Uuid) -> Result<HandleCheckReply> {
        let request = HandleCheckRequest { pool, cont_handle: handle, brief: true };
        // The client would take `NONEXIST` for a missing key.
        let no_handle =
            |error: Error| if error.code() == Der::NONEXIST { Der::NO_HDL.err(error.message()) } else { error };
        self.ask_pool_service(pool, Opcode::PoolHandleCheck, &request).await.map_err(no_handle)
    }

    pub(crate) async fn ask_pool_service<Q: Serialize, R: DeserializeOwned>(
        self: &Rc<Self>,
        pool: Uuid,
        opcode: Opcode,
        request: &Q,
    ) -> Result<R> {
        let ranks = self.service_ranks(pool)?;
        let has_others = ranks.len() > 1;
        let limit = if has_others { self.node.timeout.min(SLOW_LEADER_TIMEOUT) } else { self.node.timeout };
        let mut answered = false;
        for rank in ranks {
            let call = pin!(self.cluster.call_rank_within(rank, opcode, request, limit));
            let gives_way = has_others && rank != self.node.rank();
            let silence = pin!(async { if gives_way { Err(self.silence_of(rank).await) } else { pending().await } });
            match select(call, silence).await.factor_first().0 {
                Err(error) if is_elsewhere(&error) => {
                    answered |= error.code() == Der::NOTLEADER;
                    tracing::debug!("pool {pool}: {error}");
                }
                outcome => {
                    self.note_leader(pool, rank);
                    return outcome;
                }
            }
        }
        match answered {
            true => Err(Der::INPROGRESS.err(format!("the service of pool {pool} is choosing a leader"))),
            false => Err(Der::UNREACH.err(format!("no rank of the service of pool {pool} can be reached"))),
        }
    }

    /// Ends when a rank that owes an answer doesn't answer a ping either.
    async fn silence_of(&self, rank: Rank) -> Error {
        loop {
            self.node.runtime.sleep(TIMEOUT - PING_TIMEOUT).await;
            if let Err(error) = self.cluster.call_raw(rank, Opcode::Ping, Vec::new(), PING_TIMEOUT).await {
                return error;
            }
        }
    }
}
