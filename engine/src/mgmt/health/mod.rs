//! The engine's part of `dmg system health`: its own conditions, its devices, its targets, and the pools whose service it leads.
//!
//! All are asked at once, and whatever doesn't answer within [`TIMEOUT`] is a condition. Pools are named by UUID; the server puts their
//! labels in.

mod devices;
mod targets;

use crate::node::conditions::{self, Active};
use crate::node::state::Node;
use crate::pool::service::PoolService;
use crate::service::state::Service;
use daos_common::Rank;
use daos_proto::ctl::EngineHealthResp;
use daos_proto::health::{self, Condition, Kind, Severity};
use futures_util::future::{Either, join_all, join3, select};
use std::pin::pin;
use std::rc::Rc;
use std::time::Duration;

const TIMEOUT: Duration = Duration::from_secs(2);

/// What is wrong, as far as this engine knows.
pub(super) async fn report(service: &Service) -> EngineHealthResp {
    let (node, rank) = (&service.node, service.node.rank());
    let mut replicas: Vec<Rc<PoolService>> = service.pools.borrow().values().flatten().cloned().collect();
    replicas.retain(|pool| !pool.db.replica.has_ended());
    let confirm = replicas.iter().map(|pool| async move {
        (pool.db.is_founded() && within(node, pool.db.settled()).await?.is_ok()).then_some(pool)
    });
    let remotes = node.targets.borrow().clone();
    let ask = (0..).zip(&remotes).map(|(index, remote)| async move {
        let answer = within(node, remote.ask(&node.home, move |target| targets::conditions(target, rank))).await;
        answer.and_then(Result::ok).unwrap_or_else(|| vec![targets::silent(rank, index)])
    });
    let (leaders, of_targets, mut conditions) =
        join3(join_all(confirm), join_all(ask), devices::conditions(node)).await;
    conditions.extend(of_targets.into_iter().flatten());
    conditions.extend(node.conditions.active().into_iter().map(|active| raised(active, rank)));
    conditions.extend(health::of_log(&format!("rank {rank}"), daos_log::lost_lines()));
    conditions.extend(leaders.iter().flatten().flat_map(|pool| pool.pool_map.conditions(&service.cluster)));
    let uuid = |pool: &Rc<PoolService>| pool.db.pool().to_string();
    EngineHealthResp {
        status: 0,
        rank: rank.0,
        conditions,
        latencies_ms: devices::latencies_ms(node).into_iter().collect(),
        version: format!("{} (wire {})", env!("CARGO_PKG_VERSION"), daos_wire::VERSION),
        replicas: replicas.iter().map(uuid).collect(),
        leaders: leaders.into_iter().flatten().map(uuid).collect(),
    }
}

async fn within<T>(node: &Node, work: impl Future<Output = T>) -> Option<T> {
    match select(pin!(work), pin!(node.runtime.sleep(TIMEOUT))).await {
        Either::Left((outcome, _)) => Some(outcome),
        Either::Right(_) => None,
    }
}

fn raised(active: Active, rank: Rank) -> Condition {
    let age_ms = active.age().as_millis() as u64;
    let conditions::Condition { kind, severity, subject, detail, remedy } = active.condition;
    // Or it would be merged with those of other ranks.
    let subject = if subject.contains("rank") || kind == conditions::Kind::Operation {
        subject
    } else {
        format!("{subject} on rank {rank}")
    };
    let kind = match kind {
        conditions::Kind::Clock => Kind::Clock,
        conditions::Kind::Link => Kind::Link,
        conditions::Kind::Stall => Kind::Stall,
        conditions::Kind::ReadLease => Kind::ReadLease,
        conditions::Kind::ServiceReplica => Kind::ServiceReplica,
        conditions::Kind::ServiceSpace => Kind::ServiceSpace,
        conditions::Kind::Flapping => Kind::Flapping,
        conditions::Kind::Port => Kind::Port,
        conditions::Kind::Operation => Kind::Operation,
    };
    let severity = match severity {
        conditions::Severity::Warning => Severity::Warning,
        conditions::Severity::Error => Severity::Error,
    };
    let ranks = subject.strip_prefix("rank ").filter(|_| kind == Kind::Port).and_then(|rank| rank.parse().ok());
    Condition { age_ms, ..kind.found(severity, &subject, detail, remedy) }.of_ranks(ranks)
}
