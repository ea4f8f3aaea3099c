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

use super::column::ColumnUpdate;
use super::out_of_line::Placing;
use super::outcome::{News, deliver, tell_all, while_there};
use super::session::Session;
use super::{deferred, participant};
use crate::dtx::resync::speak_for_all;
use crate::io::reply::Answer;
use crate::io::validate::check_part;
use crate::shard::pool_shard::Opened;
use crate::shard::transactions::{Kept, Led, Prepared, Promise, Transactions};
use crate::xstream::state::Target;
use daos_common::{Der, Epoch, Error, Result};
use daos_fabric::{Incoming, Reply};
use daos_failpoints::planted::Bug;
use daos_failpoints::{fail_point, planted};
use daos_vos::{Decision, Known, OutOfLine, TxState};
use daos_wire as wire;
use daos_wire::direct::SharedPrepare;
use daos_wire::tx::{
    Peek, Peeked, ReadScope, TxColumnRequest, TxCommitReply, TxCommitRequest, TxEpochReply, TxGroup, TxHeader,
    TxOutcome, TxPart, TxPartPlace, TxParty, TxPrepareOf, TxTarget, TxWrite, split_parts,
};
use daos_wire::{Opcode, direct};
use futures_channel::oneshot;
use futures_util::future::{Either, join, join_all, select};
use smallvec::{SmallVec, smallvec};
use std::borrow::Cow;
use std::cell::Cell;
use std::collections::hash_map::Entry;
use std::pin::pin;
use std::rc::Rc;
use std::time::Duration;
use uuid::Uuid;

/// Timeout for a participant's answer.
const PREPARE_TIMEOUT: Duration = Duration::from_secs(4);
/// How long the client waits for those who have prepared to hear of an abort.
const REFUSAL_TIMEOUT: Duration = Duration::from_secs(8);
/// Transactions with participants that a target leads at once: others' messages must still get in.
const LEADING_MAX: usize = 256;
/// The version of the protocol that has parallel and deferred commits.
const PARALLEL_SINCE: u16 = 19;
/// Most parts of a parallel commit: their redundancy groups are compared pair by pair.
const PARALLEL_PARTS_MAX: usize = 64;

/// Commits a transaction.
pub(super) async fn commit(target: &Rc<Target>, incoming: &Incoming) -> Result<Answer> {
    let (mut request, mut payload): (TxCommitRequest, _) =
        (direct::decode(incoming.message.body())?, Cow::from(incoming.message.payload()));
    if let Some(unlink) = request.unlink.take() {
        let nothing = TxPart { target: target.address(), reads: Vec::new(), writes: Vec::new() };
        let session = Box::pin(Session::open(target, &request.header, &nothing)).await?;
        if let Some((parts, completed)) = session.files(target).complete_unlink(&unlink, &request.parts, &payload)? {
            (request.parts, payload) = (parts, completed.into());
        }
    }
    lead(target, &request, &payload, Kind::Plain).await
}

/// Commits a column update.
pub(super) async fn commit_column(target: &Rc<Target>, incoming: &Incoming) -> Result<Answer> {
    let (column, payload): (TxColumnRequest, _) =
        (direct::decode(incoming.message.body())?, incoming.message.payload());
    let place = |target, len| TxPartPlace { target, len, groups: smallvec![group_of(&column)] };
    let parts = [place(column.leader, payload.len() as u64)]
        .into_iter()
        .chain(column.parity.iter().map(|to| place(*to, 0)))
        .collect();
    let request =
        TxCommitRequest { header: TxHeader { waits: true, ..column.header }, parts, peek: None, unlink: None };
    lead(target, &request, payload, Kind::Column(&column)).await
}

fn group_of(column: &TxColumnRequest) -> TxGroup {
    TxGroup { number: 0, needed: column.bystanders.len() as u32 + 1 }
}

/// What a request asks for.
#[derive(Clone, Copy)]
enum Kind<'a> {
    Plain,
    Column(&'a TxColumnRequest),
}

/// Where the parity in the parts comes from.
enum Parity<'a> {
    /// From the client, if there is any.
    Given,
    Column(Box<ColumnUpdate>, &'a TxColumnRequest),
}

impl<'a> Parity<'a> {
    fn of(target: &Target, session: &Session, kind: Kind<'a>, own: &mut TxPart) -> Result<Parity<'a>> {
        Ok(match kind {
            Kind::Plain => Parity::Given,
            Kind::Column(request) => Parity::Column(ColumnUpdate::of(target, session, own, request)?.into(), request),
        })
    }
}

async fn lead(target: &Rc<Target>, request: &TxCommitRequest, payload: &[u8], kind: Kind<'_>) -> Result<Answer> {
    if payload.len() > wire::tx::PARTS_MAX_BYTES {
        return Err(Der::REC2BIG.err(format!("a transaction of {} bytes", payload.len())));
    }
    let parts = split_parts(&request.parts, payload)?;
    let [(_, encoded), others @ ..] = parts.as_slice() else {
        return Err(Der::INVAL.err("a transaction without parts"));
    };
    check_targets(target, &request.parts).await?;
    // The others check theirs.
    let (mut own, header): (TxPart, _) = (direct::decode(encoded)?, &request.header);
    check_part(&own)?;
    let session = Session::open(target, header, &own).await?;
    let reply = |epoch| wire::encode(&TxCommitReply { epoch, instead: Vec::new() });
    let running = match begin(&session, header).await? {
        Begun::Here(running) => running,
        Begun::Committed(epoch) => {
            target.counters.resends.add(1);
            return reply(epoch).map(Answer::Settled);
        }
    };
    session.check_map(header, &own)?;
    let _placed = session.shard.placed_by(header.map_version);
    if header.read_version != 0 && header.read_version != header.map_version {
        return Err(Der::TX_RESTART.err("the pool map has changed since the transaction read"));
    }
    session.check_sums(target, &own)?;
    let (parity, files) = (Parity::of(target, &session, kind, &mut own)?, session.files(target));
    let _admitted = session.admit(target, &own).await?;
    if let Some(TxWrite::Update { oid, flags, data, .. }) = own.writes.last() {
        files.check_crowding(*oid, *flags, data)?;
    }
    for shard in files.unregistered_of(&session.grant, &own)? {
        Box::pin(files.register(shard)).await?;
    }
    session.make_space_for_removal(target, header, &own).await;
    let store = session.shard.store()?;
    let placing = if !others.is_empty() && store.kept.is_some() { Placing::AllTiers } else { Placing::DataTier };
    let mut out_of_line = match session.move_out_of_line(target, header, &mut own, placing).await {
        Err(error) => return Err(Box::pin(session.relieve(target, header, encoded, error)).await),
        out_of_line => out_of_line?,
    };
    let room = store.admit((payload.len() + encoded.len()) as u64 + out_of_line.arena_bytes()).await?;
    session.until_free(target, (header, &own), |locks| locks.must_queue(&own)).await?;
    files.require_registered(files.unregistered_of(&session.grant, &own)?)?;
    let decided = if others.is_empty() {
        commit_one_phase(target, &session, header, LocalPart { part: &own, out_of_line: &mut out_of_line })
    } else {
        let is_given = matches!(parity, Parity::Given);
        let parts = Parts {
            own: (is_given && out_of_line.is_empty()).then_some(*encoded),
            others,
            places: &request.parts,
            parity,
        };
        // The old data is read under the locks, which are taken at once.
        let header = &TxHeader { read_epoch: if is_given { header.read_epoch } else { target.clock.now() }, ..*header };
        let local = LocalPart { part: &own, out_of_line: &mut out_of_line };
        commit_two_phase(target, &session, header, local, &parts, running).await
    };
    drop((room, out_of_line));
    match decided {
        Ok(epoch) => reply(epoch).map(if others.is_empty() { Answer::Settled } else { Answer::Now }),
        Err(error) if error.code() == Der::TX_RESTART => {
            files.note_restart(&own);
            let Some(peek) = &request.peek else { return Err(error) };
            refuse(&session, &own, peek, error).map(Answer::Settled)
        }
        Err(error) => Err(Box::pin(session.relieve(target, header, encoded, error)).await),
    }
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
    let mut targets: SmallVec<[TxTarget; 8]> = parts.iter().map(|part| part.target).collect();
    targets.sort_unstable();
    match targets.is_sorted_by(|one, next| one < next) {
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

/// The leader's part of a transaction, and those of its values that are stored out of line.
struct LocalPart<'a> {
    part: &'a TxPart,
    out_of_line: &'a mut OutOfLine,
}

/// One-phase commit of a transaction that has no other participant.
fn commit_one_phase(
    target: &Rc<Target>,
    session: &Session,
    header: &TxHeader,
    LocalPart { part, out_of_line }: LocalPart<'_>,
) -> Result<Epoch> {
    target.clock.merge(header.read_epoch)?;
    let Opened { vos, dtx } = &session.opened;
    dtx.locks.check(part)?;
    session.files(target).check_part(part)?;
    let checked = if planted::is(Bug::ReadsNotValidated) { &[] } else { part.reads.as_slice() };
    let (epoch, reads) = (target.clock.now(), (header.read_epoch, checked));
    let _under_way = session.shard.history(session.cont).begin_write(epoch)?;
    let decision = Decision { tx: header.tx, epoch, operation: header.operation, body: None, found_at: 0 };
    let epoch = vos.dtx().validate_and_decide(&decision, reads, &part.writes, out_of_line)?;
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
    parity: Parity<'a>,
}

impl Parts<'_> {
    /// The leader, and all others.
    fn parties(&self) -> (TxParty, Vec<TxParty>) {
        let party = |place: &TxPartPlace| TxParty { target: place.target, groups: SmallVec::from_slice(&place.groups) };
        let mut others: Vec<TxParty> = self.places[1..].iter().map(party).collect();
        if let Parity::Column(_, request) = self.parity {
            others.extend(request.bystanders.iter().map(|target| TxParty::bystander(*target, group_of(request))));
        }
        (party(&self.places[0]), others)
    }

    /// Whether the outcome can be found without any one participant. A parallel commit needs that, or a leader's keys would stay locked
    /// after its restart for as long as a target without redundancy is away.
    fn are_redundant(&self) -> bool {
        let groups = self.places.iter().map(|place| &place.groups[..]);
        matches!(self.parity, Parity::Column(..))
            || groups.clone().map(<[_]>::len).sum::<usize>() <= PARALLEL_PARTS_MAX
                && speak_for_all(groups.clone(), groups.flatten(), 1)
    }
}

fn promise_of(request: &TxPrepareOf<'_>) -> Promise {
    let (leader, participants) = (request.leader.clone(), request.participants.to_vec());
    Promise { leader, participants, map_version: request.header.map_version, operation: request.header.operation }
}

/// Two-phase commit. When it succeeds, no crash can undo the commit.
async fn commit_two_phase(
    target: &Rc<Target>,
    session: &Session,
    header: &TxHeader,
    LocalPart { part: own, out_of_line }: LocalPart<'_>,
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
    // The parts of parity shards that have a delta, and where those begin.
    let (deltas, first_delta) = match &parts.parity {
        Parity::Given => (Vec::new(), usize::MAX),
        Parity::Column(update, _) => (Box::pin(update.parity_parts(target, session, parts.others)).await?, 0),
    };
    let targets: Vec<TxTarget> = parts.others.iter().map(|(to, _)| *to).collect();
    let are_new = targets.iter().all(|to| target.peers.knows_to_speak(*to, PARALLEL_SINCE));
    // What was punched is seldom asked for soon. Other transactions would often meet the locks of the one before, and have to ask.
    let is_deferred =
        are_new && (header.waits || own.writes.iter().all(|write| matches!(write, TxWrite::Punch { .. })));
    let is_parallel = are_new && store.kept.is_some() && parts.are_redundant();
    let (leader, participants) = &parts.parties();
    let request = TxPrepareOf { header, leader, attempt, participants, is_deferred, is_parallel };
    if is_parallel {
        let part = parts.own.map_or_else(|| Cow::Owned(direct::encode(own)), Cow::Borrowed);
        let body = promise_of(&request).encode_with(&part);
        vos.dtx().prepare_with(header.tx, attempt, &body, &own.writes, out_of_line)?;
    }
    let encoded = SharedPrepare::new(&request);
    let answers = join_all(parts.others.iter().enumerate().map(|(index, (to, part))| {
        let (opcode, part) = match index.checked_sub(first_delta) {
            Some(parity) => (Opcode::TxPrepareDelta, deltas.get(parity).map_or(*part, Vec::as_slice)),
            None => (Opcode::TxPrepare, *part),
        };
        prepare_other(target, session, *to, &encoded, opcode, part)
    }));
    let (answers, flushed) = join(answers, async { if is_parallel { store.settled().await } else { Ok(()) } }).await;
    fail_point!(AllPrepared, target.address().rank, targets[0].rank);
    let decided =
        flushed.and_then(|()| decide(target, session, &request, LocalPart { part: own, out_of_line }, &answers));
    if decided.is_err()
        && is_parallel
        && let Err(error) = vos.dtx().abort_prepared(header.tx)
    {
        // The entry stands, so it is resolved as after a restart.
        std::mem::forget(locked);
        let (since, asking) = (
            target.runtime.now(),
            participant::ask_for_outcome(target, &session.shard, session.cont, header.tx).into(),
        );
        let (promise, part) = (promise_of(&request), own.clone());
        let prepared =
            Prepared { promise, attempt: Cell::new(attempt), epoch: attempt, part, since, asking, _admitted: None };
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
    request: &TxPrepareOf<'_>,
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

/// Decides: committed, or the reason why not.
fn decide(
    target: &Target,
    session: &Session,
    request: &TxPrepareOf<'_>,
    LocalPart { part: own, out_of_line }: LocalPart<'_>,
    answers: &[Result<Epoch>],
) -> Result<Epoch> {
    let (header, mut epoch, dtx) = (request.header, request.attempt, &session.opened.dtx);
    let others: Vec<TxTarget> =
        request.participants.iter().filter(|party| !party.is_bystander()).map(|party| party.target).collect();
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
    let body = Kept::Led { others }.encode();
    let decision = Decision { tx: header.tx, epoch, operation: header.operation, body: Some(&body), found_at: 0 };
    let table = session.opened.vos.dtx();
    if request.is_parallel {
        assert!(table.commit_decided(&decision, &own.writes)?, "the leader's part stays prepared until it has decided");
        return Ok(epoch);
    }
    table.validate_and_decide(&decision, (0, &[]), &own.writes, out_of_line)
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
