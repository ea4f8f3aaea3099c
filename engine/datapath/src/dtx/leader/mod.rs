//! DTX leader: checks and admits a client's transaction, and hands it to its commit protocol.
//!
//! `daos_dtx::leader` chooses the protocol, and has the leader's states with what is durable in each.

mod fence;
pub(super) mod file_locks;
mod one_phase;
mod parts;
mod running;
mod two_phase;
mod vote;

use super::column::ColumnUpdate;
use super::out_of_line::Placing;
use super::session::Session;
use crate::io::reply::Answer;
use crate::io::validate::check_part;
use crate::shard::append_queues::Append;
use crate::xstream::state::Target;
use daos_common::{Der, Epoch, Error, Result};
use daos_dtx::fence::is_definite;
use daos_dtx::leader::{Progress, Protocol};
use daos_fabric::Incoming;
use daos_wire as wire;
use daos_wire::direct;
use daos_wire::tx::{
    Peek, Peeked, ReadScope, TxColumnRequest, TxCommitReply, TxCommitRequest, TxHeader, TxPart, TxPartPlace, TxTarget,
    TxWrite, split_parts,
};
use parts::{Parts, group_of};
use running::{Begun, Running};
use smallvec::{SmallVec, smallvec};
use std::borrow::Cow;
use std::rc::Rc;
use two_phase::Attempt;

/// Commits a transaction.
pub(super) async fn commit(target: &Rc<Target>, incoming: &Incoming) -> Result<Answer> {
    let mut request: TxCommitRequest = direct::decode(incoming.message.body())?;
    let mut payload = Cow::from(incoming.message.payload());
    if let Some(unlink) = request.unlink.take() {
        let nothing = TxPart { target: target.address(), reads: Vec::new(), writes: Vec::new() };
        let session = Box::pin(Session::open(target, &request.header, &nothing)).await?;
        if let Some((parts, completed)) = session.files(target).complete_unlink(&unlink, &request.parts, &payload)? {
            request.parts = parts;
            payload = completed.into();
        }
    }
    lead(target, &request, &payload, None).await
}

/// Commits a column update.
pub(super) async fn commit_column(target: &Rc<Target>, incoming: &Incoming) -> Result<Answer> {
    let column: TxColumnRequest = direct::decode(incoming.message.body())?;
    let payload = incoming.message.payload();
    let place = |target, len| TxPartPlace { target, len, groups: smallvec![group_of(&column)] };
    let parts = [place(column.leader, payload.len() as u64)]
        .into_iter()
        .chain(column.parity.iter().map(|to| place(*to, 0)))
        .collect();
    let header = TxHeader { waits: true, ..column.header };
    let request = TxCommitRequest { header, parts, peek: None, unlink: None, is_resent: column.is_resent };
    lead(target, &request, payload, Some(&column)).await
}

/// Checks a request, and runs it unless it was committed before.
async fn lead(
    target: &Rc<Target>,
    request: &TxCommitRequest,
    payload: &[u8],
    column: Option<&TxColumnRequest>,
) -> Result<Answer> {
    if payload.len() > wire::tx::PARTS_MAX_BYTES {
        return Err(Der::REC2BIG.err(format!("a transaction of {} bytes", payload.len())));
    }
    let split = split_parts(&request.parts, payload)?;
    let [(_, encoded), others @ ..] = split.as_slice() else {
        return Err(Der::INVAL.err("a transaction without parts"));
    };
    check_targets(target, &request.parts).await?;
    // The others check theirs.
    let mut own: TxPart = direct::decode(encoded)?;
    check_part(&own)?;
    let session = Session::open(target, &request.header, &own).await?;
    // Before any refusal that makes the client begin a new operation, which would apply a committed one twice.
    let running = match running::begin(&session, &request.header).await? {
        Begun::Here(running) => running,
        Begun::Committed(epoch) => {
            target.counters.resends.add(1);
            return committed_at(epoch).map(Answer::Settled);
        }
    };
    if !request.is_resent && session.opened.dtx.fence(request.header.tx).is_some() {
        return Err(Der::CANCELED.err("a transaction whose resend has been refused"));
    }
    let parts = Parts { request, own: encoded, others, bytes: payload.len(), column };
    let append = Append::of_part(session.files(target).handle, &own);
    let queues = &session.opened.dtx.files.appends;
    if let Some(append) = append {
        Box::pin(queues.wait(&target.runtime, append)).await;
    }
    let answer = run(target, &session, &parts, &mut own, running).await;
    if let Some(append) = append {
        queues.note(append, answer.as_ref().err(), target.runtime.now());
    }
    if answer.as_ref().is_err_and(is_definite) {
        fence::earlier_attempts(target, &session, &parts).await?;
    }
    answer
}

/// Admits the leader's part, and carries out one attempt.
async fn run(
    target: &Rc<Target>,
    session: &Session,
    parts: &Parts<'_>,
    own: &mut TxPart,
    running: Running,
) -> Result<Answer> {
    let header = &parts.request.header;
    session.check_map(header, own)?;
    // With no wait after that check: a rebuild by a newer map has to wait for this transaction.
    let _placed = session.shard.placed_by(header.map_version);
    if header.read_version != 0 && header.read_version != header.map_version {
        return Err(Der::TX_RESTART.err("the pool map has changed since the transaction read"));
    }
    // These two need the data, which may leave the part below.
    session.check_sums(target, own)?;
    let column =
        parts.column.map(|request| ColumnUpdate::of(target, session, own, request).map(Box::new)).transpose()?;

    // All that may wait for space or for other targets comes before the locks.
    let files = session.files(target);
    let _admitted = session.admit(target, own).await?;
    if let Some(TxWrite::Update { oid, flags, data, .. }) = own.writes.last() {
        files.check_crowding(*oid, *flags, data)?;
    }
    for shard in files.unregistered_of(&session.grant, own)? {
        Box::pin(files.register(shard)).await?;
    }
    session.make_space_for_removal(target, header, own).await;
    let store = session.shard.store()?;
    let placing = if !parts.others.is_empty() && store.kept.is_some() { Placing::AllTiers } else { Placing::DataTier };
    let mut out_of_line = match session.move_out_of_line(target, header, own, placing).await {
        Err(error) => return Err(Box::pin(session.relieve(target, header, parts.own, error)).await),
        out_of_line => out_of_line?,
    };
    let wal_space = store.admit((parts.bytes + parts.own.len()) as u64 + out_of_line.arena_bytes()).await?;
    // The last wait, so the keys are still free when they are taken.
    session.until_free(target, (header, own), |locks| locks.must_queue(own)).await?;
    // Again: a registration may have lapsed during the waits.
    files.require_registered(files.unregistered_of(&session.grant, own)?)?;

    let mut progress = Progress::new(parts.protocol(target, store, own, column.as_deref()));
    let answer = match progress.protocol() {
        Protocol::OnePhase => {
            let reply =
                one_phase::commit(target, session, header, own, &mut out_of_line, &mut progress).and_then(committed_at);
            reply.map(if progress.must_be_durable().is_some() { Answer::Settled } else { Answer::Now })
        }
        Protocol::TwoPhase(_) | Protocol::Parallel(_) => {
            let column = column.as_deref();
            let mut attempt = Attempt { target, session, parts, own, out_of_line: &mut out_of_line, column, progress };
            attempt.commit(running).await.and_then(committed_at).map(Answer::Now)
        }
    };
    // Before the relief below, which needs the space.
    drop(wal_space);
    drop(out_of_line);
    match answer {
        Err(error) if error.code() == Der::TX_RESTART => {
            files.note_restart(own);
            let Some(peek) = &parts.request.peek else { return Err(error) };
            let refusal = refuse(session, own, peek, error)?;
            fence::earlier_attempts(target, session, parts).await.map(|()| Answer::Settled(refusal))
        }
        Err(error) => Err(Box::pin(session.relieve(target, header, parts.own, error)).await),
        answer => answer,
    }
}

fn committed_at(epoch: Epoch) -> Result<Vec<u8>> {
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
    let mut targets: SmallVec<[TxTarget; 8]> = parts.iter().map(|part| part.target).collect();
    targets.sort_unstable();
    match targets.is_sorted_by(|one, next| one < next) {
        true => Ok(()),
        false => Err(Der::INVAL.err("a transaction with two parts for one target")),
    }
}
