//! One checksum for a small file, where a container has one for each block.
//!
//! An extent with several checksums needs a row, and its dkey can't be [packed](super::packed): that would take half as much memory again
//! for a file that is read whole anyway. A CRC is linear, so that of the whole follows from the writer's, without the data.

use daos_common::UnitOid;
use daos_common::checksum::{Kind, Scheme};
use daos_common::head::FIRST_DKEY;
use daos_common::ids::TYPE_BYTE_ARRAY;
use std::ops::Range;

/// Most bytes of such a file.
const BYTES_MAX: u64 = 32 << 10;
const BLOCK_BYTES: usize = 4096;

/// Whether an extent of bytes may be all of a small file.
pub(crate) fn may_be_whole(oid: UnitOid, dkey: &[u8], bytes: &Range<u64>) -> bool {
    bytes.start == 0 && bytes.end <= BYTES_MAX && dkey == FIRST_DKEY && oid.oid.file().type_byte() == TYPE_BYTE_ARRAY
}

/// The checksum of so many bytes, from those of their blocks. `None` for another scheme, or if a block is poisoned: repair has to
/// recognise the inverted checksum of zeros, which rebuild gives to lost data.
pub(super) fn joined_checksum(scheme: Scheme, sums: &[u8], mut bytes: usize) -> Option<[u8; 4]> {
    static ZEROS: [u8; BLOCK_BYTES] = [0; BLOCK_BYTES];
    if scheme.kind != Kind::Crc32 || scheme.chunk_bytes as usize != BLOCK_BYTES || bytes <= BLOCK_BYTES {
        return None;
    }
    let mut whole = 0;
    for sum in sums.as_chunks().0.iter().copied().map(u32::from_le_bytes) {
        let zeros = &ZEROS[..bytes.min(BLOCK_BYTES)];
        let of_zeros = crc32c::crc32c(zeros);
        if sum == !of_zeros {
            return None;
        }
        whole = crc32c::crc32c_append(whole, zeros) ^ of_zeros ^ sum;
        bytes -= zeros.len();
    }
    assert_eq!(bytes, 0, "each block has a checksum");
    Some(whole.to_le_bytes())
}

#[cfg(test)]
mod tests {
    use super::*;
    use proptest::collection::vec;
    use proptest::prelude::*;

    const SCHEME: Scheme = Scheme { kind: Kind::Crc32, chunk_bytes: BLOCK_BYTES as u32 };

    proptest! {
        #![proptest_config(ProptestConfig::with_cases(32))]

        /// Aim: the joined checksum is that of the data, and a poisoned block keeps its own.
        #[test]
        fn joining_equals_summing(data in vec(any::<u8>(), BLOCK_BYTES + 1..=BYTES_MAX as usize), lost: usize) {
            let mut sums = Vec::new();
            data.chunks(BLOCK_BYTES).for_each(|block| SCHEME.kind.sum(block, &mut sums));
            let joined = joined_checksum(SCHEME, &sums, data.len()).unwrap();
            prop_assert!(SCHEME.kind.is_sum_of(&joined, &data));

            let lost = lost % (sums.len() / 4);
            let zeros = vec![0; data.chunks(BLOCK_BYTES).nth(lost).unwrap().len()];
            sums.as_chunks_mut().0[lost] = (!crc32c::crc32c(&zeros)).to_le_bytes();
            prop_assert_eq!(joined_checksum(SCHEME, &sums, data.len()), None);
        }
    }
}
