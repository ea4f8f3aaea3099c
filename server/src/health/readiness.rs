//! Readiness: this host's engines have joined, and the pools have been whole since. Then the next host may be taken down.
//!
//! It lasts until an engine's state changes, so the faults of other hosts don't end it, and probes then cost nothing.

use crate::engine::instance::Status;
use crate::node::server::Server;
use daos_proto::health::{Condition, Kind, Severity};
use std::sync::Arc;
use std::time::{Duration, Instant};
use tokio::sync::{Mutex, watch};

/// How long a negative answer is repeated.
const FRESH: Duration = Duration::from_secs(1);
/// Conditions under which a pool may lack redundancy.
const WAITED_FOR: [Kind; 8] = [
    Kind::Target,
    Kind::Degraded,
    Kind::Rebuild,
    Kind::RebuildStuck,
    Kind::ServiceQuorum,
    Kind::ServiceReplica,
    Kind::ManagementQuorum,
    Kind::Unknown,
];

enum Finding {
    /// While none of these engines changes.
    Ready(Vec<watch::Receiver<Status>>),
    Waiting {
        reason: String,
        at: Instant,
    },
}

#[derive(Default)]
pub(crate) struct Readiness(Mutex<Option<Finding>>);

impl Readiness {
    /// Why the host isn't ready.
    pub(crate) async fn obstacle(&self, server: &Arc<Server>) -> Option<String> {
        let mut last = self.0.lock().await;
        match &*last {
            Some(Finding::Ready(engines)) if engines.iter().all(|it| matches!(it.has_changed(), Ok(false))) => {
                return None;
            }
            Some(Finding::Waiting { reason, at }) if at.elapsed() < FRESH => return Some(reason.clone()),
            _ => {}
        }
        let engines = server.instances.iter().map(|instance| instance.watch()).collect();
        if let Some(absent) = server.instances.iter().find(|instance| !instance.is_joined()) {
            return Some(format!("engine {} hasn't joined", absent.index));
        }
        // The port is open to all, so the answer names no pool or host.
        let found = super::examine(server).await.into_iter().find(is_waited_for);
        let reason = found.map(|it| format!("`dmg system health` lists {}", it.kind));
        *last = Some(
            reason.clone().map_or(Finding::Ready(engines), |reason| Finding::Waiting { reason, at: Instant::now() }),
        );
        reason
    }
}

fn is_waited_for(condition: &Condition) -> bool {
    // Targets of retired ranks are only a notice.
    let awaits_reintegration = condition.kind == Kind::TargetsOut.name() && condition.severity() != Severity::Notice;
    awaits_reintegration || WAITED_FOR.iter().any(|kind| condition.kind == kind.name())
}
