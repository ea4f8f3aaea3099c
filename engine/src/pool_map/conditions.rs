//! Health conditions of a pool, from what its leader has in memory.

use super::failed_targets::TargetProblem;
use super::state::MapService;
use crate::membership::cluster::Cluster;
use crate::pool_db::props;
use crate::pool_db::reconfiguration::depends_on_a_rack;
use daos_common::Rank;
use daos_common::pool_map::{Balancing, PoolMap, Spared, Target, Wanted};
use daos_common::props::co;
use daos_proto::health::Severity::{Error, Notice, Warning};
use daos_proto::health::{Condition, Kind};
use daos_wire::pool::RebuildState;

use std::collections::BTreeSet;

/// Most conditions of containers that are told for one pool.
const CONTAINERS_MAX: usize = 100;

impl MapService {
    /// Failed and excluded targets, redundancy, the rebuild, and containers that are unclean or have lost data.
    pub(crate) fn conditions(&self, cluster: &Cluster) -> Vec<Condition> {
        let map = self.db.map();
        let mut found: Vec<Condition> = self.problems(cluster).into_iter().map(|it| self.of_problem(it)).collect();
        let is_away = |it: &&Target| {
            !it.is_read() || cluster.check_up(it.rank).is_err() || self.shards().problems.contains_key(&it.id)
        };
        let away = map.targets.iter().filter(is_away).map(|it| it.rank.0);
        let effects = self.of_excluded(cluster, &map).into_iter().chain(self.of_rebuild(cluster, &map));
        found.extend(effects.map(|it| if map.stopped { it } else { it.of_ranks(away.clone()) }));
        found.extend(
            self.absent
                .borrow()
                .bare
                .iter()
                .filter(|rank| cluster.check_up(**rank).is_ok())
                .filter_map(|rank| self.of_bare(&map, *rank)),
        );
        found.extend(self.of_containers());
        found.extend(self.of_settings(&map));
        found.extend(self.of_failed_drains());
        found
    }

    fn of_problem(&self, problem: TargetProblem) -> Condition {
        let TargetProblem { rank, index, text, fails_io, stalls_rebuild, is_nonexistent } = problem;
        let pool = self.db.pool;
        if stalls_rebuild {
            let remedy = format!("`dmg pool query {pool}` has the cause and remedy of each target");
            return Kind::RebuildStuck.found(
                Warning,
                &format!("pool {pool}"),
                format!("rank {rank}, target {index}: {text}"),
                remedy,
            );
        }
        let remedy = match is_nonexistent {
            true => format!("`dmg pool exclude {pool} --ranks {rank} --target-idx {index} --force`"),
            false => {
                format!("once its device works, `dmg pool reintegrate {pool} --ranks {rank} --target-idx {index}`")
            }
        };
        Kind::Target
            .found(
                if fails_io { Error } else { Warning },
                &format!("pool {pool} rank {rank} target {index}"),
                text,
                remedy,
            )
            .of_ranks([rank.0])
    }

    fn of_bare(&self, map: &PoolMap, rank: Rank) -> Option<Condition> {
        let (pool, Rank(number)) = (self.db.pool, rank);
        let target = map.targets_of(rank).iter().find(|it| it.state.takes_part() || it.wanted == Wanted::In)?;
        let (severity, first) = match target.state.takes_part() {
            true => (Error, format!("`dmg pool exclude {pool} --ranks {number}`, ")),
            false => (Warning, String::new()),
        };
        let remedy = format!(
            "put its storage back (`dmg check` finds orphans), or have it rebuilt: {first}`dmg pool reintegrate {pool} --ranks {number}`"
        );
        Some(
            Kind::Target
                .found(
                    severity,
                    &format!("pool {pool} rank {number}"),
                    "the rank has started without this pool",
                    remedy,
                )
                .of_ranks([number]),
        )
    }

    fn of_excluded(&self, cluster: &Cluster, map: &PoolMap) -> Option<Condition> {
        let (pool, retired) = (self.db.pool, self.db.retired());
        let out = || map.targets.iter().filter(|it| it.state.failed() && !retired.has(it));
        let ranks = ranks_of(out())?;
        let exists = |it: &&Target| self.shards().problems.get(&it.id).is_none_or(|problem| !problem.is_nonexistent);
        // Ranks that are down have conditions of their own.
        let could_serve = out().filter(exists).any(|it| it.wanted == Wanted::In && cluster.check_up(it.rank).is_ok());
        let detail = format!("{} of {} targets are excluded, on ranks {ranks}", out().count(), map.targets.len());
        let remedy = match ranks_of(out().filter(exists)) {
            Some(ranks) => format!("`dmg pool reintegrate {pool} --ranks {ranks}`"),
            None => "none is needed: the engines don't have these targets".to_owned(),
        };
        Some(Kind::TargetsOut.found(
            if could_serve { Warning } else { Notice },
            &format!("pool {pool}"),
            detail,
            remedy,
        ))
    }

    fn of_rebuild(&self, cluster: &Cluster, map: &PoolMap) -> Vec<Condition> {
        let (pool, status) = (self.db.pool, self.rebuild_status(cluster));
        let (subject, start) = (format!("pool {pool}"), format!("`dmg pool rebuild start {pool}`"));
        let wait = format!("wait for the rebuild; `dmg pool query {pool}` shows its progress");
        let lacks_rebuild = map.targets.iter().any(Target::awaits_rebuild);
        let mut found = Vec::from_iter(match status.state {
            RebuildState::Stopped => {
                Some(Kind::RebuildStuck.found(Warning, &subject, "its rebuild was stopped", &start))
            }
            RebuildState::Busy => Some(Kind::Rebuild.found(Notice, &subject, "a rebuild is due or under way", &wait)),
            _ if lacks_rebuild => {
                let detail = "no rebuild begins: self_heal forbids it, or too many hosts are away";
                Some(Kind::RebuildStuck.found(Warning, &subject, detail, format!("`dmg system start`, or {start}")))
            }
            _ => None,
        });
        let is_broken = |it: &Target| self.shards().problems.get(&it.id).is_some_and(|problem| problem.is_failure());
        let is_away = |it: &&Target| {
            it.spared == Spared::None && (!it.is_read() || is_broken(it) || cluster.check_up(it.rank).is_err())
        };
        if let Some(ranks) = ranks_of(map.targets.iter().filter(is_away)) {
            let remedy = match status.state {
                RebuildState::Busy => wait,
                _ => format!("bring them back (`dmg system start --ranks {ranks}`), or see `dmg pool query {pool}`"),
            };
            found.push(Kind::Degraded.found(
                Warning,
                &subject,
                format!("groups lack their shards on ranks {ranks}"),
                remedy,
            ));
        }
        found
    }

    fn of_settings(&self, map: &PoolMap) -> Vec<Condition> {
        let (pool, mut found) = (self.db.pool, Vec::new());
        if !self.heals_itself() {
            let remedy = format!("`dmg pool set-prop {pool} 'self_heal:exclude;rebuild'`");
            found.push(Kind::SelfHeal.found(
                Warning,
                &format!("pool {pool}"),
                "its self_heal is restricted: failures wait for an administrator",
                remedy,
            ));
        }
        if depends_on_a_rack(map, &self.db.service_ranks()) {
            let remedy =
                format!("add hosts in the other racks, or take three replicas: `dmg pool set-prop {pool} svc_rf:1`");
            found.push(Kind::Placement.found(
                Notice,
                &format!("service of pool {pool}"),
                "it would lose its quorum with one rack",
                remedy,
            ));
        }
        if map.balancing == Balancing::Off && map.gains_by_balancing() {
            let detail = "its placement knows nothing of racks or unequal hosts";
            found.push(Kind::Placement.found(
                Notice,
                &format!("pool {pool}"),
                detail,
                format!("`dmg pool upgrade {pool} --balance`, once no client is of release 0.3 or older"),
            ));
        }
        found
    }

    fn of_failed_drains(&self) -> impl Iterator<Item = Condition> {
        let pool = self.db.pool;
        self.db.failed_drains().0.into_iter().map(move |(rank, drain)| {
            let remedy = format!("do that, or keep the rank: `dmg pool reintegrate {pool} --ranks {rank}`");
            Kind::Operation.found(Warning, &format!("drain of pool {pool} rank {rank}"), drain.reason, remedy)
        })
    }

    fn of_containers(&self) -> Vec<Condition> {
        let (pool, state, mut found) = (self.db.pool, self.db.state.borrow(), Vec::new());
        let unclean = self.unclean_now();
        for (uuid, cont) in state.live_conts() {
            let name = || match props::label(&cont.props, co::LABEL) {
                "" => uuid.to_string(),
                label => label.to_owned(),
            };
            let subject = || format!("pool {pool} container {}", name());
            if unclean.contains(&uuid) {
                let remedy = format!(
                    "bring ranks back (`dmg system start`), then `daos container set-prop {pool} {} status:healthy`",
                    name()
                );
                found.push(Kind::Unclean.found(
                    Error,
                    &subject(),
                    "more fault domains have failed than its rd_fac covers",
                    remedy,
                ));
            }
            if !unclean.contains(&uuid)
                && state.map.as_ref().is_some_and(|map| self.may_have_frozen_groups(map, uuid, cont))
            {
                let detail = "hosts or devices have failed before its redundancy was restored: objects that have lost too many \
                              shards can't be used";
                let remedy = format!(
                    "bring them back, or go on without them: `daos container set-prop {pool} {} status:healthy`",
                    name()
                );
                found.push(Kind::Frozen.found(Warning, &subject(), detail, remedy));
            }
            if state.lost.epochs(uuid).next().is_some() {
                let remedy = format!(
                    "restore or remove what `daos container list-lost {pool} {0}` names, then `daos container forget-lost {pool} {0}`",
                    name()
                );
                found.push(Kind::DataLost.found(Error, &subject(), "it has a record of lost data", remedy));
            }
            if found.len() >= CONTAINERS_MAX {
                break;
            }
        }
        found
    }
}

/// The ranks of some targets, as `--ranks` takes them; `None` without any.
fn ranks_of<'a>(targets: impl Iterator<Item = &'a Target>) -> Option<String> {
    let ranks: BTreeSet<u32> = targets.map(|it| it.rank.0).collect();
    ranks.iter().map(u32::to_string).reduce(|all, next| all + "," + &next)
}
