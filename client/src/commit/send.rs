//! Sends a commit to its leader, with retries.
//!
//! The parts are made anew for every attempt, by the newest pool map. An attempt whose answer was lost may have taken
//! effect; every target that took part in it knows then, so that another leader answers as the first would have.

use super::own_writes::OwnWrites;
use super::parts::parts;
use super::plan::RestOfRows;
use super::staging::{Draft, Staging, UNSTAGED_MAX_BYTES};
use super::{column, frames, parity, read_only, removal};
use crate::container::handle::Container;
use crate::object::file::File;
use crate::object::handle::Object;
use crate::object::route::{self, beyond_redundancy};
use crate::pool::targets::TargetRequest;
use crate::rpc::retry::Retry;
use crate::runtime::context::Context;
use crate::runtime::operation::Operation;
use crate::tx::sets::{Committing, Layouts};
use crate::tx::transaction::Transaction;
use daos_common::{Der, Epoch, Result};
use daos_fabric::Reply;
use daos_wire::direct::encode_parts;
use daos_wire::file_locks::FileLocksRequest;
use daos_wire::place::Place;
use daos_wire::refusal::Refusal;
use daos_wire::tx::{
    PARTS_MAX_BYTES, Peek, Precondition, ReadScope, TxCommitReply, TxCommitRequest, TxHeader, TxTarget, is_busy,
};
use daos_wire::{Opcode, decode, encode};
use std::rc::Rc;
use std::sync::Arc;

/// Who gets a commit.
#[derive(Clone, Copy)]
pub(super) enum Protocol<'a> {
    /// All shards of its groups. After an attempt as an update of `tried_column`, the leader has to be one that knows of that.
    AllShards { tried_column: Option<u32> },
    /// The data shard of this column.
    Column(u32),
    /// The leader of a lock table, which makes the writes from this.
    FileLocks(&'a daos_locks::Request),
}

impl Protocol<'_> {
    pub(super) const ALL_SHARDS: Self = Protocol::AllShards { tried_column: None };
}

/// How a commit has ended that nobody has refused.
pub(super) enum Sent {
    Committed(Epoch),
    /// By the newest pool map, the group takes no column update. An earlier attempt may have taken effect.
    Degraded,
}

/// Sends a commit until it is answered. Targets that know the operation have carried it out. A change outside any transaction
/// names its `only_object`.
pub(super) async fn commit(
    context: &Rc<Context>,
    container: &Arc<Container>,
    work: &mut Committing,
    protocol: Protocol<'_>,
    operation: &Operation,
    only_object: Option<&Object>,
) -> Result<Sent> {
    let Some(reply) = exchange(context, container, work, protocol, operation, only_object).await? else {
        return Ok(Sent::Degraded);
    };
    let TxCommitReply { epoch, instead } = decode(reply.message.body())?;
    if instead.is_empty() {
        return Ok(Sent::Committed(epoch));
    }
    work.instead = instead;
    Err(Der::TX_RESTART.err("a dkey isn't as the transaction presumes, or another one is at work on it"))
}

/// As [`commit`], with the leader's reply as it is; `None` for [`Sent::Degraded`].
pub(super) async fn exchange(
    context: &Rc<Context>,
    container: &Arc<Container>,
    work: &mut Committing,
    protocol: Protocol<'_>,
    operation: &Operation,
    only_object: Option<&Object>,
) -> Result<Option<Reply>> {
    let presumes = work.has_preconditions();
    let has_to_read = || Der::TX_RESTART.err("an engine of an older version can't check what a transaction presumes");
    if context.lacks_preconditions.get() && presumes {
        return Err(has_to_read());
    }
    container.note_commit();
    let (mut retry, mut is_first) = (Retry::patient(context), true);
    loop {
        let map_version = renew(container, &mut work.layouts)?;
        if let Some(body) = only_object.filter(|it| it.must_confirm_place(work.writes[0].change.flags(), map_version)) {
            Box::pin(File::confirm_place(body, context)).await?;
        }
        let header = header_of(container, work, operation, map_version);
        let staging = std::mem::take(&mut is_first).then(|| Staging {
            context,
            container,
            operation: operation.id(),
            timeout: retry.limit() / 2,
        });
        let made = message(container, work, protocol, header, operation.is_resent.get(), staging).await;
        let Message { leader, opcode, body, payload } = match made {
            Err(error) if error.code() == Der::UNREACH => {
                Box::pin(container.await_targets(context, &mut retry, error)).await.map_err(beyond_redundancy)?;
                continue;
            }
            Err(error) => return Err(error),
            Ok(None) => return Ok(None),
            Ok(Some(message)) => message,
        };
        let (payload, timeout) = ([payload.as_slice()], retry.remaining());
        let request = TargetRequest {
            to: leader,
            others: &|| false,
            operation: Some(operation.id().into()),
            writes_back: false,
            opcode,
            body,
            payload: &payload,
            timeout,
        };
        let sent = context.send_to_target(&container.pool, request).await;
        let error = match sent {
            Ok(reply) => return Ok(Some(reply)),
            Err(error) if matches!(error.code(), Der::PROTO | Der::NOTSUPPORTED) && presumes => {
                context.lacks_preconditions.set(true);
                return Err(has_to_read());
            }
            Err(error) => error.at(format_args!("transaction {}", operation.transaction())),
        };
        let error = Box::pin(container.recover(context, error)).await;
        operation.is_resent.update(|before| before || !is_busy(error.code()));
        if !Box::pin(container.pool.was_stale(context, map_version, &error)).await? {
            Box::pin(container.pool.back_off(context, &mut retry, error)).await?;
        }
    }
}

fn header_of(container: &Container, work: &Committing, operation: &Operation, map_version: u32) -> TxHeader {
    TxHeader {
        pool: container.pool.uuid,
        cont_handle: container.handle,
        map_version,
        tx: operation.transaction(),
        operation: operation.id(),
        read_epoch: work.read_epoch,
        read_version: work.read_version,
        waits: work.waits,
    }
}

/// One attempt of a commit.
struct Message {
    leader: TxTarget,
    opcode: Opcode,
    body: Vec<u8>,
    payload: Vec<u8>,
}

/// `None`: the group takes no column update.
///
/// # Errors
/// `UNREACH`: too few shards are in service; `REC2BIG`.
async fn message(
    container: &Container,
    work: &Committing,
    protocol: Protocol<'_>,
    header: TxHeader,
    is_resent: bool,
    staging: Option<Staging<'_>>,
) -> Result<Option<Message>> {
    let mut drafts = match protocol {
        Protocol::AllShards { tried_column } => parts(container, work, tried_column)?,
        Protocol::FileLocks(_) => parts(container, work, None)?,
        Protocol::Column(index) => {
            let Some((request, payload)) = column::request(container, work, index, header, is_resent)? else {
                return Ok(None);
            };
            let body = encode(&request)?;
            return Ok(Some(Message { leader: request.leader, opcode: Opcode::TxCommitColumn, body, payload }));
        }
    };
    let large = drafts.iter().map(Draft::large_bytes).sum();
    check_size(large)?;
    if let Some(staging) = staging.filter(|_| large > UNSTAGED_MAX_BYTES) {
        Box::pin(staging.run(&mut drafts)).await;
    }
    let staged: u64 = drafts.iter().map(Draft::staged_bytes).sum();
    let (parts, payload) = encode_parts(drafts.into_iter().map(Draft::finish));
    // It has to fit when it is sent again, too.
    check_size(staged + payload.len() as u64)?;
    let leader = parts.first().map(|place| place.target).ok_or_else(|| Der::INVAL.err("nothing to commit"))?;
    if let Protocol::FileLocks(request) = protocol {
        let body = encode(&FileLocksRequest { header, parts, is_resent, request: request.clone() })?;
        return Ok(Some(Message { leader, opcode: Opcode::FileLocks, body, payload }));
    }
    let body = encode(&TxCommitRequest { header, parts, peek: peek(work), unlink: work.unlink.clone(), is_resent })?;
    Ok(Some(Message { leader, opcode: Opcode::TxCommit, body, payload }))
}

/// Commits as a new operation, with the parity of what it writes; the epoch.
///
/// # Errors
/// As [`Transaction::commit`].
pub(crate) async fn commit_with_parity(
    context: &Rc<Context>,
    container: &Arc<Container>,
    work: &mut Committing,
) -> Result<Epoch> {
    parity::complete(context, container, work, RestOfRows::Read).await?;
    loop {
        let error = match commit(context, container, work, Protocol::ALL_SHARDS, &Operation::begin(context), None).await
        {
            Ok(Sent::Committed(epoch)) => return Ok(epoch),
            Ok(Sent::Degraded) => unreachable!("only a column update needs a whole group"),
            Err(error) => error,
        };
        let is_elsewhere = Place::told_by(&error).is_some() || Refusal::BeyondReach.matches(&error);
        if !is_elsewhere && error.code() != Der::DATA_LOSS {
            return Err(error);
        }
        // A removal needs no restart: it is right wherever the file is, once it goes to enough groups.
        if !Box::pin(removal::widen(context, container, work)).await? {
            let restarts = is_elsewhere || work.unlink.is_some();
            return Err(if restarts { Der::TX_RESTART.err(error.message()) } else { error });
        }
    }
}

/// What to ask for in case of a refusal: the dkeys that a transaction presumes are taken to be alike.
fn peek(work: &Committing) -> Option<Peek> {
    work.reads.iter().find_map(|read| match &read.scope {
        ReadScope::Presumed { precondition: Precondition::Begins { akey, bytes, .. }, .. } => {
            Some(Peek { akey: akey.clone(), bytes: bytes.len() as u64 })
        }
        _ => None,
    })
}

fn check_size(bytes: u64) -> Result<()> {
    if bytes > PARTS_MAX_BYTES as u64 {
        return Err(Der::REC2BIG.err(format!("a transaction of {bytes} bytes; at most {PARTS_MAX_BYTES}")));
    }
    Ok(())
}

/// Places anew what was placed by an older pool map than the newest; the oldest version that any is of then.
fn renew(container: &Container, layouts: &mut Layouts) -> Result<u32> {
    let newest = container.pool.map_version();
    for (oid, layout) in layouts.iter_mut().filter(|(_, layout)| layout.version < newest) {
        *layout = route::place(container, *oid)?;
    }
    Ok(layouts.values().map(|layout| layout.version).min().unwrap_or(newest))
}

impl Transaction {
    /// [`Transaction::commit`], once no file has to leave its head.
    pub(crate) async fn commit_as_it_is(&self, context: &Rc<Context>) -> Result<()> {
        let Some(mut committing) = self.state().begin_commit(self)? else { return Ok(()) };
        let outcome = match self.container.upgrade() {
            Some(container) if committing.writes.is_empty() => {
                Box::pin(read_only::validate(context, &container, &committing)).await.map(|()| committing.read_epoch)
            }
            Some(container) if container.is_framed => {
                match Box::pin(frames::encode(context, &container, &mut committing)).await {
                    Ok(_frames) => Box::pin(commit_with_parity(context, &container, &mut committing)).await,
                    Err(error) => Err(error),
                }
            }
            Some(container) => {
                let changes = committing.writes.iter().map(|write| (write.oid, &write.change));
                let own = OwnWrites::begin(context, &container, changes, committing.unlink.is_some());
                let outcome = commit_with_parity(context, &container, &mut committing).await;
                own.into_iter().for_each(|own| own.end(&outcome));
                outcome
            }
            None => Err(Der::NO_HDL.err("the container was closed")),
        };
        self.state().end_commit(&outcome, committing.instead);
        if let (Ok(epoch), Some(container)) = (&outcome, self.container.upgrade()) {
            container.see_epoch(*epoch);
        }
        outcome.map(drop)
    }
}
