//! Reads the frames of one dkey, all at one epoch, and opens them ([`crate::frame`]).
//!
//! Cost: an RPC for [`BATCH_BYTES`] of slots, one more where only the first records of a frame were asked for and it is longer, and one
//! or two to learn a record size.

use crate::frame::block::{Content, Geometry};
use crate::frame::buffer::Buffer;
use crate::frame::format::{Framer, Place};
use crate::object::anchor::Anchor;
use crate::object::handle::Object;
use crate::object::split::{Akeys, Fetched};
use crate::runtime::context::Context;
use crate::runtime::memory::UserMemory;
use crate::tx::view::View;
use daos_common::{Der, Epoch, Iod, IodKind, Recx, Result};
use daos_wire::object::{ListKind, ListedRecx};
use smallvec::smallvec;
use std::cell::Cell;
use std::rc::Rc;

/// Bytes of slots that one RPC asks for.
const BATCH_BYTES: u64 = 8 << 20;
/// Most frames of a directory entry or the like are shorter, and this much comes in the reply.
const SHORT_FRAME_BYTES: u64 = 4096;
/// More than the head of a frame.
const HEAD_BYTES: u64 = 16;

/// Reads a dkey of a container with frames.
pub(crate) struct FrameReader<'a> {
    pub(crate) object: &'a Object,
    pub(crate) context: &'a Rc<Context>,
    pub(crate) framer: &'a Framer,
    pub(crate) dkey: &'a [u8],
    view: &'a View,
    flags: u64,
    /// That of the first answer; 0 before.
    epoch: Cell<Epoch>,
}

/// An akey with its conditions.
#[derive(Clone, Copy)]
pub(crate) struct Akey<'a> {
    pub(crate) name: &'a [u8],
    pub(crate) flags: u64,
}

/// How much of each slot is asked for at first.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum Amount {
    /// All of it.
    Slot,
    /// What a short frame takes.
    Short,
    /// The head, and no more of a whole block: the caller only asks which records are present.
    Head,
}

impl Amount {
    /// For reading or changing an array up to a record. Those that are used only at their very beginning are mostly short.
    pub(crate) fn up_to(geometry: Geometry, end: u64) -> Amount {
        if end.saturating_mul(geometry.record_bytes) <= SHORT_FRAME_BYTES / 4 { Amount::Short } else { Amount::Slot }
    }

    fn records(self, geometry: Geometry) -> u64 {
        let bytes = match self {
            Amount::Slot => geometry.slot_bytes(),
            Amount::Short => SHORT_FRAME_BYTES,
            Amount::Head => HEAD_BYTES,
        };
        bytes.div_ceil(geometry.stored_bytes).min(geometry.slot)
    }
}

impl<'a> FrameReader<'a> {
    /// # Errors
    /// As `Container::framer`.
    pub(crate) fn new(
        object: &'a Object,
        context: &'a Rc<Context>,
        view: &'a View,
        flags: u64,
        dkey: &'a [u8],
    ) -> Result<FrameReader<'a>> {
        let framer = object.container().framer(context)?;
        Ok(FrameReader { object, context, framer, dkey, view, flags, epoch: Cell::new(0) })
    }

    /// The epoch that it has read; 0 if it has read nothing.
    pub(crate) fn epoch(&self) -> Epoch {
        self.epoch.get()
    }

    pub(crate) fn place(&self, akey: Akey<'a>, record_bytes: u64, block: u64) -> Place<'a> {
        Place { oid: self.object.oid(), dkey: self.dkey, akey: akey.name, record_bytes, block }
    }

    fn view(&self) -> View {
        if let View::Newest = self.view { View::from(self.epoch.get()) } else { self.view.clone() }
    }

    /// Fetches what is stored into `buffer`; only sizes and extents if that is empty.
    ///
    /// # Errors
    /// As [`Object::fetch`]; `TX_RESTART`: the epoch of the first answer is no longer kept.
    pub(crate) async fn fetch(&self, iod: Iod, buffer: &mut [u8]) -> Result<Fetched> {
        let akeys =
            Akeys { iods: smallvec![iod], rooms: smallvec![buffer.len() as u64], data: UserMemory::of_buffer(buffer) };
        let (mut found, epoch) =
            self.object.send_fetch(self.context, &self.view(), self.flags, self.dkey, &akeys).await?;
        self.epoch.set(epoch);
        Ok(found.pop().unwrap_or_default())
    }

    /// The stored extents within `recxs`, of whatever record size.
    ///
    /// # Errors
    /// As [`FrameReader::fetch`].
    pub(crate) async fn present(&self, akey: Akey<'_>, recxs: Vec<Recx>) -> Result<Fetched> {
        self.fetch(Iod { akey: akey.name.into(), kind: IodKind::Array, size: 0, recxs, flags: akey.flags }, &mut [])
            .await
    }

    /// Lists stored extents, or the stored single value.
    ///
    /// # Errors
    /// As [`Object::list_recxs`].
    pub(crate) async fn list(&self, what: ListKind, anchor: &mut Anchor, limit: u32) -> Result<Vec<ListedRecx>> {
        let (recxs, epoch) =
            self.object.list_stored(self.context, &self.view(), self.dkey.to_vec(), what, anchor, limit).await?;
        self.epoch.set(epoch);
        Ok(recxs)
    }

    /// The geometry of an array; `None` if it has no record.
    ///
    /// # Errors
    /// As [`FrameReader::fetch`] and [`FrameReader::geometry_of`].
    pub(crate) async fn geometry(&self, akey: Akey<'_>) -> Result<Option<Geometry>> {
        let mut stored_bytes = self.present(akey, vec![Recx { idx: 0, nr: 1 }]).await?.size;
        let mut anchor = Anchor::default();
        while stored_bytes == 0 && !anchor.eof {
            let what = ListKind::Recxs { akey: akey.name.to_vec(), kind: Some(IodKind::Array), descending: false };
            stored_bytes = self.list(what, &mut anchor, 1).await?.first().map_or(0, |first| first.size);
        }
        (stored_bytes != 0).then(|| self.geometry_of(akey, stored_bytes)).transpose()
    }

    /// # Errors
    /// `CSUM`: frames have no such records.
    pub(crate) fn geometry_of(&self, akey: Akey<'_>, stored_bytes: u64) -> Result<Geometry> {
        Geometry::of_stored(stored_bytes).ok_or_else(|| self.place(akey, 0, 0).damaged())
    }

    /// Shows `visit` each of `blocks` that exists, in any order, with the stored records that its frame takes. `blocks` ascend.
    ///
    /// # Errors
    /// `CSUM`: a frame can't be opened; `INVAL`: the array has another record size; as [`FrameReader::fetch`].
    pub(crate) async fn blocks(
        &self,
        (akey, geometry): (Akey<'_>, Geometry),
        blocks: &[u64],
        amount: Amount,
        mut visit: impl FnMut(u64, &Content<'_>, u64),
    ) -> Result<()> {
        let mut longer = Vec::new();
        for batch in blocks.chunks((BATCH_BYTES / geometry.slot_bytes()).max(1) as usize) {
            self.batch((akey, geometry), batch, amount, &mut longer, &mut visit).await?;
            if !longer.is_empty() {
                self.batch((akey, geometry), &std::mem::take(&mut longer), Amount::Slot, &mut longer, &mut visit)
                    .await?;
            }
        }
        Ok(())
    }

    /// As [`FrameReader::blocks`], in one RPC. Blocks whose frames need more than `amount` are added to `longer`.
    async fn batch(
        &self,
        (akey, geometry): (Akey<'_>, Geometry),
        blocks: &[u64],
        amount: Amount,
        longer: &mut Vec<u64>,
        visit: &mut impl FnMut(u64, &Content<'_>, u64),
    ) -> Result<()> {
        let (asked, mut recxs) = (amount.records(geometry), Vec::<Recx>::new());
        for idx in blocks.iter().map(|block| block * geometry.slot) {
            match recxs.last_mut() {
                Some(last) if last.idx + last.nr == idx => last.nr += asked,
                _ => recxs.push(Recx { idx, nr: asked }),
            }
        }
        let (size, asked_bytes) = (geometry.stored_bytes, (asked * geometry.stored_bytes) as usize);
        let mut buffer = Buffer::of(blocks.len() * asked_bytes)?;
        let iod = Iod { akey: akey.name.into(), kind: IodKind::Array, size, recxs, flags: akey.flags };
        let present = self.fetch(iod, &mut buffer).await?.present;
        let mut opener = self.framer.opener();
        for (&block, stored) in blocks.iter().zip(buffer.chunks_mut(asked_bytes)) {
            let (place, first) = (self.place(akey, geometry.record_bytes, block), block * geometry.slot);
            let end_of = |recx: &Recx| recx.idx.saturating_add(recx.nr);
            let records = match present.get(present.partition_point(|recx| end_of(recx) <= first)) {
                Some(recx) if recx.idx <= first => (end_of(recx) - first).min(asked),
                Some(recx) if recx.idx < first + asked => return Err(place.damaged()),
                _ => continue,
            };
            let stored = &mut stored[..(records * size) as usize];
            let head = self.framer.head(place, stored)?;
            if head.content_bytes as u64 > geometry.slot_bytes() {
                return Err(place.damaged());
            }
            if amount == Amount::Head && head.is_whole() {
                visit(block, &Content::whole(geometry), geometry.slot);
            } else if head.bytes > asked_bytes && asked < geometry.slot {
                longer.push(block);
            } else {
                let content = Content::parse(geometry, opener.open(place, head, stored)?, head.is_whole());
                let taken = if records < asked { records } else { geometry.slot };
                visit(block, &content.ok_or_else(|| place.damaged())?, taken);
            }
        }
        Ok(())
    }

    /// Reads a single value into `memory` and tells its size, which is 0 if there is none.
    ///
    /// # Errors
    /// `REC2BIG`: it is longer than the memory, unless that is empty; as [`FrameReader::blocks`].
    pub(crate) async fn single(&self, akey: Akey<'_>, memory: &UserMemory) -> Result<u64> {
        let iod =
            || Iod { akey: akey.name.into(), kind: IodKind::Single, size: 0, recxs: Vec::new(), flags: akey.flags };
        let (place, overhead) = (self.place(akey, 0, 0), self.framer.overhead());
        let mut room = memory.len() + overhead;
        if memory.is_empty() || room > BATCH_BYTES {
            room = self.fetch(iod(), &mut []).await?.size;
            if room == 0 || memory.is_empty() && !self.framer.compresses() {
                return Ok(room.saturating_sub(overhead));
            }
        }
        let mut buffer = Buffer::of(room as usize)?;
        let stored_bytes = self.fetch(iod(), &mut buffer).await?.size;
        let Some(stored) = buffer.get_mut(..stored_bytes as usize).filter(|stored| !stored.is_empty()) else {
            return if stored_bytes == 0 { Ok(0) } else { Err(self.object.malformed()) };
        };
        let mut opener = self.framer.opener();
        let value = opener.open(place, self.framer.head(place, stored)?, stored)?;
        if !memory.is_empty() && value.len() as u64 > memory.len() {
            return Err(Der::REC2BIG.err(format!("{} bytes of data for a room of {}", value.len(), memory.len())));
        }
        memory.write_at(0, value);
        Ok(value.len() as u64)
    }
}
