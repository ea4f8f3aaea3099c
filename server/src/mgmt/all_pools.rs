//! Operations on all pools at once: draining ranks, reintegrating them, stopping and starting rebuilds.

use super::pool_ops::Pools;
use super::selection::select;
use crate::system::state::{PoolService, PoolState};
use daos_common::{Der, Error, Result};
use daos_proto::mgmt::{
    PoolDrainReq, PoolRanksResp, PoolRebuildManageResult, PoolRebuildStartReq, PoolRebuildStopReq, PoolReintReq,
    SystemDrainReq, SystemDrainResp, SystemRebuildManageReq, SystemRebuildManageResp,
};
use daos_proto::shared::RankResult;

/// `op_code` of a `SystemRebuildManageReq` (upstream's `PoolRebuildOpCode`).
const REBUILD_START: u32 = 1;
const REBUILD_STOP: u32 = 2;

impl Pools {
    /// Drains ranks of all pools that they are in, or takes them back into these (`reint`).
    ///
    /// # Errors
    /// `INVAL`: no ranks or hosts, or a rank set that isn't one; `NONEXIST`: one isn't in the system. What becomes of each rank in each
    /// pool is in the answer.
    pub async fn system_drain(&self, request: &SystemDrainReq) -> Result<SystemDrainResp> {
        let state = self.server.checked(&request.sys)?;
        if request.ranks.is_empty() && request.hosts.is_empty() {
            return Err(Der::INVAL.err("neither ranks nor hosts are named"));
        }
        let selection = select(&state, &request.ranks, &request.hosts).await?;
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
        let state = self.server.checked(&request.sys)?;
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
        crate::base::reason::of_status(status, format!("rank {rank}"))
    }
}
