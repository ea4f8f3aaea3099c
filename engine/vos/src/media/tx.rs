//! Local transactions: changes are collected in DRAM, then redo-logged and applied atomically.
//!
//! A block (node, record, line of a space map) is changed in a copy; [`Tx::commit`] compares what was changed of the copies with
//! the arena and logs the words that differ. New blocks are stored straight to their place before the log is, since nothing
//! reachable points to them yet; those that are whole from the beginning have no copy at all. Reads through the transaction see its copies.

use super::address::Addr;
use super::allocator::Allocator;
use super::arena::Arena;
use super::arena::format::UNIT;
use super::arena::log::{Commit, LogBody};
use super::bitmap;
use super::bitmap::{LINE_UNITS, flip};
use super::bytes::Mem;
use super::dkey_hints::DkeyHints;
use super::free_list::Near;
use super::run::{Room, Run, Tier};
use super::scatter::{Fragment, is_scattered};
use super::tally::{Account, Tally};
use super::version::{Hlc, Seq, Version};
use super::wal::{Touched, Unsettled, key_of};
use crate::media::bytes;
use crate::media::record;
use crate::media::record::RECORD_BYTES;
use crate::types::{Format, TierBytes};
use daos_common::{Der, Epoch, Result, UnitOid};
use std::cell::Cell;
use std::rc::Rc;

struct Block {
    off: u64,
    start: usize,
    len: usize,
    fresh: bool,
    live: bool,
    /// Lines of 64 bytes that may differ from the arena, a bit for each.
    changed: u64,
}

/// Bytes of a line of a block, and its words.
pub(crate) const LINE_BYTES: usize = 64;
const LINE_WORDS: usize = LINE_BYTES / 8;

/// A block to change.
pub(crate) struct BlockMut<'a> {
    pub(crate) bytes: &'a mut [u8],
    /// Lines of 64 bytes that were changed, a bit for each: what isn't marked doesn't get to the arena, unless the block is new.
    pub(crate) changed: &'a mut u64,
}

/// What a transaction has collected; kept between transactions for its memory.
#[derive(Default)]
pub(crate) struct Pending {
    bytes: Vec<u8>,
    blocks: Vec<Block>,
    /// Open addressing: number of the block plus one, 0 for none.
    index: Vec<u32>,
    taken: Vec<Run>,
    freed: Vec<Run>,
    direct: Vec<(u64, u64)>,
    body: LogBody,
    /// For a WAL: what was stored straight to its place.
    in_place: LogBody,
    /// The newest epoch that the transaction writes at; 0 for none.
    epoch: Epoch,
    resumes_tracking: bool,
    touched: Touched,
    /// New dkeys for the index, by their hashes.
    dkeys: Vec<(u64, Addr)>,
    /// Changes of usage since the last [`Tx::charge`], and those before it that count.
    tally: Tally,
    charges: Vec<(Account, Tally)>,
}

impl Pending {
    const SLOTS: usize = 32;

    fn clear(&mut self) {
        self.bytes.clear();
        self.blocks.clear();
        self.index.clear();
        self.taken.clear();
        self.freed.clear();
        self.direct.clear();
        self.body.clear();
        self.in_place.clear();
        self.epoch = 0;
        self.resumes_tracking = false;
        self.touched.keys.clear();
        self.touched.nothing = false;
        self.dkeys.clear();
        self.tally = Tally::default();
        if !self.charges.is_empty() {
            self.charges.clear();
        }
    }

    /// The slot of a block: where it is, or where it would go.
    #[inline]
    fn slot(&self, off: u64) -> usize {
        let mask = self.index.len() - 1;
        let mut slot = ((off >> 4).wrapping_mul(0x9e37_79b9_7f4a_7c15) >> 40) as usize & mask;
        while self.index[slot] != 0 && self.blocks[self.index[slot] as usize - 1].off != off {
            slot = (slot + 1) & mask;
        }
        slot
    }

    #[inline]
    fn find(&self, off: u64) -> Option<usize> {
        if self.blocks.is_empty() {
            return None;
        }
        let number = self.index[self.slot(off)].checked_sub(1)? as usize;
        self.blocks[number].live.then_some(number)
    }

    /// Adds a new block of `len` zero bytes.
    fn add_fresh(&mut self, off: u64, len: usize) {
        self.add(off, len, true);
        self.bytes.resize(self.bytes.len() + len, 0);
    }

    /// Adds a block whose `len` bytes the caller puts behind those of the others.
    fn add(&mut self, off: u64, len: usize, fresh: bool) -> usize {
        if (self.blocks.len() + 1) * 2 > self.index.len() {
            let size = (self.index.len() * 2).max(Pending::SLOTS);
            self.index.clear();
            self.index.resize(size, 0);
            for number in 0..self.blocks.len() {
                let slot = self.slot(self.blocks[number].off);
                self.index[slot] = number as u32 + 1;
            }
        }
        let number = self.blocks.len();
        let start = self.bytes.len();
        let slot = self.slot(off);
        self.blocks.push(Block { off, start, len, fresh, live: true, changed: 0 });
        self.index[slot] = number as u32 + 1;
        number
    }

    fn kill(&mut self, off: u64) -> bool {
        match self.find(off) {
            Some(number) => {
                self.blocks[number].live = false;
                self.blocks[number].fresh
            }
            None => false,
        }
    }
}

/// One transaction. Dropped without [`Tx::commit`], nothing happened.
pub(crate) struct Tx<'a> {
    state: &'a mut State,
    keep: u64,
    committed: bool,
}

impl Mem for Tx<'_> {
    #[inline]
    fn view(&self, off: u64, len: u64) -> Result<&[u8]> {
        let pending = &self.state.pending;
        match pending.find(off) {
            Some(number) => {
                let block = &pending.blocks[number];
                pending.bytes[block.start..block.start + block.len]
                    .get(..len as usize)
                    .ok_or_else(|| bytes::damaged("a block is larger than it was written"))
            }
            None => self.state.arena.view(off, len),
        }
    }

    #[inline]
    fn view_up_to(&self, off: u64, most: u64) -> Result<&[u8]> {
        let pending = &self.state.pending;
        match pending.find(off) {
            Some(number) => {
                let block = &pending.blocks[number];
                Ok(&pending.bytes[block.start..block.start + block.len])
            }
            None => self.state.arena.view_up_to(off, most),
        }
    }

    #[inline]
    fn prefetch(&self, off: u64, len: u64) {
        self.state.arena.prefetch(off, len);
    }
}

impl Drop for Tx<'_> {
    fn drop(&mut self) {
        if !self.committed {
            let taken = std::mem::take(&mut self.state.pending.taken);
            for run in &taken {
                self.state.space.give(*run);
            }
            self.state.pending.taken = taken;
        }
        self.state.pending.clear();
    }
}

impl<'a> Tx<'a> {
    /// Begins one that may use this much of the arena.
    ///
    /// # Errors
    /// `IO`: an earlier commit failed half-way on the medium.
    pub(crate) fn begin(state: &'a mut State, room: Room) -> Result<Tx<'a>> {
        if state.failed {
            return Err(Der::IO.err("an earlier write to the store's medium failed; restart the engine"));
        }
        let Pending { blocks, taken, freed, .. } = &state.pending;
        assert!(blocks.is_empty() && taken.is_empty() && freed.is_empty(), "a transaction has left changes behind");
        let keep = state.space.kept(room);
        Ok(Tx { state, keep, committed: false })
    }

    /// The first of the 65536 versions that this transaction may write at an epoch; above those of every earlier one.
    pub(crate) fn version(&self, epoch: Hlc) -> Version {
        Version { epoch, seq: Seq((self.state.seq + 1) << 16) }
    }

    /// The format that it has to write.
    #[inline]
    pub(crate) fn format(&self) -> Format {
        self.state.format()
    }

    /// As [`Allocator::fragments`].
    pub(crate) fn fragments(&self, run: Run) -> Result<Vec<Fragment>> {
        self.state.space.fragments(run)
    }

    /// Takes over a run that was reserved before; returned if this transaction doesn't commit.
    pub(crate) fn adopt(&mut self, run: Run) {
        self.state.pending.taken.push(run);
    }

    /// Notes bytes that were written to a reserved run, so that they are flushed or go to the WAL.
    pub(crate) fn note_leased(&mut self, off: u64, len: u64) -> Result<()> {
        if self.state.arena.wal().is_some() {
            self.state.pending.direct.push((off, len));
            return Ok(());
        }
        self.state.arena.note_leased(off, len)
    }

    /// Notes a dkey that the transaction changes, or a whole object. Without any, it may have changed all.
    pub(crate) fn touch(&mut self, oid: UnitOid, dkey: Option<&[u8]>) {
        if self.state.arena.wal().is_some() {
            self.state.pending.touched.keys.push(key_of(oid, dkey));
        }
    }

    /// Notes that no read can tell whether the transaction happened.
    pub(crate) fn touch_nothing(&mut self) {
        self.state.pending.touched.nothing = true;
    }

    /// Makes this a tracked transaction, also after those of release 0.3.
    pub(crate) fn resume_tracking(&mut self) {
        self.state.pending.resumes_tracking = true;
    }

    /// Notes an epoch that the transaction writes at, so that the store remembers it as committed.
    pub(crate) fn note_epoch(&mut self, epoch: Hlc) {
        self.state.pending.epoch = self.state.pending.epoch.max(epoch.0);
    }

    pub(crate) fn hints(&self) -> &DkeyHints {
        &self.state.index
    }

    /// Notes the record of a new dkey for the index.
    pub(crate) fn note_dkey(&mut self, hash: u64, record: Addr) {
        self.state.pending.dkeys.push((hash, record));
    }

    /// Where changes of usage are noted.
    #[inline]
    pub(crate) fn tally(&mut self) -> &mut Tally {
        &mut self.state.pending.tally
    }

    /// Says what the changes of usage since the last call count towards, if anything.
    pub(crate) fn charge(&mut self, account: Option<Account>) {
        let Pending { tally, charges, .. } = &mut self.state.pending;
        let tally = std::mem::take(tally);
        charges.extend(account.map(|account| (account, tally)));
    }

    /// Has open containers forget where objects are, before the space of one is free.
    pub(crate) fn forget_objects(&mut self) {
        self.state.object_frees.update(|frees| frees + 1);
    }

    /// Drops the hint of a dkey before its record is freed; all hints if its hash is unknown. Harmless without a commit.
    pub(crate) fn forget_dkey(&mut self, hash: Option<u64>, record: Addr) {
        self.state.pending.dkeys.retain(|(_, made)| *made != record);
        match hash {
            Some(hash) => self.state.index.remove(hash, record),
            None => self.state.index.clear(),
        }
    }

    /// Space for `len` bytes in the arena, contents undefined.
    ///
    /// # Errors
    /// `NOSPACE`.
    pub(crate) fn alloc(&mut self, len: u64) -> Result<Addr> {
        self.alloc_near(len, Near::Records)
    }

    fn alloc_near(&mut self, len: u64, near: Near) -> Result<Addr> {
        let run = self.state.space.reserve_near(Tier::Arena, len, self.keep, near)?;
        self.state.pending.taken.push(run);
        Addr::decode(run.unit * UNIT)
    }

    /// A new block of zeros.
    ///
    /// # Errors
    /// `NOSPACE`.
    pub(crate) fn alloc_block(&mut self, len: u64, near: Near) -> Result<Addr> {
        assert_ne!(len, 0, "a block has a length");
        let off = self.alloc_near(len, near)?;
        self.state.pending.add_fresh(off.get(), len as usize);
        Ok(off)
    }

    /// Stores bytes into space of [`Tx::alloc`], or over damaged data, at once.
    ///
    /// # Errors
    /// `DF_INVAL`; `IO`.
    pub(crate) fn write_new(&mut self, at: Addr, bytes: &[u8]) -> Result<()> {
        let off = at.get();
        self.state.arena.store(off, bytes)?;
        let (direct, len) = (&mut self.state.pending.direct, bytes.len() as u64);
        // One flush, or one entry of a WAL, for what was cut in a row.
        match direct
            .last_mut()
            .filter(|(start, had)| (start + had..=(start + had).next_multiple_of(UNIT)).contains(&off))
        {
            Some((start, had)) => *had = off + len - *start,
            None => direct.push((off, len)),
        }
        Ok(())
    }

    /// The block of `len` bytes at `off`, to change.
    ///
    /// # Errors
    /// `DF_INVAL`.
    pub(crate) fn block_mut(&mut self, off: Addr, len: u64) -> Result<&mut [u8]> {
        let block = self.block_mut_by(off, 0, |_| len)?;
        *block.changed = u64::MAX;
        Ok(block.bytes)
    }

    /// As [`Tx::block_mut`], of a block whose first `head` bytes tell its length. The caller marks what it changes.
    ///
    /// # Errors
    /// `DF_INVAL`.
    pub(crate) fn block_mut_by(&mut self, off: Addr, head: u64, len_of: impl Fn(&[u8]) -> u64) -> Result<BlockMut<'_>> {
        let (state, off) = (&mut *self.state, off.get());
        let pending = &mut state.pending;
        let number = match pending.find(off) {
            Some(number) => number,
            None => {
                let len = len_of(state.arena.view(off, head)?);
                let bytes = state.arena.view(off, len)?;
                let number = pending.add(off, bytes.len(), false);
                pending.bytes.extend_from_slice(bytes);
                number
            }
        };
        let block = &mut pending.blocks[number];
        let bytes = &mut pending.bytes[block.start..block.start + block.len];
        Ok(BlockMut { bytes, changed: &mut block.changed })
    }

    /// Allocates and writes a record, with `tail` behind it.
    ///
    /// # Errors
    /// `NOSPACE`.
    #[inline]
    pub(crate) fn new_record(&mut self, words: [u64; 4], tail: &[u8]) -> Result<Addr> {
        let at = self.alloc(RECORD_BYTES + tail.len() as u64)?;
        self.write_new(at, &record::encode(words))?;
        self.write_new(at.plus(RECORD_BYTES), tail)?;
        Ok(at)
    }

    /// Changes a record.
    ///
    /// # Errors
    /// `DF_INVAL`.
    pub(crate) fn set_record(&mut self, at: Addr, words: [u64; 4]) -> Result<()> {
        let block = self.block_mut(at, RECORD_BYTES)?.first_chunk_mut();
        *block.ok_or_else(|| bytes::damaged("a record overlaps a value"))? = record::encode(words);
        Ok(())
    }

    /// Changes whole words without a copy. The transaction has not allocated them, and neither reads nor changes them otherwise.
    ///
    /// # Errors
    /// `DF_INVAL`: they are outside the arena.
    #[inline]
    pub(crate) fn log_words(&mut self, at: Addr, words: &[u8]) -> Result<()> {
        self.state.arena.view(at.get(), words.len() as u64)?;
        self.state.pending.body.push(at.get(), words);
        Ok(())
    }

    /// Frees space in the arena; it is reused only after the commit, and after the fetches that may read it.
    pub(crate) fn free(&mut self, at: Addr, len: u64) {
        let run = at.run(len);
        let fresh = self.state.pending.kill(at.get());
        if fresh && let Some(place) = self.state.pending.taken.iter().rposition(|taken| *taken == run) {
            self.state.pending.taken.swap_remove(place);
            self.state.space.give(run);
        } else {
            self.state.pending.freed.push(run);
        }
    }

    /// Frees a run of any tier that is no block.
    pub(crate) fn free_run(&mut self, run: Run) {
        self.state.pending.freed.push(run);
    }

    fn mark(&mut self, run: Run, set: bool) -> Result<()> {
        if is_scattered(run) {
            return self.fragments(run)?.iter().try_for_each(|fragment| self.mark_stored(fragment.stored, set));
        }
        self.mark_stored(run, set)
    }

    #[inline]
    fn mark_stored(&mut self, run: Run, set: bool) -> Result<()> {
        let layout = self.state.arena.layout();
        let (map, all) = match run.tier {
            Tier::Arena => (layout.map_off, layout.map_units),
            Tier::Blob => (layout.blob_map_off, layout.blob_units),
        };
        let outside = || bytes::damaged("a value is outside of its tier");
        let end = run.unit.checked_add(run.units).filter(|end| *end <= all).ok_or_else(outside)?;
        let mut unit = run.unit;
        while unit < end {
            let here = (LINE_UNITS - unit % LINE_UNITS).min(end - unit);
            let line = map + unit / LINE_UNITS * bitmap::LINE_BYTES;
            let line = self.block_mut(Addr::decode(line)?, bitmap::LINE_BYTES)?;
            flip(line, unit % LINE_UNITS, here, set)?;
            unit += here;
        }
        Ok(())
    }

    fn mark_all(&mut self) -> Result<()> {
        let mut next = 0;
        while let Some(run) = joined(&self.state.pending.taken, &mut next) {
            self.mark(run, true)?;
        }
        next = 0;
        while let Some(run) = joined(&self.state.pending.freed, &mut next) {
            self.mark(run, false)?;
        }
        Ok(())
    }

    /// What the transaction takes of the arena, with the room that its log needs for a moment: reserved for the caller.
    /// Nothing happens.
    ///
    /// # Errors
    /// `NOSPACE`, `DF_INVAL`: as a commit would say.
    pub(crate) fn hold(mut self) -> Result<Vec<Run>> {
        self.mark_all()?;
        let State { arena, pending, .. } = &mut *self.state;
        encode(arena, pending)?;
        let extension = self.log_extension()?;
        let mut runs = std::mem::take(&mut self.state.pending.taken);
        runs.extend(extension);
        Ok(runs)
    }

    /// Room for a log that is larger than the place for it.
    fn log_extension(&mut self) -> Result<Option<Run>> {
        let body_len = self.state.pending.body.len();
        if body_len <= self.state.arena.log_room() || self.state.arena.wal().is_some() {
            return Ok(None);
        }
        let needs = || Der::NOSPACE.err(format!("no room for a log of {body_len} bytes; write less at a time"));
        Ok(Some(self.state.space.reserve(Tier::Arena, body_len, 0).map_err(|_| needs())?))
    }

    /// Makes everything durable and visible; with a WAL, durable when that says so.
    ///
    /// # Errors
    /// `NOSPACE`, `DF_INVAL`, or what the WAL says: nothing happened. `IO`: the medium failed; the store refuses changes from here on.
    pub(crate) fn commit(mut self) -> Result<()> {
        self.mark_all()?;
        let State { arena, pending, .. } = &mut *self.state;
        encode(arena, pending)?;
        if pending.body.len() == 0 && pending.direct.is_empty() && pending.epoch <= arena.newest_epoch()? {
            return Ok(());
        }
        assert!(!self.state.failed, "nothing is committed after a write that failed half-way");
        let extension = self.log_extension()?;
        let result = match self.state.arena.wal() {
            Some(_) => {
                self.wal()?;
                Ok(())
            }
            None => self.store_and_log(extension),
        };
        if let Some(run) = extension {
            self.state.space.give(run);
        }
        // From here on the taken runs are reachable, or it is unknown whether they are.
        self.committed = true;
        if let Err(error) = result {
            self.state.failed = true;
            return Err(error.at("commit"));
        }
        self.state.seq += 1;
        let State { pending, index, .. } = &mut *self.state;
        pending.charges.iter().for_each(|(account, tally)| account.post(*tally));

        pending.dkeys.iter().for_each(|(hash, record)| index.add_soon(*hash, *record));
        let freed = std::mem::take(&mut self.state.pending.freed);
        for run in &freed {
            self.state.space.retire(*run);
        }
        self.state.pending.freed = freed;
        Ok(())
    }

    fn numbered(&self) -> Commit {
        let Pending { epoch, resumes_tracking, .. } = self.state.pending;
        Commit { seq: self.state.seq + 1, epoch, resumes_tracking }
    }

    /// Hands all that has changed to the WAL, and carries it out.
    fn wal(&mut self) -> Result<()> {
        let commit = self.numbered();
        let State { arena, pending, unsettled, .. } = &mut *self.state;
        let Pending { bytes, blocks, direct, body, in_place, touched, .. } = pending;
        // First, as it happened: some of it has changed since, and that is in the blocks.
        for &(off, len) in direct.iter() {
            in_place.push(off, arena.view(off, len)?);
        }
        arena.push_numbers(commit, body)?;
        for block in blocks.iter().filter(|block| block.live && block.fresh) {
            body.push(block.off, &bytes[block.start..block.start + block.len]);
        }
        arena.append_and_apply(in_place, body)?;
        let record = arena.wal().map_or(0, |wal| wal.appended());
        unsettled.note(touched, record);
        Ok(())
    }

    fn store_and_log(&mut self, extension: Option<Run>) -> Result<()> {
        let commit = self.numbered();
        let State { arena, pending, .. } = &mut *self.state;
        for &(off, len) in &pending.direct {
            arena.flush(off, len)?;
        }
        for block in pending.blocks.iter().filter(|block| block.live && block.fresh) {
            arena.store(block.off, &pending.bytes[block.start..block.start + block.len])?;
            arena.flush(block.off, block.len as u64)?;
        }
        arena.order();
        let body_off = extension.map_or(arena.log_body_off(), |run| run.unit * UNIT);
        arena.log_and_apply(commit, body_off, &pending.body)
    }
}

/// The run at `next` with those that follow it in the list and on the medium; `next` moves behind them.
fn joined(runs: &[Run], next: &mut usize) -> Option<Run> {
    let mut run = *runs.get(*next)?;
    *next += 1;
    while let Some(more) = runs.get(*next).filter(|more| more.tier == run.tier && more.unit == run.unit + run.units) {
        run.units += more.units;
        *next += 1;
    }
    Some(run)
}

/// Writes what differs from the arena into the log's body: of each changed line, from the first such word to the last.
fn encode(arena: &Arena, pending: &mut Pending) -> Result<()> {
    let Pending { blocks, bytes, body, .. } = pending;
    for block in blocks.iter().filter(|block| block.live && !block.fresh) {
        // All blocks are of whole words.
        let new = bytes[block.start..block.start + block.len].as_chunks::<8>().0;
        let old = arena.view(block.off, block.len as u64)?.as_chunks::<8>().0;
        let mut lines = block.changed;
        while lines != 0 {
            let start = lines.trailing_zeros() as usize * LINE_WORDS;
            lines &= lines - 1;
            if start >= new.len() {
                break;
            }
            let line = start..new.len().min(start + LINE_WORDS);
            let words = || new[line.clone()].iter().zip(&old[line.clone()]);
            let Some(first) = words().position(|(new, old)| new != old) else { continue };
            let last = words().rposition(|(new, old)| new != old).unwrap_or(first);
            body.push_words(block.off + (start + first) as u64 * 8, &new[start + first..=start + last]);
        }
    }
    Ok(())
}

/// The medium of one store: its arena, its free space, and the open local transaction.
pub(crate) struct State {
    pub(crate) arena: Arena,
    pub(crate) space: Allocator,
    pub(crate) pending: Pending,
    pub(crate) index: DkeyHints,
    /// Counts freed object records: cached offsets of objects are valid while it doesn't change.
    pub(crate) object_frees: Rc<Cell<u64>>,
    /// The last transaction.
    pub(crate) seq: u64,
    /// A commit failed on the medium.
    pub(crate) failed: bool,
    /// What reads have to wait for.
    pub(crate) unsettled: Unsettled,
    /// What [`State::maintain`] has freed, beyond what it took.
    pub(crate) reclaimed: TierBytes,
    /// The size from which values go to the data tier; at first that of the header.
    pub(crate) blob_threshold_bytes: u64,
}

impl State {
    /// The state of an arena after recovery.
    pub(crate) fn over(arena: Arena, seq: u64) -> Result<State> {
        let (pending, index, object_frees, unsettled) = Default::default();
        Ok(State {
            space: Allocator::load(&arena)?,
            blob_threshold_bytes: arena.layout().blob_threshold_bytes,
            arena,
            pending,
            index,
            object_frees,
            seq,
            failed: false,
            reclaimed: TierBytes::default(),
            unsettled,
        })
    }

    #[inline]
    pub(crate) fn format(&self) -> Format {
        self.arena.layout().format
    }

    /// Where a value or extent of so many bytes belongs.
    pub(crate) fn tier_of(&self, len: u64) -> Tier {
        let layout = self.arena.layout();
        let is_large = match layout.format {
            Format::V8 => len > self.blob_threshold_bytes,
            Format::V9 => len >= self.blob_threshold_bytes,
        };
        if is_large && layout.blob_units != 0 { Tier::Blob } else { Tier::Arena }
    }

    /// Takes space on a tier. On the data tier it may be scattered, if the format can store that.
    ///
    /// # Errors
    /// `NOSPACE`.
    #[inline]
    pub(crate) fn reserve(&mut self, tier: Tier, len: u64, room: Room) -> Result<Run> {
        match (tier, self.format()) {
            (Tier::Arena, _) => self.space.reserve(tier, len, self.space.kept(room)),
            (Tier::Blob, Format::V8) => self.space.reserve(tier, len, self.space.kept_on_blob(room)),
            (Tier::Blob, Format::V9) => self.space.reserve_scattered(len, self.space.kept_on_blob(room)),
        }
    }

    /// Commits a change that no read can observe. It may use all reserves.
    ///
    /// # Errors
    /// Those of `change` and of [`Tx::commit`].
    pub(crate) fn maintain<T>(&mut self, change: impl FnOnce(&mut Tx<'_>) -> Result<T>) -> Result<T> {
        self.maintain_within(Room::Kept, change)
    }

    /// As [`State::maintain`], of a change that takes space for good.
    ///
    /// # Errors
    /// As [`State::maintain`].
    pub(crate) fn maintain_within<T>(
        &mut self,
        room: Room,
        change: impl FnOnce(&mut Tx<'_>) -> Result<T>,
    ) -> Result<T> {
        let mut tx = Tx::begin(self, room)?;
        tx.touch_nothing();
        let outcome = change(&mut tx)?;
        let [mut freed, mut taken] = [TierBytes::default(); 2];
        tx.state.pending.freed.iter().for_each(|run| run.add_to(&mut freed));
        tx.state.pending.taken.iter().for_each(|run| run.add_to(&mut taken));
        tx.commit()?;
        self.reclaimed.arena += freed.minus(taken).arena;
        self.reclaimed.blob += freed.minus(taken).blob;
        Ok(outcome)
    }
}
