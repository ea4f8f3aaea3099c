//! A pool's answer to `dmg system ok-to-stop`. It counts fault domains against each container's `rd_fac`, whatever classes are in use.
//! Containers of release 0.1 count as unprotected.

use super::state::MapService;
use crate::node::self_heal::Allowed;
use crate::pool_db::props;
use daos_common::pool_map::{Spared, Target};
use daos_common::props::co;
use daos_common::{Rank, Result};

/// Containers that are named.
const NAMED_MAX: usize = 3;

impl MapService {
    /// What would not work while some ranks are stopped, beside those that are down.
    ///
    /// # Errors
    /// As [`daos_common::pool_map::PoolMap::lose`].
    pub(crate) fn obstacles_to_stop(
        &self,
        going: &[Rank],
        is_down: impl Fn(Rank) -> bool,
        system: Allowed,
    ) -> Result<Vec<String>> {
        let is_away = |rank: Rank| going.contains(&rank) || is_down(rank);
        let (mut obstacles, voters) = (Vec::new(), self.db.service_ranks());
        let left = voters.iter().filter(|rank| !is_away(**rank)).count();
        if 2 * left <= voters.len() {
            obstacles.push(format!(
                "its service would have {left} of {} replicas, and no quorum; start other ranks, or stop fewer",
                voters.len()
            ));
        }

        let mut map = self.db.map();
        if !map.targets.iter().any(|it| going.contains(&it.rank) && it.state.takes_part()) {
            return Ok(obstacles);
        }
        if !self.may_exclude(Some(system)) {
            obstacles
                .push("self_heal forbids their exclusion, so writes would wait; change that, or drain first".into());
        }
        let is_broken = |it: &Target| self.shards().problems.get(&it.id).is_some_and(|problem| problem.is_failure());
        let lost: Vec<u32> =
            map.targets.iter().filter(|it| is_away(it.rank) || is_broken(it)).map(|it| it.id).collect();
        map.lose(&lost, 0)?;
        let state = self.db.state.borrow();
        let hit = state.conts_of_kinds(|cont| {
            map.count_domains(cont.spread().level, |it| !it.is_read() && has_shards(it, cont.tolerated()))
                > cont.tolerated()
        });
        let names = hit.iter().take(NAMED_MAX).map(|(uuid, cont)| match props::label(&cont.props, co::LABEL) {
            "" => uuid.to_string(),
            label => label.to_owned(),
        });
        if !hit.is_empty() {
            obstacles.push(format!(
                "more fault domains would be away than the rd_fac of {} container(s) covers, such as {}; wait for rebuilds, stop fewer, \
                 or drain first",
                hit.len(),
                names.collect::<Vec<_>>().join(", ")
            ));
        }
        Ok(obstacles)
    }

    /// Why data would have fewer copies than it is to have if some ranks never came back.
    pub(crate) fn obstacle_to_removal(&self, going: &[Rank]) -> Option<String> {
        let factor = self.db.state.borrow().cont_kinds().map(|(_, cont)| cont.tolerated()).min().unwrap_or(1);
        let map = self.db.map();
        let rank = map
            .targets
            .iter()
            .find(|it| going.contains(&it.rank) && (it.state.takes_part() || has_shards(it, factor)))?
            .rank;
        Some(format!("rank {rank} still holds data; `dmg system drain --ranks {rank} --wait`"))
    }
}

/// Whether a target has shards of containers with this `rd_fac` that have not been rebuilt elsewhere.
fn has_shards(target: &Target, factor: u32) -> bool {
    if factor == 0 { !target.spared.is_all() } else { target.spared == Spared::None }
}
