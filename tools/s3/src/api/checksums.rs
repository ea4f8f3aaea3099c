//! The sums of a payload: those that the client claims, and those that are computed.

use crate::auth::payload::Trailer;
use crate::base::request::{parameter, text};
use crate::store::record::{Algorithm, Checksum, Content};
use base64::Engine;
use base64::prelude::BASE64_STANDARD;
use daos_common::hex;
use http::{HeaderMap, HeaderValue, Uri};
use s3s::checksum::ChecksumHasher;
use s3s::crypto::{Checksum as _, Md5};
use s3s::dto::ChecksumType;
use s3s::{S3Result, s3_error};

/// Each algorithm with its name, its header and the bytes of its sums.
const ALGORITHMS: [(Algorithm, &str, &str, usize); 5] = [
    (Algorithm::Crc32, "CRC32", "x-amz-checksum-crc32", 4),
    (Algorithm::Crc32c, "CRC32C", "x-amz-checksum-crc32c", 4),
    (Algorithm::Crc64Nvme, "CRC64NVME", "x-amz-checksum-crc64nvme", 8),
    (Algorithm::Sha1, "SHA1", "x-amz-checksum-sha1", 20),
    (Algorithm::Sha256, "SHA256", "x-amz-checksum-sha256", 32),
];

/// The field for an algorithm in one of s3s's structures.
macro_rules! field {
    ($of:expr, $algorithm:expr) => {
        *match $algorithm {
            $crate::store::record::Algorithm::Crc32 => &mut $of.checksum_crc32,
            $crate::store::record::Algorithm::Crc32c => &mut $of.checksum_crc32c,
            $crate::store::record::Algorithm::Crc64Nvme => &mut $of.checksum_crc64nvme,
            $crate::store::record::Algorithm::Sha1 => &mut $of.checksum_sha1,
            $crate::store::record::Algorithm::Sha256 => &mut $of.checksum_sha256,
        }
    };
}
pub(crate) use field;

/// One of those structures with an `Option<Checksum>` in its field.
macro_rules! with_checksum {
    ($output:expr, $checksum:expr) => {{
        let mut output = $output;
        if let Some(checksum) = $checksum {
            $crate::api::checksums::field!(output, checksum.algorithm) = Some(checksum.value);
        }
        output
    }};
}
pub(crate) use with_checksum;

/// All algorithms.
pub fn algorithms() -> impl Iterator<Item = Algorithm> {
    ALGORITHMS.iter().map(|row| row.0)
}

/// S3's name of an algorithm.
pub fn name(algorithm: Algorithm) -> &'static str {
    ALGORITHMS[algorithm as usize].1
}

/// The type of an object's checksum.
pub fn kind(is_composite: bool) -> ChecksumType {
    ChecksumType::from_static(if is_composite { ChecksumType::COMPOSITE } else { ChecksumType::FULL_OBJECT })
}

/// Adds the headers that tell a checksum.
pub fn tell(checksum: &Checksum, headers: &mut HeaderMap) {
    if let Ok(value) = HeaderValue::from_str(&checksum.value) {
        headers.insert(ALGORITHMS[checksum.algorithm as usize].2, value);
        let kind = if checksum.value.contains('-') { ChecksumType::COMPOSITE } else { ChecksumType::FULL_OBJECT };
        headers.insert("x-amz-checksum-type", HeaderValue::from_static(kind));
    }
}

/// Removes the checksum of no bytes if it came in the query: the SDK for JavaScript puts it into URLs that it presigns for any data.
pub fn remove_placeholder(uri: &Uri, headers: &mut HeaderMap) {
    for (algorithm, _, header, _) in ALGORITHMS {
        let Some(claimed) = parameter(uri, header) else { continue };
        if Hasher::of(Some(algorithm)).finish().checksum.is_some_and(|empty| empty.value == claimed) {
            headers.remove(header);
            headers.remove("x-amz-sdk-checksum-algorithm");
        }
    }
}

/// What the headers of a request say of its payload.
#[derive(Default)]
pub struct Claims {
    /// Of the checksum that is wanted.
    pub algorithm: Option<Algorithm>,
    /// The checksum, unless it comes in the trailer or not at all.
    pub value: Option<String>,
    in_trailer: bool,
    md5: Option<String>,
}

impl Claims {
    /// Reads them.
    ///
    /// # Errors
    /// InvalidDigest, InvalidRequest; NotImplemented: another algorithm.
    pub fn of(headers: &HeaderMap) -> S3Result<Claims> {
        let mut claims = Claims::default();
        if let Some(md5) = headers.get("content-md5") {
            let md5 = BASE64_STANDARD.decode(md5).ok().filter(|md5| md5.len() == 16);
            claims.md5 =
                Some(hex::encode(&md5.ok_or_else(|| s3_error!(InvalidDigest, "Content-MD5 is no MD5 in base64."))?));
        }
        for naming in ["x-amz-checksum-algorithm", "x-amz-sdk-checksum-algorithm", "x-amz-trailer"] {
            let Some(named) = headers.get(naming).map(text) else { continue };
            let row = ALGORITHMS.iter().find(|row| [row.1, row.2].iter().any(|it| it.eq_ignore_ascii_case(&named)));
            claims.want(row.ok_or_else(|| s3_error!(NotImplemented, "{naming}: {named:?} isn't implemented."))?.0)?;
        }
        for (algorithm, _, header, _) in ALGORITHMS {
            let Some(value) = headers.get(header) else { continue };
            claims.want(algorithm)?;
            claims.value = Some(text(value).into_owned());
        }
        claims.in_trailer = headers.contains_key("x-amz-trailer");
        Ok(claims)
    }

    /// Asks for a checksum.
    ///
    /// # Errors
    /// InvalidRequest: one of another algorithm is wanted already.
    pub fn want(&mut self, algorithm: Algorithm) -> S3Result<()> {
        match self.algorithm.replace(algorithm) {
            Some(other) if other != algorithm => {
                Err(s3_error!(InvalidRequest, "One checksum is possible, not {} and {}.", name(other), name(algorithm)))
            }
            _ => Ok(()),
        }
    }

    /// What computes the sums that are claimed, and the MD5 in any case if `md5_etags`.
    pub fn hasher(&self, md5_etags: bool) -> Hasher {
        Hasher { md5: (md5_etags || self.md5.is_some()).then(Md5::new), ..Hasher::of(self.algorithm) }
    }

    /// Compares them with what was computed, once the payload has ended.
    ///
    /// # Errors
    /// BadDigest; InvalidRequest: the trailer that was announced is missing.
    pub fn verify(&self, content: &Content, trailer: Option<&Trailer>) -> S3Result<()> {
        if self.md5.is_some() && self.md5 != content.etag {
            return Err(s3_error!(BadDigest, "The data doesn't have the MD5 of Content-MD5."));
        }
        let Some(computed) = &content.checksum else { return Ok(()) };
        let (_, name, header, _) = ALGORITHMS[computed.algorithm as usize];
        let trailing = trailer.and_then(|it| it.get(header).cloned());
        if self.in_trailer && trailing.is_none() {
            return Err(s3_error!(InvalidRequest, "The trailer {header} was announced, and is missing."));
        }
        match [&self.value, &trailing].into_iter().flatten().all(|claimed| *claimed == computed.value) {
            true => Ok(()),
            false => Err(s3_error!(BadDigest, "The data doesn't have the {name} that was sent.")),
        }
    }
}

/// Computes the sums of bytes.
pub struct Hasher {
    md5: Option<Md5>,
    algorithm: Option<Algorithm>,
    checksum: ChecksumHasher,
}

impl Hasher {
    /// For a checksum or none, without MD5.
    pub fn of(algorithm: Option<Algorithm>) -> Hasher {
        let mut checksum = ChecksumHasher::default();
        match algorithm {
            Some(Algorithm::Crc32) => checksum.crc32 = Some(Default::default()),
            Some(Algorithm::Crc32c) => checksum.crc32c = Some(Default::default()),
            Some(Algorithm::Crc64Nvme) => checksum.crc64nvme = Some(Default::default()),
            Some(Algorithm::Sha1) => checksum.sha1 = Some(Default::default()),
            Some(Algorithm::Sha256) => checksum.sha256 = Some(Default::default()),
            None => {}
        }
        Hasher { md5: None, algorithm, checksum }
    }

    /// Takes the next bytes.
    pub fn update(&mut self, bytes: &[u8]) {
        self.md5.iter_mut().for_each(|md5| md5.update(bytes));
        self.checksum.update(bytes);
    }

    /// The sums.
    pub fn finish(self) -> Content {
        let mut sums = self.checksum.finalize();
        let checksum = |algorithm| Some(Checksum { algorithm, value: field!(sums, algorithm).take()? });
        let (etag, checksum) = (self.md5.map(|md5| hex::encode(&md5.finalize())), self.algorithm.and_then(checksum));
        Content { etag, checksum, ..Content::default() }
    }
}

/// The ETag of an object with these parts: the MD5 of their MD5s, if all have one.
pub fn multipart_etag(parts: &[&Content]) -> Option<String> {
    let sums = parts.iter().map(|part| hex::decode(part.etag.as_ref()?)).collect::<Option<Vec<_>>>()?;
    Some(format!("{}-{}", hex::encode(&Md5::checksum(&sums.concat())), parts.len()))
}

/// The checksum of the parts' checksums, if all have one of this algorithm.
pub fn composite(algorithm: Algorithm, parts: &[&Content]) -> Option<Checksum> {
    let mut hasher = Hasher::of(Some(algorithm));
    for part in parts {
        let sum = BASE64_STANDARD.decode(&part.checksum.as_ref().filter(|it| it.algorithm == algorithm)?.value).ok()?;
        hasher.update(Some(&sum).filter(|sum| sum.len() == ALGORITHMS[algorithm as usize].3)?);
    }
    Some(Checksum { algorithm, value: format!("{}-{}", hasher.finish().checksum?.value, parts.len()) })
}
