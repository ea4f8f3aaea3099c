//! Ranks that leave the group map: found dead by the other engines, or excluded by an administrator.
//!
//! An engine that gets a group map without itself ends, and its server starts it again. One that was found dead then joins
//! again; one that an administrator excluded may not, until the exclusion is cleared.

use super::selection::{Selection, select};
use super::system_ops::Members;
use crate::base::time::now_s;
use crate::system::member::{Member, MemberState};
use crate::system::state::{Change, State};
use daos_common::{Der, Result};
use daos_proto::mgmt::{SystemExcludeReq, SystemExcludeResp};
use daos_proto::shared::RankResult;

impl Members {
    /// Keeps ranks out of the system, or lets those that were kept out join again.
    ///
    /// # Errors
    /// `INVAL` when neither ranks nor hosts are named, or for a rank set that isn't one; `NONEXIST` for ranks or hosts
    /// that aren't in the system; those of the database.
    pub async fn system_exclude(&self, request: &SystemExcludeReq) -> Result<SystemExcludeResp> {
        let state = self.server.checked(&request.sys)?;
        if request.ranks.is_empty() && request.hosts.is_empty() {
            return Err(Der::INVAL.err("name the ranks or hosts to exclude"));
        }
        let Selection { members, absent_ranks, absent_hosts } = select(&state, &request.ranks, &request.hosts).await?;
        if !absent_ranks.is_empty() || !absent_hosts.is_empty() {
            let absent = [absent_ranks, absent_hosts].join(" ");
            return Err(Der::NONEXIST.err(format!("not in the system: {}", absent.trim())));
        }
        let mut results = Vec::new();
        for member in members {
            results.push(self.exclude_one(member.rank, request.clear).await?);
        }
        Ok(SystemExcludeResp { results })
    }

    async fn exclude_one(&self, rank: u32, clear: bool) -> Result<RankResult> {
        let (action, next) = match clear {
            true => ("clear admin-excluded state", MemberState::Excluded),
            false => ("set admin-excluded state", MemberState::AdminExcluded),
        };
        let change = |state: &State| {
            let member = state.members.get(&rank).filter(|it| clear == (it.state == MemberState::AdminExcluded));
            let changed = |it: &Member| Member { state: next, info: String::new(), updated_s: now_s(), ..it.clone() };
            Ok(member.map(changed).map(Change::UpdateMember))
        };
        let state = self.server.replica()?.commit(change).await?;
        let member = state.members.get(&rank);
        Ok(RankResult {
            rank,
            action: action.to_string(),
            state: member.map_or(MemberState::Unknown, |it| it.state).name().to_string(),
            addr: member.map(|it| it.address.clone()).unwrap_or_default(),
            ..Default::default()
        })
    }
}
