//! Space and rebuild progress of a pool's targets.

use daos_common::pool_map::PoolMap;
use daos_common::{Der, Error, Rank};
use daos_wire::pool::{PoolSpace, RebuildProgress, RebuildState, RebuildStatus, TierSpace};

/// Space of the targets that answered.
#[derive(Default)]
pub struct TargetSpaces {
    /// By rank, then target; memory tier and data tier.
    pub targets: Vec<(Rank, Vec<[TierSpace; 2]>)>,
    /// How far they have come with what they get from others.
    pub filled: Vec<RebuildProgress>,
    /// How far the ranks have come whose stores are being upgraded.
    pub upgraded_permille: Vec<u32>,
    /// Ranks of the pool that are not up.
    pub dead: Vec<Rank>,
}

impl TargetSpaces {
    /// The pool's, without the targets that are out of service.
    pub fn sum(&self, map: &PoolMap) -> PoolSpace {
        let all = self.targets.iter().flat_map(|(rank, spaces)| map.targets_of(*rank).iter().zip(spaces));
        let targets: Vec<[TierSpace; 2]> = all
            .filter(|(target, space)| target.state.takes_part() && space[0].total > 0)
            .map(|(_, space)| *space)
            .collect();
        let mut space = PoolSpace { targets: targets.len() as u32, ..PoolSpace::default() };
        for tier in 0..2 {
            let free = || targets.iter().map(|target| target[tier].free);
            space.sum[tier].total = targets.iter().map(|target| target[tier].total).sum();
            space.sum[tier].free = free().sum();
            space.free_min[tier] = free().min().unwrap_or(0);
            space.free_max[tier] = free().max().unwrap_or(0);
            space.free_mean[tier] = space.sum[tier].free / (targets.len() as u64).max(1);
        }
        space
    }
}

/// Whether a rank's failure to answer says that it is not up: gone, on its way, or not known to the system.
pub(crate) fn is_down(error: &Error) -> bool {
    matches!(error.code(), Der::UNREACH | Der::TIMEDOUT | Der::NOREPLY | Der::OOG | Der::INPROGRESS)
}

impl TargetSpaces {
    /// A rebuild's status with how far these targets are.
    pub fn add_progress(&self, mut status: RebuildStatus) -> RebuildStatus {
        let seconds = |milliseconds: u64| u32::try_from(milliseconds.div_ceil(1000)).unwrap_or(u32::MAX);
        status.objects = self.filled.iter().map(|it| it.objects).sum();
        status.records = self.filled.iter().map(|it| it.records).sum();
        status.seconds = seconds(self.filled.iter().map(|it| it.elapsed_ms).max().unwrap_or(0));
        let under_way = self.filled.iter().filter(|it| it.elapsed_ms > 0 && it.done_permille < 1000);
        if let Some(slowest) = under_way
            .min_by_key(|it| it.done_permille)
            .filter(|it| it.done_permille > 0 && status.state == RebuildState::Busy)
        {
            let done = u64::from(slowest.done_permille);
            status.done_permille = slowest.done_permille;
            status.remaining_s = seconds(slowest.elapsed_ms * (1000 - done) / done);
        }
        status
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Aim: the slowest target that has begun gives the progress. While it is at its first object there is no estimate.
    #[test]
    fn the_slowest_target_counts() {
        let shown = |targets: &[(u32, u64)]| {
            let progress =
                |&(done_permille, elapsed_ms)| RebuildProgress { done_permille, elapsed_ms, ..Default::default() };
            let spaces = TargetSpaces { filled: targets.iter().map(progress).collect(), ..Default::default() };
            let status = spaces.add_progress(RebuildStatus { state: RebuildState::Busy, ..Default::default() });
            (status.done_permille, status.remaining_s)
        };
        assert_eq!(shown(&[(990, 5000), (250, 5000), (1000, 10), (0, 0)]), (250, 15));
        assert_eq!(shown(&[(990, 5000), (0, 5000)]), (0, 0));
    }
}
