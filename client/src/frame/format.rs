//! One frame, version 1: content that is compressed if that makes it smaller, then encrypted.
//!
//! | offset | size | field |
//! |---|---|---|
//! | 0 | 1 | flags: 1 compressed, 2 the content is a whole block without holes |
//! | 1 | 4 | bytes of the body, little-endian |
//! | 5 | 4 | bytes of the content |
//! | 9 | 16 | salt (encrypted frames only, as the next field and the tag) |
//! | 25 | 4 | number of the frame among those with that salt |
//! | 9 or 29 | | body |
//! | | 16 | tag of AES-GCM |
//!
//! The key of a frame is HKDF-Expand (SHA-256) of the container's data key, for `daos frame 1` and the salt; its nonce is the number and
//! 8 zeros. Each [`Sealer`] draws a new salt from the kernel and counts from 0. No state outlives an operation, so no overwrite, retry,
//! fork or rollback repeats a pair of key and nonce.
//!
//! The tag also covers the first 9 bytes and the frame's place ([`Place::cover`]), so a frame that was moved elsewhere fails as a changed one does.

use super::buffer::Buffer;
use super::codec::Codec;
use daos_common::data_format::KEY_BYTES;
use daos_common::props::{ENCRYPT_GCM128, ENCRYPT_GCM256};
use daos_common::{Der, Error, ObjectId, Result};
use ring::rand::{SecureRandom, SystemRandom};
use ring::{aead, hkdf};

/// Most bytes that a frame has beyond its content.
pub(crate) const OVERHEAD_BYTES: u64 = (HEAD_BYTES + NONCE_BYTES + TAG_BYTES) as u64;
const HEAD_BYTES: usize = 9;
const SALT_BYTES: usize = 16;
const NONCE_BYTES: usize = SALT_BYTES + 4;
const TAG_BYTES: usize = 16;
const COMPRESSED: u8 = 1;
const WHOLE: u8 = 2;

type Salt = [u8; SALT_BYTES];

/// How a container's frames are made.
pub(crate) struct Framer {
    codec: Option<Codec>,
    cipher: Option<Cipher>,
}

/// An algorithm with a container's data key.
pub(crate) struct Cipher {
    algorithm: &'static aead::Algorithm,
    key: hkdf::Prk,
}

/// Where a frame belongs.
#[derive(Clone, Copy)]
pub(crate) struct Place<'a> {
    pub(crate) oid: ObjectId,
    pub(crate) dkey: &'a [u8],
    pub(crate) akey: &'a [u8],
    /// Bytes of a record; 0 for a single value.
    pub(crate) record_bytes: u64,
    pub(crate) block: u64,
}

/// The first bytes of a frame. They are authentic only once the frame has been opened.
#[derive(Clone, Copy)]
pub(crate) struct Head {
    flags: u8,
    body_bytes: usize,
    pub(crate) content_bytes: usize,
    /// Of the whole frame.
    pub(crate) bytes: usize,
}

/// Makes the frames of one operation.
pub(crate) struct Sealer<'a> {
    codec: Option<Codec>,
    cipher: Option<&'a Cipher>,
    /// Drawn for the first frame.
    key: Option<(Salt, aead::LessSafeKey)>,
    number: u32,
    covered: Vec<u8>,
}

/// Opens frames. It keeps the last key, since neighbours were mostly written together.
pub(crate) struct Opener<'a> {
    framer: &'a Framer,
    key: Option<(Salt, aead::LessSafeKey)>,
    covered: Vec<u8>,
    content: Option<Buffer>,
}

/// Fills a buffer with random bytes from the kernel.
///
/// # Errors
/// `MISC`: it gives none.
pub(crate) fn fill_random(bytes: &mut [u8]) -> Result<()> {
    SystemRandom::new().fill(bytes).map_err(|_| Der::MISC.err("the kernel gives no random bytes"))
}

impl Cipher {
    /// The algorithm of a value of the property `encryption`.
    ///
    /// # Errors
    /// `NOTSUPPORTED`: it can't detect changed data.
    pub(crate) fn algorithm(property: u64) -> Result<&'static aead::Algorithm> {
        match property {
            ENCRYPT_GCM128 => Ok(&aead::AES_128_GCM),
            ENCRYPT_GCM256 => Ok(&aead::AES_256_GCM),
            _ => Err(Der::NOTSUPPORTED
                .err("encryption with XTS or CBC can't detect changed data: choose aes-gcm256 or aes-gcm128")),
        }
    }

    pub(crate) fn new(algorithm: &'static aead::Algorithm, key: &[u8; KEY_BYTES]) -> Cipher {
        Cipher { algorithm, key: hkdf::Prk::new_less_safe(hkdf::HKDF_SHA256, key) }
    }

    fn key_of(&self, salt: &Salt) -> aead::LessSafeKey {
        let info = [&b"daos frame 1"[..], salt];
        let key = self.key.expand(&info, self.algorithm).expect("HKDF gives keys of this length");
        aead::LessSafeKey::new(key.into())
    }
}

impl Framer {
    pub(crate) fn new(codec: Option<Codec>, cipher: Option<Cipher>) -> Framer {
        Framer { codec, cipher }
    }

    pub(crate) fn compresses(&self) -> bool {
        self.codec.is_some()
    }

    /// Bytes that each of its frames has beyond its body.
    pub(crate) fn overhead(&self) -> u64 {
        if self.cipher.is_some() { OVERHEAD_BYTES } else { HEAD_BYTES as u64 }
    }

    pub(crate) fn sealer(&self) -> Sealer<'_> {
        Sealer { codec: self.codec, cipher: self.cipher.as_ref(), key: None, number: 0, covered: Vec::new() }
    }

    pub(crate) fn opener(&self) -> Opener<'_> {
        Opener { framer: self, key: None, covered: Vec::new(), content: None }
    }

    /// Reads the beginning of a frame.
    ///
    /// # Errors
    /// `CSUM`: it is none.
    pub(crate) fn head(&self, place: Place<'_>, frame: &[u8]) -> Result<Head> {
        let Some(&[flags, a, b, c, d, e, f, g, h]) = frame.first_chunk() else { return Err(place.damaged()) };
        let body_bytes = u32::from_le_bytes([a, b, c, d]) as usize;
        let content_bytes = u32::from_le_bytes([e, f, g, h]) as usize;
        let is_sound = match flags & !WHOLE {
            0 => body_bytes == content_bytes,
            COMPRESSED => self.compresses() && body_bytes < content_bytes,
            _ => false,
        };
        let head = Head { flags, body_bytes, content_bytes, bytes: body_bytes + self.overhead() as usize };
        if is_sound { Ok(head) } else { Err(place.damaged()) }
    }
}

impl Head {
    /// Whether the content is a whole block without holes.
    pub(crate) fn is_whole(self) -> bool {
        self.flags & WHOLE != 0
    }
}

impl Place<'_> {
    /// What a frame that can't be opened is answered with.
    pub(crate) fn damaged(self) -> Error {
        let Place { oid, akey, block, .. } = self;
        let akey = akey[..akey.len().min(64)].escape_ascii();
        Der::CSUM.err(format!(
            "object {oid}, akey {akey}, block {block}: the stored data was changed or isn't of this container's key; \
             restore it from a snapshot or a backup"
        ))
    }

    /// Writes what the tag covers besides the body.
    fn cover(self, head: &[u8], covered: &mut Vec<u8>) {
        covered.clear();
        covered.extend_from_slice(&head[..HEAD_BYTES]);
        for word in [self.oid.hi, self.oid.lo, self.record_bytes, self.block, self.dkey.len() as u64] {
            covered.extend_from_slice(&word.to_le_bytes());
        }
        covered.extend_from_slice(self.dkey);
        covered.extend_from_slice(self.akey);
    }
}

fn nonce_of(number: &[u8]) -> aead::Nonce {
    let mut nonce = [0; aead::NONCE_LEN];
    nonce[..number.len()].copy_from_slice(number);
    aead::Nonce::assume_unique_for_key(nonce)
}

impl Sealer<'_> {
    /// Writes a frame to the beginning of `out`, which has room for the content and [`OVERHEAD_BYTES`]; how long it is.
    ///
    /// # Errors
    /// `REC2BIG`: content of 4 GiB or more; as [`fill_random`].
    pub(crate) fn seal(&mut self, place: Place<'_>, content: &[u8], is_whole: bool, out: &mut [u8]) -> Result<usize> {
        let too_long =
            |_| Der::REC2BIG.err(format!("a value of {} bytes; a frame holds less than 4 GiB", content.len()));
        let content_bytes = u32::try_from(content.len()).map_err(too_long)?;
        let (head, rest) = out.split_at_mut(HEAD_BYTES + if self.cipher.is_some() { NONCE_BYTES } else { 0 });
        let compressed = self.codec.and_then(|codec| codec.compress(content, &mut rest[..content.len()]));
        let (body, rest) = rest.split_at_mut(compressed.unwrap_or(content.len()));
        if compressed.is_none() {
            body.copy_from_slice(content);
        }
        head[0] = if compressed.is_some() { COMPRESSED } else { 0 } | if is_whole { WHOLE } else { 0 };
        head[1..5].copy_from_slice(&(body.len() as u32).to_le_bytes());
        head[5..HEAD_BYTES].copy_from_slice(&content_bytes.to_le_bytes());
        let Some(cipher) = self.cipher else { return Ok(head.len() + body.len()) };
        let (salt, key) = match &mut self.key {
            Some(drawn) if self.number != 0 => drawn,
            none => {
                let mut salt = Salt::default();
                fill_random(&mut salt)?;
                none.insert((salt, cipher.key_of(&salt)))
            }
        };
        let number = self.number.to_le_bytes();
        self.number = self.number.wrapping_add(1);
        head[HEAD_BYTES..][..SALT_BYTES].copy_from_slice(salt);
        head[HEAD_BYTES + SALT_BYTES..].copy_from_slice(&number);
        place.cover(head, &mut self.covered);
        let tag = key.seal_in_place_separate_tag(nonce_of(&number), aead::Aad::from(&self.covered), body);
        rest[..TAG_BYTES].copy_from_slice(tag.expect("AES-GCM takes 4 GiB").as_ref());
        Ok(head.len() + body.len() + TAG_BYTES)
    }
}

impl Opener<'_> {
    /// The content of a frame with that head; `stored` begins with the frame, and is decrypted in place.
    ///
    /// # Errors
    /// `CSUM`: it isn't what was written here with this key; `NOMEM`.
    pub(crate) fn open<'b>(&'b mut self, place: Place<'_>, head: Head, stored: &'b mut [u8]) -> Result<&'b [u8]> {
        let frame = stored.get_mut(..head.bytes).ok_or_else(|| place.damaged())?;
        let (first, mut body) = frame.split_at_mut(HEAD_BYTES);
        if let Some(cipher) = &self.framer.cipher {
            let (nonce, sealed) = body.split_at_mut(NONCE_BYTES);
            let (salt, number) = nonce.split_first_chunk().expect("it is longer than a salt");
            let (_, key) = match &mut self.key {
                Some(last) if last.0 == *salt => last,
                other => other.insert((*salt, cipher.key_of(salt))),
            };
            place.cover(first, &mut self.covered);
            let opened = key.open_in_place(nonce_of(number), aead::Aad::from(&self.covered), sealed);
            body = opened.map_err(|_| place.damaged())?;
        }
        let Some(codec) = self.framer.codec.filter(|_| head.body_bytes < head.content_bytes) else { return Ok(body) };
        let kept = self.content.take().filter(|kept| kept.len() >= head.content_bytes);
        let content = self.content.insert(kept.map_or_else(|| Buffer::of(head.content_bytes), Ok)?);
        let content = &mut content[..head.content_bytes];
        if codec.decompress(body, content) { Ok(content) } else { Err(place.damaged()) }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::collections::HashSet;

    const PLACE: Place<'_> =
        Place { oid: ObjectId { lo: 1, hi: 2 }, dkey: b"dk", akey: b"a", record_bytes: 1, block: 3 };
    const CODECS: [Option<Codec>; 4] = [None, Some(Codec::Lz4), Some(Codec::Deflate(1)), Some(Codec::Zstd)];

    fn framer(codec: Option<Codec>, key: u8) -> Framer {
        Framer::new(codec, Some(Cipher::new(&aead::AES_256_GCM, &[key; KEY_BYTES])))
    }

    fn sealed(sealer: &mut Sealer<'_>, content: &[u8]) -> Vec<u8> {
        let mut frame = vec![0; content.len() + OVERHEAD_BYTES as usize];
        let bytes = sealer.seal(PLACE, content, false, &mut frame).unwrap();
        frame[..bytes].to_vec()
    }

    fn opened(framer: &Framer, place: Place<'_>, frame: &[u8]) -> Result<Vec<u8>> {
        Ok(framer.opener().open(place, framer.head(place, frame)?, &mut frame.to_vec())?.to_vec())
    }

    /// Aim: any flipped bit, a cut, another key and another place give an error, with every codec.
    #[test]
    fn only_the_frame_as_written_opens() {
        let content = b"a line of text that repeats; ".repeat(9);
        for codec in CODECS {
            let own = framer(codec, 7);
            let frame = sealed(&mut own.sealer(), &content);
            assert_eq!(opened(&own, PLACE, &frame).unwrap(), content);
            assert_eq!(frame.len() < content.len(), codec.is_some());
            let refuses =
                |framer, place, frame: &[u8]| opened(framer, place, frame).is_err_and(|it| it.code() == Der::CSUM);
            for bit in 0..frame.len() * 8 {
                let mut changed = frame.clone();
                changed[bit / 8] ^= 1 << (bit % 8);
                assert!(refuses(&own, PLACE, &changed) && refuses(&own, PLACE, &frame[..bit / 8]), "bit {bit}");
            }
            let places = [
                Place { block: 4, ..PLACE },
                Place { record_bytes: 0, ..PLACE },
                Place { dkey: b"d", akey: b"ka", ..PLACE },
                Place { oid: ObjectId { lo: 2, hi: 2 }, ..PLACE },
            ];
            assert!(places.into_iter().all(|place| refuses(&own, place, &frame)));
            let other = framer(codec, 8);
            assert!(refuses(&other, PLACE, &frame));
        }
    }

    /// Aim: frames of version 1 keep opening. These were made from the module's description, with OpenSSL, libzstd, liblz4 and zlib.
    #[test]
    fn stored_frames_open() {
        for (codec, cipher, digits) in [
            (
                Codec::Zstd,
                ENCRYPT_GCM256,
                "012e00000005010000000102030405060708090a0b0c0d0e0f0500000089206f8b2157290b85853d5c67573e627b44f93fd3\
                 288676c6eb29077c31cb8173ad212e39b7efcf4101bcc10b4e965c2a661126a7f8fb448ce21ccf98a6",
            ),
            (
                Codec::Lz4,
                ENCRYPT_GCM128,
                "012800000005010000000102030405060708090a0b0c0d0e0f0500000058e885484537f750f5dd527237d6e0210b17bdfa10\
                 1a2f32e5dc55539da0fede6c863473ca25ddfdac65461672e4a82c6814db891033561d",
            ),
            (
                Codec::Deflate(1),
                ENCRYPT_GCM256,
                "012200000005010000000102030405060708090a0b0c0d0e0f05000000eac188bf8d197ce6cbd6fd74ea130624d72cba08db\
                 16ce46ffe774d94b0df7d284dd5c724ad0835b0f41f345cfd6f52769ce",
            ),
        ] {
            let own = Framer::new(Some(codec), Some(Cipher::new(Cipher::algorithm(cipher).unwrap(), &[7; KEY_BYTES])));
            let frame = daos_common::hex::decode(digits).unwrap();
            assert_eq!(opened(&own, PLACE, &frame).unwrap(), b"a line of text that repeats; ".repeat(9));
        }
    }

    /// Aim: the same content in the same place never gets the same salt and number, also when the number wraps around.
    #[test]
    fn nonces_do_not_repeat() {
        let (own, mut seen) = (framer(None, 7), HashSet::new());
        for _ in 0..100 {
            let mut sealer = own.sealer();
            for step in 0..6 {
                assert!(seen.insert(sealed(&mut sealer, b"same")[HEAD_BYTES..][..NONCE_BYTES].to_vec()));
                sealer.number = if step == 2 { u32::MAX } else { sealer.number };
            }
        }
    }

    /// Aim: without encryption, a changed frame may give other content, but never a panic.
    #[test]
    fn damaged_compressed_frames_do_not_panic() {
        let content = b"a line of text that repeats; ".repeat(9);
        for codec in CODECS {
            let own = Framer::new(codec, None);
            let frame = sealed(&mut own.sealer(), &content);
            assert_eq!(opened(&own, PLACE, &frame).unwrap(), content);
            for bit in (0..frame.len() * 8).filter(|bit| bit / 8 != HEAD_BYTES - 1) {
                let mut changed = frame.clone();
                changed[bit / 8] ^= 1 << (bit % 8);
                assert!(opened(&own, PLACE, &changed).ok().is_none_or(|found| found.len() == content.len()));
            }
        }
    }
}
