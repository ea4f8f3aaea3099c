//! Rebuild, the pulling side: a target that is reintegrated, or gets shards of others, pulls them from the surviving replicas.
//!
//! `daos_wire::rebuild` has the protocol. An object that its source hasn't changed since this target failed is kept, and so are the
//! unchanged dkeys of a large one. Otherwise all versions up to the source's epoch are discarded and written again with their original
//! epochs. That is idempotent, so after any error the rebuild starts over.
//!
//! It skips finished objects. With each one, VOS durably logs the epoch at which the pool map of its rebuild was made
//! ([`daos_vos::RebuildLog`]). The invariants:
//!
//! - All older versions are here: the source knew that map, so its clock had passed that epoch, and no write placed by an older map was
//!   in flight.
//! - All newer versions are written here too, as long as this target takes part and placement doesn't change. Otherwise the object is
//!   pulled again if it has changed since, which is safe because writers that omit this target use a later map, and so later epochs.
//! - The log entry is removed before the object's data. None is written once there is a newer map, by which the object may be due for
//!   reclaim ([`crate::rebuild::reclaim`]).
//!
//! Cost: a small commit per object; on resumption a tree lookup instead of an RPC. The log is dropped when the target is in service.

use super::listings::{Cursor, Listings, is_before};
use super::migrate::is_from_all_columns;
use super::migrate::{AHEAD_BYTES, Rebuilding, TIMEOUT, Versions, is_torn, made_of, stripes};
use super::pace::Pace;
use super::progress::Progress;
use super::source::await_older_transactions;
use super::space::Relief;
use super::{discovery, reclaim};
use crate::background::gc;
use crate::background::upgrade;
use crate::dtx::resume;
use crate::files::registration::Existing;
use crate::runtime::budget::Budget;
use crate::runtime::log_scope::LogScope;
use crate::runtime::signal::Notified;
use crate::shard::pool_shard::{Opened, PoolShard};
use crate::xstream::lifetime::while_open;
use crate::xstream::state::Target;
use daos_common::placement::{LAYOUT_VERSION, ShardPlace};
use daos_common::pool_map::{ComponentState, Spared, Wanted};
use daos_common::{Der, Epoch, Result, UnitOid, pool_map};
use daos_failpoints::planted::Bug;
use daos_failpoints::{fail_point, planted};
use daos_vos::Discard;
use daos_wire as wire;
use daos_wire::Opcode;
use daos_wire::pool::RebuildProgress;
use daos_wire::rebuild::{
    RebuildCont, RebuildEntry, RebuildPlanReply, RebuildResendsReply, RebuildResendsRequest, RebuildScanReply,
    RebuildScanRequest, TargetRebuild, TargetRebuiltRequest,
};
use daos_wire::tx::TxTarget;

use futures_util::future::{select, try_join_all};
use futures_util::stream;
use futures_util::stream::StreamExt;
use std::cell::OnceCell;
use std::collections::BTreeSet;
use std::pin::pin;
use std::rc::{Rc, Weak};
use std::time::Duration;
use uuid::Uuid;

/// Before another attempt.
const RETRY: Duration = Duration::from_millis(500);
/// How often the pool's service is told that this target has all: another replica may lead it by now.
const REMIND: Duration = Duration::from_secs(2);
/// Other targets that are asked at once what they have for this one.
const ASKED_AT_ONCE: usize = 32;
/// Objects looked at in one step.
const LOOK: usize = 512;
/// Objects that are rebuilt at once, and small ones that are written at once.
const OBJECTS: usize = 4;
const SMALL_OBJECTS: usize = 16;

/// Starts what a new pool map calls for.
pub(crate) fn on_new_map(target: &Rc<Target>, shard: &Rc<PoolShard>) {
    // Other shards may be there now.
    shard.repairs.retry(|_| true, target.runtime.now());
    match shard.map.all_rebuild() || target.own_state(shard) == Some(ComponentState::Up) {
        true => begin(target, shard),
        false => reclaim::begin(target, shard),
    }
}

/// Begins to rebuild a pool shard, unless that is under way.
pub(super) fn begin(target: &Rc<Target>, shard: &Rc<PoolShard>) {
    if shard.rebuilding.replace(true) {
        return;
    }
    shard.rebuilt.take();
    let (runtime, own, began) = (target.runtime.clone(), target.runtime.clone(), target.clock.now());
    let scope = LogScope::task("rebuild", shard.pool);
    let (target, shard) = (Rc::downgrade(target), Rc::downgrade(shard));
    let task = async move {
        let mut done = Rebuilt { began, ..Rebuilt::default() };
        let progress = Progress::new(&own);
        while let Some((outcome, changed)) = attempt(&target, &shard, &progress, &mut done).await {
            let pause = match outcome {
                Ok(()) => REMIND,
                Err(error) => {
                    tracing::info!("rebuild is tried again: {error}");
                    if error.code() == Der::NOSPACE { REMIND } else { RETRY }
                }
            };
            select(Box::pin(own.sleep(pause)), changed).await;
        }
        if let Some(shard) = shard.upgrade() {
            shard.rebuilding.set(false);
            shard.rebuild_obstacle.take();
            // One that has given up must not pass for the slowest of the next rebuild.
            if shard.rebuild_began.take().is_some() {
                shard.rebuilt.update(|progress| RebuildProgress { done_permille: 0, elapsed_ms: 0, ..progress });
            }
        }
        if let (Some(target), Some(shard)) = (target.upgrade(), shard.upgrade().filter(|shard| shard.store().is_ok()))
            && let Err(error) = forget(&target, &shard).await
        {
            tracing::warn!("pool {}: the rebuild log is not removed: {error}", shard.pool);
        }
    };
    runtime.spawn(scope.over(task)).detach();
}

/// Drops the notes of what was rebuilt, once this target is in service.
async fn forget(target: &Rc<Target>, shard: &Rc<PoolShard>) -> Result<()> {
    let is_whole = || !shard.rebuilding.get() && target.own_state(shard).is_some_and(ComponentState::in_service);
    for cont in shard.store()?.vos.containers()? {
        while is_whole()
            && let Some(opened) = shard.existing(cont)?
        {
            let _room = shard.store()?.admit(0).await?;
            if !opened.vos.rebuild_log().forget_rebuilt()? {
                break;
            }
            target.runtime.sleep(Duration::ZERO).await;
        }
    }
    Ok(())
}

/// When shards began to move, and a target was lost: as long as both are the same, it gets all writes.
type Since = (u32, u32);

/// What was rebuilt since this began.
#[derive(Default)]
struct Rebuilt {
    /// A version of the map, and the shards here that have nowhere to go by it.
    stranded: Option<(u32, u64)>,
    /// Since when the target gets all writes, and when the first map was made by which it was rebuilt then.
    since: Option<(Since, Epoch)>,
    /// All that there is to have.
    all: Option<Since>,
    /// Objects that were rebuilt, and those that had been before.
    objects: usize,
    kept: usize,
    /// Containers that were left out.
    skipped: Vec<Uuid>,
    /// When the last rebuilding began.
    began: Epoch,
    relief: Relief,
}

/// Rebuilds what is missing and says so, and resolves when the map changes; `None` when there is nothing to be rebuilt any more.
async fn attempt(
    target: &Weak<Target>,
    shard: &Weak<PoolShard>,
    progress: &Progress,
    done: &mut Rebuilt,
) -> Option<(Result<()>, Notified)> {
    let (target, shard) = (target.upgrade()?, shard.upgrade().filter(|shard| shard.store().is_ok())?);
    let (changed, map) = (shard.map.changed(), shard.map.get()?);
    let own =
        shard.map.target(target.address()).filter(|own| own.state.takes_part() && own.wanted != Wanted::Excluded)?;
    if own.state != ComponentState::Up && !shard.map.all_rebuild() {
        return None;
    }
    if map.stopped {
        progress.end_attempt(&shard, &Ok(()));
        return Some((Ok(()), changed));
    }
    let (room, pace, full) = (Budget::new(AHEAD_BYTES), Pace::new(&target), OnceCell::new());
    let rebuilding = Rebuilding {
        target: &target,
        shard: &shard,
        is_extending: map.gives_new_homes(),
        map,
        own,
        room,
        pace,
        progress,
        full,
    };
    let work = async {
        done.relief.free_space(&target, &shard, &rebuilding.map).await;
        let outcome = rebuilding.run(done).await;
        done.relief.note_outcome(&target, shard.pool, &rebuilding.map, &outcome).await;
        outcome
    };
    let outcome = while_open(&target, &shard, progress.watch(&shard, Box::pin(work))).await;
    progress.end_attempt(&shard, &outcome);
    Some((outcome.map_err(|error| error.at(format!("target {}, pool {}", target.index, shard.pool))), changed))
}

impl Rebuilding<'_> {
    async fn run(&self, done: &mut Rebuilt) -> Result<()> {
        let (pool, moving_since, lost_in) = (self.shard.pool, self.map.moving_since, self.own.out_version);
        if done.since.is_none_or(|(since, _)| since != (moving_since, lost_in)) {
            done.since = Some(((moving_since, lost_in), self.map.made_at));
        }
        // Where shards leave, everything is there.
        let is_whole = self.map.leaving && self.own.state != ComponentState::Up;
        let mut stranded = 0;
        if !is_whole && done.all != Some((moving_since, lost_in)) {
            if self.own.state == ComponentState::Drain {
                let known = done.stranded.filter(|(version, _)| *version == self.map.version);
                stranded = match known {
                    Some((_, count)) => count,
                    None => self.stranded().await?,
                };
                done.stranded = (stranded > 0).then_some((self.map.version, stranded));
            }
            // A layout doesn't name the destinations that are away.
            if let Some(away) = self.map.targets.iter().find(|it| stranded > 0 && it.awaits_rebuild()) {
                return Err(Der::BUSY.err(format!("the drain needs rank {}", away.rank.0)));
            }
            if stranded == 0 {
                done.began = self.target.clock.now();
                self.pull(done).await?;
                done.all = Some((moving_since, lost_in));
            }
        }
        let has_all = is_whole || done.all == Some((moving_since, lost_in));
        assert!(has_all || stranded > 0, "a target reports a rebuild that it hasn't finished");
        let told = TargetRebuiltRequest { pool, fill: self.as_told(done), stranded, skipped: done.skipped.clone() };
        fail_point!(AllRebuilt, self.own.rank);
        let heard = self.target.service.get()?.target_rebuilt(told).await;
        fail_point!(RebuiltReported, self.own.rank);
        if heard.is_err() {
            // Others may have come back since, who have more.
            done.all = None;
        }
        heard
    }

    /// What the pool service is told of this.
    fn as_told(&self, done: &Rebuilt) -> TargetRebuild {
        let TxTarget { rank, target } = self.target.address();
        let (lost_in, moving_since) = (self.own.out_version, self.map.moving_since);
        TargetRebuild { rank, target, lost_in, moving_since, began: done.began }
    }

    /// How many shards are here for which no other domain is left.
    async fn stranded(&self) -> Result<u64> {
        let pool = self.shard.pool;
        let plan: RebuildPlanReply = self.target.service.get()?.rebuild_plan(pool, None).await?;
        let mut stranded = 0;
        for cont in &plan.containers {
            let Some(opened) = self.shard.existing(cont.cont)? else { continue };
            let (placer, mut after) = (self.shard.map.locator(cont.cont, cont.spread)?, None);
            loop {
                let objects = opened.vos.objects(after, LOOK)?;
                after = objects.last().map(|(oid, _)| *oid);
                for (oid, _) in objects.iter().filter(|(oid, _)| !oid.is_parity() && oid.layout == LAYOUT_VERSION) {
                    let layout = placer.layout(oid.oid)?;
                    let is_here = |place: &&ShardPlace| place.shard == oid.shard && place.target == self.own.id;
                    let stays = !layout.moving.iter().any(|place| place.shard == oid.shard);
                    stranded += u64::from(stays && layout.shards.iter().any(|place| is_here(&place)));
                }
                if objects.len() < LOOK {
                    break;
                }
                self.target.runtime.sleep(Duration::ZERO).await;
            }
        }
        Ok(stranded)
    }

    /// Carries out the destroys of containers that the target missed while it was out.
    async fn drop_destroyed(&self, here: Vec<Uuid>, plan: &RebuildPlanReply) -> Result<()> {
        let (pool, index) = (self.shard.pool, self.target.index);
        let live: BTreeSet<Uuid> = plan.containers.iter().map(|it| it.cont).collect();
        let destroyed: BTreeSet<&Uuid> = plan.destroyed.iter().collect();
        for cont in here.into_iter().filter(|cont| !live.contains(cont)) {
            if destroyed.contains(&cont) {
                tracing::info!("target {index}: pool {pool}: container {cont} was destroyed while it was away");
                gc::destroy_container(self.target, pool, cont).await?;
            } else {
                tracing::warn!(
                    "target {index}: pool {pool}: the pool service has no record of container {cont}, nor of its destroy; \
                     its data is kept until `dmg check` removes it"
                );
            }
        }
        Ok(())
    }

    async fn pull(&self, done: &mut Rebuilt) -> Result<()> {
        let (pool, pull) = (self.shard.pool, Some(self.as_told(done)));
        // First what is here, then what there should be: none that was made since is dropped.
        let here = self.shard.store()?.vos.containers()?;
        let plan: RebuildPlanReply = self.target.service.get()?.rebuild_plan(pool, pull).await?;
        if plan.is_upgraded {
            upgrade::begin(self.target, self.shard).await?;
            // An upgrade that is under way waits for this target's registrations itself. Their homes may be out of service.
            if self.own.state == ComponentState::Up && !plan.is_upgrading && !self.shard.store()?.vos.is_upgraded()? {
                let registered =
                    upgrade::register(self.target, &Rc::downgrade(self.shard), Existing::Unprotected).await;
                registered.map_err(|error| error.at("it has missed the pool's upgrade"))?;
            }
        }
        if self.own.state == ComponentState::Up {
            self.drop_destroyed(here, &plan).await?;
        }
        (done.objects, done.kept, done.skipped) = (0, 0, Vec::new());
        self.shard.rebuild_began.set(Some(self.target.runtime.now()));
        let all = plan.containers.len();
        for (number, cont) in plan.containers.iter().enumerate() {
            let come_to = |permille: usize| {
                let done_permille = ((number * 1000 + permille) / all.max(1)) as u32;
                self.shard.rebuilt.set(RebuildProgress { done_permille, ..self.shard.rebuilt.get() });
            };
            if self.shard.map.excludes(cont.cont) {
                continue;
            }
            match self.pull_container(cont, done, come_to).await {
                Err(error) if error.code() == Der::RF => {
                    tracing::warn!("pool {pool}: rebuild leaves out container {}: {}", cont.cont, error.message());
                    done.skipped.push(cont.cont);
                }
                rebuilt => rebuilt.map_err(|error| error.at(format!("container {}", cont.cont)))?,
            }
        }
        self.full.get().cloned().map_or(Ok(()), Err)?;
        self.shard.store()?.settled().await?;
        self.shard
            .rebuilt
            .set(RebuildProgress { done_permille: 1000, ..self.shard.progress(self.target.runtime.now()) });
        self.shard.rebuild_began.take();
        let (target, Rebuilt { objects, kept, .. }) = (self.target.index, done);
        tracing::info!(
            "target {target}: rebuild of pool {pool} is done here; {objects} objects were rebuilt, {kept} had been before"
        );
        Ok(())
    }

    /// Tells `come_to` about how many thousandths are done.
    async fn pull_container(&self, cont: &RebuildCont, done: &mut Rebuilt, come_to: impl Fn(usize)) -> Result<()> {
        assert!(self.own.state.takes_part(), "only a target that gets all writes can catch up");
        let opened = self.shard.opened(cont.cont)?;
        // What this target promised before it was lost, it may have to write yet.
        let are_over = || Ok(opened.dtx.is_past(self.own.out_version));
        if let Err(error) = await_older_transactions(self.target, self.shard, cont.cont, are_over).await {
            let placer = self.shard.map.locator(cont.cont, cont.spread)?;
            let is_read = |place: &ShardPlace| place.target == self.own.id && !place.rebuilding;
            let pulled = |oid: UnitOid| placer.layout(oid.oid).is_ok_and(|layout| !layout.shards.iter().any(is_read));
            resume::abandon(self.target, self.shard, (cont.cont, &opened), pulled);
            if !are_over()? {
                return Err(error);
            }
        }
        let found = discovery::find(self.target, self.shard, &self.map, cont).await?;
        for operations in found.iter().flat_map(|found| found.gathered.operations.chunks(LOOK)) {
            let room = self.shard.store()?.admit(0).await?;
            opened.vos.resends().learn_operations(operations)?;
            drop(room);
            self.target.runtime.sleep(Duration::ZERO).await;
        }
        let gathered_at = found.as_ref().map(|found| found.gathered.epoch);
        // While shards move also this one: where one of a group leaves, another may come.
        let is_asked = |it: &&pool_map::Target| it.id != self.own.id || self.shard.map.all_rebuild();
        let taking_part = self.map.targets.iter().filter(|it| it.state.takes_part()).filter(is_asked);
        let all = || taking_part.map(|it| TxTarget { rank: it.rank, target: it.index }).collect();
        let mut sources: Vec<_> = found.and_then(|found| found.targets).unwrap_or_else(all);
        // Each begins elsewhere: a source finds out what it has for others while it is asked.
        let first = self.own.id as usize % sources.len().max(1);
        sources.rotate_left(first);
        self.pull_from(&sources, gathered_at, cont, &opened, done, come_to).await?;
        // Even if nothing came, a pass has to follow: until then, old epochs of what the sources have freed read as holes here.
        self.shard.history(cont.cont).note_written(self.target.clock.now());
        resume::drop_abandoned(&opened)
    }

    /// Pulls what some sources list, and drops the rest. Without `gathered_at`, their resend tables are still to be fetched.
    async fn pull_from(
        &self,
        sources: &[TxTarget],
        gathered_at: Option<Epoch>,
        cont: &RebuildCont,
        opened: &Opened,
        done: &mut Rebuilt,
        come_to: impl Fn(usize),
    ) -> Result<()> {
        let (mut listings, mut pulled) = (Listings::new(sources.len(), gathered_at.unwrap_or(Epoch::MAX)), 0);
        let list = async |cursor: &Cursor| {
            if gathered_at.is_none() && cursor.after.is_none() && cursor.source != self.target.address() {
                self.learn_operations(cursor.source, cont, opened).await?;
            }
            self.list(cursor.source, cont, cursor.after).await
        };
        let mut pull_pages = async |listings: &mut Listings, cursors: Vec<Cursor>| {
            let pages = try_join_all(cursors.iter().map(&list)).await?;
            for (cursor, page) in cursors.iter().zip(&pages) {
                // A spare lists a shard's parity on its own. If it has none left, the old parity here has to go.
                let shards = page.objects.iter().map(|entry| made_of(cont, entry)).collect::<Result<Vec<_>>>()?;
                listings.add(*cursor, page, shards.concat());
            }
            let all = listings.estimate().max(1) as usize;
            for (cursor, page) in cursors.iter().zip(pages) {
                let (count, look) =
                    (page.objects.len(), |more: usize| come_to(((pulled + more) * 1000 / all).min(999)));
                self.pull_objects(cursor.source, cont, opened, page.objects, done, look).await?;
                look(count);
                pulled += count;
            }
            Result::<()>::Ok(())
        };
        // Most have nothing for this target.
        for some in sources.chunks(ASKED_AT_ONCE) {
            pull_pages(&mut listings, some.iter().copied().map(Cursor::first).collect()).await?;
        }
        let mut compared = None;
        while let cursors @ [hindmost, ..] = &listings.take_next(ASKED_AT_ONCE)[..] {
            self.drop_unlisted(cont, opened, &listings, &mut compared, Some(hindmost)).await?;
            listings.forget_before(hindmost);
            pull_pages(&mut listings, cursors.to_vec()).await?;
        }
        self.drop_unlisted(cont, opened, &listings, &mut compared, None).await
    }

    async fn learn_operations(&self, source: TxTarget, cont: &RebuildCont, opened: &Opened) -> Result<()> {
        let (pool, map_version, mut after) = (self.shard.pool, self.map.version, None);
        loop {
            let request = RebuildResendsRequest { pool, cont: cont.cont, map_version, after };
            let body = wire::encode(&request)?;
            let reply = self.target.peers.call(source, Opcode::RebuildResends, &body, &[], TIMEOUT).await?;
            let done = wire::decode::<RebuildResendsReply>(reply.message.body())?.operations;
            let Some((last, _)) = done.last() else { return Ok(()) };
            after = Some(*last);
            let _room = self.shard.store()?.admit(0).await?;
            opened.vos.resends().learn_operations(&done)?;
        }
    }

    async fn list(&self, source: TxTarget, cont: &RebuildCont, after: Option<UnitOid>) -> Result<RebuildScanReply> {
        let (pool, map_version, to) = (self.shard.pool, self.map.version, self.own.id);
        let request = RebuildScanRequest { pool, cont: cont.cont, map_version, spread: cont.spread, to, after };
        let body = wire::encode(&request)?;
        let reply = self.target.peers.call(source, Opcode::RebuildScan, &body, &[], TIMEOUT).await?;
        self.progress.step();
        wire::decode(reply.message.body())
    }

    /// Rebuilds objects of one source, several at once, and tells `look` how many of them are done.
    async fn pull_objects(
        &self,
        source: TxTarget,
        cont: &RebuildCont,
        opened: &Opened,
        entries: Vec<RebuildEntry>,
        done: &mut Rebuilt,
        look: impl Fn(usize),
    ) -> Result<()> {
        let all = entries.len();
        let mut missing = self.find_missing(cont, opened, entries, done).await?;
        let mut count = all - missing.len();
        // A full target goes on with what may free space: old copies, and in the end the objects that are gone.
        let may_pull =
            |entry: &RebuildEntry| self.full.get().is_none() || self.has_old_copy(opened, entry) != Ok(false);
        missing.retain(may_pull);
        let mut pull_all = async |objects: Vec<(RebuildEntry, Option<Versions>)>, at_once| {
            let objects = stream::iter(objects.into_iter().filter(|(entry, _)| may_pull(entry)));
            let pull = |(entry, at_hand)| async move { self.pull_object(source, cont, opened, &entry, at_hand).await };
            let mut rebuilding = pin!(objects.map(pull).buffer_unordered(at_once));
            while let Some(rebuilt) = rebuilding.next().await {
                match rebuilt {
                    Ok(()) => {
                        (count, done.objects) = (count + 1, done.objects + 1);
                        self.progress.object_done();
                        look(count);
                    }
                    Err(error) if error.code() == Der::NOSPACE => _ = self.full.set(error),
                    Err(error) => return Err(error),
                }
            }
            Ok(())
        };
        let is_decoded = |entry: &mut RebuildEntry| !matches!(stripes(cont, entry), Ok(None));
        let mut large = Vec::from_iter(missing.extract_if(.., is_decoded).map(|entry| (entry, None)));
        while !missing.is_empty() {
            let answers = self.ask_small(source, cont, &missing).await?;
            let mut small = Vec::from_iter(missing.drain(..answers.len()).zip(answers));
            large.extend(small.extract_if(.., |(_, versions)| versions.is_none()));
            pull_all(small, SMALL_OBJECTS).await?;
        }
        pull_all(large, OBJECTS).await
    }

    /// Those of some objects that have to be pulled.
    async fn find_missing(
        &self,
        cont: &RebuildCont,
        opened: &Opened,
        entries: Vec<RebuildEntry>,
        done: &mut Rebuilt,
    ) -> Result<Vec<RebuildEntry>> {
        let (since, mut missing) = (done.since.map_or(Epoch::MAX, |(_, made_at)| made_at), Vec::new());
        for entry in entries {
            // Replicas can differ in what counts as a change, so an attempt with another source may have begun to replace it.
            let is_unchanged = entry.changed <= self.whole_until(opened, &entry)
                && opened.vos.has_object(entry.own)?
                && !is_torn(cont, opened, &entry)?;
            // An unchanged shard is never discarded: after an interruption its rest would pass for all of it. Nor is it noted as whole
            // while another data shard may still list a change.
            let is_left_alone = is_unchanged && (self.own.spared == Spared::None || is_from_all_columns(cont, &entry)?);
            if is_left_alone || planted::is(Bug::RebuildSkipped) {
                continue;
            }
            match opened.vos.rebuild_log().rebuilt_until(&made_of(cont, &entry)?)? {
                Some(rebuilt) if rebuilt >= since.min(entry.changed) => done.kept += 1,
                _ if is_unchanged => self.check_kept(cont, opened, &entry).await?,
                _ => missing.push(entry),
            }
        }
        Ok(missing)
    }

    /// Removes the objects that no source has listed, from `after` up to a cursor or to the end. Moves `after` there.
    async fn drop_unlisted(
        &self,
        cont: &RebuildCont,
        opened: &Opened,
        listings: &Listings,
        after: &mut Option<UnitOid>,
        end: Option<&Cursor>,
    ) -> Result<()> {
        let placer = self.shard.map.locator(cont.cont, cont.spread)?;
        loop {
            // By a newer map other groups may be frozen than those that the sources have left out.
            self.shard.check_map_version(self.map.version)?;
            let mut objects = opened.vos.objects(*after, LOOK)?;
            objects.retain(|(oid, _)| end.is_none_or(|end| is_before(*oid, end)));
            *after = objects.last().map(|(oid, _)| *oid).or(*after);
            for (oid, _) in objects.iter().filter(|(oid, _)| listings.lacks(*oid)) {
                let layout = placer.layout(oid.oid)?;
                let group = oid.place() / layout.group_size.max(1);
                // That a blank target doesn't list an object says nothing.
                let is_source =
                    |it: &&ShardPlace| !it.failed && !it.rebuilding && !self.map.targets[it.target as usize].is_blank();
                let sources = || layout.group(group).iter().filter(is_source);
                // Without a source nothing is listed, whatever there is. A frozen group that can't be recovered is empty from now on.
                let has_source = sources().count() >= layout.needed as usize
                    || sources().any(|it| it.shard == oid.place())
                    || placer.recovers(*oid);
                let mut places = layout.places(group);
                let is_rebuilt = places.any(|it| it.target == self.own.id && it.rebuilding && it.shard == oid.place());
                if has_source && is_rebuilt {
                    let _writing = self.shard.rebuild_writes.take(1).await;
                    self.note_torn(opened, &[*oid]).await?;
                    self.discard(opened, Discard::object(*oid, listings.epoch)).await?;
                    self.forget_notes(opened, &[*oid]).await?;
                }
            }
            if objects.len() < LOOK {
                return Ok(());
            }
            self.progress.step();
            self.target.runtime.sleep(Duration::ZERO).await;
        }
    }
}
