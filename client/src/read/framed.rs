//! Fetches, extent listings and key queries in a container with frames. They answer as if the values were stored as written, but that
//! listed and queried extents may end at the border of a block.
//!
//! Cost: each akey takes its own RPCs ([`super::frames`]); all but the first run concurrently. A query for an extent reads its block.

use super::fan_out::CONCURRENT_SHARDS;
use super::frames::{Akey, Amount, FrameReader};
use crate::frame::block::{Content, Geometry, Piece};
use crate::object::anchor::Anchor;
use crate::object::handle::Object;
use crate::object::split::{Akeys, Fetched};
use crate::runtime::context::Context;
use crate::runtime::memory::UserMemory;
use crate::tx::transaction::RESTARTS_MAX;
use crate::tx::view::View;
use daos_common::{Der, Iod, IodKind, Recx, Result};
use daos_wire::object::{ListKind, ListedRecx};
use futures_util::StreamExt;
use std::collections::BTreeMap;
use std::rc::Rc;

/// Blocks whose heads are read without asking which of them exist; also those that one listing looks at.
const HEADS_MAX: usize = 256;
/// Stored extents that one RPC asks about.
const RANGES_MAX: usize = 4096;

/// A read of one dkey whose values are stored in frames.
pub(crate) struct FramedRead<'a> {
    pub(crate) object: &'a Object,
    pub(crate) context: &'a Rc<Context>,
    pub(crate) view: &'a View,
    pub(crate) flags: u64,
    pub(crate) dkey: &'a [u8],
}

impl FramedRead<'_> {
    /// Runs `read` until the epoch of its first answer has lasted for all others.
    async fn at_one_epoch<T>(&self, mut read: impl AsyncFnMut(&FrameReader<'_>) -> Result<T>) -> Result<T> {
        let FramedRead { object, context, view, flags, dkey } = *self;
        for _ in 0..RESTARTS_MAX {
            match read(&FrameReader::new(object, context, view, flags, dkey)?).await {
                Err(error) if error.code() == Der::TX_RESTART && matches!(view, View::Newest) => {}
                outcome => return outcome,
            }
        }
        Err(Der::TIMEDOUT.err(format!("object {}: no epoch is kept for as long as this read takes", object.oid())))
    }

    /// # Errors
    /// As [`Object::fetch`]; `CSUM`: a frame can't be opened; as `Container::framer`.
    pub(crate) async fn fetch(&self, akeys: &Akeys) -> Result<Vec<Fetched>> {
        akeys.check()?;
        let memory = akeys.memory_of_each();
        self.at_one_epoch(async |reader| {
            let mut fetches = akeys.iods.iter().zip(&memory).map(|(iod, memory)| fetch_akey(reader, iod, memory));
            let mut found = Vec::with_capacity(memory.len());
            if let Some(first) = fetches.next() {
                found.push(first.await?);
            }
            // All run to their end, so that none touches the caller's memory afterwards.
            let others: Vec<_> = futures_util::stream::iter(fetches).buffered(CONCURRENT_SHARDS).collect().await;
            found.into_iter().map(Ok).chain(others).collect()
        })
        .await
    }

    /// The last (`is_last`) or first extent of the last or first block that a `stored` extent touches; `None` if
    /// the block is gone by now.
    ///
    /// # Errors
    /// As [`FramedRead::fetch`].
    pub(crate) async fn extent_at(&self, akey: &[u8], stored: Recx, is_last: bool) -> Result<Option<Recx>> {
        let akey = Akey { name: akey, flags: 0 };
        let look = async |reader: &FrameReader<'_>, geometry: Geometry| {
            let mut blocks = geometry.blocks_in(stored);
            let (block, mut found) = (if is_last { blocks.next_back() } else { blocks.next() }, None);
            let visit = |block, content: &Content<'_>, _| {
                let mut runs = content.within(0..geometry.records);
                found = if is_last { runs.next_back() } else { runs.next() }.map(|run| geometry.extent(block, &run.0));
            };
            let amount = Amount::up_to(geometry, stored.idx.saturating_add(stored.nr));
            reader.blocks((akey, geometry), block.as_slice(), amount, visit).await.map(|()| found)
        };
        self.at_one_epoch(async |reader| {
            // Most arrays are of bytes, and a frame that opens proves it.
            match look(reader, Geometry::of(1).expect("a frame holds bytes")).await {
                Ok(None) => {}
                Err(error) if error.code() == Der::INVAL => {}
                outcome => return outcome,
            }
            let Some(geometry) = reader.geometry(akey).await? else { return Ok(None) };
            look(reader, geometry).await
        })
        .await
    }

    /// As [`Object::list_recxs`]. The anchor is the index at which the listing goes on, followed by the anchor of the stored extents.
    ///
    /// # Errors
    /// As [`FramedRead::fetch`]; `INVAL`: the anchor is not from here.
    pub(crate) async fn list(
        &self,
        akey: &[u8],
        kind: Option<IodKind>,
        descending: bool,
        anchor: &mut Anchor,
        limit: u32,
    ) -> Result<Vec<ListedRecx>> {
        let FramedRead { object, .. } = *self;
        let (from, position) = match anchor.position.split_first_chunk() {
            Some((from, position)) => (u64::from_le_bytes(*from), position),
            None if anchor.position.is_empty() => (if descending { u64::MAX } else { 0 }, &[][..]),
            None => return Err(Der::INVAL.err(format!("object {}: the anchor is of another listing", object.oid()))),
        };
        let start =
            Listing { akey, descending, from, stored: Anchor { position: position.to_vec(), ..anchor.clone() } };
        let (listed, Listing { from, stored, .. }) = self
            .at_one_epoch(async |reader| {
                let (mut listing, mut listed) = (start.clone(), Vec::new());
                if kind != Some(IodKind::Array) && position.is_empty() {
                    listed = listing.single(reader).await?;
                    listing.stored.eof = kind.is_some() || !listed.is_empty();
                }
                while !listing.stored.eof && listing.step(reader, &mut listed, limit as usize).await? {}
                Ok((listed, listing))
            })
            .await?;
        let position = [&from.to_le_bytes()[..], &stored.position].concat();
        if position.len() > Anchor::POSITION_MAX_BYTES {
            return Err(object.malformed());
        }
        *anchor = Anchor { position, ..stored };
        Ok(listed)
    }
}

async fn fetch_akey(reader: &FrameReader<'_>, iod: &Iod, memory: &UserMemory) -> Result<Fetched> {
    let akey = Akey { name: &iod.akey, flags: iod.flags };
    if iod.kind == IodKind::Single {
        let size = reader.single(akey, memory).await?;
        return Ok(Fetched {
            summary: Default::default(),
            size,
            covered_bytes: size.min(memory.len()),
            present: Vec::new(),
        });
    }
    // The size that the caller names is right if frames are found with it. If none is, it may have led to the wrong slots.
    let named = Geometry::of(iod.size);
    let mut outcome = Ok(Fetched::default());
    if let Some(geometry) = named {
        outcome = fetch_records(reader, akey, geometry, &iod.recxs, memory).await;
        if outcome.as_ref().map_or_else(|error| error.code() != Der::INVAL, |found| found.size != 0) {
            return outcome;
        }
    }
    let Some(geometry) = reader.geometry(akey).await?.filter(|geometry| Some(*geometry) != named) else {
        return outcome;
    };
    let wanted = Iod { size: geometry.record_bytes, ..iod.clone() }.data_bytes();
    if iod.size == 0 && !memory.is_empty() && wanted.clone()? > memory.len() {
        return Err(Der::REC2BIG.err(format!("{} bytes of data for a room of {}", wanted?, memory.len())));
    }
    let nowhere = UserMemory::default();
    match fetch_records(reader, akey, geometry, &iod.recxs, if iod.size == 0 { memory } else { &nowhere }).await? {
        found if iod.size == 0 || found.size == 0 => Ok(found),
        found => Err(Der::INVAL.err(format!("records of {} bytes asked of an array of {}", iod.size, found.size))),
    }
}

/// Reads extents into `memory`, or only tells which records are present if that is empty.
async fn fetch_records(
    reader: &FrameReader<'_>,
    akey: Akey<'_>,
    geometry: Geometry,
    recxs: &[Recx],
    memory: &UserMemory,
) -> Result<Fetched> {
    let touched = recxs.iter().map(|recx| geometry.blocks_of(*recx)).map(|blocks| blocks.end - blocks.start);
    let existing = match memory.is_empty() && touched.fold(0, u64::saturating_add) > HEADS_MAX as u64 {
        true => Some(existing_blocks(reader, akey, geometry, recxs).await?),
        false => None,
    };
    // Each piece with the number of its extent, and the records of the extents before that.
    let (mut pieces, mut before) = (Vec::<(Piece, usize, u64)>::new(), 0u64);
    for (number, recx) in recxs.iter().enumerate() {
        let (blocks, piece) = (geometry.blocks_of(*recx), |block| (geometry.piece(*recx, block), number, before));
        match &existing {
            Some(all) => {
                let rest = all[all.partition_point(|block| *block < blocks.start)..].iter().copied();
                pieces.extend(rest.take_while(|block| *block < blocks.end).map(piece));
            }
            None => pieces.extend(blocks.map(piece)),
        }
        before = before.saturating_add(recx.nr);
    }
    pieces.sort_by_key(|(piece, ..)| piece.block);
    let mut blocks: Vec<u64> = pieces.iter().map(|(piece, ..)| piece.block).collect();
    blocks.dedup();
    let end = recxs.iter().map(|recx| recx.idx + recx.nr).max().unwrap_or(0);
    let amount = if memory.is_empty() && blocks.len() > 1 { Amount::Head } else { Amount::up_to(geometry, end) };
    let (mut runs, mut covered_bytes) = (Vec::new(), 0);
    let visit = |block, content: &Content<'_>, _| {
        let rest = &pieces[pieces.partition_point(|(piece, ..)| piece.block < block)..];
        for (piece, number, before) in rest.iter().take_while(|(piece, ..)| piece.block == block) {
            for (run, bytes) in content.within(piece.records.clone()) {
                let extent = geometry.extent(block, &run);
                if !memory.is_empty() {
                    let offset = (before + (extent.idx - recxs[*number].idx)) * geometry.record_bytes;
                    memory.write_at(offset, bytes);
                    covered_bytes = covered_bytes.max(offset + bytes.len() as u64);
                }
                runs.push((*number, extent));
            }
        }
    };
    reader.blocks((akey, geometry), &blocks, amount, visit).await?;
    runs.sort_unstable_by_key(|(number, extent)| (*number, extent.idx));
    runs.dedup_by(|(number, next), (before, last)| {
        let joins = number == before && last.idx + last.nr == next.idx;
        last.nr += if joins { next.nr } else { 0 };
        joins
    });
    let size = if runs.is_empty() { 0 } else { geometry.record_bytes };
    Ok(Fetched {
        summary: Default::default(),
        size,
        covered_bytes,
        present: runs.into_iter().map(|(_, extent)| extent).collect(),
    })
}

/// The blocks that exist, of those that extents touch, in order.
async fn existing_blocks(
    reader: &FrameReader<'_>,
    akey: Akey<'_>,
    geometry: Geometry,
    recxs: &[Recx],
) -> Result<Vec<u64>> {
    let mut slots = Vec::new();
    for recx in recxs {
        if recx.nr.checked_mul(geometry.record_bytes).is_none() {
            return Err(Der::INVAL.err(format!("an extent of {} records at {} is too large", recx.nr, recx.idx)));
        }
        // The bytes of a stored extent have to fit 64 bits, too.
        let (blocks, most) = (geometry.blocks_of(*recx), u64::MAX / geometry.slot_bytes());
        let starts = blocks.clone().step_by(most as usize);
        slots.extend(starts.map(|start| geometry.slots(start..start.saturating_add(most).min(blocks.end))));
    }
    let mut blocks = Vec::new();
    for ranges in slots.chunks(RANGES_MAX) {
        let found = reader.present(akey, ranges.to_vec()).await?;
        if found.size == geometry.stored_bytes {
            blocks.extend(found.present.into_iter().flat_map(|stored| geometry.blocks_in(stored)));
        }
    }
    blocks.sort_unstable();
    blocks.dedup();
    Ok(blocks)
}

/// How far a listing of extents is.
#[derive(Clone)]
struct Listing<'a> {
    akey: &'a [u8],
    descending: bool,
    /// Records below this are listed; if it descends, those from this on.
    from: u64,
    /// Before the first stored extent that may have other records.
    stored: Anchor,
}

impl Listing<'_> {
    fn of_kind(&self, kind: IodKind) -> ListKind {
        ListKind::Recxs { akey: self.akey.to_vec(), kind: Some(kind), descending: self.descending }
    }

    async fn single(&self, reader: &FrameReader<'_>) -> Result<Vec<ListedRecx>> {
        let mut listed = reader.list(self.of_kind(IodKind::Single), &mut Anchor::default(), 1).await?;
        if let Some(value) = listed.first_mut() {
            value.size = reader.single(Akey { name: self.akey, flags: 0 }, &UserMemory::default()).await?;
        }
        Ok(listed)
    }

    /// Adds the extents of the next blocks; whether there is room for more.
    async fn step(&mut self, reader: &FrameReader<'_>, listed: &mut Vec<ListedRecx>, limit: usize) -> Result<bool> {
        let (akey, mut behind) = (Akey { name: self.akey, flags: 0 }, self.stored.clone());
        let stored = reader.list(self.of_kind(IodKind::Array), &mut behind, limit.clamp(1, HEADS_MAX) as u32).await?;
        let Some(geometry) = stored.first().map(|first| reader.geometry_of(akey, first.size)).transpose()? else {
            self.stored = behind;
            return Ok(true);
        };
        let left = match self.descending {
            true => Recx { idx: 0, nr: self.from },
            false => Recx { idx: self.from, nr: u64::MAX - self.from },
        };
        let (wanted, mut epochs) = (geometry.blocks_of(left), BTreeMap::new());
        for extent in &stored {
            let blocks = geometry.blocks_in(extent.recx);
            let mut blocks = blocks.start.max(wanted.start)..blocks.end.min(wanted.end);
            while epochs.len() < HEADS_MAX
                && let Some(block) = if self.descending { blocks.next_back() } else { blocks.next() }
            {
                epochs.insert(block, extent.epoch);
            }
        }
        let (blocks, mut found) = (epochs.keys().copied().collect::<Vec<_>>(), Vec::new());
        let visit = |block, content: &Content<'_>, _| {
            for (run, _) in content.within(geometry.piece(left, block).records) {
                let (recx, size) = (geometry.extent(block, &run), geometry.record_bytes);
                found.push(ListedRecx { recx, size, epoch: epochs[&block] });
            }
        };
        reader.blocks((akey, geometry), &blocks, Amount::Head, visit).await?;
        found.sort_unstable_by_key(|next| if self.descending { !next.recx.idx } else { next.recx.idx });
        for next in found {
            let (start, end) = (next.recx.idx, next.recx.idx + next.recx.nr);
            let is_full = listed.len() >= limit;
            match listed.last_mut() {
                Some(last) if last.epoch == next.epoch && self.from == if self.descending { end } else { start } => {
                    last.recx = Recx { idx: last.recx.idx.min(start), nr: last.recx.nr + next.recx.nr };
                }
                _ if is_full => return Ok(false),
                _ => listed.push(next),
            }
            self.from = if self.descending { start } else { end };
        }
        if blocks.len() < HEADS_MAX {
            self.stored = behind;
        }
        Ok(true)
    }
}
