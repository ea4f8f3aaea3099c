//! Answers to questions about a transaction: from participants to the leader, among participants, and from a leader that resumes.

use super::map::LiveMap;
use crate::io::reply::Answer;
use crate::shard::pool_shard::{Opened, PoolShard};
use crate::shard::transactions::{Led, Transactions};
use crate::xstream::state::Target;
use daos_common::Result;
use daos_dtx::fence::Fence;
use daos_dtx::status::{Entry, Knowledge, Question, Response};
use daos_fabric::Incoming;
use daos_vos::TxState;
use daos_wire as wire;
use daos_wire::tx::{TxFence, TxOutcome, TxStatusReply, TxStatusRequest};
use futures_channel::oneshot;
use std::rc::Rc;

/// Answers a question.
///
/// # Errors
/// `STALE`: the leader was lost meanwhile, and others may have decided without it.
pub(super) async fn status(target: &Rc<Target>, incoming: &Incoming) -> Result<Answer> {
    let request: TxStatusRequest = wire::decode(incoming.message.body())?;
    let shard = target.shards.get(request.pool)?;
    shard.store()?;
    // Before the answer: with this map, a prepare of the lost leader that is still on its way is refused.
    target.ensure_map(&shard, request.lost_in).await?;
    if let Some(fence) = request.fence {
        set_fence(target, &shard, &request, fence).await?;
    }
    let map = LiveMap { shard: &shard, cont: request.cont };
    let question = Question { placed_by: request.placed_by, lost_in: request.lost_in, resumed: request.resumed };
    question.check_authority(&map, target.address())?;
    let say = |outcome| wire::encode(&TxStatusReply { outcome });
    // What is not open has no transaction under way; it may hold one that is committed.
    let Some(Opened { vos, dtx }) = shard.existing(request.cont)? else {
        return say(TxOutcome::Aborted).map(Answer::Settled);
    };
    let prepared = dtx.prepared(request.tx);
    let known = Knowledge {
        entry: vos.dtx().outcome(request.tx)?.map(|entry| match entry.state {
            TxState::Prepared => Entry::Prepared(entry.epoch),
            TxState::Committed => Entry::Committed(entry.epoch),
        }),
        held: prepared.as_ref().map(|it| it.held()),
        is_running: is_running(&dtx, &request),
        is_deferred: dtx.outbox.has(request.tx),
    };
    match question.answer(known, &map, target.address())? {
        Response::Settled(outcome) => say(outcome).map(Answer::Settled),
        Response::Deferred(epoch) => say(TxOutcome::Committed(epoch)).map(Answer::Now),
        Response::Running => {
            if let Some(Led::Running(waiting)) = dtx.led.borrow_mut().get_mut(&request.tx) {
                waiting.push(oneshot::channel().0);
            }
            say(TxOutcome::Undecided).map(Answer::Now)
        }
        Response::Renewed { attempt, epoch } => {
            prepared.expect("only a prepared part is renewed").attempt.set(attempt);
            say(TxOutcome::Prepared(epoch)).map(Answer::Settled)
        }
    }
}

/// A resend that is yet to get its locks has begun no attempt. It may be queued behind a transaction that waits for the asker's part, so
/// the asker is answered as if it came later.
fn is_running(dtx: &Transactions, request: &TxStatusRequest) -> bool {
    let is_to_leader = request.lost_in == 0 && request.resumed == 0 && request.fence.is_none();
    matches!(dtx.led.borrow().get(&request.tx), Some(Led::Running(_)))
        && (!is_to_leader || dtx.locks.epoch_of(request.tx).is_some())
}

async fn set_fence(target: &Rc<Target>, shard: &PoolShard, request: &TxStatusRequest, fence: TxFence) -> Result<()> {
    let opened = match shard.existing(request.cont)? {
        Some(opened) => opened,
        // A late prepare would make it too. The handle shows that it isn't destroyed.
        None => shard.opened(target.grant(request.pool, fence.cont_handle).await?.1.cont)?,
    };
    // By a newer map, a resync may have committed the transaction and forgotten it.
    shard.check_map_version(request.lost_in)?;
    opened.dtx.set_fence(request.tx, Fence { map_version: request.lost_in, attempt: fence.attempt });
    Ok(())
}
