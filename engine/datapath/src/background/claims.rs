//! The review before an aggregation pass: keeps the removed files that mounts claim, and releases the others (`daos_wire::claims`).
//!
//! Cost: nothing unless files were removed or are kept. Then a look at each file's record, and an RPC for each batch of removed ones.

use crate::shard::epochs::History;
use crate::shard::pool_shard::PoolShard;
use crate::xstream::state::Target;
use daos_common::{Der, Epoch, ObjectId, Result, UnitOid};
use daos_vos::{RemovedFile, Retention, VosCont};
use daos_wire::claims::{BATCH, ClaimsQuery, Coverage};
use std::collections::BTreeSet;

/// Objects that are looked at between requests.
const SLICE_OBJECTS: usize = 256;

/// One review of a container. No pass runs meanwhile.
///
/// Its functions fail with `INPROGRESS` while the pool service can't tell.
pub(super) struct Review<'a> {
    pub(super) target: &'a Target,
    pub(super) shard: &'a PoolShard,
    pub(super) history: &'a History,
    pub(super) vos: &'a VosCont,
}

impl Review<'_> {
    /// Asks about the files that were removed up to an epoch and aren't aggregated yet.
    pub(super) async fn new_removals(&self, bound: Epoch) -> Result<()> {
        let removals = &self.history.removals;
        let aggregated_to = self.vos.conflicts().aggregated_to()?;
        let mut oldest_later = Epoch::MAX;
        let mut new = Vec::new();
        let mut after = None;
        loop {
            let found = self.vos.removed_files(after, SLICE_OBJECTS)?;
            for RemovedFile { oid, removed_at, retention } in found.files {
                if retention == Retention::Released {
                    self.history.note_release();
                }
                match removed_at {
                    _ if retention == Retention::Kept => _ = removals.kept.borrow_mut().insert(oid),
                    Some(epoch) if epoch > bound => oldest_later = oldest_later.min(epoch),
                    Some(epoch) if epoch > aggregated_to => new.push(oid),
                    _ => {}
                }
            }
            after = found.next;
            if !new.is_empty() && (after.is_none() || new.len() + SLICE_OBJECTS > BATCH) {
                self.keep_claimed(&std::mem::take(&mut new)).await?;
            }
            if after.is_none() {
                removals.unreviewed_from.set(oldest_later);
                return Ok(());
            }
            self.target.yield_turn().await;
        }
    }

    async fn keep_claimed(&self, shards: &[UnitOid]) -> Result<()> {
        let (claimed, coverage) = self.ask(shards).await?;
        if coverage == Coverage::Few {
            return Err(Der::INPROGRESS.err("the pool's new leader is yet to hear which files are open"));
        }
        for &oid in shards.iter().filter(|oid| claimed.contains(&oid.oid.file())) {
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
        for shards in all.chunks(BATCH) {
            let (claimed, coverage) = self.ask(shards).await?;
            for &oid in shards {
                let may_be_claimed = coverage != Coverage::All || claimed.contains(&oid.oid.file());
                if !may_be_claimed || self.vos.before_removal(oid)?.is_none() {
                    let _room = self.shard.store()?.admit(0).await?;
                    self.vos.release_removed(oid)?;
                    removals.kept.borrow_mut().remove(&oid);
                    self.history.note_release();
                }
            }
        }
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
