//! The client's part of the uncertainty window of transactions (`daos_wire::tx`).

use crate::container::Container;
use crate::context::Context;
use crate::object::{OPEN_RO, Object, Route, ShardRequest, group_of};
use crate::transaction::Committing;
use daos_common::{Der, ObjectId, Result, flags};
use daos_failpoints::planted;
use daos_failpoints::planted::Bug;
use daos_wire::tx::{ReadScope, TxEpochReply, TxEpochRequest, TxTarget, TxValidateRequest};
use daos_wire::{Opcode, decode, encode};
use futures_util::future::join_all;
use futures_util::stream::{self, StreamExt};
use std::collections::BTreeMap;
use std::rc::Rc;
use std::sync::Arc;
use std::time::Duration;

/// Engines that are asked for their clocks before a restart.
const AHEAD_MAX: usize = 4;
/// Timeout of that question. Without its answer the transaction is only more likely to be restarted again.
const CLOCK_TIMEOUT: Duration = Duration::from_millis(500);
/// Scopes in one request, and requests at once.
const SCOPES_MAX: usize = 64;
const PARALLEL: usize = 32;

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

/// Checks the reads of a transaction without writes.
///
/// # Errors
/// `TX_RESTART`: one has a version in the uncertainty window by now; as [`Object::fetch`].
pub(crate) async fn validate(context: &Rc<Context>, container: &Arc<Container>, work: &Committing) -> Result<()> {
    let mut groups = BTreeMap::<(u64, u64, u32), Vec<ReadScope>>::new();
    for read in &work.reads {
        let group = group_of(&work.layouts[&read.oid], read.route).0;
        groups.entry((read.oid.hi, read.oid.lo, group)).or_default().push(read.scope.clone());
    }
    let check = async |(&(hi, lo, group), scopes): (&(u64, u64, u32), &[ReadScope])| {
        let oid = ObjectId { lo, hi };
        let object = Object::at(container, oid, OPEN_RO, work.layouts[&oid].clone());
        let request = ShardRequest::new(Route::Group(group), Opcode::TxValidate, flags::UNCERTAIN, work.read_epoch);
        match object
            .call_shard(context, request, |header| encode(&TxValidateRequest { header, scopes: scopes.to_vec() }))
            .await
        {
            // An engine of an older version has no uncertainty window.
            Err(error) if error.code() == Der::UNREG => Ok(()),
            answer => answer.map(drop),
        }
    };
    let requests: Vec<_> =
        groups.iter().flat_map(|(group, all)| all.chunks(SCOPES_MAX).map(move |some| (group, some))).collect();
    let mut answers = stream::iter(requests).map(check).buffer_unordered(PARALLEL);
    while let Some(answer) = answers.next().await {
        answer?;
    }
    Ok(())
}
