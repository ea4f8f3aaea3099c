//! `dmg system ok-to-stop`: whether ranks can be stopped, or removed, without costing data or a quorum. What isn't known is an obstacle.

use super::pool_ops::Pools;
use super::selection::select;
use crate::base::reason;
use crate::health;
use crate::system::state::{PoolService, PoolState, State};
use daos_common::{Der, Result};
use daos_proto::drpc::Method;
use daos_proto::health::{Condition, Kind};
use daos_proto::mgmt::{OkToStopResp, PoolOkToStopReq, SystemOkToStopReq};

impl Pools {
    /// Asks all pools on some ranks, and looks at the system's health.
    ///
    /// # Errors
    /// `INVAL`: no ranks or hosts; `NONEXIST`: one isn't in the system.
    pub async fn ok_to_stop(&self, request: &SystemOkToStopReq) -> Result<OkToStopResp> {
        let state = self.server.checked(&request.sys)?;
        if request.ranks.is_empty() && request.hosts.is_empty() {
            return Err(Der::INVAL.err("name ranks (--ranks) or hosts (--rank-hosts)"));
        }
        let selection = select(&state, &request.ranks, &request.hosts).await?;
        let absent = [selection.absent_ranks, selection.absent_hosts].concat();
        if !absent.is_empty() {
            return Err(Der::NONEXIST.err(format!("{absent}: not in the system")));
        }
        let ranks: Vec<u32> = selection.members.iter().map(|member| member.rank).collect();
        let conditions = health::examine(&self.server).await;
        let down =
            conditions.iter().filter(|it| [Kind::HostDown, Kind::RankDown, Kind::Port].iter().any(|kind| it.is(*kind)));
        let question = PoolOkToStopReq {
            ranks: ranks.clone(),
            down_ranks: down.flat_map(|it| it.ranks.clone()).collect(),
            remove: request.remove,
            ..Default::default()
        };
        let mut obstacles = self.of_management(&state, &question, &conditions);
        for pool in state
            .pools
            .values()
            .filter(|it| it.state == PoolState::Ready && it.ranks.iter().any(|rank| ranks.contains(rank)))
        {
            let found = self.of_pool(pool, question.clone(), &conditions).await;
            let found = found.unwrap_or_else(|error| vec![format!("it can't be asked: {}", error.message())]);
            obstacles.extend(found.into_iter().map(|obstacle| format!("pool {}: {obstacle}", pool.label)));
        }
        Ok(OkToStopResp { status: 0, obstacles, ranks })
    }

    async fn of_pool(
        &self,
        pool: &PoolService,
        question: PoolOkToStopReq,
        conditions: &[Condition],
    ) -> Result<Vec<String>> {
        let remove = question.remove;
        let mut answer: OkToStopResp =
            self.pass_on(Method::PoolOkToStop, PoolOkToStopReq { id: pool.uuid.to_string(), ..question }).await?;
        reason::of_status(answer.status, "asking its service")?;
        // Only the targets know of groups that have less redundancy than the pool map says.
        let is_own = |it: &&Condition| it.subject.split(' ').take(2).eq(["pool", &pool.label]);
        let is_needed = remove || !answer.ranks.is_empty();
        let matters = |it: &&Condition| {
            is_needed && [Kind::TooWide, Kind::Unknown, Kind::Frozen, Kind::Unclean].iter().any(|kind| it.is(*kind))
        };
        answer
            .obstacles
            .extend(conditions.iter().filter(is_own).find(matters).map(|it| format!("{}; {}", it.detail, it.remedy)));
        Ok(answer.obstacles)
    }

    /// A host goes with the last of its ranks.
    fn of_management(&self, state: &State, question: &PoolOkToStopReq, conditions: &[Condition]) -> Vec<String> {
        let replicas = &self.server.config.replicas;
        let goes = |host: &&String| {
            let own = || state.members.values().filter(|member| member.address == **host).map(|member| member.rank);
            own().any(|rank| question.ranks.contains(&rank))
                && own().all(|rank| question.ranks.contains(&rank) || question.down_ranks.contains(&rank))
        };
        let is_out = |host: &String| {
            conditions.iter().any(|it| it.is(Kind::ManagementReplica) && it.subject == format!("host {host}"))
        };
        let left = replicas.iter().filter(|host| !goes(host) && !is_out(host)).count();
        let mut obstacles = Vec::new();
        if 2 * left <= replicas.len() {
            let all = replicas.len();
            obstacles.push(format!("the management service would have {left} of {all} replicas, and no quorum; start or add other replicas, or stop fewer"));
        }
        let removed = replicas.iter().filter(goes).filter(|_| question.remove);
        obstacles.extend(removed.map(|host| format!("{host} is in mgmt_svc_replicas; move its replica first")));
        obstacles
    }
}
