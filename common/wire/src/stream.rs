//! The backup stream of `daos container send`: a snapshot of a container, or its difference from an earlier one.
//!
//! # Format, version 1
//!
//! Fixed-size numbers are little-endian. A stream is a preamble and frames:
//!
//! | offset | size | field of the preamble |
//! |---|---|---|
//! | 0 | 8 | `DAOSSEND` |
//! | 8 | 4 | [`VERSION`] |
//!
//! | offset | size | field of a frame |
//! |---|---|---|
//! | 0 | 8 | *b*, bytes of the body: at most 64 MiB |
//! | 8 | 8 | *d*, bytes of the data: at most 8 GiB |
//! | 16 | 8 | checksum of the 16 bytes before it |
//! | 24 | *b* | body: a [`Frame`] |
//! | 24 + *b* | 8 | checksum of the body |
//! | 32 + *b* | *d* | data |
//! | 32 + *b* + *d* | 8 | checksum of the data |
//!
//! A checksum is XXH3-64 with the checksum before it as its seed; the first seed is the XXH3-64 of the preamble. So frames that
//! are lost, repeated, exchanged or of another stream are noticed. Checksums find damage, not forgery.
//!
//! Bodies are in postcard encoding: the fields of [`Frame`] and of the types in it in the order of their declaration; integers
//! as LEB128; a variant as its number from 0, then its fields; lists, keys, texts and UUIDs behind their length; a `bool` as
//! one byte. An object id is its low half, then its high half.
//!
//! The frames are one [`Frame::Begin`], any number of [`Frame::Changes`], of [`Frame::Times`] and of [`Frame::Attribute`] in
//! this order, and one [`Frame::End`], behind which nothing follows. Only changes have data: that of their entries, one behind the other. Each such
//! frame names its object and keys anew, and so can be applied without the one before. Objects come in ascending order, each once.
//!
//! Any change to this takes a new [`VERSION`], and older streams stay readable.

use crate::diff::{DiffAnchor, Entry, order};
use crate::object::KEY_MAX_BYTES;
use daos_common::props::Prop;
use daos_common::{Der, Epoch, Error, ObjectId, Result, hex};
use serde::{Deserialize, Serialize};
use std::fmt;
use std::io::{ErrorKind, Read, Write};
use uuid::Uuid;
use xxhash_rust::xxh3::{xxh3_64, xxh3_64_with_seed};

/// Version of the format.
pub const VERSION: u32 = 1;

const MAGIC: &[u8; 8] = b"DAOSSEND";
const BODY_MAX_BYTES: u64 = 64 << 20;
/// Twice the largest value.
const DATA_MAX_BYTES: u64 = 2 * crate::object::DATA_MAX_BYTES;
/// Memory is taken in such steps, as the bytes arrive.
const READ_STEP_BYTES: usize = 16 << 20;

/// What a snapshot is known by, in all its copies: the container in which it was taken, and its epoch there.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct SnapshotId {
    /// The container.
    pub cont: Uuid,
    /// The epoch.
    pub epoch: Epoch,
}

/// A snapshot with its name.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct Snapshot {
    /// What it is known by.
    pub id: SnapshotId,
    /// Empty if it has none.
    pub name: String,
}

impl fmt::Display for Snapshot {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self.name.is_empty() {
            true => write!(f, "{:#x}", self.id.epoch),
            false => write!(f, "{:?}", self.name),
        }
    }
}

/// What a stream is of.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct Subject {
    /// The container that is sent. Positions hold for it alone: a copy may have other redundancy groups.
    pub source: Uuid,
    /// The snapshot.
    pub snapshot: SnapshotId,
    /// The snapshot that the receiver must have.
    pub base: Option<SnapshotId>,
}

/// How far a stream has come.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub enum Position {
    /// Before all changes.
    Start,
    /// Behind some.
    In(Place),
    /// Behind all.
    End,
}

/// A place among the changes.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct Place {
    /// Number of the objects that were looked at before this one.
    pub objects: u64,
    /// The object.
    pub oid: ObjectId,
    /// The stream has punched it, and has all that it holds.
    pub punched: bool,
    /// Its redundancy group in the source.
    pub group: u32,
    /// The place in that group.
    pub anchor: DiffAnchor,
}

/// What a stream begins with.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct Begin {
    /// Random; tells this stream from others of the same snapshots, whose frames may end elsewhere.
    pub id: Uuid,
    /// The container that is sent.
    pub source: Uuid,
    /// The snapshot.
    pub snapshot: Snapshot,
    /// The snapshot that it is the difference from.
    pub base: Option<Snapshot>,
    /// Where it begins: behind [`Position::Start`] if it resumes another.
    pub from: Position,
    /// Number of objects that may have changed.
    pub objects: u64,
    /// Ids of their classes.
    pub classes: Vec<u32>,
    /// The container's properties when it was sent.
    pub props: Vec<Prop>,
}

impl Begin {
    /// What the stream is of.
    pub fn subject(&self) -> Subject {
        Subject { source: self.source, snapshot: self.snapshot.id, base: self.base.as_ref().map(|base| base.id) }
    }
}

/// The epochs of an object's last changes.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct Times {
    /// Of its newest write.
    pub written: Epoch,
    /// Of the newest creation or punch of a dkey. It differs only in objects of the type of directories.
    pub keys_changed: Epoch,
}

/// The body of a frame.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub enum Frame {
    /// The first.
    Begin(Begin),
    /// Changes of objects.
    Changes {
        /// In order.
        entries: Vec<Entry>,
        /// The place behind them.
        next: Place,
    },
    /// An attribute of the container.
    Attribute {
        /// Its name.
        name: String,
        /// Its value.
        #[serde(with = "serde_bytes")]
        value: Vec<u8>,
    },
    /// The last.
    End,
    /// The times of objects that may have changed, in their order; `None` for one that was removed. Only of POSIX containers.
    Times(Vec<(ObjectId, Option<Times>)>),
}

/// Writes a stream.
pub struct Writer<W> {
    out: W,
    sum: u64,
    bytes: u64,
}

impl<W: Write> Writer<W> {
    /// Writes the preamble and the first frame.
    ///
    /// # Errors
    /// As [`Writer::write`].
    pub fn begin(out: W, begin: Begin) -> Result<Writer<W>> {
        let preamble = [&MAGIC[..], &VERSION.to_le_bytes()].concat();
        let mut writer = Writer { out, sum: xxh3_64(&preamble), bytes: 0 };
        writer.put(&preamble)?;
        writer.write(&Frame::Begin(begin), &[])?;
        Ok(writer)
    }

    /// Goes on behind a frame that was read; `out` stands there.
    pub fn append(out: W, behind: Mark) -> Writer<W> {
        Writer { out, sum: behind.sum, bytes: behind.bytes }
    }

    /// Bytes of the stream so far.
    pub fn bytes(&self) -> u64 {
        self.bytes
    }

    /// Writes a frame.
    ///
    /// # Errors
    /// `CANCELED`: a pipe is broken; what the output answers.
    pub fn write(&mut self, frame: &Frame, data: &[u8]) -> Result<()> {
        let body = postcard::to_vec(frame).map_err(|error| Der::MISC.err(format!("frame not encodable: {error}")))?;
        let lengths = [body.len() as u64, data.len() as u64].map(u64::to_le_bytes);
        let sums = [lengths.as_flattened(), &body, data].map(|part| {
            self.sum = xxh3_64_with_seed(part, self.sum);
            self.sum.to_le_bytes()
        });
        self.put(&[lengths.as_flattened(), &sums[0], &body, &sums[1]].concat())?;
        self.put(data)?;
        self.put(&sums[2])
    }

    fn put(&mut self, bytes: &[u8]) -> Result<()> {
        self.out.write_all(bytes).map_err(|error| match error.kind() {
            ErrorKind::BrokenPipe => Der::CANCELED.err("the pipe's reader has gone: see why the receiver has ended"),
            _ => Error::from(error).at("writing the stream"),
        })?;
        self.bytes += bytes.len() as u64;
        Ok(())
    }
}

/// The end of a frame, at which a [`Writer`] can go on.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct Mark {
    /// Bytes of the stream up to there.
    pub bytes: u64,
    sum: u64,
}

/// Reads a stream, and gives only frames that are intact, well-formed and in their place.
pub struct Reader<R> {
    input: R,
    sum: u64,
    bytes: u64,
    body: Vec<u8>,
    /// Keeps its length, so that it is not cleared for each frame.
    data: Vec<u8>,
    data_bytes: usize,
    /// How far the frames have come: 0 changes, 1 times, 2 attributes.
    section: u8,
}

impl<R: Read> Reader<R> {
    /// Reads the preamble and the first frame.
    ///
    /// # Errors
    /// `INVAL`: it is no stream; `NOTSUPPORTED`: one of another version; as [`Reader::read`].
    pub fn begin(input: R) -> Result<(Reader<R>, Begin)> {
        let (body, data) = (Vec::new(), Vec::new());
        let mut reader = Reader { input, sum: 0, bytes: 0, body, data, data_bytes: 0, section: 0 };
        let mut preamble = [0; 12];
        let filled = reader.fill(&mut preamble);
        if !MAGIC.starts_with(&preamble[..MAGIC.len().min(reader.bytes as usize)]) {
            return Err(Der::INVAL.err("this is no stream of `daos container send`; if it was compressed, unpack it"));
        }
        filled?;
        let version = u32::from_le_bytes(std::array::from_fn(|at| preamble[MAGIC.len() + at]));
        if version != VERSION {
            let text =
                format!("the stream has format {version}, and this release reads {VERSION}: use the sender's release");
            return Err(Der::NOTSUPPORTED.err(text));
        }
        reader.sum = xxh3_64(&preamble);
        match reader.frame()? {
            Frame::Begin(begin) => Ok((reader, begin)),
            _ => Err(reader.malformed("it lacks its beginning")),
        }
    }

    /// Reads the next frame; its data is [`Reader::data`] then.
    ///
    /// # Errors
    /// `TRUNC`: the stream ends too early; `CSUM`: it is damaged; `INVAL`: it breaks a rule of the format; what the input answers.
    pub fn read(&mut self) -> Result<Frame> {
        let frame = self.frame()?;
        match &frame {
            Frame::Begin(_) => return Err(self.malformed("it begins twice")),
            Frame::Changes { .. } => self.enter(0)?,
            Frame::Times(objects) if !objects.is_sorted_by(|one, next| order(one.0) < order(next.0)) => {
                return Err(self.malformed("objects are out of order"));
            }
            Frame::Times(_) => self.enter(1)?,
            Frame::Attribute { .. } => self.enter(2)?,
            Frame::End => match self.fill(&mut [0]) {
                Ok(()) => return Err(self.malformed("something follows its end; receive streams one by one")),
                Err(error) if error.code() == Der::TRUNC => {}
                Err(error) => return Err(error),
            },
        }
        Ok(frame)
    }

    fn enter(&mut self, section: u8) -> Result<()> {
        match std::mem::replace(&mut self.section, section) > section {
            true => Err(self.malformed("changes, times and attributes are out of order")),
            false => Ok(()),
        }
    }

    /// The data of the last frame.
    pub fn data(&self) -> &[u8] {
        &self.data[..self.data_bytes]
    }

    /// The end of the last frame.
    pub fn mark(&self) -> Mark {
        Mark { bytes: self.bytes, sum: self.sum }
    }

    fn frame(&mut self) -> Result<Frame> {
        let mut lengths = [[0; 8]; 2];
        self.fill(lengths.as_flattened_mut())?;
        self.verify(lengths.as_flattened())?;
        let [body_bytes, data_bytes] = lengths.map(u64::from_le_bytes);
        if body_bytes > BODY_MAX_BYTES || data_bytes > DATA_MAX_BYTES {
            return Err(self.malformed("a frame is too large"));
        }
        let (body, data) = (std::mem::take(&mut self.body), std::mem::take(&mut self.data));
        self.data_bytes = 0;
        self.body = self.part(body, body_bytes as usize)?;
        self.data = self.part(data, data_bytes as usize)?;
        self.data_bytes = data_bytes as usize;
        let Ok((frame, [])) = postcard::take_from_bytes::<Frame>(&self.body[..body_bytes as usize]) else {
            return Err(self.malformed("a frame can't be decoded"));
        };
        let expected = match &frame {
            Frame::Changes { entries, .. } => check_entries(entries).map_err(|why| self.malformed(why))?,
            _ => 0,
        };
        if expected != data_bytes {
            return Err(self.malformed("a frame has more or less data than its entries"));
        }
        Ok(frame)
    }

    /// Reads so many bytes to the beginning of a buffer, and their checksum.
    fn part(&mut self, mut buffer: Vec<u8>, bytes: usize) -> Result<Vec<u8>> {
        for at in (0..bytes).step_by(READ_STEP_BYTES) {
            let end = bytes.min(at + READ_STEP_BYTES);
            buffer.resize(buffer.len().max(end), 0);
            self.fill(&mut buffer[at..end])?;
        }
        self.verify(&buffer[..bytes])?;
        Ok(buffer)
    }

    fn verify(&mut self, part: &[u8]) -> Result<()> {
        let (mut stored, from) = ([0; 8], self.bytes - part.len() as u64);
        self.fill(&mut stored)?;
        self.sum = xxh3_64_with_seed(part, self.sum);
        if self.sum != u64::from_le_bytes(stored) && !cfg!(fuzzing) {
            let text = format!("the stream is damaged between bytes {from} and {}: send or copy it again", self.bytes);
            return Err(Der::CSUM.err(text));
        }
        Ok(())
    }

    fn fill(&mut self, mut room: &mut [u8]) -> Result<()> {
        while !room.is_empty() {
            match self.input.read(room) {
                Ok(0) => {
                    let text =
                        format!("the stream is cut after {} bytes: see whether its sender has failed", self.bytes);
                    return Err(Der::TRUNC.err(text));
                }
                Ok(count) => {
                    self.bytes += count as u64;
                    room = &mut room[count..];
                }
                Err(error) if error.kind() == ErrorKind::Interrupted => {}
                Err(error) => return Err(Error::from(error).at("reading the stream")),
            }
        }
        Ok(())
    }

    fn malformed(&self, why: &str) -> Error {
        Der::INVAL.err(format!("the stream is malformed before byte {}: {why}", self.bytes))
    }
}

/// That entries are in a sound order; the bytes of their data.
fn check_entries(entries: &[Entry]) -> std::result::Result<u64, &'static str> {
    // How many of object, dkey and akey are named, and where the akey's next extent may begin.
    let (mut depth, mut record, mut bytes, mut last) = (0, 0, 0u64, None);
    for entry in entries {
        let (needed, named) = match entry {
            Entry::Object { oid, .. } if last.replace(order(*oid)) >= last => {
                return Err("objects are out of order");
            }
            Entry::Object { .. } => (0, 1),
            Entry::Dkey { key, .. } | Entry::Akey { key, .. } if !(1..=KEY_MAX_BYTES).contains(&(key.len() as u64)) => {
                return Err("a key is empty or too long");
            }
            Entry::Dkey { .. } => (1, 2),
            Entry::Akey { .. } => {
                record = 0;
                (2, 3)
            }
            Entry::Value { .. } if record != 0 => return Err("an akey has a single value and extents"),
            Entry::Value { .. } => (3, 2),
            Entry::Extent { recx, .. } => {
                let end = recx.idx.checked_add(recx.nr).filter(|_| recx.nr > 0 && recx.idx >= record);
                record = end.ok_or("extents are empty, overflow or overlap")?;
                (3, 3)
            }
        };
        if depth < needed {
            return Err("an entry lacks its object or key");
        }
        (depth, bytes) = (named, bytes.saturating_add(entry.data_bytes()));
    }
    Ok(bytes)
}

/// What a receiver tells a sender that is to resume. As text it is `1-` and hexadecimal digits: the value in postcard encoding,
/// and the XXH3-64 of that.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct Token {
    /// What the stream was of.
    pub subject: Subject,
    /// What has arrived of it.
    pub position: Position,
}

impl Token {
    /// The token as one word.
    ///
    /// # Errors
    /// Never in practice.
    pub fn to_text(&self) -> Result<String> {
        let mut bytes = postcard::to_vec(self).map_err(|error| Der::MISC.err(format!("token: {error}")))?;
        bytes.extend(xxh3_64(&bytes).to_le_bytes());
        Ok(format!("{VERSION}-{}", hex::encode(&bytes)))
    }

    /// Reads such a word.
    ///
    /// # Errors
    /// `INVAL`: it is none, or not all of one.
    pub fn parse(text: &str) -> Result<Token> {
        let read = || {
            let digits = text.trim().strip_prefix(&format!("{VERSION}-"))?;
            let bytes = hex::decode(digits)?;
            let (value, sum) = bytes.split_last_chunk::<8>()?;
            (xxh3_64(value).to_le_bytes() == *sum).then(|| postcard::from_bytes(value).ok())?
        };
        read().ok_or_else(|| {
            Der::INVAL.err("this is no resume token: give all that `daos container receive --token` prints")
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use daos_common::Recx;

    const OBJECT: Entry = Entry::Object { oid: ObjectId { lo: 1, hi: 2 }, punched: false };

    fn begin() -> Begin {
        let snapshot = Snapshot { id: SnapshotId { cont: Uuid::from_u128(1), epoch: 9 }, name: "monday".into() };
        let (id, source, from) = (Uuid::from_u128(2), Uuid::from_u128(1), Position::Start);
        Begin { id, source, snapshot, base: None, from, objects: 1, classes: vec![7], props: Vec::new() }
    }

    fn place() -> Place {
        let anchor = DiffAnchor { dkey: b"d".to_vec(), akey: b"a".to_vec(), record: 5 };
        Place { objects: 0, oid: ObjectId { lo: 1, hi: 2 }, punched: false, group: 3, anchor }
    }

    fn below_keys(rest: &[Entry]) -> Vec<Entry> {
        let (dkey, akey) = (b"d".to_vec(), b"a".to_vec());
        [&[OBJECT, Entry::Dkey { key: dkey, punched: true }, Entry::Akey { key: akey, punched: false }], rest].concat()
    }

    fn extent(idx: u64, nr: u64, size: u64) -> Entry {
        Entry::Extent { recx: Recx { idx, nr }, size }
    }

    fn changes(entries: Vec<Entry>, data: &[u8]) -> (Frame, Vec<u8>) {
        (Frame::Changes { entries, next: place() }, data.to_vec())
    }

    fn frames() -> Vec<(Frame, Vec<u8>)> {
        vec![
            changes(below_keys(&[extent(0, 2, 0), extent(2, 3, 2)]), b"sixsix"),
            changes(below_keys(&[Entry::Value { size: 3 }]), b"abc"),
            (Frame::Times(vec![(place().oid, Some(Times { written: 8, keys_changed: 7 }))]), Vec::new()),
            (Frame::Attribute { name: "colour".into(), value: b"red".to_vec() }, Vec::new()),
            (Frame::End, Vec::new()),
        ]
    }

    /// The stream, and where each of `frames` begins.
    fn written(frames: &[(Frame, Vec<u8>)]) -> (Vec<u8>, Vec<usize>) {
        let (mut bytes, mut starts) = (Vec::new(), Vec::new());
        let mut writer = Writer::begin(&mut bytes, begin()).unwrap();
        for (frame, data) in frames {
            starts.push(writer.bytes() as usize);
            writer.write(frame, data).unwrap();
        }
        (bytes, starts)
    }

    fn read_all(bytes: &[u8]) -> Result<Vec<(Frame, Vec<u8>)>> {
        let (mut reader, first) = Reader::begin(bytes)?;
        assert_eq!(first, begin());
        let mut found: Vec<(Frame, Vec<u8>)> = Vec::new();
        while found.last().is_none_or(|last| last.0 != Frame::End) {
            found.push((reader.read()?, reader.data().to_vec()));
        }
        Ok(found)
    }

    /// Aim: a stream reads as it was written; with any bit flipped, cut anywhere, or with frames lost or doubled, it is refused.
    #[test]
    fn all_damage_is_noticed() {
        let (bytes, starts) = written(&frames());
        assert_eq!(read_all(&bytes).unwrap(), frames());
        for at in 0..bytes.len() {
            assert_eq!(read_all(&bytes[..at]).unwrap_err().code(), Der::TRUNC, "cut at {at}");
            for bit in 0..8 {
                let mut flipped = bytes.clone();
                flipped[at] ^= 1 << bit;
                let wanted = [Der::INVAL, Der::INVAL, Der::NOTSUPPORTED].get(at / 4).copied().unwrap_or(Der::CSUM);
                assert_eq!(read_all(&flipped).unwrap_err().code(), wanted, "bit {bit} of byte {at}");
            }
        }
        for (end, start) in [(starts[0], starts[1]), (starts[1], starts[0])] {
            assert_eq!(read_all(&[&bytes[..end], &bytes[start..]].concat()).unwrap_err().code(), Der::CSUM);
        }
        assert_eq!(read_all(&[&bytes[..], b"x"].concat()).unwrap_err().code(), Der::INVAL);
    }

    /// Aim: a writer that goes on behind a frame makes the stream that one writer would have.
    #[test]
    fn appending() {
        let (bytes, starts) = written(&frames());
        let mut cut = bytes[..starts[1]].to_vec();
        let (mut reader, _) = Reader::begin(&bytes[..]).unwrap();
        reader.read().unwrap();
        let mut writer = Writer::append(&mut cut, reader.mark());
        frames()[1..].iter().for_each(|(frame, data)| writer.write(frame, data).unwrap());
        assert_eq!(cut, bytes);
    }

    /// Aim: frames with right checksums that break a rule are refused.
    #[test]
    fn malformed_frames() {
        let value = Entry::Value { size: 1 };
        let wrong = [
            changes(vec![value.clone()], b"x"),
            changes(vec![OBJECT, OBJECT], b""),
            changes(vec![OBJECT, Entry::Dkey { key: Vec::new(), punched: true }], b""),
            changes(below_keys(&[value.clone(), value.clone()]), b"xx"),
            changes(below_keys(&[extent(0, 1, 1), value.clone()]), b"xx"),
            changes(below_keys(&[extent(0, 2, 0), extent(1, 2, 0)]), b""),
            changes(below_keys(&[extent(u64::MAX, 1, 0)]), b""),
            changes(below_keys(&[extent(0, 1 << 60, 16)]), b""),
            changes(below_keys(&[value]), b"xx"),
            (Frame::Times(vec![(place().oid, None); 2]), Vec::new()),
            (Frame::Begin(begin()), Vec::new()),
            (Frame::End, b"x".to_vec()),
        ];
        for frame in wrong {
            let (bytes, _) = written(&[frame.clone(), (Frame::End, Vec::new())]);
            assert_eq!(read_all(&bytes).unwrap_err().code(), Der::INVAL, "{frame:?}");
        }
        for at in [1, 2] {
            let mut late = frames();
            late.swap(at, at + 1);
            assert_eq!(read_all(&written(&late).0).unwrap_err().code(), Der::INVAL);
        }
    }

    /// Aim: a token is read back, also with a line end; no part of one is.
    #[test]
    fn tokens() {
        let token = Token { subject: begin().subject(), position: Position::In(place()) };
        let text = token.to_text().unwrap();
        assert_eq!(Token::parse(&format!("{text}\r\n")).unwrap(), token);
        assert!((0..text.len()).all(|end| Token::parse(&text[..end]).is_err()));
        assert!(Token::parse("1-ä0").is_err());
    }
}
