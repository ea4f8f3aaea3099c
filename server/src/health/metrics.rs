//! The system's health and the containers' space in Prometheus's text format. packaging/prometheus/alerts.yml has the rules.

use crate::node::server::Server;
use daos_proto::ctl::ContSpaceResp;
use daos_proto::drpc::Method;
use daos_proto::health::{Condition, Kind, Severity};
use futures_util::future::join_all;
use std::time::Duration;

/// Most conditions of one kind that have a series of their own.
const SERIES_MAX: usize = 50;

/// The metrics of these conditions, which are in the order of their severity.
pub(crate) fn text(system: &str, conditions: &[Condition]) -> String {
    let (system, mut counts, mut ages) = (format!("system={}", quoted(system)), Vec::new(), Vec::new());
    for kind in Kind::ALL.iter().map(|kind| kind.name()) {
        let (own, labels) = (|| conditions.iter().filter(|it| it.kind == kind), format!("{system},kind=\"{kind}\""));
        for it in own().take(SERIES_MAX) {
            ages.push((
                format!("{labels},severity=\"{}\",subject={}", it.severity().name(), quoted(&it.subject)),
                it.age_ms / 1000,
            ));
        }
        counts.push((labels, own().count() as u64));
    }
    [
        gauge(
            "system_health_status",
            "0: healthy, 1: warning, 2: error",
            &[(system, Severity::worst(conditions) as u64)],
        ),
        gauge("system_health_conditions", "conditions that hold", &counts),
        gauge("system_health_condition_age_seconds", "how long a condition has held", &ages),
    ]
    .concat()
}

/// What containers use on the engines of this host. One that is slow to answer is left out.
pub(crate) async fn container_space(server: &Server) -> String {
    let calls =
        server.instances.iter().map(|it| it.call::<ContSpaceResp>(Method::ContSpace, &(), Duration::from_secs(2)));
    let mut series = Vec::new();
    for (answer, instance) in join_all(calls.collect::<Vec<_>>()).await.into_iter().zip(&server.instances) {
        let Some((answer, rank)) = answer.ok().zip(instance.status().rank) else { continue };
        let labelled = answer
            .containers
            .into_iter()
            .map(|it| (format!("container={},pool={},rank=\"{rank}\"", quoted(&it.uuid), quoted(&it.pool)), it.bytes));
        series.extend(labelled);
    }
    gauge("engine_pool_container_used_bytes", "what a container takes on an engine", &series)
}

fn gauge(name: &str, help: &str, series: &[(String, u64)]) -> String {
    let head = series.first().map(|_| format!("# HELP {name} {help}\n# TYPE {name} gauge\n"));
    head.into_iter().chain(series.iter().map(|(labels, value)| format!("{name}{{{labels}}} {value}\n"))).collect()
}

fn quoted(text: &str) -> String {
    format!("\"{}\"", text.replace('\\', "\\\\").replace('"', "\\\"").replace('\n', "\\n"))
}
