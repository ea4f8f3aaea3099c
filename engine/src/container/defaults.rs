//! Default properties of a new container that depend on its pool: the sizes of checksum chunks and of EC cells.

use crate::pool_db::extras::TargetSize;
use daos_common::checksum::Scheme;
use daos_common::oclass::{ObjectClass, Redundancy};
use daos_common::props::{self, Prop, co, po};

/// What a device reads at least.
const BLOCK_BYTES: u64 = 4096;
/// The checksums of a full data tier may take one in so many bytes of the metadata tier.
const METADATA_PER_CHECKSUM_BYTE: u64 = 8;
/// The largest write of a mount, and the usual chunk of a file.
const STRIPE_MAX_BYTES: u64 = 1 << 20;

/// A checksum for each block, if the pool has a data tier and enough memory: a read has to fetch whole chunks of the device.
pub(super) fn checksum_chunk_bytes(all: &[Prop], size: TargetSize) -> Option<u64> {
    let checksum_bytes = size.data_bytes / BLOCK_BYTES * Scheme::of_container(all)?.kind.bytes() as u64;
    (1..=size.scm_bytes / METADATA_PER_CHECKSUM_BYTE).contains(&checksum_bytes).then_some(BLOCK_BYTES)
}

/// A smaller cell, if the pool's is the default and would make all writes to files of this class partial stripes.
pub(super) fn cell_bytes(all: &[Prop], file_class: ObjectClass) -> Option<u64> {
    let Redundancy::Erasure { data, .. } = file_class.redundancy() else { return None };
    let inherited = props::number(all, co::EC_CELL_SZ);
    let is_default = inherited == props::number(&props::defaults(props::POOL), po::EC_CELL_SZ);
    let has_files = props::number(all, co::LAYOUT_TYPE) == props::CONT_LAYOUT_POSIX;
    Some(STRIPE_MAX_BYTES / u64::from(data)).filter(|fitting| has_files && is_default && *fitting < inherited)
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Aim: checksums of blocks are the default only where they save reads, and fit.
    #[test]
    fn checksums_of_blocks_need_a_device_and_memory() {
        let chosen = |kind: &str, gibibytes: [u64; 2]| {
            let all = props::parse_list(props::CONTAINER, &format!("cksum:{kind}")).unwrap();
            checksum_chunk_bytes(&all, TargetSize::of_rank(&gibibytes.map(|size| size << 30), 1).unwrap())
        };
        assert_eq!(chosen("crc32", [1, 99]), Some(4096));
        assert_eq!(chosen("crc32", [1, 200]), None);
        assert_eq!(chosen("crc32", [1, 0]), None);
        assert_eq!(chosen("sha512", [6, 94]), None);
        assert_eq!(chosen("off", [6, 94]), None);
    }
}
