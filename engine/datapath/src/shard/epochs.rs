//! Epoch bounds of one container on one target: snapshots, writes in flight, and how far it is aggregated.
//!
//! Three invariants keep reads correct:
//!
//! - Aggregation stays below every write in flight, between snapshots, and within the bound that the pool service gave last.
//! - No write lands at or below an epoch that was aggregated, or closed for a snapshot.
//! - No read is served at an aggregated epoch, unless it is a snapshot's, or the last one of a removed file that is kept.
//!
//! The store keeps the times that snapshots need. For that it is told the newest snapshot, or that one may be anywhere: while one is
//! being made, and while this target may have missed that.

use super::passes::{Goal, Passes};
use super::removals::Removals;
use daos_common::ids::EPOCH_MAX;
use daos_common::{Der, Epoch, Result, UnitOid};
use daos_vos::{Aggregated, Discard, Rewrite, VosCont};
use daos_wire::history::{ContHistory, HistoryDelta, SnapshotChange, SnapshotDigest};
use futures_util::lock::Mutex;
use slab::Slab;
use std::cell::{Cell, RefCell};
use std::rc::Rc;
use uuid::Uuid;

/// History of one container.
pub struct History {
    pub(crate) cont: Uuid,
    /// Its part of the store, once that is open.
    vos: RefCell<Option<VosCont>>,
    /// Words up to this stamp may lack snapshots: the target was out of the pool.
    missed_until: Cell<Epoch>,
    known: RefCell<ContHistory>,
    /// Of the known snapshots.
    digest: Cell<SnapshotDigest>,
    /// Nothing is aggregated before a word later than this.
    held: Cell<Epoch>,
    /// Being rolled back: requests are put off.
    discarding: Cell<bool>,
    /// Nothing is written at or below this.
    closed: Cell<Epoch>,
    /// The epochs of the writes under way.
    writes: RefCell<Slab<Epoch>>,
    /// Newest epoch written at since the start.
    written: Cell<Epoch>,
    passes: RefCell<Passes>,
    /// The bound of the pass that began last.
    pass_bound: Cell<Epoch>,
    /// Held from a step of aggregation to the end of its rewrite.
    pub(crate) aggregating: Mutex<()>,
    /// Passes have kept punches for a loss record.
    pub(crate) kept_for_loss: Cell<bool>,
    pub(crate) removals: Removals,
    discard: RefCell<Option<(Epoch, Discard)>>,
}

/// How far aggregation has come.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Progress {
    /// Everything up to what was wanted, as far as it may be, is aggregated.
    Done,
    /// Go on.
    More,
    /// Nothing may be aggregated now.
    Held,
}

/// A write under way; while it lives, versions at its epoch and later are not aggregated, and no snapshot at or after it is
/// finished.
pub struct WriteGuard {
    history: Rc<History>,
    /// Its place among the writes.
    key: usize,
}

impl Drop for WriteGuard {
    fn drop(&mut self) {
        self.history.writes.borrow_mut().remove(self.key);
    }
}

impl History {
    /// Of a container that nothing is known of yet.
    pub fn new(cont: Uuid) -> History {
        History {
            cont,
            known: RefCell::default(),
            digest: Cell::default(),
            held: Cell::new(0),
            discarding: Cell::new(false),
            closed: Cell::new(0),
            writes: RefCell::default(),
            written: Cell::new(0),
            vos: RefCell::default(),
            missed_until: Cell::new(0),
            passes: RefCell::default(),
            pass_bound: Cell::new(0),
            aggregating: Mutex::new(()),
            kept_for_loss: Cell::new(false),
            removals: Removals::default(),
            discard: RefCell::new(None),
        }
    }

    /// Takes the word of the pool service; one that is older than the last changes nothing.
    pub fn learn(&self, history: ContHistory) {
        if history.stamp > self.known.borrow().stamp {
            self.digest.set(SnapshotDigest::of(&history.snapshots));
            self.adopt(history);
        }
    }

    /// As [`History::learn`]; `false` if the delta isn't from the known snapshots, and nothing has changed.
    pub fn learn_delta(&self, HistoryDelta { head, change, digest }: HistoryDelta) -> bool {
        let (mut known, own) = (self.known.borrow_mut(), self.digest.get());
        if head.stamp <= known.stamp {
            return true;
        }
        let snapshots = &mut known.snapshots;
        match change {
            _ if own == digest => {}
            SnapshotChange::Added(epoch) if own.with(epoch) == digest => {
                snapshots.insert(snapshots.partition_point(|other| *other < epoch), epoch);
            }
            SnapshotChange::Removed(range) => {
                let first = snapshots.partition_point(|epoch| epoch < range.start());
                let gone = first..snapshots.partition_point(|epoch| epoch <= range.end()).max(first);
                if snapshots[gone.clone()].iter().copied().fold(own, SnapshotDigest::without) != digest {
                    return false;
                }
                snapshots.drain(gone);
            }
            SnapshotChange::Added(_) | SnapshotChange::None => return false,
        }
        let history = ContHistory { snapshots: std::mem::take(snapshots), ..head };
        drop(known);
        self.digest.set(digest);
        self.adopt(history);
        true
    }

    fn adopt(&self, history: ContHistory) {
        if history.stamp > self.held.get() {
            self.discarding.set(false);
            self.discard.replace(None);
        }
        let newest = history.snapshots.last().copied().unwrap_or(0);
        self.closed.set(self.closed.get().max(newest));
        self.known.replace(history);
        self.publish_bound();
    }

    /// Has the container's store follow its snapshots.
    pub(crate) fn attach(&self, vos: VosCont) {
        self.written.update(|written| written.max(vos.newest_epoch().unwrap_or(0)));
        self.vos.replace(Some(vos));
        self.publish_bound();
    }

    fn publish_bound(&self) {
        let bound =
            if self.is_complete() { self.known.borrow().snapshots.last().copied().unwrap_or(0) } else { EPOCH_MAX };
        self.vos.borrow().iter().for_each(|vos| vos.set_snapshot_bound(bound));
    }

    /// Notes that snapshots up to a time may have been made without this target.
    pub(crate) fn note_absence(&self, until: Epoch) {
        self.missed_until.update(|before| before.max(until));
        self.publish_bound();
    }

    /// Whether all snapshots are known, and none is being made.
    pub(crate) fn is_complete(&self) -> bool {
        let known = self.known.borrow();
        !known.held && known.stamp > self.held.get().max(self.missed_until.get())
    }

    /// The known snapshots, in order.
    pub(crate) fn snapshots(&self) -> Vec<Epoch> {
        self.known.borrow().snapshots.clone()
    }

    pub(crate) fn may_be_snapshot(&self, epoch: Epoch) -> bool {
        !self.is_complete() || self.known.borrow().snapshots.binary_search(&epoch).is_ok()
    }

    /// Whether the pool service has said which snapshots there are, since the start.
    pub fn is_known(&self) -> bool {
        self.known.borrow().stamp != 0
    }

    /// Aggregates nothing until a word later than `stamp`.
    pub fn hold(&self, stamp: Epoch) {
        self.held.update(|held| held.max(stamp));
        self.publish_bound();
    }

    /// # Errors
    /// `INPROGRESS`: the container is being rolled back.
    pub fn check_serving(&self) -> Result<()> {
        if self.discarding.get() {
            return Err(Der::INPROGRESS.err(format!("container {} is being rolled back", self.cont)));
        }
        Ok(())
    }

    /// Registers a write at `epoch`, also one that is decided later (a prepared transaction, at the least epoch it can
    /// get).
    ///
    /// # Errors
    /// `INPROGRESS`: the container is being rolled back; `TX_RESTART`: versions of that epoch are aggregated already, or in a
    /// snapshot.
    pub fn begin_write(self: &Rc<Self>, epoch: Epoch) -> Result<WriteGuard> {
        self.check_serving()?;
        if epoch <= self.closed.get() {
            let message =
                format!("container {}: epoch {epoch} is closed up to {}; write later", self.cont, self.closed.get());
            return Err(Der::TX_RESTART.err(message));
        }

        self.written.set(self.written.get().max(epoch));
        Ok(WriteGuard { history: self.clone(), key: self.writes.borrow_mut().insert(epoch) })
    }

    fn oldest_write(&self) -> Option<Epoch> {
        self.writes.borrow().iter().map(|(_, epoch)| *epoch).min()
    }

    /// Takes note of a write by a transaction that was prepared before.
    pub fn note_written(&self, epoch: Epoch) {
        self.written.set(self.written.get().max(epoch));
    }

    /// That what was written at or before an epoch can be told from what came later.
    ///
    /// # Errors
    /// `INPROGRESS`: the container is being rolled back; `TX_RESTART`: the versions are aggregated.
    pub fn check_read(&self, cont: &VosCont, epoch: Epoch) -> Result<()> {
        self.check_serving()?;
        if epoch < cont.conflicts().aggregated_to()? && self.known.borrow().snapshots.binary_search(&epoch).is_err() {
            let message =
                format!("container {}: versions of epoch {epoch} are aggregated, and it is no snapshot", self.cont);
            return Err(Der::TX_RESTART.err(message));
        }
        Ok(())
    }

    /// As [`History::check_read`], for a read of one shard.
    ///
    /// # Errors
    /// As [`History::check_read`].
    pub(crate) fn check_read_of(&self, cont: &VosCont, oid: UnitOid, epoch: Epoch) -> Result<()> {
        match self.check_read(cont, epoch) {
            Err(error) if error.code() == Der::TX_RESTART && cont.before_removal(oid)? == Some(epoch) => Ok(()),
            checked => checked,
        }
    }

    /// The first epoch at or after this one at which a shard's state is kept, of a history that is [known](History::is_known).
    ///
    /// # Errors
    /// `DF_INVAL`.
    pub fn kept_from(&self, cont: &VosCont, oid: UnitOid, epoch: Epoch) -> Result<Epoch> {
        let merged = cont.conflicts().aggregated_to()?;
        let known = self.known.borrow();
        let next = known.snapshots.get(known.snapshots.partition_point(|snapshot| *snapshot < epoch)).copied();
        let last = cont.before_removal(oid)?.filter(|last| *last >= epoch);
        Ok(next.into_iter().chain(last).fold(merged, Epoch::min).max(epoch))
    }

    /// Closes an epoch for writing: whether no write at or below it is under way or prepared.
    ///
    /// # Errors
    /// `DF_INVAL`.
    pub fn close(&self, cont: &VosCont, epoch: Epoch) -> Result<bool> {
        self.closed.set(self.closed.get().max(epoch));
        let under_way = self.oldest_write();
        let oldest = [under_way, cont.dtx().oldest_prepared()?].into_iter().flatten().min();
        Ok(oldest.is_none_or(|oldest| oldest > epoch))
    }

    /// The last epoch that may be aggregated when the caller wants `wanted`; `None` while nothing may be.
    fn bound(&self, wanted: Epoch) -> Option<Epoch> {
        if !self.is_complete() || self.discarding.get() {
            return None;
        }
        let oldest = self.oldest_write().unwrap_or(EPOCH_MAX);
        Some(wanted.min(oldest.saturating_sub(1)))
    }

    /// The bound of the pass that [`History::aggregate`] would begin.
    pub(crate) fn next_bound(&self, wanted: Epoch) -> Option<Epoch> {
        self.bound(wanted).filter(|_| !self.has_running_pass())
    }

    pub(crate) fn has_running_pass(&self) -> bool {
        self.passes.borrow().is_running()
    }

    /// Whether a writer that lacks space should wait for the review of removed files.
    pub(crate) fn awaits_review(&self) -> bool {
        self.allows_background() && self.removals.is_pending()
    }

    /// Notes that a removed file is no longer kept.
    pub(crate) fn note_release(&self) {
        self.passes.borrow_mut().has_released = true;
    }

    /// Whether versions may be aggregated in the background.
    pub fn allows_background(&self) -> bool {
        self.known.borrow().background
    }

    /// Has the next pass look at everything again: a rebuild has brought versions of epochs that were passed already.
    pub(crate) fn forget_passes(&self) {
        self.passes.borrow_mut().forget();
    }

    /// Whether a pass would find work.
    pub fn is_due(&self, goal: Goal) -> bool {
        self.passes.borrow().is_due(goal, &self.known.borrow().snapshots, self.written.get())
            || self.removals.are_kept_due(goal.until)
            || self.removals.scan.get().is_some()
    }

    /// Goes on with aggregation, as far as it may go, for about `budget` steps. A pass once begun is finished first. The caller carries out
    /// the rewrite, if there is one, before the next call.
    ///
    /// # Errors
    /// As [`VosCont::aggregate_with_io`].
    pub fn aggregate(&self, cont: &VosCont, goal: Goal, budget: usize) -> Result<(Progress, Option<Box<Rewrite>>)> {
        let mut passes = self.passes.borrow_mut();
        if !passes.is_running() {
            let Some(until) = self.bound(goal.until) else { return Ok((Progress::Held, None)) };
            self.closed.update(|closed| closed.max(until));
            // One over released files covers nothing else.
            self.pass_bound.set(if passes.has_released { 0 } else { until });
            passes.begin(cont, Goal { until, ..goal }, &self.known.borrow().snapshots)?;
        }
        Ok(match passes.advance(cont, budget)? {
            Aggregated::Done if self.bound(goal.until).is_some_and(|bound| bound <= self.pass_bound.get()) => {
                (Progress::Done, None)
            }
            Aggregated::Done | Aggregated::More => (Progress::More, None),
            Aggregated::Rewrite(rewrite) => (Progress::More, Some(rewrite)),
        })
    }

    /// Whether a rollback has begun here, and its end isn't known yet.
    pub(super) fn is_discarding(&self) -> bool {
        self.discarding.get()
    }

    /// Puts requests off until a word later than `stamp`; whether this is later than the last word.
    pub fn begin_discard(&self, stamp: Epoch) -> bool {
        if stamp <= self.known.borrow().stamp {
            return false;
        }
        self.hold(stamp);
        self.discarding.set(true);
        self.forget_passes();
        self.note_written(stamp);
        true
    }

    /// Goes on with discarding everything later than `after`, for about `budget` steps; `true` when it is done. It begins
    /// when no write is under way or prepared, at `now`.
    ///
    /// # Errors
    /// As [`VosCont::discard`].
    pub fn discard(&self, cont: &VosCont, after: Epoch, now: Epoch, budget: usize) -> Result<bool> {
        if !self.writes.borrow().is_empty() || cont.dtx().oldest_prepared()?.is_some() {
            return Ok(false);
        }
        let mut slot = self.discard.borrow_mut();
        if slot.as_ref().is_none_or(|(epoch, _)| *epoch != after) {
            *slot = Some((after, Discard::new(after, now, is_oit_at_or_before)));
        }
        // One that is complete stays so until requests are let in again.
        slot.as_mut().map_or(Ok(false), |(_, pass)| cont.discard(pass, budget))
    }
}

/// Whether an object lists the objects of a snapshot that stays: it is written after its snapshot.
fn is_oit_at_or_before(oid: daos_common::ObjectId, epoch: Epoch) -> bool {
    oid.is_oit() && oid.lo <= epoch
}

#[cfg(test)]
mod tests {
    use super::*;

    fn word(stamp: Epoch, snapshots: &[Epoch]) -> ContHistory {
        ContHistory { stamp, snapshots: snapshots.to_vec(), held: false, background: true }
    }

    fn fresh() -> Rc<History> {
        Rc::new(History::new(Uuid::from_u128(1)))
    }

    /// Aim: nothing is aggregated unknown, held, or past a write under way; an older word changes nothing.
    #[test]
    fn what_may_be_aggregated() {
        let history = fresh();
        assert_eq!(history.bound(100), None);
        history.learn(word(10, &[5]));
        assert_eq!(history.bound(100), Some(100));
        let guard = history.begin_write(60).unwrap();
        let second = history.begin_write(60).unwrap();
        drop(guard);
        assert_eq!(history.bound(100), Some(59));
        drop(second);
        history.hold(20);
        assert_eq!(history.bound(100), None);
        history.learn(word(15, &[]));
        assert_eq!(history.bound(100), None);
        history.learn(word(21, &[7]));
        history.learn(word(16, &[]));
        assert_eq!((history.bound(100), history.snapshots()), (Some(100), vec![7]));
    }

    fn store() -> (tempfile::TempDir, VosCont) {
        let dir = tempfile::tempdir().unwrap();
        let config = daos_vos::PoolConfig {
            path: dir.path().join("vos"),
            pool: Uuid::from_u128(9),
            arena_bytes: 16 << 20,
            blob_bytes: 0,
            blob_threshold_bytes: u64::MAX,
            durability: daos_vos::Durability::Process,
        };
        let cont = daos_vos::VosPool::create(&config).unwrap().container(Uuid::from_u128(1), true).unwrap();
        (dir, cont)
    }

    /// Aim: a closed epoch is not written at, and closing waits for writes and prepared transactions at or below it.
    #[test]
    fn closing() {
        let ((_dir, cont), history) = (store(), fresh());
        let guard = history.begin_write(50).unwrap();
        let later = history.begin_write(90).unwrap();
        assert!(!history.close(&cont, 80).unwrap());
        assert_eq!(history.begin_write(80).err().unwrap().code(), Der::TX_RESTART);
        drop(guard);
        assert!(history.close(&cont, 80).unwrap());
        drop(later);
        cont.dtx().prepare(Uuid::from_u128(3), 95, b"", &[]).unwrap();
        assert!(!history.close(&cont, 95).unwrap());
        cont.dtx().abort_prepared(Uuid::from_u128(3)).unwrap();
        assert!(history.close(&cont, 95).unwrap());
    }

    /// Aim: while going back everything waits, and only a later word ends it; an older order to go back does nothing.
    #[test]
    fn going_back() {
        let ((_dir, cont), history) = (store(), fresh());
        history.learn(word(10, &[5]));
        assert!(!history.begin_discard(9));
        history.check_read(&cont, EPOCH_MAX).unwrap();
        assert!(history.begin_discard(20));
        history.learn(word(15, &[5]));
        assert_eq!(history.check_read(&cont, EPOCH_MAX).unwrap_err().code(), Der::INPROGRESS);
        assert_eq!(history.begin_write(30).err().unwrap().code(), Der::INPROGRESS);
        history.learn(word(21, &[5]));
        history.check_read(&cont, EPOCH_MAX).unwrap();
    }

    /// Aim: aggregated epochs are read only where there is a snapshot, also after a restart; a prepared transaction keeps a
    /// pass from going further, and the next one goes on there.
    #[test]
    fn merging_and_reading() {
        let ((_dir, cont), history) = (store(), fresh());
        assert_eq!(
            history.aggregate(&cont, Goal { until: 100, evicts: false, has_space: true }, 10).unwrap().0,
            Progress::Held
        );
        history.learn(word(10, &[500]));
        cont.dtx().prepare(Uuid::from_u128(3), 800, b"", &[]).unwrap();
        assert_eq!(
            history.aggregate(&cont, Goal { until: 1000, evicts: false, has_space: true }, 10).unwrap().0,
            Progress::Done
        );
        assert_eq!(
            (cont.aggregated_stretches().unwrap(), cont.conflicts().aggregated_to().unwrap()),
            (vec![500, 799], 799)
        );
        cont.dtx().abort_prepared(Uuid::from_u128(3)).unwrap();
        assert_eq!(
            history.aggregate(&cont, Goal { until: 1000, evicts: false, has_space: true }, 10).unwrap().0,
            Progress::Done
        );
        assert_eq!(
            (cont.aggregated_stretches().unwrap(), cont.conflicts().aggregated_to().unwrap()),
            (vec![500, 1000], 1000)
        );
        let again = History::new(Uuid::from_u128(1));
        again.learn(word(10, &[500]));
        again.check_read(&cont, 500).unwrap();
        again.check_read(&cont, 1000).unwrap();
        assert_eq!(again.check_read(&cont, 501).unwrap_err().code(), Der::TX_RESTART);
    }

    /// Aim: a delta gives the service's snapshots or changes nothing, so a target that has missed one stays held.
    #[test]
    fn deltas_need_their_base() {
        let history = fresh();
        let learn = |stamp, change, all: &[Epoch]| {
            history.learn_delta(HistoryDelta { head: word(stamp, &[]), change, digest: SnapshotDigest::of(all) })
        };
        assert!(!learn(10, SnapshotChange::None, &[2, 6]) && !history.is_known());
        history.learn(word(10, &[2, 6]));
        assert!(learn(11, SnapshotChange::Added(4), &[2, 4, 6]) && learn(12, SnapshotChange::Added(4), &[2, 4, 6]));
        history.hold(13);
        assert!(!learn(14, SnapshotChange::Added(8), &[2, 4, 6, 7, 8]));
        assert!(!learn(14, SnapshotChange::Removed(2..=2), &[4, 6, 7]));
        assert_eq!((history.bound(100), history.snapshots()), (None, vec![2, 4, 6]));
        assert!(learn(15, SnapshotChange::Removed(1..=4), &[6]) && learn(12, SnapshotChange::Added(4), &[4, 6]));
        assert_eq!((history.bound(100), history.snapshots()), (Some(100), vec![6]));
    }
}
