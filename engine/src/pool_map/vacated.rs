//! Finds out whether retired ranks are vacated.
//!
//! The pool map doesn't know the classes in use. So in a small pool a rank that was given up counts as a failure for ever: some group
//! may have been too wide to be rebuilt. Retired ranks are *vacated* if every group fits into the other domains. The targets know
//! the widths of their groups, and are asked as long as ranks are retired or groups may be frozen.

use crate::membership::cluster::Cluster;
use crate::pool_db::extras::{Extra, Vacated};
use crate::pool_map::state::MapService;
use daos_common::Result;
use daos_common::health::Width;
use daos_common::pool_map::{DomainKind, PoolMap, Spared, Target};
use daos_wire::Opcode;
use daos_wire::rebuild::WidthsRequest;
use std::collections::{BTreeMap, HashSet};
use std::rc::Rc;
use std::time::Duration;

const PERIOD: Duration = Duration::from_secs(2);
/// The same while something waits for the answers, and the rounds for which it does.
const PERIOD_AWAITED: Duration = Duration::from_millis(250);
const ROUNDS_MAX: u32 = 120;

impl MapService {
    /// Runs as long as this replica leads in this tenure.
    pub(super) async fn watch_retired(self: Rc<Self>, cluster: Rc<Cluster>) {
        let tenure = self.db.replica.tenure();
        while self.db.leads() && self.db.replica.tenure() == tenure {
            if (self.has_retired() || self.has_frozen())
                && let Err(error) = self.look_at_retired(&cluster).await
            {
                tracing::debug!("pool {}: {error}", self.db.pool);
            }
            let rounds = if self.doubts_vacated() { self.absent.borrow().vacated_rounds.saturating_add(1) } else { 0 };
            self.absent.borrow_mut().vacated_rounds = rounds;
            let rounds =
                if self.has_unexamined() { self.absent.borrow().unexamined_rounds.saturating_add(1) } else { 0 };
            self.absent.borrow_mut().unexamined_rounds = rounds;
            cluster
                .node
                .runtime
                .sleep(if self.awaits_vacated() || self.examines_retired() { PERIOD_AWAITED } else { PERIOD })
                .await;
        }
    }

    /// Whether there is no verdict yet on some retired target, though one can be had.
    fn has_unexamined(&self) -> bool {
        if !self.has_retired() {
            return false;
        }
        let map = self.db.map();
        let retired = self.retired_now(&map);
        map.may_lack_spares(DomainKind::Node)
            && is_at_rest(&map)
            && retired != self.vacated()
            && retired != self.absent.borrow().examined
    }

    /// Whether a retirement isn't done yet, since a further failure would still count as the second.
    pub(super) fn examines_retired(&self) -> bool {
        self.has_unexamined() && self.absent.borrow().unexamined_rounds < ROUNDS_MAX
    }

    fn retired_now(&self, map: &PoolMap) -> Vacated {
        let retired = self.db.retired();
        Vacated(map.targets.iter().filter(|it| retired.has(it)).map(|it| (it.id, it.out_version)).collect())
    }

    fn vacated(&self) -> Vacated {
        self.db.extra().ok().flatten().unwrap_or_default()
    }

    fn has_frozen(&self) -> bool {
        !self.db.state.borrow().losses.is_empty()
    }

    /// Whether several shards of some group have found no spare.
    pub(super) fn lacks_spares(&self, map: &PoolMap) -> bool {
        let lacks = |width: &Width| width.shards > 1 + map.count_domains(width.level, |it| it.spared == Spared::None);
        self.has_frozen() && self.absent.borrow().widths.iter().any(lacks)
    }

    fn has_retired(&self) -> bool {
        !self.db.retired().0.is_empty() || !self.vacated().0.is_empty()
    }

    /// Whether targets have not looked since the last failure. A group that is too wide may have been made just before.
    fn doubts_vacated(&self) -> bool {
        let is_later = |it: &Target| it.out_version > self.absent.borrow().vacated_at;
        !self.vacated().0.is_empty() && self.db.map().targets.iter().any(is_later)
    }

    /// Whether a rebuild is to wait for them, so that it needn't freeze anything.
    pub(super) fn awaits_vacated(&self) -> bool {
        self.doubts_vacated() && self.absent.borrow().vacated_rounds < ROUNDS_MAX
    }

    /// A map as if its vacated targets had never been in the pool: to count the failures of redundant groups, never for placement.
    pub(super) fn without_vacated(&self, map: &PoolMap) -> PoolMap {
        let (mut map, vacated) = (map.clone(), if self.doubts_vacated() { Vacated::default() } else { self.vacated() });
        for target in map.targets.iter_mut().filter(|it| vacated.has(it)) {
            (target.spared, target.spared_too) = (Spared::Absent, Spared::Absent);
        }
        map
    }

    async fn look_at_retired(&self, cluster: &Rc<Cluster>) -> Result<()> {
        let map = self.db.map();
        if !map.may_lack_spares(DomainKind::Node) {
            self.absent.borrow_mut().vacated_at = map.version;
            return Ok(());
        }
        let request = WidthsRequest { pool: self.db.pool, map_version: map.version };
        let by_rank =
            cluster.broadcast::<_, Vec<Option<Vec<Width>>>>(&self.db.ranks(), Opcode::TargetWidths, &request).await;
        let by_rank = BTreeMap::from_iter(by_rank);
        let answer = |it: &Target| by_rank.get(&it.rank)?.as_ref().ok()?.get(it.index as usize)?.as_ref();
        let answers = Vec::from_iter(map.targets.iter().filter(|it| it.is_read()).map(answer));
        let have_all_answered = !answers.contains(&None);
        let widths: HashSet<&Width> = answers.into_iter().flatten().flatten().collect();
        let fits_without = |gone: &Vacated| {
            let stays = |it: &Target| it.is_placed() && !gone.has(it);
            widths.iter().all(|width| width.shards <= map.count_domains(width.level, stays))
                && self
                    .db
                    .state
                    .borrow()
                    .cont_kinds()
                    .all(|(_, it)| it.factor() < map.count_domains(it.spread().level, stays))
        };

        let mut vacated = Some(self.vacated()).filter(fits_without).unwrap_or_default();
        let retired = (have_all_answered && is_at_rest(&map) && self.db.map_version() == map.version)
            .then(|| self.retired_now(&map));
        if let Some(retired) = retired.clone().filter(fits_without) {
            vacated = retired;
        }
        if vacated != self.vacated() {
            self.db.change(vec![vacated.change()?])?;
        }

        let mut absent = self.absent.borrow_mut();
        if have_all_answered {
            absent.vacated_at = map.version;
            absent.widths = widths.into_iter().copied().collect();
        }
        if let Some(retired) = retired {
            absent.examined = retired;
        }
        Ok(())
    }
}

/// Whether all shards are where they can be read. Nobody may have seen a group whose other shards are away too.
fn is_at_rest(map: &PoolMap) -> bool {
    !map.is_moving() && map.targets.iter().all(|it| it.is_read() || it.spared != Spared::None)
}
