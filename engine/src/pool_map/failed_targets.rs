//! Automatic exclusion of single targets, on the reports of their engines (`daos_wire::shards`).
//!
//! | the target | leaves the pool |
//! |---|---|
//! | has failed, or is impaired | if some container stays within its redundancy factor without it |
//! | works badly, or on a device with too many errors | if all containers do |
//! | went back in time | as a failed one; and if all containers can spare it, it is rebuilt at once |
//! | doesn't exist | only on an administrator's command, because containers may become unclean |
//!
//! No exclusion removes data. A store is only replaced on an administrator's `dmg pool reintegrate`.

use crate::membership::cluster::Cluster;
use crate::pool_map::state::{MapService, Problem};
use daos_common::health::StoreLoss;
use daos_common::pool_map::{DomainKind, PoolMap, Spared, Target, Wanted};
use daos_common::{Rank, Result};
use daos_failpoints::planted::{self, Bug};
use daos_wire::shards::{Condition, ShardReport, ShardReportReply, ShardReportRequest, Verdict};
use std::collections::HashSet;
use std::rc::Rc;

/// Most problems that a query names.
const PROBLEMS_MAX: usize = 100;
const ROLLED_BACK: &str = "its store went back in time (an old image, or a lost cache). Put the newest one in its place, or accept \
    the loss with `dmg pool reintegrate`";
/// Release 0.3 gave every rank of a new pool the same number of targets, also a rank that has fewer.
const NONEXISTENT: &str = "it doesn't exist: the pool has more targets on this rank than the engine. I/O to it fails, and \
    rebuilds wait for it, until `dmg pool exclude --force` has taken out all such targets";

/// A problem as administrators see it.
pub struct TargetProblem {
    /// The engine.
    pub rank: Rank,
    /// The target in it.
    pub index: u32,
    /// Cause and remedy.
    pub text: String,
    /// The pool map counts on the target, so clients get its errors.
    pub fails_io: bool,
    /// The target serves, and this is the obstacle of its rebuild.
    pub stalls_rebuild: bool,
    /// The engine has no such target.
    pub is_nonexistent: bool,
}

/// What containers survive.
#[derive(Clone, Copy, PartialEq, Eq, Hash)]
struct Protection {
    level: DomainKind,
    factor: u32,
}

impl Protection {
    /// Fault domains with a target that is away and has shards of such containers.
    fn missing(self, map: &PoolMap, is_away: fn(&Target) -> bool) -> u32 {
        let has_shards = |it: &Target| if self.factor == 0 { !it.spared.is_all() } else { it.spared == Spared::None };
        map.count_domains(self.level, |target| is_away(target) && has_shards(target))
    }

    /// Whether the narrowest groups can be read. Those that have found no spare fault domain lack shards already.
    fn covers_narrowest(self, map: &PoolMap, is_away: fn(&Target) -> bool) -> bool {
        let shards = (self.factor + 1).min(map.count_domains(self.level, Target::is_placed));
        let rest = map.count_domains(self.level, |it| it.spared == Spared::None || (it.is_placed() && !is_away(it)));
        self.missing(map, is_away) + shards.saturating_sub(rest) <= self.factor
    }

    /// Whether every group can be read for certain, also one that is too wide to have been rebuilt.
    fn covers(self, map: &PoolMap) -> bool {
        let given_up = map.count_domains(self.level, Target::is_placed)
            - map.count_domains(self.level, |target| target.spared == Spared::None);
        let unrebuilt = if self.factor > 0 && map.may_lack_spares(self.level) { given_up } else { 0 };
        self.missing(map, |target| !target.is_read()) + unrebuilt <= self.factor
    }
}

impl MapService {
    /// Takes a rank's report, and changes the map as it calls for.
    ///
    /// # Errors
    /// `NOTLEADER`; `NOSPACE`.
    pub(crate) async fn shard_report(
        &self,
        cluster: &Rc<Cluster>,
        request: ShardReportRequest,
    ) -> Result<ShardReportReply> {
        let ShardReportRequest { rank, shards, .. } = request;
        // None for a rank that is about to be added.
        let ids: Vec<u32> =
            self.db.state.borrow().map.iter().flat_map(|map| map.targets_of(rank)).map(|it| it.id).collect();
        let mut verdicts = vec![Verdict::Serve; shards.len()];
        let (existing, nonexistent) = ids.split_at(shards.len().min(ids.len()));
        for id in nonexistent {
            let problem = Problem { condition: Condition::Failed, text: NONEXISTENT.to_owned(), is_nonexistent: true };
            self.shards().problems.insert(*id, problem);
        }
        let note = || ids.iter().zip(&shards).try_for_each(|(id, report)| self.note_report(*id, report));
        if shards.iter().all(|report| report.condition == Condition::Serving) {
            note()?;
            return Ok(ShardReportReply { map_version: 0, verdicts });
        }
        let judge = async {
            note()?;
            if shards.iter().any(|report| report.condition == Condition::Unverified) {
                self.save_watermarks();
            }
            if !self.with_problem(existing, Problem::is_failure).is_empty() && cluster.may_exclude() {
                self.exclude_failed(cluster, existing).await?;
                self.rebuild_rolled_back(cluster, existing).await?;
            }
            let is_failing = shards.iter().any(|report| report.condition == Condition::Failing);
            let allowed = if is_failing { Some(cluster.node.self_heal().await) } else { None };
            let map = self.db.map();
            for (verdict, id) in verdicts.iter_mut().zip(&ids) {
                *verdict = self.verdict(cluster, &map, *id)?;
                if *verdict == Verdict::Dispensable && !self.may_exclude(allowed) {
                    *verdict = Verdict::Kept;
                }
            }
            Ok(ShardReportReply { map_version: map.version, verdicts })
        };
        self.db.answer(judge).await
    }

    fn note_report(&self, id: u32, report: &ShardReport) -> Result<()> {
        let mut text = report.problem.clone();
        match report.watermark {
            Some(found) if report.condition == Condition::Unverified && self.is_rolled_back(id, found)? => {
                text = Some(ROLLED_BACK.to_owned());
            }
            Some(found) => self.note_watermark(id, found)?,
            None => {}
        }
        match text {
            Some(text) => {
                self.shards().problems.insert(id, Problem { condition: report.condition, text, is_nonexistent: false })
            }
            None => self.shards().problems.remove(&id),
        };
        Ok(())
    }

    /// Those of some targets that have such a problem.
    pub(super) fn with_problem(&self, ids: &[u32], is_meant: impl Fn(&Problem) -> bool) -> Vec<u32> {
        ids.iter().copied().filter(|id| self.shards().problems.get(id).is_some_and(&is_meant)).collect()
    }

    fn protections(&self) -> HashSet<Protection> {
        let state = self.db.state.borrow();
        state.cont_kinds().map(|(_, it)| Protection { level: it.spread().level, factor: it.factor() }).collect()
    }

    /// What all their objects survive: a container of release 0.1 may have classes below its factor.
    fn weakest_protections(&self) -> HashSet<Protection> {
        let state = self.db.state.borrow();
        state.cont_kinds().map(|(_, it)| Protection { level: it.spread().level, factor: it.tolerated() }).collect()
    }

    /// The map without some targets, and without all that have a problem.
    fn without_unwell(&self, map: &PoolMap, ids: &[u32]) -> Result<PoolMap> {
        let (mut map, mut ids) = (map.clone(), ids.to_vec());
        ids.extend(
            self.shards().problems.iter().filter(|(_, it)| it.condition != Condition::Serving).map(|(id, _)| *id),
        );
        map.lose(&ids, 0)?;
        Ok(map)
    }

    /// Whether all data has enough shards on other targets that work.
    pub(super) fn can_spare(&self, map: &PoolMap, ids: &[u32]) -> Result<bool> {
        let map = self.without_unwell(map, ids)?;
        let redundant = self.without_vacated(&map);
        let covers = |it: &Protection| it.covers(if it.factor > 0 { &redundant } else { &map });
        Ok(self.weakest_protections().iter().all(covers) && !self.frozen_groups_need(&map, ids)?)
    }

    /// Whether some redundant container can go on without these targets.
    pub(super) fn redundancy_covers(&self, map: &PoolMap, ids: &[u32]) -> Result<bool> {
        let mut map = map.clone();
        map.lose(ids, 0)?;
        Ok(self.protections().iter().any(|it| it.factor > 0 && it.covers_narrowest(&map, |target| !target.is_read())))
    }

    /// Whether some container can go on without targets that have failed.
    fn gains_by_exclusion(&self, map: &PoolMap, ids: &[u32]) -> Result<bool> {
        let (mut map, protections) = (map.clone(), self.protections());
        map.lose(ids, 0)?;
        // An impaired target may still be the source of one that is being reintegrated.
        let is_readable = !self.with_problem(ids, |problem| problem.condition == Condition::Impaired).is_empty();
        let is_away: fn(&Target) -> bool = if is_readable { |it| !it.is_read() } else { |it| it.state.failed() };
        let goes_on = protections.is_empty() || protections.iter().any(|it| it.covers_narrowest(&map, is_away));
        Ok(goes_on && map.ranks().nth(1).is_some() && map.targets.iter().any(Target::is_read))
    }

    async fn exclude_failed(&self, cluster: &Rc<Cluster>, ids: &[u32]) -> Result<()> {
        let may_exclude = self.may_exclude(Some(cluster.node.self_heal().await));
        let (mut map, mut failed) = (self.db.map(), self.with_problem(ids, Problem::is_failure));
        failed.retain(|id| map.targets[*id as usize].state.takes_part() && !planted::is(Bug::FailedTargetStays));
        if !(may_exclude && self.gains_by_exclusion(&map, &failed)?) {
            // A reintegration that can't succeed ends in any case.
            failed.retain(|id| !map.targets[*id as usize].state.in_service());
        }
        if !self.lose(&mut map, &failed, cluster.node.clock.now())? {
            return Ok(());
        }
        let what = format!("{} excluded: {}", named(&map, &failed), self.shards().problems[&failed[0]].text);
        self.change_map(cluster, map).await?;
        cluster.node.report_target_failure(self.db.pool, &what);
        Ok(())
    }

    async fn rebuild_rolled_back(&self, cluster: &Rc<Cluster>, ids: &[u32]) -> Result<()> {
        let (map, mut old) = (self.db.map(), self.with_problem(ids, Problem::is_rollback));
        old.retain(|id| map.targets[*id as usize].state.failed());
        match !old.is_empty() && !map.leaving && self.can_spare(&map, &old)? {
            true => self.publish_store_loss(cluster, &old, StoreLoss::RolledBack).await,
            false => Ok(()),
        }
    }

    /// Records that excluded targets of one rank have lost their stores, so that they are rebuilt whole.
    ///
    /// # Errors
    /// As [`MapService::write_off`] and [`MapService::publish`].
    pub(super) async fn publish_store_loss(&self, cluster: &Rc<Cluster>, ids: &[u32], how: StoreLoss) -> Result<()> {
        let (mut map, mut losses) = (self.db.map(), self.losses());
        self.write_off(&mut map, &mut losses, ids, how)?;
        let what = match how {
            StoreLoss::Replaced => format!("{} rebuilt from an empty store", named(&map, ids)),
            StoreLoss::RolledBack => format!("{} rebuilt whole: the store went back in time", named(&map, ids)),
        };
        self.publish(cluster, map, losses, self.reset_watermarks(ids)?).await?;
        self.shards().problems.retain(|id, problem| !(ids.contains(id) && problem.is_rollback()));
        cluster.node.report_target_failure(self.db.pool, &what);
        Ok(())
    }

    fn verdict(&self, cluster: &Cluster, map: &PoolMap, id: u32) -> Result<Verdict> {
        let condition = self.shards().problems.get(&id).map(|problem| problem.condition);
        Ok(match condition {
            None | Some(Condition::Serving) => Verdict::Serve,
            Some(Condition::Failing) if self.can_spare(map, &[id])? => Verdict::Dispensable,
            Some(Condition::Failing) => Verdict::Kept,
            _ if map.targets[id as usize].state.failed() => Verdict::Excluded,
            _ if cluster.may_exclude() => Verdict::Kept,
            _ => Verdict::Wait,
        })
    }

    /// What is wrong with the targets of ranks that are up, the worst first.
    pub fn problems(&self, cluster: &Cluster) -> Vec<TargetProblem> {
        let map = self.db.map();
        let describe = |(id, problem): (&u32, &Problem)| {
            let target = map.target(*id).ok().filter(|target| cluster.check_up(target.rank).is_ok())?;
            let fails_io = problem.is_failure() && target.state.takes_part();
            // One that is only down would be taken back by a leader or an engine of release 0.3.
            if problem.is_nonexistent && !fails_io && target.wanted != Wanted::In {
                return None;
            }
            let advice = match problem.condition {
                _ if problem.is_nonexistent => "",
                Condition::Failing => {
                    ". It stays in use while it may have the last copy of something; `dmg pool drain` empties it"
                }
                _ if fails_io => {
                    ". It is not excluded, since it may have the last copy of something or self_heal forbids it. Rebuilds wait for \
                     it; `dmg pool exclude --force` goes on without it"
                }
                _ => "",
            };
            Some(TargetProblem {
                rank: target.rank,
                index: target.index,
                text: format!("{}{advice}", problem.text),
                fails_io,
                stalls_rebuild: problem.condition == Condition::Serving,
                is_nonexistent: problem.is_nonexistent,
            })
        };
        let mut all: Vec<_> = self.shards().problems.iter().filter_map(describe).collect();
        all.sort_by_key(|problem| !problem.fails_io);
        all.truncate(PROBLEMS_MAX);
        all
    }
}

/// "target 1 of rank 2 is", or the plural.
fn named(map: &PoolMap, ids: &[u32]) -> String {
    let (rank, indices) = (map.targets[ids[0] as usize].rank, ids.iter().map(|id| map.targets[*id as usize].index));
    match indices.collect::<Vec<_>>().as_slice() {
        [index] => format!("target {index} of rank {rank} is"),
        several => format!("targets {several:?} of rank {rank} are"),
    }
}
