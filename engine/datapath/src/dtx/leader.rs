//! DTX leader: two-phase commit. It prepares the participants, decides, and tells them the outcome.
//!
//! The decision is one step of the leader's own store: its part's writes and an entry that says "committed, and these have
//! to hear". Before it nothing has happened anywhere that an abort would not undo; after it the transaction is
//! committed, whatever crashes. The entry stays until all have heard ([`crate::dtx::committed`]). A client whose answer was lost gets it
//! when it asks again: the store knows the operation.
//!
//! An abort is told to those that may have prepared, and the client hears why only when they have heard: without this target
//! they would take it for committed. While that goes on, a client that sends the transaction again is asked to come back;
//! participants that can't be reached find out by themselves.

use super::anchor::Anchor;
use super::resync::has_lost;
use super::session::Session;
use crate::dtx::committed;
use crate::io::validate::check_part;
use crate::shard::pool_shard::{Opened, PoolShard};
use crate::shard::transactions::{Kept, Led, Transactions};
use crate::xstream::state::Target;
use daos_common::{Der, Epoch, Error, Result, stored};
use daos_fabric::Incoming;
use daos_failpoints::planted::Bug;
use daos_failpoints::{fail_point, planted};
use daos_vos::{Decision, Known, OutOfLine, TxState};
use daos_wire as wire;
use daos_wire::Opcode;
use daos_wire::tx::{
    Peek, Peeked, ReadScope, TxCommitReply, TxCommitRequest, TxDecideRequest, TxEpochReply, TxHeader, TxOutcome,
    TxPart, TxPartPlace, TxParty, TxPrepareRequest, TxStatusReply, TxStatusRequest, TxTarget, split_parts,
};
use futures_channel::oneshot;
use futures_util::future::{Either, join_all, select};
use std::collections::HashSet;
use std::collections::hash_map::Entry;
use std::pin::pin;
use std::rc::Rc;
use std::time::Duration;
use uuid::Uuid;

/// Patience with a participant's answer.
const PREPARE_TIMEOUT: Duration = Duration::from_secs(4);
/// Patience with one attempt to tell a participant the outcome.
const TELL_TIMEOUT: Duration = Duration::from_secs(5);
/// How long participants are told of an abort before they are left to ask.
const ABORT_TIMEOUT: Duration = Duration::from_secs(30);
const FIRST_PAUSE: Duration = Duration::from_millis(20);
const LONGEST_PAUSE: Duration = Duration::from_secs(2);
/// How long the client waits for those who have prepared to hear of an abort.
const REFUSAL_TIMEOUT: Duration = Duration::from_secs(8);
/// Transactions with participants that a target leads at once: others' messages must still get in.
const LEADING_MAX: usize = 256;
/// The version of the protocol since which transactions hold a dkey together. At older participants they could wait in a circle.
const JOINS_SINCE: u16 = 14;

/// Commits a transaction.
pub async fn commit(target: &Rc<Target>, incoming: &Incoming) -> Result<Vec<u8>> {
    let request: TxCommitRequest = wire::decode(incoming.message.body())?;
    let payload = incoming.message.payload();
    if payload.len() > wire::tx::PARTS_MAX_BYTES {
        return Err(Der::REC2BIG.err(format!("a transaction of {} bytes", payload.len())));
    }
    let parts = split_parts(&request.parts, payload)?;
    let [(_, own), others @ ..] = parts.as_slice() else {
        return Err(Der::INVAL.err("a transaction without parts"));
    };
    check_targets(target, &request.parts).await?;
    // The others check theirs.
    let mut own: TxPart = wire::decode(own)?;
    check_part(&own)?;
    let header = &request.header;
    let session = Session::open(target, header, &own).await?;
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
            session.make_space_for_removal(target, &own).await;
            let mut far = session.move_out_of_line(target, header, &mut own).await?;
            let _room = session.shard.store()?.admit(payload.len() as u64 + far.arena_bytes()).await?;
            let may_join = || others.iter().all(|(to, _)| target.peers.knows_to_speak(*to, JOINS_SINCE));
            session.until_free(target, header, |locks| locks.must_queue(&own, may_join)).await?;
            let decided = match others {
                [] => alone(target, &session, header, (&own, &mut far)),
                _ => {
                    let parts = Others { parts: others, places: &request.parts };
                    Box::pin(together(target, &session, header, (&own, &mut far), &parts, running)).await
                }
            };
            match (decided, &request.peek) {
                (Err(error), Some(peek)) if error.code() == Der::TX_RESTART => {
                    return refuse(&session, &own, peek, error);
                }
                (decided, _) => decided?,
            }
        }
    };
    wire::encode(&TxCommitReply { epoch, instead: Vec::new() })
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
            Some(_) => return Err(Der::INPROGRESS.err(format!("transaction {tx} is prepared for another leader"))),
            None => {}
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

/// The other participants.
struct Others<'a> {
    /// Their encoded parts.
    parts: &'a [(TxTarget, &'a [u8])],
    /// Those of all, the leader's first.
    places: &'a [TxPartPlace],
}

impl Others<'_> {
    fn targets(&self) -> Vec<TxTarget> {
        self.parts.iter().map(|(to, _)| *to).collect()
    }

    /// The leader, and all others.
    fn parties(&self) -> Option<(TxParty, Vec<TxParty>)> {
        let party = |place: &TxPartPlace| TxParty { target: place.target, groups: place.groups.clone() };
        let (leader, others) = self.places.split_first()?;
        Some((party(leader), others.iter().map(party).collect()))
    }
}

/// Both phases.
async fn together(
    target: &Rc<Target>,
    session: &Session,
    header: &TxHeader,
    (own, far): (&TxPart, &mut OutOfLine),
    others: &Others<'_>,
    running: Running,
) -> Result<Epoch> {
    let _place = target.leading.enter(LEADING_MAX).ok_or_else(|| Der::TX_BUSY.err("too many transactions at once"))?;
    let attempt = target.clock.now();
    let first = session.take(target, header, own)?;
    // A snapshot of now or later waits for the outcome, and so does aggregation.
    let under_way = session.shard.history(session.cont).begin_write(first);
    let locked = Locked { dtx: &session.opened.dtx, tx: header.tx };
    let under_way = under_way?;
    let (leader, participants) = others.parties().ok_or_else(|| Der::INVAL.err("a transaction without parts"))?;
    let request = TxPrepareRequest { header: header.clone(), leader, attempt, participants, heard: Vec::new() };
    let after = &session.opened.dtx.committed;
    let answers = join_all(others.parts.iter().map(|(to, part)| {
        let request = TxPrepareRequest { heard: after.take_heard(*to), ..request.clone() };
        while_there(&session.shard, *to, ask(target, *to, request, part))
    }));
    let (answers, targets) = (answers.await, others.targets());
    fail_point!(AllPrepared, target.address().rank, targets[0].rank);
    let decided = decide(target, session, header, (own, far), (first, &answers), &targets);
    drop(locked);
    drop(under_way);
    match decided {
        Ok(epoch) => {
            target.counters.committed.add(1);
            session.shard.traffic.took_part(own, true);
            tracing::debug!("transaction {} is committed at epoch {epoch}", header.tx);
            // Before that a crash could forget the decision.
            session.shard.store()?.settled().await?;
            fail_point!(Decided, target.address().rank, targets[0].rank);
            let news = News { tx: header.tx, attempt, outcome: TxOutcome::Committed(epoch), found_at: 0 };
            deliver(target, &session.shard, session.cont, news, targets);
            Ok(epoch)
        }
        Err(error) => {
            let unsure = |answer: &Result<Epoch>| answer.as_ref().err().is_none_or(is_silence);
            let told = targets.iter().zip(&answers).filter(|(_, answer)| unsure(answer)).map(|(to, _)| *to);
            let told: Vec<TxTarget> = told.collect();
            if told.is_empty() {
                return Err(error);
            }
            running.abort();
            let news = News { tx: header.tx, attempt, outcome: TxOutcome::Aborted, found_at: 0 };
            let heard = tell_all(target, &session.shard, session.cont, news, told);
            if is_silence(&error) || error.code() == Der::INPROGRESS {
                session.shard.check_map_version(header.map_version)?;
                return Err(error);
            }
            match select(heard, Box::pin(target.runtime.sleep(REFUSAL_TIMEOUT))).await {
                Either::Left((Ok(()), _)) => Err(error),
                _ => Err(Der::INPROGRESS.err(format!("not all know yet that a transaction is aborted: {error}"))),
            }
        }
    }
}

fn has_failed(shard: &PoolShard, target: TxTarget) -> bool {
    shard.map.target(target).is_some_and(|target| target.state.failed())
}

/// What a target answers, unless the pool map loses it meanwhile.
///
/// # Errors
/// `UNREACH`: it does; what the answer says.
async fn while_there<T>(shard: &PoolShard, to: TxTarget, answer: impl Future<Output = Result<T>>) -> Result<T> {
    let mut answer = pin!(answer);
    loop {
        let changed = shard.map.changed();
        if has_failed(shard, to) {
            return Err(Der::UNREACH.err(format!("target {} of rank {} is out of service", to.target, to.rank)));
        }
        if let Either::Left((answer, _)) = select(answer.as_mut(), changed).await {
            return answer;
        }
    }
}

/// Has a participant prepare its encoded part.
async fn ask(target: &Target, to: TxTarget, request: TxPrepareRequest, part: &[u8]) -> Result<Epoch> {
    let request = wire::encode(&request)?;
    let reply = target.peers.call(to, Opcode::TxPrepare, &request, part, PREPARE_TIMEOUT).await;
    // That it can't read its part is an answer, and will be the same next time.
    let reply = reply.map_err(|error| match error.code() {
        Der::PROTO => Der::NOTSUPPORTED.err(format!("a participant is of an older version: {}", error.message())),
        _ => error,
    })?;
    Ok(wire::decode::<TxEpochReply>(reply.message.body())?.epoch)
}

/// Decides: committed, durably, or the reason why not.
fn decide(
    target: &Target,
    session: &Session,
    header: &TxHeader,
    (own, far): (&TxPart, &mut OutOfLine),
    epochs: (Epoch, &[Result<Epoch>]),
    others: &[TxTarget],
) -> Result<Epoch> {
    let ((mut epoch, answers), dtx) = (epochs, &session.opened.dtx);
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
    let body = stored::encode(&Kept::Led { others: others.to_vec() })?;
    let decision = Decision { tx: header.tx, epoch, operation: header.operation, body: Some(&body), found_at: 0 };
    session.opened.vos.dtx().validate_and_decide(&decision, (0, &[]), &own.writes, far)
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

/// What is told.
#[derive(Clone, Copy)]
pub(super) struct News {
    pub(super) tx: Uuid,
    pub(super) attempt: Epoch,
    pub(super) outcome: TxOutcome,
    /// [`TxDecideRequest::found_at`].
    pub(super) found_at: Epoch,
}

/// Tells participants the outcome, in the background, until all have heard.
pub(super) fn deliver(target: &Rc<Target>, shard: &Rc<PoolShard>, cont: Uuid, news: News, others: Vec<TxTarget>) {
    drop(tell_all(target, shard, cont, news, others));
}

/// As [`deliver`]; what it gives resolves when all have heard.
fn tell_all(
    target: &Rc<Target>,
    shard: &Rc<PoolShard>,
    cont: Uuid,
    news: News,
    others: Vec<TxTarget>,
) -> oneshot::Receiver<()> {
    let anchor = Anchor::new(target, shard, cont);
    let (sender, heard) = oneshot::channel();
    let task = async move {
        let told = join_all(others.iter().map(|to| tell(&anchor, *to, news))).await;
        let all = told.iter().all(|told| *told);
        let Some((target, shard, opened)) = anchor.all() else { return };
        match news.outcome {
            TxOutcome::Committed(_) if all => {
                opened.dtx.committed.all_heard(&opened.vos, news.tx, &others);
                committed::tidy_later(&opened.dtx, &target, &shard, cont);
            }
            TxOutcome::Committed(_) => {}
            _ => drop(opened.dtx.led.borrow_mut().remove(&news.tx)),
        }
        if all {
            // Most don't wait for it.
            let _ = sender.send(());
        }
    };
    target.runtime.spawn(task).detach();
    heard
}

/// Whether it has heard; everything is given up when the pool shard is closed, an abort after a while.
///
/// Of an abort the pool's lost targets needn't hear: they ask when they are back. Until all others have, the transaction can't
/// be tried again.
async fn tell(anchor: &Anchor, to: TxTarget, news: News) -> bool {
    let (mut began, mut pause) = (None, FIRST_PAUSE);
    loop {
        let (Some((target, _)), Some(pool)) = (anchor.here(), anchor.pool()) else { return false };
        let began = *began.get_or_insert_with(|| target.runtime.now());
        let News { tx, attempt, outcome, found_at } = news;
        let Ok(body) = wire::encode(&TxDecideRequest { pool, cont: anchor.cont, tx, attempt, outcome, found_at })
        else {
            return false;
        };
        let telling = target.peers.call(to, Opcode::TxDecide, &body, &[], TELL_TIMEOUT);
        let told = match (outcome, anchor.shard.upgrade()) {
            (TxOutcome::Aborted, Some(shard)) => while_there(&shard, to, telling).await,
            _ => telling.await,
        };
        match told {
            Ok(_) => return true,
            Err(error) => tracing::debug!("transaction {tx}: {error}"),
        }
        if outcome == TxOutcome::Aborted && anchor.shard.upgrade().is_some_and(|shard| has_failed(&shard, to)) {
            return true;
        }
        if outcome == TxOutcome::Aborted && target.runtime.now().duration_since(began) > ABORT_TIMEOUT {
            return false;
        }
        let resting = target.runtime.sleep(pause);
        drop(target);
        resting.await;
        pause = (pause * 2).min(LONGEST_PAUSE);
    }
}

/// Answers a participant's question, as the leader or as another participant.
///
/// # Errors
/// `STALE`: this target is the leader no more, but was lost meanwhile; others may have decided without it.
pub async fn status(target: &Rc<Target>, incoming: &Incoming) -> Result<Vec<u8>> {
    let request: TxStatusRequest = wire::decode(incoming.message.body())?;
    let shard = target.shards.get(request.pool)?;
    shard.store()?;
    target.ensure_map(&shard, request.lost_in).await?;
    let as_leader = request.lost_in == 0;
    let lost_since = |version| has_lost(&shard, target.address(), version).is_some();
    if as_leader && request.placed_by.is_some_and(lost_since) {
        return Err(Der::STALE.err(format!("target {} has been lost since", target.index)));
    }
    // What is not open has no transaction under way; it may hold one that is committed.
    let outcome = match shard.existing(request.cont)? {
        None => TxOutcome::Aborted,
        Some(Opened { vos, dtx }) => match vos.dtx().outcome(request.tx)? {
            Some(entry) if entry.state == TxState::Committed => TxOutcome::Committed(entry.epoch),
            Some(entry) if !as_leader => TxOutcome::Prepared(entry.epoch),
            _ if as_leader && matches!(dtx.led.borrow().get(&request.tx), Some(Led::Running(_))) => {
                TxOutcome::Undecided
            }
            _ => TxOutcome::Aborted,
        },
    };
    wire::encode(&TxStatusReply { outcome })
}
