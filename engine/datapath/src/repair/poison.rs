//! Poisoned chunks: what a rebuild stores for data of which no sound copy exists.
//!
//! Such a chunk is zeros under the inverse of their checksum. So it is an error to every reader, of any release, until it is overwritten
//! or repaired, and it can be told from damage that this target's medium has done.

use daos_common::checksum::{Kind, Scheme, SumBytes, Sums};
use daos_common::{Der, Iod, Result};
use std::ops::Range;

fn checksum(kind: Kind, bytes: u64) -> SumBytes {
    let mut sum = SumBytes::new();
    kind.sum(&vec![0; bytes as usize], &mut sum);
    sum.iter().map(|byte| !byte).collect()
}

/// Whether `sum` marks a chunk of so many bytes as poisoned.
pub(crate) fn is_marked(kind: Kind, bytes: u64, sum: &[u8]) -> bool {
    *checksum(kind, bytes) == *sum
}

/// The checksums of an update, with all chunks poisoned that overlap the `lost` bytes of its data.
///
/// # Errors
/// As [`Sums::of`].
pub(crate) fn sums_without(scheme: Scheme, iods: &[Iod], data: &mut [u8], lost: &[Range<usize>]) -> Result<Sums> {
    let (mut sums, mut at) = (Sums::of(scheme, iods, &[data])?, 0);
    for (chunk, sum) in scheme.covered(iods).zip(sums.bytes.chunks_mut(scheme.kind.bytes())) {
        let end = at + chunk.bytes as usize;
        if lost.iter().any(|lost| lost.start < end && at < lost.end) {
            data[at..end].fill(0);
            sum.copy_from_slice(&checksum(scheme.kind, chunk.bytes));
            assert!(!scheme.kind.is_sum_of(sum, &data[at..end]), "lost data never passes its checksum");
        }
        at = end;
    }
    Ok(sums)
}

/// Verifies an update that another target has sent; whether it has poisoned chunks.
///
/// # Errors
/// `CSUM`: it was damaged on its way; `INVAL`.
pub(crate) fn verify(sums: &Sums, iods: &[Iod], data: &[u8]) -> Result<bool> {
    sums.check_count(iods)?;
    let (made, kind) = (Sums::of(sums.scheme, iods, &[data])?, sums.scheme.kind);
    let pairs = sums.bytes.chunks(kind.bytes()).zip(made.bytes.chunks(kind.bytes()));
    match sums
        .scheme
        .covered(iods)
        .zip(pairs)
        .all(|(chunk, (sent, made))| sent == made || is_marked(kind, chunk.bytes, sent))
    {
        true => Ok(made.bytes != sums.bytes),
        false => Err(Der::CSUM.err("data was damaged on its way from another target")),
    }
}
