//! Records that replicas of older releases keep without reading them: attributes of the nil container.
//!
//! | name | value (`daos_common::stored`) |
//! |---|---|
//! | `target_size` | [`TargetSize`] |
//! | `retired` | [`Retired`] |
//! | `vacated` | [`Vacated`] |
//! | `failed_drains` | [`FailedDrains`] |
//! | `balancing_ordered` | [`BalancingOrdered`] |

use super::db::PoolDb;
use super::records::{Change, Container};
use daos_common::pool_map::{ComponentState, Target, Wanted};
use daos_common::{Der, Rank, Result, stored};
use serde::de::DeserializeOwned;
use serde::{Deserialize, Serialize};
use std::collections::{BTreeMap, BTreeSet};
use uuid::Uuid;

/// One such record.
pub(crate) trait Extra: Serialize + DeserializeOwned {
    const NAME: &str;

    /// The change that stores it.
    fn change(&self) -> Result<Change> {
        Ok(Change::ContAttr(Uuid::nil(), Self::NAME.to_owned(), Some(stored::encode(self)?)))
    }
}

/// The size of each target. Placement gives all the same share, so they have the same size, whatever number a rank has.
#[derive(Clone, Copy, PartialEq, Debug, Serialize, Deserialize)]
pub(crate) struct TargetSize {
    pub(crate) scm_bytes: u64,
    pub(crate) data_bytes: u64,
    /// The part of the metadata that is meant to be in memory, unless all is.
    pub(crate) mem_ratio: Option<f32>,
    /// Stores may have been made with a smaller size.
    pub(crate) has_grown: bool,
}

impl Extra for TargetSize {
    const NAME: &str = "target_size";
}

impl TargetSize {
    /// From the bytes of each tier on a rank with so many targets.
    ///
    /// # Errors
    /// `INVAL`.
    pub(crate) fn of_rank(tier_bytes: &[u64], targets: u32) -> Result<TargetSize> {
        if !(1..=2).contains(&tier_bytes.len()) {
            return Err(Der::INVAL.err(format!("{} tiers; a pool has one or two", tier_bytes.len())));
        }
        let share = |tier: usize| tier_bytes.get(tier).map_or(0, |bytes| bytes / u64::from(targets.max(1)));
        Ok(TargetSize { scm_bytes: share(0), data_bytes: share(1), mem_ratio: None, has_grown: false })
    }

    /// The bytes of each tier on so many targets.
    pub(crate) fn times(self, targets: u32) -> [u64; 2] {
        [self.scm_bytes, self.data_bytes].map(|bytes| bytes.saturating_mul(targets.into()))
    }
}

/// The ranks that an administrator has excluded from the system.
#[derive(Clone, PartialEq, Eq, Debug, Default, Serialize, Deserialize)]
pub(crate) struct Retired(pub(crate) BTreeSet<Rank>);

impl Extra for Retired {
    const NAME: &str = "retired";
}

impl Retired {
    /// Whether a target is on such a rank, and its shards have been rebuilt.
    pub(crate) fn has(&self, target: &Target) -> bool {
        target.state == ComponentState::DownOut && self.0.contains(&target.rank)
    }
}

/// The targets of retired ranks without which there are domains enough for every group, each with its `out_version`.
#[derive(Clone, PartialEq, Eq, Debug, Default, Serialize, Deserialize)]
pub(crate) struct Vacated(pub(crate) BTreeMap<u32, u32>);

impl Vacated {
    pub(crate) fn has(&self, target: &Target) -> bool {
        target.state == ComponentState::DownOut && self.0.get(&target.id) == Some(&target.out_version)
    }
}

impl Extra for Vacated {
    const NAME: &str = "vacated";
}

/// Drains that were taken back. Each is kept until the next command about its rank.
#[derive(Clone, PartialEq, Eq, Debug, Default, Serialize, Deserialize)]
pub(crate) struct FailedDrains(pub(crate) BTreeMap<Rank, FailedDrain>);

/// See [`FailedDrains`].
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub(crate) struct FailedDrain {
    /// Of the map that took it back.
    pub(crate) map_version: u32,
    pub(crate) reason: String,
}

impl Extra for FailedDrains {
    const NAME: &str = "failed_drains";
}

/// An administrator has ordered balanced placement. The map doesn't say so while that is postponed.
#[derive(Serialize, Deserialize)]
pub(crate) struct BalancingOrdered {
    /// Of the map that last began it.
    pub(crate) map_version: u32,
}

impl Extra for BalancingOrdered {
    const NAME: &str = "balancing_ordered";
}

impl PoolDb {
    /// Reads a record.
    ///
    /// # Errors
    /// `DF_INVAL`.
    pub(crate) fn extra<T: Extra>(&self) -> Result<Option<T>> {
        self.state
            .borrow()
            .cont_attrs
            .get(&(Uuid::nil(), T::NAME.to_owned()))
            .map(|bytes| stored::decode(bytes))
            .transpose()
    }

    /// The size of the targets. A pool without that record has equal ranks, whose size daos_server knows.
    ///
    /// # Errors
    /// `DF_INVAL`; `INVAL`.
    pub(crate) fn target_size(&self, rank_bytes: &[u64]) -> Result<TargetSize> {
        let map = self.map();
        let targets = map.ranks().next().map_or(1, |first| map.targets_of(first).len() as u32);
        self.extra()?.map_or_else(|| TargetSize::of_rank(rank_bytes, targets), Ok)
    }

    /// The retired ranks. Without a readable record every rank counts.
    pub(crate) fn retired(&self) -> Retired {
        self.extra().ok().flatten().unwrap_or_default()
    }

    /// How many targets those have.
    pub(crate) fn retired_targets(&self) -> u32 {
        let retired = self.retired();
        self.map().targets.iter().filter(|target| retired.has(target)).count() as u32
    }

    /// The drains that were taken back, or whose ranks have died; not those of retired ranks.
    pub(crate) fn failed_drains(&self) -> FailedDrains {
        let mut failed: FailedDrains = self.extra().ok().flatten().unwrap_or_default();
        if let Some(map) = &self.state.borrow().map {
            let may_be_left = |cont: &Container| cont.tolerated() == 0 || map.may_lack_spares(cont.spread().level);
            let cut_off = map.targets.iter().filter(|it| it.wanted == Wanted::Drained && it.keeps_unprotected());
            for target in cut_off.filter(|_| self.state.borrow().cont_kinds().any(|(_, cont)| may_be_left(cont))) {
                let reason = format!(
                    "rank {} isn't drained: it is down, and may hold shards that could not be rebuilt; start it",
                    target.rank
                );
                failed.0.insert(target.rank, FailedDrain { map_version: map.version, reason });
            }
        }
        failed.0.retain(|rank, _| !self.retired().0.contains(rank));
        failed
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Aim: the records keep their stored form.
    #[test]
    fn records_keep_their_bytes() {
        let size = TargetSize { scm_bytes: 1, data_bytes: 2, mem_ratio: Some(0.5), has_grown: true };
        assert_eq!(stored::decode(&[15, 1, 2, 1, 0, 0, 0, 63, 1]), Ok(size));
        assert_eq!(stored::decode(&[15, 1, 7]), Ok(Retired([Rank(7)].into())));
        assert_eq!(stored::decode(&[15, 1, 7, 9]), Ok(Vacated([(7, 9)].into())));
        let drain = FailedDrain { map_version: 9, reason: "x".into() };
        assert_eq!(stored::decode(&[15, 1, 7, 9, 1, b'x']), Ok(FailedDrains([(Rank(7), drain)].into())));
    }
}
