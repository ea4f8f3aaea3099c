//! DTX table: the prepared and committed entries of distributed transactions, which survive a crash.
//!
//! A participant keeps a *prepared* entry from its answer to the leader until it hears the outcome. The leader keeps a
//! *committed* entry, which comes to be in the same step as its own writes, until all participants have heard; and so do
//! they, for those that would ask them if the leader were lost. What is said in an entry's body is the caller's business.
//!
//! Entries hang under a container, in a tree by UUID. The container's record has a second half for them, which is a
//! record of its own:
//!
//! | word | behind the container's record |
//! |---|---|
//! | 0 | epoch that aggregation goes up to |
//! | 1 | objects that were filled (`filled`) |
//! | 2 | entries: (UUID, UUID, 0) → offset of an entry |
//! | 3 | operations that were carried out (`operations`) |
//!
//! | word | entry |
//! |---|---|
//! | 0 | bytes that follow, state in the top 32 bits: 1 prepared, 2 committed |
//! | 1 | epoch |
//! | 2 | number of runs |
//! | 3 | XXH3-64 of the 24 bytes before and of what follows |
//!
//! Behind the 32 bytes of an entry: the runs of space that are kept for its writes, each as first unit and units, and the
//! body. Bit 63 of the units marks a run of the data tier, which has data already ([`crate::dtx::out_of_line`]); bit 62 one of the arena
//! that has.
//!
//! An acknowledged prepare must not fail for space. What its writes take is found out when it is prepared, and just
//! that stays reserved for it: free on the medium, but out of the index of free space (`store`). The entry names it, so that
//! it is reserved again when the store is opened. A commit that takes more all the same, since others changed the trees in
//! between, takes it from what is kept for punches; if that is not enough, the entry stays, and the commit can be
//! tried again.

use super::apply::{Aim, room_for, write_all};
use super::conflicts::{aggregated_to, validate};
use super::out_of_line::OutOfLine;
use crate::index::btree::{Cursor, KeyTree, Probe};
use crate::index::container::{CONTAINERS, ContState, cont_tail, root_word};
use crate::index::keys::{container_words, find_object, free_record, make_record};
use crate::media::allocator::Promise;
use crate::media::arena::format::UNIT;
use crate::media::bytes::{Mem, damaged, word};
use crate::media::record::{RECORD_BYTES, Record, sound_offset};
use crate::media::run::{Room, Run, Tier};
use crate::media::tx::{State, Tx, set_record_word};
use crate::ops::resend;
use crate::ops::update::note_epoch;
use crate::store::Store;
use daos_common::{Der, Epoch, OperationId, Result};
use daos_wire::tx::{TxRead, TxWrite};
use rustc_hash::FxHashSet;
use std::collections::VecDeque;
use std::rc::Rc;
use uuid::Uuid;
use xxhash_rust::xxh3::Xxh3;

/// Entries forgotten in one step.
const FORGOTTEN: usize = 256;

/// Bytes of a run in an entry.
const RUN_BYTES: u64 = 16;

/// In the units of a run in an entry: it has data, on the data tier or in the arena.
const OUT_OF_LINE_DATA: u64 = 1 << 63;
const INLINE_DATA: u64 = 1 << 62;

/// That a transaction takes effect, and what is kept of it.
#[derive(Clone, Copy, Debug)]
pub struct Decision<'a> {
    /// The transaction.
    pub tx: Uuid,
    /// Epoch of its writes.
    pub epoch: Epoch,
    /// The client's operation that it carries out.
    pub operation: OperationId,
    /// Body of the committed entry that stays; `None`: nobody will ask, and none stays.
    pub body: Option<&'a [u8]>,
    /// When it was decided, if that was later than the epoch says: what it writes counts as changed then
    /// ([`VosCont::objects`]). Else 0.
    pub found_at: Epoch,
}

/// What is known of a transaction.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum TxState {
    /// It can be committed, and waits for the outcome.
    Prepared,
    /// Its writes stand.
    Committed,
}

/// An entry of a transaction.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct TxEntry {
    /// The transaction.
    pub tx: Uuid,
    /// Epoch of the prepare, or of the writes.
    pub epoch: Epoch,
    /// What is known of it.
    pub state: TxState,
    /// The caller's bytes.
    pub body: Vec<u8>,
}

/// The prepared and committed entries of distributed transactions. A view of one container.
pub struct DtxTable<'a> {
    pub(crate) inner: &'a Rc<Store>,
    pub(crate) cont: &'a Rc<ContState>,
}

impl DtxTable<'_> {
    /// Finds out whether `writes` can be carried out at `epoch`, promises them space, and keeps `body`, from which the caller
    /// can make them again. Durable when this returns. The epoch of the entry: `epoch`, or, when the same was
    /// prepared before, that of then.
    ///
    /// # Errors
    /// As [`VosCont::apply`]. `TX_RESTART`: `epoch` is not after what is aggregated. `TX_ID_REUSED`: there is an entry with
    /// another body. `ALREADY`: the transaction is committed.
    pub fn prepare(&self, tx: Uuid, epoch: Epoch, body: &[u8], writes: &[TxWrite]) -> Result<Epoch> {
        self.prepare_with(tx, epoch, body, writes, &mut OutOfLine::new(self.inner, self.cont))
    }

    /// As [`DtxTable::prepare`], of writes whose large values are in `far`, which the entry takes over.
    ///
    /// # Errors
    /// As [`DtxTable::prepare`].
    pub fn prepare_with(
        &self,
        tx: Uuid,
        epoch: Epoch,
        body: &[u8],
        writes: &[TxWrite],
        far: &mut OutOfLine,
    ) -> Result<Epoch> {
        self.inner.watch(|| {
            self.cont.check_alive()?;
            let mut state = self.inner.state.borrow_mut();
            if let Some((_, found)) = find(&state.arena, self.cont, tx)? {
                return match found.state {
                    TxState::Committed => Err(Der::ALREADY.err(format!("transaction {tx} is committed"))),
                    TxState::Prepared if found.body(&state.arena)? != body => {
                        Err(Der::TX_ID_REUSED.err(format!("transaction {tx} is prepared with other contents")))
                    }
                    TxState::Prepared => Ok(found.epoch),
                };
            }
            check_epoch(&state.arena, self.cont, epoch)?;
            let mut trial = Tx::begin(&mut state, room_for(writes))?;
            let mut data: Vec<Run> = far.runs.iter().copied().collect();
            write_all(&mut trial, self.cont, epoch, writes, &mut far.runs, Aim::Try)?;
            data.truncate(data.len() - far.runs.len());
            let runs = Promise { room: room(trial.hold()?, &data), data };
            state.space.promise(self.cont.record, tx, runs.clone());
            let kept = (|| {
                let mut change = Tx::begin(&mut state, room_for(writes))?;
                change.touch_nothing();
                change.note_epoch(epoch);
                for run in runs.data.iter().filter(|run| run.tier == Tier::Arena) {
                    change.note_leased(run.unit * UNIT, run.units * UNIT)?;
                }
                put(&mut change, self.cont, tx, &NewEntry { state: TxState::Prepared, epoch, runs: &runs, body })?;
                change.commit()
            })();
            if kept.is_err() {
                state.space.release(self.cont.record, tx);
            }
            kept.map(|()| epoch)
        })
    }

    /// Carries out the writes of a prepared transaction at `epoch` and forgets it, in one step; `false` when it isn't
    /// prepared here (any more). Conditions are not checked again.
    ///
    /// # Errors
    /// `NOSPACE`: no room in a row; `INVAL`: `epoch` is before the prepare's, or a bad write; `NO_PERM`, `REC_SIZE`: its keys
    /// were written meanwhile. The entry stays then.
    pub fn commit_prepared(&self, tx: Uuid, epoch: Epoch, writes: &[TxWrite]) -> Result<bool> {
        self.inner.watch(|| {
            self.commit_decided(&Decision { tx, epoch, operation: OperationId::NONE, body: None, found_at: 0 }, writes)
        })
    }

    /// As [`DtxTable::commit_prepared`], where something of the transaction may stay.
    ///
    /// # Errors
    /// As [`DtxTable::commit_prepared`].
    pub fn commit_decided(&self, decision: &Decision<'_>, writes: &[TxWrite]) -> Result<bool> {
        self.inner.watch(|| {
            let Decision { tx, epoch, .. } = *decision;
            self.cont.check_alive()?;
            let mut state = self.inner.state.borrow_mut();
            let Some((cursor, found)) = find(&state.arena, self.cont, tx)? else { return Ok(false) };
            if found.state == TxState::Committed {
                return Ok(false);
            }
            if epoch < found.epoch {
                return Err(Der::INVAL.err(format!("commit of {tx} at epoch {epoch}, prepared at {}", found.epoch)));
            }
            let released = state.space.release_room(self.cont.record, tx);
            let mut far = VecDeque::from(released.data.clone());
            let done = (|| {
                let mut change = Tx::begin(&mut state, Room::Kept)?;
                write_all(&mut change, self.cont, epoch, writes, &mut far, Aim::WriteDecided)?;
                remove(&mut change, self.cont, &cursor, &found)?;
                self.keep(&mut change, decision)?;
                if decision.found_at != 0 {
                    touch_objects(&mut change, self.cont, writes, decision.found_at)?;
                }
                change.commit()
            })();
            // Those that no write was found for.
            far.into_iter().for_each(|run| state.space.give(run));
            if done.is_err() {
                state.space.promise_again(self.cont.record, tx, released);
            }
            done.map(|()| true)
        })
    }

    /// Forgets a prepared transaction; `false` when it isn't prepared here (any more).
    ///
    /// # Errors
    /// `ALREADY`: it is committed.
    pub fn abort_prepared(&self, tx: Uuid) -> Result<bool> {
        self.inner.watch(|| {
            self.cont.check_alive()?;
            let mut state = self.inner.state.borrow_mut();
            let Some((cursor, found)) = find(&state.arena, self.cont, tx)? else { return Ok(false) };
            if found.state == TxState::Committed {
                return Err(Der::ALREADY.err(format!("transaction {tx} is committed")));
            }
            let mut change = Tx::begin(&mut state, Room::Kept)?;
            change.touch_nothing();
            remove(&mut change, self.cont, &cursor, &found)?;
            change.commit()?;
            state.space.release(self.cont.record, tx);
            Ok(true)
        })
    }

    /// Decides that a transaction commits: carries out `writes` at `epoch` and keeps a committed entry with `body`, in one
    /// step, durable when this returns. The epoch that it is committed at: `epoch`, or, when it was decided
    /// before, that of then.
    ///
    /// # Errors
    /// As [`VosCont::apply`]; `TX_RESTART`: `epoch` is not after what is aggregated.
    pub fn decide(&self, tx: Uuid, epoch: Epoch, body: &[u8], writes: &[TxWrite]) -> Result<Epoch> {
        self.inner.watch(|| {
            let decision = Decision { tx, epoch, operation: OperationId::NONE, body: Some(body), found_at: 0 };
            self.validate_and_decide(&decision, (0, &[]), writes, &mut OutOfLine::new(self.inner, self.cont))
        })
    }

    /// Keeps what a decision says.
    fn keep(&self, change: &mut Tx<'_>, decision: &Decision<'_>) -> Result<()> {
        let Decision { tx, epoch, operation, body, .. } = *decision;
        resend::note(change, self.cont, operation, epoch)?;
        let Some(body) = body else { return Ok(()) };
        put(change, self.cont, tx, &NewEntry { state: TxState::Committed, epoch, runs: &Promise::default(), body })
    }

    /// As [`DtxTable::decide`], if none of `reads` (the epoch of them, and what was read) has changed: the one step of a
    /// transaction with one participant, which may be asked for again. Large values of the writes are in `far`.
    ///
    /// # Errors
    /// As [`DtxTable::decide`]; `TX_RESTART` also if one has.
    pub fn validate_and_decide(
        &self,
        decision: &Decision<'_>,
        reads: (Epoch, &[TxRead]),
        writes: &[TxWrite],
        far: &mut OutOfLine,
    ) -> Result<Epoch> {
        self.inner.watch(|| {
            let Decision { tx, epoch, .. } = *decision;
            self.cont.check_alive()?;
            let mut state = self.inner.state.borrow_mut();
            let before = find(&state.arena, self.cont, tx)?;
            if let Some((_, found)) = before.as_ref().filter(|(_, found)| found.state == TxState::Committed) {
                return Ok(found.epoch);
            }
            check_epoch(&state.arena, self.cont, epoch)?;
            validate(&state.arena, self.cont, reads.0, reads.1)?;
            let room = if before.is_some() { Room::Kept } else { room_for(writes) };
            let released = state.space.release_room(self.cont.record, tx);
            released.data.iter().rev().for_each(|run| far.runs.push_front(*run));
            let done = (|| {
                let mut change = Tx::begin(&mut state, room)?;
                write_all(&mut change, self.cont, epoch, writes, &mut far.runs, Aim::Write)?;
                if let Some((cursor, found)) = &before {
                    remove(&mut change, self.cont, cursor, found)?;
                }
                self.keep(&mut change, decision)?;
                change.commit()
            })();
            far.runs.drain(..).for_each(|run| state.space.give(run));
            if done.is_err() && before.is_some() {
                state.space.promise_again(self.cont.record, tx, released);
            }
            done.map(|()| epoch)
        })
    }

    /// Forgets committed transactions; those that aren't here are no error.
    ///
    /// # Errors
    /// `INVAL`: one is prepared, and its outcome not known here.
    pub fn forget(&self, txs: &[Uuid]) -> Result<()> {
        self.inner.watch(|| {
            self.cont.check_alive()?;
            let mut state = self.inner.state.borrow_mut();
            for some in txs.chunks(FORGOTTEN) {
                let mut change = Tx::begin(&mut state, Room::Kept)?;
                change.touch_nothing();
                for tx in some {
                    let Some((cursor, found)) = find(&change, self.cont, *tx)? else { continue };
                    if found.state == TxState::Prepared {
                        return Err(Der::INVAL.err(format!("transaction {tx} is prepared, not committed")));
                    }
                    remove(&mut change, self.cont, &cursor, &found)?;
                }
                change.commit()?;
            }
            Ok(())
        })
    }

    /// The entry of a transaction.
    ///
    /// # Errors
    /// `DF_INVAL`.
    pub fn outcome(&self, tx: Uuid) -> Result<Option<TxEntry>> {
        self.inner.watch(|| {
            self.cont.check_alive()?;
            let state = self.inner.state.borrow();
            match find(&state.arena, self.cont, tx)? {
                Some((_, found)) => Ok(Some(found.whole(&state.arena, tx)?)),
                None => Ok(None),
            }
        })
    }

    /// All entries, by UUID.
    ///
    /// # Errors
    /// `DF_INVAL`.
    pub fn transactions(&self) -> Result<Vec<TxEntry>> {
        self.inner.watch(|| {
            self.cont.check_alive()?;
            let state = self.inner.state.borrow();
            let mut all = Vec::new();
            each(&state.arena, self.cont.record, |tx, found| {
                all.push(found.whole(&state.arena, tx)?);
                Ok(())
            })?;
            Ok(all)
        })
    }

    /// The earliest epoch that a transaction is prepared at: aggregation stays before it.
    ///
    /// # Errors
    /// `DF_INVAL`.
    pub fn oldest_prepared(&self) -> Result<Option<Epoch>> {
        self.inner.watch(|| {
            self.cont.check_alive()?;
            oldest_prepared(&self.inner.state.borrow().arena, self.cont)
        })
    }
}

/// Has the objects of writes count as changed at `epoch`.
fn touch_objects(change: &mut Tx<'_>, cont: &ContState, writes: &[TxWrite], epoch: Epoch) -> Result<()> {
    for write in writes {
        let (TxWrite::Update { oid, .. } | TxWrite::Punch { oid, .. }) = write else { continue };
        match find_object(change, cont.record, *oid)? {
            0 => {}
            object => note_epoch(change, object, epoch)?,
        }
    }
    Ok(())
}

/// See [`DtxTable::oldest_prepared`].
pub(crate) fn oldest_prepared(mem: &impl Mem, cont: &ContState) -> Result<Option<Epoch>> {
    let mut oldest: Option<Epoch> = None;
    each(mem, cont.record, |_, found| {
        if found.state == TxState::Prepared {
            oldest = Some(oldest.map_or(found.epoch, |epoch| epoch.min(found.epoch)));
        }
        Ok(())
    })?;
    Ok(oldest)
}

/// Frees some entries of the container at `cont`; `false` when it has none.
///
/// # Errors
/// `DF_INVAL`.
pub(crate) fn reclaim_entries(tx: &mut Tx<'_>, cont: u64) -> Result<bool> {
    let tail = cont_tail(tx, cont)?;
    if tail.root == 0 {
        return Ok(false);
    }
    let mut root = tail.root;
    for entry in KeyTree::pop_leaf(tx, &mut root)? {
        sound_offset(entry[3])?;
        let found = Record::read(tx, entry[3])?;
        free_record(tx, &found, found.key_len());
    }
    set_record_word(tx, tail.off, Record::ROOT, root)?;
    Ok(true)
}

/// Shows the runs that are kept for each prepared transaction of the container at `cont`.
///
/// # Errors
/// `DF_INVAL`.
pub(crate) fn promised(mem: &impl Mem, cont: u64, mut show: impl FnMut(Uuid, Promise)) -> Result<()> {
    each(mem, cont, |tx, found| {
        if found.state == TxState::Prepared {
            show(tx, found.runs(mem)?);
        }
        Ok(())
    })
}

/// Of the runs that writes take, those of the arena without `data`: in order, those that touch as one.
fn room(mut runs: Vec<Run>, data: &[Run]) -> Vec<Run> {
    let data: FxHashSet<u64> = data.iter().filter(|run| run.tier == Tier::Arena).map(|run| run.unit).collect();
    runs.retain(|run| run.tier == Tier::Arena && !data.contains(&run.unit));
    runs.sort_unstable_by_key(|run| run.unit);
    runs.dedup_by(|next, run| {
        let touch = run.unit + run.units == next.unit;
        run.units += if touch { next.units } else { 0 };
        touch
    });
    runs
}

/// An entry as found.
struct Entry {
    record: Record,
    state: TxState,
    epoch: Epoch,
    /// Bytes of the runs.
    runs_len: u64,
}

impl Entry {
    fn read(mem: &impl Mem, tx: Uuid, off: u64) -> Result<Entry> {
        sound_offset(off)?;
        let record = Record::read(mem, off)?;
        let state = match record.head >> 32 {
            1 => TxState::Prepared,
            2 => TxState::Committed,
            other => return Err(damaged(format!("transaction {tx} is in state {other}"))),
        };
        let (epoch, runs_len) = (record.punches, record.root.saturating_mul(RUN_BYTES));
        let entry = Entry { record, state, epoch, runs_len };
        let sum = checksum([record.head, epoch, record.root], entry.rest(mem)?);
        if (sum != record.extra && !cfg!(fuzzing)) || runs_len > record.key_len() {
            return Err(damaged(format!("transaction {tx} (checksum)")));
        }
        Ok(entry)
    }

    fn rest<'m>(&self, mem: &'m impl Mem) -> Result<&'m [u8]> {
        mem.view(self.record.off.saturating_add(RECORD_BYTES), self.record.key_len())
    }

    fn runs(&self, mem: &impl Mem) -> Result<Promise> {
        let bytes = mem.view(self.record.off + RECORD_BYTES, self.runs_len)?;
        let mut promise = Promise::default();
        for bytes in bytes.chunks_exact(RUN_BYTES as usize) {
            let (unit, marked) = (word(bytes, 0), word(bytes, 8));
            let tier = if marked & OUT_OF_LINE_DATA == 0 { Tier::Arena } else { Tier::Blob };
            let units = marked & !(OUT_OF_LINE_DATA | INLINE_DATA);
            if units == marked { &mut promise.room } else { &mut promise.data }.push(Run { tier, unit, units });
        }
        Ok(promise)
    }

    fn body<'m>(&self, mem: &'m impl Mem) -> Result<&'m [u8]> {
        mem.view(self.record.off + RECORD_BYTES + self.runs_len, self.record.key_len() - self.runs_len)
    }

    fn whole(&self, mem: &impl Mem, tx: Uuid) -> Result<TxEntry> {
        Ok(TxEntry { tx, epoch: self.epoch, state: self.state, body: self.body(mem)?.to_vec() })
    }
}

/// The checksum of an entry.
pub(crate) fn checksum(words: [u64; 3], rest: &[u8]) -> u64 {
    let mut sum = Xxh3::new();
    words.iter().for_each(|word| sum.update(&word.to_le_bytes()));
    sum.update(rest);
    sum.digest()
}

struct NewEntry<'a> {
    state: TxState,
    epoch: Epoch,
    runs: &'a Promise,
    body: &'a [u8],
}

fn find(mem: &impl Mem, cont: &ContState, tx: Uuid) -> Result<Option<(Cursor, Entry)>> {
    let words = container_words(tx);
    let root = cont_tail(mem, cont.record)?.root;
    let Some(cursor) = KeyTree::seek(mem, root, &Probe::exact(words))? else { return Ok(None) };
    let entry = KeyTree::entry(mem, &cursor)?;
    if entry[..3] != words {
        return Ok(None);
    }
    Ok(Some((cursor, Entry::read(mem, tx, entry[3])?)))
}

fn each(mem: &impl Mem, cont: u64, mut visit: impl FnMut(Uuid, &Entry) -> Result<()>) -> Result<()> {
    let mut cursor = KeyTree::first(mem, cont_tail(mem, cont)?.root)?;
    while let Some(at) = &mut cursor {
        let entry = KeyTree::entry(mem, at)?;
        let tx = Uuid::from_u64_pair(entry[0], entry[1]);
        visit(tx, &Entry::read(mem, tx, entry[3])?)?;
        if !KeyTree::advance(mem, at)? {
            break;
        }
    }
    Ok(())
}

fn put(change: &mut Tx<'_>, cont: &ContState, tx: Uuid, new: &NewEntry<'_>) -> Result<()> {
    let Promise { room, data } = new.runs;
    let count = room.len() + data.len();
    let mut rest = Vec::with_capacity(count * RUN_BYTES as usize + new.body.len());
    let data = data.iter().map(|run| (run, if run.tier == Tier::Blob { OUT_OF_LINE_DATA } else { INLINE_DATA }));
    for (run, mark) in room.iter().map(|run| (run, 0)).chain(data) {
        rest.extend_from_slice(&run.unit.to_le_bytes());
        rest.extend_from_slice(&(run.units | mark).to_le_bytes());
    }
    rest.extend_from_slice(new.body);
    let too_long = |_| Der::INVAL.err(format!("an entry of {} bytes for a transaction", rest.len()));
    let len = u64::from(u32::try_from(rest.len()).map_err(too_long)?);
    let code: u64 = if new.state == TxState::Prepared { 1 } else { 2 };
    let words = [len | code << 32, new.epoch, count as u64];
    let off = make_record(change, [words[0], words[1], words[2], checksum(words, &rest)], &rest)?;
    let tail = cont_tail(change, cont.record)?;
    let mut root = tail.root;
    let words = container_words(tx);
    KeyTree::insert(change, &mut root, &Probe::exact(words), [words[0], words[1], words[2], off])?;
    if root != tail.root {
        set_record_word(change, tail.off, Record::ROOT, root)?;
    }
    Ok(())
}

fn remove(change: &mut Tx<'_>, cont: &ContState, cursor: &Cursor, entry: &Entry) -> Result<()> {
    let tail = cont_tail(change, cont.record)?;
    let mut root = tail.root;
    KeyTree::remove(change, &mut root, cursor)?;
    if root != tail.root {
        set_record_word(change, tail.off, Record::ROOT, root)?;
    }
    free_record(change, &entry.record, entry.record.key_len());
    Ok(())
}

/// That aggregation does not go as far as `epoch`.
fn check_epoch(mem: &impl Mem, cont: &ContState, epoch: Epoch) -> Result<()> {
    let reached = aggregated_to(mem, cont)?;
    if epoch <= reached {
        let message = format!("a transaction at epoch {epoch}, where all up to {reached} is aggregated");
        return Err(Der::TX_RESTART.err(message));
    }
    Ok(())
}

/// Holds the space of prepared transactions again, after the store was opened. What can't be read is left to those who
/// need it.
pub(crate) fn promise_all(state: &mut State) {
    let mut promises = Vec::new();
    let mut collect = || -> Result<()> {
        let root = root_word(&state.arena, state.arena.layout().root_off(), CONTAINERS)?;
        let mut cursor = KeyTree::first(&state.arena, root)?;
        while let Some(at) = &mut cursor {
            let record = KeyTree::entry(&state.arena, at)?[3];
            promised(&state.arena, record, |tx, runs| promises.push((record, tx, runs)))?;
            if !KeyTree::advance(&state.arena, at)? {
                break;
            }
        }
        Ok(())
    };
    if let Err(error) = collect() {
        tracing::error!("prepared transactions of a store, whose space is not all kept: {error}");
    }
    for (record, tx, runs) in promises {
        state.space.promise_again(record, tx, runs);
    }
}
