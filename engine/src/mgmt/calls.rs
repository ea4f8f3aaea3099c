//! Calls of daos_server: dispatch, and those about the engine itself. Those about pools are in [`pools`], those
//! about block devices in [`devices`].
//!
//! A call about a pool is carried out where the pool's service is. daos_server asks any engine; the engine hands the
//! call on over the fabric, as it came ([`forwarded`]).

use super::answer::{done, run};
use super::{cont_space, devices, health, pools};
use crate::process::logging;
use crate::service::state::Service;
use daos_common::{Der, Rank, Result};
use daos_proto::drpc::{Method, Module, Reply, Status, decode_body};
use daos_proto::{ctl, mgmt};
use daos_wire::mgmt::{ForwardReply, ForwardRequest, GroupMember};
use std::rc::Rc;

/// Carries out one call.
pub async fn call(service: &Rc<Service>, method: Method, body: &[u8]) -> Reply {
    match method {
        Method::PingRank | Method::PrepShutdown => done::<mgmt::DaosResp>(method, Ok(Default::default())),
        Method::SetUp => {
            service.set_up();
            tracing::info!("rank {} is up", service.node.rank());
            done::<mgmt::DaosResp>(method, Ok(Default::default()))
        }
        Method::SetRank => {
            let request: mgmt::SetRankReq = decode_body(body)?;
            let set =
                service.node.set_rank(Rank(request.rank)).map(|()| service.cluster.set_joined(request.map_version));
            done::<mgmt::DaosResp>(method, set.map(|()| Default::default()))
        }
        Method::GroupUpdate => {
            let request: mgmt::GroupUpdateReq = decode_body(body)?;
            let member = |engine: mgmt::group_update_req::Engine| GroupMember {
                rank: Rank(engine.rank),
                uri: engine.uri,
                incarnation: engine.incarnation,
            };
            service.cluster.update_group(request.map_version, request.engines.into_iter().map(member).collect());
            done::<mgmt::GroupUpdateResp>(method, Ok(Default::default()))
        }
        Method::GroupStatusGet => {
            let _: mgmt::GetGroupStatusReq = decode_body(body)?;
            let dead_ranks = service.cluster.dead_ranks().iter().map(|rank| rank.0).collect();
            done(method, Ok(mgmt::GetGroupStatusResp { status: 0, dead_ranks }))
        }
        Method::SetLogMasks => {
            let request: ctl::SetLogMasksReq = decode_body(body)?;
            let mask = if request.reset_masks { String::new() } else { request.masks };
            done::<ctl::SetLogMasksResp>(method, logging::set_mask(&mask).map(|()| Default::default()))
        }
        Method::SetSecret => {
            let set = service.node.set_secret(decode_body(body)?).await;
            done::<mgmt::DaosResp>(method, set.map(|()| Default::default()))
        }
        Method::Health => done(method, Ok(health::report(service).await)),
        Method::ContSpace => done(method, Ok(cont_space::report(&service.node).await)),
        Method::ChkLook => run(method, body, |request| service.look(request)).await,
        Method::ChkMend => run(method, body, |request| service.mend(request)).await,
        _ => match devices::call(service, method, body).await {
            Some(reply) => reply,
            None => {
                if service.up.get() {
                    // If it isn't set in time, what needs an epoch is refused.
                    let _ = service.cluster.await_clock().await;
                }
                pools::call(service, method, body).await.unwrap_or(Err(Status::UnknownMethod))
            }
        },
    }
}

/// Carries out a call that another engine hands on: about a pool, only where its service is.
///
/// # Errors
/// `INVAL`: not a method; `PROTO`: malformed.
pub async fn forwarded(service: &Rc<Service>, request: ForwardRequest) -> Result<ForwardReply> {
    let method = i32::try_from(request.method).ok().and_then(|number| Method::from_numbers(Module::Mgmt, number));
    let method = method.ok_or_else(|| Der::INVAL.err(format!("no method has the number {}", request.method)))?;
    let answered = match method {
        Method::ChkLook | Method::ChkMend => call(service, method, &request.body).await,
        _ => pools::call_here(service, method, &request.body).await?,
    };
    let body = answered.map_err(|status| Der::PROTO.err(format!("{method}: {}", status.as_str_name())))?;
    Ok(ForwardReply { body })
}
