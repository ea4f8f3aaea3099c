//! DTX participant: prepares its part, which promises the leader that it can be committed, and waits for the outcome.
//!
//! The promise is an entry in VOS and locks on the part's keys. It ends with the leader's word (TxDecide), or with the
//! answer to this target's own question (TxStatus), which it asks after [`FIRST_QUESTION`] and then ever more seldom, also
//! after a restart. If the pool map has lost the leader, the other participants are asked ([`crate::dtx::resync`]).
//!
//! A leader may try a transaction again after it gave one try up. What it says of an earlier try then must not
//! undo a later one, however late it arrives: each try has a number, and an abort counts only for a try not after its own.

use super::anchor::Anchor;
use super::outcome::{News, deliver};
use super::resync::find_outcome;
use super::session::Session;
use super::{delta, resume, resync};
use crate::dtx::committed;
use crate::io::reply::Answer;
use crate::io::validate::check_part;
use crate::runtime::log_scope::LogScope;
use crate::shard::committed::Followed;
use crate::shard::pool_shard::{Opened, PoolShard};
use crate::shard::transactions::{Kept, Prepared, PreparedBody, Promise};
use crate::xstream::state::Target;
use daos_common::{Der, Epoch, Result, stored};
use daos_fabric::{Incoming, Task};
use daos_failpoints::planted::Bug;
use daos_failpoints::{fail_point, planted};
use daos_vos::Decision;
use daos_wire as wire;
use daos_wire::Opcode;
use daos_wire::tx::{
    TxCommittedRequest, TxDecideRequest, TxEpochReply, TxOutcome, TxPart, TxPrepareRequest, TxStatusRequest,
};
use futures_channel::oneshot;
use futures_util::future::{pending, select};
use std::cell::Cell;
use std::pin::pin;
use std::rc::Rc;
use std::time::Duration;
use uuid::Uuid;

/// Silence of the leader before it is asked.
const FIRST_QUESTION: Duration = Duration::from_millis(300);
/// Longest time between two questions.
const LAST_QUESTION: Duration = Duration::from_secs(2);

/// Prepares a part.
pub async fn prepare(target: &Rc<Target>, incoming: &Incoming) -> Result<Vec<u8>> {
    let request: TxPrepareRequest = wire::decode(incoming.message.body())?;
    let encoded = incoming.message.payload();
    let mut part: TxPart = wire::decode(encoded)?;
    check_part(&part)?;
    target.check_addressee(part.target).await?;
    let header = &request.header;
    let session = Session::open(target, header, &part).await?;
    session.opened.dtx.committed.end(&session.opened.vos, request.heard);
    let dtx = &session.opened.dtx;
    for (tx, epoch) in request.committed {
        let outcome =
            if planted::is(Bug::DeferredCommitDropped) { TxOutcome::Aborted } else { TxOutcome::Committed(epoch) };
        settle(
            target,
            &session.shard,
            session.cont,
            &session.opened,
            tx,
            Word { outcome, attempt: Epoch::MAX, found_at: 0 },
        )?;
    }
    if dtx.prepared(header.tx).is_none() && session.opened.vos.dtx().outcome(header.tx)?.is_some() {
        return Err(Der::INPROGRESS.err(format!("transaction {} is committed or led here", header.tx)));
    }
    let (mut far, mut _room, mut _admitted) = (session.opened.vos.out_of_line(), None, None);
    let is_delta = incoming.opcode == Opcode::TxPrepareDelta as u16;
    let is_new = dtx.prepared(header.tx).is_none();
    if is_new {
        session.check_sums(target, &part)?;
        _admitted = session.admit(target, &part).await?;
        if is_delta {
            Box::pin(delta::add_stored_parity(target, &session, header, &mut part)).await?;
        }
        session.make_space_for_removal(target, header, &part).await;
        far = session.move_out_of_line(target, header, &mut part).await?;
        _room = session.shard.store()?.admit(2 * encoded.len() as u64 + far.arena_bytes()).await?;
        session.until_free(target, (header, &part), |locks| locks.blocks(&part)).await?;
    }
    // From here on nothing else runs. A transaction that others have found an outcome of, without this target's promise, is
    // placed by an older map than they told it of.
    session.check_map(header, &part)?;
    if let Some(known) = dtx.prepared(header.tx) {
        // What the leader of another try says about that one would count for this one, so that one has to end first.
        // The epoch of a parallel commit follows from the entries, so each has to be of this try.
        let is_other =
            request.attempt < known.attempt.get() || (request.is_parallel && request.attempt != known.attempt.get());
        if is_other || request.leader.target != known.promise.leader.target {
            return Err(Der::INPROGRESS.err(format!("transaction {}: another try is prepared", header.tx)));
        }
        known.attempt.set(request.attempt);
    } else {
        assert!(is_new, "nothing ran since the transaction was seen to be prepared");
        let changed = if far.is_empty() && !is_delta { None } else { Some(wire::encode(&part)?) };
        if request.is_parallel {
            target.clock.merge(request.attempt)?;
        }
        let epoch = session.take(target, header, &part)?;
        let promise = Promise {
            leader: request.leader,
            participants: request.participants,
            map_version: header.map_version,
            operation: header.operation,
        };
        let body = PreparedBody { promise, part: changed.as_deref().unwrap_or(encoded) };
        let encoded = stored::encode(&body);
        let promise = body.promise;
        let vos = &session.opened.vos;
        let kept = encoded.and_then(|body| vos.dtx().prepare_with(header.tx, epoch, &body, &part.writes, &mut far));
        if let Err(error) = kept {
            dtx.locks.give_back(header.tx);
            return Err(error);
        }
        session.shard.traffic.took_part(&part, false);
        let wanted = request.is_deferred.then(|| dtx.locks.defer(header.tx, epoch));
        let _watch = watch(target, &session.shard, session.cont, header.tx, FIRST_QUESTION, wanted);
        let prepared = Prepared { promise, attempt: Cell::new(request.attempt), epoch, part, _watch, _admitted };
        let before = dtx.prepared.borrow_mut().insert(header.tx, Rc::new(prepared));
        assert!(before.is_none(), "transaction {} is prepared twice", header.tx);
        if planted::is(Bug::KeysNotHeld) {
            dtx.locks.give_back(header.tx);
        }
        target.counters.prepared.add(1);
        fail_point!(PartPrepared, target.address().rank, dtx.prepared.borrow()[&header.tx].promise.leader.target.rank);
    }
    let prepared_at = dtx.prepared(header.tx).filter(|_| request.is_parallel).map(|prepared| prepared.epoch);
    wire::encode(&TxEpochReply { epoch: prepared_at.unwrap_or_else(|| target.clock.now()) })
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
        for (tx, epoch) in request.committed {
            let word = Word { outcome: TxOutcome::Committed(epoch), attempt: 0, found_at: 0 };
            settle(target, &shard, request.cont, &opened, tx, word)?;
        }
    }
    wire::encode(&()).map(Answer::SettledLazily)
}

/// Asks from time to time, when the pool map changes, and when the outcome is `wanted`, until the outcome is known.
pub(super) fn watch(
    target: &Rc<Target>,
    shard: &Rc<PoolShard>,
    cont: Uuid,
    tx: Uuid,
    first: Duration,
    mut wanted: Option<oneshot::Receiver<()>>,
) -> Task<()> {
    let (anchor, runtime) = (Anchor::new(target, shard, cont), target.runtime.clone());
    let mut changed = shard.map.changed();
    let mut pause = first;
    let task = async move {
        loop {
            let wanted = wanted.take();
            let is_wanted = async {
                let Some(wanted) = wanted else { return pending().await };
                if wanted.await.is_err() {
                    pending().await
                }
            };
            select(select(pin!(runtime.sleep(pause)), changed), pin!(is_wanted)).await;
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

/// An outcome, and how it was learned.
struct Word {
    outcome: TxOutcome,
    /// The tries that it stands for: those up to this one.
    attempt: Epoch,
    /// [`TxDecideRequest::found_at`].
    found_at: Epoch,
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

/// Applies an outcome.
///
/// # Errors
/// As `VosCont::commit_prepared`; the transaction stays prepared then, and is asked for again.
fn settle(target: &Rc<Target>, shard: &Rc<PoolShard>, cont: Uuid, opened: &Opened, tx: Uuid, word: Word) -> Result<()> {
    let (dtx, vos) = (&opened.dtx, &opened.vos);
    let Some(prepared) = dtx.prepared(tx) else { return Ok(()) };
    let is_locked = dtx.locks.epoch_of(tx) == Some(prepared.epoch) || planted::is(Bug::KeysNotHeld);
    assert!(is_locked, "transaction {tx} is prepared without its locks");
    match word.outcome {
        TxOutcome::Undecided | TxOutcome::Prepared(_) => return Ok(()),
        TxOutcome::Aborted if word.attempt < prepared.attempt.get() => return Ok(()),
        TxOutcome::Aborted => drop(vos.dtx().abort_prepared(tx)?),
        TxOutcome::Committed(_) if planted::is(Bug::LostCommit) => drop(vos.dtx().abort_prepared(tx)?),
        // Committed before it was prepared: the message came late, all of it was done before.
        TxOutcome::Committed(epoch) if epoch < prepared.epoch => drop(vos.dtx().abort_prepared(tx)?),
        TxOutcome::Committed(epoch) => {
            // The decision stands, even if this engine's clock is behind: what comes next is after it.
            target.clock.start_after(epoch)?;
            commit(&prepared, target, shard, (cont, opened), (tx, epoch), word.found_at)?;
            dtx.newest.set(dtx.newest.get().max(epoch));
        }
    }
    dtx.prepared.borrow_mut().remove(&tx);
    dtx.locks.give_back(tx);
    Ok(())
}

/// Carries out the part, and keeps what others may ask for.
fn commit(
    prepared: &Prepared,
    target: &Rc<Target>,
    shard: &Rc<PoolShard>,
    (cont, opened): (Uuid, &Opened),
    (tx, epoch): (Uuid, Epoch),
    found_at: Epoch,
) -> Result<()> {
    let Promise { leader, participants, map_version, operation } = &prepared.promise;
    let (own, leader) = (target.address(), leader.target);
    let participants = participants.iter().map(|party| party.target);
    let kept = match found_at != 0 || leader == own {
        // Whoever was away may still ask, the leader too.
        true => Kept::Led { others: participants.chain([leader]).filter(|other| *other != own).collect() },
        false => Kept::Followed { leader, participants: participants.collect(), map_version: *map_version },
    };
    let body = stored::encode(&kept)?;
    let decision = Decision { tx, epoch, operation: *operation, body: Some(&body), found_at };
    opened.vos.dtx().commit_decided(&decision, &prepared.part.writes)?;
    tracing::debug!("transaction {tx} is committed at epoch {epoch} on target {} of rank {}", own.target, own.rank);
    match kept {
        Kept::Led { others } => {
            tracing::info!(
                "transaction {tx} is committed by what its participants know; its leader was target {} of rank {}",
                leader.target,
                leader.rank
            );
            deliver(
                target,
                shard,
                cont,
                News { tx, attempt: Epoch::MAX, outcome: TxOutcome::Committed(epoch), found_at },
                others,
            );
        }
        Kept::Followed { leader, participants, map_version } => {
            let since = target.runtime.now();
            opened.dtx.committed.follow(tx, Followed { leader, participants, map_version, epoch, since });
            committed::tidy_later(&opened.dtx, target, shard, cont);
        }
    }
    Ok(())
}
