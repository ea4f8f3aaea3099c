//! Calls of the management service to engines of other hosts: where the leader's own are down, or not in a new pool.

use super::server::Server;
use crate::base::reason;
use crate::system::member::{Member, MemberState};
use daos_common::{Der, Result};
use daos_proto::Message;
use daos_proto::control::status::error_of;
use daos_proto::ctl::{EngineCallReq, EngineCallResp};
use daos_proto::drpc::{Method, Module};
use std::time::Duration;

/// Hosts that are tried.
const ATTEMPTS: usize = 5;
/// Between looks whether the rank that was asked is still in the system.
const LOOK: Duration = Duration::from_millis(200);

impl Server {
    /// Has the first of some ranks that is up carry out a call. It goes to the next only if it can't have been carried out.
    ///
    /// # Errors
    /// `NO_SERVICE`: none is up; those of the call.
    pub(crate) async fn relay<R: Message + Default>(
        &self,
        ranks: &[u32],
        method: Method,
        request: &impl Message,
        limit: Duration,
    ) -> Result<R> {
        let state = self.system()?.state();
        let members = ranks.iter().filter_map(|rank| state.members.get(rank));
        let mut last = Der::NO_SERVICE.err("no engine that could be asked is up; see `dmg system query`");
        for member in members.filter(|it| is_up(it) && it.address != self.address).take(ATTEMPTS) {
            let Ok(mut client) = self.caller.ctl(&member.address).await else { continue };
            let call = EngineCallReq {
                sys: self.config.name.clone(),
                rank: member.rank,
                method: method as i32,
                body: request.encode_to_vec(),
                timeout_s: limit.as_secs() as u32,
            };
            let answer = tokio::select! {
                answer = client.engine_call(call) => answer.map_err(|status| error_of(&status)),
                _ = tokio::time::timeout(limit, self.loss_of(member.rank)) => Err(Der::TIMEDOUT.err("no answer; try again")),
            };
            match answer.map(|answer| answer.into_inner().body) {
                Ok(body) => {
                    reason::note(&body);
                    return R::decode(&*body)
                        .map_err(|error| Der::PROTO.err(format!("the answer to {method}: {error}")));
                }
                Err(error) if error.code() == Der::NO_SERVICE => {}
                Err(error) if matches!(error.code(), Der::NOSYS | Der::NO_PERM) => {
                    last = Der::NO_SERVICE.err(format!(
                        "no engine of the leading host can do it, and {} is of an older release",
                        member.address
                    ));
                }
                Err(error) => return Err(error.at(format!("rank {}", member.rank))),
            }
        }
        Err(last)
    }

    async fn loss_of(&self, rank: u32) {
        while self.replica().is_ok_and(|replica| replica.state().members.get(&rank).is_some_and(is_up)) {
            tokio::time::sleep(LOOK).await;
        }
    }

    /// Passes such a call to an engine of this host.
    ///
    /// # Errors
    /// `INVAL`: it is no call about pools; `NO_SERVICE`: the rank isn't up here; those of the call.
    pub(crate) async fn take_relayed(&self, call: EngineCallReq) -> Result<EngineCallResp> {
        self.check_name(&call.sys)?;
        let method = Method::from_numbers(Module::Mgmt, call.method).filter(|method| is_relayed(*method));
        let method =
            method.ok_or_else(|| Der::INVAL.err(format!("method {} is not passed on to engines", call.method)))?;
        let engine = self.instances.iter().find(|it| it.is_joined() && it.status().rank == Some(call.rank));
        let engine = engine.ok_or_else(|| Der::NO_SERVICE.err(format!("rank {} isn't up on this host", call.rank)))?;
        Ok(EngineCallResp {
            body: engine.call_encoded(method, call.body, Duration::from_secs(call.timeout_s.into())).await?,
        })
    }
}

fn is_up(member: &Member) -> bool {
    matches!(member.state, MemberState::Joined | MemberState::CheckerStarted)
}

/// An engine's rank, group map and secret are its own server's business.
fn is_relayed(method: Method) -> bool {
    method.name().starts_with("MGMT_POOL_")
        || matches!(
            method,
            Method::ListContainers | Method::ContSetOwner | Method::GroupStatusGet | Method::ChkLook | Method::ChkMend
        )
}
