//! The members that a request names by ranks and hosts.

use crate::system::member::{Member, MemberState};
use crate::system::membership::predecessor;
use crate::system::ranks;
use crate::system::state::State;
use daos_common::{Der, Result};
use futures_util::future::join_all;
use std::collections::{BTreeMap, BTreeSet};
use std::net::SocketAddr;
use std::time::Duration;

const RESOLVE_TIMEOUT: Duration = Duration::from_secs(5);

/// Members that a request selects, and what it named that isn't there.
pub(super) struct Selection {
    pub members: Vec<Member>,
    pub absent_ranks: String,
    pub absent_hosts: String,
}

/// The members that ranks and hosts name; all where neither does.
///
/// # Errors
/// `INVAL` for a rank set that isn't one.
pub(super) async fn select(state: &State, rank_text: &str, host_text: &str) -> Result<Selection> {
    let ranks_asked = ranks::parse(rank_text)?;
    let hosts_asked: BTreeSet<&str> = host_text.split(',').map(str::trim).filter(|host| !host.is_empty()).collect();
    let is_named = |member: &Member, host: &str| {
        member.address == host || member.address.rsplit_once(':').is_some_and(|(name, _)| name == host)
    };
    let mut unknown = hosts_asked.clone();
    unknown.retain(|host| !state.members.values().any(|member| is_named(member, host)));
    let mut names = unknown.clone();
    names.extend(state.members.values().filter(|_| !unknown.is_empty()).map(|member| member.address.as_str()));
    let resolved = resolve(names).await;
    let of_host = |member: &Member, host: &str| match unknown.contains(host) {
        true => !resolved[host].is_disjoint(&resolved[member.address.as_str()]),
        false => is_named(member, host),
    };
    // A retired host may have been added again.
    let has_successor = |it: &Member| {
        it.state == MemberState::AdminExcluded
            && predecessor(state, &it.address, &it.uri).is_some_and(|last| last.rank != it.rank)
    };
    let all = ranks_asked.is_empty() && hosts_asked.is_empty();
    let wanted = |member: &&Member| {
        all || ranks_asked.contains(&member.rank)
            || (hosts_asked.iter().any(|host| of_host(member, host)) && !has_successor(member))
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

/// The members that a request selects to be stopped or started: without those that an administrator excluded, which
/// must not be asked for by name unless `ignore` is set.
///
/// # Errors
/// `INVAL` for a rank set that isn't one; `EXCLUDED` naming the ranks.
pub(super) async fn select_operable(
    state: &State,
    rank_text: &str,
    host_text: &str,
    ignore: bool,
) -> Result<Selection> {
    let mut selection = select(state, rank_text, host_text).await?;
    let is_excluded = |member: &Member| member.state == MemberState::AdminExcluded;
    let excluded = ranks::format(selection.members.iter().filter(|it| is_excluded(it)).map(|it| it.rank));
    let by_name = !rank_text.is_empty() || !host_text.is_empty();
    if by_name && !ignore && !excluded.is_empty() {
        return Err(Der::EXCLUDED.err(format!(
            "excluded by an administrator: ranks {excluded}; leave them out, or run `dmg system clear-exclude` first"
        )));
    }
    selection.members.retain(|member| !is_excluded(member));
    Ok(selection)
}

/// The addresses of each `host:port`. Members are known by address, but for the replicas of the management service.
async fn resolve(names: BTreeSet<&str>) -> BTreeMap<&str, BTreeSet<SocketAddr>> {
    let lookups: Vec<_> = names
        .iter()
        .map(|name| tokio::time::timeout(RESOLVE_TIMEOUT, tokio::net::lookup_host(name.to_string())))
        .collect();
    let found = join_all(lookups).await.into_iter().map(|found| found.into_iter().flatten().flatten().collect());
    names.into_iter().zip(found).collect()
}
