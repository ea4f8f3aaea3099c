//! Metadata checksums: 16 bits in each node entry, record and bitmap line, verified on every use.
//!
//! Offsets and lengths are below 2^48, so the top 16 bits of a word that holds one are free. A piece of up to eight words
//! is looked at whole whenever a part of it is used, so damage is found before it misleads, without reading more memory
//! than the use itself does. Cost: a multiplication for each word, beside the loads that a look-up waits for anyway.
//!
//! The checksum is the top of a sum of products with odd factors. No factor has 16 equal bits in a row, so a single
//! flipped bit, anywhere in the piece, always changes it; other damage passes once in 65536. Zeros are not a sound piece.

/// The bits of a host word that hold the checksum.
const CHECKSUM: u64 = 0xffff << 48;
/// Offsets and lengths in checksummed words are below this.
pub(crate) const LIMIT: u64 = 1 << 48;

const START: u64 = 0xe7ca_430e_92ac_3d43;
const FACTORS: [u64; 8] = [
    0xb909_6a04_e7d8_0069,
    0xc963_cfe0_afae_5a3b,
    0xe145_4c40_c439_f34b,
    0x26b5_63b1_e794_ee15,
    0xac8b_e7d7_4284_0d2b,
    0xd96e_5adf_a2be_ee31,
    0x19fc_fc64_e7aa_8577,
    0x53d2_3c0b_df43_efb3,
];

/// The checksum of words, of which `host` holds it; words that are 0 may be left out at the end.
#[inline]
fn checksum_of<const N: usize>(words: &[u64; N], host: usize) -> u64 {
    let mut sum = START;
    for (index, (word, factor)) in words.iter().zip(FACTORS).enumerate() {
        let word = if index == host { word & !CHECKSUM } else { *word };
        sum = sum.wrapping_add(word.wrapping_mul(factor));
    }
    sum & CHECKSUM
}

/// Seals words; the host's top bits are lost.
#[inline]
pub(crate) fn close<const N: usize>(words: &mut [u64; N], host: usize) {
    words[host] = words[host] & !CHECKSUM | checksum_of(words, host);
}

/// Takes the checksum off; `false` if the words are not those that were checksummed.
#[inline]
#[must_use]
pub(crate) fn open<const N: usize>(words: &mut [u64; N], host: usize) -> bool {
    // Fuzzers are to reach what is behind; so at every checksum of metadata.
    let sound = cfg!(fuzzing) || words[host] & CHECKSUM == checksum_of(words, host);
    words[host] &= !CHECKSUM;
    sound
}

/// Whether `N` words, as they are stored, are those that were checksummed in the first of them.
#[inline]
#[must_use]
pub(crate) fn is_sound<const N: usize>(words: &[[u8; 8]]) -> bool {
    words.first_chunk().is_some_and(|words: &[[u8; 8]; N]| open(&mut words.map(u64::from_le_bytes), 0))
}

#[cfg(test)]
mod tests {
    use super::*;
    use rand::{RngExt, SeedableRng, rngs::StdRng};

    /// Aim: the factors are such that every flip of one bit changes the checksum, whatever the words are.
    #[test]
    fn factors_find_every_flip() {
        for factor in FACTORS {
            for bit in 0..64 {
                let change = factor << bit;
                assert!((LIMIT..=0u64.wrapping_sub(LIMIT)).contains(&change), "{factor:x} {bit}");
            }
        }
    }

    /// Aim: what was checksummed opens to what it was, flipped words don't open, and zeros don't either.
    #[test]
    fn seals() {
        let mut rng = StdRng::seed_from_u64(3);
        for _ in 0..200 {
            let mut words: [u64; 8] = std::array::from_fn(|_| if rng.random_bool(0.3) { 0 } else { rng.random() });
            words[3] %= LIMIT;
            let mut checksummed = words;
            close(&mut checksummed, 3);
            for bit in 0..512 {
                let mut bad = checksummed;
                bad[bit / 64] ^= 1 << (bit % 64);
                assert!(!open(&mut bad, 3), "bit {bit}");
            }
            assert!(open(&mut checksummed, 3));
            assert_eq!(checksummed, words);
        }
        assert!(!open(&mut [0; 5], 0));
    }
}
