//! The repair task of a pool shard: works through its queue, one akey at a time, and sleeps while that is empty.

use super::group::GroupReader;
use super::version::{Origin, VersionRepair};
use crate::runtime::log_scope::LogScope;
use crate::shard::pool_shard::PoolShard;
use crate::shard::repairs::{Job, Suspect, Verdict};
use crate::telemetry::scrub::RepairCounts;
use crate::xstream::lifetime::while_open;
use crate::xstream::state::Target;
use daos_common::oclass::ObjectClass;
use daos_common::placement::{Layout, ShardPlace};
use daos_common::pool_map::PoolMap;
use daos_common::{Der, Result, UnitOid};
use daos_erasure::{Codec, Stripes};
use daos_vos::{AkeyPath, AkeyScan, Scrubbed};
use daos_wire::rebuild::RebuildCont;
use futures_util::future::select;
use std::pin::pin;
use std::rc::Rc;
use std::time::Duration;
use uuid::Uuid;

/// Between looks at a repair that is waited for, and how long it is waited for.
const POLL: Duration = Duration::from_millis(5);
const WAIT_TIMEOUT: Duration = Duration::from_secs(3);

/// Repairs a pool shard's data as long as it is open.
pub(crate) fn run_in_background(target: &Rc<Target>, shard: &Rc<PoolShard>) {
    let (runtime, weak) = (target.runtime.clone(), (Rc::downgrade(target), Rc::downgrade(shard)));
    let task = async move {
        let mut worker = Worker::default();
        while let (Some(target), Some(shard)) =
            (weak.0.upgrade(), weak.1.upgrade().filter(|shard| shard.store().is_ok()))
        {
            if let Some(job) = shard.repairs.next(runtime.now()) {
                Box::pin(worker.attempt(&target, &shard, &job)).await;
                continue;
            }
            let (changed, due) = (shard.repairs.changed(), shard.repairs.next_due());
            drop((target, shard));
            match due {
                Some(due) => _ = select(changed, pin!(runtime.sleep(due.duration_since(runtime.now())))).await,
                None => _ = changed.await,
            }
        }
    };
    target.runtime.spawn(LogScope::task("repair", shard.pool).over(task)).detach();
}

/// Waits a few seconds at most for the repair of a queued akey.
pub(crate) async fn await_verdict(target: &Target, shard: &PoolShard, suspect: &Suspect) -> Verdict {
    let deadline = target.runtime.now() + WAIT_TIMEOUT;
    while shard.repairs.verdict(suspect) == Verdict::Pending && shard.store().is_ok() && target.runtime.now() < deadline
    {
        target.runtime.sleep(POLL).await;
    }
    shard.repairs.verdict(suspect)
}

#[derive(Default)]
struct Worker {
    /// How containers are placed and coded, which never changes.
    containers: Vec<RebuildCont>,
    /// Made at the first damage.
    counts: Option<RepairCounts>,
}

impl Worker {
    async fn attempt(&mut self, target: &Rc<Target>, shard: &Rc<PoolShard>, job: &Job) {
        let (map_version, mut repaired) = (shard.map.version(), 0);
        let outcome = while_open(target, shard, self.repair(target, shard, job, &mut repaired)).await;
        let verdict = match outcome.as_ref().map_err(|error| error.code()) {
            Ok(()) | Err(Der::CONT_NONEXIST | Der::CONT_DESTROYING) => Verdict::Sound,
            Err(Der::CSUM) if map_version == shard.map.version() => Verdict::Unrepairable,
            Err(_) => Verdict::Pending,
        };
        let counts =
            self.counts.get_or_insert_with(|| RepairCounts::new(&target.pool_metrics, shard.pool, target.index));
        let Suspect { cont, path: AkeyPath { oid, dkey, akey } } = &job.suspect;
        let keys = format!("object {}, dkey {}, akey {}", oid.oid, dkey.escape_ascii(), akey.escape_ascii());
        let place = format!("target {}: pool {}, container {cont}, {keys}", target.index, shard.pool);
        if repaired > 0 {
            counts.repaired.add(repaired);
            // At the level of the line that has told of the damage.
            tracing::error!("{place}: damaged data is repaired ({repaired} chunks)");
        }
        match (shard.repairs.finish(job, verdict, target.runtime.now()), outcome) {
            (true, Err(error)) => {
                counts.unrepairable.add(1);
                tracing::error!(
                    "{place}: damaged data can't be repaired: {error}; bring missing ranks back, or overwrite or remove it"
                );
            }
            (false, Err(error)) => tracing::debug!("{place}: repair is tried again: {error}"),
            (_, Ok(())) => {}
        }
        target.yield_turn().await;
    }

    /// Repairs all versions of the job's records, and counts the chunks.
    async fn repair(
        &mut self,
        target: &Rc<Target>,
        shard: &Rc<PoolShard>,
        job: &Job,
        repaired: &mut u64,
    ) -> Result<()> {
        let Suspect { cont, path } = &job.suspect;
        let Some(opened) = shard.existing(*cont)? else { return Ok(()) };
        let RebuildCont { spread, cell, .. } = self.container(target, shard.pool, *cont).await?;
        target.ensure_map(shard, 1).await?;
        let map = shard.map.get().ok_or_else(|| Der::INPROGRESS.err("the pool's map is not known yet"))?;
        let layout = shard.map.locator(*cont, spread)?.layout(path.oid.oid)?;
        let codec = Stripes::of(ObjectClass::from_id(path.oid.oid.class())?, cell).map(Codec::new);
        let group = GroupReader {
            target,
            pool: shard.pool,
            cont: *cont,
            map_version: map.version,
            own: path.oid,
            dkey: &path.dkey,
        };
        let (mut scan, mut failure) = (AkeyScan::new(path.clone(), job.records.clone()), None);
        loop {
            let stored = match opened.vos.next_of_akey(&mut scan)? {
                Scrubbed::Value(stored) => stored,
                Scrubbed::Done => return failure.map_or(Ok(()), Err),
                Scrubbed::More => {
                    target.yield_turn().await;
                    continue;
                }
            };
            // Single values of an erasure-coded object are replicated.
            let origins = origins(target, &map, &layout, path.oid, stored.recx.and(codec.as_ref()));
            let outcome =
                VersionRepair { store: shard.store()?, vos: &opened.vos, stored: &stored, group: &group, origins }
                    .run()
                    .await?;
            *repaired += outcome.repaired;
            match outcome.failure {
                Some(error) if error.code() == Der::STALE => {
                    return target.ensure_map(shard, map.version + 1).await.and(Err(error));
                }
                Some(error) if error.code() != Der::CSUM => return Err(error),
                other => failure = failure.or(other),
            }
        }
    }

    async fn container(&mut self, target: &Target, pool: Uuid, cont: Uuid) -> Result<RebuildCont> {
        if self.containers.iter().all(|known| known.cont != cont) {
            self.containers = target.service.get()?.rebuild_plan(pool, None).await?.containers;
        }
        self.containers.iter().find(|known| known.cont == cont).copied().ok_or_else(|| Der::CONT_NONEXIST.into())
    }
}

/// Where the data of a shard may be had, the most reliable first.
fn origins<'a>(
    target: &Target,
    map: &PoolMap,
    layout: &Layout,
    own: UnitOid,
    codec: Option<&'a Codec>,
) -> Vec<Origin<'a>> {
    let is_own = |it: &ShardPlace| (it.rank, it.index, it.shard) == (target.address().rank, target.index, own.place());
    let is_current = |it: &ShardPlace| !it.rebuilding && !map.targets[it.target as usize].is_blank();
    let places = layout.places(own.place() / layout.group_size.max(1));
    let mut others: Vec<ShardPlace> = places.filter(|it| !it.failed && !is_own(it)).copied().collect();
    others.sort_by_key(|it| !is_current(it));
    let (copies, coded): (Vec<_>, Vec<_>) =
        others.into_iter().partition(|it| codec.is_none() || it.shard == own.place());
    let mut origins: Vec<_> =
        copies.iter().map(|it| Origin { shards: vec![*it], codec: None, is_current: is_current(it) }).collect();
    let (current, stale): (Vec<_>, Vec<_>) = coded.into_iter().partition(is_current);
    origins.extend(codec.map(|_| Origin { shards: current.clone(), codec, is_current: true }));
    origins.extend(stale.iter().map(|stale| {
        let shards = [stale].into_iter().chain(current.iter().filter(|it| it.shard != stale.shard)).copied().collect();
        Origin { shards, codec, is_current: false }
    }));
    origins.sort_by_key(|origin| !origin.is_current);
    origins
}
