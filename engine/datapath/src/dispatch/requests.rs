//! The request loop of a target: admission control, then dispatch by opcode.

use crate::background::upgrade;
use crate::dtx;
use crate::files::registration;
use crate::io::reply;
use crate::object::diff;
use crate::rebuild::{discovery, scan, source};
use crate::rebuild::{small_objects, stale_dkeys};
use crate::runtime::access;
use crate::runtime::boxed::boxed;
use crate::runtime::log_scope::LogScope;
use crate::runtime::mailbox::yield_now;
use crate::xstream::state::Target;
use daos_common::Der;
use daos_common::Result;
use daos_fabric::Incoming;
use daos_wire::Opcode;
use daos_wire::object::ObjRegisterRequest;
use futures_util::poll;
use std::pin::Pin;
use std::rc::Rc;
use std::task::Poll;

/// Others get their turn after so many requests.
const REQUESTS_PER_TURN: u32 = 16;

/// Takes requests as long as there is room for them. One that has to wait for something goes on as a task of its own; the
/// others, most, need no memory but that of the one before.
pub(crate) async fn accept(target: Rc<Target>) {
    let endpoint = target.runtime.endpoint().clone();
    let (mut place, mut in_a_row) = (None, 0);
    loop {
        let incoming = endpoint.accept().await;
        target.load.accepted.set(target.load.accepted.get() + 1);
        let (own, peer, is_slack) = (target.clone(), incoming.peer().clone(), target.load.requests.is_slack());
        let scope = LogScope::request(incoming.opcode, incoming.message.body());
        let request = move || async move {
            let _held = if is_slack { None } else { Some(Box::pin(own.load.requests.take(incoming.peer(), 1)).await) };
            serve(&own, incoming).await;
        };
        let mut request = match place.take() {
            None => boxed(request),
            Some(mut place) => {
                Pin::set(&mut place, request());
                place
            }
        };
        match poll!(scope.over(request.as_mut())) {
            Poll::Ready(()) => place = Some(request),
            Poll::Pending => {
                // Most requests end at once, and are never counted.
                let held = is_slack.then(|| target.load.requests.force(&peer, 1));
                let counted = async move {
                    request.await;
                    drop(held);
                };
                target.runtime.spawn(scope.over(counted)).detach();
            }
        }
        in_a_row += 1;
        if in_a_row == REQUESTS_PER_TURN {
            in_a_row = 0;
            yield_now().await;
        }
    }
}

/// Each request has room for the largest of these futures: only those of updates, fetches and queries aren't in boxes of their own.
async fn serve(target: &Rc<Target>, incoming: Incoming) {
    if let Err(error) = access::check_sender(&incoming).and_then(|()| target.clock.check_settled()) {
        return reply::fail(target, incoming, &error);
    }
    let opcode = Opcode::from_number(incoming.opcode);
    match opcode {
        Some(Opcode::Ping) => ping(incoming),
        Some(
            opcode @ (Opcode::TxEpoch
            | Opcode::TxStage
            | Opcode::TxCommit
            | Opcode::TxCommitDelta
            | Opcode::TxCommitColumn
            | Opcode::FileLocks
            | Opcode::TxOldData
            | Opcode::TxPrepare
            | Opcode::TxPrepareDelta
            | Opcode::TxDecide
            | Opcode::TxCommitted
            | Opcode::TxStatus
            | Opcode::TxKept),
        ) => {
            let is_clients = matches!(
                opcode,
                Opcode::TxCommit
                    | Opcode::TxCommitColumn
                    | Opcode::FileLocks
                    | Opcode::TxPrepare
                    | Opcode::TxPrepareDelta
            );
            target.load.served.set(target.load.served.get() + u64::from(is_clients));
            dtx::serve(target, opcode, incoming).await;
        }
        Some(Opcode::RebuildScan) => {
            let outcome = Box::pin(scan::list(target, &incoming)).await;
            reply::answer(target, incoming, outcome).await;
        }
        Some(Opcode::RebuildResends) => {
            let outcome = Box::pin(source::operations(target, &incoming)).await;
            reply::answer(target, incoming, outcome).await;
        }
        Some(Opcode::RebuildOffer) => {
            let outcome = Box::pin(discovery::take_offer(target, &incoming)).await;
            reply::reply(target, incoming, outcome);
        }
        Some(Opcode::RebuildGather) => {
            let outcome = Box::pin(discovery::answer(target, &incoming)).await;
            reply::reply_with_payload(target, incoming, outcome);
        }
        Some(Opcode::RebuildCells) => {
            let outcome = Box::pin(source::cells(target, &incoming)).await;
            reply::reply_with_payload(target, incoming, outcome);
        }
        Some(Opcode::RebuildPull) => {
            let outcome = Box::pin(source::object(target, &incoming)).await;
            reply::reply_with_payload(target, incoming, outcome);
        }
        Some(Opcode::RebuildPullSmall) => {
            let outcome = Box::pin(small_objects::serve(target, &incoming)).await;
            reply::reply_with_payload(target, incoming, outcome);
        }
        Some(Opcode::RebuildOutline) => {
            let outcome = Box::pin(stale_dkeys::serve(target, &incoming)).await;
            reply::reply_with_payload(target, incoming, outcome);
        }
        Some(Opcode::ObjRegister) => {
            let outcome = Box::pin(register(target, &incoming)).await;
            reply::answer(target, incoming, outcome).await;
        }
        Some(Opcode::ContDiff) => {
            let outcome = Box::pin(diff::of_container(target, &incoming)).await;
            reply::answer(target, incoming, outcome).await;
        }
        Some(Opcode::ObjDiff) => {
            let outcome = Box::pin(diff::of_shard(target, &incoming)).await;
            reply::answer(target, incoming, outcome).await;
        }
        Some(opcode) => {
            target.load.served.set(target.load.served.get() + 1);
            crate::object::serve(target, opcode, incoming).await;
        }
        None => {
            target.counters.malformed.add(1);
            let number = incoming.opcode;
            incoming.fail(&Der::UNREG.err(format!("no operation has the number {number}")));
        }
    }
}

/// Only a target that was ordered to upgrade registers, so the order is on its way to this one, or was missed.
async fn register(target: &Rc<Target>, incoming: &Incoming) -> Result<Vec<u8>> {
    let request: ObjRegisterRequest = reply::decode(target, incoming)?;
    let shard = target.shards.get(request.pool)?;
    upgrade::begin(target, &shard).await?;
    registration::store(target, &shard, request).await
}

/// Answers a ping: the payload comes back.
pub fn ping(incoming: Incoming) {
    let payload = incoming.message.payload().to_vec();
    incoming.reply(&[], &[&payload]);
}
