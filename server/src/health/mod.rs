//! The health of the system, which any server can find out, with or without a quorum.
//!
//! It asks the replicas of the management service, and each host as soon as one of them has named it. Cost: one call to each host, all at
//! once, and one from there to each engine. Hosts that hang cost [`HOST_TIMEOUT`] together. Replicas also do this every [`PERIOD`].

mod causes;
mod diagnosis;
pub(crate) mod host;
pub(crate) mod metrics;
pub(crate) mod readiness;
#[cfg(test)]
mod tests;

use crate::node::server::Server;
use daos_common::{Der, Result};
use daos_proto::control::status::error_of;
use daos_proto::ctl::HealthReq;
use daos_proto::health::Condition;
use diagnosis::{Answer, Answers};
use futures_util::StreamExt;
use futures_util::stream::FuturesUnordered;
use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::{Duration, Instant};

const HOST_TIMEOUT: Duration = Duration::from_secs(5);
const PERIOD: Duration = Duration::from_secs(10);

/// Keeps the server's findings current.
pub(crate) async fn monitor(server: Arc<Server>) {
    loop {
        tokio::time::sleep(PERIOD).await;
        examine(&server).await;
    }
}

/// The conditions of the system now, the worst first.
pub(crate) async fn examine(server: &Arc<Server>) -> Vec<Condition> {
    let (began, mut answers) = (Instant::now(), Answers::new());
    let call = |host: String| async move { (ask(server, &host, began).await, host) };
    let mut asked: BTreeSet<String> = server.config.replicas.iter().cloned().collect();
    let mut calls: FuturesUnordered<_> = asked.iter().cloned().map(call).collect();
    while let Some((answer, host)) = calls.next().await {
        if let Some(view) = answer.as_ref().ok().and_then(|answer| answer.report.view.as_ref()) {
            for member in &view.members {
                if !diagnosis::is_retired(member) && asked.insert(member.host.clone()) {
                    calls.push(call(member.host.clone()));
                }
            }
        }
        answers.insert(host, answer);
    }
    let conditions = diagnosis::diagnose(&server.config.replicas, &answers);
    server.health.record(conditions.clone());
    conditions
}

async fn ask(server: &Arc<Server>, host: &str, began: Instant) -> Result<Answer> {
    let call = async {
        let client = if host == server.address { None } else { Some(server.caller.ctl(host).await?) };
        let sent = began.elapsed();
        let report = match client {
            None => host::report(server).await,
            Some(mut client) => {
                let answer = client.host_health(HealthReq { sys: server.config.name.clone() }).await;
                answer.map_err(|status| error_of(&status))?.into_inner()
            }
        };
        let earliest = sent + Duration::from_millis(report.busy_ms.into());
        let [low, high] =
            [began.elapsed(), earliest].map(|since| report.clock_ms.saturating_sub(since.as_millis() as i64));
        Ok(Answer { report, clock_ms: low..=high, received: Instant::now() })
    };
    let late = |_| Err(Der::TIMEDOUT.err(format!("no answer within {HOST_TIMEOUT:?}")));
    tokio::time::timeout(HOST_TIMEOUT, call).await.unwrap_or_else(late)
}
