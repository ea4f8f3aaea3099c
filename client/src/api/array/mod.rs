//! Arrays: one-dimensional, of cells of one size, cut into chunks that are dkeys.
//!
//! | what | where |
//! |---|---|
//! | cell `i` | dkey `i / chunk + 1` (u64), akey `0` (one byte), array of records of the cell size, index `i % chunk` |
//! | metadata (type ARRAY only) | dkey 0, akey `0`, single value: u64 magic, u64 cell bytes, u64 chunk cells |
//!
//! The parts of a read or write that lie in different chunks run concurrently, at most [`CONCURRENT_CHUNKS`] at once.

mod read;
mod resize;

use super::times::with_times;
use crate::object::handle::{OPEN_NEVER_PUNCHED, Object};
use crate::object::split::Fetched;
use crate::read::entries::cache_for;
use crate::read::query::{GET_DKEY, GET_MAX, GET_RECX};
use crate::runtime::context::Context;
use crate::runtime::fork::{Shared, Writing};
use crate::runtime::memory::UserMemory;
use crate::tx::view::View;
use daos_common::{Der, Epoch, Iod, IodKind, Key, Recx, Result, flags};
use daos_wire::object::{DATA_MAX_BYTES, ObjQueryKeyReply};
use futures_util::StreamExt;
use smallvec::smallvec;
use std::collections::HashMap;
use std::rc::Rc;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};

/// Chunks of one operation under way at once.
pub const CONCURRENT_CHUNKS: usize = 64;
const METADATA_MAGIC: u64 = 0xdaca_55a9_daca_55a9;
const METADATA_BYTES: usize = 24;
const AKEY: &[u8] = b"0";
/// Asks for the last extent of the last chunk.
pub(super) const END: u64 = GET_MAX | GET_DKEY | GET_RECX;
/// Object type with metadata (`DAOS_OT_ARRAY`).
pub const TYPE_ARRAY: u8 = 11;
/// Object type of bytes without metadata (`DAOS_OT_ARRAY_BYTE`).
pub const TYPE_ARRAY_BYTE: u8 = 13;
/// Extents of more cells than this are not counted as tiny (`DAOS_ARRAY_RG_LEN_THD`).
const TINY_RANGE_CELLS: u64 = 16;

/// An open array.
pub struct Array {
    object: Arc<Object>,
    cell_bytes: u64,
    chunk_cells: AtomicU64,
    /// Size and newest change as they were told last, unless that is known to be out of date.
    last_end: Shared<Option<(u64, Epoch)>>,
}

/// A range of cells.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct Range {
    /// First cell.
    pub index: u64,
    /// Number of cells.
    pub cells: u64,
}

/// How much a read got.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Default)]
pub struct ReadCount {
    /// Cells within the array, holes among them.
    pub read: u64,
    /// Cells behind its end.
    pub short: u64,
}

impl ReadCount {
    /// Of a read from an array of so many cells.
    fn of(ranges: &[Range], size: u64) -> ReadCount {
        let short = ranges.iter().map(|range| (range.index + range.cells).saturating_sub(size).min(range.cells)).sum();
        ReadCount { read: ranges.iter().map(|range| range.cells).sum::<u64>() - short, short }
    }
}

/// Size and newest change of an array.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Default)]
pub struct ArrayStat {
    /// Cells.
    pub size: u64,
    /// Newest epoch at which it was written.
    pub max_epoch: Epoch,
    /// Cells that hold data; 0 where nobody asked for them.
    pub stored: u64,
}

/// What of an operation falls in one chunk.
struct ChunkPart {
    dkey: u64,
    recxs: Vec<Recx>,
    memory: UserMemory,
}

impl Array {
    /// Creates an array of type ARRAY and opens it: writes its metadata.
    ///
    /// # Errors
    /// `INVAL`: not an array type, a size of 0, or a cell above 4 GiB; `EXIST`: it is there already; as [`Object::update`].
    pub async fn create(
        context: &Rc<Context>,
        view: impl Into<View>,
        object: Arc<Object>,
        cell_bytes: u64,
        chunk_cells: u64,
    ) -> Result<Arc<Array>> {
        if cell_bytes > DATA_MAX_BYTES {
            let text = format!("a cell of {cell_bytes} bytes can't be written; choose at most {DATA_MAX_BYTES}");
            return Err(Der::INVAL.err(text));
        }
        let array = Array::with_attributes(object, cell_bytes, chunk_cells)?;
        let mut metadata = [0u8; METADATA_BYTES];
        for (place, value) in metadata.as_chunks_mut::<8>().0.iter_mut().zip([METADATA_MAGIC, cell_bytes, chunk_cells])
        {
            *place = value.to_le_bytes();
        }
        let memory = [UserMemory::of_buffer(&mut metadata)];
        let (conditions, dkey) = (flags::COND_DKEY_INSERT | flags::COND_AKEY_INSERT, dkey_of(0));
        array.object.update(context, view, conditions, dkey, smallvec![metadata_iod()], &memory).await?;
        Ok(array)
    }

    /// Opens an array of type ARRAY: reads its metadata.
    ///
    /// # Errors
    /// `INVAL`: another type; `NONEXIST`: not created; `NO_PERM`: what is there is no array metadata.
    pub async fn open(context: &Rc<Context>, view: impl Into<View>, object: Arc<Object>) -> Result<Arc<Array>> {
        if object.oid().type_byte() != TYPE_ARRAY {
            return Err(Der::INVAL.err(format!("object {} keeps no array attributes; name them", object.oid())));
        }
        let mut metadata = [0u8; METADATA_BYTES];
        let memory = [UserMemory::of_buffer(&mut metadata)];
        let (conditions, dkey) = (flags::COND_DKEY_FETCH | flags::COND_AKEY_FETCH, dkey_of(0));
        object.fetch(context, view, conditions, dkey, smallvec![metadata_iod()], &memory).await?;
        let word = |at: usize| u64::from_le_bytes(std::array::from_fn(|byte| metadata[at * 8 + byte]));
        let (magic, cell_bytes, chunk_cells) = (word(0), word(1), word(2));
        if magic != METADATA_MAGIC || cell_bytes == 0 || chunk_cells == 0 {
            return Err(Der::NO_PERM.err(format!("object {} is not an array", object.oid())));
        }
        Array::with_attributes(object, cell_bytes, chunk_cells)
    }

    /// An array whose attributes the caller knows; sends nothing.
    ///
    /// # Errors
    /// `INVAL`: not an array type, or a size of 0.
    pub fn with_attributes(object: Arc<Object>, cell_bytes: u64, chunk_cells: u64) -> Result<Arc<Array>> {
        let oid = object.oid();
        if !(TYPE_ARRAY..=TYPE_ARRAY_BYTE).contains(&oid.type_byte()) || cell_bytes == 0 || chunk_cells == 0 {
            return Err(Der::INVAL.err(format!(
                "object {oid} of type {} as an array of {chunk_cells} cells of {cell_bytes} bytes a chunk",
                oid.type_byte()
            )));
        }
        Ok(Arc::new(Array {
            object,
            cell_bytes,
            chunk_cells: AtomicU64::new(chunk_cells),
            last_end: Shared::new(None),
        }))
    }

    /// The object.
    pub fn object(&self) -> &Arc<Object> {
        &self.object
    }

    /// Bytes of a cell.
    pub fn cell_bytes(&self) -> u64 {
        self.cell_bytes
    }

    /// Cells of a chunk.
    pub fn chunk_cells(&self) -> u64 {
        self.chunk_cells.load(Ordering::Relaxed)
    }

    /// Changes the chunk size of this handle; right only while the array is empty.
    pub fn set_chunk_cells(&self, chunk_cells: u64) {
        self.chunk_cells.store(chunk_cells.max(1), Ordering::Relaxed);
    }

    /// Writes the ranges from `memory`.
    ///
    /// # Errors
    /// `INVAL`: ranges and memory of different length; `NOTSUPPORTED`: too many tiny ranges; as [`Object::update`].
    pub async fn write(
        &self,
        context: &Rc<Context>,
        view: impl Into<View>,
        ranges: &[Range],
        memory: &UserMemory,
    ) -> Result<()> {
        self.check_lengths(ranges, memory)?;
        self.update(context, &view.into(), self.split(context, ranges, Some(memory))?, self.cell_bytes).await
    }

    /// Punches the ranges: they read as holes. Chunks that are punched whole are gone, but for the first, whose epoch stays.
    ///
    /// # Errors
    /// As [`Array::write`].
    pub async fn punch(&self, context: &Rc<Context>, view: impl Into<View>, ranges: &[Range]) -> Result<()> {
        let (view, chunk) = (&view.into(), self.chunk_cells());
        let is_whole = |part: &ChunkPart| part.dkey != 1 && part.recxs == [Recx { idx: 0, nr: chunk }];
        let (whole, parts): (Vec<_>, Vec<_>) = self.split(context, ranges, None)?.into_iter().partition(is_whole);
        let punches = whole.iter().map(|part| self.object.punch_dkey(context, view, 0, dkey_of(part.dkey).into()));
        finish_all(punches).await?;
        self.update(context, view, parts, 0).await
    }

    async fn update(&self, context: &Rc<Context>, view: &View, parts: Vec<ChunkPart>, record_bytes: u64) -> Result<()> {
        *self.last_end() = None;
        let is_ordered = self.is_ordered(&parts);
        let updates = parts.into_iter().map(|part| async move {
            let iod = self.iod(part.recxs, record_bytes);
            self.object
                .update(
                    context,
                    view,
                    self.object.update_conditions(),
                    dkey_of(part.dkey),
                    smallvec![iod],
                    &[part.memory],
                )
                .await
        });
        if !is_ordered {
            return finish_all(updates).await.map(drop);
        }
        for update in updates {
            update.await?;
        }
        Ok(())
    }

    /// Whether the parts of a write go one after another. Those of up to a chunk of a file do: if the second landed first, a reader at
    /// the file's end would find a hole. Longer writes need their targets to work in parallel.
    fn is_ordered(&self, parts: &[ChunkPart]) -> bool {
        let [first, second] = parts else { return parts.len() < 2 };
        let cells = parts.iter().flat_map(|part| &part.recxs).fold(0, |sum, recx| recx.nr.saturating_add(sum));
        self.object.mode() & OPEN_NEVER_PUNCHED != 0 && second.dkey - 1 == first.dkey && cells <= self.chunk_cells()
    }

    async fn fetch_part(&self, context: &Rc<Context>, view: &View, part: &ChunkPart) -> Result<Fetched> {
        self.fetch_flagged(context, view, part, 0).await
    }

    async fn fetch_flagged(&self, context: &Rc<Context>, view: &View, part: &ChunkPart, flags: u64) -> Result<Fetched> {
        let iod = || self.iod(part.recxs.clone(), self.cell_bytes);
        self.fetch_chunk(context, view, flags, part.dkey, iod, std::slice::from_ref(&part.memory)).await
    }

    async fn fetch_chunk(
        &self,
        context: &Rc<Context>,
        view: &View,
        flags: u64,
        dkey: u64,
        iod: impl Fn() -> Iod,
        memory: &[UserMemory],
    ) -> Result<Fetched> {
        let fetch = || self.object.fetch(context, view, flags, dkey_of(dkey), smallvec![iod()], memory);
        let mut found = match fetch().await {
            Err(error) if self.object.may_be_removed(view, &error) => {
                let is_hole = Box::pin(self.object.is_beyond_reach(context, view, &dkey_of(dkey))).await?;
                return if is_hole { Ok(Fetched::default()) } else { Err(error) };
            }
            Err(error) => {
                Box::pin(self.object.reread_lost(context, view, &dkey_of(dkey), error, async || fetch().await)).await?
            }
            Ok(found) => found,
        };
        Ok(found.pop().unwrap_or_default())
    }

    pub(super) fn last_end(&self) -> Writing<'_, Option<(u64, Epoch)>> {
        self.last_end.write()
    }

    /// Size in cells: behind the last one that was written.
    ///
    /// # Errors
    /// As [`Object::query_key`].
    pub async fn size(&self, context: &Rc<Context>, view: impl Into<View>) -> Result<u64> {
        Ok(self.end(context, view).await?.size)
    }

    /// Size, and the epoch of the newest write in this container.
    async fn end(&self, context: &Rc<Context>, view: impl Into<View>) -> Result<ArrayStat> {
        Ok(self.told(self.object.query_key(context, view, END, Vec::new(), AKEY.to_vec()).await?))
    }

    /// Size and newest change, which is as [`super::times::of`] tells it.
    ///
    /// # Errors
    /// As [`Object::query_key`].
    pub async fn stat(&self, context: &Rc<Context>, view: impl Into<View>) -> Result<ArrayStat> {
        let view = view.into();
        let query = || self.object.query_key(context, &view, END, Vec::new(), AKEY.to_vec());
        let (found, times) = with_times(&self.object, context, &view, query).await?;
        Ok(ArrayStat { max_epoch: times.written, ..self.told(found) })
    }

    /// Size, newest change, and how many cells hold data.
    ///
    /// # Errors
    /// As [`Object::query_key`].
    pub async fn stat_stored(&self, context: &Rc<Context>, view: impl Into<View>) -> Result<ArrayStat> {
        let view = view.into();
        match self.cache_for(&view) {
            Some(cache) => Ok(Box::pin(super::cached_stats::stat_each(context, cache, &[self])).await?[0]),
            None => self.query_stat(context, &view).await,
        }
    }

    /// The cache, if it can answer for this array in a view: that has to be a file of libdfs.
    pub(super) fn cache_for(&self, view: &View) -> Option<&crate::cache::table::Cache> {
        cache_for(&self.object, view).filter(|_| self.object.knows_reach())
    }

    /// As [`Array::stat_stored`], from the engines.
    pub(super) async fn query_stat(&self, context: &Rc<Context>, view: &View) -> Result<ArrayStat> {
        let query = || self.object.query_and_count(context, view, END, AKEY.to_vec());
        let (found, times) = with_times(&self.object, context, view, query).await?;
        Ok(ArrayStat { max_epoch: times.written, ..self.told(found) })
    }

    pub(super) fn told(&self, found: ObjQueryKeyReply) -> ArrayStat {
        let dkey = found.dkey.as_deref().and_then(|dkey| dkey.try_into().ok()).map_or(0, u64::from_le_bytes);
        let size = match (dkey, found.recx) {
            (0, _) | (_, None) => 0,
            (dkey, Some(recx)) => {
                (dkey - 1).saturating_mul(self.chunk_cells()).saturating_add(recx.idx).saturating_add(recx.nr)
            }
        };
        *self.last_end() = Some((size, found.max_epoch));
        if self.object.knows_reach() {
            self.object.container.file_hints.note(self.object.oid, |hint| hint.size = size);
        }
        ArrayStat { size, max_epoch: found.max_epoch, stored: found.records }
    }

    /// The first cell at or behind `index` that holds data, if there is one. Two messages in a row at most.
    ///
    /// # Errors
    /// As [`Object::fetch`], [`Object::query_key`].
    pub async fn next_data(&self, context: &Rc<Context>, view: impl Into<View>, index: u64) -> Result<Option<u64>> {
        let (view, chunk) = (&view.into(), self.chunk_cells());
        let dkey = index / chunk + 1;
        if let Some(first) = self.present(context, view, dkey, index % chunk).await?.first() {
            return Ok(Some((dkey - 1) * chunk + first.idx));
        }
        let found = self.object.query_from(context, view, dkey_of(dkey + 1).into(), AKEY.to_vec()).await?;
        let dkey = found.dkey.as_deref().and_then(|dkey| dkey.try_into().ok()).map(u64::from_le_bytes);
        Ok(dkey.zip(found.recx).map(|(dkey, first)| (dkey - 1).saturating_mul(chunk).saturating_add(first.idx)))
    }

    /// The first cell at or behind `index` that holds no data: behind the array's end at the latest. A message for each
    /// chunk before it, many at the same time.
    ///
    /// # Errors
    /// As [`Object::fetch`].
    pub async fn next_hole(&self, context: &Rc<Context>, view: impl Into<View>, index: u64) -> Result<u64> {
        let (view, chunk) = (&view.into(), self.chunk_cells());
        let (mut dkey, mut from, mut together) = (index / chunk + 1, index % chunk, 1);
        loop {
            let dkeys = dkey..dkey.saturating_add(together);
            let looks = dkeys.clone().map(|at| self.present(context, view, at, if at == dkey { from } else { 0 }));
            for (at, present) in dkeys.zip(finish_all_in_order(looks).await?) {
                let joined = |end: u64, recx: &Recx| if recx.idx <= end { end.max(recx.idx + recx.nr) } else { end };
                let end = present.iter().fold(from, joined);
                if end < chunk {
                    return Ok((at - 1).saturating_mul(chunk).saturating_add(end));
                }
                from = 0;
            }
            dkey += together;
            together = (together * 4).min(CONCURRENT_CHUNKS as u64);
        }
    }

    /// The extents of a chunk that hold data, from a cell on.
    async fn present(&self, context: &Rc<Context>, view: &View, dkey: u64, from: u64) -> Result<Vec<Recx>> {
        let iod = || self.iod(vec![Recx { idx: from, nr: self.chunk_cells() - from }], 0);
        Ok(self.fetch_chunk(context, view, 0, dkey, iod, &[]).await?.present)
    }

    async fn cell_exists(&self, context: &Rc<Context>, view: &View, dkey: u64, cell: u64) -> Result<bool> {
        let iod = || self.iod(vec![Recx { idx: cell, nr: 1 }], 0);
        let found = self.fetch_chunk(context, view, 0, dkey, iod, &[]).await?;
        // A fetch of sizes names the akey's record size, also for a hole: only present data counts.
        Ok(found.size > 0 && !found.present.is_empty())
    }

    fn iod(&self, recxs: Vec<Recx>, size: u64) -> Iod {
        Iod { akey: AKEY.into(), kind: IodKind::Array, size, recxs, flags: 0 }
    }

    fn check_lengths(&self, ranges: &[Range], memory: &UserMemory) -> Result<()> {
        let cells = ranges.iter().try_fold(0u64, |sum, range| sum.checked_add(range.cells));
        let bytes = cells.and_then(|cells| cells.checked_mul(self.cell_bytes));
        if bytes != Some(memory.len()) {
            return Err(Der::INVAL.err(format!(
                "array {}: {bytes:?} bytes of ranges, {} bytes of memory",
                self.object.oid(),
                memory.len()
            )));
        }
        Ok(())
    }

    /// Cuts ranges at chunk borders; ranges that fall in one chunk become one part, unless they overlap.
    fn split(&self, context: &Context, ranges: &[Range], memory: Option<&UserMemory>) -> Result<Vec<ChunkPart>> {
        let (limit, is_tiny) = (context.system().list_io_limit, |range: &Range| range.cells <= TINY_RANGE_CELLS);
        // Upstream accepts any list with a longer range at index 0, 2, 4, 8, ...
        let mut samples =
            std::iter::successors(Some(0), |at| Some((at * 2).max(2))).map_while(|at: usize| ranges.get(at));
        if ranges.len() > limit && samples.all(is_tiny) && ranges.iter().filter(|range| is_tiny(range)).count() > limit
        {
            let remedy = "split the call, or set DAOS_ARRAY_LIST_IO_LIMIT=0";
            return Err(Der::NOTSUPPORTED.err(format!("more than {limit} ranges of a few cells in one call: {remedy}")));
        }
        let chunk = self.chunk_cells();
        let mut parts: Vec<ChunkPart> = Vec::new();
        let mut part_of: HashMap<u64, usize> = HashMap::new();
        let mut offset = 0;
        for range in ranges {
            range.index.checked_add(range.cells).ok_or_else(|| {
                Der::INVAL.err(format!("array range of {} cells from {} overflows", range.cells, range.index))
            })?;
            let (mut index, mut left) = (range.index, range.cells);
            while left > 0 {
                let (dkey, idx) = (index / chunk + 1, index % chunk);
                let nr = left.min(chunk - idx);
                let recx = Recx { idx, nr };
                let bytes = nr * self.cell_bytes;
                let piece = memory.map_or_else(UserMemory::default, |memory| memory.slice(offset, bytes));
                // In increasing order the targets need no check for overlaps; anything else goes by itself.
                let joins = |part: &ChunkPart| part.recxs.last().is_some_and(|last| last.idx + last.nr <= idx);
                match part_of.get(&dkey).filter(|&&at| joins(&parts[at])) {
                    Some(&at) => {
                        parts[at].recxs.push(recx);
                        parts[at].memory.extend(&piece);
                    }
                    None => {
                        part_of.insert(dkey, parts.len());
                        parts.push(ChunkPart { dkey, recxs: vec![recx], memory: piece });
                    }
                }
                (index, left, offset) = (index + nr, left - nr, offset + bytes);
            }
        }
        Ok(parts)
    }
}

fn dkey_of(number: u64) -> Key {
    Key::from(&number.to_le_bytes())
}

fn metadata_iod() -> Iod {
    Iod { akey: AKEY.into(), kind: IodKind::Single, size: METADATA_BYTES as u64, recxs: Vec::new(), flags: 0 }
}

/// Runs all to their end, so that none touches the caller's memory afterwards; the first error, if there is one.
async fn finish_all<T>(work: impl IntoIterator<Item = impl Future<Output = Result<T>>>) -> Result<Vec<T>> {
    let stream = futures_util::stream::iter(work).buffer_unordered(CONCURRENT_CHUNKS);
    all_or_cause(stream.collect().await)
}

async fn finish_all_in_order<T>(work: impl IntoIterator<Item = impl Future<Output = Result<T>>>) -> Result<Vec<T>> {
    let stream = futures_util::stream::iter(work).buffered(CONCURRENT_CHUNKS);
    all_or_cause(stream.collect().await)
}

/// Once a part has failed their transaction, the others get `NO_PERM`. The caller has to hear that it is to restart.
fn all_or_cause<T>(outcomes: Vec<Result<T>>) -> Result<Vec<T>> {
    match outcomes.iter().filter_map(|it| it.as_ref().err()).find(|error| error.code() == Der::TX_RESTART) {
        Some(restart) => Err(restart.clone()),
        None => outcomes.into_iter().collect(),
    }
}
