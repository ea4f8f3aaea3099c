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
//! | 64 | ... | records, each with its bytes (8) in front; zeros to the end of the block |
//!
//! # What is told apart
//! The next group is written only when the last is durable. So a *torn* group is the last one, and its checksum says so; a
//! *stale* one, of an earlier round or of a store that had the space before, has another position or generation; one that a
//! device brought out of *order* doesn't continue the chain. Replay ends at the first that isn't good. If a good one
//! follows it, that is no end but damage, and is reported; only damage to the very last group can't be told from a crash while
//! it was written.

use crate::superblock::Superblock;
use crate::{BLOCK, Media, damaged, fits, set_word, word};
use daos_common::{Der, Error, Result};
use daos_vos::Wal;
use futures_util::future::join;
use std::cell::RefCell;
use std::future::poll_fn;
use std::rc::Rc;
use std::task::{Context, Poll, Waker};
use xxhash_rust::xxh3::xxh3_64;

const MAGIC: u64 = u64::from_le_bytes(*b"DAOSMDLG");
const HEADER: usize = 64;
/// Bytes in front of a record.
const RECORD_HEAD: usize = 8;
/// Memory of a written group that is kept for the next.
const KEPT_BYTES: usize = 4 << 20;
/// Bytes read at once in a replay.
const WINDOW_BYTES: u64 = 4 << 20;
/// How far behind the end of a log a good group is looked for.
const SCAN_BYTES: u64 = 16 << 20;
/// What a change may take besides its data: the nodes of its trees, its keys.
const OVERHEAD_BYTES: u64 = 32 << 10;

/// Size of the log of an arena: as large, between 32 and 512 MiB.
pub fn log_bytes(arena_bytes: u64) -> u64 {
    arena_bytes.clamp(32 << 20, 512 << 20) / BLOCK * BLOCK
}

/// The log of one store.
pub struct Log<M: Media> {
    media: M,
    generation: u64,
    bytes: u64,
    state: RefCell<State>,
    /// Who waits for room, in order.
    turn: futures_util::lock::Mutex<()>,
}

struct State {
    /// Where replay begins; nothing from here on is overwritten.
    tail: u64,
    /// Where the next group goes.
    head: u64,
    /// Sum of the last group.
    previous: u64,
    /// The next group, so far; begins with room for its header.
    gathered: Vec<u8>,
    /// Records in it.
    records: u64,
    spare: Vec<u8>,
    appended: u64,
    durable: u64,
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
            previous,
            gathered: vec![0; HEADER],
            records: 0,
            spare: vec![0; HEADER],
            appended: 0,
            durable: 0,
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

    /// Closes the group that is gathered: its position and bytes.
    fn close_group(&mut self, generation: u64) -> (u64, Vec<u8>) {
        let next = std::mem::take(&mut self.spare);
        let mut group = std::mem::replace(&mut self.gathered, next);
        self.gathered.clear();
        self.gathered.resize(HEADER, 0);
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

impl<M: Media> Wal for Log<M> {
    fn append(&self, changes: [&[u8]; 2]) -> Result<()> {
        let len = changes[0].len() + changes[1].len();
        let mut state = self.state.borrow_mut();
        state.check()?;
        let needed = whole_blocks(state.gathered.len() + RECORD_HEAD + len);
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

impl<M: Media> Log<M> {
    /// A new log on a device that may hold anything.
    pub(crate) fn new(media: M, generation: u64) -> Log<M> {
        Log::at(media, generation, State::new(0, 0, 0))
    }

    fn at(media: M, generation: u64, state: State) -> Log<M> {
        let bytes = media.bytes() / BLOCK * BLOCK;
        Log { media, generation, bytes, state: RefCell::new(state), turn: futures_util::lock::Mutex::new(()) }
    }

    /// Its size.
    pub(crate) fn bytes(&self) -> u64 {
        self.bytes
    }

    /// Writes groups as records come, until the device fails.
    pub(crate) async fn write_groups(&self) {
        loop {
            poll_fn(|context| self.poll_gathered(context)).await;
            if let Err(error) = self.write_group().await {
                return self.fail(error.at("metadata log"));
            }
        }
    }

    fn poll_gathered(&self, context: &mut Context<'_>) -> Poll<()> {
        let mut state = self.state.borrow_mut();
        if state.records > 0 && state.failed.is_none() {
            return Poll::Ready(());
        }
        state.writer = Some(context.waker().clone());
        Poll::Pending
    }

    async fn write_group(&self) -> Result<()> {
        let (position, group, appended) = {
            let mut state = self.state.borrow_mut();
            let (position, group) = state.close_group(self.generation);
            (position, group, state.appended)
        };
        let at = position % self.bytes;
        let (front, rest) = group.split_at(group.len().min((self.bytes - at) as usize));
        match rest {
            [] => self.put(at, front).await?,
            rest => {
                let (one, two) = join(self.put(at, front), self.put(0, rest)).await;
                one.and(two)?;
            }
        }
        let mut state = self.state.borrow_mut();
        state.durable = appended;
        state.durable_end = position + group.len() as u64;
        if group.capacity() <= KEPT_BYTES {
            state.spare = group;
        }
        let done: Vec<_> = state.waiting.extract_if(.., |(record, _)| *record <= appended).collect();
        drop(state);
        done.into_iter().for_each(|(_, waker)| waker.wake());
        Ok(())
    }

    async fn put(&self, at: u64, bytes: &[u8]) -> Result<()> {
        let mut buffer = self.media.buffer(bytes.len());
        buffer.copy_from_slice(bytes);
        self.media.write(at, buffer).await
    }

    /// Ends the log's life: every change and every wait fails from here on.
    pub(crate) fn fail(&self, error: Error) {
        tracing::error!("{error}; the store refuses changes until it is opened again");
        let mut state = self.state.borrow_mut();
        state.failed.get_or_insert(error);
        let waiting = std::mem::take(&mut state.waiting);
        let room = state.room.take();
        drop(state);
        waiting.into_iter().map(|(_, waker)| waker).chain(room).for_each(Waker::wake);
    }

    /// Waits until so many records are durable.
    ///
    /// # Errors
    /// `IO`: they may never be.
    pub(crate) async fn wait(&self, records: u64) -> Result<()> {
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
    pub(crate) async fn admit(self: &Rc<Self>, bytes: u64) -> Result<Admission<M>> {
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
pub struct Admission<M: Media> {
    log: Rc<Log<M>>,
    bytes: u64,
}

impl<M: Media> Drop for Admission<M> {
    fn drop(&mut self) {
        let mut state = self.log.state.borrow_mut();
        state.promised -= self.bytes;
        let room = state.room.take();
        drop(state);
        room.into_iter().for_each(Waker::wake);
    }
}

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

/// Shows every record of a log in order, and opens it for more.
///
/// # Errors
/// `IO`; `DF_INVAL`: it is damaged in the middle; what `apply` says.
pub(crate) async fn replay<M: Media>(
    media: M,
    superblock: &Superblock,
    mut apply: impl FnMut(&[u8]) -> Result<()>,
) -> Result<Log<M>> {
    let Superblock { generation, log_bytes: ring, tail, previous, .. } = *superblock;
    if !tail.is_multiple_of(BLOCK) || tail > u64::MAX / 2 {
        return Err(damaged(format!("replay can't begin at position {tail} of the log")));
    }
    let mut reader = Reader { media: &media, ring, generation, start: 0, window: Vec::new() };
    let (mut position, mut previous, mut records) = (tail, previous, 0);
    let broken = loop {
        if position - tail == ring {
            break None;
        }
        let room = ring - (position - tail);
        let follows = |header: &Header| header.previous == previous && header.bytes <= room;
        let Some(header) = reader.header(position).await?.filter(follows) else { break None };
        let body = &reader.bytes(position, header.bytes).await?[HEADER..];
        if !fits(header.body_sum, xxh3_64(body)) {
            break Some(header);
        }
        each_record(body, header.records, &mut apply)?;
        position += header.bytes;
        previous = header.sum;
        records += header.records;
    };
    reader.check_end(position, tail, broken).await?;
    if records > 0 {
        tracing::info!(records, bytes = position - tail, "replayed the metadata log of a store");
    }
    Ok(Log::at(media, generation, State::new(tail, position, previous)))
}

fn each_record(mut body: &[u8], records: u64, apply: &mut impl FnMut(&[u8]) -> Result<()>) -> Result<()> {
    for _ in 0..records {
        let len = usize::try_from(word(body, 0)).unwrap_or(usize::MAX);
        let cut = || damaged("a record ends outside of its group");
        let record = body.get(RECORD_HEAD..).and_then(|rest| rest.get(..len)).ok_or_else(cut)?;
        apply(record)?;
        body = &body[RECORD_HEAD + len..];
    }
    Ok(())
}
