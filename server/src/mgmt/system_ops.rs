//! The system as a whole: who is in it, stopping and starting it, its attributes and properties.

use super::Mgmt;
use super::exclude::select_operable;
use crate::base::time;
use crate::system::member::{Member, MemberState};
use crate::system::properties::{READ_ONLY, SETTABLE, check_property, property, self_heal_policy};
use crate::system::ranks;
use crate::system::state::{Change, State};
use daos_common::{Der, Result};
use daos_proto::control::status::error_of;
use daos_proto::ctl::{RanksReq, RanksResp};
use daos_proto::mgmt::{
    DaosResp, LeaderQueryReq, LeaderQueryResp, SystemGetAttrReq, SystemGetAttrResp, SystemGetPropReq,
    SystemGetPropResp, SystemMember, SystemQueryReq, SystemQueryResp, SystemSetAttrReq, SystemSetPropReq,
    SystemStartReq, SystemStartResp, SystemStopReq, SystemStopResp,
};
use daos_proto::shared::RankResult;
use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

/// Limit of stopping or starting the engines of one host.
const HOST_LIMIT: Duration = Duration::from_secs(120);
/// Longest name and value of an attribute, bytes.
const ATTRIBUTE_MAX: usize = 4096;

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

/// Members that a request selects, and what it named that isn't there.
pub(super) struct Selection {
    pub members: Vec<Member>,
    pub absent_ranks: String,
    pub absent_hosts: String,
}

impl Mgmt {
    /// The replica of the system database that leads, all replicas, and those that don't answer.
    ///
    /// # Errors
    /// `CONTROL_INCOMPAT` for another system; those of [`Server::replica`](crate::server::Server::replica).
    pub async fn leader_query(&self, request: &LeaderQueryReq) -> Result<LeaderQueryResp> {
        self.check_name(&request.sys)?;
        let replica = self.server.replica()?;
        let (current_leader, down_replicas) = (replica.leader().unwrap_or_default(), replica.down().await);
        Ok(LeaderQueryResp { current_leader, replicas: self.server.config.replicas.clone(), down_replicas })
    }

    /// The members of the system.
    ///
    /// # Errors
    /// `INVAL` for a rank set that isn't one; those of the database.
    pub fn system_query(&self, request: &SystemQueryReq) -> Result<SystemQueryResp> {
        let state = self.checked(&request.sys)?;
        let selection = select(&state, &request.ranks, &request.hosts)?;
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
        let state = self.checked(&request.sys)?;
        let selection = select_operable(&state, &request.ranks, &request.hosts, request.ignore_admin_excluded)?;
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
            self.record(&results, MemberState::Stopped).await?;
        }
        Ok(SystemStopResp { results, absentranks: selection.absent_ranks, absenthosts: selection.absent_hosts })
    }

    /// Starts engines: all, or those of the ranks or hosts named.
    ///
    /// # Errors
    /// As [`Mgmt::system_stop`].
    pub async fn system_start(&self, request: &SystemStartReq) -> Result<SystemStartResp> {
        let state = self.checked(&request.sys)?;
        if request.check_mode && !state.checker.enabled {
            return Err(Der::NOTAPPLICABLE.err("checks are not enabled; run `dmg check enable`"));
        }
        let selection = select_operable(&state, &request.ranks, &request.hosts, request.ignore_admin_excluded)?;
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
        let check_mode = self.system()?.state().checker.enabled;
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

    /// Writes into the database what became of the ranks.
    async fn record(&self, results: &[RankResult], next: MemberState) -> Result<()> {
        let system = self.replica()?;
        for result in results.iter().filter(|result| !result.errored) {
            let become_it = |state: &State| Ok(state.member_becoming(result.rank, next, "").map(Change::UpdateMember));
            system.commit(become_it).await?;
        }
        Ok(())
    }

    /// Sets attributes; an empty value deletes.
    ///
    /// # Errors
    /// `INVAL` for an empty or oversized one; those of the database.
    pub async fn set_attributes(&self, request: &SystemSetAttrReq) -> Result<DaosResp> {
        self.checked(&request.sys)?;
        for (name, value) in &request.attributes {
            if name.is_empty() || name.len() > ATTRIBUTE_MAX || value.len() > ATTRIBUTE_MAX {
                return Err(Der::INVAL.err(format!(
                    "attribute {name:?}: a name has 1 to {ATTRIBUTE_MAX} bytes, a value at most as many"
                )));
            }
        }
        let change = Change::SetAttributes(request.attributes.clone().into_iter().collect());
        self.replica()?.commit(|_| Ok(Some(change.clone()))).await?;
        Ok(DaosResp { status: 0 })
    }

    /// Attributes: those named, or all.
    ///
    /// # Errors
    /// `NONEXIST` for one that isn't set.
    pub fn get_attributes(&self, request: &SystemGetAttrReq) -> Result<SystemGetAttrResp> {
        let state = self.checked(&request.sys)?;
        let all = || state.attributes.clone().into_iter().collect();
        let attributes = match request.keys.is_empty() {
            true => all(),
            false => named(&request.keys, "attribute", |key| state.attributes.get(key).cloned())?,
        };
        Ok(SystemGetAttrResp { attributes })
    }

    /// Sets properties.
    ///
    /// # Errors
    /// `INVAL` for one that isn't known or can't be set, or for a value that isn't allowed.
    pub async fn set_properties(&self, request: &SystemSetPropReq) -> Result<DaosResp> {
        self.checked(&request.sys)?;
        for (name, value) in &request.properties {
            check_property(name, value)?;
        }
        let change = Change::SetProperties(request.properties.clone().into_iter().collect());
        self.replica()?.commit(|_| Ok(Some(change.clone()))).await?;
        Ok(DaosResp { status: 0 })
    }

    /// Properties: those named, or all.
    ///
    /// # Errors
    /// `NONEXIST` for one that isn't known.
    pub fn get_properties(&self, request: &SystemGetPropReq) -> Result<SystemGetPropResp> {
        let state = self.checked(&request.sys)?;
        let value = |key: &str| property(&state, key);
        let all = || SETTABLE.iter().map(|(name, _)| *name).chain(READ_ONLY);
        let keys: Vec<String> = match request.keys.is_empty() {
            true => all().map(str::to_string).collect(),
            false => request.keys.clone(),
        };
        Ok(SystemGetPropResp { properties: named(&keys, "property", value)? })
    }
}

fn named(
    keys: &[String],
    what: &str,
    value: impl Fn(&str) -> Option<String>,
) -> Result<std::collections::HashMap<String, String>> {
    keys.iter()
        .map(|key| match value(key) {
            Some(value) => Ok((key.clone(), value)),
            None => Err(Der::NONEXIST.err(format!("system {what} {key:?} doesn't exist"))),
        })
        .collect()
}

/// The members that ranks and hosts name; all where neither does.
///
/// # Errors
/// `INVAL` for a rank set that isn't one.
pub(super) fn select(state: &State, rank_text: &str, host_text: &str) -> Result<Selection> {
    let ranks_asked = ranks::parse(rank_text)?;
    let hosts_asked: BTreeSet<&str> = host_text.split(',').map(str::trim).filter(|host| !host.is_empty()).collect();
    let of_host = |member: &Member, host: &str| {
        member.address == host || member.address.rsplit_once(':').is_some_and(|(name, _)| name == host)
    };
    let all = ranks_asked.is_empty() && hosts_asked.is_empty();
    let wanted = |member: &&Member| {
        all || ranks_asked.contains(&member.rank) || hosts_asked.iter().any(|host| of_host(member, host))
    };
    let members: Vec<Member> = state.members.values().filter(wanted).cloned().collect();
    let absent_ranks = ranks_asked.iter().copied().filter(|rank| !state.members.contains_key(rank));
    let absent_hosts: Vec<&str> = hosts_asked
        .iter()
        .copied()
        .filter(|host| !state.members.values().any(|member| of_host(member, host)))
        .collect();
    Ok(Selection { members, absent_ranks: ranks::format(absent_ranks), absent_hosts: absent_hosts.join(",") })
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
