//! Fetches: find, pin, move the data out, answer.
//!
//! Cost of a small inline fetch: one copy, from the arena into the send buffer. By RMA: none from the arena; from the
//! data tier the device's buffer is what the provider reads. Checksums are answered as they are stored, without a look at the
//! data; only where a part of a chunk is wanted all of it is read and summed.

use super::session::{Scope, Session};
use super::summary;
use crate::io::read::{Source, is_bad_copy};
use crate::io::reply::{decode, fail, reply};
use crate::io::strided::Gaps;
use crate::io::transfer::{Remote, Step};
use crate::io::validate::{check_iods, check_key, check_regions, regions};
use crate::io::{strided, transfer};
use crate::runtime::faults;
use crate::xstream::state::Target;
use daos_common::checksum::{Kind, SumBytes};
use daos_common::{Der, Epoch, Error, Iod, IodKind, Recx, Result, flags};
use daos_fabric::Incoming;
use daos_vos::{Checks, Chunk, Fetch, Fetched, Place, VosPool};
use daos_wire as wire;
use daos_wire::INLINE_MAX_BYTES;
use daos_wire::object::Summary;
use daos_wire::object::{BulkDesc, DataPath, FetchedIod, ObjFetchReply, ObjFetchRequest};
use futures_util::FutureExt;
use smallvec::SmallVec;
use std::cell::RefCell;
use std::ops::Range;
use std::rc::Rc;

/// Others get their turn after so many bytes were summed.
const TURN_BYTES: u64 = 1 << 20;
/// The same after so many small pieces.
const TURN_PIECES: usize = 512;
/// Pieces of the data tier below this size are read together, and about so many bytes of them at a time.
const SMALL_BYTES: u64 = 16 << 10;
const BATCH_BYTES: u64 = 1 << 20;

/// Zeros behind holes and unused room; an inline answer has at most [`INLINE_MAX_BYTES`].
static ZEROS: [u8; INLINE_MAX_BYTES] = [0; INLINE_MAX_BYTES];

/// Carries out a fetch and answers it.
pub async fn fetch(target: &Rc<Target>, incoming: Incoming) {
    // Each of these is large, and stays where it is.
    let request = decode(target, &incoming);
    let session = match &request {
        Ok(request) => open(target, request).await,
        Err(error) => Err(error.clone()),
    };
    let mut found = match (&request, &session) {
        (Ok(request), Ok(session)) => find(target, request, session).await,
        (Err(error), _) | (_, Err(error)) => Err(error.clone()),
    };
    let described = match &mut found {
        Ok(found) => found.describe(target).await.map_err(|error| found.failed(target, error)).map(|()| &*found),
        Err(error) => Err(error.clone()),
    };
    let told = match described {
        Ok(found) => found.may_be_told().await.map(|()| found),
        Err(error) => target.settled(&incoming).await.and(Err(error)),
    };
    let found = match told {
        Ok(found) => found,
        Err(error) => return fail(target, incoming, &error),
    };
    match &found.request.data {
        DataPath::Bulk(regions) => {
            let outcome =
                Box::pin(push(target, &incoming, found, regions)).await.map_err(|error| found.failed(target, error));
            reply(target, incoming, outcome.and_then(|()| wire::encode(&*found.reply.borrow())));
        }
        DataPath::Inline => match inline(target, found).await {
            Ok(far) => found.answer_inline(target, incoming, &far),
            Err(error) => fail(target, incoming, &found.failed(target, error)),
        },
    }
}

/// An answered fetch, before its data moves.
struct Found<'a> {
    request: &'a ObjFetchRequest,
    session: &'a Session,
    fetch: Fetch,
    /// The checksums of parts of chunks on the data tier come when their data is read.
    reply: RefCell<ObjFetchReply>,
    pieces: SmallVec<[Piece; 1]>,
    bytes: u64,
    /// Records of the WAL that have to be durable before the answer.
    needs: u64,
}

/// Data of an answer, one behind the other.
type Payload<'a> = SmallVec<[&'a [u8]; 2]>;

/// Data that goes to the caller.
struct Piece {
    /// Its offset in the caller's room.
    at: u64,
    place: Place,
    /// Descriptor and chunk, if it is a part of one on the data tier: all of that is read and verified for it.
    part_of: Option<(usize, usize)>,
}

/// Checks a request, and opens what it is about.
async fn open(target: &Rc<Target>, request: &ObjFetchRequest) -> Result<Session> {
    check_key("dkey", &request.dkey)?;
    check_iods(&request.iods)?;
    check_rooms(request)?;
    Session::open(target, &request.header).await
}

/// Finds and pins the data, which is [yet to be described](Found::describe).
async fn find<'a>(target: &Rc<Target>, request: &'a ObjFetchRequest, session: &'a Session) -> Result<Found<'a>> {
    session.grant.check_read()?;
    let flags = request.header.flags & (flags::COND_MASK | flags::HERE);
    let is_long = request.iods.iter().map(|iod| iod.recxs.len()).sum::<usize>() > TURN_PIECES;
    let sliced = if is_long { Box::pin(find_in_slices(target, request, session, flags)).await? } else { None };
    let mut is_newest = false;
    let (fetch, reported) = match sliced {
        Some(found) => found,
        None => {
            let (epoch, reported) = session.read_epoch(target, &request.header, Scope::Fetched(request)).await?;
            is_newest = epoch == Epoch::MAX;
            (session.cont.fetch(session.oid, epoch, &request.dkey, flags, &request.iods)?, reported)
        }
    };
    let mut needs = session.cont.fetch_needs(session.oid, &request.dkey);
    if fetch.iods.len() != request.iods.len() {
        return Err(Der::MISC.err("the store answered another number of akeys than asked"));
    }
    let mut summary = Summary::Untold;
    if is_newest && request.header.flags & (flags::WITH_END | flags::WITH_HEAD) != 0 {
        summary = summary::beside(target, session, request, &fetch.iods[0], &mut needs)?;
    }
    let reply = RefCell::new(ObjFetchReply { iods: SmallVec::new(), epoch: reported, summary });
    Ok(Found { request, session, fetch, reply, pieces: SmallVec::new(), bytes: 0, needs })
}

/// Finds many extents at one epoch, and lets other requests in between; `None` if aggregation has passed that epoch meanwhile.
async fn find_in_slices(
    target: &Rc<Target>,
    request: &ObjFetchRequest,
    session: &Session,
    flags: u64,
) -> Result<Option<(Fetch, Epoch)>> {
    let (_, epoch) = session.read_epoch(target, &request.header, Scope::Fetched(request)).await?;
    let part = |iod: &Iod, recxs: &[Recx]| Iod { akey: iod.akey.clone(), recxs: recxs.to_vec(), ..*iod };
    let first: Vec<Iod> = request.iods.iter().map(|iod| part(iod, &iod.recxs[..iod.recxs.len().min(1)])).collect();
    let (mut fetch, mut since_turn) = (session.cont.fetch(session.oid, epoch, &request.dkey, flags, &first)?, 0);
    for (index, iod) in request.iods.iter().enumerate().filter(|(_, iod)| iod.kind == IodKind::Array) {
        for recxs in iod.recxs.get(1..).unwrap_or_default().chunks(TURN_PIECES) {
            if since_turn + recxs.len() > TURN_PIECES {
                target.yield_turn().await;
                since_turn = 0;
            }
            since_turn += recxs.len();
            session.cont.fetch_more(
                (&mut fetch, index),
                (session.oid, &request.dkey),
                epoch,
                flags,
                &part(iod, recxs),
            )?;
        }
    }
    target.yield_turn().await;
    Ok(session.history.check_read(&session.cont, epoch).is_ok().then_some((fetch, epoch)))
}

/// Replaces the stored checksums in `sums` for parts of chunks in the arena by new ones. A part's chunk is verified whole.
async fn sum_parts(source: &Source<'_>, fetch: &Fetch, checks: &Checks, sums: &mut [u8]) -> Result<()> {
    let Some(kind) = checks.kind else { return Ok(()) };
    let vos = &source.shard.store()?.vos;
    let (mut verified, mut since_turn) = (None, 0);
    for (index, chunk) in checks.chunks.iter().enumerate().filter(|(_, chunk)| !chunk.is_whole()) {
        let Place::Arena { len, .. } = chunk.stored else { continue };
        if verified != Some(chunk.stored) {
            source.verify(checks, index, vos.bytes(fetch, chunk.stored))?;
            verified = Some(chunk.stored);
            since_turn += len;
        }
        put_sum(sums, kind, index, vos.bytes(fetch, chunk.wanted()));
        if since_turn >= TURN_BYTES || index % TURN_PIECES == TURN_PIECES - 1 {
            source.target.yield_turn().await;
            since_turn = 0;
        }
    }
    Ok(())
}

/// Puts the checksum of `data` in the place of number `index`.
fn put_sum(sums: &mut [u8], kind: Kind, index: usize, data: &[u8]) {
    let mut sum = SumBytes::new();
    kind.sum(data, &mut sum);
    if let Some(place) = sums.get_mut(index * sum.len()..(index + 1) * sum.len()) {
        place.copy_from_slice(&sum);
    }
}

fn check_rooms(request: &ObjFetchRequest) -> Result<()> {
    let (rooms, iods) = (request.rooms.len(), request.iods.len());
    if rooms != iods && rooms != 0 {
        return Err(Der::INVAL.err(format!("{rooms} rooms for {iods} I/O descriptors")));
    }
    let sum = request.rooms.iter().try_fold(0u64, |sum, room| sum.checked_add(*room));
    let Some(sum) = sum else { return Err(Der::INVAL.err("rooms overflow 64 bits")) };
    match regions(&request.data) {
        Some(regions) => check_regions(regions, sum),
        None if sum > INLINE_MAX_BYTES as u64 => {
            let message = format!("room of {sum} bytes in the message; more than {INLINE_MAX_BYTES} go by RMA");
            Err(Der::INVAL.err(message))
        }
        None => Ok(()),
    }
}

/// Places one descriptor's pieces in its room; how many bytes of it they cover.
fn lay_out(
    fetched: &Fetched,
    iod: usize,
    single: bool,
    start: u64,
    room: u64,
    pieces: &mut SmallVec<[Piece; 1]>,
) -> Result<u64> {
    if room == 0 {
        return Ok(0);
    }
    let total: u64 = fetched.places.iter().map(Place::len).sum();
    if total > room || (single && fetched.size > room) {
        let needed = total.max(if single { fetched.size } else { 0 });
        return Err(Der::REC2BIG.err(format!("{needed} bytes of data for a room of {room}")));
    }
    let (mut at, mut chunks) = (start, fetched.checks.chunks.iter().enumerate());
    let mut add = |piece: Piece| {
        if !piece.place.is_empty() {
            pieces.push(piece);
        }
    };
    for place in &fetched.places {
        let (far, hole) = (matches!(place, Place::Blob { .. }), matches!(place, Place::Hole { .. }));
        // Parts of chunks on the data tier go by themselves, all between them together.
        let (mut done, mut plain) = (0, 0);
        while !hole
            && done < place.len()
            && let Some((index, chunk)) = chunks.next()
        {
            if far && !chunk.is_whole() {
                add(Piece { at: at + plain, place: place.part(plain, done - plain), part_of: None });
                add(Piece { at: at + done, place: chunk.wanted(), part_of: Some((iod, index)) });
                plain = done + chunk.len;
            }
            done += chunk.len;
        }
        add(Piece { at: at + plain, place: place.part(plain, place.len() - plain), part_of: None });
        at += place.len();
    }
    Ok(total)
}

/// Writes the data into the peer's memory.
async fn push(target: &Target, incoming: &Incoming, found: &Found<'_>, regions: &[BulkDesc]) -> Result<()> {
    let held = target.budget.take(incoming.peer(), found.bytes).await;
    let store = found.session.shard.store()?;
    let remote = Remote { endpoint: target.runtime.endpoint(), peer: incoming.peer(), regions };
    // Copying the pieces of a partly overwritten range costs less than a device read and a transfer for each.
    let is_fragmented = found.pieces.iter().any(Piece::is_small_and_far);
    let is_gathered = |piece: &&Piece| {
        let is_short = matches!(piece.place, Place::Arena { len, .. } | Place::Blob { len, .. } if len <= BATCH_BYTES);
        piece.is_small_and_far() || (is_fragmented && is_short)
    };
    let (small, plain): (Vec<&Piece>, Vec<&Piece>) = found.pieces.iter().partition(is_gathered);
    let push = |step| match step {
        Step::Direct { remote: at, place } => {
            transfer::push_bytes(remote, at, store.vos.bytes(&found.fetch, place)).boxed_local()
        }
        Step::Gathered { remote: at, places, len } => async move {
            let mut buffer = Vec::with_capacity(transfer::length(len)?);
            places.iter().for_each(|place| buffer.extend_from_slice(store.vos.bytes(&found.fetch, *place)));
            transfer::push_bytes(remote, at, &buffer).await
        }
        .boxed_local(),
        Step::Blob(step) => {
            target.counters.bytes_blob.add(step.len);
            transfer::push_blob(remote, store, step).boxed_local()
        }
    };
    let plain = transfer::plan(plain.iter().map(|piece| (piece.at, piece.place))).into_iter().map(push);
    let small = batches(&small).into_iter().map(|batch| found.push_small(target, remote, batch).boxed_local());
    transfer::run(plain.chain(small)).await?;
    if let Some(piece) = found.pieces.first()
        && faults::strikes(faults::CSUM_CORRUPT_FETCH)
    {
        transfer::push_bytes(remote, piece.at, b"?").await?;
    }
    drop(held);
    found.count(target);
    Ok(())
}

/// Cuts pieces into runs of about [`BATCH_BYTES`].
fn batches<'a, 'p>(pieces: &'a [&'p Piece]) -> Vec<&'a [&'p Piece]> {
    let mut bytes = 0;
    let is_last = |piece: &&Piece| {
        bytes = if bytes >= BATCH_BYTES { 0 } else { bytes } + piece.place.len();
        bytes >= BATCH_BYTES
    };
    pieces.split_inclusive(is_last).collect()
}

/// Reads the pieces of an inline answer that are on the data tier, one behind the other.
async fn inline(target: &Target, found: &Found<'_>) -> Result<Vec<u8>> {
    let is_far = |piece: &&Piece| matches!(piece.place, Place::Blob { .. });
    if !found.pieces.iter().any(|piece| is_far(&piece)) {
        return Ok(Vec::new());
    }
    Box::pin(found.read_far(target, &found.pieces.iter().filter(is_far).collect::<Vec<_>>())).await
}

impl Piece {
    /// Whether it is read together with others.
    fn is_small_and_far(&self) -> bool {
        self.part_of.is_some() || matches!(self.place, Place::Blob { len, .. } if len < SMALL_BYTES)
    }
}

impl Found<'_> {
    /// Makes the reply, and the list of the pieces that go with it.
    async fn describe(&mut self, target: &Target) -> Result<()> {
        let (request, mut start) = (self.request, 0);
        for (index, (fetched, iod)) in self.fetch.iods.iter().zip(&request.iods).enumerate() {
            let room = request.rooms.get(index).copied().unwrap_or(0);
            let data_bytes = lay_out(fetched, index, iod.kind == IodKind::Single, start, room, &mut self.pieces)?;
            self.bytes += data_bytes;
            start += room;
            let answers = &mut self.reply.get_mut().iods;
            let present = fetched.present.clone();
            answers.push(FetchedIod { size: fetched.size, data_bytes, present, ..FetchedIod::default() });
            if room == 0 {
                continue;
            }
            let (answer, checks) = (&mut answers[index], &fetched.checks);
            checks.chunks.iter().for_each(|chunk| answer.covers.push(chunk.len));
            answer.sums = SumBytes::from_slice(&checks.sums);
            let source = || self.session.source(target, &request.dkey, &iod.akey);
            if request.verify {
                Box::pin(source().each_run(&self.fetch, index, |_| {})).await?;
            }
            if checks.chunks.len() > TURN_PIECES {
                target.yield_turn().await;
            }
            if !checks.chunks.iter().all(Chunk::is_whole) {
                sum_parts(&source(), &self.fetch, checks, &mut answer.sums).await?;
            }
        }
        Ok(())
    }

    /// Queues all akeys for repair if one has a bad copy; what the client is told.
    #[cold]
    fn failed(&self, target: &Target, error: Error) -> Error {
        if !is_bad_copy(&error) {
            return error;
        }
        let (mut told, mut is_final) = (error.clone(), false);
        for (fetched, iod) in self.fetch.iods.iter().zip(&self.request.iods).filter(|(fetched, _)| fetched.size != 0) {
            let source = self.session.source(target, &self.request.dkey, &iod.akey);
            source.report(fetched);
            told = source.for_client(error.clone());
            is_final |= is_bad_copy(&told);
        }
        if is_final { error } else { told }
    }

    /// Waits until nobody can lose again what it says.
    async fn may_be_told(&self) -> Result<()> {
        self.session.shard.store()?.wait(self.needs).await
    }

    /// What has to be read of the data tier for a piece: for a part of a chunk, all of that.
    fn stored(&self, piece: &Piece) -> Range<u64> {
        match piece.part_of.map_or(piece.place, |(iod, chunk)| self.fetch.iods[iod].checks.chunks[chunk].stored) {
            Place::Blob { offset, len } => offset..offset + len,
            other => unreachable!("{other:?} is not on the data tier"),
        }
    }

    /// Reads pieces, those of the data tier by [`strided`]; their data, one behind the other. Chunks of which a part is wanted are verified,
    /// and the part gets a checksum of its own.
    async fn read_far(&self, target: &Target, pieces: &[&Piece]) -> Result<Vec<u8>> {
        let store = self.session.shard.store()?;
        let (mut order, mut at) = (Vec::with_capacity(pieces.len()), 0);
        let mut data = vec![0; transfer::length(pieces.iter().map(|piece| piece.place.len()).sum())?];
        for piece in pieces {
            let len = piece.place.len() as usize;
            match piece.place {
                Place::Arena { .. } => data[at..][..len].copy_from_slice(store.vos.bytes(&self.fetch, piece.place)),
                _ => order.push((self.stored(piece), at, *piece)),
            }
            at += len;
        }
        order.sort_by_key(|(stored, ..)| stored.start);
        if order.len() > TURN_PIECES {
            target.yield_turn().await;
        }
        let (data, order) = (RefCell::new(data), &order);
        let read = async |window: strided::Window| {
            let len = window.stored.end - window.stored.start;
            target.counters.bytes_blob.add(len);
            let (buffer, range) = store.read_data(window.stored.start, transfer::length(len)?).await?;
            let bytes_at = |offset: u64, len: u64| {
                &buffer[range.start + (offset - window.stored.start) as usize..][..len as usize]
            };
            let mut verified = None;
            for (number, (stored, at, piece)) in order[window.ranges].iter().enumerate() {
                let Place::Blob { offset, len } = piece.place else { unreachable!("it is stored there") };
                if let Some((iod, index)) = piece.part_of {
                    let checks = &self.fetch.iods[iod].checks;
                    if verified.replace(stored) != Some(stored) {
                        let source = self.session.source(target, &self.request.dkey, &self.request.iods[iod].akey);
                        source.verify(checks, index, bytes_at(stored.start, stored.end - stored.start))?;
                    }
                    if let Some(kind) = checks.kind {
                        put_sum(&mut self.reply.borrow_mut().iods[iod].sums, kind, index, bytes_at(offset, len));
                    }
                }
                data.borrow_mut()[*at..][..len as usize].copy_from_slice(bytes_at(offset, len));
                if number % TURN_PIECES == TURN_PIECES - 1 {
                    target.yield_turn().await;
                }
            }
            Ok(())
        };
        let windows = |gaps| strided::windows(order.iter().map(|(stored, ..)| stored.clone()), gaps);
        let read_all = |gaps| transfer::run(windows(gaps).into_iter().map(|window| read(window).boxed_local()));
        let gaps = Gaps::on(store.blob.as_ref());
        match read_all(gaps).await {
            Err(error) if error.code() == Der::IO && windows(gaps) != windows(Gaps::Skipped) => {
                read_all(Gaps::Skipped).await?;
            }
            outcome => outcome?,
        }
        Ok(data.into_inner())
    }

    /// Writes small pieces to the peer, with one transfer for those that follow one another there.
    async fn push_small(&self, target: &Target, remote: Remote<'_>, pieces: &[&Piece]) -> Result<()> {
        let data = self.read_far(target, pieces).await?;
        let mut rest = data.as_slice();
        let runs = pieces.chunk_by(|before, next| before.at + before.place.len() == next.at).map(|run| {
            let (bytes, behind) = rest.split_at(run.iter().map(|piece| piece.place.len() as usize).sum());
            rest = behind;
            transfer::push_bytes(remote, run[0].at, bytes).boxed_local()
        });
        transfer::run(runs).await
    }

    fn answer_inline(&self, target: &Target, incoming: Incoming, far: &[u8]) {
        let vos = match self.session.shard.store() {
            Ok(store) => &store.vos,
            Err(error) => return fail(target, incoming, &error),
        };
        match (self.gathered(vos, far), wire::encode_short(&*self.reply.borrow())) {
            (Ok(mut payload), Ok(body)) => {
                self.count(target);
                if let Some([_, rest @ ..]) = payload.first().copied()
                    && faults::strikes(faults::CSUM_CORRUPT_FETCH)
                {
                    payload[0] = rest;
                    payload.insert(0, b"?");
                }
                incoming.reply(&body, &payload);
            }
            (Err(error), _) | (_, Err(error)) => fail(target, incoming, &error),
        }
    }

    /// The payload: each piece at its place in the room, zeros between.
    fn gathered<'a>(&'a self, vos: &'a VosPool, mut far: &'a [u8]) -> Result<Payload<'a>> {
        let mut payload = Payload::new();
        let mut at = 0;
        for piece in &self.pieces {
            // Room that an earlier descriptor left unused.
            if piece.at > at {
                payload.push(zeros(piece.at - at)?);
            }
            payload.push(match piece.place {
                Place::Arena { .. } => vos.bytes(&self.fetch, piece.place),
                Place::Hole { len } => zeros(len)?,
                Place::Blob { len, .. } => {
                    far.split_off(..len as usize).expect("all pieces of the data tier were read")
                }
            });
            at = piece.at + piece.place.len();
        }
        Ok(payload)
    }

    fn count(&self, target: &Target) {
        target.counters.fetches.add(1);
        target.counters.bytes_read.add(self.bytes);
        self.session.shard.traffic.fetched(self.bytes);
    }
}

fn zeros(len: u64) -> Result<&'static [u8]> {
    let fits = usize::try_from(len).ok().and_then(|len| ZEROS.get(..len));
    fits.ok_or_else(|| Der::INVAL.err(format!("{len} bytes in a message of at most {INLINE_MAX_BYTES}")))
}
