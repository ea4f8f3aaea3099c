//! Reading an array, and telling its holes from its end.
//!
//! A read that finds no data up to its end asks for the array's size: beside the fetches if the handle has seen the end before, else
//! after them. What lies between a chunk's data and that size is a hole, or was written after the fetch. So it is fetched once more, at
//! the epoch of that size, unless the array is known not to have changed. A read of several chunks is not of one moment.
//!
//! The size comes from several targets, and a truncation may fall between their answers. So a gap that remains counts as a hole only if the
//! array was that long at the epoch of the second fetch. That is one more query, for a sparse array that has just changed.

use super::{Array, ArrayStat, ChunkPart, Range, ReadCount, TYPE_ARRAY_BYTE, finish_all, finish_all_in_order};
use crate::object::split::Fetched;
use crate::runtime::context::Context;
use crate::runtime::memory::UserMemory;
use crate::tx::transaction::RESTARTS_MAX;
use crate::tx::view::View;
use daos_common::{Der, Epoch, Result, flags};
use daos_wire::object::Summary;
use futures_util::future::join;
use std::rc::Rc;
use std::time::{Duration, UNIX_EPOCH};

/// An array that has shrunk during so many reads in a row is read at a fixed epoch.
const READ_TRIES: usize = 3;

/// The result of one pass over the chunks.
enum Attempt {
    Done(ReadCount),
    /// The array was cut or removed meanwhile, so what is missing may be no hole. It has the newest change that was seen.
    Shrunk(Epoch),
}

impl Array {
    /// Reads the ranges into `memory`. In an array of bytes holes read as zero, cells behind the end leave the memory
    /// as it is, and the count tells them apart; in others holes and what is behind the end leave it as it is.
    ///
    /// # Errors
    /// `TX_BUSY`: it was truncated during every attempt; as [`Array::write`], [`crate::Object::fetch`].
    pub async fn read(
        &self,
        context: &Rc<Context>,
        view: impl Into<View>,
        ranges: &[Range],
        memory: &UserMemory,
    ) -> Result<ReadCount> {
        let view = &view.into();
        self.check_lengths(ranges, memory)?;
        let mut fixed = None;
        for tries in 1..=RESTARTS_MAX {
            fixed = match self.read_once(context, fixed.as_ref().unwrap_or(view), ranges, memory).await {
                Ok(Attempt::Done(count)) => return Ok(count),
                Ok(Attempt::Shrunk(epoch)) => (tries >= READ_TRIES && epoch != 0).then_some(View::At(epoch)),
                Err(error) if error.code() == Der::TX_RESTART && fixed.is_some() => None,
                Err(error) => return Err(error),
            };
        }
        Err(Der::TX_BUSY
            .err(format!("array {} was truncated during {RESTARTS_MAX} reads in a row; try again", self.object.oid())))
    }

    async fn read_once(
        &self,
        context: &Rc<Context>,
        view: &View,
        ranges: &[Range],
        memory: &UserMemory,
    ) -> Result<Attempt> {
        let parts = self.split(context, ranges, Some(memory))?;
        let wanted = ranges.iter().map(|range| range.cells).sum();
        if self.object.oid().type_byte() != TYPE_ARRAY_BYTE {
            self.fetch(context, view, &parts).await?;
            return Ok(Attempt::Done(ReadCount { read: wanted, short: 0 }));
        }
        let end = ranges.iter().filter(|range| range.cells > 0).map(|range| range.index + range.cells).max();
        let before = self.last_end().filter(|_| matches!(view, View::Newest));
        let (mut found, beside) = match before {
            _ if self.may_fit_first_chunk(view, &parts, before) => {
                let mut first = self.fetch_flagged(context, view, &parts[0], flags::WITH_END).await?;
                if let Summary::Found(end) = std::mem::take(&mut first.summary)
                    && let size = self.told(*end).size
                    && size <= self.chunk_cells()
                {
                    self.zero_holes(&parts[0], &first, size);
                    return Ok(Attempt::Done(ReadCount::of(ranges, size)));
                }
                let rest =
                    if parts.len() > 1 { Box::pin(self.fetch(context, view, &parts[1..])).await? } else { Vec::new() };
                ([first].into_iter().chain(rest).collect(), None)
            }
            Some((size, _)) if end > Some(size) => {
                let (found, size) = Box::pin(join(self.fetch(context, view, &parts), self.size(context, view))).await;
                (found?, size.ok())
            }
            _ => (self.fetch(context, view, &parts).await?, None),
        };
        let seen = parts.iter().zip(&found).filter_map(|(part, found)| self.data_end(part, found)).max();
        let has_gap = |size| parts.iter().zip(&found).any(|(part, found)| self.ends_early(part, found, size));
        let is_newest = matches!(view, View::Newest);
        let size = match beside {
            // A gap before the data may be of a cut between their fetches.
            _ if end <= seen && !(is_newest && seen.is_some_and(has_gap)) => {
                if beside.is_some() {
                    // Who reads just what others add needs no size.
                    *self.last_end() = None;
                }
                seen.unwrap_or(0)
            }
            // With a gap it may be of the time before the array was cut.
            Some(size) if !has_gap(size) && seen <= Some(size) => size,
            _ => {
                let mut stat = self.end(context, view).await?;
                let may_have_changed = is_newest && before != Some((stat.size, stat.max_epoch));
                // With frames, the stat has its size from a later request than its epoch.
                if self.object.container.is_framed && may_have_changed && has_gap(stat.size) {
                    stat.size = Box::pin(self.size_at_its_epoch(context, stat)).await?;
                }
                // A file with hidden writes has data behind its end for good.
                if may_have_changed && seen > Some(stat.size) {
                    return Ok(Attempt::Shrunk(stat.max_epoch));
                }
                if may_have_changed && has_gap(stat.size) {
                    // At the epoch of the size, unless that is long past: the array may have been cut again since.
                    let then = if before.is_some() || is_recent(stat.max_epoch) {
                        View::At(stat.max_epoch)
                    } else {
                        View::Newest
                    };
                    if !Box::pin(self.refetch_gaps(context, &then, stat, &parts, &mut found)).await? {
                        return Ok(Attempt::Shrunk(stat.max_epoch));
                    }
                }
                stat.size.max(seen.unwrap_or(0))
            }
        };
        for (part, found) in parts.iter().zip(&found) {
            self.zero_holes(part, found, size);
        }
        Ok(Attempt::Done(ReadCount::of(ranges, size)))
    }

    /// Fetches the parts again whose data ends before the size of a stat; whether all that is still missing are holes.
    async fn refetch_gaps(
        &self,
        context: &Rc<Context>,
        then: &View,
        stat: ArrayStat,
        parts: &[ChunkPart],
        found: &mut [Fetched],
    ) -> Result<bool> {
        let early = parts.iter().zip(&mut *found).filter(|(part, found)| self.ends_early(part, found, stat.size));
        let were_cut = early.map(async |(part, found)| {
            let data_end = self.data_end(part, found);
            *found = match self.fetch_part(context, then, part).await {
                Err(error) if error.code() == Der::TX_RESTART => self.fetch_part(context, &View::Newest, part).await?,
                new => new?,
            };
            Ok(self.data_end(part, found) < data_end)
        });
        if finish_all(were_cut).await?.contains(&true) {
            return Ok(false);
        }
        let has_gap = parts.iter().zip(&*found).any(|(part, found)| self.ends_early(part, found, stat.size));
        // An array that had long been unchanged had its gaps at the first fetch. With frames, the size is already that of its epoch.
        if !has_gap || matches!(then, View::Newest) || self.object.container.is_framed {
            return Ok(true);
        }
        Ok(self.size_at_its_epoch(context, stat).await? >= stat.size)
    }

    /// The size at the epoch of a stat, if that is kept.
    async fn size_at_its_epoch(&self, context: &Rc<Context>, stat: ArrayStat) -> Result<u64> {
        match self.size(context, View::At(stat.max_epoch)).await {
            Err(error) if error.code() == Der::TX_RESTART => Ok(stat.size),
            size => size,
        }
    }

    /// Whether the fetch of a read's first part may also tell that the array ends in it.
    fn may_fit_first_chunk(&self, view: &View, parts: &[ChunkPart], before: Option<(u64, Epoch)>) -> bool {
        let (object, [ChunkPart { dkey: 1, .. }, rest @ ..]) = (&self.object, parts) else { return false };
        matches!(view, View::Newest)
            && object.knows_reach()
            && !object.container.is_framed
            && before.is_none_or(|(size, _)| size <= self.chunk_cells())
            && if object.is_assumed_small() {
                rest.iter().all(|part| part.dkey != 1)
            } else {
                rest.is_empty() && !object.has_column_updates()
            }
    }

    async fn fetch(&self, context: &Rc<Context>, view: &View, parts: &[ChunkPart]) -> Result<Vec<Fetched>> {
        match parts {
            [only] => Ok(vec![self.fetch_part(context, view, only).await?]),
            _ => finish_all_in_order(parts.iter().map(|part| self.fetch_part(context, view, part))).await,
        }
    }

    /// Whether `part` has cells behind all that a fetch found, and before the array's end at `size`.
    fn ends_early(&self, part: &ChunkPart, found: &Fetched, size: u64) -> bool {
        let (first, data_end) = ((part.dkey - 1) * self.chunk_cells(), self.data_end(part, found).unwrap_or(0));
        part.recxs.iter().any(|recx| data_end.max(first + recx.idx) < size.min(first + recx.idx + recx.nr))
    }

    /// Index behind the last cell that a fetch of `part` found.
    fn data_end(&self, part: &ChunkPart, found: &Fetched) -> Option<u64> {
        let end = found.present.iter().map(|recx| recx.idx + recx.nr).max()?;
        Some((part.dkey - 1) * self.chunk_cells() + end)
    }

    /// Zeroes what of `part` holds no data and lies before the array's end at `size`.
    fn zero_holes(&self, part: &ChunkPart, found: &Fetched, size: u64) {
        let first = (part.dkey - 1) * self.chunk_cells();
        let limit = size.saturating_sub(first);
        let (mut present, mut before) = (found.present.iter().peekable(), 0);
        for recx in &part.recxs {
            let end = recx.idx + recx.nr;
            let mut at = recx.idx;
            let zero = |from: u64, to: u64| {
                let to = to.min(limit);
                if from < to {
                    let offset = (before + from - recx.idx) * self.cell_bytes;
                    part.memory.zero(offset, (to - from) * self.cell_bytes);
                }
            };
            while let Some(data) = present.next_if(|data| data.idx >= recx.idx && data.idx < end) {
                zero(at, data.idx);
                at = data.idx.saturating_add(data.nr).min(end);
            }
            zero(at, end);
            before += recx.nr;
        }
    }
}

/// Whether the engines probably still have the versions of an epoch, by this host's clock.
fn is_recent(epoch: Epoch) -> bool {
    (UNIX_EPOCH + daos_common::hlc::to_unix(epoch)).elapsed().unwrap_or_default() < Duration::from_secs(10)
}
