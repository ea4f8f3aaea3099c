//! The record of an entry of the DTX table.
//!
//! | word | field |
//! |---|---|
//! | 0 | bytes that follow; in the top 32 bits the state: 1 prepared, 2 committed; plus 4 in a slot |
//! | 1 | epoch |
//! | 2 | number of runs |
//! | 3 | XXH3-64 of the three words and of what follows; in a slot only of what follows |
//!
//! The runs follow, each as first unit and number of units, and then the caller's body. The top bits of the number tell what a run is:
//!
//! | bit | run |
//! |---|---|
//! | none | arena space that the commit will need |
//! | 63 | data on the data tier |
//! | 62 | data in the arena |
//! | 61 | the next fragment of the scattered run before it; since format 9 |
//!
//! Since format 9 a record with the state 3 is a page of [`SLOTS`] slots, which follow it. Its UUID is 2^64-1 and its address. A slot has a
//! record of zeros, or an entry with its UUID behind the body.

use crate::index::root::UuidEntry;
use crate::media::address::Addr;
use crate::media::allocator::Promise;
use crate::media::bytes::{Mem, damaged, word};
use crate::media::record::{self, RECORD_BYTES};
use crate::media::run::{Run, Tier};
use crate::media::scatter::{Fragment, is_scattered};
use crate::media::tx::Tx;
use crate::media::version::Hlc;
use daos_common::{Der, Result};
use uuid::Uuid;
use xxhash_rust::xxh3::{Xxh3, xxh3_64};

const RUN_BYTES: usize = 16;
const BLOB_DATA: u64 = 1 << 63;
const ARENA_DATA: u64 = 1 << 62;
const FRAGMENT: u64 = 1 << 61;
const KIND: u64 = BLOB_DATA | ARENA_DATA | FRAGMENT;
const PAGE: u64 = 3;
const IN_SLOT: u64 = 4;
/// Slots of a page.
pub(super) const SLOTS: usize = 8;
const SLOT_BYTES: u64 = 512;
const PAGE_HEAD: u64 = (PAGE << 32) | (SLOTS as u64 * SLOT_BYTES);
const UUID_BYTES: usize = 16;

/// What is known of a transaction.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum TxState {
    /// It can be committed, and waits for the outcome.
    Prepared = 1,
    /// Its writes stand.
    Committed = 2,
}

/// A page of slots, as the container's tree has it.
#[derive(Clone, Copy)]
pub(super) struct Page(pub(super) UuidEntry);

impl Page {
    pub(super) fn of(linked: UuidEntry) -> Option<Page> {
        (linked.uuid.as_u64_pair() == (u64::MAX, linked.record.get())).then_some(Page(linked))
    }

    /// # Errors
    /// `NOSPACE`.
    pub(super) fn create(tx: &mut Tx<'_>) -> Result<Page> {
        let record = tx.alloc(RECORD_BYTES + SLOTS as u64 * SLOT_BYTES)?;
        let page = Page(UuidEntry { uuid: Uuid::from_u64_pair(u64::MAX, record.get()), record });
        tx.write_new(record, &record::encode([PAGE_HEAD, 0, 0, 0]))?;
        page.slots().try_for_each(|slot| tx.write_new(slot, &record::encode([0; 4]))).map(|()| page)
    }

    pub(super) fn slots(self) -> impl Iterator<Item = Addr> {
        (0..SLOTS as u64).map(move |index| self.0.record.plus(RECORD_BYTES + index * SLOT_BYTES))
    }
}

/// An entry that is to be written.
pub(super) struct Content<'a> {
    pub(super) uuid: Uuid,
    pub(super) epoch: Hlc,
    /// The space of a prepared one; `None` if it is committed.
    pub(super) promise: Option<&'a Promise>,
    pub(super) body: &'a [u8],
}

impl Content<'_> {
    fn runs(&self) -> usize {
        self.promise.map_or(0, |it| it.room.len() + it.data.len() + it.fragments.len())
    }

    fn slot_tail_bytes(&self) -> usize {
        self.runs() * RUN_BYTES + self.body.len() + UUID_BYTES
    }

    pub(super) fn fits_slot(&self) -> bool {
        RECORD_BYTES + self.slot_tail_bytes() as u64 <= SLOT_BYTES
    }

    fn state(&self) -> TxState {
        self.promise.map_or(TxState::Committed, |_| TxState::Prepared)
    }

    #[inline]
    fn slot_record(&self, tail: &[u8]) -> [u8; RECORD_BYTES as usize] {
        let head = tail.len() as u64 | (self.state() as u64 | IN_SLOT) << 32;
        record::encode([head, self.epoch.0, self.runs() as u64, xxh3_64(tail)])
    }

    /// Puts a committed entry into the slot of its prepared one. All of it is logged: that one has to survive a crash before the commit.
    ///
    /// # Errors
    /// `DF_INVAL`.
    pub(super) fn replace(&self, tx: &mut Tx<'_>, prepared: &DtxRecord) -> Result<()> {
        assert!(
            prepared.is_in_slot && self.fits_slot() && self.promise.is_none(),
            "a committed entry stays within its slot"
        );
        let (mut slot, len) = ([0; SLOT_BYTES as usize], RECORD_BYTES as usize + self.slot_tail_bytes());
        let (record, tail) = slot[..len].split_at_mut(RECORD_BYTES as usize);
        tail[..self.body.len()].copy_from_slice(self.body);
        tail[self.body.len()..].copy_from_slice(self.uuid.as_bytes());
        record.copy_from_slice(&self.slot_record(tail));
        tx.log_words(prepared.entry.record, &slot[..len.next_multiple_of(8)])
    }

    /// Writes it to a free slot, or else to a new record.
    ///
    /// # Errors
    /// `NOSPACE`; `INVAL`: it has 4 GiB, or a UUID of those of pages.
    pub(super) fn store(&self, tx: &mut Tx<'_>, slot: Option<Addr>) -> Result<UuidEntry> {
        let Content { uuid, epoch: Hlc(epoch), .. } = *self;
        if uuid.as_u64_pair().0 == u64::MAX {
            return Err(Der::INVAL.err(format!("the transaction ID {uuid} is reserved")));
        }
        let mut tail = Vec::with_capacity(self.slot_tail_bytes());
        self.promise.map_or(Ok(()), |promise| encode_runs(tx, promise, &mut tail))?;
        assert_eq!(tail.len(), self.runs() * RUN_BYTES, "a promise has the fragments of its data");
        tail.extend_from_slice(self.body);
        let (state, runs) = (self.state() as u64, self.runs() as u64);
        if let Some(record) = slot {
            assert!(self.fits_slot(), "an entry stays within its slot");
            tail.extend_from_slice(uuid.as_bytes());
            tx.write_new(record.plus(RECORD_BYTES), &tail)?;
            tx.log_words(record, &self.slot_record(&tail))?;
            return Ok(UuidEntry { uuid, record });
        }
        let len = u32::try_from(tail.len())
            .map_err(|_| Der::INVAL.err(format!("an entry of {} bytes for a transaction", tail.len())))?;
        let head = u64::from(len) | state << 32;
        Ok(UuidEntry { uuid, record: tx.new_record([head, epoch, runs, checksum([head, epoch, runs], &tail)], &tail)? })
    }
}

fn encode_runs(tx: &Tx<'_>, promise: &Promise, tail: &mut Vec<u8>) -> Result<()> {
    let mut push =
        |run: Run, kind: u64| tail.extend_from_slice([run.unit, run.units | kind].map(u64::to_le_bytes).as_flattened());
    promise.room.iter().for_each(|run| push(*run, 0));
    for run in &promise.data {
        push(*run, if run.tier == Tier::Blob { BLOB_DATA } else { ARENA_DATA });
        if is_scattered(*run) {
            tx.fragments(*run)?.iter().for_each(|fragment| push(fragment.stored, FRAGMENT));
        }
    }
    Ok(())
}

/// An entry as it was read. All functions fail with `DF_INVAL` on damage.
#[derive(Clone, Copy)]
pub(crate) struct DtxRecord {
    pub(crate) entry: UuidEntry,
    pub(crate) state: TxState,
    pub(crate) epoch: Hlc,
    pub(super) is_in_slot: bool,
}

/// What follows the record of an entry.
struct Tail<'m> {
    runs: &'m [u8],
    body: &'m [u8],
    uuid: Uuid,
}

impl DtxRecord {
    /// Reads one without verifying its runs and its body.
    #[inline]
    pub(super) fn read_header(mem: &impl Mem, entry: UuidEntry) -> Result<DtxRecord> {
        let [head, epoch, ..] = record::read(mem, entry.record)?;
        let state = match (head >> 32) & !IN_SLOT {
            1 => TxState::Prepared,
            2 => TxState::Committed,
            other => return Err(damaged(format!("the transaction at offset {} is in state {other}", entry.record))),
        };
        Ok(DtxRecord { entry, state, epoch: Hlc(epoch), is_in_slot: (head >> 32) & IN_SLOT != 0 })
    }

    /// The verified entries that one of the container's tree stands for: itself, or those in its slots.
    pub(crate) fn all_in(mem: &impl Mem, linked: UuidEntry) -> Result<Vec<DtxRecord>> {
        let page = Page::of(linked);
        let misplaced =
            |record| damaged(format!("the record at offset {record} doesn't fit its place among the transactions"));
        let read = |record| {
            let found = DtxRecord::read_header(mem, UuidEntry { record, ..linked })?;
            if found.is_in_slot != page.is_some() {
                return Err(misplaced(record));
            }
            Ok(DtxRecord { entry: UuidEntry { uuid: found.tail(mem)?.uuid, record }, ..found })
        };
        let Some(page) = page else { return Ok(vec![read(linked.record)?]) };
        if record::read(mem, linked.record)?[0] != PAGE_HEAD {
            return Err(misplaced(linked.record));
        }
        page.slots().filter(|slot| !record::read(mem, *slot).is_ok_and(|words| words == [0; 4])).map(read).collect()
    }

    pub(super) fn clear_slot(&self, tx: &mut Tx<'_>) -> Result<()> {
        tx.log_words(self.entry.record, &record::encode([0; 4]))
    }

    /// Bytes of an entry's allocation, even if its body is damaged.
    pub(crate) fn stored_bytes(mem: &impl Mem, entry: UuidEntry) -> Result<u64> {
        Ok(RECORD_BYTES + (record::read(mem, entry.record)?[0] & 0xffff_ffff))
    }

    pub(crate) fn free(tx: &mut Tx<'_>, entry: UuidEntry) -> Result<()> {
        DtxRecord::stored_bytes(tx, entry).map(|bytes| tx.free(entry.record, bytes))
    }

    pub(crate) fn body<'m>(&self, mem: &'m impl Mem) -> Result<&'m [u8]> {
        Ok(self.tail(mem)?.body)
    }

    /// The space that it holds.
    pub(crate) fn promise(&self, mem: &impl Mem) -> Result<Promise> {
        let (mut promise, mut next_virtual) = (Promise::default(), 0);
        for run in self.tail(mem)?.runs.as_chunks::<RUN_BYTES>().0 {
            let (unit, units) = (word(run, 0), word(run, 8) & !KIND);
            match word(run, 8) & KIND {
                0 => promise.room.push(Run { tier: Tier::Arena, unit, units }),
                ARENA_DATA => promise.data.push(Run { tier: Tier::Arena, unit, units }),
                BLOB_DATA => {
                    promise.data.push(Run { tier: Tier::Blob, unit, units });
                    next_virtual = unit;
                }
                FRAGMENT => {
                    promise.fragments.push(Fragment::new(next_virtual, unit, units));
                    next_virtual = next_virtual.saturating_add(units);
                }
                _ => return Err(damaged(format!("transaction {} holds space of an unknown kind", self.entry.uuid))),
            }
        }
        Ok(promise)
    }

    fn tail<'m>(&self, mem: &'m impl Mem) -> Result<Tail<'m>> {
        let [head, epoch, runs, sum] = record::read(mem, self.entry.record)?;
        let all = mem.at(self.entry.record.plus(RECORD_BYTES), head & 0xffff_ffff)?;
        let bad = || damaged(format!("the transaction at offset {} (checksum)", self.entry.record));
        let (made, (rest, uuid)) = match self.is_in_slot {
            true => (xxh3_64(all), all.split_last_chunk().ok_or_else(bad)?),
            false => (checksum([head, epoch, runs], all), (all, self.entry.uuid.as_bytes())),
        };
        let parts = rest.split_at_checked(runs as usize * RUN_BYTES).filter(|_| made == sum || cfg!(fuzzing));
        parts.map(|(runs, body)| Tail { runs, body, uuid: Uuid::from_bytes(*uuid) }).ok_or_else(bad)
    }
}

fn checksum(words: [u64; 3], tail: &[u8]) -> u64 {
    let mut sum = Xxh3::new();
    sum.update(words.map(u64::to_le_bytes).as_flattened());
    sum.update(tail);
    sum.digest()
}
