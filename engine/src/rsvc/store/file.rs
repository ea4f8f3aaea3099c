//! The file `rdb-pool`, format 1: two halves of checksummed frames, of which one is in use.
//!
//! The halves are interleaved in stripes of 1 MiB, so both grow with the file. Its blocks are reserved in advance.
//!
//! ```text
//! file:  | half 0, stripe 0 | half 1, stripe 0 | half 0, stripe 1 | half 1, stripe 1 | ...
//! half:  | header, 4 KiB | frame | frame | ... | unused
//! ```
//!
//! Either header describes the whole file; the valid one with the greater generation and end counts. Numbers are little-endian.
//!
//! | offset | size | field of a header |
//! |---|---|---|
//! | 0 | 8 | `DAOS-RDB` |
//! | 8 | 4 | [`VERSION`] |
//! | 12 | 4 | salt, random for each generation |
//! | 16 | 8 | generation; its lowest bit is the half in use |
//! | 24 | 8 | durable end: the frames up to this offset were flushed |
//! | 32 | 4 | CRC-32C of the above |
//!
//! | offset | size | field of a frame, which starts at a multiple of 512 |
//! |---|---|---|
//! | 0 | 4 | CRC-32C of the rest, continued from that of the previous frame or from the salt |
//! | 4 | 4 | length of the payload |
//! | 8 | length | payload: a list of `Item`s, as `daos_common::stored` encodes it |
//!
//! An append writes a frame, flushes, and then writes the new end to the older header, which the next flush or the kernel's writeback
//! makes durable. A bad frame before the durable end is damage, and one after it is a torn write that nobody was promised. The two are
//! confused only if the power fails before that writeback and the very last frame is damaged as well.

use crate::node::service_disk::ServiceDisk;
use crc32c::{crc32c, crc32c_append};
use daos_common::{Der, Error, Result};
use daos_failpoints::planted::{self, Bug};
use daos_vos::{Durability, Provisioning};
use std::fs::File;
use std::ops::Range;
use std::os::unix::fs::OpenOptionsExt;
use std::path::PathBuf;
use std::sync::Arc;
use uuid::Uuid;

/// Version of the format.
pub(super) const VERSION: u32 = 1;
const MAGIC: [u8; 8] = *b"DAOS-RDB";
pub(super) const STRIPE_BYTES: u64 = 1 << 20;
const FIRST_FRAME: u64 = 4096;
const SECTOR_BYTES: u64 = 512;
const HEADER_BYTES: usize = 36;
const FRAME_HEAD_BYTES: usize = 8;

/// Where and how a replica is stored.
#[derive(Clone)]
pub struct Place {
    pub path: PathBuf,
    pub pool: Uuid,
    pub(super) disk: Arc<dyn ServiceDisk>,
    pub(super) durability: Durability,
    pub(super) provisioning: Provisioning,
    /// `DAOS_MD_CAP`.
    pub limit_bytes: u64,
}

impl Place {
    /// The size that each half should have for records of so many bytes.
    pub fn wanted_half_bytes(&self, live_bytes: u64) -> u64 {
        let limit = self.limit_bytes;
        let thick = if live_bytes <= limit / 4 { limit / 2 } else { limit };
        match self.provisioning {
            Provisioning::Thick => thick,
            Provisioning::Thin => (4 * live_bytes).clamp(limit / 16, thick),
        }
    }

    fn flush(&self, file: &File) -> Result<()> {
        if self.durability == Durability::Power {
            self.disk.flush(file)?;
        }
        Ok(())
    }

    fn flush_directory(&self) -> Result<()> {
        self.path.parent().map_or(Ok(()), |directory| self.flush(&File::open(directory)?))
    }

    fn draft_path(&self) -> PathBuf {
        self.path.with_extension("new")
    }

    /// Deletes the file, if it exists.
    pub(super) fn remove(&self) -> Result<()> {
        if self.path.try_exists()? {
            std::fs::remove_file(&self.path)?;
        }
        self.flush_directory()
    }
}

/// Ordered by age.
#[derive(Clone, Copy, Default, PartialEq, Eq, PartialOrd, Ord)]
struct Header {
    generation: u64,
    end: u64,
    salt: u32,
}

impl Header {
    fn encode(self) -> Vec<u8> {
        let Header { generation, end, salt } = self;
        let mut bytes =
            [&MAGIC[..], &VERSION.to_le_bytes(), &salt.to_le_bytes(), &generation.to_le_bytes(), &end.to_le_bytes()]
                .concat();
        bytes.extend(crc32c(&bytes).to_le_bytes());
        bytes
    }

    /// `None` if it is torn or damaged.
    fn decode(bytes: &[u8; HEADER_BYTES]) -> Result<Option<Header>> {
        if !bytes.starts_with(&MAGIC) || crc32c(&bytes[..32]) != u32::from_le_bytes(field(bytes, 32)) {
            return Ok(None);
        }
        let version = u32::from_le_bytes(field(bytes, 8));
        if version != VERSION {
            return Err(Der::DF_INCOMPT.err(format!("the store has format {version}, and this engine reads {VERSION}")));
        }
        let [generation, end] = [16, 24].map(|offset| u64::from_le_bytes(field(bytes, offset)));
        Ok(Some(Header { generation, end, salt: u32::from_le_bytes(field(bytes, 12)) }))
    }
}

/// The end of a generation's frames.
#[derive(Clone, Copy, Default)]
pub(super) struct Cursor {
    header: Header,
    checksum: u32,
}

impl Cursor {
    fn start(generation: u64, salt: u32) -> Cursor {
        Cursor { header: Header { generation, end: FIRST_FRAME, salt }, checksum: salt }
    }

    fn half(self) -> u64 {
        self.header.generation % 2
    }

    fn end_after(self, payload_bytes: usize) -> u64 {
        (self.header.end + (FRAME_HEAD_BYTES + payload_bytes) as u64).next_multiple_of(SECTOR_BYTES)
    }

    fn pass(&mut self, frame: &[u8]) {
        self.header.end = self.end_after(frame.len() - FRAME_HEAD_BYTES);
        self.checksum = u32::from_le_bytes(field(frame, 0));
    }
}

/// An open file. Every call blocks, and after an error of a write or flush it has to be opened anew.
pub(super) struct FrameFile {
    pub place: Place,
    file: File,
    half_bytes: u64,
    cursor: Cursor,
    /// The half whose header is written next. The other header is durable by then.
    older_header: u64,
}

impl FrameFile {
    /// An empty file under a temporary name, until [`FrameFile::publish`].
    pub fn draft(place: &Place) -> Result<FrameFile> {
        FrameFile::over(
            place,
            File::options().read(true).write(true).create(true).truncate(true).mode(0o600).open(place.draft_path())?,
        )
    }

    /// Gives a draft its name, atomically.
    pub fn publish(&self) -> Result<()> {
        std::fs::rename(self.place.draft_path(), &self.place.path)?;
        self.place.flush_directory()
    }

    fn over(place: &Place, file: File) -> Result<FrameFile> {
        place.disk.lock(&file)?;
        let half_bytes = file.metadata()?.len() / (2 * STRIPE_BYTES) * STRIPE_BYTES;
        Ok(FrameFile { place: place.clone(), file, half_bytes, cursor: Cursor::default(), older_header: 0 })
    }

    /// Opens the file and passes each payload to `replay`. A damaged file is left unchanged.
    pub fn open(place: &Place, mut replay: impl FnMut(&[u8]) -> Result<()>) -> Result<FrameFile> {
        let mut own = FrameFile::over(place, File::options().read(true).write(true).open(&place.path)?)?;
        if own.half_bytes == 0 {
            return Err(damaged("it is truncated"));
        }
        let headers = [own.read_header(0)?, own.read_header(1)?];
        let header = headers[0].max(headers[1]).ok_or_else(|| damaged("it has no valid header"))?;
        own.older_header = u64::from(headers[1] < headers[0]);
        own.cursor = Cursor::start(header.generation, header.salt);
        while let Some(frame) = own.read_frame(header)? {
            replay(&frame[FRAME_HEAD_BYTES..])?;
            // After a failed flush, the kernel may have it in its cache alone.
            if own.cursor.header.end >= header.end {
                own.write(own.cursor.half(), own.cursor.header.end, &frame)?;
            }
            own.cursor.pass(&frame);
        }
        if own.cursor.header.end < header.end {
            return Err(damaged(format_args!(
                "the frame at {} of {} bytes fails its checksum",
                own.cursor.header.end, header.end
            )));
        }
        place.flush_directory()?;
        own.switch_to(own.cursor)?;
        Ok(own)
    }

    fn read_header(&self, half: u64) -> Result<Option<Header>> {
        let mut bytes = [0; HEADER_BYTES];
        self.read(half, 0, &mut bytes)?;
        Header::decode(&bytes)
    }

    /// The frame at the cursor, if there is a valid one.
    fn read_frame(&self, header: Header) -> Result<Option<Vec<u8>>> {
        let (half, offset, mut head) = (self.cursor.half(), self.cursor.header.end, [0; FRAME_HEAD_BYTES]);
        if !self.fits(0) {
            return Ok(None);
        }
        self.read(half, offset, &mut head)?;
        let [checksum, length] = [0, 4].map(|offset| u32::from_le_bytes(field(&head, offset)));
        if length == 0 || !self.fits(length as usize) {
            return Ok(None);
        }
        let mut frame = vec![0; FRAME_HEAD_BYTES + length as usize];
        self.read(half, offset, &mut frame)?;
        let is_unchecked = planted::is(Bug::ServiceStoreUnchecked) && offset < header.end;
        Ok((is_unchecked || crc32c_append(self.cursor.checksum, &frame[4..]) == checksum).then_some(frame))
    }

    /// Size of each half.
    pub fn half_bytes(&self) -> u64 {
        self.half_bytes
    }

    /// What is used of the current half.
    pub fn used_bytes(&self) -> u64 {
        self.cursor.header.end
    }

    /// Whether a payload can be appended without growing.
    pub fn fits(&self, payload_bytes: usize) -> bool {
        self.cursor.end_after(payload_bytes) <= self.half_bytes
    }

    /// Makes each half at least this large.
    pub fn grow(&mut self, half_bytes: u64) -> Result<()> {
        let half_bytes = half_bytes.next_multiple_of(STRIPE_BYTES);
        if half_bytes > self.half_bytes {
            self.place.disk.allocate(&self.file, 2 * half_bytes)?;
            self.half_bytes = half_bytes;
        }
        Ok(())
    }

    /// Appends a frame durably, with one flush.
    pub fn append(&mut self, payload: &[u8]) -> Result<()> {
        self.cursor = self.write_frame(self.cursor, payload)?;
        self.flush()?;
        self.write_header()
    }

    /// The start of a new generation in the unused half.
    pub fn next_generation(&self) -> Cursor {
        Cursor::start(self.cursor.header.generation + 1, Uuid::new_v4().as_fields().0)
    }

    /// Writes a frame without a flush, and returns the cursor behind it.
    pub fn write_frame(&mut self, mut cursor: Cursor, payload: &[u8]) -> Result<Cursor> {
        let length =
            u32::try_from(payload.len()).map_err(|_| Der::OVERFLOW.err("a frame of more than 4 GiB"))?.to_le_bytes();
        let checksum = crc32c_append(crc32c_append(cursor.checksum, &length), payload);
        let frame = [&checksum.to_le_bytes(), &length, payload].concat();
        self.grow(cursor.end_after(payload.len()))?;
        self.write(cursor.half(), cursor.header.end, &frame)?;
        cursor.pass(&frame);
        Ok(cursor)
    }

    /// Makes the frames before `cursor` the file's content. Both headers say so, or damage to one would bring an old generation back.
    pub fn switch_to(&mut self, cursor: Cursor) -> Result<()> {
        self.flush()?;
        self.cursor = cursor;
        (0..2).try_for_each(|_| self.write_header().and_then(|()| self.flush()))
    }

    pub fn flush(&self) -> Result<()> {
        self.place.flush(&self.file)
    }

    fn write_header(&mut self) -> Result<()> {
        self.write(self.older_header, 0, &self.cursor.header.encode())?;
        self.older_header ^= 1;
        Ok(())
    }

    fn read(&self, half: u64, offset: u64, bytes: &mut [u8]) -> Result<()> {
        Ok(pieces(half, offset, bytes.len())
            .try_for_each(|(at, piece)| self.place.disk.read(&self.file, at, &mut bytes[piece]))?)
    }

    fn write(&self, half: u64, offset: u64, bytes: &[u8]) -> Result<()> {
        Ok(pieces(half, offset, bytes.len())
            .try_for_each(|(at, piece)| self.place.disk.write(&self.file, at, &bytes[piece]))?)
    }
}

/// Splits a buffer at stripes: for each piece, its offset in the file and its range in the buffer.
fn pieces(half: u64, offset: u64, length: usize) -> impl Iterator<Item = (u64, Range<usize>)> {
    let end = offset + length as u64;
    (offset / STRIPE_BYTES..end.div_ceil(STRIPE_BYTES)).map(move |stripe| {
        let (from, to) = (offset.max(stripe * STRIPE_BYTES), end.min((stripe + 1) * STRIPE_BYTES));
        (from + (stripe + half) * STRIPE_BYTES, (from - offset) as usize..(to - offset) as usize)
    })
}

fn field<const N: usize>(bytes: &[u8], offset: usize) -> [u8; N] {
    std::array::from_fn(|index| bytes[offset + index])
}

pub(super) fn damaged(why: impl std::fmt::Display) -> Error {
    Der::DF_INVAL.err(format!("the pool service's store is damaged: {why}"))
}
