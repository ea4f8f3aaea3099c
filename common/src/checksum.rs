//! Checksums of data: which kinds there are, what each covers, how they are made and compared.
//!
//! A container's properties say how its data is summed ([`Scheme`]). The writer makes the checksums, the store keeps them
//! beside the data, and every reader gets them with it.
//!
//! | data | one checksum for |
//! |---|---|
//! | single value | all of it |
//! | extent of an array | each chunk: its records between two multiples of [`Scheme::chunk_records`] |
//!
//! crc16 is CRC-16/T10-DIF, crc32 CRC-32/ISCSI, crc64 CRC-64/XZ; as bytes they and Adler-32 are little-endian numbers.
//!
//! Cost: a CRC runs at tens of GB/s, so that a chunk of 32 KiB that is in the cache takes about a microsecond.

use crate::props::{Prop, PropValue, get};
use crate::types::error::{Der, Result};
use crate::types::iod::{Iod, IodKind, Recx};
use crate::{crc32c, props};
use crc_fast::{CrcAlgorithm, Digest};
use serde::{Deserialize, Serialize, Serializer};
use sha1::Sha1;
use sha2::{Digest as _, Sha256, Sha512};
use simd_adler32::Adler32;
use smallvec::SmallVec;

/// Least chunk in bytes: a property with a smaller one is taken for this.
const CHUNK_MIN_BYTES: u64 = 1024;
/// Greatest chunk in bytes: the property is the most that a checksum covers, not the least, and who reads one record of a
/// chunk has to read all of it.
const CHUNK_MAX_BYTES: u64 = 1 << 20;

/// A kind of checksum, numbered as `DAOS_PROP_CO_CSUM_*`.
#[allow(missing_docs)]
#[derive(Clone, Copy, PartialEq, Eq, Debug, Serialize, Deserialize)]
#[repr(u8)]
pub enum Kind {
    Crc16 = 1,
    Crc32 = 2,
    Crc64 = 3,
    Sha1 = 4,
    Sha256 = 5,
    Sha512 = 6,
    Adler32 = 7,
}

impl Kind {
    /// Every kind.
    pub const ALL: [Kind; 7] =
        [Kind::Crc16, Kind::Crc32, Kind::Crc64, Kind::Sha1, Kind::Sha256, Kind::Sha512, Kind::Adler32];

    /// The kind with a number; `None` for 0, which is "off", and for unknown ones.
    pub fn from_number(number: u64) -> Option<Kind> {
        Kind::ALL.into_iter().find(|kind| *kind as u64 == number)
    }

    /// Bytes of a checksum.
    pub fn bytes(self) -> usize {
        match self {
            Kind::Crc16 => 2,
            Kind::Crc32 | Kind::Adler32 => 4,
            Kind::Crc64 => 8,
            Kind::Sha1 => 20,
            Kind::Sha256 => 32,
            Kind::Sha512 => 64,
        }
    }

    /// Appends the checksum of `data` to `sums`.
    pub fn sum(self, data: &[u8], sums: &mut impl Extend<u8>) {
        let number = match self.crc() {
            _ if self == Kind::Crc32 && sums_words() => return sums.extend(crc32c::append(0, data).to_le_bytes()),
            Some(algorithm) => crc_fast::checksum(algorithm, data),
            None => {
                let mut summer = Summer::new(self);
                summer.add(data);
                return summer.finish(sums);
            }
        };
        sums.extend(number.to_le_bytes().into_iter().take(self.bytes()));
    }

    /// Whether `sum` is the checksum of `data`.
    pub fn is_sum_of(self, sum: &[u8], data: &[u8]) -> bool {
        let mut made = SumBytes::new();
        self.sum(data, &mut made);
        *made == *sum
    }

    fn crc(self) -> Option<CrcAlgorithm> {
        match self {
            Kind::Crc16 => Some(CrcAlgorithm::Crc16T10Dif),
            Kind::Crc32 => Some(CrcAlgorithm::Crc32Iscsi),
            Kind::Crc64 => Some(CrcAlgorithm::Crc64Xz),
            Kind::Sha1 | Kind::Sha256 | Kind::Sha512 | Kind::Adler32 => None,
        }
    }
}

/// Whether CRC-32 is made by the processor's instruction for it: on x86-64 without AVX-512 that is 1.4 times as fast as
/// `crc_fast` for chunks of 32 KiB, and 1.7 times for 4 KiB.
fn sums_words() -> bool {
    #[cfg(target_arch = "x86_64")]
    return is_x86_feature_detected!("sse4.2") && !is_x86_feature_detected!("avx512vl");
    #[cfg(not(target_arch = "x86_64"))]
    false
}

/// Sums a byte string that comes piece by piece.
pub struct Summer {
    kind: Kind,
    state: State,
}

enum State {
    Crc32(u32),
    Crc(Digest),
    Adler32(Adler32),
    Sha1(Sha1),
    Sha256(Sha256),
    Sha512(Sha512),
}

impl Summer {
    /// Of nothing yet.
    pub fn new(kind: Kind) -> Summer {
        let state = match (kind, kind.crc()) {
            (Kind::Crc32, _) if sums_words() => State::Crc32(0),
            (_, Some(algorithm)) => State::Crc(Digest::new(algorithm)),
            (Kind::Sha1, _) => State::Sha1(Sha1::new()),
            (Kind::Sha256, _) => State::Sha256(Sha256::new()),
            (Kind::Sha512, _) => State::Sha512(Sha512::new()),
            _ => State::Adler32(Adler32::new()),
        };
        Summer { kind, state }
    }

    /// Adds a piece.
    pub fn add(&mut self, data: &[u8]) {
        match &mut self.state {
            State::Crc32(sum) => *sum = crc32c::append(*sum, data),
            State::Crc(digest) => digest.update(data),
            State::Adler32(adler) => adler.write(data),
            State::Sha1(sha) => sha.update(data),
            State::Sha256(sha) => sha.update(data),
            State::Sha512(sha) => sha.update(data),
        }
    }

    /// Appends the checksum to `sums`.
    pub fn finish(self, sums: &mut impl Extend<u8>) {
        match self.state {
            State::Crc32(sum) => sums.extend(sum.to_le_bytes()),
            State::Crc(digest) => sums.extend(digest.finalize().to_le_bytes().into_iter().take(self.kind.bytes())),
            State::Adler32(adler) => sums.extend(adler.finish().to_le_bytes()),
            State::Sha1(sha) => sums.extend(sha.finalize()),
            State::Sha256(sha) => sums.extend(sha.finalize()),
            State::Sha512(sha) => sums.extend(sha.finalize()),
        }
    }
}

/// How the data of a container is summed.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct Scheme {
    /// Kind of the checksums.
    pub kind: Kind,
    /// Bytes of an array's data that one covers at most, but at least a record.
    pub chunk_bytes: u32,
}

/// What one checksum of an update covers.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct Covered {
    /// Number of the descriptor.
    pub iod: usize,
    /// The records; (0, 1) for a single value.
    pub recx: Recx,
    /// Their bytes.
    pub bytes: u64,
}

impl Scheme {
    /// The scheme that a container's properties ask for; `None`: no checksums.
    pub fn of_container(props: &[Prop]) -> Option<Scheme> {
        let number = |number| match get(props, number) {
            Some(PropValue::Number(value)) => Some(*value),
            _ => None,
        };
        let kind = Kind::from_number(number(props::co::CSUM)?)?;
        let chunk_bytes = number(props::co::CSUM_CHUNK_SIZE).unwrap_or(32 << 10);
        Some(Scheme { kind, chunk_bytes: chunk_bytes.clamp(CHUNK_MIN_BYTES, CHUNK_MAX_BYTES) as u32 })
    }

    /// Records of a chunk in an array whose records have so many bytes.
    pub fn chunk_records(&self, record_bytes: u64) -> u64 {
        u64::from(self.chunk_bytes).checked_div(record_bytes).unwrap_or(1).max(1)
    }

    /// What each checksum of an update covers, in the order of the data. Extents are sound: they end within 64 bits.
    pub fn covered(self, iods: &[Iod]) -> impl Iterator<Item = Covered> + '_ {
        iods.iter().enumerate().filter(|(_, iod)| iod.size != 0).flat_map(move |(index, iod)| {
            let single = (iod.kind == IodKind::Single).then_some(Recx { idx: 0, nr: 1 });
            let array = if single.is_some() { &[][..] } else { &iod.recxs[..] };
            let chunk = self.chunk_records(iod.size);
            let chunks = array.iter().flat_map(move |recx| chunks(recx.idx, recx.idx.saturating_add(recx.nr), chunk));
            let covered = move |recx: Recx| Covered { iod: index, recx, bytes: recx.nr.saturating_mul(iod.size) };
            single.into_iter().chain(chunks).map(covered)
        })
    }

    /// Whether `data` is all that `iods` describe, and has one checksum.
    fn is_one_chunk(&self, iods: &[Iod], data: &[u8]) -> bool {
        matches!(iods, [iod] if iod.data_bytes().is_ok_and(|bytes| bytes == data.len() as u64)) && self.count(iods) == 1
    }

    /// How many checksums an update has.
    pub fn count(&self, iods: &[Iod]) -> u64 {
        let of_iod = |iod: &Iod| match iod.kind {
            _ if iod.size == 0 => 0,
            IodKind::Single => 1,
            IodKind::Array => {
                let chunk = self.chunk_records(iod.size);
                let of_recx = |recx: &Recx| chunk_count(recx.idx, recx.idx.saturating_add(recx.nr), chunk);
                iod.recxs.iter().map(of_recx).fold(0, u64::saturating_add)
            }
        };
        iods.iter().map(of_iod).fold(0, u64::saturating_add)
    }
}

/// The parts of the records `lo..hi` between multiples of `chunk`.
pub fn chunks(lo: u64, hi: u64, chunk: u64) -> impl Iterator<Item = Recx> {
    let mut at = lo;
    std::iter::from_fn(move || {
        let end = (at / chunk + 1).saturating_mul(chunk).min(hi);
        let next = (at < hi).then_some(Recx { idx: at, nr: end.saturating_sub(at) });
        at = end;
        next
    })
}

/// How many [`chunks`] there are.
pub fn chunk_count(lo: u64, hi: u64, chunk: u64) -> u64 {
    if lo < hi { (hi - 1) / chunk - lo / chunk + 1 } else { 0 }
}

/// Makes the checksums of chunks whose data comes piece by piece.
pub struct Summing<I> {
    kind: Kind,
    chunks: I,
    /// A chunk that has begun, and how many bytes it lacks. Most come whole, and a summer is large.
    open: Option<(Covered, u64, Box<Summer>)>,
    sum: SumBytes,
}

impl<I: Iterator<Item = Covered>> Summing<I> {
    /// Of chunks in the order of their data.
    pub fn new(kind: Kind, chunks: I) -> Summing<I> {
        Summing { kind, chunks, open: None, sum: SumBytes::new() }
    }

    /// Adds the next bytes; `done` is told each chunk that they complete, with its checksum.
    ///
    /// # Errors
    /// `INVAL`: there is no chunk for them; what `done` says.
    pub fn add(&mut self, mut data: &[u8], mut done: impl FnMut(&Covered, &[u8]) -> Result<()>) -> Result<()> {
        while !data.is_empty() {
            let (chunk, left, mut summer) = match self.open.take() {
                Some(open) => open,
                None => {
                    let next = self.chunks.next();
                    let chunk = next.ok_or_else(|| Der::INVAL.err("more data than its descriptors say"))?;
                    if let Some((head, rest)) =
                        usize::try_from(chunk.bytes).ok().and_then(|len| data.split_at_checked(len))
                    {
                        self.sum.clear();
                        self.kind.sum(head, &mut self.sum);
                        data = rest;
                        done(&chunk, &self.sum)?;
                        continue;
                    }
                    (chunk, chunk.bytes, Box::new(Summer::new(self.kind)))
                }
            };
            let len = usize::try_from(left).unwrap_or(usize::MAX).min(data.len());
            let (head, rest) = data.split_at(len);
            summer.add(head);
            data = rest;
            if left > len as u64 {
                self.open = Some((chunk, left - len as u64, summer));
                continue;
            }
            self.sum.clear();
            summer.finish(&mut self.sum);
            done(&chunk, &self.sum)?;
        }
        Ok(())
    }

    /// That no chunk lacks data.
    ///
    /// # Errors
    /// `INVAL`.
    pub fn end(mut self) -> Result<()> {
        match (self.open, self.chunks.next()) {
            (None, None) => Ok(()),
            _ => Err(Der::INVAL.err("less data than its descriptors say")),
        }
    }
}

/// Checksums as bytes. That of a small value needs no memory of its own.
pub type SumBytes = SmallVec<[u8; 16]>;

/// The checksums of an update's data, one behind the other in its order.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct Sums {
    /// How they were made.
    pub scheme: Scheme,
    /// The checksums.
    #[serde(serialize_with = "serialize_at_once")]
    pub bytes: SumBytes,
}

/// Serializes the checksums as one byte string. Postcard encodes that as it does a sequence of `u8`, but copies it in one step.
fn serialize_at_once<S: Serializer>(bytes: &SumBytes, serializer: S) -> std::result::Result<S::Ok, S::Error> {
    serializer.serialize_bytes(bytes)
}

impl Sums {
    /// Makes those of the data of `iods`, a byte string in parts.
    ///
    /// # Errors
    /// `INVAL`: it is shorter or longer than the descriptors say.
    pub fn of(scheme: Scheme, iods: &[Iod], data: &[&[u8]]) -> Result<Sums> {
        let mut bytes = SumBytes::new();
        if let [data] = data
            && scheme.is_one_chunk(iods, data)
        {
            scheme.kind.sum(data, &mut bytes);
            return Ok(Sums { scheme, bytes });
        }
        let mut summing = Summing::new(scheme.kind, scheme.covered(iods));
        for part in data {
            summing.add(part, |_, sum| {
                bytes.extend_from_slice(sum);
                Ok(())
            })?;
        }
        summing.end()?;
        Ok(Sums { scheme, bytes })
    }

    /// That there are as many as the data of `iods` has.
    ///
    /// # Errors
    /// `INVAL`.
    pub fn check_count(&self, iods: &[Iod]) -> Result<()> {
        let (count, size) = (self.scheme.count(iods), self.scheme.kind.bytes() as u64);
        if count.checked_mul(size) != Some(self.bytes.len() as u64) {
            let given = self.bytes.len();
            return Err(Der::INVAL.err(format!("{given} bytes of checksums for data that has {count} of {size}")));
        }
        Ok(())
    }

    /// That the data of `iods`, all of it, is what these were made of.
    ///
    /// # Errors
    /// `CSUM`: names the akey and the records; `INVAL`: another number of checksums, or another length than the descriptors say.
    pub fn verify(&self, iods: &[Iod], data: &[u8]) -> Result<()> {
        if self.scheme.is_one_chunk(iods, data) && self.scheme.kind.is_sum_of(&self.bytes, data) {
            return Ok(());
        }
        self.check_count(iods)?;
        let mut verifier = Verifier::new(self.scheme.kind, self.scheme.covered(iods), &self.bytes);
        verifier.add(iods, data)?;
        verifier.end()
    }
}

/// Compares data that comes piece by piece with its checksums.
pub struct Verifier<'a, I> {
    summing: Summing<I>,
    sums: &'a [u8],
}

impl<'a, I: Iterator<Item = Covered>> Verifier<'a, I> {
    /// Of chunks in the order of their data, whose checksums are `sums`.
    pub fn new(kind: Kind, chunks: I, sums: &'a [u8]) -> Verifier<'a, I> {
        Verifier { summing: Summing::new(kind, chunks), sums }
    }

    /// Adds the next bytes.
    ///
    /// # Errors
    /// `CSUM`: they complete a chunk that is not what it was; names akey and records. `INVAL`: there is no chunk for them.
    pub fn add(&mut self, iods: &[Iod], data: &[u8]) -> Result<()> {
        let Verifier { summing, sums } = self;
        summing.add(data, |chunk, sum| {
            let (given, rest) = sums.split_at_checked(sum.len()).unwrap_or_default();
            *sums = rest;
            if given == sum {
                return Ok(());
            }
            let akey = iods.get(chunk.iod).map_or(&[][..], |iod| &iod.akey).escape_ascii();
            let Recx { idx, nr } = chunk.recx;
            Err(Der::CSUM.err(format!("akey {akey}, {nr} records from {idx}: the data is not what was summed")))
        })
    }

    /// That no chunk lacks data.
    ///
    /// # Errors
    /// `INVAL`.
    pub fn end(self) -> Result<()> {
        self.summing.end()
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::props::{CONTAINER, defaults, parse_list};
    use proptest::prelude::*;

    /// Aim: each kind is the algorithm that its name promises, in one piece and in parts.
    #[test]
    fn known_values() {
        let expected = [
            (Kind::Crc16, "dbd0"),
            (Kind::Crc32, "839206e3"),
            (Kind::Crc64, "fa3919dfbbc95d99"),
            (Kind::Sha1, "f7c3bc1d808e04732adf679965ccc34ca7ae3441"),
            (Kind::Adler32, "de011e09"),
        ];
        for (kind, text) in expected {
            let mut sum = Vec::new();
            kind.sum(b"123456789", &mut sum);
            assert_eq!(crate::hex::encode(&sum), text, "{kind:?}");
        }
        for kind in Kind::ALL {
            let (mut whole, mut parts) = (Vec::new(), Vec::new());
            kind.sum(b"123456789", &mut whole);
            let mut summer = Summer::new(kind);
            [&b"12"[..], b"", b"3456", b"789"].iter().for_each(|part| summer.add(part));
            summer.finish(&mut parts);
            assert_eq!((&whole, whole.len()), (&parts, kind.bytes()));
            assert_eq!(Kind::from_number(kind as u64), Some(kind));
        }
        assert_eq!((Kind::from_number(0), Kind::from_number(8)), (None, None));
    }

    /// Aim: a new container has CRC-32 over 32 KiB, one without has none, and odd chunk sizes are brought into bounds.
    #[test]
    fn schemes_of_containers() {
        let of = |text: &str| {
            let mut props = defaults(CONTAINER);
            crate::props::merge(&mut props, &parse_list(CONTAINER, text).unwrap());
            Scheme::of_container(&props)
        };
        assert_eq!(of(""), Some(Scheme { kind: Kind::Crc32, chunk_bytes: 32 << 10 }));
        assert_eq!(of("cksum:off"), None);
        assert_eq!(of("cksum:sha512,cksum_size:1"), Some(Scheme { kind: Kind::Sha512, chunk_bytes: 1024 }));
        assert_eq!(of("cksum:crc64,cksum_size:1GiB"), Some(Scheme { kind: Kind::Crc64, chunk_bytes: 1 << 20 }));
        assert_eq!(Scheme::of_container(&[]), None);
    }

    fn array(size: u64, recxs: &[(u64, u64)]) -> Iod {
        let recxs = recxs.iter().map(|&(idx, nr)| Recx { idx, nr }).collect();
        Iod { akey: b"a".into(), kind: IodKind::Array, size, recxs, flags: 0 }
    }

    /// Aim: chunks lie at multiples of their size whatever extent begins where, and a large record is one by itself.
    #[test]
    fn chunks_are_aligned() {
        let scheme = Scheme { kind: Kind::Crc32, chunk_bytes: 10 };
        let cut = |iod: Iod| scheme.covered(&[iod]).map(|part| (part.recx.idx, part.recx.nr)).collect::<Vec<_>>();
        assert_eq!(cut(array(3, &[(1, 6), (9, 1)])), [(1, 2), (3, 3), (6, 1), (9, 1)]);
        assert_eq!(cut(array(11, &[(5, 2)])), [(5, 1), (6, 1)]);
        assert_eq!(cut(array(0, &[(5, 2)])), []);
        assert_eq!(cut(array(1, &[(u64::MAX - 3, 3)])), [(u64::MAX - 3, 3)]);
    }

    proptest! {
        /// Aim: however the data is cut into parts, the same checksums come out; any flipped bit of the data is found, and a
        /// missing checksum too.
        #[test]
        fn flipped_bits_are_found(
            recxs in prop::collection::vec((0u64..40, 1u64..30), 1..4), size in 1u64..5, single in 1u64..50,
            number in 1u64..8, cut in 0usize..1000, bit in 0usize..10_000,
        ) {
            let scheme = Scheme { kind: Kind::from_number(number).unwrap(), chunk_bytes: 16 };
            let value = Iod { akey: b"s".into(), kind: IodKind::Single, size: single, recxs: vec![], flags: 0 };
            let iods = [array(size, &recxs), value, array(0, &recxs)];
            let bytes: u64 = iods.iter().map(|iod| iod.data_bytes().unwrap()).sum();
            let mut data: Vec<u8> = (0..bytes).map(|at| (at * 7) as u8).collect();
            let mut sums = Sums::of(scheme, &iods, &[&data]).unwrap();
            let (head, tail) = data.split_at(cut % data.len());
            prop_assert_eq!(&Sums::of(scheme, &iods, &[head, &[], tail]).unwrap(), &sums);
            prop_assert_eq!(scheme.covered(&iods).count() as u64, scheme.count(&iods));
            sums.verify(&iods, &data).unwrap();
            prop_assert!(Sums::of(scheme, &iods, &[&data[1..]]).is_err());
            prop_assert!(Sums::of(scheme, &iods, &[&data, b"1"]).is_err());
            let at = bit % (data.len() * 8);
            data[at / 8] ^= 1 << (at % 8);
            prop_assert_eq!(sums.verify(&iods, &data).unwrap_err().code(), Der::CSUM);
            sums.bytes.pop();
            prop_assert_eq!(sums.verify(&iods, &data).unwrap_err().code(), Der::INVAL);
        }
    }
}
