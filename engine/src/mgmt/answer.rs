//! Answers to daos_server: a status, with the error's message behind it.

use daos_common::{Error, Result};
use daos_proto::drpc::{Method, Reason, Reply, decode_body};
use daos_proto::{Message, chk, ctl, mgmt};
use std::future::Future;

/// An answer with a status of its own.
pub trait Answer: Message + Default {
    /// The answer that says only that it failed.
    fn failed(status: i32) -> Self;
}

macro_rules! answers {
    ($($name:ty),* $(,)?) => {
        $(impl Answer for $name {
            fn failed(status: i32) -> Self {
                let mut answer = Self::default();
                answer.status = status;
                answer
            }
        })*
    };
}

answers!(
    mgmt::DaosResp,
    mgmt::GroupUpdateResp,
    mgmt::GetGroupStatusResp,
    mgmt::PoolCreateResp,
    mgmt::PoolDestroyResp,
    mgmt::PoolEvictResp,
    mgmt::PoolQueryResp,
    mgmt::PoolQueryTargetResp,
    mgmt::PoolSetPropResp,
    mgmt::PoolGetPropResp,
    mgmt::ListContResp,
    mgmt::AclResp,
    mgmt::PoolExcludeResp,
    mgmt::PoolDrainResp,
    mgmt::PoolExtendResp,
    mgmt::PoolReintResp,
    mgmt::OkToStopResp,
    mgmt::PoolResizeResp,
    ctl::SetLogMasksResp,
    ctl::BioHealthResp,
    ctl::EngineHealthResp,
    ctl::ContSpaceResp,
    ctl::SmdDevResp,
    ctl::SmdPoolResp,
    ctl::DevManageResp,
    chk::LookResp,
);

/// The reply for an outcome; an error is logged, and its message follows the answer.
pub fn done<A: Answer>(method: Method, outcome: Result<A>) -> Reply {
    Ok(outcome.map(|answer| answer.encode_to_vec()).unwrap_or_else(|error| {
        tracing::error!("{method}: {error}");
        let reason = Reason { rc: error.rc(), text: error.message().to_owned() };
        [A::failed(error.rc()).encode_to_vec(), reason.encode_to_vec()].concat()
    }))
}

/// Decodes a call's body, runs it and encodes the answer.
pub async fn run<Q, A, Fut>(method: Method, body: &[u8], job: impl FnOnce(Q) -> Fut) -> Reply
where
    Q: Message + Default,
    A: Answer,
    Fut: Future<Output = Result<A, Error>>,
{
    let request = decode_body(body)?;
    done(method, job(request).await)
}
