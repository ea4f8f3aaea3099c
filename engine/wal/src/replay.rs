//! Replay of the log after a start; [`crate::log`] has its format.
//!
//! The next group is written only when the last is durable. So a *torn* group is the last one, and its checksum says so; a *stale* one, of
//! an earlier round or of a store that had the space before, has another position or generation; one that a device brought out of *order*
//! doesn't continue the chain. Replay ends at the first that isn't good. If a good one follows it, that is damage, and is reported.
//!
//! Damage to the very last group, or to the data that it lists, can't be told from a crash while it was written. A checkpoint ends that
//! exposure within seconds.

use crate::data::{self, DataWrite};
use crate::log::{HEADER, Log, MAGIC, RECORD_HEAD};
use crate::media::Devices;
use crate::stats::Work;
use crate::superblock::Superblock;
use crate::{BLOCK, Media, damaged, fits, word};
use daos_common::Result;
use std::time::Instant;
use xxhash_rust::xxh3::xxh3_64;

/// Bytes read at once.
const WINDOW_BYTES: u64 = 4 << 20;
/// How far behind the end of a log a good group is looked for.
const SCAN_BYTES: u64 = 16 << 20;

/// A decoded header.
#[derive(Clone, Copy)]
struct Header {
    position: u64,
    bytes: u64,
    records: u64,
    previous: u64,
    body_sum: u64,
    sum: u64,
}

impl Header {
    fn decode(block: &[u8], generation: u64) -> Option<Header> {
        let sum = xxh3_64(block.get(..HEADER - 8)?);
        let sound = word(block, 0) == MAGIC && word(block, 8) == generation && fits(word(block, HEADER - 8), sum);
        let [position, bytes, records, previous, body_sum] = [16, 24, 32, 40, 48].map(|at| word(block, at));
        (sound && bytes >= BLOCK && bytes.is_multiple_of(BLOCK)).then_some(Header {
            position,
            bytes,
            records,
            previous,
            body_sum,
            sum,
        })
    }
}

/// Reads the ring in large pieces.
struct Reader<'a, M> {
    media: &'a M,
    ring: u64,
    generation: u64,
    start: u64,
    window: Vec<u8>,
}

impl<M: Media> Reader<'_, M> {
    /// `len` bytes at a position.
    async fn bytes(&mut self, position: u64, len: u64) -> Result<&[u8]> {
        let covered = position >= self.start && position + len <= self.start + self.window.len() as u64;
        if !covered {
            self.window.clear();
            self.start = position;
            let wanted = len.max(WINDOW_BYTES).min(self.ring);
            while (self.window.len() as u64) < wanted {
                let at = (position + self.window.len() as u64) % self.ring;
                let part = (wanted - self.window.len() as u64).min(self.ring - at).min(WINDOW_BYTES);
                self.window.extend_from_slice(&self.media.read(at, part as usize).await?);
            }
        }
        let at = (position - self.start) as usize;
        self.window.get(at..at + len as usize).ok_or_else(|| damaged("a group that is larger than the log"))
    }

    async fn header(&mut self, position: u64) -> Result<Option<Header>> {
        let generation = self.generation;
        let block = self.bytes(position, BLOCK).await?;
        Ok(Header::decode(block, generation).filter(|header| header.position == position))
    }

    /// That no good group follows the end of the log, where `broken` may be.
    async fn check_end(&mut self, end: u64, tail: u64, broken: Option<Header>) -> Result<()> {
        let limit = tail + self.ring;
        let mut at = end + BLOCK;
        let mut found = match broken {
            Some(header) if end + header.bytes < limit => {
                self.header(end + header.bytes).await?.filter(|next| next.previous == header.sum)
            }
            _ => None,
        };
        while found.is_none() && at < limit.min(end + SCAN_BYTES) {
            found = self.header(at).await?;
            at += BLOCK;
        }
        match found {
            None => Ok(()),
            Some(header) => Err(damaged(format!(
                "the log can't be read at position {end}, and goes on at {} with {} records",
                header.position, header.records
            ))),
        }
    }
}

/// A good group whose records wait until it is known that its data is there.
struct Unverified {
    header: Header,
    body: Vec<u8>,
    writes: Vec<DataWrite>,
}

/// Shows every record of a log in order, and opens it for more. All up to the position `durable` is known to have been durable.
///
/// # Errors
/// `IO`; `DF_INVAL`: it is damaged in the middle; what `apply` says.
pub(crate) async fn replay<M: Media>(
    devices: &Devices<M>,
    superblock: &Superblock,
    durable: u64,
    mut apply: impl FnMut(&[u8]) -> Result<()>,
) -> Result<Log> {
    let Superblock { generation, log_bytes: ring, tail, previous, .. } = *superblock;
    if !tail.is_multiple_of(BLOCK) || tail > u64::MAX / 2 {
        return Err(damaged(format!("replay can't begin at position {tail} of the log")));
    }
    let began = Instant::now();
    let mut reader = Reader { media: &devices.log, ring, generation, start: 0, window: Vec::new() };
    let (mut position, mut previous, mut records) = (tail, previous, 0);
    let mut last: Option<Unverified> = None;
    let broken = loop {
        if position - tail == ring {
            break None;
        }
        let room = ring - (position - tail);
        let follows = |header: &Header| header.previous == previous && header.bytes <= room;
        let Some(header) = reader.header(position).await?.filter(follows) else { break None };
        // Even a torn group shows that the one before it was durable.
        if let Some(before) = last.take() {
            each_record(&before.body, before.header.records, &mut apply)?;
        }
        let body = &reader.bytes(position, header.bytes).await?[HEADER..];
        if !fits(header.body_sum, xxh3_64(body)) {
            break Some(header);
        }
        match data::listed(each_record(body, header.records, &mut |_| Ok(()))?)? {
            writes if writes.is_empty() => drop(each_record(body, header.records, &mut apply)?),
            writes => last = Some(Unverified { header, body: body.to_vec(), writes }),
        }
        position += header.bytes;
        previous = header.sum;
        records += header.records;
    };
    reader.check_end(position, tail, broken).await?;
    if position < durable {
        return Err(damaged(format!("the log ends at {position}, but the checkpoint shows changes up to {durable}")));
    }
    if let Some(Unverified { header, body, writes }) = &last {
        let data = devices.data.as_ref().ok_or_else(|| damaged("the log names a data tier, but there is none"))?;
        // An old copy of the data device lacks acknowledged data too. Its records stay, so that reads fail their checksums and repair it.
        if position <= durable || data.is_rolled_back() || data::are_whole(data, writes).await? {
            each_record(body, header.records, &mut apply)?;
            // If only the store was closed, both may still be in a device's cache.
            data.flush().await?;
            devices.log.flush().await?;
        } else {
            tracing::warn!("the last {} changes of a store lack their data, and are dropped", header.records);
            (position, previous, records) = (header.position, header.previous, records - header.records);
        }
    }
    if records > 0 {
        tracing::info!(records, bytes = position - tail, "replayed the metadata log of a store");
    }
    let log = Log::at(ring, generation, (tail, position), previous);
    log.stats.borrow_mut().replay = Work { count: records, bytes: position - tail, took: began.elapsed() };
    // An empty group makes the verdict final, whatever is written to the data tier from now on. Every group leaves room for one.
    if (last.is_some() || broken.is_some()) && position - tail < ring {
        log.write_group(devices).await?;
    }
    Ok(log)
}

/// Shows the records of a group; what is behind them.
fn each_record<'a>(mut body: &'a [u8], records: u64, apply: &mut impl FnMut(&[u8]) -> Result<()>) -> Result<&'a [u8]> {
    for _ in 0..records {
        let len = usize::try_from(word(body, 0)).unwrap_or(usize::MAX);
        let cut = || damaged("a record ends outside of its group");
        let record = body.get(RECORD_HEAD..).and_then(|rest| rest.get(..len)).ok_or_else(cut)?;
        apply(record)?;
        body = &body[RECORD_HEAD + len..];
    }
    Ok(body)
}
