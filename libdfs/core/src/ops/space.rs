//! Space that a pool or a container's quota has left, for `statfs` of mounts.

use crate::errno::Result;
use crate::mount::dfs::Dfs;

/// About the metadata of one copy of a small file.
const INODE_BYTES: u64 = 1024;

/// Bytes of a pool, or of a container with a quota.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Default)]
pub struct PoolSpace {
    /// All of it.
    pub total: u64,
    /// What is free anywhere.
    pub free: u64,
    /// What can be written if it spreads evenly: as much on each target as the fullest one has room for.
    pub available: u64,
    /// Inodes, and how many are free: the quota of files, or else the metadata tier in units of [`INODE_BYTES`].
    pub files: Option<(u64, u64)>,
}

/// Space of a mount: its container's quota, of which no more is available than the pool has; without one, the pool's.
///
/// # Errors
/// What the queries give.
pub fn of_container(dfs: &Dfs) -> Result<PoolSpace> {
    let (pool, [bytes, files]) = (of_pool(dfs)?, dfs.cont.quotas()?);
    let left = |quota: daos_api::Quota| (quota.limit, quota.limit.saturating_sub(quota.used));
    let (total, free) = bytes.map_or((pool.total, pool.free), left);
    let files = files.map(left).or(pool.files);
    Ok(PoolSpace { total, free, available: pool.available.min(free), files })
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
    let files = info.tiers.first().map(|tier| {
        (tier.total / INODE_BYTES, tier.min.saturating_mul(info.space_targets.into()).min(tier.free) / INODE_BYTES)
    });
    Ok(PoolSpace { total, free, available, files })
}
