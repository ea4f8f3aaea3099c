//! The system's members: who they are, and stopping and starting them.

use super::selection::{select, select_operable};
use crate::base::time;
use crate::node::server::Server;
use crate::system::member::{Member, MemberState};
use crate::system::properties::self_heal_policy;
use crate::system::state::State;
use crate::system::{membership, ranks};
use daos_common::{Der, Result};
use daos_proto::control::status::error_of;
use daos_proto::ctl::{RanksReq, RanksResp};
use daos_proto::mgmt::{
    LeaderQueryReq, LeaderQueryResp, SystemMember, SystemQueryReq, SystemQueryResp, SystemStartReq, SystemStartResp,
    SystemStopReq, SystemStopResp,
};
use daos_proto::shared::RankResult;
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;

/// Limit of stopping or starting the engines of one host.
const HOST_LIMIT: Duration = Duration::from_secs(120);

/// What a host's engines are to do.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(super) enum HostAction {
    Prepare,
    Stop,
    Start,
    Erase,
}

impl HostAction {
    fn name(self) -> &'static str {
        match self {
            HostAction::Prepare => "prep shutdown",
            HostAction::Stop => "stop",
            HostAction::Start => "start",
            HostAction::Erase => "reset format",
        }
    }
}

/// Operations on the ranks of the system.
#[derive(Clone)]
pub struct Members {
    pub(super) server: Arc<Server>,
}

impl Members {
    /// On `server`.
    pub fn new(server: Arc<Server>) -> Members {
        Members { server }
    }

    /// The replica of the system database that leads, all replicas, and those that don't answer.
    ///
    /// # Errors
    /// `CONTROL_INCOMPAT` for another system; those of [`Server::replica`](crate::node::server::Server::replica).
    pub async fn leader_query(&self, request: &LeaderQueryReq) -> Result<LeaderQueryResp> {
        self.server.check_name(&request.sys)?;
        let replica = self.server.replica()?;
        let (current_leader, down_replicas) = (replica.leader().unwrap_or_default(), replica.down().await);
        Ok(LeaderQueryResp { current_leader, replicas: self.server.config.replicas.clone(), down_replicas })
    }

    /// The members of the system.
    ///
    /// # Errors
    /// `INVAL` for a rank set that isn't one; those of the database.
    pub async fn system_query(&self, request: &SystemQueryReq) -> Result<SystemQueryResp> {
        let state = self.server.checked(&request.sys)?;
        let selection = select(&state, &request.ranks, &request.hosts).await?;
        let wanted = |member: &&Member| request.state_mask == 0 || request.state_mask & member.state as u32 != 0;
        let members = selection.members.iter().filter(wanted).map(system_member).collect();
        let providers = state.members.values().filter_map(|member| member.uri.split("://").next());
        let providers: BTreeSet<&str> = providers.filter(|provider| !provider.is_empty()).collect();
        Ok(SystemQueryResp {
            members,
            absentranks: selection.absent_ranks,
            absenthosts: selection.absent_hosts,
            data_version: u64::from(state.map_version),
            providers: providers.into_iter().map(str::to_string).collect(),
            sys_self_heal_policy: self_heal_policy(&state),
        })
    }

    /// Stops engines: all, or those of the ranks or hosts named.
    ///
    /// # Errors
    /// `INVAL` for a rank set that isn't one; `EXCLUDED` for a rank that an administrator excluded; those of the database.
    /// Failures of hosts are in the results.
    pub async fn system_stop(&self, request: &SystemStopReq) -> Result<SystemStopResp> {
        let state = self.server.checked(&request.sys)?;
        let selection = select_operable(&state, &request.ranks, &request.hosts, request.ignore_admin_excluded).await?;
        let members = selection.members;
        let mut results = Vec::new();
        // Upstream's admin tool sets neither flag when it wants both steps.
        let both = !request.prep && !request.kill;
        if !request.force && (request.prep || both) {
            results = self.on_hosts(&members, HostAction::Prepare, false).await;
        }
        let failed = results.iter().any(|result| result.errored);
        if (request.kill || both) && (!failed || request.force) {
            results = self.on_hosts(&members, HostAction::Stop, request.force).await;
            self.record_stops(&members, &results).await?;
        }
        Ok(SystemStopResp { results, absentranks: selection.absent_ranks, absenthosts: selection.absent_hosts })
    }

    /// Starts engines: all, or those of the ranks or hosts named.
    ///
    /// # Errors
    /// As [`Members::system_stop`].
    pub async fn system_start(&self, request: &SystemStartReq) -> Result<SystemStartResp> {
        let state = self.server.checked(&request.sys)?;
        if request.check_mode && !state.checker.enabled {
            return Err(Der::NOTAPPLICABLE.err("checks are not enabled; run `dmg check enable`"));
        }
        let selection = select_operable(&state, &request.ranks, &request.hosts, request.ignore_admin_excluded).await?;
        let results = self.on_hosts(&selection.members, HostAction::Start, false).await;
        Ok(SystemStartResp { results, absentranks: selection.absent_ranks, absenthosts: selection.absent_hosts })
    }

    /// Has every host of `members` do something with its engines, all hosts at once.
    pub(super) async fn on_hosts(&self, members: &[Member], action: HostAction, force: bool) -> Vec<RankResult> {
        let mut hosts: BTreeMap<&str, Vec<u32>> = BTreeMap::new();
        for member in members {
            hosts.entry(&member.address).or_default().push(member.rank);
        }
        let mut tasks = tokio::task::JoinSet::new();
        for (address, of_host) in hosts {
            let (this, address) = (self.clone(), address.to_string());
            tasks.spawn(async move {
                match this.on_host(&address, &of_host, action, force).await {
                    Ok(results) => results,
                    Err(error) => of_host.iter().map(|rank| failed(*rank, &address, action, &error)).collect(),
                }
            });
        }
        let mut results: Vec<RankResult> = tasks.join_all().await.into_iter().flatten().collect();
        results.sort_by_key(|result| result.rank);
        results
    }

    async fn on_host(
        &self,
        address: &str,
        of_host: &[u32],
        action: HostAction,
        force: bool,
    ) -> Result<Vec<RankResult>> {
        let check_mode = self.server.system()?.state().checker.enabled;
        let request = RanksReq { force, ranks: ranks::format(of_host.iter().copied()), check_mode };
        if address == self.server.address {
            let ctl = crate::ctl::Ctl::new(std::sync::Arc::clone(&self.server));
            let response: RanksResp = match action {
                HostAction::Prepare => ctl.prepare_shutdown(&request).await?,
                HostAction::Stop => ctl.stop(&request).await?,
                HostAction::Start => ctl.start(&request).await?,
                HostAction::Erase => ctl.reset_format(&request)?,
            };
            return Ok(response.results);
        }
        let mut client = self.server.caller.ctl(address).await?;
        let call = async {
            match action {
                HostAction::Prepare => client.prep_shutdown_ranks(request).await,
                HostAction::Stop => client.stop_ranks(request).await,
                HostAction::Start => client.start_ranks(request).await,
                HostAction::Erase => client.reset_format_ranks(request).await,
            }
        };
        match tokio::time::timeout(HOST_LIMIT, call).await {
            Ok(Ok(response)) => Ok(response.into_inner().results),
            Ok(Err(status)) => Err(error_of(&status).at(address)),
            Err(_) => Err(Der::TIMEDOUT.err(format!("{address} gave no answer within {HOST_LIMIT:?}"))),
        }
    }

    /// Writes into the database which of `members` have stopped.
    async fn record_stops(&self, members: &[Member], results: &[RankResult]) -> Result<()> {
        let system = self.server.replica()?;
        let stopped: BTreeSet<u32> =
            results.iter().filter(|result| !result.errored).map(|result| result.rank).collect();
        for member in members.iter().filter(|member| stopped.contains(&member.rank)) {
            system.commit(|state: &State| Ok(membership::on_stop(state, member))).await?;
        }
        Ok(())
    }
}

fn system_member(member: &Member) -> SystemMember {
    SystemMember {
        addr: member.address.clone(),
        uuid: member.uuid.to_string(),
        rank: member.rank,
        incarnation: member.incarnation,
        state: member.state.name().to_string(),
        fabric_uri: member.uri.clone(),
        fabric_contexts: member.contexts,
        info: member.info.clone(),
        fault_domain: member.fault_domain.clone(),
        last_update: time::timestamp(member.updated_s),
        secondary_fabric_uris: Vec::new(),
    }
}

fn failed(rank: u32, address: &str, action: HostAction, error: &daos_common::Error) -> RankResult {
    RankResult {
        rank,
        action: action.name().to_string(),
        errored: true,
        msg: error.to_string(),
        state: MemberState::Errored.name().to_string(),
        addr: address.to_string(),
    }
}
