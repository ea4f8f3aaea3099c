//! Object requests, on the thread of the target that owns the shard.
//!
//! A request is checked whole before anything is touched: body, handle and right, map version, clock, keys, counts,
//! sizes against the data that came or the room there is. A malformed one is answered with an error and counted.

pub(crate) mod count;
pub(crate) mod diff;
mod entries;
mod fetch;
mod lease;
mod pipeline;
mod query;
pub mod session;
mod summary;
mod uncertainty;
pub(crate) mod update;
mod verify;

use crate::io::reply::{answer, fail, reply};
use crate::xstream::state::Target;
use daos_common::Der;
use daos_fabric::Incoming;
use daos_wire::Opcode;
use std::rc::Rc;

pub use crate::shard::transactions::Certain;
pub use crate::xstream::count_cache::Counts;

/// Serves one object request.
pub async fn serve(target: &Rc<Target>, opcode: Opcode, incoming: Incoming) {
    match opcode {
        Opcode::ObjUpdate => {
            let _timed = target.updates.begin_at(target.runtime.endpoint().looked_at());
            let outcome = update::update(target, &incoming).await;
            answer(target, incoming, outcome).await;
        }
        Opcode::ObjPunch => {
            let outcome = update::punch(target, &incoming).await;
            answer(target, incoming, outcome).await;
        }
        Opcode::ObjFetch => {
            let _timed = target.fetches.begin_at(target.runtime.endpoint().looked_at());
            fetch::fetch(target, incoming).await;
        }
        Opcode::ObjList => {
            let outcome = Box::pin(query::list(target, &incoming)).await;
            answer(target, incoming, outcome).await;
        }
        Opcode::ObjQueryKey => {
            let outcome = query::query_key(target, &incoming).await;
            answer(target, incoming, outcome).await;
        }
        Opcode::ObjQueryMany => {
            let outcome = Box::pin(summary::query_many(target, &incoming)).await;
            answer(target, incoming, outcome).await;
        }
        Opcode::ObjEntries => {
            let outcome = Box::pin(entries::read(target, &incoming)).await;
            answer(target, incoming, outcome).await;
        }
        Opcode::LeaseAcquire => {
            let outcome = Box::pin(lease::acquire(target, &incoming)).await;
            reply(target, incoming, outcome);
        }
        Opcode::LeaseRelease => {
            let outcome = Box::pin(lease::release(target, &incoming)).await;
            reply(target, incoming, outcome);
        }
        Opcode::LeaseWatch => Box::pin(lease::watch(target, incoming)).await,
        Opcode::ObjKeyAnchor => {
            let outcome = Box::pin(query::key_anchor(target, &incoming)).await;
            answer(target, incoming, outcome).await;
        }
        Opcode::ObjPipeline => {
            let outcome = Box::pin(pipeline::run(target, &incoming)).await;
            answer(target, incoming, outcome).await;
        }
        Opcode::TxValidate => {
            let outcome = Box::pin(uncertainty::validate(target, &incoming)).await;
            answer(target, incoming, outcome).await;
        }
        Opcode::ObjVerify => {
            let outcome = Box::pin(verify::verify(target, &incoming)).await;
            answer(target, incoming, outcome).await;
        }
        other => {
            let message = format!("{other:?} is served by context 0, not by target {}", target.index);
            fail(target, incoming, &Der::BAD_TARGET.err(message));
        }
    }
}
