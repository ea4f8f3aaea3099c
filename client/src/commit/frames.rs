//! Turns writes into frames, in a container that has them ([`crate::frame`]).
//!
//! A block that is written in part is read first. That is one more thing that the commit has read, so of two writers of one block the
//! second starts over, and neither loses the other's records. All writes of a transaction to one array become one, which goes with the last.
//!
//! Cost: whole blocks and single values take no RPC, one copy and one pass of the cipher.

use crate::container::handle::Container;
use crate::frame::block::{Block, Content, Geometry};
use crate::frame::buffer::Buffer;
use crate::frame::format::{OVERHEAD_BYTES, Place, Sealer};
use crate::object::handle::{OPEN_RO, Object};
use crate::object::route::{Route, group_of};
use crate::read::frames::{Akey, Amount, FrameReader};
use crate::runtime::context::Context;
use crate::runtime::memory::UserMemory;
use crate::tx::sets::{Change, Committing, Data, Read, Write};
use crate::tx::view::View;
use daos_common::{Der, Iod, IodKind, Iods, ObjectId, Recx, Result, flags};
use daos_erasure::Ranges;
use daos_wire::tx::{PARTS_MAX_BYTES, Precondition, ReadScope};
use std::collections::{BTreeMap, HashMap};
use std::ops::Range;
use std::rc::Rc;
use std::sync::Arc;

/// Blocks that are read and held at a time.
const BLOCKS_AT_ONCE: usize = 256;

/// What the writes do to one array, in order.
struct Array<'a> {
    oid: ObjectId,
    route: Route,
    dkey: &'a [u8],
    akey: &'a [u8],
    /// Conditions of the akey.
    flags: u64,
    /// Bytes of a record; 0: extents are only punched.
    record_bytes: u64,
    /// It has no older record, or the commit fails.
    is_new: bool,
    /// Extents with their data; none for a punch.
    puts: Vec<(Recx, Option<UserMemory>)>,
    /// The last write that has any of them.
    write: usize,
}

/// What the writes do to one block.
#[derive(Default)]
struct Edits {
    /// Records with their data; none for a punch.
    puts: Vec<(Range<u64>, Option<UserMemory>)>,
    /// Nothing that it held before is left.
    is_replaced: bool,
}

/// The stored form of a write.
#[derive(Default)]
struct Stored {
    iods: Iods,
    data: UserMemory,
}

impl Stored {
    /// Puts its akeys in the order of the caller's: of several conditions that fail, the first decides the error.
    fn in_order_of(self, given: &[Iod]) -> Result<Stored> {
        let positions: HashMap<&[u8], usize> =
            given.iter().enumerate().rev().map(|(position, iod)| (&iod.akey[..], position)).collect();
        let (mut parts, mut offset) = (Vec::with_capacity(self.iods.len()), 0);
        for iod in self.iods {
            let data = self.data.slice(offset, iod.data_bytes()?);
            offset += data.len();
            parts.push((iod, data));
        }
        // Stable: an array's punch stays behind its frames.
        parts.sort_by_key(|(iod, _)| positions.get(&iod.akey[..]).copied());
        let mut sorted = Stored::default();
        for (iod, data) in parts {
            sorted.iods.push(iod);
            sorted.data.extend(&data);
        }
        Ok(sorted)
    }
}

/// Frames, one behind the other.
struct Output<'a> {
    sealer: Sealer<'a>,
    /// They never move, so the memory of a [`Stored`] may point into them.
    buffers: Vec<Buffer>,
    bytes: u64,
}

/// Replaces the writes by their frames, and adds what had to be read for that. The frames are in the buffers that it returns.
///
/// # Errors
/// `INVAL`: malformed or overlapping extents, or an index without a slot; `REC_SIZE`; `REC2BIG`; `TX_RESTART`: a precondition about
/// content, a change of the pool map, or an epoch that is no longer kept; as [`Object::fetch`].
pub(crate) async fn encode(
    context: &Rc<Context>,
    container: &Arc<Container>,
    work: &mut Committing,
) -> Result<Vec<Buffer>> {
    let is_about_content =
        |read: &Read| matches!(read.scope, ReadScope::Presumed { precondition: Precondition::Begins { .. }, .. });
    if work.reads.iter().any(is_about_content) {
        return Err(Der::TX_RESTART.err("engines can't check a precondition about the content of frames"));
    }
    let mut writes = std::mem::take(&mut work.writes);
    let mut output = Output { sealer: container.framer(context)?.sealer(), buffers: Vec::new(), bytes: 0 };
    let mut stored = writes.iter().map(|write| output.singles(write)).collect::<Result<Vec<_>>>()?;
    for array in arrays(&writes, work)?.iter().filter(|array| !array.puts.is_empty()) {
        let version = container.pool.map_version();
        let (object, view) =
            (Object::at(container, array.oid, OPEN_RO, work.layouts[&array.oid].clone()), work.read_epoch);
        let view = View::from(view);
        let reader = FrameReader::new(&object, context, &view, flags::IN_TRANSACTION, array.dkey)?;
        let Some(recxs) = array.encode(&reader, &mut output, &mut stored[array.write]).await? else { continue };
        if work.read_version != 0 && work.read_version != version {
            return Err(Der::TX_RESTART.err("the pool map has changed since the transaction's first read"));
        }
        (work.read_epoch, work.read_version) = (reader.epoch(), version);
        let scope = ReadScope::Akey { dkey: array.dkey.to_vec(), akey: array.akey.to_vec(), recxs };
        work.reads.push(Read { oid: array.oid, route: array.route, scope });
    }
    for (write, stored) in writes.iter_mut().zip(stored) {
        if let Change::Update { iods, data, flags: conditions, .. } = &mut write.change {
            let stored = if *conditions & flags::COND_PER_AKEY != 0 { stored.in_order_of(iods)? } else { stored };
            (*iods, *data) = (stored.iods, Data::Borrowed(stored.data));
        }
    }
    writes.retain(|write| !matches!(&write.change, Change::Update { iods, .. } if iods.is_empty()));
    work.writes = writes;
    Ok(output.buffers)
}

fn arrays<'a>(writes: &'a [Write], work: &Committing) -> Result<Vec<Array<'a>>> {
    let (mut arrays, mut index_of, mut punches) = (Vec::<Array<'a>>::new(), HashMap::new(), Vec::new());
    for (number, write @ &Write { oid, route, .. }) in writes.iter().enumerate() {
        let Change::Update { dkey, iods, flags: conditions, .. } = &write.change else {
            for array in arrays.iter_mut().filter(|array| array.is_punched_by(write, work)) {
                (array.puts, array.record_bytes, array.is_new) = (Vec::new(), 0, true);
            }
            punches.push(write);
            continue;
        };
        let (memory, mut offset) = (write.change.memory(), 0);
        for iod in iods {
            let data = memory.slice(offset, iod.data_bytes()?);
            offset += data.len();
            if iod.kind == IodKind::Single {
                continue;
            }
            let index = *index_of.entry((oid, &dkey[..], &iod.akey[..])).or_insert_with(|| {
                let own = if conditions & flags::COND_PER_AKEY != 0 { iod.flags } else { *conditions };
                let is_new = conditions & flags::COND_DKEY_INSERT != 0 || own & flags::COND_AKEY_INSERT != 0;
                let (akey, flags, puts) = (&iod.akey, iod.flags, Vec::new());
                let mut array = Array { oid, route, dkey, akey, flags, record_bytes: 0, is_new, puts, write: number };
                array.is_new |= punches.iter().any(|punch| array.is_punched_by(punch, work));
                arrays.push(array);
                arrays.len() - 1
            });
            arrays[index].add(iod, &data, number)?;
        }
    }
    Ok(arrays)
}

impl Array<'_> {
    fn is_punched_by(&self, write: &Write, work: &Committing) -> bool {
        let Change::Punch { dkeys, akeys, .. } = &write.change else { return false };
        let group = |route| group_of(&work.layouts[&self.oid], route).0;
        let has_akey = akeys.is_empty() || akeys.iter().any(|akey| akey == self.akey);
        write.oid == self.oid
            && match dkeys.is_empty() {
                true => group(write.route) == group(self.route),
                false => has_akey && dkeys.iter().any(|dkey| dkey == self.dkey),
            }
    }

    /// Adds the extents of a descriptor, with the checks that an engine would make.
    fn add(&mut self, iod: &Iod, data: &UserMemory, write: usize) -> Result<()> {
        if iod.recxs.is_empty() {
            return Err(Der::INVAL.err("an array's descriptor without extents"));
        }
        let mut sorted = iod.recxs.clone();
        sorted.sort_unstable_by_key(|recx| recx.idx);
        if let Some(pair) = sorted.windows(2).find(|pair| pair[0].idx + pair[0].nr > pair[1].idx) {
            return Err(Der::INVAL.err(format!("the extents at {} and {} overlap", pair[0].idx, pair[1].idx)));
        }
        if iod.size != 0 && self.record_bytes != 0 && iod.size != self.record_bytes {
            return Err(
                Der::REC_SIZE.err(format!("records of {} bytes in an array of {}", iod.size, self.record_bytes))
            );
        }
        (self.record_bytes, self.write) = (self.record_bytes.max(iod.size), write);
        let mut offset = 0;
        for recx in &iod.recxs {
            self.puts.push((*recx, (iod.size != 0).then(|| data.slice(offset, recx.nr * iod.size))));
            offset += recx.nr * iod.size;
        }
        Ok(())
    }

    /// Adds its frames and punches to `stored`. The stored extents that were read for that, if any were; none stands for all.
    async fn encode(
        &self,
        reader: &FrameReader<'_>,
        output: &mut Output<'_>,
        stored: &mut Stored,
    ) -> Result<Option<Vec<Recx>>> {
        let (akey, mut punched) = (Akey { name: self.akey, flags: 0 }, Ranges::default());
        let too_large =
            || Der::REC2BIG.err(format!("records of {} bytes; a frame holds less than 4 GiB", self.record_bytes));
        let (geometry, was_asked) = match self.record_bytes {
            0 if self.is_new => (None, false),
            0 => (reader.geometry(akey).await?, true),
            bytes => (Some(Geometry::of(bytes).ok_or_else(too_large)?), false),
        };
        let iod = |size, recxs, flags| Iod { akey: self.akey.into(), kind: IodKind::Array, size, recxs, flags };
        let Some(geometry) = geometry else {
            // There is nothing to punch, but the conditions count and the object's epoch moves.
            stored.iods.push(iod(0, vec![self.puts[0].0], self.flags));
            return Ok(was_asked.then(Vec::new));
        };
        let edits = Vec::from_iter(self.edits(geometry, &mut punched)?);
        let (mut written, mut read) = (Ranges::default(), Ranges::default());
        for batch in edits.chunks(BLOCKS_AT_ONCE) {
            let mut old = self.old_blocks(reader, geometry, batch).await?;
            let frames = batch.iter().map(|(_, edits)| edits.frame_bytes_max(geometry));
            let mut buffer = Buffer::of(frames.sum::<u64>() as usize)?;
            let mut used = 0;
            for (block, edits) in batch {
                let (slot, place) =
                    (geometry.slots(*block..block + 1), reader.place(akey, geometry.record_bytes, *block));
                let (before, taken) = old.remove(block).unwrap_or_else(|| (Block::empty(geometry), 0));
                let records = edits.seal(before, (geometry, place), &mut output.sealer, &mut buffer[used..])?;
                used += (records * geometry.stored_bytes) as usize;
                written.add(slot.idx, slot.idx + records);
                // A write that changes nothing still moves the object's epoch.
                let stale = if edits.is_replaced && !self.is_new { slot.nr } else { taken.max(1) };
                punched.add(slot.idx, slot.idx + stale);
                if !edits.is_replaced {
                    read.add(slot.idx, slot.idx + slot.nr);
                }
            }
            output.keep(buffer, used, stored)?;
            if reader.epoch() != 0 && output.bytes > PARTS_MAX_BYTES as u64 {
                return Err(
                    Der::REC2BIG.err(format!("a transaction whose frames take more than {PARTS_MAX_BYTES} bytes"))
                );
            }
        }
        let (written, read) = (written.settle(), read.settle());
        let mut punched: Vec<Recx> = punched.settle().recxs().into_iter().flat_map(|recx| written.gaps(recx)).collect();
        if !written.is_empty() {
            stored.iods.push(iod(geometry.stored_bytes, written.recxs(), self.flags));
        } else if punched.is_empty() {
            punched.push(Recx { idx: u64::MAX - 1, nr: 1 });
        }
        if !punched.is_empty() && (written.is_empty() || !self.is_new) {
            stored.iods.push(iod(0, punched, if written.is_empty() { self.flags } else { 0 }));
        }
        // Only a punch depends on the record size, and that changes only with a punch of the akey, which any read notices.
        Ok((was_asked || !read.is_empty()).then(|| read.recxs()))
    }

    /// Sorts the puts by block. The slots of blocks that are punched whole go to `punched`.
    fn edits(&self, geometry: Geometry, punched: &mut Ranges) -> Result<BTreeMap<u64, Edits>> {
        let (mut edits, mut emptied) = (BTreeMap::<u64, Edits>::new(), Vec::<Range<u64>>::new());
        for (recx, data) in &self.puts {
            let (blocks, end) = (geometry.blocks_of(*recx), geometry.blocks() * geometry.records);
            if data.is_some() && recx.idx + recx.nr > end {
                let text = format!("an extent at {}: an encrypted or compressed array ends at record {end}", recx.idx);
                return Err(Der::INVAL.err(text));
            }
            let mut whole = recx.idx.div_ceil(geometry.records)..(recx.idx + recx.nr).min(end) / geometry.records;
            if data.is_some() || whole.is_empty() {
                whole = blocks.end..blocks.end;
            } else {
                edits.extract_if(whole.clone(), |_, _| true).for_each(drop);
                let slots = geometry.slots(whole.clone());
                punched.add(slots.idx, slots.idx + slots.nr);
                emptied.push(whole.clone());
            }
            for block in (blocks.start..whole.start).chain(whole.end..blocks.end) {
                let records = geometry.piece(*recx, block).records;
                let extent = geometry.extent(block, &records);
                let bytes = |records: u64| records * geometry.record_bytes;
                let data = data.as_ref().map(|data| data.slice(bytes(extent.idx - recx.idx), bytes(extent.nr)));
                let is_replaced = || self.is_new || emptied.iter().any(|blocks| blocks.contains(&block));
                let edits =
                    edits.entry(block).or_insert_with(|| Edits { puts: Vec::new(), is_replaced: is_replaced() });
                if extent.nr == geometry.records {
                    *edits = Edits { puts: Vec::new(), is_replaced: true };
                }
                edits.puts.push((records, data));
            }
        }
        Ok(edits)
    }

    /// Reads the blocks that keep some of their records; each with the stored records that it takes.
    async fn old_blocks(
        &self,
        reader: &FrameReader<'_>,
        geometry: Geometry,
        edits: &[(u64, Edits)],
    ) -> Result<HashMap<u64, (Block, u64)>> {
        let kept = edits.iter().filter(|(_, edits)| !edits.is_replaced);
        let (blocks, mut old) = (kept.map(|(block, _)| *block).collect::<Vec<_>>(), HashMap::new());
        if blocks.is_empty() {
            return Ok(old);
        }
        let end = self.puts.iter().map(|(recx, _)| recx.idx + recx.nr).max().unwrap_or(0);
        let akey = Akey { name: self.akey, flags: 0 };
        let visit =
            |block, content: &Content<'_>, taken| drop(old.insert(block, (Block::of(geometry, content), taken)));
        match reader.blocks((akey, geometry), &blocks, Amount::up_to(geometry, end), visit).await {
            Err(error) if error.code() == Der::INVAL => {
                match reader.geometry(akey).await? {
                    Some(Geometry { record_bytes, .. }) if record_bytes != geometry.record_bytes => Err(Der::REC_SIZE
                        .err(format!("records of {} bytes in an array of {record_bytes}", self.record_bytes))),
                    _ => Err(error),
                }
            }
            outcome => outcome.map(|()| old),
        }
    }
}

impl Edits {
    /// Room that its frame needs.
    fn frame_bytes_max(&self, geometry: Geometry) -> u64 {
        match &self.puts[..] {
            // The hole map takes at most 7 bytes then.
            [(records, _)] if self.is_replaced => {
                let bytes = (records.end - records.start) * geometry.record_bytes + OVERHEAD_BYTES + 7;
                let is_whole = records.end - records.start == geometry.records;
                if is_whole { geometry.slot_bytes() } else { bytes.next_multiple_of(geometry.stored_bytes) }
            }
            _ => geometry.slot_bytes(),
        }
    }

    /// Writes the frame of the changed block to `out`; the stored records that it takes, none if the block is empty.
    fn seal(
        &self,
        mut block: Block,
        (geometry, place): (Geometry, Place<'_>),
        sealer: &mut Sealer<'_>,
        out: &mut [u8],
    ) -> Result<u64> {
        let (content, is_whole) = match &self.puts[..] {
            [(records, Some(data))] if *records == (0..geometry.records) => (data.bytes(0, data.len()), true),
            puts => {
                for (records, data) in puts {
                    match data {
                        Some(data) => data.read(block.write(records.clone())),
                        None => block.punch(records.clone()),
                    }
                }
                let is_whole = block.is_whole();
                let Some(content) = block.into_content() else { return Ok(0) };
                (content.into(), is_whole)
            }
        };
        let bytes = sealer.seal(place, &content, is_whole, out)?;
        let fills_slot = is_whole && bytes > content.len();
        let records = if fills_slot { geometry.slot } else { (bytes as u64).div_ceil(geometry.stored_bytes) };
        out[bytes..(records * geometry.stored_bytes) as usize].fill(0);
        Ok(records)
    }
}

impl Output<'_> {
    /// The stored form of a write's single values.
    fn singles(&mut self, write: &Write) -> Result<Stored> {
        let mut stored = Stored::default();
        let Change::Update { dkey, iods, .. } = &write.change else { return Ok(stored) };
        let (memory, mut offset) = (write.change.memory(), 0);
        for iod in iods {
            let bytes = iod.data_bytes()?;
            if iod.kind == IodKind::Single {
                let mut size = 0;
                if bytes != 0 {
                    let place = Place { oid: write.oid, dkey, akey: &iod.akey, record_bytes: 0, block: 0 };
                    let mut buffer = Buffer::of((bytes + OVERHEAD_BYTES) as usize)?;
                    size = self.sealer.seal(place, &memory.bytes(offset, bytes), false, &mut buffer)?;
                    self.keep(buffer, size, &mut stored)?;
                }
                stored.iods.push(Iod { size: size as u64, ..iod.clone() });
            }
            offset += bytes;
        }
        Ok(stored)
    }

    /// Adds the first bytes of a buffer to a write's data.
    fn keep(&mut self, mut buffer: Buffer, used: usize, stored: &mut Stored) -> Result<()> {
        // Many short frames must not hold a slot each.
        if used < buffer.len() / 8 {
            let mut short = Buffer::of(used)?;
            short.copy_from_slice(&buffer[..used]);
            buffer = short;
        }
        stored.data.extend(&UserMemory::of_bytes(&buffer[..used]));
        self.bytes += used as u64;
        self.buffers.push(buffer);
        Ok(())
    }
}
