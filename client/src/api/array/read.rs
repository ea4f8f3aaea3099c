//! Reading an array, and telling its holes from its end.
//!
//! A read that finds no data up to its end asks for the array's size: beside the fetches if the handle has seen the end before, else
//! after them. What lies between a chunk's data and that size is a hole, or was written after the fetch. So it is fetched once more, at
//! the epoch of that size, unless the array is known not to have changed. A read of several chunks is not of one moment.

use super::{Array, ArrayStat, ChunkPart, Range, ReadCount, TYPE_ARRAY_BYTE, finish_all, finish_all_in_order};
use crate::object::split::Fetched;
use crate::runtime::context::Context;
use crate::runtime::memory::UserMemory;
use crate::tx::view::View;
use daos_common::{Der, Epoch, Result, flags};
use daos_wire::object::Summary;
use futures_util::future::join;
use std::rc::Rc;
use std::time::{Duration, UNIX_EPOCH};

/// Reads in a row of an array that shrinks during each.
const READ_TRIES: u32 = 4;

/// What happened to the size of an array during a read.
enum Size {
    Steady,
    /// It was cut or removed: what was found before that would look like the end of a shorter array.
    Shrunk,
}

impl Array {
    /// Reads the ranges into `memory`. In an array of bytes holes read as zero, cells behind the end leave the memory
    /// as it is, and the count tells them apart; in others holes and what is behind the end leave it as it is.
    ///
    /// # Errors
    /// As [`Array::write`], [`Object::fetch`].
    pub async fn read(
        &self,
        context: &Rc<Context>,
        view: impl Into<View>,
        ranges: &[Range],
        memory: &UserMemory,
    ) -> Result<ReadCount> {
        let view = &view.into();
        self.check_lengths(ranges, memory)?;
        let mut tries_left = READ_TRIES;
        loop {
            tries_left -= 1;
            match self.read_once(context, view, ranges, memory).await? {
                (_, Size::Shrunk) if tries_left > 0 => {}
                (count, _) => return Ok(count),
            }
        }
    }

    async fn read_once(
        &self,
        context: &Rc<Context>,
        view: &View,
        ranges: &[Range],
        memory: &UserMemory,
    ) -> Result<(ReadCount, Size)> {
        let parts = self.split(context, ranges, Some(memory))?;
        let wanted = ranges.iter().map(|range| range.cells).sum();
        if self.object.oid().type_byte() != TYPE_ARRAY_BYTE {
            self.fetch(context, view, &parts).await?;
            return Ok((ReadCount { read: wanted, short: 0 }, Size::Steady));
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
                    return Ok((ReadCount::of(ranges, size), Size::Steady));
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
        let mut sized_at = None;
        let (size, is_unchanged) = match beside {
            // A gap before the data may be of a cut between their fetches.
            _ if end <= seen && !(matches!(view, View::Newest) && seen.is_some_and(has_gap)) => {
                if beside.is_some() {
                    // Who reads just what others add needs no size.
                    *self.last_end() = None;
                }
                (0, false)
            }
            // With a gap it may be of the time before the array was cut.
            Some(size) if !has_gap(size) && seen <= Some(size) => (size, false),
            _ => {
                let stat = self.end(context, view).await?;
                sized_at = Some(stat.max_epoch);
                let is_unchanged = before == Some((stat.size, stat.max_epoch));
                match self.object.container.is_framed
                    && matches!(view, View::Newest)
                    && !is_unchanged
                    && has_gap(stat.size)
                {
                    true => (Box::pin(self.size_at_its_epoch(context, stat)).await?, false),
                    false => (stat.size, is_unchanged),
                }
            }
        };
        let change = if sized_at.is_some() && seen > Some(size) { Size::Shrunk } else { Size::Steady };
        let size = size.max(seen.unwrap_or(0));
        if matches!(view, View::Newest) && !is_unchanged && has_gap(size) {
            let early = parts.iter().zip(&mut found).filter(|(part, found)| self.ends_early(part, found, size));
            // At the epoch of the size, unless that is long past: the array may have been cut again since.
            let then = sized_at.filter(|epoch| before.is_some() || is_recent(*epoch)).map_or(View::Newest, View::At);
            let again = early.map(async |(part, found)| {
                *found = match self.fetch_part(context, &then, part).await {
                    Err(error) if error.code() == Der::TX_RESTART => self.fetch_part(context, view, part).await?,
                    new => new?,
                };
                Ok(())
            });
            Box::pin(finish_all(again)).await?;
        }
        for (part, found) in parts.iter().zip(&found) {
            self.zero_holes(part, found, size);
        }
        Ok((ReadCount::of(ranges, size), change))
    }

    /// The size at the epoch of a stat, if that is kept. With frames, the stat has its size from a later request than its epoch.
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
