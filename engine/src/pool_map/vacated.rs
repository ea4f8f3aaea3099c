//! Finds out whether retired ranks are vacated.
//!
//! The pool map doesn't know the classes in use. So in a small pool a rank that was given up counts as a failure for ever: some group
//! may have been too wide to be rebuilt. The targets know, and are asked as long as ranks are retired.

use crate::membership::cluster::Cluster;
use crate::pool_db::extras::{Extra, Vacated};
use crate::pool_map::state::MapService;
use daos_common::Result;
use daos_common::pool_map::{ComponentState, DomainKind, PoolMap, Spared, Target};
use daos_wire::Opcode;
use daos_wire::rebuild::TooWideRequest;
use std::collections::BTreeMap;
use std::rc::Rc;
use std::time::Duration;

const PERIOD: Duration = Duration::from_secs(2);
/// The same after a failure, and the rounds for which its rebuild waits for the answers.
const PERIOD_AFTER_FAILURE: Duration = Duration::from_millis(250);
const ROUNDS_MAX: u32 = 120;

impl MapService {
    /// Runs as long as this replica leads in this tenure.
    pub(super) async fn watch_retired(self: Rc<Self>, cluster: Rc<Cluster>) {
        let tenure = self.db.replica.tenure();
        while self.db.leads() && self.db.replica.tenure() == tenure {
            if self.has_retired()
                && let Err(error) = self.look_at_retired(&cluster).await
            {
                tracing::debug!("pool {}: {error}", self.db.pool);
            }
            let rounds = if self.doubts_vacated() { self.absent.borrow().vacated_rounds.saturating_add(1) } else { 0 };
            self.absent.borrow_mut().vacated_rounds = rounds;
            cluster.node.runtime.sleep(if self.awaits_vacated() { PERIOD_AFTER_FAILURE } else { PERIOD }).await;
        }
    }

    fn vacated(&self) -> Vacated {
        self.db.extra().ok().flatten().unwrap_or_default()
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
        let (mut map, Vacated(vacated)) =
            (map.clone(), if self.doubts_vacated() { Vacated::default() } else { self.vacated() });
        for target in map
            .targets
            .iter_mut()
            .filter(|it| it.state == ComponentState::DownOut && vacated.get(&it.id) == Some(&it.out_version))
        {
            (target.spared, target.spared_too) = (Spared::Absent, Spared::Absent);
        }
        map
    }

    async fn look_at_retired(&self, cluster: &Rc<Cluster>) -> Result<()> {
        let (map, retired) = (self.db.map(), self.db.retired());
        if !map.may_lack_spares(DomainKind::Node) {
            self.absent.borrow_mut().vacated_at = map.version;
            return Ok(());
        }
        let request = TooWideRequest { pool: self.db.pool, map_version: map.version };
        let by_rank =
            cluster.broadcast::<_, Vec<Option<bool>>>(&self.db.ranks(), Opcode::TargetTooWide, &request).await;
        let by_rank = BTreeMap::from_iter(by_rank);
        let answer = |it: &Target| *by_rank.get(&it.rank)?.as_ref().ok()?.get(it.index as usize)?;
        let answers = Vec::from_iter(map.targets.iter().filter(|it| it.is_read()).map(answer));
        if answers.iter().all(|answer| *answer == Some(false)) {
            self.absent.borrow_mut().vacated_at = map.version;
        }
        // Nobody may have seen a group whose other shards are away too.
        let is_seen = |it: &Target| it.is_read() || it.spared != Spared::None;
        let is_complete = !answers.contains(&None) && !map.is_moving() && map.targets.iter().all(is_seen);
        let vacated = match answers.contains(&Some(true)) {
            true => Vacated::default(),
            false if is_complete && self.db.map_version() == map.version => {
                Vacated(map.targets.iter().filter(|it| retired.has(it)).map(|it| (it.id, it.out_version)).collect())
            }
            false => return Ok(()),
        };
        if vacated == self.vacated() { Ok(()) } else { self.db.change(vec![vacated.change()?]) }
    }
}
