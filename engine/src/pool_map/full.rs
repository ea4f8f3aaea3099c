//! Extension of a full pool that has lost a rank, or drains one.
//!
//! All moves usually end together, and only then is space reclaimed. So the old targets would have to take in the lost rank's shards
//! before they can drop those that go to the new ranks. When one of them says that it is full, the rebuild or drain is postponed
//! until the extension has ended. A new leader doesn't know of that, begins it again, and hears from the target again.

use super::state::MapService;
use crate::membership::cluster::Cluster;
use daos_common::Result;
use daos_common::pool_map::{ComponentState, DomainKind, PoolMap, Spared, Target};
use daos_common::props::{STATUS_ENFORCES_FACTOR, co, number, unpack_status};
use daos_wire::rebuild::TargetFullRequest;
use std::rc::Rc;

fn is_added(target: &Target) -> bool {
    target.spared == Spared::Absent && target.spared_too == Spared::None
}

/// Whether an extension moves unprotected shards to new targets only: all domains are ranks of one size, and none has spares.
fn is_uniform(map: &PoolMap, level: DomainKind) -> bool {
    let ranks = map.ranks().count();
    map.count_domains(level, |_| true) as usize == ranks
        && map.ranks().all(|rank| map.targets_of(rank).len() * ranks == map.targets.len())
        && map.targets.iter().all(|it| is_added(it) || (it.spared, it.spared_too) == (Spared::None, Spared::None))
}

impl MapService {
    /// Takes note of a target that has no space for its rebuild.
    ///
    /// # Errors
    /// `NOTLEADER`; `NOSPACE`.
    pub(crate) async fn target_full(&self, cluster: &Rc<Cluster>, request: TargetFullRequest) -> Result<()> {
        let mut map = self.db.map();
        self.absent.borrow_mut().full_at = Some(cluster.node.runtime.now());
        let gives_away = |it: &Target| it.spared == Spared::None && it.is_moving();
        if request.map_version != map.version || map.leaving || map.stopped || !map.targets.iter().any(gives_away) {
            return Ok(());
        }
        let drained = map.targets.iter().filter(|it| it.state == ComponentState::Drain);
        map.change(&drained.map(|it| (it.id, ComponentState::UpIn)).collect::<Vec<_>>())?;
        map.next_version()?;
        map.moving_since = map.version;
        for target in map.targets.iter_mut().filter(|it| gives_away(it)) {
            // The extension may give it shards that it never had.
            (target.spared_too, target.whole_until) = (Spared::None, 0);
        }
        if !self.can_extend_first(&map) {
            return Ok(());
        }
        self.absent.borrow_mut().postponed_at = map.version;
        tracing::warn!("pool {}: targets are full; the extension goes first, and the rebuild follows", self.db.pool);
        self.change_map(cluster, map).await
    }

    /// Whether rebuilds and drains wait for the extension under way, which may then end without the targets that are away.
    pub(super) fn extends_first(&self, map: &PoolMap) -> bool {
        self.absent.borrow().postponed_at > map.moved_in && self.can_extend_first(map)
    }

    /// Whether the pool is being extended, and no group would lose its data by moving to the targets that are away.
    fn can_extend_first(&self, map: &PoolMap) -> bool {
        map.targets.iter().any(is_added)
            && self.db.state.borrow().cont_kinds().all(|(_, cont)| {
                let (level, flags) = (cont.spread().level, unpack_status(number(&cont.props, co::STATUS)).1);
                let is_protected = cont.factor() > 0 && flags & STATUS_ENFORCES_FACTOR != 0;
                map.has_destinations(level)
                    && (is_protected || map.has_unprotected_destinations() || is_uniform(map, level))
            })
    }
}
