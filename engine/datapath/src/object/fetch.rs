//! Fetches: find, pin, move the data out, answer.
//!
//! Cost of a small inline fetch: one copy, from the arena into the send buffer. By RMA: none from the arena; from the
//! data tier the device's buffer is what the provider reads. Checksums are answered as they are stored, without a look at the
//! data; only where a part of a chunk is wanted all of it is read and summed.

use super::read::{Source, blob_of, yield_now};
use super::transfer::{self, Remote, Step};
use super::{Scope, Session, check_iods, check_key, check_regions, decode, fail, regions, reply};
use crate::faults;
use crate::target::Target;
use crate::target::share::Store;
use daos_blob::Buffer;
use daos_common::checksum::{Kind, SumBytes};
use daos_common::wire::object::{BulkDesc, DataPath, FetchedIod, ObjFetchReply, ObjFetchRequest};
use daos_common::wire::{self, INLINE_MAX_BYTES};
use daos_common::{Der, IodKind, Result, flags};
use daos_fabric::Incoming;
use daos_vos::{Checks, Chunk, Fetch, Fetched, Place, VosPool};
use futures_util::FutureExt;
use smallvec::SmallVec;
use std::cell::RefCell;
use std::ops::Range;
use std::rc::Rc;

/// Others get their turn after so many bytes were summed.
const TURN_BYTES: u64 = 1 << 20;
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
        Ok(found) => found.describe(target).await.map(|()| &*found),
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
            let outcome = Box::pin(push(target, &incoming, found, regions)).await;
            reply(target, incoming, outcome.and_then(|()| wire::encode(&*found.reply.borrow())));
        }
        DataPath::Inline => match inline(target, found).await {
            Ok(buffers) => found.answer_inline(target, incoming, &buffers),
            Err(error) => fail(target, incoming, &error),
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
    /// Records of the journal that have to be durable before the answer.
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
    let (epoch, reported) = session.read_epoch(target, &request.header, Scope::Dkey(&request.dkey)).await?;
    let flags = request.header.flags & (flags::COND_MASK | flags::HERE);
    let fetch = session.cont.fetch(session.oid, epoch, &request.dkey, flags, &request.iods)?;
    let needs = session.cont.fetch_needs(session.oid, &request.dkey);
    if fetch.iods.len() != request.iods.len() {
        return Err(Der::MISC.err("the store answered another number of akeys than asked"));
    }
    let reply = RefCell::new(ObjFetchReply { iods: SmallVec::new(), epoch: reported });
    Ok(Found { request, session, fetch, reply, pieces: SmallVec::new(), bytes: 0, needs })
}

/// Replaces the stored checksums in `sums` for parts of chunks in the arena by new ones. A part's chunk is verified whole.
async fn sum_parts(source: &Source<'_>, fetch: &Fetch, checks: &Checks, sums: &mut [u8]) -> Result<()> {
    let Some(kind) = checks.kind else { return Ok(()) };
    let vos = &source.share.store()?.vos;
    let (mut verified, mut since_turn) = (None, 0);
    for (index, chunk) in checks.chunks.iter().enumerate().filter(|(_, chunk)| !chunk.is_whole()) {
        let Place::Arena { len, .. } = chunk.stored else { continue };
        if verified != Some(chunk.stored) {
            source.verify(checks, index, vos.bytes(fetch, chunk.stored))?;
            verified = Some(chunk.stored);
            since_turn += len;
        }
        put_sum(sums, kind, index, vos.bytes(fetch, chunk.wanted()));
        if since_turn >= TURN_BYTES {
            yield_now().await;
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
    let held = target.budget.take(found.bytes).await;
    let store = found.session.share.store()?;
    let remote = Remote { endpoint: target.runtime.endpoint(), peer: incoming.peer(), regions };
    let plain = found.pieces.iter().filter(|piece| piece.part_of.is_none());
    let steps = transfer::plan(plain.map(|piece| (piece.at, piece.place)));
    let mut moves = Vec::with_capacity(steps.len());
    for step in steps {
        moves.push(match step {
            Step::Direct { remote: at, place } => {
                transfer::push_bytes(remote, at, store.vos.bytes(&found.fetch, place)).boxed_local()
            }
            Step::Gathered { remote: at, places, len } => {
                let mut buffer = Vec::with_capacity(transfer::length(len)?);
                places.iter().for_each(|place| buffer.extend_from_slice(store.vos.bytes(&found.fetch, *place)));
                async move { transfer::push_bytes(remote, at, &buffer).await }.boxed_local()
            }
            Step::Blob(step) => {
                target.counters.bytes_blob.add(step.len);
                transfer::push_blob(remote, blob_of(store)?, step).boxed_local()
            }
        });
    }
    for piece in &found.pieces {
        if let Some((iod, chunk)) = piece.part_of {
            let pushed = async move {
                let (buffer, range) = found.read_part(target, iod, chunk).await?;
                transfer::push_bytes(remote, piece.at, &buffer[range]).await
            };
            moves.push(pushed.boxed_local());
        }
    }
    transfer::run(moves.into_iter()).await?;
    if let Some(piece) = found.pieces.first()
        && faults::strikes(faults::CSUM_CORRUPT_FETCH)
    {
        transfer::push_bytes(remote, piece.at, b"?").await?;
    }
    drop(held);
    found.count(target);
    Ok(())
}

/// Reads the pieces of an inline answer that are on the data tier, in their order.
async fn inline(target: &Target, found: &Found<'_>) -> Result<Vec<(Buffer, Range<usize>)>> {
    let store: &Store = found.session.share.store()?;
    let mut buffers = Vec::new();
    for piece in &found.pieces {
        buffers.push(match (piece.part_of, piece.place) {
            (Some((iod, chunk)), _) => found.read_part(target, iod, chunk).await?,
            (None, Place::Blob { offset, len }) => {
                target.counters.bytes_blob.add(len);
                blob_of(store)?.read(offset, transfer::length(len)?).await?
            }
            _ => continue,
        });
    }
    Ok(buffers)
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
            if !checks.chunks.iter().all(Chunk::is_whole) {
                sum_parts(&source(), &self.fetch, checks, &mut answer.sums).await?;
            }
        }
        Ok(())
    }

    /// Waits until nobody can lose again what it says.
    async fn may_be_told(&self) -> Result<()> {
        self.session.share.store()?.wait(self.needs).await
    }

    /// Reads a chunk on the data tier and verifies it; where the wanted part of it is, which gets a checksum of its own.
    async fn read_part(&self, target: &Target, iod: usize, index: usize) -> Result<(Buffer, Range<usize>)> {
        let checks = &self.fetch.iods[iod].checks;
        let chunk = &checks.chunks[index];
        let (Place::Blob { offset, len }, Some(kind)) = (chunk.stored, checks.kind) else {
            return Err(Der::MISC.err("a part of a chunk that is not on the data tier"));
        };
        target.counters.bytes_blob.add(len);
        let blob = blob_of(self.session.share.store()?)?;
        let (buffer, range) = blob.read(offset, transfer::length(len)?).await?;
        let source = self.session.source(target, &self.request.dkey, &self.request.iods[iod].akey);
        source.verify(checks, index, &buffer[range.clone()])?;
        let start = range.start + transfer::length(chunk.skip)?;
        let wanted = start..start + transfer::length(chunk.len)?;
        put_sum(&mut self.reply.borrow_mut().iods[iod].sums, kind, index, &buffer[wanted.clone()]);
        Ok((buffer, wanted))
    }

    fn answer_inline(&self, target: &Target, incoming: Incoming, buffers: &[(Buffer, Range<usize>)]) {
        let vos = match self.session.share.store() {
            Ok(store) => &store.vos,
            Err(error) => return fail(target, incoming, &error),
        };
        match (self.gathered(vos, buffers), wire::encode_short(&*self.reply.borrow())) {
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
    fn gathered<'a>(&'a self, vos: &'a VosPool, buffers: &'a [(Buffer, Range<usize>)]) -> Result<Payload<'a>> {
        let mut payload = Payload::new();
        let mut buffers = buffers.iter();
        let mut at = 0;
        for piece in &self.pieces {
            // Room that an earlier descriptor left unused.
            if piece.at > at {
                payload.push(zeros(piece.at - at)?);
            }
            payload.push(match piece.place {
                Place::Arena { .. } => vos.bytes(&self.fetch, piece.place),
                Place::Hole { len } => zeros(len)?,
                Place::Blob { .. } => match buffers.next() {
                    Some((buffer, range)) => &buffer[range.clone()],
                    None => return Err(Der::MISC.err("a piece of the data tier was not read")),
                },
            });
            at = piece.at + piece.place.len();
        }
        Ok(payload)
    }

    fn count(&self, target: &Target) {
        target.counters.fetches.add(1);
        target.counters.bytes_read.add(self.bytes);
        self.session.share.traffic.fetched(self.bytes);
    }
}

fn zeros(len: u64) -> Result<&'static [u8]> {
    let fits = usize::try_from(len).ok().and_then(|len| ZEROS.get(..len));
    fits.ok_or_else(|| Der::INVAL.err(format!("{len} bytes in a message of at most {INLINE_MAX_BYTES}")))
}
