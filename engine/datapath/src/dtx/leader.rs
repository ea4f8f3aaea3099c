//! DTX leader: two-phase commit. It prepares the participants, decides, and tells them the outcome.
//!
//! The decision is one step of the leader's own store: its part's writes and an entry that says "committed, and these have
//! to hear". The entry stays until all have heard ([`crate::dtx::committed`]). A client whose answer was lost gets it when it asks
//! again: the store knows the operation. The decision is durable before anybody hears of it, except in a parallel commit, where the
//! prepared parts determine it (`daos_wire::tx`).
//!
//! An abort is told to those that may have prepared, and the client hears why only when they have heard: without this target
//! they would take it for committed. While that goes on, a client that sends the transaction again is asked to come back;
//! participants that can't be reached find out by themselves.

use super::delta::Delta;
use super::outcome::{News, deliver, tell_all, while_there};
use super::session::Session;
use super::{deferred, participant};
use crate::dtx::resync::speak_for_all;
use crate::io::reply::Answer;
use crate::io::validate::check_part;
use crate::shard::pool_shard::Opened;
use crate::shard::transactions::{Kept, Led, Prepared, PreparedBody, Promise, Transactions};
use crate::xstream::state::Target;
use daos_common::{Der, Epoch, Error, Result, stored};
use daos_fabric::Incoming;
use daos_failpoints::planted::Bug;
use daos_failpoints::{fail_point, planted};
use daos_vos::{Decision, Known, OutOfLine, TxState};
use daos_wire as wire;
use daos_wire::Opcode;
use daos_wire::tx::{
    Peek, Peeked, ReadScope, TxCommitReply, TxCommitRequest, TxDeltaRequest, TxEpochReply, TxHeader, TxOutcome, TxPart,
    TxPartPlace, TxParty, TxPrepareRequest, TxTarget, TxWrite, split_parts,
};
use futures_channel::oneshot;
use futures_util::future::{Either, join, join_all, select};
use std::borrow::Cow;
use std::cell::Cell;
use std::collections::HashSet;
use std::collections::hash_map::Entry;
use std::rc::Rc;
use std::time::Duration;
use uuid::Uuid;

/// Timeout for a participant's answer.
const PREPARE_TIMEOUT: Duration = Duration::from_secs(4);
/// How long the client waits for those who have prepared to hear of an abort.
const REFUSAL_TIMEOUT: Duration = Duration::from_secs(8);
/// Transactions with participants that a target leads at once: others' messages must still get in.
const LEADING_MAX: usize = 256;
/// The version of the protocol since which transactions hold a dkey together. At older participants they could wait in a circle.
const JOINS_SINCE: u16 = 14;
/// The version of the protocol that has parallel and deferred commits.
const PARALLEL_SINCE: u16 = 19;
/// Most parts of a parallel commit: their redundancy groups are compared pair by pair.
const PARALLEL_PARTS_MAX: usize = 64;

/// Commits a transaction.
pub(super) async fn commit(target: &Rc<Target>, incoming: &Incoming) -> Result<Answer> {
    lead(target, wire::decode(incoming.message.body())?, incoming.message.payload(), None).await
}

/// Commits an update by parity deltas.
pub(super) async fn commit_delta(target: &Rc<Target>, incoming: &Incoming) -> Result<Answer> {
    let TxDeltaRequest { header, parts, cell_records } = wire::decode(incoming.message.body())?;
    let request = TxCommitRequest { header, parts, peek: None };
    Box::pin(lead(target, request, incoming.message.payload(), Some(cell_records))).await
}

/// `cell_records` is that of an update by parity deltas.
async fn lead(
    target: &Rc<Target>,
    request: TxCommitRequest,
    payload: &[u8],
    cell_records: Option<u64>,
) -> Result<Answer> {
    if payload.len() > wire::tx::PARTS_MAX_BYTES {
        return Err(Der::REC2BIG.err(format!("a transaction of {} bytes", payload.len())));
    }
    let parts = split_parts(&request.parts, payload)?;
    let [(_, encoded), others @ ..] = parts.as_slice() else {
        return Err(Der::INVAL.err("a transaction without parts"));
    };
    check_targets(target, &request.parts).await?;
    // The others check theirs.
    let mut own: TxPart = wire::decode(encoded)?;
    check_part(&own)?;
    let header = &request.header;
    let session = Session::open(target, header, &own).await?;
    let delta = cell_records.map(|cell_records| Delta::of(&own, parts.len(), cell_records)).transpose()?;
    own.reads.extend(delta.as_ref().map(Delta::rows_read));
    let mut is_durable = false;
    let epoch = match begin(&session, header).await? {
        Begun::Committed(epoch) => {
            target.counters.resends.add(1);
            epoch
        }
        Begun::Here(running) => {
            session.check_map(header, &own)?;
            let _placed = session.shard.placed_by(header.map_version);
            if header.read_version != 0 && header.read_version != header.map_version {
                return Err(Der::TX_RESTART.err("the pool map has changed since the transaction read"));
            }
            session.check_sums(target, &own)?;
            let _admitted = session.admit(target, &own).await?;
            session.make_space_for_removal(target, header, &own).await;
            let mut far = session.move_out_of_line(target, header, &mut own).await?;
            let _room =
                session.shard.store()?.admit((payload.len() + encoded.len()) as u64 + far.arena_bytes()).await?;
            let may_join = || others.iter().all(|(to, _)| target.peers.knows_to_speak(*to, JOINS_SINCE));
            session.until_free(target, (header, &own), |locks| locks.must_queue(&own, may_join)).await?;
            let decided = match others {
                [] => alone(target, &session, header, (&own, &mut far)),
                _ => {
                    let encoded = far.is_empty().then_some(*encoded);
                    let parts = Parts { own: encoded, others, places: &request.parts, delta: delta.as_ref() };
                    // The old data is read under the locks, which are taken at once.
                    let read_epoch = if delta.is_some() { target.clock.now() } else { header.read_epoch };
                    let header = &TxHeader { read_epoch, ..header.clone() };
                    is_durable = true;
                    Box::pin(together(target, &session, header, (&own, &mut far), &parts, running)).await
                }
            };
            match (decided, &request.peek) {
                (Err(error), Some(peek)) if error.code() == Der::TX_RESTART => {
                    return refuse(&session, &own, peek, error).map(Answer::Settled);
                }
                (decided, _) => decided?,
            }
        }
    };
    wire::encode(&TxCommitReply { epoch, instead: Vec::new() }).map(if is_durable {
        Answer::Now
    } else {
        Answer::Settled
    })
}

/// The answer that tells what is in the dkeys that a part presumes; `error` if there is nothing to tell.
fn refuse(session: &Session, part: &TxPart, peek: &Peek, error: Error) -> Result<Vec<u8>> {
    let presumed = part.reads.iter().filter_map(|read| match &read.scope {
        ReadScope::Presumed { dkey, .. } => Some((read.oid, dkey)),
        _ => None,
    });
    let peeked = presumed.take(Peek::DKEYS_MAX).filter_map(|(shard, dkey)| {
        // What is wrong with it is said to the read that follows then.
        let bytes = session.opened.vos.peek(shard, dkey, peek).ok()??;
        Some(Peeked { oid: shard.oid, dkey: dkey.clone(), bytes })
    });
    let instead: Vec<Peeked> = peeked.collect();
    if instead.is_empty() { Err(error) } else { wire::encode(&TxCommitReply { epoch: 0, instead }) }
}

/// That the first part is for this target, and each for another.
async fn check_targets(target: &Target, parts: &[TxPartPlace]) -> Result<()> {
    if let Some(own) = parts.first() {
        target.check_addressee(own.target).await?;
    }
    let mut seen = HashSet::new();
    match parts.len() == 1 || parts.iter().all(|part| seen.insert(part.target)) {
        true => Ok(()),
        false => Err(Der::INVAL.err("a transaction with two parts for one target")),
    }
}

enum Begun {
    Committed(Epoch),
    Here(Running),
}

/// Stands for a transaction under way; dropped, it is over.
pub(crate) struct Running {
    dtx: Rc<Transactions>,
    tx: Uuid,
}

impl Running {
    /// Whether a participant has asked for it, or its client has sent it again.
    fn is_awaited(&self) -> bool {
        matches!(self.dtx.led.borrow().get(&self.tx), Some(Led::Running(waiting)) if !waiting.is_empty())
    }

    /// It is over, but the others still have to be told.
    fn abort(self) {
        let before = self.dtx.led.borrow_mut().insert(self.tx, Led::Aborting);
        assert!(matches!(before, Some(Led::Running(_))), "transaction {} is aborted, but wasn't running", self.tx);
        wake(before);
    }
}

impl Drop for Running {
    fn drop(&mut self) {
        let mut led = self.dtx.led.borrow_mut();
        if let Some(Led::Running(_)) = led.get(&self.tx) {
            let before = led.remove(&self.tx);
            drop(led);
            wake(before);
        }
    }
}

fn wake(led: Option<Led>) {
    if let Some(Led::Running(waiting)) = led {
        for waiter in waiting {
            let _ = waiter.send(());
        }
    }
}

/// Finds out whether it was committed before; waits while it is under way.
///
/// # Errors
/// `INPROGRESS`: an earlier try was aborted, and not all know, or it is prepared here for a leader that is lost;
/// `CANCELED`: the client has given it up.
async fn begin(session: &Session, header: &TxHeader) -> Result<Begun> {
    let (Opened { vos, dtx }, tx) = (&session.opened, header.tx);
    loop {
        match vos.dtx().outcome(tx)? {
            Some(entry) if entry.state == TxState::Committed => return Ok(Begun::Committed(entry.epoch)),
            Some(_) if !dtx.led.borrow().contains_key(&tx) => {
                return Err(Der::INPROGRESS.err(format!("transaction {tx} is prepared, and its outcome not known yet")));
            }
            _ => {}
        }
        match vos.resends().operation(header.operation)? {
            Known::New => {}
            Known::Done(epoch) => return Ok(Begun::Committed(epoch)),
            Known::Over => return Err(Der::CANCELED.err("a transaction that its client has given up")),
        }
        let receiver = match dtx.led.borrow_mut().entry(tx) {
            Entry::Vacant(place) => {
                place.insert(Led::Running(Vec::new()));
                return Ok(Begun::Here(Running { dtx: dtx.clone(), tx }));
            }
            Entry::Occupied(led) => {
                let Led::Running(waiting) = led.into_mut() else {
                    return Err(Der::INPROGRESS.err(format!("transaction {tx} is being undone")));
                };
                let (sender, receiver) = oneshot::channel();
                waiting.push(sender);
                receiver
            }
        };
        let _ = receiver.await;
    }
}

/// The one step of a transaction that has no other participant.
fn alone(
    target: &Rc<Target>,
    session: &Session,
    header: &TxHeader,
    (part, far): (&TxPart, &mut OutOfLine),
) -> Result<Epoch> {
    target.clock.merge(header.read_epoch)?;
    let Opened { vos, dtx } = &session.opened;
    dtx.locks.check(part)?;
    let checked = if planted::is(Bug::ReadsNotValidated) { &[] } else { part.reads.as_slice() };
    let (epoch, reads) = (target.clock.now(), (header.read_epoch, checked));
    let _under_way = session.shard.history(session.cont).begin_write(epoch)?;
    let decision = Decision { tx: header.tx, epoch, operation: header.operation, body: None, found_at: 0 };
    let epoch = vos.dtx().validate_and_decide(&decision, reads, &part.writes, far)?;
    target.counters.committed.add(1);
    session.shard.traffic.took_part(part, true);
    Ok(epoch)
}

/// Gives locks back when dropped.
struct Locked<'a> {
    dtx: &'a Transactions,
    tx: Uuid,
}

impl Drop for Locked<'_> {
    fn drop(&mut self) {
        self.dtx.locks.give_back(self.tx);
    }
}

/// The encoded parts of a transaction with several participants.
struct Parts<'a> {
    /// The leader's, unless data has been moved out of it.
    own: Option<&'a [u8]>,
    others: &'a [(TxTarget, &'a [u8])],
    /// Those of all, the leader's first.
    places: &'a [TxPartPlace],
    /// The parity in them is a delta.
    delta: Option<&'a Delta>,
}

impl Parts<'_> {
    /// The leader, and all others.
    fn parties(&self) -> (TxParty, Vec<TxParty>) {
        let party = |place: &TxPartPlace| TxParty { target: place.target, groups: place.groups.clone() };
        (party(&self.places[0]), self.places[1..].iter().map(party).collect())
    }

    /// Whether the outcome can be found without any one participant. A parallel commit needs that, or a leader's keys would stay locked
    /// after its restart for as long as a target without redundancy is away.
    fn are_redundant(&self) -> bool {
        let groups = self.places.iter().map(|place| &place.groups[..]);
        groups.clone().map(<[_]>::len).sum::<usize>() <= PARALLEL_PARTS_MAX
            && speak_for_all(groups.clone(), groups.flatten(), 1)
    }
}

fn promise_of(request: &TxPrepareRequest) -> Promise {
    let (leader, participants) = (request.leader.clone(), request.participants.clone());
    Promise { leader, participants, map_version: request.header.map_version, operation: request.header.operation }
}

/// Both phases. When it succeeds, no crash can undo the commit.
async fn together(
    target: &Rc<Target>,
    session: &Session,
    header: &TxHeader,
    (own, far): (&TxPart, &mut OutOfLine),
    parts: &Parts<'_>,
    running: Running,
) -> Result<Epoch> {
    let _place = target.leading.enter(LEADING_MAX).ok_or_else(|| Der::TX_BUSY.err("too many transactions at once"))?;
    let (store, Opened { vos, dtx }) = (session.shard.store()?, &session.opened);
    let attempt = session.take(target, header, own)?;
    // A snapshot of now or later waits for the outcome, and so does aggregation.
    let under_way = session.shard.history(session.cont).begin_write(attempt);
    let locked = Locked { dtx, tx: header.tx };
    let under_way = under_way?;
    let with_old_data = match parts.delta {
        Some(delta) => Box::pin(delta.with_old_data(target, session, header, parts.others)).await?,
        None => Vec::new(),
    };
    let targets: Vec<TxTarget> = parts.others.iter().map(|(to, _)| *to).collect();
    let are_new = targets.iter().all(|to| target.peers.knows_to_speak(*to, PARALLEL_SINCE));
    // What was punched is seldom asked for soon. Other transactions would often meet the locks of the one before, and have to ask.
    let is_deferred =
        are_new && (header.waits || own.writes.iter().all(|write| matches!(write, TxWrite::Punch { .. })));
    let is_parallel = are_new && store.kept.is_some() && parts.are_redundant();
    let ((leader, participants), heard, committed) = (parts.parties(), Vec::new(), Vec::new());
    let request = TxPrepareRequest {
        header: header.clone(),
        leader,
        attempt,
        participants,
        heard,
        committed,
        is_deferred,
        is_parallel,
    };
    if is_parallel {
        let part = parts.own.map_or_else(|| wire::encode(own).map(Cow::Owned), |part| Ok(Cow::Borrowed(part)))?;
        let body = stored::encode(&PreparedBody { promise: promise_of(&request), part: &part })?;
        vos.dtx().prepare_with(header.tx, attempt, &body, &own.writes, far)?;
    }
    let answers = join_all(parts.others.iter().enumerate().map(|(index, (to, part))| {
        let part = match parts.delta.and_then(|delta| index.checked_sub(delta.first_parity())) {
            Some(parity) => (Opcode::TxPrepareDelta, with_old_data.get(parity).map_or(*part, Vec::as_slice)),
            None => (Opcode::TxPrepare, *part),
        };
        prepare_other(target, session, *to, &request, part)
    }));
    let (answers, flushed) = join(answers, async { if is_parallel { store.settled().await } else { Ok(()) } }).await;
    fail_point!(AllPrepared, target.address().rank, targets[0].rank);
    let decided = flushed.and_then(|()| decide(target, session, &request, (own, far), &answers));
    if decided.is_err()
        && is_parallel
        && let Err(error) = vos.dtx().abort_prepared(header.tx)
    {
        // The entry stands, so it is resolved as after a restart.
        std::mem::forget(locked);
        let _watch = participant::watch(target, &session.shard, session.cont, header.tx, Duration::ZERO, None);
        let (promise, part) = (promise_of(&request), own.clone());
        let prepared = Prepared { promise, attempt: Cell::new(attempt), epoch: attempt, part, _watch, _admitted: None };
        dtx.prepared.borrow_mut().insert(header.tx, Rc::new(prepared));
        return Err(Der::INPROGRESS.err(format!("transaction {} could not be aborted: {error}", header.tx)));
    }
    drop(locked);
    drop(under_way);
    // A crash must not turn an abort into a commit, nor forget a commit that only the decision records.
    if decided.is_ok() != is_parallel {
        store.settled().await?;
    }
    match decided {
        Ok(epoch) => {
            target.counters.committed.add(1);
            session.shard.traffic.took_part(own, true);
            tracing::debug!("transaction {} is committed at epoch {epoch}", header.tx);
            fail_point!(Decided, target.address().rank, targets[0].rank);
            if is_deferred && !running.is_awaited() {
                deferred::defer(target, session, (header.tx, epoch), targets);
            } else {
                let news = News { tx: header.tx, attempt, outcome: TxOutcome::Committed(epoch), found_at: 0 };
                deliver(target, &session.shard, session.cont, news, targets);
            }
            Ok(epoch)
        }
        Err(error) => Err(abort(target, session, &request, &answers, running, error).await),
    }
}

/// Tells an abort to those that may have prepared; the error for the client.
async fn abort(
    target: &Rc<Target>,
    session: &Session,
    request: &TxPrepareRequest,
    answers: &[Result<Epoch>],
    running: Running,
    error: Error,
) -> Error {
    // One that refuses for now may hold an earlier try.
    let is_unsure = |error: &Error| is_silence(error) || error.code() == Der::INPROGRESS;
    let told =
        request.participants.iter().zip(answers).filter(|(_, answer)| answer.as_ref().err().is_none_or(is_unsure));
    let told: Vec<TxTarget> = told.map(|(party, _)| party.target).collect();
    if told.is_empty() {
        return error;
    }
    running.abort();
    let news = News { tx: request.header.tx, attempt: request.attempt, outcome: TxOutcome::Aborted, found_at: 0 };
    let heard = tell_all(target, &session.shard, session.cont, news, told);
    if is_unsure(&error) {
        return session.shard.check_map_version(request.header.map_version).err().unwrap_or(error);
    }
    match select(heard, Box::pin(target.runtime.sleep(REFUSAL_TIMEOUT))).await {
        Either::Left((Ok(()), _)) => error,
        _ => Der::INPROGRESS.err(format!("not all know yet that a transaction is aborted: {error}")),
    }
}

/// Has a participant prepare its encoded part, and sends along what it has yet to hear of earlier transactions.
async fn prepare_other(
    target: &Target,
    session: &Session,
    to: TxTarget,
    request: &TxPrepareRequest,
    part: (Opcode, &[u8]),
) -> Result<Epoch> {
    let dtx = &session.opened.dtx;
    // An older engine may have taken the place of the one that prepared them, and would skip the field.
    let committed = if target.peers.knows_to_speak(to, PARALLEL_SINCE) { dtx.outbox.take(to) } else { Vec::new() };
    let request = TxPrepareRequest { heard: dtx.committed.take_heard(to), committed, ..request.clone() };
    let answer = while_there(&session.shard, to, ask(target, to, &request, part)).await;
    match answer.is_ok() && target.peers.knows_to_speak(to, PARALLEL_SINCE) {
        true => dtx.outbox.acknowledge(&request.committed),
        false => dtx.outbox.put_back(to, request.committed),
    }
    answer
}

async fn ask(
    target: &Target,
    to: TxTarget,
    request: &TxPrepareRequest,
    (opcode, part): (Opcode, &[u8]),
) -> Result<Epoch> {
    let request = wire::encode(request)?;
    let reply = target.peers.call(to, opcode, &request, part, PREPARE_TIMEOUT).await;
    // That it can't read its part is an answer, and will be the same next time.
    let reply = reply.map_err(|error| match error.code() {
        Der::PROTO => Der::NOTSUPPORTED.err(format!("a participant is of an older version: {}", error.message())),
        _ => error,
    })?;
    Ok(wire::decode::<TxEpochReply>(reply.message.body())?.epoch)
}

/// Decides: committed, or the reason why not.
fn decide(
    target: &Target,
    session: &Session,
    request: &TxPrepareRequest,
    (own, far): (&TxPart, &mut OutOfLine),
    answers: &[Result<Epoch>],
) -> Result<Epoch> {
    let (header, mut epoch, dtx) = (&request.header, request.attempt, &session.opened.dtx);
    let others: Vec<TxTarget> = request.participants.iter().map(|party| party.target).collect();
    assert_eq!(answers.len(), others.len(), "every participant is asked");
    assert_eq!(dtx.locks.epoch_of(header.tx), Some(epoch), "the leader has its locks until it has decided");
    assert!(dtx.prepared(header.tx).is_none(), "a leader is no participant of its own transaction");
    for answer in answers {
        match answer {
            Ok(_) if planted::is(Bug::EpochTooEarly) => {}
            Ok(prepared) => epoch = epoch.max(*prepared),
            Err(_) => return Err(reason(answers)),
        }
    }
    target.clock.merge(epoch)?;
    let body = stored::encode(&Kept::Led { others })?;
    let decision = Decision { tx: header.tx, epoch, operation: header.operation, body: Some(&body), found_at: 0 };
    let table = session.opened.vos.dtx();
    if request.is_parallel {
        assert!(table.commit_decided(&decision, &own.writes)?, "the leader's part stays prepared until it has decided");
        return Ok(epoch);
    }
    table.validate_and_decide(&decision, (0, &[]), &own.writes, far)
}

/// Of several refusals the one that tells the client most: what lets it do better, else that somebody is silent, for
/// which it is to try again.
fn reason(answers: &[Result<Epoch>]) -> Error {
    let errors = || answers.iter().filter_map(|answer| answer.as_ref().err());
    let spoken = errors().find(|error| error.code() == Der::TX_RESTART).or_else(|| errors().find(|e| !is_silence(e)));
    match (spoken, errors().next()) {
        (Some(error), _) => error.clone(),
        (None, Some(silent)) => Der::INPROGRESS.err(format!("a participant does not answer: {silent}")),
        (None, None) => Der::MISC.into(),
    }
}

/// Whether an error leaves open what the other side has done.
fn is_silence(error: &Error) -> bool {
    matches!(error.code(), Der::UNREACH | Der::TIMEDOUT | Der::NOREPLY | Der::HG | Der::PROTO)
}
