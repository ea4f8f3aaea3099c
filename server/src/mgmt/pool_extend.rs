//! Adding ranks to a pool; for all pools: draining ranks, taking them back in, stopping and starting rebuilds.

use super::Mgmt;
use super::system_ops::select;
use crate::system::state::{Change, PoolService, PoolState};
use crate::system::{domains, ranks};
use daos_common::{Der, Error, Result};
use daos_proto::drpc::Method;
use daos_proto::mgmt::{
    PoolDrainReq, PoolExtendReq, PoolExtendResp, PoolRanksResp, PoolRebuildManageResult, PoolRebuildStartReq,
    PoolRebuildStopReq, PoolReintReq, SystemDrainReq, SystemDrainResp, SystemRebuildManageReq, SystemRebuildManageResp,
};
use daos_proto::shared::RankResult;

/// `op_code` of a `SystemRebuildManageReq` (upstream's `PoolRebuildOpCode`).
const REBUILD_START: u32 = 1;
const REBUILD_STOP: u32 = 2;

impl Mgmt {
    /// Adds ranks to a pool, each with as much storage as its others have. Those that it is on already are passed over.
    ///
    /// # Errors
    /// `NONEXIST`, `AGAIN`: the pool; `INVAL`: no ranks, or some that aren't available; those of the call to the engine. A failure on
    /// the engines is the `status` of the answer.
    pub async fn pool_extend(&self, mut request: PoolExtendReq) -> Result<PoolExtendResp> {
        let _one_at_a_time = self.server.pool_serial.lock().await;
        let state = self.checked(&request.sys)?;
        let pool = state.ready_pool(&request.id)?.clone();
        let available = state.available_ranks();
        let missing: Vec<u32> = request.ranks.iter().copied().filter(|rank| !available.contains(rank)).collect();
        if request.ranks.is_empty() || !missing.is_empty() {
            return Err(Der::INVAL.err(format!(
                "pool extend: ranks {} aren't available; those that are: {}",
                ranks::format(missing),
                ranks::format(available)
            )));
        }
        let is_member = |rank: &u32| state.members.contains_key(rank);
        let mut all: Vec<u32> = pool.ranks.iter().copied().filter(is_member).chain(request.ranks.clone()).collect();
        all.sort_unstable();
        all.dedup();
        request.fault_domains = domains::compress(&state, &all)?;
        request.tier_bytes = pool.tier_bytes.clone();
        let response: PoolExtendResp = self.pass_on(Method::PoolExtend, request).await?;
        if response.status == 0 {
            let system = self.replica()?;
            let extended = |known: &PoolService| PoolService { ranks: all.clone(), ..known.clone() };
            system.commit(|state| Ok(state.pools.get(&pool.uuid).map(extended).map(Change::UpdatePool))).await?;
        }
        Ok(response)
    }

    /// Drains ranks of all pools that they are in, or takes them back into these (`reint`).
    ///
    /// # Errors
    /// `INVAL`: no ranks or hosts, or a rank set that isn't one; `NONEXIST`: one isn't in the system. What becomes of each rank in each
    /// pool is in the answer.
    pub async fn system_drain(&self, request: &SystemDrainReq) -> Result<SystemDrainResp> {
        let state = self.checked(&request.sys)?;
        if request.ranks.is_empty() && request.hosts.is_empty() {
            return Err(Der::INVAL.err("neither ranks nor hosts are named"));
        }
        let selection = select(&state, &request.ranks, &request.hosts)?;
        let absent = [selection.absent_ranks, selection.absent_hosts].join("");
        if !absent.is_empty() {
            return Err(Der::NONEXIST.err(format!("{absent}: not in the system")));
        }
        let mut responses = Vec::new();
        for pool in state.pools.values().filter(|pool| pool.state == PoolState::Ready) {
            let mut results = Vec::new();
            for member in selection.members.iter().filter(|member| pool.ranks.contains(&member.rank)) {
                let done = self.drain_or_take_in(pool, member.rank, request.reint).await;
                let action = if request.reint { "reintegrate" } else { "drain" }.to_string();
                let (errored, msg) = (done.is_err(), done.err().map(|error| error.to_string()).unwrap_or_default());
                results.push(RankResult { rank: member.rank, action, errored, msg, ..Default::default() });
            }
            if !results.is_empty() {
                responses.push(PoolRanksResp { id: pool.label.clone(), results });
            }
        }
        Ok(SystemDrainResp { reint: request.reint, responses })
    }

    /// Has the rebuilds of all pools wait (`op_code` 2), or go on (1).
    ///
    /// # Errors
    /// `INVAL`: another `op_code`, or `force` with 1. What becomes of each pool is in the answer.
    pub async fn system_rebuild_manage(&self, request: &SystemRebuildManageReq) -> Result<SystemRebuildManageResp> {
        let state = self.checked(&request.sys)?;
        let (op_code, force) = (request.op_code, request.force);
        if !matches!((op_code, force), (REBUILD_START, false) | (REBUILD_STOP, _)) {
            return Err(Der::INVAL.err(format!("system rebuild has no operation {op_code}, force {force}")));
        }
        let mut results = Vec::new();
        for pool in state.pools.values().filter(|pool| pool.state == PoolState::Ready) {
            let (id, label) = (pool.uuid.to_string(), pool.label.clone());
            let answer = match op_code {
                REBUILD_START => self.pool_rebuild_start(PoolRebuildStartReq { id, ..Default::default() }).await,
                _ => self.pool_rebuild_stop(PoolRebuildStopReq { id, force, ..Default::default() }).await,
            };
            let done = answer.and_then(|answer| Error::from_status(answer.status, "rebuild"));
            let (errored, msg) = (done.is_err(), done.err().map(|error| error.to_string()).unwrap_or_default());
            results.push(PoolRebuildManageResult { id: label, op_code, errored, msg });
        }
        Ok(SystemRebuildManageResp { results })
    }

    async fn drain_or_take_in(&self, pool: &PoolService, rank: u32, back: bool) -> Result<()> {
        let id = pool.uuid.to_string();
        let status = match back {
            true => self.pool_reintegrate(PoolReintReq { id, rank, ..Default::default() }).await?.status,
            false => self.pool_drain(PoolDrainReq { id, rank, ..Default::default() }).await?.status,
        };
        Error::from_status(status, format!("rank {rank}"))
    }
}
