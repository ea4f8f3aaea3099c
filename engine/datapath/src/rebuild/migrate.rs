//! Migration of one object shard to this target: discards its old versions, and writes those of the source with their original epochs.

use super::pace::Pace;
use super::progress::Progress;
use super::reconstruct::Reconstruction;
use super::source;
use super::stale_dkeys::{Sides, SourceShard, StaleDkeys};
use crate::background::claims;
use crate::dtx::{out_of_line, resume};
use crate::repair::poison;
use crate::runtime::budget::Budget;
use crate::shard::pool_shard::{Opened, PoolShard};
use crate::shard::repairs::Suspect;
use crate::xstream::state::Target;
use daos_common::oclass::ObjectClass;
use daos_common::placement::ObjectLayout;
use daos_common::placement::{Layout, ShardPlace};
use daos_common::pool_map::{PoolMap, Spared};
use daos_common::{Der, Epoch, Error, OperationId, Result, UnitOid, pool_map};
use daos_common::{Iod, IodKind};
use daos_erasure::Ranges;
use daos_erasure::Stripes;
use daos_failpoints::fail_point;
use daos_failpoints::planted::{self, Bug};
use daos_vos::Format;
use daos_vos::{AkeyPath, Comparison, Discard, Times};
use daos_vos::{Change, Registration};
use daos_wire as wire;
use daos_wire::Opcode;
use daos_wire::pool::RebuildProgress;
use daos_wire::rebuild::{
    PulledVersions, RebuildChange, RebuildCont, RebuildEntry, RebuildOutlineRequest, RebuildPullReply,
    RebuildPullRequest, RebuildPullSmallRequest,
};
use daos_wire::tx::{TxTarget, TxWrite};
use futures_util::future::join_all;
use futures_util::future::{join, try_join_all};
use futures_util::stream;
use futures_util::stream::StreamExt;
use std::cell::OnceCell;
use std::collections::HashSet;
use std::pin::pin;
use std::rc::Rc;
use std::sync::Arc;
use std::time::Duration;
use uuid::Uuid;

/// Timeout for a source's answer.
pub(super) const TIMEOUT: Duration = Duration::from_secs(20);
/// Changes of an object that are made from what other shards have at once, and the bytes that all of them may have.
const AHEAD: usize = 16;
pub(super) const AHEAD_BYTES: u64 = 8 << 20;
/// Several columns change the same rows at one epoch. So many of an array are remembered, to be encoded once.
const ROWS_REMEMBERED: usize = 1 << 16;
/// Steps of removal before others get their turn.
const SLICE: usize = 16;
/// About what an object's times in one snapshot take of the WAL.
const TIMES_BYTES: u64 = 128;
/// The wire version of release 0.2, the first whose sources send [`RebuildPullReply::keys_changed`].
const KEYS_CHANGED_SINCE: u16 = 21;
/// The first wire version with [`Opcode::RebuildPullSmall`] and [`RebuildPullRequest::dkeys`].
const BATCHES_SINCE: u16 = 26;

/// One attempt at a rebuild.
pub(super) struct Rebuilding<'a> {
    pub(super) target: &'a Rc<Target>,
    pub(super) shard: &'a Rc<PoolShard>,
    pub(super) map: Arc<PoolMap>,
    pub(super) own: pool_map::Target,
    /// [`PoolMap::gives_new_homes`].
    pub(super) is_extending: bool,
    /// For what is made ahead.
    pub(super) room: Rc<Budget>,
    pub(super) pace: Pace,
    pub(super) progress: &'a Progress,
    /// The first write that has found no space.
    pub(super) full: OnceCell<Error>,
}

/// An object that is being rebuilt.
#[derive(Clone, Copy)]
struct Pulled<'a> {
    cont: &'a RebuildCont,
    opened: &'a Opened,
    entry: &'a RebuildEntry,
    restore: Option<&'a Reconstruction<'a>>,
    layout: &'a Layout,
    sources: &'a [SourceShard],
    /// Only these are replaced now.
    dkeys: Option<&'a Vec<Vec<u8>>>,
}

/// What becomes of the versions that are here before those of a source.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Old {
    Discard,
    Keep,
}

/// Some of an object's versions.
pub(super) struct Versions {
    answer: RebuildPullReply,
    changes: Vec<RebuildChange>,
}

/// A source whose versions are all written, and its last answer.
struct Replayed {
    source: TxTarget,
    answer: RebuildPullReply,
}

impl Rebuilding<'_> {
    /// Asks for some objects that are copied as they are. It answers for the first ones: with all versions of those that are small.
    pub(super) async fn ask_small(
        &self,
        source: TxTarget,
        cont: &RebuildCont,
        entries: &[RebuildEntry],
    ) -> Result<Vec<Option<Versions>>> {
        if !self.target.peers.knows_to_speak(source, BATCHES_SINCE) {
            return Ok(entries.iter().map(|_| None).collect());
        }
        fail_point!(ObjectListed, self.own.rank, source.rank);
        let request = RebuildPullSmallRequest {
            pool: self.shard.pool,
            cont: cont.cont,
            map_version: self.map.version,
            scheme: cont.scheme,
            with_times: self.shard.store()?.vos.format() >= Format::V9,
            objects: entries.iter().take(RebuildPullSmallRequest::OBJECTS_MAX).map(|entry| entry.source).collect(),
        };
        let reply =
            self.target.peers.call(source, Opcode::RebuildPullSmall, &wire::encode(&request)?, &[], TIMEOUT).await?;
        self.progress.step();
        let pulled: Vec<Option<PulledVersions>> = wire::decode(reply.message.payload())?;
        if !(1..=request.objects.len()).contains(&pulled.len()) {
            return Err(Der::PROTO.err(format!("rank {} sends other objects than it was asked for", source.rank)));
        }
        let decode = |PulledVersions { reply, changes }| Ok(Versions { answer: wire::decode(&reply)?, changes });
        pulled.into_iter().map(|pulled| pulled.map(decode).transpose()).collect()
    }

    /// Rebuilds an object, whose versions [`Rebuilding::ask_small`] may have brought.
    pub(super) async fn pull_object(
        &self,
        source: TxTarget,
        cont: &RebuildCont,
        opened: &Opened,
        entry: &RebuildEntry,
        at_hand: Option<Versions>,
    ) -> Result<()> {
        fail_point!(ObjectListed, self.own.rank, source.rank);
        let _writing = self.shard.rebuild_writes.take(1).await;
        // A full target may have aggregated since they came.
        let at_hand = at_hand.filter(|versions| versions.answer.until >= self.shard.passes.aggregated_to.get());
        self.shard.check_map_version(self.map.version)?;
        let layout = self.shard.map.locator(cont.cont, cont.spread)?.layout(entry.own.oid)?;
        let is_destination =
            |it: &ShardPlace| it.target == self.own.id && it.shard == entry.own.place() && it.rebuilding;
        if entry.own.oid != entry.source.oid
            || !layout.places(entry.own.place() / layout.group_size).any(is_destination)
        {
            return Err(Der::PROTO
                .err(format!("rank {} lists object {}, which isn't to be rebuilt here", source.rank, entry.own.oid)));
        }
        let reconstruct = |stripes| Reconstruction::new((self.target, self.shard), cont, entry.own, stripes, &layout);
        let mut restore = stripes(cont, entry)?.map(reconstruct).transpose()?;
        let mut sources = vec![SourceShard { target: source, oid: entry.source }];
        if is_from_all_columns(cont, entry)?
            && let Some(restore) = &mut restore
        {
            restore.defers_parity = true;
            let columns = restore.others.iter().take(if planted::is(Bug::OneColumnRebuilt) { 1 } else { usize::MAX });
            sources = columns
                .map(|it| SourceShard {
                    target: TxTarget { rank: it.rank, target: it.index },
                    oid: UnitOid { shard: it.shard, ..entry.source },
                })
                .collect();
        }
        let object =
            Pulled { cont, opened, entry, restore: restore.as_ref(), layout: &layout, sources: &sources, dkeys: None };
        let progress = self.shard.rebuilt.get();
        self.shard.rebuilt.set(RebuildProgress { objects: progress.objects + 1, ..progress });
        let ends = match if at_hand.is_none() { Box::pin(self.replace_stale_dkeys(object)).await? } else { None } {
            Some(ends) => ends,
            None => self.replace(object, at_hand).await?,
        };
        self.finish(object, &ends).await
    }

    /// The epoch up to which the copy here has all writes.
    pub(super) fn whole_until(&self, opened: &Opened, entry: &RebuildEntry) -> Epoch {
        // An extension gives a target shards that it never had, so an object here may be only a part of one. The pool service clears
        // `whole_until` of those that are out when it ends.
        if entry.blank || self.is_extending { 0 } else { self.own.whole_until.min(resume::abandoned_since(opened)) }
    }

    /// Brings the old copy up to date. `None`: it has to be replaced as a whole.
    async fn replace_stale_dkeys(&self, object: Pulled<'_>) -> Result<Option<Vec<Replayed>>> {
        let Pulled { cont, opened, entry, layout, sources, .. } = object;
        let (vos, own, whole_until) = (&opened.vos, &made_of(cont, entry)?, self.whole_until(opened, entry));
        // After a loss, the sources may have a history that doesn't continue the one here.
        let has_lost = !matches!(self.shard.map.lost_groups(cont.cont), Ok(None));
        if whole_until == 0 || has_lost || !self.has_old_copy(opened, entry)? || is_torn(cont, opened, entry)? {
            return Ok(None);
        }
        // An engine of release 0.3 would verify its whole shard for each batch.
        if !self.group_takes_lists(object).await? {
            return Ok(None);
        }
        let comparison = Comparison { order: entry.own.oid.dkey_order(), whole_until, is_replica: layout.needed == 1 };
        let sides =
            Sides { target: self.target, vos, progress: self.progress, own, sources, comparison, timeout: TIMEOUT };
        let (pool, map_version) = (self.shard.pool, self.map.version);
        let mut stale = StaleDkeys::new(
            sides,
            RebuildOutlineRequest { pool, cont: cont.cont, map_version, oid: entry.source, from: None },
        );
        while let Some(dkeys) = stale.next_batch().await? {
            let ends = self.replace(Pulled { dkeys: Some(&dkeys), ..object }, None).await?;
            self.forget_notes(opened, own).await?;
            if stale.is_done() {
                if self.own.spared != Spared::None {
                    self.verify_old_versions(cont, own).await?;
                }
                return Ok(Some(ends));
            }
        }
        Ok(None)
    }

    /// Whether all that [verify](Rebuilding::check_sources) an object know [`RebuildPullRequest::dkeys`].
    async fn group_takes_lists(&self, Pulled { cont, entry, layout, .. }: Pulled<'_>) -> Result<bool> {
        let takes_lists = async |SourceShard { target, oid }| {
            if !self.target.peers.knows_to_speak(target, BATCHES_SINCE) {
                // Its answer tells its version.
                self.ask_versions(target, RebuildPullRequest { times_only: true, ..self.request(cont, oid) }).await?;
            }
            Ok::<_, Error>(self.target.peers.knows_to_speak(target, BATCHES_SINCE))
        };
        Ok(!try_join_all(whole_shards(entry, layout).map(takes_lists)).await?.contains(&false))
    }

    /// Discards the versions here, and writes those of the sources.
    async fn replace(&self, object: Pulled<'_>, mut at_hand: Option<Versions>) -> Result<Vec<Replayed>> {
        let (Pulled { cont, opened, entry, restore, sources, .. }, mut ends) = (object, Vec::new());
        if at_hand.is_none() && self.has_old_copy(opened, entry)? {
            self.check_sources(object).await?;
        }
        for &SourceShard { target: source, oid } in sources {
            let old = if ends.is_empty() { Old::Discard } else { Old::Keep };
            ends.push(Replayed { source, answer: self.replay(object, source, oid, old, at_hand.take()).await? });
        }
        if let Some(restore) = restore.filter(|it| it.defers_parity) {
            self.encode(object, restore, ends.iter().map(|end| end.answer.until).fold(0, Epoch::max)).await?;
        }
        if let Some(restore) = restore {
            Box::pin(claims::note_aggregated(self.target, self.shard, cont.cont, restore.aggregated_to.get())).await?;
        }
        Ok(ends)
    }

    /// Keeps a later attempt from trusting the old versions of some objects.
    pub(super) async fn note_torn(&self, opened: &Opened, objects: &[UnitOid]) -> Result<()> {
        if self.own.whole_until == 0 {
            return Ok(());
        }
        let _room = self.shard.store()?.admit(0).await?;
        opened.vos.rebuild_log().note_torn(objects)
    }

    pub(super) async fn forget_notes(&self, opened: &Opened, objects: &[UnitOid]) -> Result<()> {
        let _room = self.shard.store()?.admit(0).await?;
        opened.vos.rebuild_log().forget(objects)
    }

    /// Writes all versions that one source has; its last answer.
    async fn replay(
        &self,
        object: Pulled<'_>,
        source: TxTarget,
        oid: UnitOid,
        old: Old,
        at_hand: Option<Versions>,
    ) -> Result<RebuildPullReply> {
        let Pulled { cont, opened, entry, restore, dkeys, .. } = object;
        let (with_times, without_records) = (self.shard.store()?.vos.format() >= Format::V9, restore.is_some());
        let request = || RebuildPullRequest { with_times, ..self.request(cont, oid) };
        let ask = |pass| {
            let dkeys = dkeys.filter(|_| pass == 0).cloned();
            self.ask_versions(source, RebuildPullRequest { pass, without_records, dkeys, ..request() })
        };
        let mut versions = if let Some(versions) = at_hand { versions } else { ask(0).await? };
        let (until, own) = (versions.answer.until, entry.own);
        tracing::debug!("target {}: {entry:?} is rebuilt from {source:?}, up to {until}", self.target.index);
        if until < self.shard.passes.aggregated_to.get() {
            return Err(
                Der::HLC_SYNC.err(format!("the clock of rank {} is behind what is aggregated here", source.rank))
            );
        }
        // It may be the source of others as soon as it has this, with what is written by a clock that is ahead.
        self.target.clock.start_after(until)?;
        // Its versions are of epochs that aggregation may have passed here.
        let history = self.shard.history(cont.cont);
        history.forget_passes();
        history.note_written(until);
        if old == Old::Discard {
            let objects = made_of(cont, entry)?;
            // Also if it is blank: by a later pool map it may not be.
            self.note_torn(opened, &objects).await?;
            for oid in objects {
                self.discard(opened, Discard::object(oid, until).of_dkeys(dkeys.cloned())).await?;
            }
            fail_point!(OldVersionsDropped, self.own.rank, source.rank);
        }
        loop {
            let Versions { answer, changes } = versions;
            if answer.until != until || changes.iter().any(|change| change.epoch > until) {
                return Err(Der::PROTO.err(format!("rank {} sends versions from outside of its pass", source.rank)));
            }
            // The next ones come while these are written.
            let next = async {
                match answer.pass {
                    0 => Ok(None),
                    pass => ask(pass).await.map(Some),
                }
            };
            let (written, next) = join(self.write_all(cont.cont, opened, own, restore, changes), next).await;
            written?;
            Box::pin(claims::note_aggregated(self.target, self.shard, cont.cont, answer.aggregated_to)).await?;
            let Some(more) = next? else {
                fail_point!(ObjectRebuilt, self.own.rank, source.rank);
                // A write since then may have taken a dkey for new that had not arrived yet. The source knows better.
                if !answer.times.is_empty() && opened.vos.keys_changed(own)? > until {
                    return Ok(self
                        .ask_versions(source, RebuildPullRequest { times_only: true, ..request() })
                        .await?
                        .answer);
                }
                return Ok(answer);
            };
            fail_point!(PartWritten, self.own.rank, source.rank);
            versions = more;
        }
    }

    /// Makes the parity of all changes up to an epoch that the shard has here.
    async fn encode(&self, object: Pulled<'_>, restore: &Reconstruction<'_>, until: Epoch) -> Result<()> {
        let Pulled { cont, opened, entry, .. } = object;
        let (mut pass, mut done, mut array) = (
            daos_vos::Versions::new(entry.own, until).of_dkeys(object.dkeys.cloned()).without_records(),
            HashSet::new(),
            None,
        );
        while let Some(found) = opened.vos.versions(&mut pass, AHEAD_BYTES, AHEAD)? {
            let mut wanted = Vec::new();
            for change in found.changes {
                let Change::Update { epoch, dkey, iod: iod @ Iod { kind: IodKind::Array, .. }, .. } = change else {
                    continue;
                };
                if array.replace((dkey.clone(), iod.akey.clone())) != array || done.len() > ROWS_REMEMBERED {
                    done.clear();
                }
                let (mut rows, mut bytes) = (Ranges::default(), 0);
                for new in restore.rows_of(&iod).filter(|rows| done.insert((epoch, *rows))) {
                    rows.add(new.idx, new.idx + new.nr);
                    bytes += new.nr * iod.size.max(1);
                }
                wanted.extend((bytes > 0).then_some(async move {
                    let _held = self.room.take(bytes * restore.others.len() as u64).await;
                    let parity = restore.parity_of(epoch, &dkey, &iod, rows).await?;
                    fail_point!(CellsReconstructed, self.own.rank);
                    self.write(cont.cont, opened, entry.own, parity).await
                }));
            }
            // All to their end: a device may be writing.
            join_all(wanted).await.into_iter().collect::<Result<()>>()?;
            self.progress.step();
            self.pace.keep(self.target).await;
        }
        Ok(())
    }

    /// Gives a rebuilt shard the times and registrations of its sources, and notes that it is whole.
    async fn finish(&self, Pulled { cont, opened, entry, restore, .. }: Pulled<'_>, ends: &[Replayed]) -> Result<()> {
        let store = self.shard.store()?;
        let _room = store.admit(ends.iter().map(|end| end.answer.times.len() as u64 * TIMES_BYTES).sum()).await?;
        let (objects, changed) = (made_of(cont, entry)?, entry.changed);
        for Replayed { source, answer: end } in ends {
            // What the source hasn't recorded isn't known here either.
            if store.vos.tracked_since()?.is_some() {
                store.vos.track_since(end.tracked_since.unwrap_or(end.until))?;
            }
            // A home that was never written has no times.
            if !end.times.is_empty() || end.registrations.is_empty() {
                let is_told = end.keys_changed != 0 || self.target.peers.knows_to_speak(*source, KEYS_CHANGED_SINCE);
                let times = Times {
                    changed,
                    resynced: end.resynced,
                    keys_changed: is_told.then_some(end.keys_changed),
                    until: end.until,
                    // Older sources show that only by their times.
                    was_written: end.was_written || end.keys_changed != 0 || !end.times.is_empty(),
                };
                objects.iter().try_for_each(|oid| opened.vos.take_history(*oid, times, &end.times))?;
            }
            for &(reach, since) in end.registrations.iter().filter(|_| !planted::is(Bug::ReachNotRebuilt)) {
                opened.vos.register(entry.own, Registration { reach, since, changed, unless_punched: false })?;
            }
        }
        // A mount may have it open. What has its last state is kept until aggregation has asked.
        if let Some(last) = ends.first().and_then(|end| end.answer.before_removal)
            && ends.iter().all(|end| end.answer.before_removal == Some(last))
            && restore.is_none_or(|restore| restore.skipped_to.get() <= last)
        {
            for &oid in &objects {
                if opened.vos.keep_removed(oid, last)? {
                    self.shard.history(cont.cont).removals.kept.borrow_mut().insert(oid);
                }
            }
        } else {
            // It may have been taken for whole while it arrived.
            objects.iter().try_for_each(|oid| opened.vos.release_removed(*oid))?;
        }
        self.note_whole(opened, &objects)
    }

    /// Verifies a shard that needs no rebuild, before the spare that has a copy of it drops that.
    pub(super) async fn check_kept(&self, cont: &RebuildCont, opened: &Opened, entry: &RebuildEntry) -> Result<()> {
        let objects = made_of(cont, entry)?;
        self.verify_old_versions(cont, &objects).await?;
        self.progress.object_done();
        let _room = self.shard.store()?.admit(0).await?;
        self.note_whole(opened, &objects)
    }

    async fn verify_old_versions(&self, cont: &RebuildCont, objects: &[UnitOid]) -> Result<()> {
        for oid in objects {
            let mut pass = daos_vos::Versions::new(*oid, self.own.whole_until);
            while source::check_next(self.target, self.shard, cont.cont, *oid, &mut pass).await? {
                self.progress.step();
                self.pace.keep(self.target).await;
            }
        }
        Ok(())
    }

    fn note_whole(&self, opened: &Opened, objects: &[UnitOid]) -> Result<()> {
        // By a newer map they may be on their way out already.
        if self.shard.map.version() != self.map.version {
            return Ok(());
        }
        match opened.vos.rebuild_log().note_rebuilt(objects, self.map.made_at) {
            Err(error) if error.code() == Der::NOSPACE => return opened.vos.rebuild_log().forget(objects),
            noted => noted?,
        }
        let noted = opened.vos.rebuild_log().rebuilt_until(objects)?;
        assert!(noted.is_some(), "the rebuild log has what was just noted");
        Ok(())
    }

    /// Whether this target has the shard from before it was away.
    pub(super) fn has_old_copy(&self, opened: &Opened, entry: &RebuildEntry) -> Result<bool> {
        Ok(!entry.blank && !self.own.is_blank() && opened.vos.has_object(entry.own)?)
    }

    /// Has the group verify an object before the old copy is discarded here: their repair may need it.
    async fn check_sources(&self, Pulled { cont, entry, layout, dkeys, .. }: Pulled<'_>) -> Result<()> {
        let check = async |SourceShard { target: to, oid }| {
            let has_parity = layout.needed > 1 && oid.shard % layout.group_size >= layout.needed;
            for oid in [oid].into_iter().chain(has_parity.then(|| oid.parity())) {
                let mut request =
                    RebuildPullRequest { check_only: true, dkeys: dkeys.cloned(), ..self.request(cont, oid) };
                loop {
                    request.pass = self.ask_versions(to, request.clone()).await?.answer.pass;
                    if request.pass == 0 {
                        break;
                    }
                    self.pace.keep(self.target).await;
                }
            }
            Ok(())
        };
        try_join_all(whole_shards(entry, layout).map(check)).await.map(drop)
    }

    /// The request that begins a pass over a shard.
    fn request(&self, cont: &RebuildCont, oid: UnitOid) -> RebuildPullRequest {
        let (pool, map_version, RebuildCont { cont, scheme, .. }) = (self.shard.pool, self.map.version, *cont);
        RebuildPullRequest {
            pool,
            cont,
            map_version,
            oid,
            scheme,
            without_records: false,
            pass: 0,
            check_only: false,
            with_times: false,
            times_only: false,
            dkeys: None,
        }
    }

    async fn ask_versions(&self, source: TxTarget, request: RebuildPullRequest) -> Result<Versions> {
        let body = wire::encode(&request)?;
        let reply = self.target.peers.call(source, Opcode::RebuildPull, &body, &[], TIMEOUT).await?;
        self.progress.step();
        let answer = wire::decode(reply.message.body())?;
        Ok(Versions { answer, changes: wire::decode(reply.message.payload())? })
    }

    /// Writes changes, made anew where they come from another shard.
    async fn write_all(
        &self,
        cont: Uuid,
        opened: &Opened,
        own: UnitOid,
        restore: Option<&Reconstruction<'_>>,
        changes: Vec<RebuildChange>,
    ) -> Result<()> {
        let progress = self.shard.rebuilt.get();
        self.shard.rebuilt.set(RebuildProgress { records: progress.records + changes.len() as u64, ..progress });
        let make = |change: RebuildChange| async move {
            let Some(restore) = restore else { return Ok((change, None)) };
            let held = self.room.take(change.bytes()).await;
            let own = restore.own(change).await?;
            fail_point!(CellsReconstructed, self.own.rank);
            Ok::<_, daos_common::Error>((own, Some(held)))
        };
        let mut changes = pin!(stream::iter(changes).map(make).buffered(AHEAD));
        while let Some(made) = changes.next().await {
            let (change, _held) = made?;
            self.write(cont, opened, own, change).await?;
            self.pace.keep(self.target).await;
        }
        Ok(())
    }

    async fn write(&self, cont: Uuid, opened: &Opened, own: UnitOid, change: RebuildChange) -> Result<()> {
        let RebuildChange { epoch, mut writes } = change;
        let mut bytes = 0;
        for write in &mut writes {
            match write {
                TxWrite::Update { oid, data, .. } => {
                    bytes += data.len() as u64;
                    *oid = if oid.is_parity() { own.parity() } else { own };
                }
                TxWrite::Punch { oid, .. } => *oid = if oid.is_parity() { own.parity() } else { own },
                TxWrite::Sums(_) | TxWrite::OutOfLine | TxWrite::Elsewhere | TxWrite::Staged(_) => {}
            }
        }
        assert!(epoch <= self.target.clock.now(), "the clock is past a version before that is stored");
        let poisoned = verify(&writes)?;
        let _room = self.shard.store()?.admit(bytes).await?;
        let mut far = out_of_line::move_out_of_line(
            self.target,
            self.shard,
            opened,
            (OperationId::NONE, opened.vos.rebuild_space()),
            &mut writes,
        )
        .await?;
        opened.vos.apply_with(epoch, &writes, &mut far)?;
        assert!(far.is_empty(), "all data that was written belongs to a version");
        for path in poisoned {
            self.shard.repairs.note(Suspect { cont, path }, 0..u64::MAX, self.target.runtime.now());
        }
        self.progress.step();
        Ok(())
    }

    pub(super) async fn discard(&self, opened: &Opened, mut pass: Discard) -> Result<()> {
        loop {
            let room = self.shard.store()?.admit(0).await?;
            if opened.vos.discard(&mut pass, SLICE)? {
                return Ok(());
            }
            drop(room);
            self.progress.step();
            self.target.runtime.sleep(Duration::ZERO).await;
        }
    }
}

/// The shards of an entry's group that are in service.
fn whole_shards(entry: &RebuildEntry, layout: &Layout) -> impl Iterator<Item = SourceShard> {
    let group = layout.group(entry.own.place() / layout.group_size);
    group.iter().filter(|place| !place.failed && !place.rebuilding).map(|place| SourceShard {
        target: TxTarget { rank: place.rank, target: place.index },
        oid: UnitOid { shard: place.shard, ..entry.own },
    })
}

/// Whether an earlier attempt has begun to replace the copy here, and hasn't finished.
pub(super) fn is_torn(cont: &RebuildCont, opened: &Opened, entry: &RebuildEntry) -> Result<bool> {
    made_of(cont, entry)?.into_iter().try_fold(false, |any, oid| Ok(any || opened.vos.rebuild_log().is_torn(oid)?))
}

/// How an object is made from others, if its source is a shard with other data.
pub(super) fn stripes(cont: &RebuildCont, entry: &RebuildEntry) -> Result<Option<Stripes>> {
    if entry.own == entry.source {
        return Ok(None);
    }
    Ok(Stripes::of(ObjectClass::from_id(entry.own.oid.class())?, cont.cell))
}

/// Whether an entry is of a parity shard that is made from data shards, each of which knows only some changes.
pub(super) fn is_from_all_columns(cont: &RebuildCont, entry: &RebuildEntry) -> Result<bool> {
    let is_from_data = |it: Stripes| entry.source.place() % (it.columns() + it.parity()) < it.columns();
    Ok(cont.spread.object_layout() == ObjectLayout::Compact && stripes(cont, entry)?.is_some_and(is_from_data))
}

/// The objects that an entry stands for: the parity of a shard is made with it, but copied on its own.
pub(super) fn made_of(cont: &RebuildCont, entry: &RebuildEntry) -> Result<Vec<UnitOid>> {
    let own = entry.own;
    Ok(if stripes(cont, entry)?.is_some() { vec![own, own.parity()] } else { vec![own] })
}

/// Verifies the data of writes; the akeys that have poisoned chunks.
fn verify(writes: &[TxWrite]) -> Result<Vec<AkeyPath>> {
    let mut poisoned = Vec::new();
    for pair in writes.windows(2) {
        if let [TxWrite::Sums(sums), TxWrite::Update { oid, dkey, iods, data, .. }] = pair
            && !data.is_empty()
            && poison::verify(sums, iods, data)?
        {
            poisoned.extend(iods.iter().map(|iod| AkeyPath {
                oid: *oid,
                dkey: dkey.to_vec(),
                akey: iod.akey.to_vec(),
            }));
        }
    }
    Ok(poisoned)
}
