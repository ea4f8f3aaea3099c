//! Incoming data: copied from the message or pulled by RMA into reserved space, and verified on the way.

use super::transfer;
use super::transfer::{Remote, Step};
use crate::runtime::faults;
use crate::storage::store::Store;
use crate::xstream::state::Target;
use daos_common::checksum::{Covered, Sums, Verifier};
use daos_common::{Der, Iod, Result};
use daos_fabric::Incoming;
use daos_vos::{Place, Update};
use daos_wire::object::BulkDesc;
use futures_util::stream::FuturesUnordered;
use futures_util::{FutureExt, StreamExt};

/// Others get their turn after so many bytes were verified.
const TURN_BYTES: usize = 1 << 20;

/// Places that are reserved for data as long as this lives.
pub(crate) trait Reserved {
    /// They, in the order of the data.
    fn places(&self) -> &[Place];
    /// The bytes of one in the arena.
    fn bytes_mut(&mut self, place: Place) -> &mut [u8];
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
    pub(crate) async fn copy(&self, payload: &[u8], update: &mut Update<'_>) -> Result<()> {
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
                    let ring = self.target.media.ring().ok_or_else(no_ring)?;
                    let mut buffer = ring.buffer(head.len());
                    buffer.copy_from_slice(head);
                    self.store.write_data(offset, buffer).await?;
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
                    let ring = self.target.media.ring().ok_or_else(no_ring)?;
                    self.target.counters.bytes_blob.add(step.len);
                    transfer::pull_blob(remote, self.store, ring, step).boxed_local()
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
        let ring = self.target.media.ring().ok_or_else(no_ring)?;
        let (mut writes, mut outcome) = (FuturesUnordered::new(), Ok(()));
        for step in transfer::plan([(at, place)]) {
            let Step::Blob(step) = step else { break };
            let pulled = transfer::pull_buffer(remote, ring, step).await;
            outcome = pulled.and_then(|buffer| {
                verifier.add(self.iods, &buffer)?;
                writes.push(self.store.write_data(step.offset, buffer));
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
    pub(crate) async fn damage(&self, update: &mut Update<'_>) -> Result<()> {
        match update.places().first().copied() {
            Some(place @ Place::Arena { .. }) => update.bytes_mut(place).iter_mut().take(1).for_each(|byte| *byte ^= 1),
            Some(Place::Blob { offset, len }) => {
                let (mut buffer, range) =
                    self.store.read_data(offset, transfer::length(len.min(transfer::BLOB_STEP_BYTES))?).await?;
                buffer[range.start] ^= 1;
                self.store.write_data(offset, buffer).await?;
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
    // SAFETY: the buffer is owned by this future, which is awaited to its end (`crate::io::transfer::run`).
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
