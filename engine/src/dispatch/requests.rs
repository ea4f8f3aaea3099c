//! The request loop of context 0.

use super::reply::encode;
use super::{access, debug, pool};
use crate::mgmt::calls;
use crate::service::state::Service;
use daos_common::{Der, Result};
use daos_datapath::dispatch::requests::ping;
use daos_datapath::runtime::budget::Budget;
use daos_datapath::runtime::log_scope::LogScope;
use daos_fabric::Incoming;
use daos_wire as wire;
use daos_wire::{Opcode, Right};
use futures_util::future::LocalBoxFuture;
use std::rc::Rc;

/// Requests of clients worked on at once; more wait for their turn.
const IN_FLIGHT_REQUESTS: u64 = 4096;

/// Takes each request into a task of its own. Those of engines never wait behind clients, or a busy rank would be taken for dead.
pub(crate) async fn accept(service: Rc<Service>) {
    let endpoint = service.node.runtime.endpoint().clone();
    let requests = Budget::new(IN_FLIGHT_REQUESTS);
    loop {
        let incoming = endpoint.accept().await;
        let scope = LogScope::request(incoming.opcode, incoming.message.body());
        let is_urgent =
            Opcode::from_number(incoming.opcode).is_some_and(|it| it == Opcode::Ping || it.right() == Right::Engine);
        let (own, requests) = (service.clone(), requests.clone());
        let task = async move {
            let held = if is_urgent { None } else { Some(requests.take(1).await) };
            serve(&own, incoming).await;
            drop(held);
        };
        service.node.runtime.spawn(scope.over(task)).detach();
    }
}

async fn serve(service: &Rc<Service>, incoming: Incoming) {
    if incoming.opcode == Opcode::Ping as u16 {
        return ping(incoming);
    }
    let outcome = match Opcode::from_number(incoming.opcode) {
        Some(opcode) => {
            tracing::debug!("{opcode:?}");
            match access::authorize(service, opcode, &incoming).await {
                Ok(()) => execute(service.clone(), opcode, incoming.message.body().to_vec()).await,
                Err(error) => Err(error),
            }
        }
        None => Err(Der::UNREG.err(format!("no operation has the number {}", incoming.opcode))),
    };
    service.counters.service_requests.add(1);
    match outcome {
        Ok(body) => incoming.reply(&body, &[]),
        Err(error) => {
            service.counters.errors.add(1);
            if matches!(error.code(), Der::PROTO | Der::UNREG) {
                service.counters.malformed.add(1);
            }
            tracing::debug!("operation {}: {error}", incoming.opcode);
            incoming.fail(&error);
        }
    }
}

/// Carries out an operation of context 0, whoever asks for it.
pub fn execute(service: Rc<Service>, opcode: Opcode, body: Vec<u8>) -> LocalBoxFuture<'static, Result<Vec<u8>>> {
    Box::pin(async move {
        let served_early = matches!(opcode, Opcode::RankInfo | Opcode::GroupMap | Opcode::GroupMapFetch);
        if !served_early && !service.up.get() {
            return Err(Der::INPROGRESS.err("the engine is not up yet; daos_server has not released it"));
        }
        access::check_open(&service, opcode)?;
        if !served_early
            && !matches!(
                opcode,
                Opcode::Swim | Opcode::ClockRead | Opcode::LinkProbe | Opcode::Detour | Opcode::PoolReplicate
            )
        {
            service.cluster.await_clock().await?;
        }
        match opcode {
            Opcode::ClockRead => encode(Ok(service.cluster.tell_clock())),
            Opcode::LinkProbe => encode(wire::decode(&body).map(|probe| service.cluster.hear_link_probe(probe))),
            Opcode::ProbesFailed => {
                encode(wire::decode(&body).map(|report| service.cluster.hear_failed_probes(report)))
            }
            Opcode::Detour => service.cluster.pass_on(wire::decode(&body)?).await,
            Opcode::RankInfo => encode(service.node.rank_info(&wire::decode(&body)?)),
            Opcode::GroupMap => encode(Ok(service.cluster.learn_group(wire::decode(&body)?))),
            Opcode::GroupMapFetch => encode(Ok(service.cluster.whole_group())),
            Opcode::Relay => encode(service.cluster.relay_here(wire::decode(&body)?).await),
            Opcode::Swim => encode(service.cluster.hear_swim(&wire::decode(&body)?)),
            Opcode::Debug => encode(debug::debug(&service, wire::decode(&body)?).await),
            Opcode::PoolFind => encode(service.node.pool_find(wire::decode(&body)?).await),
            Opcode::PoolServiceRanks => encode(service.shards.service_ranks(wire::decode(&body)?)),
            Opcode::PoolList => encode(service.node.pool_list(wire::decode(&body)?).await),
            Opcode::TargetCreate => encode(service.target_create(wire::decode(&body)?).await),
            Opcode::TargetCreateUpgraded | Opcode::TargetCreateBalanced => {
                encode(service.target_create_upgraded(wire::decode(&body)?).await)
            }
            Opcode::TargetDestroy => {
                let request: wire::mgmt::TargetDestroyRequest = wire::decode(&body)?;
                service.cancel_creation(request.pool).await?;
                encode(service.target_destroy(request).await)
            }
            Opcode::TargetUpgrade => encode(service.shards.upgrade_stores(wire::decode(&body)?).await),
            Opcode::TargetInspect => encode(service.shards.inspect_targets(wire::decode(&body)?).await),
            Opcode::TargetRenew => {
                let _changing = service.changing.lock().await;
                encode(service.shards.renew_targets(wire::decode(&body)?).await)
            }
            Opcode::TargetWidths => encode(Ok(service.shards.group_widths(wire::decode(&body)?).await)),
            Opcode::TargetGrow => {
                let _changing = service.changing.lock().await;
                encode(service.shards.grow_stores(wire::decode(&body)?).await)
            }
            Opcode::MgmtForward => encode(calls::forwarded(&service, wire::decode(&body)?).await),
            Opcode::PoolTargetQuery => encode(service.shards.target_space(wire::decode(&body)?).await),
            Opcode::PoolHandleRevoke => encode(service.shards.handle_revoke(wire::decode(&body)?).await),
            Opcode::ContTargetHistory => encode(service.shards.cont_history(wire::decode(&body)?).await),
            Opcode::ContTargetUsage => encode(service.shards.cont_usage(wire::decode(&body)?).await),
            Opcode::PoolReplicas => encode(service.learn_replicas(wire::decode(&body)?).await),
            Opcode::PoolMapPush => encode(service.shards.learn_pool_map(wire::decode(&body)?).await),
            Opcode::ContTargetDestroy => encode(service.shards.cont_target_destroy(wire::decode(&body)?).await),
            _ => pool::execute(&service, opcode, &body).await,
        }
    })
}
