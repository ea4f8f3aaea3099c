//! DTX participant: prepares its part, which promises the leader that it can be committed, and waits for the outcome.
//!
//! The promise is an entry in VOS and locks on the part's keys. It ends with the leader's word (TxDecide), or with the
//! answer to this target's own question (TxStatus), which it asks after [`FIRST_QUESTION`] and then ever more seldom, also
//! after a restart. If the pool map has lost the leader, the other participants are asked ([`crate::dtx::resync`]).
//!
//! A leader may try a transaction again after it gave one try up. What it says of an earlier try then must not
//! undo a later one, however late it arrives: each try has a number, and an abort counts only for a try not after its own.

use super::anchor::Anchor;
use super::out_of_line::Placing;
use super::resync::find_outcome;
use super::session::Session;
use super::settlement::{Word, commit_deferred, settle};
use super::watcher::{self, FIRST_QUESTION};
use super::{delta, resume, resync};
use crate::io::reply::Answer;
use crate::io::validate::check_part;
use crate::runtime::log_scope::LogScope;
use crate::shard::leases::Access;
use crate::shard::pool_shard::{Opened, PoolShard};
use crate::shard::transactions::{Prepared, Promise};
use crate::xstream::state::Target;
use daos_common::{Der, Epoch, Result};
use daos_fabric::{Incoming, Task};
use daos_failpoints::planted::Bug;
use daos_failpoints::{fail_point, planted};
use daos_wire as wire;
use daos_wire::tx::{
    TxCommittedRequest, TxDecideRequest, TxEpochReply, TxOutcome, TxPart, TxPrepareRequest, TxStatusRequest,
};
use daos_wire::{Opcode, direct};

use futures_util::future::select;
use std::cell::{Cell, OnceCell};
use std::pin::pin;
use std::rc::Rc;
use std::time::Duration;
use uuid::Uuid;

/// Longest time between two questions.
const LAST_QUESTION: Duration = Duration::from_secs(2);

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
    let (header, encoded, Opened { vos, dtx }) = (&header, incoming.message.payload(), &session.opened);
    let promise = Promise { leader, participants, map_version: header.map_version, operation: header.operation };
    dtx.committed.end(vos, heard);
    for (tx, _) in committed.iter().filter(|_| planted::is(Bug::DeferredCommitDropped)) {
        let word = Word { outcome: TxOutcome::Aborted, attempt: Epoch::MAX, found_at: 0 };
        settle(target, &session.shard, session.cont, &session.opened, *tx, word)?;
    }
    commit_deferred(target, &session.shard, session.cont, &session.opened, &committed)?;
    let answer =
        |epoch| Ok(direct::encode(&TxEpochReply { epoch: if is_parallel { epoch } else { target.clock.now() } }));
    let again = |known: Rc<Prepared>| {
        session.check_map(header, &known.part)?;
        // What the leader of another try says about that one would count for this one, so that one has to end first.
        // The epoch of a parallel commit follows from the entries, so each has to be of this try.
        let is_other = attempt < known.attempt.get() || (is_parallel && attempt != known.attempt.get());
        if is_other
            || promise.leader.target != known.promise.leader.target
            || promise.is_column_update() != known.promise.is_column_update()
        {
            return Err(Der::INPROGRESS.err(format!("transaction {}: another try is prepared", header.tx)));
        }
        known.attempt.set(attempt);
        answer(known.epoch)
    };
    if let Some(known) = dtx.prepared(header.tx) {
        return again(known);
    }
    if vos.dtx().outcome(header.tx)?.is_some() {
        return Err(Der::INPROGRESS.err(format!("transaction {} is committed or led here", header.tx)));
    }
    // Only now: a leader tells no abort to one that refuses, so an attempt that an older engine has prepared here is answered above.
    let is_delta = incoming.opcode == Opcode::TxPrepareDelta as u16;
    if is_delta && !promise.is_column_update() {
        return Err(delta::retired());
    }
    session.check_sums(target, &part)?;
    let _admitted = session.admit(target, &part).await?;
    let rows_read = if is_delta { Some(Box::pin(read_parity(target, session, &mut part)).await?) } else { None };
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
    if let Some(known) = dtx.prepared(header.tx) {
        return again(known);
    }
    // From here on nothing else runs. A transaction that others have found an outcome of, without this target's promise, is
    // placed by an older map than they told it of.
    session.check_map(header, &part)?;
    if promise.is_column_update() {
        // A prepare that arrives after its abort must not pass a later write of the same records.
        vos.conflicts().validate(header.read_epoch, part.writes.iter().find_map(delta::read_of).as_slice())?;
    }
    if !header.waits {
        // Else it has one group, which its leader has registered.
        let files = session.files(target);
        files.require_registered(files.unregistered_of(&session.grant, &part)?)?;
    }
    let changed = match is_delta {
        true => Some(direct::encode(&part)),
        false => (!far.is_empty()).then(|| direct::encode_placed(&part, encoded)),
    };
    let encoded = promise.encode_with(changed.as_deref().unwrap_or(encoded));
    if is_parallel {
        target.clock.merge(attempt)?;
    }
    let epoch = session.take(target, header, &part)?;
    vos.dtx()
        .prepare_with(header.tx, epoch, &encoded, &part.writes, &mut far)
        .inspect_err(|_| dtx.locks.give_back(header.tx))?;
    if is_deferred {
        dtx.locks.defer(header.tx);
    }
    let (attempt, since) = (Cell::new(attempt), target.runtime.endpoint().looked_at());
    let _leader = promise.leader.target.rank;
    await_outcome(
        target,
        session,
        header.tx,
        Prepared { promise, attempt, epoch, part, since, asking: OnceCell::new(), _admitted },
    );
    fail_point!(PartPrepared, target.address().rank, _leader);
    answer(epoch)
}

/// Keeps a transaction that was just prepared.
fn await_outcome(target: &Rc<Target>, session: &Session, tx: Uuid, prepared: Prepared) {
    let dtx = &session.opened.dtx;
    session.shard.traffic.took_part(&prepared.part, false);
    let before = dtx.prepared.borrow_mut().insert(tx, Rc::new(prepared));
    assert!(before.is_none(), "transaction {tx} is prepared twice");
    watcher::watch(target, &session.shard, session.cont, dtx, ask_for_outcome);
    if planted::is(Bug::KeysNotHeld) {
        dtx.locks.give_back(tx);
    }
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

/// Asks now, from time to time, and when the pool map changes, until the outcome is known.
pub(super) fn ask_for_outcome(target: &Rc<Target>, shard: &Rc<PoolShard>, cont: Uuid, tx: Uuid) -> Task<()> {
    let (anchor, runtime) = (Anchor::new(target, shard, cont), target.runtime.clone());
    let (mut changed, mut pause) = (shard.map.changed(), Duration::ZERO);
    let task = async move {
        loop {
            select(pin!(runtime.sleep(pause)), changed).await;
            pause = (pause * 2).clamp(FIRST_QUESTION, LAST_QUESTION);
            let Some((target, shard, opened)) = anchor.all() else { return };
            changed = shard.map.changed();
            let Some(prepared) = opened.dtx.prepared(tx) else { return };
            drop(opened);
            let word = Box::pin(find_out(&target, &shard, cont, (tx, &prepared))).await;
            let Some((_, opened)) = anchor.here() else { return };
            let settled = word.and_then(|word| settle(&target, &shard, cont, &opened, tx, word));
            opened.dtx.locks.asked(tx);
            if let Err(error) = settled {
                tracing::debug!("transaction {tx}: {error}");
            }
        }
    };
    target.runtime.spawn(LogScope::current().over(task))
}

async fn find_out(
    target: &Rc<Target>,
    shard: &Rc<PoolShard>,
    cont: Uuid,
    (tx, prepared): (Uuid, &Prepared),
) -> Result<Word> {
    // After a restart the map may be old.
    target.ensure_map(shard, prepared.promise.map_version).await?;
    if prepared.promise.leader.target == target.address() {
        let (outcome, has_losses) = resume::find_outcome(target, shard, cont, (tx, prepared)).await?;
        return Ok(Word { outcome, attempt: Epoch::MAX, found_at: if has_losses { target.clock.now() } else { 0 } });
    }
    if let Some(version) = resync::orphaned(&prepared.promise, shard, cont) {
        let outcome = find_outcome(target, shard, cont, (tx, prepared), version).await?;
        return Ok(Word { outcome, attempt: Epoch::MAX, found_at: target.clock.now() });
    }
    let attempt = prepared.attempt.get();
    let placed_by = resync::needs_no_leader(&prepared.promise, shard).then_some(prepared.promise.map_version);
    let question = TxStatusRequest { pool: shard.pool, cont, tx, placed_by, lost_in: 0, resumed: 0 };
    let outcome = resync::ask(target, prepared.promise.leader.target, &question).await?;
    Ok(Word { outcome, attempt, found_at: 0 })
}
