//! Clock skew between a container's engines: which ones are ahead, so that a restarted transaction gets past their uncertainty window.

use super::handle::Container;
use crate::runtime::context::Context;
use daos_failpoints::planted;
use daos_failpoints::planted::Bug;
use daos_wire::tx::{TxEpochReply, TxEpochRequest, TxTarget};
use daos_wire::{Opcode, decode, encode};
use futures_util::future::join_all;
use std::rc::Rc;
use std::time::Duration;

/// Engines that are asked for their clocks before a restart.
const AHEAD_MAX: usize = 4;
/// Timeout of that question. Without its answer the transaction is only more likely to be restarted again.
const CLOCK_TIMEOUT: Duration = Duration::from_millis(500);

impl Container {
    /// Whether its data has epochs of several clocks.
    pub(crate) fn has_uncertainty(&self) -> bool {
        self.pool.has_several_ranks() && !planted::is(Bug::NoUncertaintyWindow)
    }

    /// Notes a target that had a version in a transaction's uncertainty window: its clock may be ahead.
    pub(crate) fn note_ahead(&self, target: TxTarget) {
        let mut ahead = self.ahead.write();
        ahead.retain(|known| known.rank != target.rank);
        ahead.insert(0, target);
        ahead.truncate(AHEAD_MAX);
    }

    /// Has the next transaction read no earlier than the clocks of those targets are now. Else one that begins on an engine whose clock
    /// is behind would never get past a key that is written often.
    pub(crate) async fn catch_up_with_clocks(&self, context: &Rc<Context>) {
        let ask = async |target: TxTarget| {
            let body = encode(&TxEpochRequest { pool: self.pool.uuid, cont_handle: self.handle })?;
            let reply = context.send(target.rank, target.target + 1, Opcode::TxEpoch, body, &[], CLOCK_TIMEOUT).await?;
            decode::<TxEpochReply>(reply.message.body())
        };
        let ahead = self.ahead.read().clone();
        for (target, answer) in ahead.iter().zip(join_all(ahead.iter().copied().map(ask)).await) {
            match answer {
                Ok(reply) => self.see_epoch(reply.epoch),
                Err(_) => self.ahead.write().retain(|known| known != target),
            }
        }
    }
}
