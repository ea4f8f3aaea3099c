//! The sizes of the tiers and of the pool of a `dev` system.

use super::claims;
use super::site::{Settings, Site};
use crate::cli::DevArgs;
use crate::mgmt::pool_size::DATA_TARGET_MIN;
use daos_common::size::print_size_decimal;
use daos_common::{Der, Result};
use rustix::process::{Resource, getrlimit};

/// Size of the data tier when none is given.
const DATA_DEFAULT: u64 = 4 << 30;

/// Least size of the data tier: what a pool needs of it, and the rest that [`pool_data`] leaves.
pub(super) fn least_data(targets: u32) -> u64 {
    (DATA_TARGET_MIN * u64::from(targets)).div_ceil(15) * 16
}

/// What the metadata of a pool takes of the data tier: the image and the log of each target.
pub(super) fn metadata_bytes(md_on_ssd: bool, scm_bytes: u64, targets: u32) -> u64 {
    // Both are as large as the arena, the log of a small one 32 MiB; the rest is for whole clusters.
    if md_on_ssd { 2 * scm_bytes + u64::from(targets) * (128 << 20) } else { 0 }
}

/// The pool's part of the memory tier.
pub(super) fn pool_memory(scm_bytes: u64) -> u64 {
    scm_bytes / 8 * 7
}

/// The pool's part of the data tier.
pub(super) fn pool_data(data_bytes: u64) -> u64 {
    data_bytes / 16 * 15
}

/// The data tier's size when none is given: the engine reserves the whole file at once, so that it is only made where
/// there is room.
pub(super) fn data_size(args: &DevArgs, site: &Site) -> u64 {
    let metadata = metadata_bytes(args.md_on_ssd, args.size, args.targets);
    let wanted = least_data(args.targets).max(DATA_DEFAULT) + metadata;
    match args.data_size {
        Some(size) => size,
        None if args.md_on_ssd || site.claim_data_tier(wanted * u64::from(args.engines)) => wanted,
        None => 0,
    }
}

/// Checks that a new system fits, before its sizes are stored.
pub(super) fn check_space(settings: &Settings, site: &Site) -> Result<()> {
    let pool_bytes = pool_memory(settings.scm_bytes);
    let data_bytes = settings.data_bytes.saturating_mul(u64::from(settings.more_engines) + 1);
    for (option, bytes, dir) in [("--size", pool_bytes, site.scm(0)?), ("--data-size", data_bytes, site.path(""))] {
        let free = claims::free_bytes(&dir);
        if bytes > free {
            let [bytes, free] = [bytes, free].map(print_size_decimal);
            let remedy = "lower it, or choose another --dir or TMPDIR";
            return Err(Der::NOSPACE.err(format!("{option} needs {bytes} in {dir:?}, which has {free} free; {remedy}")));
        }
    }
    let largest_file = settings.data_bytes.max(pool_bytes / u64::from(settings.targets));
    if getrlimit(Resource::Fsize).current.is_some_and(|limit| limit < largest_file) {
        let bytes = print_size_decimal(largest_file);
        return Err(Der::NOSPACE
            .err(format!("`ulimit -f` forbids files of {bytes}; raise it, or lower --size and --data-size")));
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Aim: the least data tier is enough for a pool, whatever the number of targets.
    #[test]
    fn the_least_data_tier_holds_a_pool() {
        for targets in 1..=64 {
            assert!(pool_data(least_data(targets)) >= DATA_TARGET_MIN * u64::from(targets), "{targets} targets");
        }
    }
}
