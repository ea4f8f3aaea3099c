//! The prepare RPC to one participant, with the outcomes that are piggybacked on it.

use crate::dtx::outcome::while_there;
use crate::dtx::session::Session;
use crate::xstream::state::Target;
use daos_common::{Der, Epoch, Result};
use daos_fabric::Reply;
use daos_wire::direct::SharedPrepare;
use daos_wire::tx::{TxEpochReply, TxTarget};
use daos_wire::{Opcode, direct};
use futures_util::future::join_all;
use std::pin::pin;
use std::time::Duration;

/// Timeout for a participant's answer.
const PREPARE_TIMEOUT: Duration = Duration::from_secs(4);
/// How long after a conflict the parity shards are asked in order.
const ORDERED_TIME: Duration = Duration::from_secs(10);
/// The version of the protocol that has parallel and deferred commits.
pub(super) const PARALLEL_SINCE: u16 = 19;

/// Has a participant prepare its encoded part, and sends along what it has yet to hear of earlier transactions.
pub(super) async fn ask(
    target: &Target,
    session: &Session,
    to: TxTarget,
    request: &SharedPrepare,
    opcode: Opcode,
    part: &[u8],
) -> Result<Epoch> {
    let dtx = &session.opened.dtx;
    // An older engine may have taken the place of the one that prepared them, and would skip the field.
    let committed = if target.peers.knows_to_speak(to, PARALLEL_SINCE) { dtx.outbox.take(to) } else { Vec::new() };
    let request = request.with(&dtx.committed.take_heard(to), &committed);
    let reply = pin!(target.peers.call(to, opcode, &request, part, PREPARE_TIMEOUT));
    let answer = prepared_at(while_there(&session.shard, to, reply).await);
    match answer.is_ok() && target.peers.knows_to_speak(to, PARALLEL_SINCE) {
        true => dtx.outbox.acknowledge(&committed),
        false => dtx.outbox.put_back(to, committed),
    }
    answer
}

/// The votes of several parity shards on a column update.
///
/// Two updates of the same rows can each lock one of them, and wait for the other until both give up. So once writers have met in a
/// container, the first shard votes before the others are asked. That costs a second flush in a row, which a lone writer is spared.
pub(super) async fn of_parity_shards(
    target: &Target,
    session: &Session,
    mut asks: impl Iterator<Item: Future<Output = Result<Epoch>>>,
) -> Vec<Result<Epoch>> {
    let ordered_until = &session.opened.dtx.files.parity_ordered_until;
    let ahead = usize::from(ordered_until.get() > Some(target.runtime.now()));
    let mut votes = join_all(asks.by_ref().take(ahead)).await;
    // Also after a refusal: they may hold an earlier attempt.
    votes.extend(join_all(asks).await);
    if votes.iter().any(|vote| vote.as_ref().is_err_and(|error| error.code() == Der::TX_BUSY)) {
        ordered_until.set(Some(target.runtime.now() + ORDERED_TIME));
    }
    votes
}

fn prepared_at(reply: Result<Reply>) -> Result<Epoch> {
    // That it can't read its part is an answer, and will be the same next time.
    let reply = reply.map_err(|error| match error.code() {
        Der::PROTO => Der::NOTSUPPORTED.err(format!("a participant is of an older version: {}", error.message())),
        _ => error,
    })?;
    Ok(direct::decode::<TxEpochReply>(reply.message.body())?.epoch)
}
