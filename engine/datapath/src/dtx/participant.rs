//! DTX participant: prepares its part, which promises the leader that it can be committed, and waits for the outcome.
//!
//! The promise is an entry in VOS and locks on the part's keys. It ends with the leader's word (TxDecide), or with the
//! answer to this target's own question ([`super::inquiry`]), also after a restart.

use super::inquiry::ask_for_outcome;
use super::map::LiveMap;
use super::out_of_line::Placing;
use super::session::Session;
use super::settlement::{Word, commit_deferred, settle};
use super::{delta, watcher};
use crate::io::reply::Answer;
use crate::io::validate::check_part;
use crate::runtime::boxed::boxed;
use crate::shard::leases::Access;
use crate::shard::pool_shard::Opened;
use crate::shard::transactions::{Prepared, PreparedBody};
use crate::xstream::state::Target;
use daos_common::{Der, Epoch, Result};
use daos_dtx::Promise;
use daos_dtx::participant::Proposal;
use daos_fabric::Incoming;
use daos_failpoints::fail_point;
use daos_vos::{Known, TxState};
use daos_wire as wire;
use daos_wire::tx::{TxCommittedRequest, TxDecideRequest, TxEpochReply, TxHeader, TxOutcome, TxPart, TxPrepareRequest};
use daos_wire::{Opcode, direct};
use std::cell::OnceCell;
use std::rc::Rc;
use uuid::Uuid;

/// Prepares a part.
pub async fn prepare(target: &Rc<Target>, incoming: &Incoming) -> Result<Vec<u8>> {
    let request: TxPrepareRequest = direct::decode(incoming.message.body())?;
    let encoded = incoming.message.payload();
    let part: TxPart = direct::decode(encoded)?;
    check_part(&part)?;
    target.check_addressee(part.target).await?;
    let header = request.header.clone();
    let session = Session::open(target, &header, &part).await?;
    match prepare_part(target, incoming, &session, request, part).await {
        Err(error) => Err(Box::pin(session.relieve(target, &header, encoded, error)).await),
        answer => answer,
    }
}

async fn prepare_part(
    target: &Rc<Target>,
    incoming: &Incoming,
    session: &Session,
    request: TxPrepareRequest,
    mut part: TxPart,
) -> Result<Vec<u8>> {
    let TxPrepareRequest { header, leader, attempt, participants, heard, committed, is_deferred, is_parallel } =
        request;
    let header = &header;
    let encoded = incoming.message.payload();
    let Opened { vos, dtx } = &session.opened;
    let promise = Promise { leader, participants, map_version: header.map_version, operation: header.operation };
    dtx.committed.end(vos, heard);
    // First: they may hold the keys of this part.
    commit_deferred(target, &session.shard, session.cont, &session.opened, &committed)?;
    let proposal = Proposal { promise: &promise, attempt, is_parallel };
    if let Some(known) = dtx.prepared(header.tx) {
        return prepare_again(session, header, &known, proposal);
    }
    // Only now: a leader tells no abort to one that refuses, so an attempt that is held here has to be answered above.
    let is_delta = incoming.opcode == Opcode::TxPrepareDelta as u16;
    if vos.dtx().outcome(header.tx)?.is_some() {
        return Err(Der::INPROGRESS.err(format!("transaction {} is committed or led here", header.tx)));
    } else if is_delta && !promise.is_column_update() {
        return Err(delta::retired());
    }
    session.check_sums(target, &part)?;
    let _admitted = session.admit(target, &part).await?;
    let rows_read = if is_delta { Some(boxed(|| read_parity(target, session, &mut part)).await?) } else { None };
    session.make_space_for_removal(target, header, &part).await;
    let mut far = session.move_out_of_line(target, header, &mut part, Placing::AllTiers).await?;
    let _room = session.shard.store()?.admit(2 * encoded.len() as u64 + far.arena_bytes()).await?;
    match rows_read {
        Some(read) if session.shard.leases.concerns(Access::Write) => {
            Box::pin(session.until_unleased(target, &part, async || read.check_unchanged(&session.opened, &part)))
                .await?
        }
        Some(read) => read.check_unchanged(&session.opened, &part)?,
        None => session.until_free(target, (header, &part), |locks| locks.blocks(&part)).await?,
    }
    // Another attempt may have come during the waits. From here on nothing else runs.
    if let Some(known) = dtx.prepared(header.tx) {
        return prepare_again(session, header, &known, proposal);
    }
    check_current(target, session, header, &promise, &part)?;
    check_not_late(&session.opened, header, attempt)?;
    let changed = match is_delta {
        true => Some(direct::encode(&part)),
        false => (!far.is_empty()).then(|| direct::encode_placed(&part, encoded)),
    };
    let encoded = PreparedBody::encode(&promise, changed.as_deref().unwrap_or(encoded));
    // So that the participants' epochs alone give that of the commit. A two-phase commit goes on with a clock that is too far behind.
    target.clock.merge(attempt).or_else(|error| if is_parallel { Err(error) } else { Ok(()) })?;
    let epoch = session.take(target, header, &part)?;
    vos.dtx()
        .prepare_with(header.tx, epoch, &encoded, &part.writes, &mut far)
        .inspect_err(|_| dtx.locks.give_back(header.tx))?;
    if is_deferred {
        dtx.locks.defer(header.tx);
    }
    let since = target.runtime.endpoint().looked_at();
    let _leader = promise.leader.target.rank;
    let held = Prepared { promise, attempt: attempt.into(), epoch, part, since, asking: OnceCell::new(), _admitted };
    await_outcome(target, session, header.tx, held);
    fail_point!(PartPrepared, target.address().rank, _leader);
    Ok(direct::encode(&TxEpochReply { epoch }))
}

/// Answers a prepare of a transaction that is prepared already.
fn prepare_again(session: &Session, header: &TxHeader, known: &Prepared, proposal: Proposal<'_>) -> Result<Vec<u8>> {
    session.check_map(header, &known.part)?;
    if !known.held().can_serve(proposal) {
        return Err(Der::INPROGRESS.err(format!("transaction {}: another try is prepared", header.tx)));
    }
    known.attempt.set(proposal.attempt);
    Ok(direct::encode(&TxEpochReply { epoch: known.epoch }))
}

/// The checks that a wait would put out of date.
fn check_current(
    target: &Rc<Target>,
    session: &Session,
    header: &TxHeader,
    promise: &Promise,
    part: &TxPart,
) -> Result<()> {
    // A transaction that others have found an outcome of, without this target's promise, is
    // placed by an older map than they told it of.
    session.check_map(header, part)?;
    if promise.is_column_update() {
        // A prepare that arrives after its abort must not pass a later write of the same records.
        session
            .opened
            .vos
            .conflicts()
            .validate(header.read_epoch, part.writes.iter().find_map(delta::read_of).as_slice())?;
    }
    if !header.waits {
        // Else it has one group, which its leader has registered.
        let files = session.files(target);
        files.require_registered(files.unregistered_of(&session.grant, part)?)?;
    }
    Ok(())
}

/// Refuses an attempt whose client may have its answer already: a resync could commit it.
fn check_not_late(Opened { vos, dtx }: &Opened, header: &TxHeader, attempt: Epoch) -> Result<()> {
    let is_over = vos.resends().operation(header.operation)? != Known::New;
    if is_over || dtx.fence(header.tx).is_some_and(|fence| fence.stops(header.map_version, attempt)) {
        return Err(Der::INPROGRESS.err(format!("transaction {}: this attempt is over", header.tx)));
    }
    Ok(())
}

/// Keeps a transaction that was just prepared.
fn await_outcome(target: &Rc<Target>, session: &Session, tx: Uuid, prepared: Prepared) {
    let dtx = &session.opened.dtx;
    session.shard.traffic.took_part(&prepared.part, false);
    let before = dtx.prepared.borrow_mut().insert(tx, Rc::new(prepared));
    assert!(before.is_none(), "transaction {tx} is prepared twice");
    watcher::watch(target, &session.shard, session.cont, dtx, ask_for_outcome);
    target.counters.prepared.add(1);
}

/// When the parity shard of a column update read its rows.
#[derive(Clone, Copy)]
struct RowsRead {
    epoch: Epoch,
    /// [`crate::shard::locks::Locks::generation`].
    generation: u64,
}

impl RowsRead {
    /// # Errors
    /// `TX_BUSY`: another transaction has taken the rows since.
    fn check_unchanged(self, Opened { vos, dtx }: &Opened, part: &TxPart) -> Result<()> {
        let Some(rows) = (dtx.locks.generation() != self.generation).then(|| delta::rows_of(part)).flatten() else {
            return Ok(());
        };
        match dtx.locks.blocks(part) || vos.conflicts().changed_since(rows.oid, &rows.scope, self.epoch)? {
            true => Err(Der::TX_BUSY.err("the parity has changed while it was read")),
            false => Ok(()),
        }
    }
}

/// Adds the stored parity to the delta in a part.
async fn read_parity(target: &Rc<Target>, session: &Session, part: &mut TxPart) -> Result<RowsRead> {
    session.until_rows_free(target, part).await?;
    let read = RowsRead { epoch: target.clock.now(), generation: session.opened.dtx.locks.generation() };
    delta::add_stored_parity(target, session, part).await.map(|()| read)
}

/// Takes the leader's word. A transaction that is not prepared here has been dealt with before.
pub(super) fn decide(target: &Rc<Target>, incoming: &Incoming) -> Result<Answer> {
    let request: TxDecideRequest = wire::decode(incoming.message.body())?;
    let shard = target.shards.get(request.pool)?;
    shard.store()?;
    if let Some(opened) = shard.known(request.cont) {
        let is_abort = request.outcome == TxOutcome::Aborted;
        if is_abort && opened.vos.dtx().outcome(request.tx)?.is_some_and(|entry| entry.state == TxState::Committed) {
            return Err(Der::STALE.err(format!("transaction {} was committed without this leader", request.tx)));
        }
        if is_abort && let Some(prepared) = opened.dtx.prepared(request.tx) {
            let map = LiveMap { shard: &shard, cont: request.cont };
            prepared.held().check_told(request.outcome, &map, target.address())?;
            prepared.held().check_aborted_attempt(request.attempt)?;
        }
        let word = Word { attempt: request.attempt, outcome: request.outcome, found_at: request.found_at };
        settle(target, &shard, request.cont, &opened, request.tx, word)?;
    }
    // A client waits for an abort to be known, but not for a commit.
    wire::encode(&()).map(if request.outcome == TxOutcome::Aborted { Answer::Settled } else { Answer::SettledLazily })
}

/// Takes a batch of deferred commits.
pub(super) fn committed(target: &Rc<Target>, incoming: &Incoming) -> Result<Answer> {
    let request: TxCommittedRequest = wire::decode(incoming.message.body())?;
    let shard = target.shards.get(request.pool)?;
    shard.store()?;
    if let Some(opened) = shard.known(request.cont) {
        commit_deferred(target, &shard, request.cont, &opened, &request.committed)?;
    }
    wire::encode(&()).map(Answer::SettledLazily)
}
