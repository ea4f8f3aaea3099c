//! The prepare RPC to one participant, with the outcomes that are piggybacked on it.

use crate::dtx::outcome::while_there;
use crate::dtx::session::Session;
use crate::xstream::state::Target;
use daos_common::{Der, Epoch, Result};
use daos_fabric::Reply;
use daos_wire::direct::SharedPrepare;
use daos_wire::tx::{TxEpochReply, TxTarget};
use daos_wire::{Opcode, direct};
use std::pin::pin;
use std::time::Duration;

/// Timeout for a participant's answer.
const PREPARE_TIMEOUT: Duration = Duration::from_secs(4);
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

fn prepared_at(reply: Result<Reply>) -> Result<Epoch> {
    // That it can't read its part is an answer, and will be the same next time.
    let reply = reply.map_err(|error| match error.code() {
        Der::PROTO => Der::NOTSUPPORTED.err(format!("a participant is of an older version: {}", error.message())),
        _ => error,
    })?;
    Ok(direct::decode::<TxEpochReply>(reply.message.body())?.epoch)
}
