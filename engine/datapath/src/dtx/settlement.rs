//! Applies the outcome of transactions that are prepared here, and releases their locks.

use super::committed;
use super::outcome::{News, deliver};
use crate::shard::committed::Followed;
use crate::shard::pool_shard::{Opened, PoolShard};
use crate::shard::transactions::{Kept, Prepared, Transactions};
use crate::xstream::state::Target;
use daos_common::{Epoch, Result};
use daos_dtx::Promise;
use daos_dtx::participant::Settlement;
use daos_vos::Decision;
use daos_wire::tx::{TxOutcome, TxWrite};
use std::rc::Rc;
use uuid::Uuid;

/// Deferred commits in one local transaction.
const BATCH_MAX: usize = 16;

/// An outcome, and how it was learned.
pub(super) struct Word {
    pub(super) outcome: TxOutcome,
    /// The tries that it stands for: those up to this one.
    pub(super) attempt: Epoch,
    /// [`daos_wire::tx::TxDecideRequest::found_at`].
    pub(super) found_at: Epoch,
}

/// Applies an outcome.
///
/// # Errors
/// As `VosCont::commit_prepared`; the transaction stays prepared then, and is asked for again.
#[inline(never)]
pub(super) fn settle(
    target: &Rc<Target>,
    shard: &Rc<PoolShard>,
    cont: Uuid,
    opened: &Opened,
    tx: Uuid,
    word: Word,
) -> Result<()> {
    let (dtx, vos) = (&opened.dtx, &opened.vos);
    let Some(prepared) = find(dtx, tx) else { return Ok(()) };
    if word.found_at == 0 && matches!(word.outcome, TxOutcome::Committed(_)) {
        prepared.held().check_committed_attempt(word.attempt)?;
    }
    match prepared.held().settlement(word.outcome, word.attempt) {
        Settlement::Keep => return Ok(()),
        Settlement::Discard => drop(vos.dtx().abort_prepared(tx)?),
        Settlement::Commit(epoch) => {
            let commit = Commit::new(target, prepared, (tx, epoch), word.found_at)?;
            let (decision, writes) = commit.for_store();
            vos.dtx().commit_decided(&decision, writes)?;
            commit.note_stored(target, shard, cont, dtx);
        }
    }
    release(dtx, tx);
    Ok(())
}

/// Applies the commits that a leader has deferred.
///
/// # Errors
/// As [`settle`].
#[inline]
pub(super) fn commit_deferred(
    target: &Rc<Target>,
    shard: &Rc<PoolShard>,
    cont: Uuid,
    opened: &Opened,
    commits: &[(Uuid, Epoch)],
) -> Result<()> {
    for some in commits.chunks(BATCH_MAX) {
        if some.len() > 1 && settle_batch(target, shard, cont, opened, some) {
            continue;
        }
        for &(tx, epoch) in some {
            settle(
                target,
                shard,
                cont,
                opened,
                tx,
                Word { outcome: TxOutcome::Committed(epoch), attempt: 0, found_at: 0 },
            )?;
        }
    }
    Ok(())
}

/// Commits all in one local transaction. After `false` the caller retries each with [`settle`], which reports any error.
#[inline(never)]
fn settle_batch(
    target: &Rc<Target>,
    shard: &Rc<PoolShard>,
    cont: Uuid,
    Opened { vos, dtx }: &Opened,
    commits: &[(Uuid, Epoch)],
) -> bool {
    let mut batch = Vec::with_capacity(commits.len());
    for &(tx, epoch) in commits {
        let Some(prepared) = find(dtx, tx) else { continue };
        if prepared.held().check_committed_attempt(0).is_err() {
            return false;
        }
        let Ok(commit) = Commit::new(target, prepared, (tx, epoch), 0) else { return false };
        batch.push(commit);
    }
    if !vos.dtx().commit_batch(&Vec::from_iter(batch.iter().map(Commit::for_store))).unwrap_or(false) {
        return false;
    }
    for commit in batch {
        release(dtx, commit.tx);
        commit.note_stored(target, shard, cont, dtx);
    }
    true
}

fn find(dtx: &Transactions, tx: Uuid) -> Option<Rc<Prepared>> {
    let prepared = dtx.prepared(tx)?;
    let is_locked = dtx.locks.epoch_of(tx) == Some(prepared.epoch);
    assert!(is_locked, "transaction {tx} is prepared without its locks");
    Some(prepared)
}

fn release(dtx: &Transactions, tx: Uuid) {
    dtx.prepared.borrow_mut().remove(&tx);
    dtx.locks.give_back(tx);
}

/// The commit of a prepared part, with what is kept for others who may ask.
struct Commit {
    tx: Uuid,
    epoch: Epoch,
    found_at: Epoch,
    prepared: Rc<Prepared>,
    kept: Kept,
    /// The same, encoded.
    body: Vec<u8>,
}

impl Commit {
    #[inline]
    fn new(target: &Target, prepared: Rc<Prepared>, (tx, epoch): (Uuid, Epoch), found_at: Epoch) -> Result<Commit> {
        // The decision stands, even if this engine's clock is behind: what comes next is after it.
        target.clock.start_after(epoch)?;
        let Promise { leader, map_version, .. } = &prepared.promise;
        let (own, leader) = (target.address(), leader.target);
        let participants = prepared.promise.preparing().map(|party| party.target);
        let kept = match found_at != 0 || leader == own {
            // Whoever was away may still ask, the leader too.
            true => Kept::Led { others: participants.chain([leader]).filter(|other| *other != own).collect() },
            false => Kept::Followed { leader, participants: participants.collect(), map_version: *map_version },
        };
        Ok(Commit { tx, epoch, found_at, prepared, body: kept.encode(), kept })
    }

    fn for_store(&self) -> (Decision<'_>, &[TxWrite]) {
        let (Commit { tx, epoch, found_at, .. }, Prepared { promise, part, .. }) = (self, &*self.prepared);
        (
            Decision {
                tx: *tx,
                epoch: *epoch,
                operation: promise.operation,
                body: Some(&self.body),
                found_at: *found_at,
            },
            &part.writes,
        )
    }

    /// Tells the others, or remembers it until its leader has.
    fn note_stored(self, target: &Rc<Target>, shard: &Rc<PoolShard>, cont: Uuid, dtx: &Transactions) {
        let Commit { tx, epoch, found_at, prepared, kept, .. } = self;
        dtx.newest.set(dtx.newest.get().max(epoch));
        tracing::debug!(
            "transaction {tx} is committed at epoch {epoch} on target {} of rank {}",
            target.index,
            target.address().rank
        );
        match kept {
            Kept::Led { others } => {
                let leader = prepared.promise.leader.target;
                tracing::info!(
                    "transaction {tx} is committed by what its participants know; its leader was target {} of rank {}",
                    leader.target,
                    leader.rank
                );
                // Resumed without a loss, it is the first decision again, and another restart may forget it too.
                let attempt = if found_at == 0 { prepared.epoch } else { Epoch::MAX };
                let news = News { tx, attempt, outcome: TxOutcome::Committed(epoch), found_at };
                deliver(target, shard, cont, news, others);
            }
            Kept::Followed { leader, participants, map_version } => {
                let since = target.runtime.endpoint().looked_at();
                dtx.committed.follow(tx, Followed { leader, participants, map_version, epoch, since });
                committed::tidy_later(dtx, target, shard, cont);
            }
        }
    }
}
