//! The log: groups of records, one behind the other in a ring.
//!
//! A position counts bytes since the log was made; it stands at position modulo size. A group is a whole number of blocks:
//!
//! | offset | size | field |
//! |---|---|---|
//! | 0 | 8 | magic `DAOSMDLG` |
//! | 8 | 8 | generation of the store |
//! | 16 | 8 | position of the group |
//! | 24 | 8 | its bytes, a multiple of 4096 |
//! | 32 | 8 | number of records |
//! | 40 | 8 | sum (offset 56) of the group before |
//! | 48 | 8 | XXH3-64 of all behind the header |
//! | 56 | 8 | XXH3-64 of the 56 bytes before: the group's sum |
//! | 64 | ... | records, each with its bytes (8) in front; writes to the data tier (`data`); zeros to the end of the block |
//!
//! A group is written when somebody waits for one of its records, or after [`LINGER`]. So records that nobody waits for, such as the
//! outcome of a transaction, share the flush of the next update instead of delaying it.

use crate::data::{DataWrite, DataWrites, Deferred, GroupData};
use crate::media::{Devices, Durable, put_copy};
use crate::stats::{Stats, Work};
use crate::word;
use crate::{BLOCK, Media, set_word};
use daos_common::{Der, Error, Result};
use daos_vos::Wal;
use futures_util::future::{join, join_all, select};
use std::cell::RefCell;
use std::future::poll_fn;
use std::ops::Range;
use std::pin::pin;
use std::rc::Rc;
use std::task::{Context, Poll, Waker};
use std::time::Duration;
use std::time::Instant;
use xxhash_rust::xxh3::xxh3_64;

pub(crate) const MAGIC: u64 = u64::from_le_bytes(*b"DAOSMDLG");
pub(crate) const HEADER: usize = 64;
/// Bytes in front of a record.
pub(crate) const RECORD_HEAD: usize = 8;
/// Memory of a written group that is kept for the next.
const KEPT_BYTES: usize = 4 << 20;
/// Longest time for which records stay unwritten while nobody waits for them.
pub const LINGER: Duration = Duration::from_millis(5);
/// A group of this size is written at once.
const EAGER_BYTES: usize = 256 << 10;
/// In a file, the log's first round is written ahead with zeros in steps of this size, so that few flushes wait for the file system.
const PREFILL_BYTES: u64 = 1 << 20;
/// Room that every group leaves: for its list of data, and for an empty group behind it.
const RESERVE_BYTES: u64 = 2 * BLOCK;
/// What a change may take besides its data: the nodes of its trees, its keys.
const OVERHEAD_BYTES: u64 = 32 << 10;

/// Size of the log of an arena: as large, between 32 and 512 MiB.
pub fn log_bytes(arena_bytes: u64) -> u64 {
    arena_bytes.clamp(32 << 20, 512 << 20) / BLOCK * BLOCK
}

/// The log of one store.
pub struct Log {
    generation: u64,
    bytes: u64,
    state: RefCell<State>,
    /// Who waits for room, in order.
    turn: futures_util::lock::Mutex<()>,
    pub(crate) stats: RefCell<Stats>,
}

struct State {
    /// Where replay begins; nothing from here on is overwritten.
    tail: u64,
    /// Where the next group goes.
    head: u64,
    /// Up to here the first round needs no zeros written ahead.
    prefilled: u64,
    /// Groups in a row that were small.
    small_groups: u32,
    /// Sum of the last group.
    previous: u64,
    /// The next group, so far; begins with room for its header.
    gathered: Vec<u8>,
    /// Records in it.
    records: u64,
    spare: Vec<u8>,
    appended: u64,
    durable: u64,
    /// So many records are waited for.
    wanted: u64,
    data: DataWrites,
    /// Somebody waits to reuse space that the last group lists.
    is_data_wanted: bool,
    /// End of the last durable group.
    durable_end: u64,
    /// Bytes that are promised to changes under way.
    promised: u64,
    failed: Option<Error>,
    writer: Option<Waker>,
    checkpointer: Option<Waker>,
    checkpoint_wanted: bool,
    room: Option<Waker>,
    waiting: Vec<(u64, Waker)>,
}

/// A point of the log at which a checkpoint begins.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Mark {
    pub(crate) position: u64,
    pub(crate) previous: u64,
    pub(crate) records: u64,
}

fn whole_blocks(len: usize) -> u64 {
    (len as u64).next_multiple_of(BLOCK)
}

impl State {
    fn new(tail: u64, head: u64, previous: u64) -> State {
        State {
            tail,
            head,
            prefilled: 0,
            small_groups: 0,
            previous,
            gathered: vec![0; HEADER],
            records: 0,
            spare: vec![0; HEADER],
            appended: 0,
            durable: 0,
            wanted: 0,
            data: DataWrites::default(),
            is_data_wanted: false,
            durable_end: head,
            promised: 0,
            failed: None,
            writer: None,
            checkpointer: None,
            checkpoint_wanted: false,
            room: None,
            waiting: Vec::new(),
        }
    }

    fn check(&self) -> Result<()> {
        self.failed.clone().map_or(Ok(()), Err)
    }

    /// Bytes that can't be overwritten, with the group that is being gathered.
    fn used(&self) -> u64 {
        let gathered = if self.records > 0 { whole_blocks(self.gathered.len()) } else { 0 };
        self.head - self.tail + gathered
    }

    /// Notes the size of a group; whether the last ones were all small.
    fn note_size(&mut self, bytes: usize) -> bool {
        self.small_groups = if bytes <= 32 << 10 { self.small_groups.saturating_add(1) } else { 0 };
        self.small_groups >= 8
    }

    /// Whether a group has to be written now, even an empty one.
    fn is_urgent(&self) -> bool {
        self.wanted > self.durable
            || self.gathered.len() >= EAGER_BYTES
            || (self.is_data_wanted && self.data.is_pinned())
    }

    /// Closes the group that is gathered: its position and its bytes.
    fn close_group(&mut self, generation: u64) -> (u64, Vec<u8>) {
        let next = std::mem::take(&mut self.spare);
        let mut group = std::mem::replace(&mut self.gathered, next);
        self.gathered.clear();
        self.gathered.resize(HEADER, 0);
        if self.records > 0 {
            self.data.list_in(&mut group);
        }
        group.resize(whole_blocks(group.len()) as usize, 0);
        let body_sum = xxh3_64(&group[HEADER..]);
        let records = std::mem::take(&mut self.records);
        let words = [MAGIC, generation, self.head, group.len() as u64, records, self.previous, body_sum];
        for (index, value) in words.into_iter().enumerate() {
            set_word(&mut group, index * 8, value);
        }
        self.previous = xxh3_64(&group[..HEADER - 8]);
        set_word(&mut group, HEADER - 8, self.previous);
        let position = self.head;
        self.head += group.len() as u64;
        (position, group)
    }
}

impl Wal for Log {
    fn append(&self, changes: [&[u8]; 2]) -> Result<()> {
        let len = changes[0].len() + changes[1].len();
        let mut state = self.state.borrow_mut();
        state.check()?;
        let needed = whole_blocks(state.gathered.len() + RECORD_HEAD + len) + RESERVE_BYTES;
        if state.head - state.tail + needed > self.bytes {
            let used = state.head - state.tail;
            drop(state);
            self.want_checkpoint();
            return Err(Der::AGAIN.err(format!(
                "the metadata log has no room for a change of {} bytes now ({used} of {} used)",
                len, self.bytes
            )));
        }
        state.gathered.extend_from_slice(&(len as u64).to_le_bytes());
        changes.iter().for_each(|part| state.gathered.extend_from_slice(part));
        state.records += 1;
        state.appended += 1;
        let crowded = state.used() > self.bytes / 2;
        let writer = state.writer.take();
        drop(state);
        writer.into_iter().for_each(Waker::wake);
        if crowded {
            self.want_checkpoint();
        }
        Ok(())
    }

    fn appended(&self) -> u64 {
        self.state.borrow().appended
    }

    fn durable(&self) -> u64 {
        self.state.borrow().durable
    }
}

impl Log {
    /// A log of `bytes` on a device, of which `used` has to be kept; `previous` is the sum of the last group.
    pub(crate) fn at(bytes: u64, generation: u64, used: (u64, u64), previous: u64) -> Log {
        assert!(used.0 <= used.1 && used.1 - used.0 <= bytes, "what was replayed fits into the ring");
        assert!(used.0.is_multiple_of(BLOCK) && used.1.is_multiple_of(BLOCK), "a group is whole blocks");
        let state = RefCell::new(State::new(used.0, used.1, previous));
        Log {
            generation,
            bytes: bytes / BLOCK * BLOCK,
            state,
            turn: futures_util::lock::Mutex::new(()),
            stats: RefCell::default(),
        }
    }

    /// Its size.
    pub(crate) fn bytes(&self) -> u64 {
        self.bytes
    }

    /// Writes groups as records come, until a device fails.
    pub(crate) async fn write_groups<M: Media, F: Future>(&self, devices: &Devices<M>, sleep: impl Fn(Duration) -> F) {
        loop {
            poll_fn(|context| self.poll_until(context, |state| state.records > 0 || state.is_urgent())).await;
            if !self.state.borrow().is_urgent() {
                select(poll_fn(|context| self.poll_until(context, State::is_urgent)), pin!(sleep(LINGER))).await;
            }
            if self.state.borrow().failed.is_some() {
                return;
            }
            if let Err(error) = self.write_group(devices).await {
                return self.fail(error.at("metadata log"));
            }
        }
    }

    fn poll_until(&self, context: &mut Context<'_>, holds: impl Fn(&State) -> bool) -> Poll<()> {
        let mut state = self.state.borrow_mut();
        if holds(&state) {
            return Poll::Ready(());
        }
        state.writer = Some(context.waker().clone());
        Poll::Pending
    }

    /// For the metrics.
    pub fn stats(&self) -> Stats {
        *self.stats.borrow()
    }

    /// How many wait for a record to become durable.
    pub fn waiters(&self) -> u64 {
        self.state.borrow().waiting.len() as u64
    }

    /// Writes the group that is gathered, and makes the data that it lists durable with it.
    pub(crate) async fn write_group<M: Media>(&self, devices: &Devices<M>) -> Result<()> {
        let (position, mut group) = self.state.borrow_mut().close_group(self.generation);
        let (appended, log, end) = (self.appended(), &devices.log, position + group.len() as u64);
        self.assert_next(position, &group);
        let began = Instant::now();
        // With large groups the file system's share of a flush is small, and zeros would only double the bytes.
        let are_small = self.state.borrow_mut().note_size(group.len());
        if are_small && end < self.bytes && end > self.state.borrow().prefilled && log.is_file() {
            let until = end.next_multiple_of(PREFILL_BYTES).min(self.bytes);
            group.resize((until - position) as usize, 0);
            self.state.borrow_mut().prefilled = until;
        }
        self.put_with_data(devices, position, &group).await?;
        let mut state = self.state.borrow_mut();
        self.stats.borrow_mut().group =
            Work { count: appended - state.durable, bytes: end - position, took: began.elapsed() };
        state.durable = appended;
        state.durable_end = end;
        state.data.advance();
        state.is_data_wanted = false;
        if group.capacity() <= KEPT_BYTES {
            state.spare = group;
        }
        let done: Vec<_> = state.waiting.extract_if(.., |(record, _)| *record <= appended).collect();
        drop(state);
        done.into_iter().for_each(|(_, waker)| waker.wake());
        Ok(())
    }

    /// What replay requires of a group, before it is written.
    fn assert_next(&self, position: u64, group: &[u8]) {
        let state = self.state.borrow();
        assert_eq!(position, state.durable_end, "one group is written at a time, behind the last durable one");
        assert!(state.head - state.tail <= self.bytes, "a group overwrites nothing that replay needs");
        assert!(!group.is_empty() && (group.len() as u64).is_multiple_of(BLOCK), "a group is whole blocks");
        assert_eq!(word(group, 32), state.appended - state.durable, "a group has all records since the last one");
    }

    /// Makes a group and the data that it lists durable.
    async fn put_with_data<M: Media>(&self, devices: &Devices<M>, position: u64, group: &[u8]) -> Result<()> {
        let GroupData { deferred, needs_flush } = self.state.borrow().data.of_group();
        let log = &devices.log;
        if deferred.is_empty() && !needs_flush {
            return self.put(log, position, group, Durable::AtCompletion).await;
        }
        let data = devices.data.as_ref().ok_or_else(|| Der::IO.err("data was written, but there is no data tier"))?;
        let data = &data.for_accepted_writes();
        // One flush serves all, where it is needed anyway or where each durable write would be followed by its own.
        let needs_flush = needs_flush || (data.lacks_fua() && (log.is_beside(data) || deferred.len() > 1));
        let of_data = if needs_flush { Durable::AtFlush } else { Durable::AtCompletion };
        // To the end, also after an error: nobody may get the space while the device writes to it.
        let put_deferred = async {
            let writes = deferred.iter().map(|write| put_copy(data, write.offset, &write.bytes, of_data));
            join_all(writes).await.into_iter().collect::<Result<()>>()
        };
        if needs_flush && log.is_beside(data) {
            let (stored, logged) = join(put_deferred, self.put(log, position, group, Durable::AtFlush)).await;
            stored.and(logged)?;
            return log.flush().await;
        }
        let store_data = async {
            put_deferred.await?;
            if needs_flush { data.flush().await } else { Ok(()) }
        };
        let (stored, logged) = join(store_data, self.put(log, position, group, Durable::AtCompletion)).await;
        stored.and(logged)
    }

    /// Writes a group, which may wrap around the end of the ring.
    async fn put(&self, media: &impl Media, position: u64, group: &[u8], durable: Durable) -> Result<()> {
        let put = |at, bytes| put_copy(media, at, bytes, durable);
        let at = position % self.bytes;
        match group.split_at(group.len().min((self.bytes - at) as usize)) {
            (front, []) => put(at, front).await,
            (front, rest) => {
                let (one, two) = join(put(at, front), put(0, rest)).await;
                one.and(two)
            }
        }
    }

    /// Writes to reserved space of the store's data tier. It is durable with the next record that is appended. Until then,
    /// reads need [`Log::deferred_data`], and a write to any of its blocks withdraws all of it.
    ///
    /// # Errors
    /// `IO`; what the device says.
    pub async fn write_data<M: Media>(&self, data: &M, offset: u64, bytes: M::Buffer) -> Result<()> {
        let write = DataWrite::of(offset, &bytes);
        self.release_data(&[write.range()]).await?;
        // A deferred write that fails ends the log, and reads with it.
        if data.is_writable() && self.state.borrow().data.can_defer(bytes.len()) {
            self.state.borrow_mut().data.defer(write, &bytes);
            return Ok(());
        }
        data.write_behind(offset, bytes).await?;
        let is_listed = self.state.borrow_mut().data.add(write);
        if is_listed { Ok(()) } else { data.flush().await }
    }

    /// What a read of this range of the data tier may not find on the device, if it begins now.
    pub fn deferred_data(&self, range: Range<u64>) -> Vec<Deferred> {
        self.state.borrow().data.deferred_in(range)
    }

    /// Waits until no replay would verify these ranges of the data tier, so that they can be overwritten or discarded.
    ///
    /// # Errors
    /// `IO`: the log has failed.
    pub async fn release_data(&self, ranges: &[Range<u64>]) -> Result<()> {
        poll_fn(|context| {
            let mut state = self.state.borrow_mut();
            state.check()?;
            if state.data.release(ranges) {
                return Poll::Ready(Ok(()));
            }
            state.is_data_wanted = true;
            state.waiting.push((0, context.waker().clone()));
            state.writer.take().into_iter().for_each(Waker::wake);
            Poll::Pending
        })
        .await
    }

    /// Why the log has failed, if it has.
    pub fn failure(&self) -> Option<Error> {
        self.state.borrow().failed.clone()
    }

    /// Ends the log's life: every change and every wait fails from here on.
    pub fn fail(&self, error: Error) {
        let mut state = self.state.borrow_mut();
        state.failed.get_or_insert(error);
        let waiting = std::mem::take(&mut state.waiting);
        let room = state.room.take();
        drop(state);
        waiting.into_iter().map(|(_, waker)| waker).chain(room).for_each(Waker::wake);
    }

    /// Waits until so many records are durable, and has them written now.
    ///
    /// # Errors
    /// `IO`: they may never be.
    pub async fn wait(&self, records: u64) -> Result<()> {
        {
            let mut state = self.state.borrow_mut();
            if state.durable >= records {
                return Ok(());
            }
            state.wanted = state.wanted.max(records);
            state.writer.take().into_iter().for_each(Waker::wake);
        }
        self.wait_lazily(records).await
    }

    /// As [`Log::wait`], but they are written with the next ones that are waited for, or after [`LINGER`].
    ///
    /// # Errors
    /// As [`Log::wait`].
    pub async fn wait_lazily(&self, records: u64) -> Result<()> {
        poll_fn(|context| {
            let mut state = self.state.borrow_mut();
            if state.durable >= records {
                return Poll::Ready(Ok(()));
            }
            if let Err(error) = state.check() {
                return Poll::Ready(Err(error));
            }
            state.waiting.push((records, context.waker().clone()));
            Poll::Pending
        })
        .await
    }

    /// Where a checkpoint that begins now lets replay begin.
    pub(crate) fn mark(&self) -> Mark {
        let mut state = self.state.borrow_mut();
        state.checkpoint_wanted = false;
        Mark { position: state.head, previous: state.previous, records: state.appended }
    }

    /// End of what is durable.
    pub(crate) fn durable_end(&self) -> u64 {
        self.state.borrow().durable_end
    }

    /// Bytes that replay would read.
    pub(crate) fn used(&self) -> u64 {
        self.state.borrow().used()
    }

    /// Gives up what is before a position.
    pub(crate) fn release(&self, position: u64) {
        let mut state = self.state.borrow_mut();
        assert!((state.tail..=state.head).contains(&position), "the tail of the log moves toward its head");
        state.tail = position;
        let room = state.room.take();
        drop(state);
        room.into_iter().for_each(Waker::wake);
    }

    fn want_checkpoint(&self) {
        let mut state = self.state.borrow_mut();
        state.checkpoint_wanted = true;
        let checkpointer = state.checkpointer.take();
        drop(state);
        checkpointer.into_iter().for_each(Waker::wake);
    }

    /// Waits until room is short; says so once.
    pub(crate) async fn checkpoint_wanted(&self) {
        poll_fn(|context| {
            let mut state = self.state.borrow_mut();
            if state.failed.is_none() && std::mem::take(&mut state.checkpoint_wanted) {
                return Poll::Ready(());
            }
            state.checkpointer = Some(context.waker().clone());
            Poll::Pending
        })
        .await;
    }

    /// Waits for room for a change with `bytes` of data, and keeps it. Who comes first gets it first.
    ///
    /// # Errors
    /// `NOSPACE`: the log will never have that much; `IO`: it has failed.
    pub async fn admit(self: &Rc<Self>, bytes: u64) -> Result<Admission> {
        // The last quarter is for changes that ask for nothing: merging, freeing, transactions that are decided.
        let limit = self.bytes / 4 * 3;
        let bytes = bytes.saturating_add(OVERHEAD_BYTES);
        if bytes > limit {
            return Err(Der::NOSPACE.err(format!(
                "{bytes} bytes at once are too many for a metadata log of {}; give the pool space on the data tier, or \
                 write less at a time",
                self.bytes
            )));
        }
        let _turn = self.turn.lock().await;
        poll_fn(|context| {
            let mut state = self.state.borrow_mut();
            if let Err(error) = state.check() {
                return Poll::Ready(Err(error));
            }
            if state.used() + state.promised + bytes <= limit {
                state.promised += bytes;
                return Poll::Ready(Ok(()));
            }
            state.room = Some(context.waker().clone());
            drop(state);
            self.want_checkpoint();
            Poll::Pending
        })
        .await?;
        Ok(Admission { log: Rc::clone(self), bytes })
    }
}

/// Room in the log for a change that is under way.
pub struct Admission {
    log: Rc<Log>,
    bytes: u64,
}

impl Drop for Admission {
    fn drop(&mut self) {
        let mut state = self.log.state.borrow_mut();
        state.promised -= self.bytes;
        let room = state.room.take();
        drop(state);
        room.into_iter().for_each(Waker::wake);
    }
}
