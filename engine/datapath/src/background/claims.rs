//! The review before an aggregation pass: keeps the removed files that mounts claim, and releases the others (`daos_wire::claims`).
//!
//! Cost: nothing unless files were removed or are kept. Then a look at the files that have changed, and an RPC for each batch of removed ones.

use crate::shard::epochs::History;
use crate::shard::pool_shard::PoolShard;
use crate::shard::removals::Scan;
use crate::xstream::state::Target;
use daos_common::{Der, Epoch, ObjectId, Result, UnitOid};
use daos_vos::{RemovedFile, Retention, VosCont};
use daos_wire::claims::{BATCH, ClaimsQuery, Coverage};
use std::collections::BTreeSet;
use uuid::Uuid;

/// Objects that are looked at between requests.
const SLICE_OBJECTS: usize = 256;
/// Slices before a waiting writer looks at its deadline.
const STEP_SLICES: usize = 64;

/// Notes that versions are written here which another target has aggregated up to an epoch.
///
/// A later review couldn't tell that the files which were removed before that are whole here. So they are all kept until it has asked.
///
/// # Errors
/// Why the pool shard is out of service; `NOSPACE`.
pub(crate) async fn note_aggregated(target: &Target, shard: &PoolShard, cont: Uuid, epoch: Epoch) -> Result<()> {
    let vos = &shard.container(cont)?;
    if epoch <= vos.conflicts().aggregated_to()? {
        return Ok(());
    }
    let history = &shard.history(cont);
    let _alone = history.aggregating.lock().await;
    let review = Review { target, shard, history, vos };
    // Twice at most: a scan that is under way, and a whole one. Rebuild brings further old removals all the time.
    for _ in 0..2 {
        while history.removals.has_new(vos, epoch) {
            let (new, next) = review.scan(epoch).await?;
            review.keep(new).await?;
            history.removals.scan.set(next);
            if next.is_none() {
                break;
            }
        }
    }
    let _room = shard.store()?.admit(0).await?;
    vos.conflicts().note_aggregated(epoch)
}

/// One review of a container. No pass takes a step meanwhile.
///
/// Its functions fail with `INPROGRESS` while the pool service can't tell.
pub(super) struct Review<'a> {
    pub(super) target: &'a Target,
    pub(super) shard: &'a PoolShard,
    pub(super) history: &'a History,
    pub(super) vos: &'a VosCont,
}

impl Review<'_> {
    /// Asks about some of the files that were removed up to an epoch and aren't aggregated yet.
    pub(super) async fn new_removals(&self, bound: Epoch) -> Result<()> {
        let (mut new, next) = self.scan(bound).await?;
        if !new.is_empty() {
            let (claimed, coverage) = self.ask(&new).await?;
            if coverage == Coverage::Few {
                return Err(Der::INPROGRESS.err("the pool's new leader is yet to hear which files are open"));
            }
            new.retain(|oid| claimed.contains(&oid.oid.file()));
            self.keep(new).await?;
        }
        self.history.removals.scan.set(next);
        Ok(())
    }

    /// The next batch of such shards, and where the scan goes on once they are dealt with.
    async fn scan(&self, bound: Epoch) -> Result<(Vec<UnitOid>, Option<Scan>)> {
        let removals = &self.history.removals;
        let Scan { since, bound, mut after } = removals.scan.get().unwrap_or_else(|| Scan {
            since: removals.unreviewed_from.replace(Epoch::MAX).saturating_sub(1),
            bound,
            after: None,
        });
        removals.scan.set(Some(Scan { since, bound, after }));
        let aggregated_to = self.vos.conflicts().aggregated_to()?;
        let mut new = Vec::new();
        for _ in 0..STEP_SLICES {
            let found = self.vos.removed_files(since, after, SLICE_OBJECTS)?;
            for RemovedFile { oid, removed_at, retention } in found.files {
                if retention == Retention::Released {
                    self.history.note_release();
                }
                match removed_at {
                    _ if retention == Retention::Kept => _ = removals.kept.borrow_mut().insert(oid),
                    Some(epoch) if epoch > bound => removals.unreviewed_from.update(|from| from.min(epoch)),
                    Some(epoch) if epoch > aggregated_to => new.push(oid),
                    _ => {}
                }
            }
            after = found.next;
            if after.is_none() || new.len() + SLICE_OBJECTS > BATCH {
                break;
            }
            self.target.yield_turn().await;
        }
        Ok((new, after.is_some().then_some(Scan { since, bound, after })))
    }

    async fn keep(&self, shards: Vec<UnitOid>) -> Result<()> {
        for oid in shards {
            let _room = self.shard.store()?.admit(0).await?;
            if let Some(epoch) = self.vos.before_removal(oid)?
                && self.vos.keep_removed(oid, epoch)?
            {
                self.history.removals.kept.borrow_mut().insert(oid);
            }
        }
        Ok(())
    }

    /// Releases the kept shards that nobody claims any more, or can read.
    pub(super) async fn kept(&self, goal: Epoch) -> Result<()> {
        let removals = &self.history.removals;
        removals.kept_reviewed_for.set(goal);
        let all = Vec::from_iter(removals.kept.borrow().iter().copied());
        removals.has_undecided.set(true);
        let mut has_undecided = false;
        for shards in all.chunks(BATCH) {
            let (claimed, coverage) = self.ask(shards).await?;
            for &oid in shards {
                let is_claimed = claimed.contains(&oid.oid.file());
                if (is_claimed || coverage != Coverage::All) && self.vos.before_removal(oid)?.is_some() {
                    has_undecided |= !is_claimed;
                } else {
                    let _room = self.shard.store()?.admit(0).await?;
                    self.vos.release_removed(oid)?;
                    removals.kept.borrow_mut().remove(&oid);
                    self.history.note_release();
                }
            }
        }
        removals.has_undecided.set(has_undecided);
        Ok(())
    }

    async fn ask(&self, shards: &[UnitOid]) -> Result<(BTreeSet<ObjectId>, Coverage)> {
        let files = shards.iter().map(|oid| oid.oid.file()).collect();
        let query = ClaimsQuery { pool: self.shard.pool, cont: self.history.cont, files };
        let reply = self.target.service.get()?.query_claims(query).await;
        let reply = reply.map_err(|error| Der::INPROGRESS.err(format!("asking which files are open: {error}")))?;
        Ok((reply.claimed.into_iter().collect(), reply.coverage))
    }
}
