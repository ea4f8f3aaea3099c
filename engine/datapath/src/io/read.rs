//! Reading and verifying stored data on the target itself: for pipelines, verification, rebuild and the scrubber. Damage is queued
//! for repair.

use super::transfer;
use crate::shard::pool_shard::PoolShard;
use crate::shard::repairs::{Suspect, Verdict};
use crate::storage::store::Store;
use crate::xstream::state::Target;
use daos_common::checksum::{SumBytes, Summer};
use daos_common::oclass::ObjectClass;
use daos_common::{Der, Error, Recx, Result, UnitOid};
use daos_erasure::Stripes;
use daos_vos::{AkeyPath, Checks, Fetch, Fetched, Place};
use futures_util::{Stream, StreamExt, stream};
use std::ops::Range;
use uuid::Uuid;

/// Bytes that are read from the data tier, or summed, at once.
const STEP_BYTES: u64 = 1 << 20;

/// A run of a value's bytes.
pub enum Run<'a> {
    /// These.
    Bytes(&'a [u8]),
    /// So many that were never written.
    Hole(u64),
}

/// A stored value.
#[derive(Clone, Copy)]
pub struct Source<'a> {
    /// The target that has it.
    pub target: &'a Target,
    /// The pool shard.
    pub shard: &'a PoolShard,
    /// The container.
    pub cont: Uuid,
    /// The object.
    pub oid: UnitOid,
    /// The dkey.
    pub dkey: &'a [u8],
    /// The akey.
    pub akey: &'a [u8],
}

/// Whether an error of reading says that this copy is bad: a wrong checksum, or an unreadable sector.
pub(crate) fn is_bad_copy(error: &Error) -> bool {
    matches!(error.code(), Der::CSUM | Der::IO)
}

impl Source<'_> {
    /// Its name in the repair queue.
    pub(crate) fn suspect(&self) -> Suspect {
        Suspect {
            cont: self.cont,
            path: AkeyPath { oid: self.oid, dkey: self.dkey.to_vec(), akey: self.akey.to_vec() },
        }
    }

    /// Queues what a read has failed on for repair.
    #[cold]
    pub(crate) fn report(&self, fetched: &Fetched) {
        let recxs = fetched.present.iter().copied().chain(fetched.checks.chunks.iter().map(|chunk| chunk.recx));
        let span = recxs
            .map(|recx| recx.idx..recx.idx + recx.nr)
            .reduce(|all, more| all.start.min(more.start)..all.end.max(more.end));
        self.shard.repairs.note(self.suspect(), span.unwrap_or(0..u64::MAX), self.target.runtime.now());
    }

    /// What a client is told of an error that was [reported](Source::report). While a repair may succeed that is `INPROGRESS`, so it asks
    /// the other replicas and then this one again: each may have another bad chunk of what it reads.
    #[cold]
    pub(crate) fn for_client(&self, error: Error) -> Error {
        let class = ObjectClass::from_id(self.oid.oid.class());
        let is_redundant = class.is_ok_and(|class| class.is_replicated() || Stripes::of(class, 0).is_some());
        match is_bad_copy(&error)
            && is_redundant
            && self.shard.repairs.verdict(&self.suspect()) != Verdict::Unrepairable
        {
            true => Der::INPROGRESS.err(format!("{}; it is being repaired", error.message())),
            false => error,
        }
    }

    /// That the bytes of a stored chunk are what they were.
    ///
    /// # Errors
    /// `CSUM`: they are not; it is counted and logged.
    pub fn verify(&self, checks: &Checks, index: usize, data: &[u8]) -> Result<()> {
        let mut sum = SumBytes::new();
        checks.kind.iter().for_each(|kind| kind.sum(data, &mut sum));
        self.compare(checks, index, &sum)
    }

    fn compare(&self, checks: &Checks, index: usize, sum: &[u8]) -> Result<()> {
        if sum == checks.sum(index) {
            return Ok(());
        }
        self.target.counters.checksum_mismatch.add(1);
        // It is logged, and the device is blamed, once, however often it is read.
        let is_new = self.shard.repairs.verdict(&self.suspect()) == Verdict::Sound;
        if let (Some(Place::Blob { .. }), Ok(Store { blob: Some(blob), .. })) =
            (checks.chunks.get(index).map(|chunk| chunk.stored), self.shard.store())
            && is_new
        {
            blob.note_damaged();
        }
        let Recx { idx, nr } = checks.chunks.get(index).map_or(Recx { idx: 0, nr: 0 }, |chunk| chunk.recx);
        let (dkey, akey) = (self.dkey.escape_ascii(), self.akey.escape_ascii());
        let place = format!("object {}, dkey {dkey}, akey {akey}, {nr} records from {idx}", self.oid.oid);
        let (target, pool, cont) = (self.target.index, self.shard.pool, self.cont);
        if is_new {
            tracing::error!(
                "target {target}: pool {pool}, container {cont}, {place}: stored data is damaged (checksum)"
            );
        }
        Err(Der::CSUM.err(format!("{place}: the stored data is damaged")))
    }

    /// Calls `visit` with the runs of one descriptor's data, in order. Each chunk with a checksum is verified, if it is not too
    /// large for one step before it is visited. Others get their turn in between.
    ///
    /// # Errors
    /// `CSUM`: the data is damaged, and what was visited doesn't count; what the device says.
    pub async fn each_run(&self, fetch: &Fetch, iod: usize, visit: impl FnMut(Run<'_>)) -> Result<()> {
        let Some(fetched) = fetch.iods.get(iod) else { return Ok(()) };
        let outcome = self.each_place(fetch, fetched, visit).await;
        if outcome.as_ref().is_err_and(is_bad_copy) {
            self.report(fetched);
        }
        outcome
    }

    async fn each_place(&self, fetch: &Fetch, fetched: &Fetched, mut visit: impl FnMut(Run<'_>)) -> Result<()> {
        let store = self.shard.store()?;
        let (checks, mut next) = (&fetched.checks, 0);
        for place in &fetched.places {
            if let Place::Hole { len } = place {
                visit(Run::Hole(*len));
                continue;
            }
            let first = next;
            let mut left = if checks.chunks.is_empty() { 0 } else { place.len() };
            while left > 0 {
                let chunk = checks.chunks.get(next).ok_or_else(|| Der::DF_INVAL.err("data without a checksum"))?;
                (left, next) = (left.saturating_sub(chunk.len), next + 1);
            }
            match (first == next, place) {
                (true, _) => self.each_unchecked(store, fetch, *place, &mut visit).await?,
                (false, Place::Blob { .. }) => self.each_far(store, checks, first..next, &mut visit).await?,
                (false, _) => self.each_near(store, fetch, checks, first..next, &mut visit).await?,
            }
        }
        Ok(())
    }

    /// The bytes of a place without checksums.
    async fn each_unchecked(
        &self,
        store: &Store,
        fetch: &Fetch,
        place: Place,
        visit: &mut impl FnMut(Run<'_>),
    ) -> Result<()> {
        let Place::Blob { offset, len } = place else {
            visit(Run::Bytes(store.vos.bytes(fetch, place)));
            return Ok(());
        };

        for at in (0..len).step_by(STEP_BYTES as usize) {
            let (buffer, range) = self.read(store, offset + at, STEP_BYTES.min(len - at)).await?;
            visit(Run::Bytes(&buffer[range]));
        }
        Ok(())
    }

    /// Chunks in the arena.
    async fn each_near(
        &self,
        store: &Store,
        fetch: &Fetch,
        checks: &Checks,
        chunks: Range<usize>,
        visit: &mut impl FnMut(Run<'_>),
    ) -> Result<()> {
        let mut since_turn = 0;
        for index in chunks {
            let chunk = &checks.chunks[index];
            self.verify(checks, index, store.vos.bytes(fetch, chunk.stored))?;
            visit(Run::Bytes(store.vos.bytes(fetch, chunk.wanted())));
            since_turn += chunk.stored.len();
            if since_turn >= STEP_BYTES {
                self.target.yield_turn().await;
                since_turn = 0;
            }
        }
        Ok(())
    }

    /// Chunks on the data tier, as many at once as lie in a row and make a step.
    async fn each_far(
        &self,
        store: &Store,
        checks: &Checks,
        chunks: Range<usize>,
        visit: &mut impl FnMut(Run<'_>),
    ) -> Result<()> {
        let mut next = chunks.start;
        while next < chunks.end {
            let Place::Blob { offset, mut len } = checks.chunks[next].stored else { return Err(no_tier()) };
            if len > STEP_BYTES {
                self.each_step(store, checks, next, visit).await?;
                next += 1;
                continue;
            }
            let first = next;
            next += 1;
            while let Some(Place::Blob { offset: start, len: more }) =
                checks.chunks[next..chunks.end].first().map(|chunk| chunk.stored)
                && start == offset + len
                && len + more <= STEP_BYTES
            {
                (len, next) = (len + more, next + 1);
            }
            let (buffer, range) = self.read(store, offset, len).await?;
            let mut rest = &buffer[range];
            for index in first..next {
                let chunk = &checks.chunks[index];
                let (data, behind) = rest.split_at(chunk.stored.len() as usize);
                rest = behind;
                self.verify(checks, index, data)?;
                visit(Run::Bytes(&data[chunk.skip as usize..][..chunk.len as usize]));
            }
        }
        Ok(())
    }

    /// A chunk that is larger than a step: a value, or one record.
    async fn each_step(
        &self,
        store: &Store,
        checks: &Checks,
        index: usize,
        visit: &mut impl FnMut(Run<'_>),
    ) -> Result<()> {
        let (Some(kind), Place::Blob { offset, len }) = (checks.kind, checks.chunks[index].stored) else {
            return Err(no_tier());
        };
        let mut summer = Summer::new(kind);
        for at in (0..len).step_by(STEP_BYTES as usize) {
            let (buffer, range) = self.read(store, offset + at, STEP_BYTES.min(len - at)).await?;
            summer.add(&buffer[range.clone()]);
            visit(Run::Bytes(&buffer[range]));
        }
        let mut sum = Vec::new();
        summer.finish(&mut sum);
        self.compare(checks, index, &sum)
    }

    async fn read(&self, store: &Store, offset: u64, len: u64) -> Result<(daos_blob::Buffer, Range<usize>)> {
        self.target.counters.bytes_blob.add(len);
        store.read_data(offset, transfer::length(len)?).await
    }
}

/// A copy of pinned bytes, unverified.
///
/// # Errors
/// What the device says.
pub(crate) async fn read_place(store: &Store, fetch: &Fetch, place: Place) -> Result<Vec<u8>> {
    let Place::Blob { offset, len } = place else { return Ok(store.vos.bytes(fetch, place).to_vec()) };
    let mut bytes = Vec::with_capacity(transfer::length(len)?);
    for at in (0..len).step_by(STEP_BYTES as usize) {
        let (buffer, range) = store.read_data(offset + at, STEP_BYTES.min(len - at) as usize).await?;
        bytes.extend_from_slice(&buffer[range]);
    }
    Ok(bytes)
}

/// As [`read_place`], of several in order. Some are read at once, because a device takes seconds to give up on a sector.
pub(crate) fn read_places(store: &Store, fetch: &Fetch, places: Vec<Place>) -> impl Stream<Item = Result<Vec<u8>>> {
    const AT_ONCE: usize = 32;
    stream::iter(places).map(move |place| read_place(store, fetch, place)).buffered(AT_ONCE)
}

fn no_tier() -> Error {
    Der::IO.err("the store names the data tier, but the pool shard has none")
}
