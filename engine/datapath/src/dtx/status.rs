//! Answers to questions about a transaction: from participants to the leader, among participants, and from a leader that resumes.

use super::resync::{has_lost, orphaned};
use crate::io::reply::Answer;
use crate::shard::pool_shard::Opened;
use crate::shard::transactions::Led;
use crate::xstream::state::Target;
use daos_common::{Der, Result};
use daos_fabric::Incoming;
use daos_vos::TxState;
use daos_wire as wire;
use daos_wire::tx::{TxOutcome, TxStatusReply, TxStatusRequest};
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
    target.ensure_map(&shard, request.lost_in).await?;
    let as_leader = request.lost_in == 0 && request.resumed == 0;
    let lost_since = |version| has_lost(&shard, target.address(), version).is_some();
    if as_leader && request.placed_by.is_some_and(lost_since) {
        return Err(Der::STALE.err(format!("target {} has been lost since", target.index)));
    }
    let say = |outcome| wire::encode(&TxStatusReply { outcome });
    // What is not open has no transaction under way; it may hold one that is committed.
    let Some(Opened { vos, dtx }) = shard.existing(request.cont)? else {
        return say(TxOutcome::Aborted).map(Answer::Settled);
    };
    let prepared = dtx.prepared(request.tx);
    let outcome = match vos.dtx().outcome(request.tx)? {
        Some(entry) if entry.state == TxState::Committed && dtx.outbox.has(request.tx) => {
            return say(TxOutcome::Committed(entry.epoch)).map(Answer::Now);
        }
        Some(entry) if entry.state == TxState::Committed => TxOutcome::Committed(entry.epoch),
        _ if as_leader => match dtx.led.borrow_mut().get_mut(&request.tx) {
            Some(Led::Running(waiting)) => {
                waiting.push(oneshot::channel().0);
                return say(TxOutcome::Undecided).map(Answer::Now);
            }
            _ if prepared.is_some_and(|it| it.promise.leader.target == target.address()) => TxOutcome::Undecided,
            _ => TxOutcome::Aborted,
        },
        Some(entry) if request.resumed == 0 => TxOutcome::Prepared(entry.epoch),
        // A part that another map has placed is left from an earlier attempt.
        _ => match prepared.filter(|it| Some(it.promise.map_version) == request.placed_by) {
            Some(it) if orphaned(&it.promise, &shard, request.cont).is_some() => {
                return Err(Der::STALE.err("the leader has been lost since"));
            }
            Some(it) => {
                it.attempt.set(it.attempt.get().max(request.resumed));
                TxOutcome::Prepared(it.epoch)
            }
            None => TxOutcome::Aborted,
        },
    };
    say(outcome).map(Answer::Settled)
}
