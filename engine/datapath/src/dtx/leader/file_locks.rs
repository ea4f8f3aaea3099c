//! Decides a change of a file's lock table, and commits it as a transaction (`daos_wire::file_locks`).

use super::parts::Parts;
use super::running::{self, Begun, Running};
use super::{check_targets, fence, run};
use crate::dtx::session::Session;
use crate::io::read::{Run, Source};
use crate::io::reply::Answer;
use crate::xstream::state::Target;
use daos_common::checksum::{Scheme, Sums};
use daos_common::{Der, Epoch, Iod, IodKind, Iods, Result, UnitOid};
use daos_dtx::fence::is_definite;
use daos_fabric::Incoming;
use daos_locks::table::{self, DKEY, VALUE_BYTES_MAX, Writes};
use daos_locks::{Outcome, Reply, Request};
use daos_vos::Place;
use daos_wire::direct::{self, encode_parts};
use daos_wire::file_locks::FileLocksRequest;
use daos_wire::tx::{ReadScope, TxCommitRequest, TxHeader, TxPart, TxPartPlace, TxRead, TxWrite, split_parts};
use futures_util::FutureExt;
use std::rc::Rc;

/// The most replicas that the leader makes parts for, and the most data in each. They bound the work for a small request.
const SHARDS_MAX: usize = 32;
const DATA_BYTES_MAX: usize = 256 << 10;

/// Serves the request.
pub(crate) async fn change(target: &Rc<Target>, incoming: &Incoming) -> Result<Answer> {
    let FileLocksRequest { header, parts, is_resent, request } = daos_wire::decode(incoming.message.body())?;
    let (_, grant) = target.grant(header.pool, header.cont_handle).await?;
    if !request.is_dry_run {
        grant.check_write()?;
    }
    let header = TxHeader { read_epoch: target.clock.now(), read_version: 0, waits: true, ..header };
    let commit = TxCommitRequest { header, parts, peek: None, unlink: None, is_resent };
    let replicas = Replicas::of(&commit.parts, incoming.message.payload())?;
    check_targets(target, &commit.parts).await?;
    let session = Session::open(target, &commit.header, &replicas.part(0, &Writes::None, None)?).await?;
    let running = match running::begin(&session, &commit.header).await? {
        Begun::Here(running) => running,
        Begun::Committed(epoch) => {
            target.counters.resends.add(1);
            return daos_wire::encode(&Reply { outcome: Outcome::Done, epoch }).map(Answer::Settled);
        }
    };
    if !is_resent && session.opened.dtx.fence(commit.header.tx).is_some() {
        return Err(Der::CANCELED.err("a change of locks whose resend has been refused"));
    }
    let answer = attempt(target, &session, &commit, &replicas, &request, running).await;
    // A lock that is refused must not be stored later by an earlier attempt.
    if !request.is_dry_run && answer.as_ref().map_or_else(is_definite, |(_, is_done)| !is_done) {
        let split = split_parts(&commit.parts, incoming.message.payload())?;
        let parts = Parts { request: &commit, own: &[], others: &split[1..], bytes: 0, column: None };
        fence::earlier_attempts(target, &session, &parts).await?;
    }
    answer.map(|(answer, _)| answer)
}

/// The answer, and whether the change is done.
async fn attempt(
    target: &Rc<Target>,
    session: &Session,
    commit: &TxCommitRequest,
    replicas: &Replicas<'_>,
    request: &Request,
    running: Running,
) -> Result<(Answer, bool)> {
    let whole = replicas.part(0, &Writes::Punch, None)?;
    session.until_free(target, (&commit.header, &whole), |locks| locks.must_queue(&whole)).await?;
    // After the wait: an answer without a commit has no participant to notice that another target leads by now.
    session.check_map(&commit.header, &whole)?;
    target.check_lease(&session.shard)?;
    let epoch = target.clock.now();
    let (outcome, writes) = table::apply(request, LocalTable { target, session, oid: replicas.own_shard() })?;
    let is_done = outcome == Outcome::Done;
    let reply = daos_wire::encode(&Reply { outcome, epoch })?;
    if writes == Writes::None {
        target.counters.fetches.add(1);
        return Ok((Answer::Settled(reply), is_done));
    }
    let (parts, payload) = replicas.encode(&writes, session.grant.scheme)?;
    let header = TxHeader { read_epoch: epoch, ..commit.header };
    let commit = TxCommitRequest { header, parts, peek: None, unlink: None, is_resent: commit.is_resent };
    let split = split_parts(&commit.parts, &payload)?;
    let parts = Parts { request: &commit, own: split[0].1, others: &split[1..], bytes: payload.len(), column: None };
    // It takes the locks in this step, unless it has to wait for space. Then the read is validated as any other.
    let mut answer = run(target, session, &parts, &mut direct::decode(parts.own)?, running).await?;
    let (Answer::Settled(body) | Answer::SettledLazily(body) | Answer::Now(body)) = &mut answer;
    *body = reply;
    Ok((answer, true))
}

/// The replicas of a table, by part. While a group moves, a target can have two.
struct Replicas<'a> {
    places: &'a [TxPartPlace],
    shards: Vec<Vec<UnitOid>>,
}

impl<'a> Replicas<'a> {
    /// Those that a request names.
    fn of(places: &'a [TxPartPlace], payload: &[u8]) -> Result<Replicas<'a>> {
        let of_part = |(_, encoded)| {
            let writes = direct::decode::<TxPart>(encoded)?.writes.into_iter();
            Ok(writes
                .filter_map(|write| if let TxWrite::Punch { oid, .. } = write { Some(oid) } else { None })
                .collect())
        };
        let shards: Vec<Vec<_>> = split_parts(places, payload)?.into_iter().map(of_part).collect::<Result<_>>()?;
        if shards.iter().any(Vec::is_empty) || !(1..=SHARDS_MAX).contains(&shards.iter().flatten().count()) {
            return Err(Der::NOTSUPPORTED.err(format!("a lock table needs 1 to {SHARDS_MAX} replicas")));
        }
        Ok(Replicas { places, shards })
    }

    /// The leader's whole replica.
    fn own_shard(&self) -> UnitOid {
        self.shards[0][0]
    }

    /// The part with this index, of a transaction that has read the table. The leader's is the first.
    fn part(&self, index: usize, writes: &Writes, scheme: Option<Scheme>) -> Result<TxPart> {
        let mut part = TxPart { target: self.places[index].target, reads: Vec::new(), writes: Vec::new() };
        for &oid in &self.shards[index] {
            part.reads.push(TxRead { oid, scope: ReadScope::Dkey(DKEY.to_vec()) });
            let punch_of = |akeys| TxWrite::Punch { oid, dkeys: vec![DKEY.to_vec()], akeys, flags: 0 };
            match writes {
                Writes::None => {}
                Writes::Punch => part.writes.push(punch_of(Vec::new())),
                Writes::Akeys { update, punch } => {
                    let iods: Iods = update.iter().map(|(akey, value)| single(akey, value.len())).collect();
                    let data = Vec::from_iter(update.values().map(Vec::as_slice)).concat();
                    if data.len() > DATA_BYTES_MAX {
                        return Err(Der::NOTSUPPORTED.err(format!("a change of {} bytes of a lock table", data.len())));
                    }
                    let sums = scheme.map(|scheme| Sums::of(scheme, &iods, &[&data])).transpose()?;
                    part.writes.extend((!punch.is_empty()).then(|| punch_of(punch.clone())));
                    part.writes.extend(sums.map(TxWrite::Sums));
                    part.writes.push(TxWrite::Update { oid, dkey: DKEY.into(), flags: 0, iods, data });
                }
            }
        }
        Ok(part)
    }

    /// All parts, encoded.
    fn encode(&self, writes: &Writes, scheme: Option<Scheme>) -> Result<(Vec<TxPartPlace>, Vec<u8>)> {
        let part = |index: usize| Ok((self.part(index, writes, scheme)?, self.places[index].groups.clone()));
        Ok(encode_parts((0..self.places.len()).map(part).collect::<Result<Vec<_>>>()?.into_iter()))
    }
}

fn single(akey: &[u8], bytes: usize) -> Iod {
    Iod { akey: akey.into(), kind: IodKind::Single, size: bytes as u64, recxs: Vec::new(), flags: 0 }
}

/// The newest state of the leader's replica. Reading it never waits, so nothing changes it meanwhile.
struct LocalTable<'a> {
    target: &'a Target,
    session: &'a Session,
    oid: UnitOid,
}

impl table::Source for LocalTable<'_> {
    /// Enough for the largest change of a table with millions of locks.
    const VISITS_MAX: u32 = 4096;

    fn value(&mut self, akey: &[u8]) -> Result<Vec<u8>> {
        let LocalTable { target, session, oid } = *self;
        let fetch = session.opened.vos.fetch(oid, Epoch::MAX, DKEY, 0, &[single(akey, VALUE_BYTES_MAX)])?;
        let is_at_hand = |place: &Place| !matches!(place, Place::Blob { .. }) && place.len() <= VALUE_BYTES_MAX as u64;
        let source = Source { target, shard: &session.shard, cont: session.cont, oid, dkey: DKEY, akey };
        let mut value = Vec::new();
        let collect = |run: Run<'_>| {
            if let Run::Bytes(bytes) = run {
                value.extend_from_slice(bytes);
            }
        };
        let is_read = fetch.iods.iter().flat_map(|found| &found.places).all(is_at_hand)
            && matches!(source.each_run(&fetch, 0, collect).now_or_never(), Some(Ok(())));
        if is_read { Ok(value) } else { Err(Der::NOTSUPPORTED.err("the leader has no sound lock table in memory")) }
    }
}
