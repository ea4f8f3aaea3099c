//! Rewrites: aggregation copies a run of visible pieces into one new extent, or a single value to the data tier.
//!
//! The new extent has the newest epoch of its pieces, and hides them. No read can tell: all are in one stretch, of which only the end is
//! read, and anything newer in it would have hidden them.
//!
//! The sources are pinned and the destination is reserved while the caller does the device I/O. Other operations go on meanwhile, so the
//! commit checks that the sources are still what is visible. Data is verified before it gets new checksums.

use super::cut::Cut;
use crate::index::akey::Values;
use crate::index::checksums::{self, Row, SumsRef};
use crate::index::chunks::Chunk;
use crate::index::container::ContState;
use crate::index::data::{Data, Value};
use crate::index::evtree::{Array, Extent};
use crate::index::history::Revision;
use crate::index::small_file;
use crate::index::visibility::Piece;
use crate::maintenance::walk::AtAkey;
use crate::media::run::{Room, Run, Tier};
use crate::media::tx::{State, Tx};
use crate::media::version::Hlc;
use crate::ops::pin::Fetch;
use crate::store::Store;
use crate::types::{AkeyPath, Place};
use daos_common::checksum::chunks;
use daos_common::{Der, Recx, Result};
use std::cell::Cell;
use std::ops::Range;
use std::rc::Rc;

/// Bytes of a checksum chunk if no source tells, since each was within one. Data that was written in blocks stays readable in blocks.
const CHUNK_BYTES: u64 = 32 << 10;

/// What became of the rewrites of a pass.
#[derive(Default, Debug)]
pub(super) struct Outcomes {
    pub(super) committed: Cell<u64>,
    /// Some work was left undone, usually for lack of space.
    pub(super) is_deferred: Cell<bool>,
}

pub(super) enum Source {
    /// Adjacent pieces, in order.
    Pieces(Vec<Piece>),
    Value(Value),
}

/// What is to be rewritten.
pub(super) struct Plan {
    pub(super) path: AkeyPath,
    /// The end of the stretch.
    pub(super) epoch: Hlc,
    pub(super) source: Source,
    pub(super) tier: Tier,
}

/// A rewrite that needs device I/O: read [`Rewrite::reads`], [assemble](Rewrite::assemble), write [`Rewrite::write`], and
/// [commit](Rewrite::commit). Dropped before, nothing has changed.
pub struct Rewrite {
    plan: Plan,
    sources: Fetch,
    reads: Vec<Range<u64>>,
    /// Reserved on the data tier.
    destination: Option<Run>,
    /// The new extent; one record for a single value.
    recx: Recx,
    chunk_records: u64,
    data: Vec<u8>,
    sums: Vec<u8>,
    outcomes: Rc<Outcomes>,
    /// No later pass has to try again.
    is_settled: bool,
}

impl Drop for Rewrite {
    fn drop(&mut self) {
        self.outcomes.is_deferred.update(|before| before || !self.is_settled);
        self.destination.into_iter().for_each(|run| self.sources.store.state.borrow_mut().space.give(run));
    }
}

impl Rewrite {
    /// Pins the sources, and reserves space on the data tier.
    ///
    /// # Errors
    /// `NOSPACE`; `DF_INVAL`.
    pub(super) fn begin(
        store: &Rc<Store>,
        cont: &Rc<ContState>,
        plan: Plan,
        outcomes: &Rc<Outcomes>,
    ) -> Result<Rewrite> {
        let (mut sources, mut chunk_records) = (Fetch::new(store, cont, 1), u64::MAX);
        let recx = sources.fill(|reader, answers| match &plan.source {
            Source::Value(value) => reader.add_value(value, &mut answers[0]).map(|()| Recx { idx: 0, nr: 1 }),
            Source::Pieces(pieces) => {
                for piece in pieces.iter().filter(|piece| piece.extent.data.is_here()) {
                    reader.add_piece(piece, &mut answers[0])?;
                    chunk_records = Row::read(reader.mem, piece.extent.sums)?
                        .map_or(u64::MAX, |row| row.chunk_records)
                        .min(chunk_records);
                }
                Ok(Recx { idx: pieces[0].lo, nr: pieces[pieces.len() - 1].hi - pieces[0].lo })
            }
        })?;
        let (reads, record_bytes) = (blob_ranges(&sources), sources.iods[0].size);
        let is_small_file = record_bytes == 1
            && small_file::may_be_whole(plan.path.oid, &plan.path.dkey, &(recx.idx..recx.idx + recx.nr));
        if is_small_file && chunk_records == Tier::Blob.unit() {
            chunk_records = CHUNK_BYTES;
        } else if chunk_records == u64::MAX {
            // The first may be the joined checksum of a file that was small.
            let is_block = |chunk: &Chunk| chunk.stored.len() <= Tier::Blob.unit() || chunk.recx.idx == 0;
            let keeps_blocks =
                plan.tier == Tier::Blob && !is_small_file && sources.iods[0].checks.chunks.iter().all(is_block);
            let chunk_bytes = if keeps_blocks { Tier::Blob.unit() } else { CHUNK_BYTES };
            chunk_records = (chunk_bytes / record_bytes.max(1)).max(1);
        }
        // Only what gives back as much of the data tier as it takes may use the reserve.
        let bytes = recx.nr * record_bytes;
        let room = if reads.iter().map(|read| read.end - read.start).sum::<u64>() >= bytes {
            Room::Rebuild
        } else {
            Room::Ordinary
        };
        let destination =
            (plan.tier == Tier::Blob).then(|| store.state.borrow_mut().reserve(Tier::Blob, bytes, room)).transpose()?;
        let (data, sums, outcomes) = (Vec::with_capacity(bytes as usize), Vec::new(), Rc::clone(outcomes));
        Ok(Rewrite { plan, sources, reads, destination, recx, chunk_records, data, sums, outcomes, is_settled: false })
    }

    pub(super) fn needs_io(&self) -> bool {
        !self.reads.is_empty() || self.destination.is_some()
    }

    /// The byte ranges of the data tier that the caller has to read.
    pub fn reads(&self) -> &[Range<u64>] {
        &self.reads
    }

    /// Verifies and joins the data, given the bytes of [`Rewrite::reads`]. `None`: it is [damaged](Rewrite::report_damage).
    pub fn assemble(mut self, read: &[&[u8]]) -> Option<Rewrite> {
        assert!(self.reads.iter().map(|range| range.end - range.start).eq(read.iter().map(|bytes| bytes.len() as u64)));
        let bytes_of = |place: Place| match place {
            Place::Blob { offset, len } => {
                let index = self.reads.partition_point(|range| range.end <= offset);
                &read[index][(offset - self.reads[index].start) as usize..][..len as usize]
            }
            place => self.sources.bytes(place),
        };
        let fetched = &self.sources.iods[0];
        fetched.places.iter().for_each(|place| self.data.extend_from_slice(bytes_of(*place)));
        let Some(kind) = fetched.checks.kind else { return Some(self) };
        let mut verified = Vec::new();
        for (index, chunk) in fetched.checks.chunks.iter().enumerate() {
            if verified.contains(&chunk.stored) {
                continue;
            }
            if !kind.is_sum_of(fetched.checks.sum(index), bytes_of(chunk.stored)) {
                self.report_damage();
                return None;
            }
            verified.extend((!chunk.is_whole()).then_some(chunk.stored));
        }
        for chunk in chunks(self.recx.idx, self.recx.idx + self.recx.nr, self.chunk_records) {
            let start = ((chunk.idx - self.recx.idx) * fetched.size) as usize;
            kind.sum(&self.data[start..][..(chunk.nr * fetched.size) as usize], &mut self.sums);
        }
        Some(self)
    }

    /// Gives up because the data is damaged or unreadable, and queues it for repair ([`crate::VosCont::take_suspects`]).
    pub fn report_damage(mut self) {
        tracing::error!("object {}: damaged data is not aggregated", self.plan.path.oid.oid);
        self.sources.cont.suspect(self.plan.path.clone());
        self.is_settled = true;
    }

    /// The offset on the data tier and the bytes that the caller has to write there, unless the data goes to the arena.
    pub fn write(&self) -> Option<(u64, &[u8])> {
        self.destination.map(|run| (run.offset(), &self.data[..]))
    }

    /// Bytes of data that the commit puts into the arena.
    pub fn arena_bytes(&self) -> u64 {
        if self.destination.is_none() { self.data.len() as u64 } else { 0 }
    }

    /// Replaces the sources, unless they have changed or there is no space.
    ///
    /// # Errors
    /// `DF_INVAL`; `IO`.
    pub fn commit(mut self) -> Result<()> {
        assert_eq!(
            self.data.len() as u64,
            self.recx.nr * self.sources.iods[0].size,
            "a rewrite is assembled before its commit"
        );
        let (store, cont) = (Rc::clone(&self.sources.store), Rc::clone(&self.sources.cont));
        match store.write(&cont, |state| self.replace(state, &cont)) {
            Err(error) if error.code() == Der::NOSPACE => Ok(()),
            outcome => outcome.map(|()| self.is_settled = true),
        }
    }

    fn replace(&mut self, state: &mut State, cont: &ContState) -> Result<()> {
        let (mem, records) = (&state.arena, self.recx.idx..self.recx.idx + self.recx.nr);
        let Some(at) = AtAkey::find(mem, cont, &self.plan.path)? else { return Ok(()) };
        let (view, mut values) = (at.view(mem, self.plan.epoch)?, at.akey.values);
        // The sources are pinned, so whatever is in their place is they.
        let is_unchanged = match (&self.plan.source, &values) {
            (Source::Pieces(pieces), Values::Array(array)) => {
                array.paint(mem, view, records, usize::MAX)?[..] == pieces[..]
            }
            (Source::Value(value), Values::Single(history)) => {
                history.visible(mem, view)?.is_some_and(|it| it.value == Some(value.at))
            }
            _ => false,
        };
        if !is_unchanged {
            return Ok(());
        }
        state.maintain_within(if self.arena_bytes() == 0 { Room::Cleanup } else { Room::Rebuild }, |tx| {
            let (place, sums) = (self.place(tx)?, self.store_sums(tx)?);
            match (&self.plan.source, &mut values) {
                (Source::Pieces(pieces), Values::Array(array)) => replace_pieces(tx, array, pieces, place, sums)?,
                (Source::Value(old), Values::Single(history)) => {
                    let version = history.visible(tx, view)?.expect("it was just found").version;
                    let value = Some(Value::create(tx, place, sums)?);
                    history.put(tx, Revision { version, value })?;
                    Value::free(tx, Some(old.at))?;
                }
                _ => unreachable!("the kind was just compared"),
            }
            at.store_values(tx, cont, values)
        })?;
        self.outcomes.committed.update(|count| count + 1);
        Ok(())
    }

    /// Where the new data is; a hole if the pieces have none here.
    fn place(&mut self, tx: &mut Tx<'_>) -> Result<Place> {
        let len = self.data.len() as u64;
        if let Some(run) = self.destination.take() {
            tx.adopt(run);
            return Ok(Place::Blob { offset: run.offset(), len });
        }
        if len == 0 {
            return Ok(Place::Hole { len });
        }
        let at = tx.alloc(len)?;
        tx.write_new(at, &self.data).map(|()| Data::Arena(at).place(len))
    }

    fn store_sums(&self, tx: &mut Tx<'_>) -> Result<SumsRef> {
        self.sources.iods[0]
            .checks
            .kind
            .map_or(Ok(SumsRef::NONE), |kind| checksums::store(tx, kind, self.chunk_records, &self.sums))
    }
}

/// Inserts the new extent, removes the sources that are within it, and cuts the others.
fn replace_pieces(tx: &mut Tx<'_>, array: &mut Array, pieces: &[Piece], place: Place, sums: SumsRef) -> Result<()> {
    let mut sources = Vec::from_iter(pieces.iter().map(|piece| piece.extent));
    sources.sort_unstable_by_key(|extent| (extent.version, extent.lo));
    sources.dedup();
    let (lo, hi, newest) = (pieces[0].lo, pieces[pieces.len() - 1].hi, sources[sources.len() - 1]);
    for source in sources {
        let outside = Vec::from_iter([source.lo..lo, hi..source.hi].into_iter().filter(|range| !range.is_empty()));
        if outside.is_empty() {
            array.remove(tx, &source)?;
            continue;
        }
        match Cut::plan(tx, source, &outside) {
            // A chunk that is hidden here. The pass meets it again.
            Err(error) if error.code() == Der::CSUM => {}
            cut => cut?.map_or(Ok(()), |cut| cut.apply(tx, array))?,
        }
    }
    let mut extent = Extent { lo, hi, version: tx.version(newest.version.epoch), ..newest };
    if newest.data.is_here() {
        (extent.data, extent.sums) = (Data::publish(tx, place)?, sums);
    }
    array.insert(tx, extent)
}

/// The ranges of the data tier that hold the sources and the rest of their checksum chunks: in order, and disjoint.
fn blob_ranges(sources: &Fetch) -> Vec<Range<u64>> {
    let fetched = &sources.iods[0];
    let places = fetched.places.iter().copied().chain(fetched.checks.chunks.iter().map(|chunk| chunk.stored));
    let range =
        |place| if let Place::Blob { offset, len } = place { Some(offset..offset.saturating_add(len)) } else { None };
    join_neighbours(places.filter_map(range).collect())
}

/// Joins ranges that have no whole block between them: that may be unreadable, and no repair rewrites dead space.
fn join_neighbours(mut ranges: Vec<Range<u64>>) -> Vec<Range<u64>> {
    ranges.sort_unstable_by_key(|range| range.start);
    ranges.dedup_by(|next, range| {
        let touches = next.start < range.end.saturating_add(Tier::Blob.unit());
        if touches {
            range.end = range.end.max(next.end);
        }
        touches
    });
    ranges
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Aim: a rewrite reads the padding between two extents, but no block that it doesn't need.
    #[test]
    fn dead_blocks_are_not_read() {
        assert_eq!(join_neighbours(vec![12288..16384, 0..1, 4096..8192]), [0..8192, 12288..16384]);
    }
}
