//! Space that a pool has left, for `statfs` of mounts.

use crate::errno::Result;
use crate::mount::dfs::Dfs;

/// Bytes of a pool.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Default)]
pub struct PoolSpace {
    /// All of it.
    pub total: u64,
    /// What is free anywhere.
    pub free: u64,
    /// What can be written if it spreads evenly: as much on each target as the fullest one has room for.
    pub available: u64,
}

/// Space of the pool that a mount is in, both tiers together; one query of the pool.
///
/// # Errors
/// What the query gives.
pub fn of_pool(dfs: &Dfs) -> Result<PoolSpace> {
    /// `DPI_SPACE`.
    const SPACE: u64 = 1;
    let info = dfs.pool.query(SPACE)?;
    let sum = |of: fn(&daos_api::TierSpace) -> u64| info.tiers.iter().map(of).sum::<u64>();
    let (total, free) = (sum(|tier| tier.total), sum(|tier| tier.free));
    let available = sum(|tier| tier.min).saturating_mul(info.space_targets.into()).min(free);
    Ok(PoolSpace { total, free, available })
}
