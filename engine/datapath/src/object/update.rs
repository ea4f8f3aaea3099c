//! Updates and punches: reserve, move the data in, commit.
//!
//! Cost of a small inline update: one copy of the data, from the message into the arena. By RMA: none, the provider
//! writes into the arena or into the buffer that goes to the device. Verifying adds a look at the data right before it is
//! copied, or after it has come.

use super::read::blob_of;
use super::transfer::{self, Remote, Step};
use super::{Session, check_iods, check_key, check_punch, check_regions, decode, regions};
use crate::faults;
use crate::target::operations::Verdict;
use crate::target::share::Store;
use crate::target::{Target, aggregation};
use daos_common::checksum::{Covered, Sums, Verifier};
use daos_common::{Der, Epoch, Iod, Result};
use daos_fabric::Incoming;
use daos_vos::{Place, Staged, Update};
use daos_wire as wire;
use daos_wire::ShortBody;
use daos_wire::object::{BulkDesc, DATA_MAX_BYTES, ObjPunchRequest, ObjUpdateReply, ObjUpdateRequest};
use futures_util::stream::FuturesUnordered;
use futures_util::{FutureExt, StreamExt};
use std::rc::Rc;
use std::time::Instant;

/// Others get their turn after so many bytes were verified.
const TURN_BYTES: usize = 1 << 20;

/// Carries out an update.
pub async fn update(target: &Rc<Target>, incoming: &Incoming) -> Result<ShortBody> {
    let request: ObjUpdateRequest = decode(target, incoming)?;
    check_key("dkey", &request.dkey)?;
    let bytes = check_iods(&request.iods)?;
    if bytes > DATA_MAX_BYTES {
        return Err(Der::INVAL.err(format!("{bytes} bytes of data; at most {DATA_MAX_BYTES} in one request")));
    }
    match regions(&request.data) {
        Some(regions) => check_regions(regions, bytes)?,
        None => check_inline(incoming.message.payload().len(), bytes)?,
    }
    let session = Session::open(target, &request.header).await?;
    session.check_write()?;
    session.grant.check_scheme(request.sums.as_ref())?;
    let epoch = match target.operations.begin(&session.cont, request.operation).await? {
        Verdict::Done(epoch) => done_before(target, epoch),
        Verdict::New(_running) => write(target, incoming, &session, &request, bytes).await?,
    };
    wire::encode_short(&ObjUpdateReply { epoch })
}

fn done_before(target: &Target, epoch: Epoch) -> Epoch {
    target.counters.resends.add(1);
    epoch
}

fn check_inline(payload: usize, bytes: u64) -> Result<()> {
    if payload as u64 != bytes {
        return Err(Der::INVAL.err(format!("{payload} bytes came for descriptors of {bytes}")));
    }
    Ok(())
}

/// Writes; when the target is full, versions that nobody needs make room, and it is tried again.
async fn write(
    target: &Rc<Target>,
    incoming: &Incoming,
    session: &Session,
    request: &ObjUpdateRequest,
    bytes: u64,
) -> Result<Epoch> {
    // Data that has come in the message takes no more memory.
    let held = match regions(&request.data) {
        Some(_) => Some(Box::pin(target.budget.take(incoming.peer(), bytes)).await),
        None => None,
    };
    if faults::strikes(faults::UPDATE_NOSPACE) {
        return Err(Der::NOSPACE.err("an injected fault"));
    }
    let mut deadline = None;
    let epoch = loop {
        let full = match write_once(target, incoming, session, request).await {
            Err(error) if error.code() == Der::NOSPACE => error,
            outcome => break outcome?,
        };
        let deadline = *deadline.get_or_insert_with(|| Instant::now() + aggregation::RELIEF_PATIENCE);
        if !Box::pin(aggregation::relieve(target, &session.share, bytes, deadline)).await {
            return Err(full);
        }
    };
    drop(held);
    target.counters.updates.add(1);
    target.counters.bytes_written.add(bytes);
    session.share.traffic.updated(bytes);
    Ok(epoch)
}

async fn write_once(
    target: &Rc<Target>,
    incoming: &Incoming,
    session: &Session,
    request: &ObjUpdateRequest,
) -> Result<Epoch> {
    let dkey = std::slice::from_ref(&request.dkey);
    session.until_free(target, Some(dkey)).await?;
    let (header, iods) = (&request.header, &request.iods);
    // For the conditions now; the epoch of a caller that names none is that of the commit, so that the update does not
    // come to stand behind what others read meanwhile.
    let epoch = Session::write_epoch(target, header)?;
    let mut under_way = Some(session.history.begin_write(epoch)?);
    let sums = request.sums.as_ref();
    let mut reserved = session.cont.reserve_summed(session.oid, epoch, &request.dkey, header.flags, iods, sums)?;
    let store = session.share.store()?;
    let arrival = Arrival { target, store, iods, sums: sums.filter(|_| session.grant.verify_updates) };
    let arrived = match regions(&request.data) {
        Some(regions) => {
            // The client may not poll for minutes: snapshots, aggregation and the WAL don't wait for it.
            under_way.take_if(|_| header.epoch == 0);
            Box::pin(arrival.pull(incoming, &mut reserved, regions)).await
        }
        None => arrival.copy(incoming.message.payload(), &mut reserved).await,
    };
    if let Err(error) = arrived {
        let damaged = error.code() == Der::CSUM;
        target.counters.damaged_updates.add(u64::from(damaged));
        return Err(if damaged { error.at(format!("object {}, data on its way", session.oid.oid)) } else { error });
    }
    if faults::strikes(faults::CSUM_CORRUPT_DISK) {
        arrival.damage(&mut reserved).await?;
    }
    let in_arena = reserved.places().iter().map(|place| if let Place::Arena { len, .. } = place { *len } else { 0 });
    let _room = store.admit(in_arena.sum()).await?;
    // Again: a transaction may have come while the data did. From here to the commit nothing else runs.
    session.until_free(target, Some(dkey)).await?;
    let epoch = if header.epoch == 0 { target.clock.now() } else { epoch };
    let _under_way = under_way.map_or_else(|| session.history.begin_write(epoch), Ok)?;
    reserved.commit_as(request.operation, epoch)?;
    Ok(epoch)
}

/// Places that are reserved for data as long as this lives.
pub(crate) trait Reserved {
    /// They, in the order of the data.
    fn places(&self) -> &[Place];
    /// The bytes of one in the arena.
    fn bytes_mut(&mut self, place: Place) -> &mut [u8];
}

impl Reserved for Update<'_> {
    fn places(&self) -> &[Place] {
        Update::places(self)
    }

    fn bytes_mut(&mut self, place: Place) -> &mut [u8] {
        Update::bytes_mut(self, place)
    }
}

impl Reserved for Staged {
    fn places(&self) -> &[Place] {
        Staged::places(self)
    }

    fn bytes_mut(&mut self, place: Place) -> &mut [u8] {
        Staged::bytes_mut(self, place)
    }
}

/// Data that comes for an update.
pub(crate) struct Arrival<'a> {
    pub(crate) target: &'a Target,
    pub(crate) store: &'a Store,
    pub(crate) iods: &'a [Iod],
    /// What it is verified by; `None`: it is not.
    pub(crate) sums: Option<&'a Sums>,
}

impl Arrival<'_> {
    /// Copies the data that came in the message to its places.
    async fn copy(&self, payload: &[u8], update: &mut Update<'_>) -> Result<()> {
        let changed;
        let mut payload = match payload {
            [_, rest @ ..] if faults::strikes(faults::CSUM_CORRUPT_UPDATE) => {
                changed = [b"?", rest].concat();
                &changed[..]
            }
            payload => payload,
        };
        self.sums.map_or(Ok(()), |sums| sums.verify(self.iods, payload))?;
        for index in 0..update.places().len() {
            let place = update.places()[index];
            let (head, rest) = payload.split_at_checked(transfer::length(place.len())?).ok_or_else(short)?;
            payload = rest;
            match place {
                Place::Arena { .. } => update.bytes_mut(place).copy_from_slice(head),
                Place::Blob { offset, .. } => {
                    let ring = self.target.ring().ok_or_else(no_ring)?;
                    let mut buffer = ring.buffer(head.len());
                    buffer.copy_from_slice(head);
                    blob_of(self.store)?.write(offset, buffer).await?;
                    self.target.counters.bytes_blob.add(place.len());
                }
                Place::Hole { .. } => {}
            }
        }
        if payload.is_empty() { Ok(()) } else { Err(short()) }
    }

    /// Reads the data from the peer's memory to its places.
    pub(crate) async fn pull(
        &self,
        incoming: &Incoming,
        update: &mut impl Reserved,
        regions: &[BulkDesc],
    ) -> Result<()> {
        let places = update.places().to_vec();
        let mut verifiers = self.verifiers(&places)?;
        let far = |place: &Place| matches!(place, Place::Blob { .. });
        let (mut at, mut plain, mut verified) = (0, Vec::with_capacity(places.len()), Vec::new());
        for (index, place) in places.iter().enumerate() {
            match verifiers.get_mut(index) {
                Some(verifier) if far(place) => verified.push((at, *place, verifier.take())),
                _ => plain.push((at, *place)),
            }
            at += place.len();
        }
        let steps = transfer::plan(plain);
        let remote = Remote { endpoint: self.target.runtime.endpoint(), peer: incoming.peer(), regions };
        let mut moves = Vec::with_capacity(steps.len());
        for step in steps {
            moves.push(match step {
                Step::Direct { remote: at, place } => {
                    let local = update.bytes_mut(place);
                    let (pointer, len) = (local.as_mut_ptr(), local.len());
                    let endpoint = remote.endpoint.clone();
                    // SAFETY: the bytes are reserved for `update`, which outlives the transfer: `run` awaits it to its
                    // end, and no other step names the same place.
                    let read = unsafe { endpoint.rma_read(remote.peer, regions, at, pointer, len) };
                    read.boxed_local()
                }
                Step::Gathered { remote: at, places, len } => {
                    let mut targets = Vec::with_capacity(places.len());
                    for place in places {
                        let local = update.bytes_mut(place);
                        targets.push((local.as_mut_ptr(), local.len()));
                    }
                    gather(remote, at, transfer::length(len)?, targets).boxed_local()
                }
                Step::Blob(step) => {
                    let ring = self.target.ring().ok_or_else(no_ring)?;
                    self.target.counters.bytes_blob.add(step.len);
                    transfer::pull_blob(remote, blob_of(self.store)?, ring, step).boxed_local()
                }
            });
        }
        for (at, place, verifier) in verified {
            moves.push(self.pull_verified(remote, at, place, verifier).boxed_local());
        }
        transfer::run(moves.into_iter()).await?;
        let mut since_turn = 0;
        for (place, verifier) in places.iter().zip(verifiers) {
            let Some(mut verifier) = verifier else { continue };
            for part in update.bytes_mut(*place).chunks(TURN_BYTES) {
                if since_turn >= TURN_BYTES {
                    self.target.yield_turn().await;
                    since_turn = 0;
                }
                verifier.add(self.iods, part)?;
                since_turn += part.len();
            }
        }
        Ok(())
    }

    /// What each place is verified by: a place has whole chunks.
    fn verifiers(&self, places: &[Place]) -> Result<Vec<Option<PlaceVerifier<'_>>>> {
        let Some(sums) = self.sums else { return Ok(Vec::new()) };
        let (mut chunks, mut rest) = (sums.scheme.covered(self.iods), &sums.bytes[..]);
        let mut verifiers = Vec::with_capacity(places.len());
        for place in places {
            let (mut own, mut bytes) = (Vec::new(), 0);
            while bytes < place.len() {
                let chunk = chunks.next().ok_or_else(short)?;
                bytes += chunk.bytes;
                own.push(chunk);
            }
            let size = own.len() * sums.scheme.kind.bytes();
            let (head, tail) = rest.split_at_checked(size).ok_or_else(short)?;
            rest = tail;
            verifiers.push(Some(Verifier::new(sums.scheme.kind, own.into_iter(), head)));
        }
        Ok(verifiers)
    }

    /// Reads from the peer onto the data tier, each part verified before it is written; one is read while others are written.
    async fn pull_verified(
        &self,
        remote: Remote<'_>,
        at: u64,
        place: Place,
        verifier: Option<PlaceVerifier<'_>>,
    ) -> Result<()> {
        let mut verifier = verifier.ok_or_else(short)?;
        let (blob, ring) = (blob_of(self.store)?, self.target.ring().ok_or_else(no_ring)?);
        let (mut writes, mut outcome) = (FuturesUnordered::new(), Ok(()));
        for step in transfer::plan([(at, place)]) {
            let Step::Blob(step) = step else { break };
            let pulled = transfer::pull_buffer(remote, ring, step).await;
            outcome = pulled.and_then(|buffer| {
                verifier.add(self.iods, &buffer)?;
                writes.push(blob.write(step.offset, buffer));
                Ok(())
            });
            if outcome.is_ok() && writes.len() > 1 {
                outcome = writes.next().await.unwrap_or(Ok(()));
            }
            if outcome.is_err() {
                break;
            }
        }
        self.target.counters.bytes_blob.add(place.len());
        // Also after an error: nobody may get the space while the device writes to it.
        while let Some(written) = writes.next().await {
            outcome = outcome.and(written);
        }
        outcome
    }

    /// Changes a byte of what has arrived, as a bad medium would.
    async fn damage(&self, update: &mut Update<'_>) -> Result<()> {
        match update.places().first().copied() {
            Some(place @ Place::Arena { .. }) => update.bytes_mut(place).iter_mut().take(1).for_each(|byte| *byte ^= 1),
            Some(Place::Blob { offset, len }) => {
                let blob = blob_of(self.store)?;
                let (mut buffer, range) = blob.read(offset, transfer::length(len.min(4096))?).await?;
                buffer[range.start] ^= 1;
                blob.write(offset, buffer).await?;
            }
            Some(Place::Hole { .. }) | None => {}
        }
        Ok(())
    }
}

type PlaceVerifier<'a> = Verifier<'a, std::vec::IntoIter<Covered>>;

/// Reads many small places by one transfer. The targets are places reserved for one update, which the caller keeps
/// until this future has ended.
async fn gather(remote: Remote<'_>, at: u64, len: usize, targets: Vec<(*mut u8, usize)>) -> Result<()> {
    let mut buffer = vec![0u8; len];
    // SAFETY: the buffer is owned by this future, which is awaited to its end (`transfer::run`).
    unsafe { remote.endpoint.rma_read(remote.peer, remote.regions, at, buffer.as_mut_ptr(), len).await? };
    let mut rest = buffer.as_slice();
    for (pointer, len) in targets {
        let Some((head, tail)) = rest.split_at_checked(len) else { return Err(short()) };
        // SAFETY: `pointer..pointer + len` is a place reserved for the update that the caller keeps alive; it is
        // disjoint from every other place and from the buffer.
        unsafe { std::ptr::copy_nonoverlapping(head.as_ptr(), pointer, len) };
        rest = tail;
    }
    Ok(())
}

fn short() -> daos_common::Error {
    Der::INVAL.err("the data and its descriptors differ in length")
}

fn no_ring() -> daos_common::Error {
    Der::IO.err("the store names the data tier, but the engine has none")
}

/// Carries out a punch.
pub async fn punch(target: &Rc<Target>, incoming: &Incoming) -> Result<Vec<u8>> {
    let request: ObjPunchRequest = decode(target, incoming)?;
    check_punch(&request.dkeys, &request.akeys)?;
    let session = Session::open(target, &request.header).await?;
    session.check_write()?;
    let epoch = match target.operations.begin(&session.cont, request.operation).await? {
        Verdict::Done(epoch) => done_before(target, epoch),
        Verdict::New(_running) => {
            let _room = session.share.store()?.admit(0).await?;
            session.until_free(target, (!request.dkeys.is_empty()).then_some(request.dkeys.as_slice())).await?;
            let epoch = Session::write_epoch(target, &request.header)?;
            let _under_way = session.history.begin_write(epoch)?;
            let dkeys: Vec<&[u8]> = request.dkeys.iter().map(Vec::as_slice).collect();
            let akeys: Vec<&[u8]> = request.akeys.iter().map(Vec::as_slice).collect();
            let flags = request.header.flags;
            session.cont.punch_as(request.operation, session.oid, epoch, &dkeys, &akeys, flags)?;
            target.counters.punches.add(1);
            session.share.traffic.punched(!dkeys.is_empty(), !akeys.is_empty());
            epoch
        }
    };
    wire::encode(&ObjUpdateReply { epoch })
}
