//! CRC-32/ISCSI by ISA-L.

use std::ffi::c_int;

// From isa-l/crc.h.
#[link(name = "isal")]
unsafe extern "C" {
    fn crc32_iscsi(buffer: *const u8, len: c_int, state: u32) -> u32;
}

/// The checksum of some bytes whose checksum is `sum`, followed by `data`. That of nothing is 0.
pub(crate) fn append(sum: u32, data: &[u8]) -> u32 {
    // SAFETY: it only reads the piece, whose length fits.
    let add = |state, piece: &[u8]| unsafe { crc32_iscsi(piece.as_ptr(), piece.len() as c_int, state) };
    !data.chunks(1 << 30).fold(!sum, add)
}

#[cfg(test)]
mod tests {
    use super::append;
    use crc_fast::{CrcAlgorithm, checksum};

    /// Aim: it agrees with the library that other processors use, at any length and alignment, and in pieces.
    #[test]
    fn both_libraries_agree() {
        let bytes: Vec<u8> = (0..40_000usize).map(|at| (at * at / 7) as u8).collect();
        for len in (0..600).chain((600..39_000).step_by(997)) {
            let data = &bytes[len % 9..][..len];
            let (front, back) = data.split_at(len / 3);
            assert_eq!(u64::from(append(append(0, front), back)), checksum(CrcAlgorithm::Crc32Iscsi, data), "{len}");
        }
    }
}
