//! Extent coalescing, a step of aggregation: adjacent small extents become one.
//!
//! Small writes one behind the other leave an extent each: an entry, space rounded up to units, a checksum. Where several
//! such neighbours show whole, they become one. It gets the latest version of theirs: nothing that a reader may still see
//! lies between, since whatever is newer and overlaps would hide a part of them.
//!
//! Cost: the data is copied. An extent is joined only with at least as much as itself, up to [`JOINED_MAX_BYTES`], so that
//! a byte is copied a few times at most, however many passes there are. Extents on the data tier stay as they are: their
//! data can't be read here.

use crate::index::btree::{ExtentTree, Probe};
use crate::index::checksums;
use crate::index::checksums::Row;
use crate::index::evtree::{Data, free_entries};
use crate::media::bytes::Mem;
use crate::media::record::Record;
use crate::media::run::Room;
use crate::media::tx::{State, Tx, set_record_word};
use daos_common::checksum::{Kind, chunks};
use daos_common::{Der, Result};

/// Most bytes of a joined extent.
const JOINED_MAX_BYTES: u64 = 64 << 10;
/// Bytes of a chunk with a checksum where none of the extents says how many: each was less than one.
const CHUNK_BYTES: u64 = 32 << 10;

/// Neighbours that are to become one extent, as they are found in order.
#[derive(Default)]
pub(crate) struct Neighbours {
    done: Vec<Vec<[u64; 6]>>,
    open: Vec<[u64; 6]>,
    bytes: u64,
    largest: u64,
    /// To be copied for all that is in `done`.
    pub(crate) copied: u64,
}

impl Neighbours {
    /// Notes an extent of which all shows.
    pub(crate) fn add(&mut self, entry: &[u64; 6], record_bytes: u64) {
        let bytes = (entry[4] - entry[0]).saturating_mul(record_bytes);
        if !matches!(Data::decode(entry[3]), Data::Arena(_)) || bytes > JOINED_MAX_BYTES / 2 {
            return self.close();
        }
        if self.open.last().is_some_and(|last| last[4] != entry[0]) || self.bytes + bytes > JOINED_MAX_BYTES {
            self.close();
        }
        self.open.push(*entry);
        self.bytes += bytes;
        self.largest = self.largest.max(bytes);
    }

    fn close(&mut self) {
        let open = std::mem::take(&mut self.open);
        if open.len() > 1 && self.largest * 2 <= self.bytes {
            self.done.push(open);
            self.copied += self.bytes;
        }
        (self.bytes, self.largest) = (0, 0);
    }

    /// Joins what was found, each group in a transaction of its own. A full store and damaged data are left as they are.
    /// Returns whether there was damaged data.
    ///
    /// # Errors
    /// `DF_INVAL`; `IO`.
    pub(crate) fn join(mut self, state: &mut State, akey: u64) -> Result<bool> {
        self.close();
        let mut met_damage = false;
        for group in &self.done {
            match join(state, akey, group) {
                Err(error) if error.code() == Der::CSUM => {
                    tracing::error!("extents are not joined: {error}");
                    met_damage = true;
                }
                Err(error) if error.code() == Der::NOSPACE => break,
                other => other?,
            }
        }
        Ok(met_damage)
    }
}

/// The data of neighbours in a row, verified, and what its checksums are to be like.
struct Whole {
    data: Vec<u8>,
    sums: Option<(Kind, u64)>,
}

fn read(mem: &impl Mem, group: &[[u64; 6]], record_bytes: u64) -> Result<Whole> {
    let mut whole = Whole { data: Vec::new(), sums: None };
    for entry in group {
        let (lo, hi) = (entry[0], entry[4]);
        let Data::Arena(off) = Data::decode(entry[3]) else { continue };
        let data = mem.view(off, (hi - lo) * record_bytes)?;
        if let Some(row) = Row::read(mem, entry[5])? {
            let mut at = lo;
            while at < hi {
                let (from, to) = row.chunk((lo, hi), at);
                let mut found = Vec::new();
                let bytes = ((from - lo) * record_bytes) as usize..((to - lo) * record_bytes) as usize;
                row.kind.sum(&data[bytes], &mut found);
                if found != row.of_record(lo, at)? {
                    return Err(Der::CSUM.err(format!("records {from}..{to} are damaged")));
                }
                at = to;
            }
            let chunk = whole.sums.map_or(u64::MAX, |(_, chunk)| chunk).min(row.chunk_records);
            whole.sums = Some((row.kind, chunk));
        }
        whole.data.extend_from_slice(data);
    }
    Ok(whole)
}

fn join(state: &mut State, akey: u64, group: &[[u64; 6]]) -> Result<()> {
    let (Some(first), Some(last)) = (group.first(), group.last()) else { return Ok(()) };
    let akey = Record::read(&state.arena, akey)?;
    let whole = read(&state.arena, group, akey.extra)?;
    let (lo, hi) = (first[0], last[4]);
    let mut tx = Tx::begin(state, Room::Rebuild)?;
    let mut root = akey.root;
    for entry in group {
        let probe = Probe::exact([entry[0], entry[1], entry[2]]);
        if let Some(cursor) = ExtentTree::seek(&tx, root, &probe)? {
            ExtentTree::remove(&mut tx, &mut root, &cursor)?;
        }
    }
    free_entries(&mut tx, group, akey.extra)?;
    let off = tx.alloc(whole.data.len() as u64)?;
    tx.write_new(off, &whole.data)?;
    tx.tally().add_data(whole.data.len() as u64);
    let sums = match whole.sums {
        None => checksums::NONE,
        Some((kind, chunk)) => {
            let chunk = if chunk == u64::MAX { (CHUNK_BYTES / akey.extra).max(1) } else { chunk };
            let mut sums = Vec::new();
            for part in chunks(lo, hi, chunk) {
                let start = ((part.idx - lo) * akey.extra) as usize;
                kind.sum(&whole.data[start..start + (part.nr * akey.extra) as usize], &mut sums);
            }
            checksums::store(&mut tx, kind, chunk, &sums)?
        }
    };
    // Inverted: the least is the latest.
    let version = group.iter().map(|entry| (entry[1], entry[2])).min().unwrap_or_default();
    let entry = [lo, version.0, version.1, off, hi, sums];
    ExtentTree::insert(&mut tx, &mut root, &Probe::exact([lo, version.0, version.1]), entry)?;
    set_record_word(&mut tx, akey.off, Record::ROOT, root)?;
    tx.commit()
}
