//! Distributed transactions (DTX) on this target, as the leader of some and a participant in others.
//!
//! `daos_wire::tx` has the protocol, `daos_dtx` its decisions, and VOS keeps what must survive a crash. Here are two-phase commit
//! ([`leader`], [`participant`]), outcomes (`outcome`, [`deferred`], `status`, `settlement`), the search for one that doesn't arrive
//! (`watcher`, `inquiry`, `resume`), column updates (`column`, `delta`), large values (`staging`, `out_of_line`), the committed-DTX table
//! (`committed`), and recovery after a restart ([`recovery`]).
//!
//! # Why reads stay valid
//! A read at epoch R moves the engine's clock past R, and changes take their epoch when they are committed, so nothing
//! appears at or before R later, except a transaction that was prepared before: for its outcome the read waits. A
//! commit checks that nothing it has read was changed after R, and from then on holds the keys until the
//! outcome's epoch is known here.
//!
//! All replicas check, not only the one that was read: each knows of every change, and holds the keys of those whose outcome
//! it doesn't know.
//!
//! A restart doesn't take the clock back before R: the store remembers it ([`crate::storage::store::Store::remember`]).

pub mod anchor;
mod column;
pub(crate) mod committed;
pub mod deferred;
mod delta;
mod inquiry;
pub mod leader;
mod map;
pub(crate) mod out_of_line;
mod outcome;
pub mod participant;
pub mod recovery;
pub(crate) mod resume;
pub mod session;
mod settlement;
mod staging;
mod status;
mod watcher;

use crate::io::reply::{Answer, answer, fail, reply};
use crate::runtime::boxed::boxed;
use crate::xstream::state::Target;
use daos_common::{Der, Result};
use daos_fabric::Incoming;
use daos_wire as wire;
use daos_wire::Opcode;
use daos_wire::tx::{TxEpochReply, TxEpochRequest};
use std::rc::Rc;

pub use out_of_line::move_out_of_line;

/// Serves a message about transactions.
pub async fn serve(target: &Rc<Target>, opcode: Opcode, incoming: Incoming) {
    // The others name a container handle, and wait when that is checked.
    if matches!(opcode, Opcode::TxStatus | Opcode::TxKept | Opcode::TxCommitted | Opcode::TxDecide)
        && let Some(Ok(shard)) = wire::pool_of(incoming.message.body()).map(|pool| target.shards.get(pool))
        && shard.availability.is_starting()
        && let Err(error) = Box::pin(target.await_start(&shard)).await
    {
        return fail(target, incoming, &error);
    }
    let outcome = match opcode {
        Opcode::TxEpoch => Box::pin(epoch(target, &incoming)).await.map(Answer::Settled),
        Opcode::TxStage => {
            let outcome = Box::pin(staging::stage(target, &incoming)).await;
            // It tells of nothing that has to be durable.
            return reply(target, incoming, outcome);
        }
        Opcode::TxCommit => boxed(|| leader::commit(target, &incoming)).await,
        Opcode::TxCommitColumn => boxed(|| leader::commit_column(target, &incoming)).await,
        Opcode::FileLocks => boxed(|| leader::file_locks::change(target, &incoming)).await,
        Opcode::TxCommitDelta | Opcode::TxOldData => return fail(target, incoming, &delta::retired()),
        Opcode::TxStatus => Box::pin(status::status(target, &incoming)).await,
        Opcode::TxKept => committed::kept(target, &incoming).map(Answer::Settled),
        Opcode::TxPrepare | Opcode::TxPrepareDelta => {
            boxed(|| participant::prepare(target, &incoming)).await.map(Answer::Settled)
        }
        Opcode::TxCommitted => participant::committed(target, &incoming),
        Opcode::TxDecide => participant::decide(target, &incoming),
        other => return fail(target, incoming, &Der::UNREG.err(format!("{other:?} is no transaction's message"))),
    };
    match outcome {
        Ok(answer) => answer.send(target, incoming).await,
        Err(error) => answer(target, incoming, Err::<Vec<u8>, _>(error)).await,
    }
}

/// Gives an epoch to read at.
async fn epoch(target: &Rc<Target>, incoming: &Incoming) -> Result<Vec<u8>> {
    let request: TxEpochRequest = wire::decode(incoming.message.body())?;
    let (_, grant) = target.grant(request.pool, request.cont_handle).await?;
    grant.check_read()?;
    wire::encode(&TxEpochReply { epoch: target.clock.now() })
}
