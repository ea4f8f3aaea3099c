//! Keeps the engines of this host supplied with the group map: which ranks the system has, and where they are.
//!
//! The engines hand a new version on to those of other hosts. So the host that leads the management service tells its engines at
//! once; the others tell theirs when they join, and ask now and then. When many engines join or die together, every one of them makes
//! a version: an engine that has a map gets only the newest, at most one each [`GROUP_UPDATE_GAP`].

use crate::engine::instance::Instance;
use crate::node::server::{LOG_EVERY, Server};
use crate::system::membership::group_map;
use daos_common::Result;
use daos_proto::drpc::GROUP_UPDATE_GAP;
use daos_proto::mgmt::{GroupUpdateReq, SystemQueryReq, group_update_req};
use std::sync::Arc;
use std::time::{Duration, Instant};
use tokio::task::JoinSet;

/// After a failed update.
const RETRY: Duration = Duration::from_millis(500);
/// How often a server that doesn't lead asks for the map.
const POLL: Duration = Duration::from_secs(2);

/// What an engine was told last.
#[derive(Clone, Copy)]
struct Told {
    version: u32,
    /// The engine's process.
    pid: Option<u32>,
    at: Instant,
}

impl Told {
    /// When an engine is to be told of a version; `None`: it knows.
    fn due(last: Option<Told>, version: u32, pid: Option<u32>, now: Instant) -> Option<Instant> {
        match last.filter(|last| last.pid == pid) {
            None => Some(now),
            Some(last) if last.version == version => None,
            Some(last) => Some(now.max(last.at + GROUP_UPDATE_GAP)),
        }
    }
}

/// Tells the engines of this host, for ever.
pub async fn distribute(server: Arc<Server>) {
    let mut told: Vec<Option<Told>> = vec![None; server.instances.len()];
    let (mut failures, mut seen) = (0_u32, None);
    loop {
        let joined: Vec<_> = server.instances.iter().filter(|instance| instance.is_joined()).cloned().collect();
        let outcome = match joined.is_empty() {
            true => Ok(None),
            false => tell(&server, &joined, &mut told).await,
        };
        let again = match outcome {
            Ok(next) => {
                failures = 0;
                let poll = (server.system().is_err() && !joined.is_empty()).then(|| Instant::now() + POLL);
                [next, poll].into_iter().flatten().min()
            }
            Err(error) => {
                if failures.is_multiple_of(LOG_EVERY) {
                    tracing::warn!("group map not delivered: {error}");
                }
                failures += 1;
                Some(Instant::now() + RETRY)
            }
        };
        wait_for_change(&server, again, &mut seen).await;
    }
}

/// Waits until engines of this host may lack the map, or for a time.
async fn wait_for_change(server: &Server, until: Option<Instant>, seen: &mut Option<(u32, bool)>) {
    let system = server.replica().ok();
    let map_changed = async {
        match &system {
            Some(system) => system.map_changed(seen).await,
            None => std::future::pending().await,
        }
    };
    let timer = async {
        match until {
            Some(until) => tokio::time::sleep_until(until.into()).await,
            None => std::future::pending().await,
        }
    };
    tokio::select! {
        () = server.group_awaited() => {}
        () = map_changed => {}
        () = timer => {}
    }
}

/// Tells the engines that are due; when the next one is.
async fn tell(server: &Arc<Server>, engines: &[Arc<Instance>], told: &mut [Option<Told>]) -> Result<Option<Instant>> {
    let map = match server.system() {
        Ok(system) => group_map(&system.state()),
        Err(_) => fetch(server).await?,
    };
    let (now, version) = (Instant::now(), map.map_version);
    let (mut calls, mut next) = (JoinSet::new(), None::<Instant>);
    for instance in engines {
        let pid = instance.status().pid;
        match Told::due(told.get(instance.index).copied().flatten(), version, pid, now) {
            None => {}
            Some(due) if due > now => next = Some(next.map_or(due, |next| next.min(due))),
            Some(_) => {
                let (instance, map) = (Arc::clone(instance), map.clone());
                calls.spawn(async move { (instance.index, pid, instance.group_update(&map).await) });
            }
        }
    }
    let mut result = Ok(next);
    for (index, pid, outcome) in calls.join_all().await {
        match outcome {
            Ok(()) => told[index] = Some(Told { version, pid, at: now }),
            Err(error) => result = Err(error),
        }
    }
    result
}

/// The map from the host that leads.
async fn fetch(server: &Server) -> Result<GroupUpdateReq> {
    let query = SystemQueryReq { sys: server.config.name.clone(), ..Default::default() };
    let response = server
        .ask_leader(|mut client| {
            let query = query.clone();
            async move { client.system_query(query).await }
        })
        .await?;
    let engines = response
        .members
        .into_iter()
        .filter(|member| !matches!(member.state.as_str(), "awaitformat" | "excluded" | "adminexcluded"))
        .map(|member| group_update_req::Engine {
            rank: member.rank,
            uri: member.fabric_uri,
            incarnation: member.incarnation,
        })
        .collect();
    Ok(GroupUpdateReq { map_version: u32::try_from(response.data_version).unwrap_or(u32::MAX), engines })
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Aim: a new process is told at once, and so is the first change for a while; those that follow it wait.
    #[test]
    fn when_an_engine_is_told() {
        let now = Instant::now();
        let last = Some(Told { version: 7, pid: Some(1), at: now });
        assert_eq!(Told::due(None, 7, Some(1), now), Some(now));
        assert_eq!(Told::due(last, 7, Some(2), now), Some(now));
        assert_eq!(Told::due(last, 7, Some(1), now), None);
        assert_eq!(Told::due(last, 8, Some(1), now), Some(now + GROUP_UPDATE_GAP));
        let later = now + 2 * GROUP_UPDATE_GAP;
        assert_eq!(Told::due(last, 8, Some(1), later), Some(later));
    }
}
