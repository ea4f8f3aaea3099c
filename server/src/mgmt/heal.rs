//! Self-healing on an administrator's word: what the system's property `self_heal` allows is done now, as after its value has
//! changed while ranks were dead.

use super::pool_ops::Pools;
use crate::system::member::MemberState;
use crate::system::properties::self_heal_policy;
use crate::system::state::{Change, PoolState};
use daos_common::{Der, Error, Result};
use daos_proto::drpc::Method;
use daos_proto::mgmt::{
    DaosResp, GetGroupStatusReq, GetGroupStatusResp, PoolSelfHealEvalReq, PoolUpgradeReq, SystemSelfHealEvalReq,
};

impl Pools {
    /// Excludes ranks that are dead, and has the pools look after theirs.
    ///
    /// # Errors
    /// `MISC` naming the pools that couldn't; those of the database and of the engine.
    pub async fn system_self_heal(&self, request: &SystemSelfHealEvalReq) -> Result<DaosResp> {
        let state = self.server.checked(&request.sys)?;
        let policy = self_heal_policy(&state);
        if policy.split(';').any(|word| word == "exclude") {
            let query = GetGroupStatusReq { map_version: state.map_version };
            let status: GetGroupStatusResp = self.ask_engine(&[], Method::GroupStatusGet, &query).await?;
            Error::from_status(status.status, "asking for dead ranks")?;
            for rank in status.dead_ranks {
                let dead = |state: &crate::system::state::State| {
                    state.member_becoming(rank, MemberState::Excluded, "found dead")
                };
                self.server.replica()?.commit(|state| Ok(dead(state).map(Change::UpdateMember))).await?;
            }
        }
        let mut wrong = Vec::new();
        for pool in state.pools.values().filter(|pool| pool.state == PoolState::Ready) {
            let request = PoolSelfHealEvalReq { id: pool.uuid.to_string(), ..Default::default() };
            let done = self.pool_self_heal(request).await;
            if let Err(error) = done.and_then(|answer| Error::from_status(answer.status, "self-heal")) {
                wrong.push(format!("{}: {error}", pool.label));
            }
        }
        match wrong.is_empty() {
            true => Ok(DaosResp::default()),
            false => Err(Der::MISC.err(format!("pools that couldn't look after their ranks: {}", wrong.join("; ")))),
        }
    }

    /// Has a pool look after its ranks now.
    ///
    /// # Errors
    /// As [`Pools::pool_query`].
    pub async fn pool_self_heal(&self, mut request: PoolSelfHealEvalReq) -> Result<DaosResp> {
        request.sys_prop_val = self_heal_policy(&*self.server.checked(&request.sys)?);
        self.pass_on(Method::PoolSelfHealEval, request).await
    }

    /// Brings a pool to the newest format.
    ///
    /// # Errors
    /// As [`Pools::pool_query`].
    pub async fn pool_upgrade(&self, request: PoolUpgradeReq) -> Result<DaosResp> {
        self.pass_on(Method::PoolUpgrade, request).await
    }
}
