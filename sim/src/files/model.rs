//! A file that one client at a time changes, beside a model of it.

use super::volume::{CHUNK_BYTES, Volume};
use daos_client::api::array::Range;
use daos_client::{Array, View};
use daos_common::{Der, ObjectId, Result};
use rand::RngExt;
use rand::rngs::StdRng;

const CHUNK: usize = CHUNK_BYTES as usize;
/// Enough for each reach that a small pool has.
const FILE_BYTES: usize = 6 * CHUNK;

#[derive(Clone)]
pub(crate) struct Modelled {
    pub(super) oid: ObjectId,
    /// Zeros in holes and past the end.
    bytes: Vec<u8>,
    /// 1 for each byte that is stored.
    stored: Vec<u8>,
    pub(super) is_removed: bool,
}

impl Modelled {
    pub(super) fn new(oid: ObjectId) -> Modelled {
        Modelled { oid, bytes: vec![0; FILE_BYTES], stored: vec![0; FILE_BYTES], is_removed: false }
    }

    fn size(&self) -> usize {
        memchr::memrchr(1, &self.stored).map_or(0, |last| last + 1)
    }

    /// Writes a byte to a range, or punches it with 0.
    fn fill(&mut self, range: std::ops::Range<usize>, byte: u8) {
        self.bytes[range.clone()].fill(byte);
        self.stored[range].fill(byte.min(1));
    }

    /// After an error the model no longer holds.
    pub(super) async fn change(&mut self, volume: &Volume<'_>, random: &mut StdRng) -> Result<()> {
        let (oid, size, byte) = (self.oid, self.size(), random.random_range(1..=u8::MAX));
        let chunk = match random.random_range(0..5) {
            0 => random.random_range(0..FILE_BYTES / CHUNK),
            1 => 0,
            _ => size.saturating_sub(1) / CHUNK,
        };
        let (start, limit) = (chunk * CHUNK + random.random_range(0..CHUNK), 1 << random.random_range(8..15));
        let range = start..FILE_BYTES.min(start + random.random_range(1..limit));
        let choice = random.random_range(0..16);
        tracing::info!("file {oid} of {size} bytes: change {choice} of {range:?}");
        match choice {
            0 => {
                self.fill(0..FILE_BYTES, 0);
                self.is_removed = true;
                if random.random() { volume.remove(oid).await } else { volume.unlink(oid).await }
            }
            1 => {
                self.fill(start + 1..FILE_BYTES, 0);
                self.stored[start] = 1;
                volume.open(oid)?.set_size(volume.context, View::Newest, start as u64 + 1).await
            }
            2..4 => {
                let range = if random.random() { chunk * CHUNK..start + 1 } else { start..(chunk + 1) * CHUNK };
                let ranges = [Range { index: range.start as u64, cells: range.len() as u64 }];
                self.fill(range, 0);
                volume.open(oid)?.punch(volume.context, View::Newest, &ranges).await
            }
            // Leaves a chunk only its newest write, which some shards may not know of.
            7 => {
                let kept = start..(start + 10).min((chunk + 1) * CHUNK);
                let around = [chunk * CHUNK..start, kept.end..(chunk + 1) * CHUNK]
                    .map(|it| Range { index: it.start as u64, cells: it.len() as u64 });
                self.fill(chunk * CHUNK..(chunk + 1) * CHUNK, 0);
                self.fill(kept.clone(), byte);
                volume.write(oid, &View::Newest, start as u64, &mut self.bytes[kept]).await?;
                volume.open(oid)?.punch(volume.context, View::Newest, &around).await
            }
            4..7 if size + range.len() <= FILE_BYTES => {
                self.fill(size..size + range.len(), byte);
                self.expect("the offset of an append", volume.append(oid, &mut vec![byte; range.len()]).await?, size)
            }
            _ => {
                self.fill(range.clone(), byte);
                volume.write(oid, &View::Newest, start as u64, &mut self.bytes[range]).await
            }
        }
    }

    /// Compares it with the model. Of a removed file no bytes may be left.
    pub(crate) async fn check(&self, volume: &Volume<'_>, view: &View) -> Result<()> {
        let (mut bytes, size) = (vec![0; FILE_BYTES], self.size());
        self.expect("the length of a read", volume.read(self.oid, view, &mut bytes).await?, size)?;
        if bytes != self.bytes {
            let at = bytes.iter().zip(&self.bytes).take_while(|(found, expected)| found == expected).count();
            return self.expect(&format!("byte {at}"), bytes[at].into(), self.bytes[at].into());
        }
        let stat = match view {
            View::Newest if !self.is_removed => volume.stat(self.oid).await?,
            _ => Array::stat_each(volume.context, view, &[volume.open(self.oid)?]).await?[0],
        };
        self.expect("the size", stat.size, size)?;
        self.expect("the number of stored bytes", stat.stored, memchr::memchr_iter(1, &self.stored).count())
    }

    fn expect(&self, what: &str, found: u64, expected: usize) -> Result<()> {
        match found == expected as u64 {
            true => Ok(()),
            false => Err(Der::MISMATCH.err(format!("file {}: {what} is {found}, not {expected}", self.oid))),
        }
    }
}
