//! Fences the earlier attempts of a resent transaction before it is refused (`daos_dtx::fence`).
//!
//! Cost: one RPC to each participant. A fence ends no prepared part, so another attempt may run meanwhile.

use super::parts::Parts;
use crate::dtx::outcome::while_there;
use crate::dtx::session::Session;
use crate::xstream::state::Target;
use daos_common::Result;
use daos_dtx::fence::{Fence, check_answer};
use daos_dtx::status::Question;
use daos_wire as wire;
use daos_wire::Opcode;
use daos_wire::tx::{TxFence, TxHeader, TxStatusReply, TxStatusRequest};
use futures_util::future::join_all;
use std::time::Duration;

/// Timeout for a participant's answer.
const TIMEOUT: Duration = Duration::from_secs(4);

/// When this succeeds, no earlier attempt can commit.
///
/// # Errors
/// As [`check_answer`]; the client sends the transaction again.
pub(super) async fn earlier_attempts(target: &Target, session: &Session, parts: &Parts<'_>) -> Result<()> {
    if parts.request.is_resent { Box::pin(ask_all(target, session, parts)).await } else { Ok(()) }
}

async fn ask_all(target: &Target, session: &Session, parts: &Parts<'_>) -> Result<()> {
    let TxHeader { pool, cont_handle, map_version, tx, .. } = parts.request.header;
    let attempt = target.clock.now();
    let Question { placed_by, lost_in, resumed } = Fence { map_version, attempt }.question();
    // Before any wait: the first request may be late too, and would begin a later attempt.
    session.opened.dtx.set_fence(tx, Fence { map_version, attempt });
    let fence = Some(TxFence { cont_handle, attempt });
    let body = wire::encode(&TxStatusRequest { pool, cont: session.cont, tx, placed_by, lost_in, resumed, fence })?;
    let ask = async |to| {
        let call = target.peers.call(to, Opcode::TxStatus, &body, &[], TIMEOUT);
        let reply = while_there(&session.shard, to, call).await?;
        Ok(wire::decode::<TxStatusReply>(reply.message.body())?.outcome)
    };
    join_all(parts.other_targets().map(&ask)).await.into_iter().try_for_each(check_answer)
}
