//! Rebuild, the serving side: sends all versions of an object, EC cells and the resend table to a target that pulls them.
//!
//! Damaged data is repaired from the rest of its group before it is sent. What has no sound copy is sent [poisoned](poison).

use crate::background::history::await_snapshots;
use crate::io::read::{Run, Source, is_bad_copy, read_places};
use crate::repair::{poison, worker};
use crate::shard::locks::Locks;
use crate::shard::pool_shard::{Opened, PoolShard};
use crate::shard::pull_cursors::Pass;
use crate::shard::repairs::Verdict;
use crate::xstream::state::Target;
use daos_common::checksum::{Scheme, SumBytes, Sums};
use daos_common::oclass::{ObjectClass, Redundancy};
use daos_common::pool_map::{self, ComponentState, Spared};
use daos_common::{Der, Epoch, Error, Iod, Result, UnitOid, flags};
use daos_erasure::Ranges;
use daos_fabric::Incoming;
use daos_failpoints as failpoints;
use daos_failpoints::planted::Bug;
use daos_failpoints::{fail_point, planted};
use daos_vos::{Change, Changes, Fetch, Versions};
use daos_wire as wire;
use daos_wire::rebuild::{
    RebuildCellsReply, RebuildCellsRequest, RebuildChange, RebuildPullReply, RebuildPullRequest, RebuildResendsReply,
    RebuildResendsRequest,
};
use daos_wire::stream::Times;
use daos_wire::tx::TxWrite;
use futures_util::StreamExt;
use std::ops::Range;
use std::pin::pin;
use std::rc::Rc;
use std::time::Duration;
use uuid::Uuid;

/// Data and changes in one answer; they are read in one go, and requests of clients wait meanwhile.
const ROOM_BYTES: u64 = 1 << 20;
/// Each comes with its dkey and akey, which may have 1 MiB, and a message has at most 256 MiB.
const CHANGES: usize = 120;
/// Changes when steps are to be small.
const CHANGES_SMALL: usize = 4;
/// About what a change takes in an answer besides its data.
const AROUND_CHANGE: usize = 256;
/// Operations in one answer.
const OPERATIONS: usize = 4096;
/// How long a request waits for what was placed by older maps.
const OUTCOME_TIMEOUT: Duration = Duration::from_secs(3);
const PAUSE: Duration = Duration::from_millis(20);

/// Lists operations that were carried out here.
///
/// # Errors
/// As [`crate::rebuild::scan::list`].
pub async fn operations(target: &Rc<Target>, incoming: &Incoming) -> Result<Vec<u8>> {
    let request: RebuildResendsRequest = wire::decode(incoming.message.body())?;
    let (_, opened) = open(target, request.pool, request.cont, request.map_version).await?;
    wire::encode(&RebuildResendsReply { operations: opened.vos.resends().operations(request.after, OPERATIONS)? })
}

/// Gives some of an object's versions: the answer's payload behind its body, of which the length is told.
///
/// # Errors
/// As [`crate::rebuild::scan::list`]; `NONEXIST`: the pass was given up; `IO`, `CSUM`: a version is damaged, and may yet be repaired.
pub async fn object(target: &Rc<Target>, incoming: &Incoming) -> Result<(Vec<u8>, usize)> {
    let request: RebuildPullRequest = wire::decode(incoming.message.body())?;
    let (shard, opened) = open(target, request.pool, request.cont, request.map_version).await?;
    let mut pass = match request.pass {
        0 => {
            let until = target.clock.now();
            let blocks = |locks: &Locks| locks.blocks_read(request.oid, None, until);
            if !planted::is(Bug::InFlightMissed) {
                target.lock_waiters.wait_while(&opened.dtx.locks, blocks).await?;
            }
            let (cont, oid, used) = (request.cont, request.oid, target.runtime.now());
            let versions = Versions::new(oid, until).of_dkeys(request.dkeys.clone());
            let versions = if request.without_records { versions.without_records() } else { versions };
            Pass { cont, oid, versions, until, used }
        }
        number => {
            let found = shard.passes.passes.borrow_mut().remove(&number);
            let is_right = |pass: &Pass| pass.cont == request.cont && pass.oid == request.oid;
            found.filter(is_right).ok_or_else(|| Der::NONEXIST.err("that pass over an object was given up"))?
        }
    };
    let (until, mut changes) = (pass.until, Vec::new());
    if until < shard.passes.aggregated_to.get() {
        return Err(Der::NONEXIST.err("that pass over an object was given up to free space"));
    }
    // Each damaged version may take seconds, and the asker has a timeout.
    let count = if shard.repairs.has_object(request.oid) { 1 } else { changes_at_once() };
    let found = if request.times_only { None } else { opened.vos.versions(&mut pass.versions, ROOM_BYTES, count)? };
    let RebuildPullRequest { cont, oid, scheme, without_records, .. } = request;
    let reading = Reading { target, shard: &shard, cont, oid, scheme, without_records, awaits_repair: true };
    let more = found.is_some();
    if let Some(found) = found {
        fail_point!(VersionsFound, target.address().rank);
        changes = reading.changes(found).await?;
        assert!(changes.iter().all(|change| change.epoch <= until), "a pass has no version behind its end");
        if request.check_only {
            changes.clear();
        }
    }
    pass.used = target.runtime.now();
    let pass = if more { shard.passes.put(pass) } else { 0 };
    let reply = RebuildPullReply { pass, ..reading.reply(until, request.with_times && !more).await? };
    let mut answer = wire::encode(&reply)?;
    let body_len = answer.len();
    let data = changes.iter().flat_map(|change| &change.writes).map(|write| match write {
        TxWrite::Update { data, .. } => data.len(),
        _ => 0,
    });
    answer.reserve(data.sum::<usize>() + changes.len() * AROUND_CHANGE);
    Ok((wire::encode_behind(answer, &changes)?, body_len))
}

/// The most changes of one object in an answer.
pub(super) fn changes_at_once() -> usize {
    if failpoints::in_small_steps() { CHANGES_SMALL } else { CHANGES }
}

/// See [`RebuildPullReply::times`].
async fn times(target: &Target, shard: &PoolShard, cont: Uuid, oid: UnitOid) -> Result<Vec<Times>> {
    let vos = shard.container(cont)?;
    let has_past = vos.has_past_times(oid)? && !planted::is(Bug::SnapshotTimesNotRebuilt);
    let snapshots =
        if has_past { await_snapshots(target, shard.pool, &shard.history(cont)).await? } else { Vec::new() };
    let (mut all, mut next) = (Vec::new(), Some(Epoch::MAX));
    while let Some(epoch) = next {
        let times = vos.snapshot_times(oid, epoch)?;
        all.extend((times.written != 0).then_some(times));
        next = snapshots[..snapshots.partition_point(|snapshot| *snapshot < times.written.min(epoch))].last().copied();
        if next.is_some() {
            target.yield_turn().await;
        }
    }
    Ok(all)
}

/// Gives records of an erasure-coded object: the answer's payload behind its body, of which the length is told.
///
/// # Errors
/// As [`crate::rebuild::scan::list`]; `CSUM`: they are damaged; `INVAL`: a bad key.
pub async fn cells(target: &Rc<Target>, incoming: &Incoming) -> Result<(Vec<u8>, usize)> {
    let RebuildCellsRequest { pool, cont, map_version, oid, dkey, iod, epoch } = wire::decode(incoming.message.body())?;
    let (shard, opened) = open(target, pool, cont, map_version).await?;
    // Nothing is written at or before that any more.
    target.clock.merge(epoch)?;
    if !planted::is(Bug::InFlightMissed) {
        target.lock_waiters.wait_while(&opened.dtx.locks, |locks| locks.blocks_read(oid, Some(&dkey), epoch)).await?;
    }
    let history = shard.history(cont);
    if !history.is_known() && !planted::is(Bug::SnapshotsForgotten) {
        history.learn(target.service.get()?.fetch_history(pool, cont).await?);
    }
    let (kept, aggregated_to) = (history.kept_from(&opened.vos, oid, epoch)?, opened.vos.conflicts().aggregated_to()?);
    if kept != epoch {
        let body = wire::encode(&RebuildCellsReply { epoch: kept, aggregated_to, size: 0 })?;
        let body_len = body.len();
        return Ok((body, body_len));
    }
    let fetch = opened.vos.fetch(oid, epoch, &dkey, flags::HERE | flags::OF_RECORD_SIZE, std::slice::from_ref(&iod))?;
    let (size, records) = (fetch.iods.first().map_or(0, |found| found.size), iod.recxs.iter().map(|recx| recx.nr));
    let mut data = wire::encode(&RebuildCellsReply { epoch, aggregated_to, size })?;
    let body_len = data.len();
    let wanted = records.fold(0, u64::saturating_add).saturating_mul(iod.size);
    data.try_reserve_exact(wanted as usize).map_err(|_| Der::NOMEM.err(format!("no memory for {wanted} bytes")))?;
    if iod.size != 0 {
        let source = Source { target, shard: &shard, cont, oid, dkey: &dkey, akey: &iod.akey };
        let add = |run: Run<'_>| match run {
            Run::Bytes(bytes) => data.extend_from_slice(bytes),
            Run::Hole(len) => data.resize(data.len() + len as usize, 0),
        };
        // Not waiting for its repair: that may be waiting for the asker.
        let judge =
            |error: Error| if is_lasting(&source, &error) { Der::CSUM.err(error.message().to_owned()) } else { error };
        source.each_run(&fetch, 0, add).await.map_err(judge)?;
    }
    Ok((data, body_len))
}

/// Verifies the next versions of a shard on this target, and has damage repaired; whether there may be more.
///
/// # Errors
/// `IO`, `CSUM`: a version is damaged, and may yet be repaired.
pub(super) async fn check_next(
    target: &Target,
    shard: &PoolShard,
    cont: Uuid,
    oid: UnitOid,
    pass: &mut Versions,
) -> Result<bool> {
    let Some(found) = shard.container(cont)?.versions(pass, ROOM_BYTES, CHANGES)? else { return Ok(false) };
    for change in &found.changes {
        if let Change::Update { dkey, iod, data, elsewhere: false, .. } = change {
            read_or_repair(&Source { target, shard, cont, oid, dkey, akey: &iod.akey }, &found.data, *data).await?;
        }
    }
    Ok(true)
}

/// Opens a container when all that was placed by maps older than `version` is over, and if there is none newer.
///
/// # Errors
/// `STALE`: there is; as [`await_older_transactions`].
pub(super) async fn open(target: &Rc<Target>, pool: Uuid, cont: Uuid, version: u32) -> Result<(Rc<PoolShard>, Opened)> {
    let shard = target.shards.get(pool)?;
    shard.store()?;
    target.ensure_map(&shard, version).await?;
    shard.check_map_version(version)?;
    let is_past = || shard.is_past(cont, version) && shard.leases.is_past(version, target.runtime.now());
    let is_past = || shard.check_map_version(version).map(|()| is_past());
    if !planted::is(Bug::InFlightMissed) {
        await_older_transactions(target, &shard, cont, is_past).await?;
    }
    let opened = shard.opened(cont)?;
    Ok((shard, opened))
}

/// Waits until the transactions of a container are over that a rebuild has to see the outcome of.
///
/// # Errors
/// `INPROGRESS`: it takes too long; `RF`: it does, and may for ever, since the container is unclean. Those of `are_over`.
pub(super) async fn await_older_transactions(
    target: &Target,
    shard: &PoolShard,
    cont: Uuid,
    are_over: impl Fn() -> Result<bool>,
) -> Result<()> {
    let mut waited = Duration::ZERO;
    while !are_over()? {
        shard.store()?;
        if waited >= OUTCOME_TIMEOUT {
            let code = if shard.map.health().is_unclean(cont) { Der::RF } else { Der::INPROGRESS };
            return Err(code.err("the outcome of a transaction that was placed by an older pool map is not known yet"));
        }
        target.runtime.sleep(PAUSE).await;
        waited += PAUSE;
    }
    Ok(())
}

/// Reads the data of versions.
pub(super) struct Reading<'a> {
    pub(super) target: &'a Rc<Target>,
    pub(super) shard: &'a Rc<PoolShard>,
    pub(super) cont: Uuid,
    pub(super) oid: UnitOid,
    pub(super) scheme: Option<Scheme>,
    pub(super) without_records: bool,
    /// Otherwise damage is an error at once.
    pub(super) awaits_repair: bool,
}

impl Reading<'_> {
    /// The answer at the end of a pass.
    pub(super) async fn reply(&self, until: Epoch, with_times: bool) -> Result<RebuildPullReply> {
        let Reading { target, shard, cont, oid, .. } = *self;
        let times = if with_times { times(target, shard, cont, oid).await? } else { Vec::new() };
        let vos = shard.container(cont)?;
        let Times { written, keys_changed } = vos.snapshot_times(oid, Epoch::MAX)?;
        Ok(RebuildPullReply {
            pass: 0,
            until,
            aggregated_to: vos.conflicts().aggregated_to()?,
            keys_changed,
            times,
            registrations: if with_times { vos.registrations(oid)? } else { Vec::new() },
            was_written: written != 0,
            before_removal: vos.before_removal(oid)?,
            resynced: vos.resynced(oid)?,
            tracked_since: shard.store()?.vos.tracked_since()?,
        })
    }

    pub(super) async fn changes(&self, found: Changes) -> Result<Vec<RebuildChange>> {
        let Changes { changes, data: fetch } = found;
        let mut all = Vec::with_capacity(changes.len());
        for change in changes {
            let change = match change {
                Change::Punch { epoch, dkey, akey } => {
                    let (dkeys, akeys) = (dkey.into_iter().collect(), akey.into_iter().collect());
                    RebuildChange { epoch, writes: vec![TxWrite::Punch { oid: self.oid, dkeys, akeys, flags: 0 }] }
                }
                Change::Update { epoch, dkey, iod, elsewhere: true, .. } => {
                    if self.without_records && all.last_mut().is_some_and(|last| joins(last, epoch, &dkey, &iod)) {
                        continue;
                    }
                    let sums = self.scheme.map(|scheme| Sums { scheme, bytes: SumBytes::new() }).map(TxWrite::Sums);
                    let (oid, iods, data) = (self.oid, vec![iod], Vec::new());
                    let update = TxWrite::Update { oid, dkey: dkey.into(), flags: 0, iods: iods.into(), data };
                    RebuildChange {
                        epoch,
                        writes: [TxWrite::Elsewhere].into_iter().chain(sums).chain([update]).collect(),
                    }
                }
                Change::Update { epoch, dkey, iod, data: index, .. } => {
                    let (target, shard, cont, oid) = (self.target, self.shard, self.cont, self.oid);
                    let source = Source { target, shard, cont, oid, dkey: &dkey, akey: &iod.akey };
                    let Salvaged { mut data, lost } = match self.awaits_repair {
                        true => read_or_repair(&source, &fetch, index).await?,
                        false => read(&source, &fetch, index).await?,
                    };
                    assert_eq!(data.len() as u64, iod.data_bytes()?, "a version is sent with all of its data");
                    if self.scheme.is_none() && !lost.is_empty() {
                        return Err(Der::CSUM
                            .err(format!("object {} is damaged, and was asked for without checksums", oid.oid)));
                    }
                    let iods = vec![iod];
                    let sums =
                        self.scheme.map(|scheme| poison::sums_without(scheme, &iods, &mut data, &lost)).transpose()?;
                    let update =
                        TxWrite::Update { oid: self.oid, dkey: dkey.into(), flags: 0, iods: iods.into(), data };
                    RebuildChange { epoch, writes: sums.map(TxWrite::Sums).into_iter().chain([update]).collect() }
                }
            };
            all.push(change);
        }
        Ok(all)
    }
}

/// The data of a version, with zeros for the bytes that are lost.
#[derive(Default)]
struct Salvaged {
    data: Vec<u8>,
    lost: Vec<Range<usize>>,
}

/// Whether a read has failed on damage, and not on a device that may work again in a moment.
fn is_lasting(source: &Source<'_>, error: &Error) -> bool {
    error.code() == Der::CSUM
        || (is_bad_copy(error)
            && !can_wait(source)
            && source.shard.repairs.is_lasting(&source.suspect(), source.target.runtime.now()))
}

/// Whether shards move as planned. The source is dropped afterwards, so such a move never gives up a sector that may be readable again.
/// If a rebuild waits for it, the pool service lets that go first.
fn can_wait(source: &Source<'_>) -> bool {
    let Some(map) = source.shard.map.get() else { return false };
    if source.target.own_state(source.shard) == Some(ComponentState::Drain)
        || source.shard.map.health().losses.has_optional_move(&map)
    {
        return true;
    }
    let is_alone =
        ObjectClass::from_id(source.oid.oid.class()).is_ok_and(|it| it.redundancy() == Redundancy::Replicas(1));
    let is_urgent = |it: &pool_map::Target| match is_alone {
        true => it.state.failed() && it.spared == Spared::None && it.is_moving(),
        false => !it.is_read() && !it.spared.is_all(),
    };
    map.moves_unprotected()
        && !map.targets.iter().any(is_urgent)
        && source.shard.map.health().losses.recovering(&map).next().is_none()
}

async fn read(source: &Source<'_>, fetch: &Fetch, index: usize) -> Result<Salvaged> {
    let mut data = Vec::with_capacity(fetch.iods[index].places.iter().map(|place| place.len() as usize).sum());
    let keep = |run: Run<'_>| match run {
        Run::Bytes(bytes) => data.extend_from_slice(bytes),
        Run::Hole(_) => {}
    };
    source.each_run(fetch, index, keep).await.map(|()| Salvaged { data, lost: Vec::new() })
}

async fn read_or_repair(source: &Source<'_>, fetch: &Fetch, index: usize) -> Result<Salvaged> {
    match read(source, fetch, index).await {
        Err(error) if is_bad_copy(&error) => {}
        outcome => return outcome,
    }
    let (verdict, checks) =
        (worker::await_verdict(source.target, source.shard, &source.suspect()).await, &fetch.iods[index].checks);
    if verdict != Verdict::Unrepairable || checks.kind.is_none() {
        return read(source, fetch, index).await;
    }
    let mut all = Salvaged::default();
    let places = checks.chunks.iter().map(|chunk| chunk.stored).collect();
    let mut reads = pin!(read_places(source.shard.store()?, fetch, places).enumerate());
    while let Some((number, bytes)) = reads.next().await {
        let chunk = &checks.chunks[number];
        match bytes.and_then(|bytes| source.verify(checks, number, &bytes).map(|()| bytes)) {
            Ok(bytes) => all.data.extend_from_slice(&bytes[chunk.skip as usize..][..chunk.len as usize]),
            Err(error) if is_lasting(source, &error) => {
                let end = all.data.len() + chunk.len as usize;
                all.lost.push(all.data.len()..end);
                all.data.resize(end, 0);
            }
            Err(error) => return Err(error),
        }
    }
    Ok(all)
}

/// Adds records of an array to a change, if that is of the same epoch and array: what a shard has itself of an update, and what
/// it only knows of.
fn joins(change: &mut RebuildChange, epoch: Epoch, dkey: &[u8], iod: &Iod) -> bool {
    let Some(TxWrite::Update { dkey: other, iods, .. }) = change.writes.last_mut() else { return false };
    let [known] = iods.as_mut_slice() else { return false };
    let is_same = change.epoch == epoch && **other == *dkey && known.akey == iod.akey && known.kind == iod.kind;
    if !is_same || known.size != iod.size || iod.size == 0 {
        return false;
    }
    let mut records = Ranges::default();
    known.recxs.iter().chain(&iod.recxs).for_each(|recx| records.add(recx.idx, recx.idx + recx.nr));
    known.recxs = records.settle().recxs();
    true
}
