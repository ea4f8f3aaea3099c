//! DTX table: the prepared and committed entries of distributed transactions, which survive a crash.
//!
//! A participant keeps a *prepared* entry from its answer to the leader until it hears the outcome. The leader keeps a
//! *committed* entry, which comes to be in the same step as its own writes, until all participants have heard; and so do
//! they, for those that would ask them if the leader were lost. What is said in an entry's body is the caller's business.
//!
//! An acknowledged prepare must not fail for space. What its writes take is found out or bounded when it is prepared, and
//! that stays reserved for it: free on the medium, but out of the index of free space. The entry names it, so that
//! it is reserved again when the store is opened. A commit that takes more all the same, since others changed the trees in
//! between, takes it from what is kept for punches; if that is not enough, the entry stays, and the commit can be
//! tried again.

use super::apply::{Aim, room_for, write_all};
use super::conflicts::validate;
use super::entries::{Entries, records};
use super::out_of_line::OutOfLine;
use super::precheck;
use super::record::{Content, DtxRecord, TxState};
use crate::index::container::ContState;
use crate::index::root::Root;
use crate::media::allocator::Promise;
use crate::media::bytes::Mem;
use crate::media::run::{Room, Run, Tier};
use crate::media::scatter::is_scattered;
use crate::media::tx::{State, Tx};
use crate::media::version::Hlc;
use crate::ops::{resend, times};
use crate::store::Store;
use daos_common::{Der, Epoch, OperationId, Result};
use daos_wire::tx::{TxRead, TxWrite};
use rustc_hash::{FxBuildHasher, FxHashSet};
use std::collections::VecDeque;
use std::rc::Rc;
use uuid::Uuid;

/// Entries forgotten in one step.
const FORGOTTEN: usize = 256;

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
    /// ([`crate::VosCont::objects`]). Else 0.
    pub found_at: Epoch,
}

impl<'a> Decision<'a> {
    /// The entry that stays.
    fn entry(&self) -> Option<Content<'a>> {
        self.body.map(|body| Content { uuid: self.tx, epoch: Hlc(self.epoch), promise: None, body })
    }

    /// The same, if it can take the slot of the prepared one.
    fn entry_in_slot_of(&self, prepared: &DtxRecord) -> Option<Content<'a>> {
        self.entry().filter(|entry| prepared.is_in_slot && entry.fits_slot())
    }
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
    /// As [`crate::VosCont::apply`]. `TX_RESTART`: `epoch` is not after what is aggregated. `TX_ID_REUSED`: there is an entry with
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
        self.inner.write(self.cont, |state| {
            let mut entries = Entries::of(&state.arena, self.cont)?;
            if let Some(found) = entries.find(&state.arena, tx)? {
                return match found.state {
                    TxState::Committed => Err(Der::ALREADY.err(format!("transaction {tx} is committed"))),
                    TxState::Prepared if found.body(&state.arena)? != body => {
                        Err(Der::TX_ID_REUSED.err(format!("transaction {tx} is prepared with other contents")))
                    }
                    TxState::Prepared => Ok(found.epoch.0),
                };
            }
            check_epoch(&state.arena, self.cont, Hlc(epoch))?;
            let promise = hold_space(state, self.cont, Hlc(epoch), writes, far)?;
            let kept = entries.provide_slot(state).and_then(|()| {
                let mut change = Tx::begin(state, room_for(writes))?;
                change.touch_nothing();
                change.note_epoch(Hlc(epoch));
                for run in promise.data.iter().filter(|run| run.tier == Tier::Arena) {
                    change.note_leased(run.offset(), run.bytes())?;
                }
                entries.commit(
                    change,
                    &[],
                    Some(Content { uuid: tx, epoch: Hlc(epoch), promise: Some(&promise), body }),
                )
            });
            state.space.promise(self.cont.record, tx, promise);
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
        self.inner.write(self.cont, |state| {
            let Decision { tx, epoch, .. } = *decision;
            let mut entries = Entries::of(&state.arena, self.cont)?;
            let Some(found) = entries.find(&state.arena, tx)? else { return Ok(false) };
            if found.state == TxState::Committed {
                return Ok(false);
            }
            if epoch < found.epoch.0 {
                return Err(Der::INVAL.err(format!("commit of {tx} at epoch {epoch}, prepared at {}", found.epoch.0)));
            }
            resend::locate(&state.arena, self.cont, decision.operation)?;
            if decision.body.is_some() && !found.is_in_slot {
                entries.provide_slot(state)?;
            }
            let released = state.space.release_room(self.cont.record, tx);
            let mut far = VecDeque::from(released.data.clone());
            let done = (|| {
                let mut change = Tx::begin(state, Room::Kept)?;
                write_all(&mut change, self.cont, Hlc(epoch), writes, &mut far, Aim::WriteDecided)?;

                if decision.found_at != 0 {
                    touch_objects(&mut change, self.cont, writes, Hlc(decision.found_at))?;
                }
                self.finish(change, &mut entries, Some(found), decision)
            })();
            // Those that no write was found for.
            far.into_iter().for_each(|run| state.space.give(run));
            if done.is_err() {
                state.space.promise_again(self.cont.record, tx, released);
            }
            entries.shrink(state);
            done.map(|()| true)
        })
    }

    /// As [`DtxTable::commit_decided`] of a few transactions that don't conflict, in one step, so that shared blocks are logged once.
    /// `false`, and nothing has happened, unless each is prepared and small, was decided by its leader, and keeps an entry.
    ///
    /// # Errors
    /// As [`DtxTable::commit_decided`]. All entries stay then; one at a time they may still be committed.
    pub fn commit_batch(&self, batch: &[(Decision<'_>, &[TxWrite])]) -> Result<bool> {
        self.inner.write(self.cont, |state| {
            let (entries, mut slots) =
                (Entries::of(&state.arena, self.cont)?, Vec::<(DtxRecord, Content<'_>)>::with_capacity(batch.len()));
            for (decision, _) in batch {
                let Some(found) = entries.find(&state.arena, decision.tx)? else { return Ok(false) };
                let is_plain =
                    found.state == TxState::Prepared && decision.epoch >= found.epoch.0 && decision.found_at == 0;
                let is_repeated = slots.iter().any(|(other, _)| other.entry.record == found.entry.record);
                let Some(entry) = decision.entry_in_slot_of(&found).filter(|_| is_plain && !is_repeated) else {
                    return Ok(false);
                };
                resend::locate(&state.arena, self.cont, decision.operation)?;
                slots.push((found, entry));
            }
            let released =
                Vec::from_iter(batch.iter().map(|(it, _)| state.space.release_room(self.cont.record, it.tx)));
            let mut far = VecDeque::with_capacity(batch.len());
            released.iter().flat_map(|promise| &promise.data).for_each(|run| far.push_back(*run));
            let done = (|| {
                let mut change = Tx::begin(state, Room::Kept)?;
                for (((decision, writes), (found, entry)), promise) in batch.iter().zip(&slots).zip(&released) {
                    let of_others = far.len() - promise.data.len();
                    write_all(&mut change, self.cont, entry.epoch, writes, &mut far, Aim::WriteDecided)?;
                    if far.len() != of_others {
                        return Err(Der::INVAL.err(format!("transaction {} was prepared with other data", decision.tx)));
                    }
                    resend::note(&mut change, self.cont, decision.operation, entry.epoch)?;
                    entry.replace(&mut change, found)?;
                }
                change.commit()
            })();
            if done.is_err() {
                far.into_iter().for_each(|run| state.space.give(run));
                batch
                    .iter()
                    .zip(released)
                    .for_each(|((it, _), promise)| state.space.promise_again(self.cont.record, it.tx, promise));
            }
            done.map(|()| true)
        })
    }

    /// Forgets a prepared transaction; `false` when it isn't prepared here (any more).
    ///
    /// # Errors
    /// `ALREADY`: it is committed.
    pub fn abort_prepared(&self, tx: Uuid) -> Result<bool> {
        self.inner.write(self.cont, |state| {
            let mut entries = Entries::of(&state.arena, self.cont)?;
            let Some(found) = entries.find(&state.arena, tx)? else { return Ok(false) };
            if found.state == TxState::Committed {
                return Err(Der::ALREADY.err(format!("transaction {tx} is committed")));
            }
            let mut change = Tx::begin(state, Room::Kept)?;
            change.touch_nothing();
            entries.commit(change, &[found], None)?;
            state.space.release(self.cont.record, tx);
            entries.shrink(state);
            Ok(true)
        })
    }

    /// Decides that a transaction commits: carries out `writes` at `epoch` and keeps a committed entry with `body`, in one
    /// step, durable when this returns. The epoch that it is committed at: `epoch`, or, when it was decided
    /// before, that of then.
    ///
    /// # Errors
    /// As [`crate::VosCont::apply`]; `TX_RESTART`: `epoch` is not after what is aggregated.
    pub fn decide(&self, tx: Uuid, epoch: Epoch, body: &[u8], writes: &[TxWrite]) -> Result<Epoch> {
        self.inner.watch(|| {
            let decision = Decision { tx, epoch, operation: OperationId::NONE, body: Some(body), found_at: 0 };
            self.validate_and_decide(&decision, (0, &[]), writes, &mut OutOfLine::new(self.inner, self.cont))
        })
    }

    /// Commits the writes of a decision, with what stays of it in the place of its prepared entry.
    fn finish(
        &self,
        mut change: Tx<'_>,
        entries: &mut Entries<'_>,
        prepared: Option<DtxRecord>,
        decision: &Decision<'_>,
    ) -> Result<()> {
        resend::note(&mut change, self.cont, decision.operation, Hlc(decision.epoch))?;
        if let Some(prepared) = &prepared
            && let Some(entry) = decision.entry_in_slot_of(prepared)
        {
            entry.replace(&mut change, prepared)?;
            return change.commit();
        }
        entries.commit(change, prepared.as_slice(), decision.entry())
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
        self.inner.write(self.cont, |state| {
            let Decision { tx, epoch, .. } = *decision;
            let mut entries = Entries::of(&state.arena, self.cont)?;
            let before = entries.find(&state.arena, tx)?;
            if let Some(found) = before.as_ref().filter(|found| found.state == TxState::Committed) {
                return Ok(found.epoch.0);
            }
            check_epoch(&state.arena, self.cont, Hlc(epoch))?;
            validate(&state.arena, self.cont, Hlc(reads.0), reads.1)?;
            if let Some(TxWrite::Update { oid, .. }) = writes.last() {
                // For the lookups of the writes, which can't fill the cache.
                self.cont.cached_object(&state.arena, *oid)?;
            }
            let room = if before.is_some() { Room::Kept } else { room_for(writes) };
            if decision.body.is_some() {
                entries.provide_slot(state)?;
            }
            let released = before.map(|_| state.space.release_room(self.cont.record, tx)).unwrap_or_default();
            released.data.iter().rev().for_each(|run| far.runs.push_front(*run));
            let done = (|| {
                let mut change = Tx::begin(state, room)?;
                write_all(&mut change, self.cont, Hlc(epoch), writes, &mut far.runs, Aim::Write)?;
                self.finish(change, &mut entries, before, decision)
            })();
            far.runs.drain(..).for_each(|run| state.space.give(run));
            if done.is_err() && before.is_some() {
                state.space.promise_again(self.cont.record, tx, released);
            }
            entries.shrink(state);
            done.map(|()| epoch)
        })
    }

    /// Forgets committed transactions; those that aren't here are no error.
    ///
    /// # Errors
    /// `INVAL`: one is prepared, and its outcome not known here.
    pub fn forget(&self, txs: &[Uuid]) -> Result<()> {
        self.inner.write(self.cont, |state| {
            let mut entries = Entries::of(&state.arena, self.cont)?;
            for some in txs.chunks(FORGOTTEN) {
                let mut found = Vec::with_capacity(some.len());
                let mut seen = FxHashSet::with_capacity_and_hasher(some.len(), FxBuildHasher);
                for tx in some {
                    found.extend(entries.find(&state.arena, *tx)?.filter(|it| seen.insert(it.entry.record)));
                }
                if let Some(open) = found.iter().find(|it| it.state == TxState::Prepared) {
                    return Err(Der::INVAL.err(format!("transaction {} is prepared, not committed", open.entry.uuid)));
                }
                let mut change = Tx::begin(state, Room::Kept)?;
                change.touch_nothing();
                entries.commit(change, &found, None)?;
            }
            entries.shrink(state);
            Ok(())
        })
    }

    /// The entry of a transaction.
    ///
    /// # Errors
    /// `DF_INVAL`.
    pub fn outcome(&self, tx: Uuid) -> Result<Option<TxEntry>> {
        self.inner.read(self.cont, |mem| {
            Entries::of(mem, self.cont)?.find(mem, tx)?.map(|found| describe(mem, &found)).transpose()
        })
    }

    /// All entries, by UUID.
    ///
    /// # Errors
    /// `DF_INVAL`.
    pub fn transactions(&self) -> Result<Vec<TxEntry>> {
        self.inner
            .read(self.cont, |mem| records(mem, self.cont.record)?.iter().map(|found| describe(mem, found)).collect())
    }

    /// The earliest epoch that a transaction is prepared at: aggregation stays before it.
    ///
    /// # Errors
    /// `DF_INVAL`.
    pub fn oldest_prepared(&self) -> Result<Option<Epoch>> {
        self.inner.read(self.cont, |mem| Ok(oldest_prepared(mem, self.cont)?.map(|epoch| epoch.0)))
    }
}

/// Has rebuild take the objects of writes for changed at `epoch`.
fn touch_objects(change: &mut Tx<'_>, cont: &ContState, writes: &[TxWrite], epoch: Hlc) -> Result<()> {
    for write in writes {
        let (TxWrite::Update { oid, .. } | TxWrite::Punch { oid, .. }) = write else { continue };
        let mut object = cont.ensure_object(change, *oid)?;
        times::note_resync(change, cont, &mut object, epoch)?;
        object.store(change)?;
    }
    Ok(())
}

/// See [`DtxTable::oldest_prepared`].
pub(crate) fn oldest_prepared(mem: &impl Mem, cont: &ContState) -> Result<Option<Hlc>> {
    let all = records(mem, cont.record)?;
    Ok(all.iter().filter(|found| found.state == TxState::Prepared).map(|found| found.epoch).min())
}

/// Finds out whether writes can be carried out, and reserves the space of their commit. The result takes over the runs of `far`.
fn hold_space(
    state: &mut State,
    cont: &ContState,
    epoch: Hlc,
    writes: &[TxWrite],
    far: &mut OutOfLine,
) -> Result<Promise> {
    if !far.runs.iter().copied().any(is_scattered)
        && let Some(room) = precheck::check_and_hold(state, cont, epoch, writes, &far.runs)?
    {
        return Ok(Promise { room, data: std::mem::take(&mut far.runs).into(), fragments: Vec::new() });
    }
    let mut trial = Tx::begin(state, room_for(writes))?;
    let mut data: Vec<Run> = far.runs.iter().copied().collect();
    write_all(&mut trial, cont, epoch, writes, &mut far.runs, Aim::Try)?;
    data.truncate(data.len() - far.runs.len());
    let scattered = data.iter().filter(|run| is_scattered(**run)).map(|run| trial.fragments(*run));
    let fragments = scattered.collect::<Result<Vec<_>>>()?.concat();
    Ok(Promise { room: room(trial.hold()?, &data), data, fragments })
}

/// Of the runs that writes take, those of the arena without `data`: in order, those that touch as one.
fn room(mut runs: Vec<Run>, data: &[Run]) -> Vec<Run> {
    let data: FxHashSet<u64> = data.iter().filter(|run| run.tier == Tier::Arena).map(|run| run.unit).collect();
    runs.retain(|run| run.tier == Tier::Arena && !data.contains(&run.unit));
    runs.sort_unstable();
    runs.dedup_by(|next, run| {
        assert!(run.end() <= next.unit, "the runs of a transaction are disjoint");
        let touch = run.end() == next.unit;
        run.units += if touch { next.units } else { 0 };
        touch
    });
    runs
}

fn describe(mem: &impl Mem, found: &DtxRecord) -> Result<TxEntry> {
    Ok(TxEntry { tx: found.entry.uuid, epoch: found.epoch.0, state: found.state, body: found.body(mem)?.to_vec() })
}

/// Checks that aggregation does not go as far as `epoch`.
fn check_epoch(mem: &impl Mem, cont: &ContState, Hlc(epoch): Hlc) -> Result<()> {
    let Hlc(reached) = cont.tables(mem)?.aggregated_to;
    if epoch <= reached {
        return Err(
            Der::TX_RESTART.err(format!("a transaction at epoch {epoch}, where all up to {reached} is aggregated"))
        );
    }
    Ok(())
}

/// Holds the space of prepared transactions again, after the store was opened. Damage is left to those who need the entry.
pub(crate) fn promise_all(State { arena: mem, space, .. }: &mut State) {
    let mut hold = || -> Result<()> {
        for container in Root::read(mem)?.containers.iter(mem)? {
            let container = container?.record;
            for found in records(mem, container)? {
                if found.state == TxState::Prepared {
                    space.promise_again(container, found.entry.uuid, found.promise(mem)?);
                }
            }
        }
        Ok(())
    };
    if let Err(error) = hold() {
        tracing::error!("the space of a store's prepared transactions is not all held: {error}");
    }
}
