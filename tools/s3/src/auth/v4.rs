//! Signature Version 4: of a request, and the chain of signatures of its chunks. The region only goes into the signing key.

use super::presigned::{LIFETIME_MAX, UNSIGNED, required};
use crate::base::request::{canonical_query, joined, parameters};
use daos_common::hex;
use http::request::Parts;
use http::{HeaderMap, HeaderName, Uri};
use ring::{digest, hmac};
use s3s::{S3Error, S3Result, s3_error};
use std::time::{Duration, SystemTime};

/// The header with the payload hash.
pub const CONTENT_SHA256: &str = "x-amz-content-sha256";
/// The SHA-256 of no bytes: the payload hash of a request without that header, as curl sends it.
pub const EMPTY_SHA256: &str = "e3b0c44298fc1c149afbf4c8996fb92427ae41e4649b934ca495991b7852b855";
const ALGORITHM: &str = "AWS4-HMAC-SHA256";
/// Between the clocks of client and gateway, as in S3.
const SKEW_MAX: Duration = Duration::from_secs(15 * 60);

/// A signature that isn't verified yet.
pub struct Claim {
    /// Whose it is.
    pub access_key: String,
    /// Of its scope.
    pub region: String,
    /// Of a presigned URL.
    pub lifetime: Option<Duration>,
    scope: String,
    timestamp: String,
    /// Sorted, each once.
    signed_headers: Vec<String>,
    signature: String,
}

impl Claim {
    /// From an `Authorization` header.
    ///
    /// # Errors
    /// NotImplemented: another scheme; AuthorizationHeaderMalformed.
    pub fn of_header(authorization: &str, headers: &HeaderMap) -> S3Result<Claim> {
        let (algorithm, fields) = authorization.split_once(' ').unwrap_or_default();
        check_algorithm(algorithm)?;
        let field = |name| fields.split(',').find_map(|it| it.trim().strip_prefix(name)).ok_or_else(|| malformed(name));
        let timestamp = joined(headers, "x-amz-date").ok_or_else(|| malformed("x-amz-date"))?;
        Claim::new(field("Credential=")?, timestamp, field("SignedHeaders=")?, field("Signature=")?)
    }

    /// From a presigned URL.
    ///
    /// # Errors
    /// As [`Claim::of_header`]; AuthorizationQueryParametersError: a parameter is missing, or the URL lasts too long.
    pub fn of_query(uri: &Uri) -> S3Result<Claim> {
        let field = |name| required(uri, &format!("X-Amz-{name}"));
        check_algorithm(&field("Algorithm")?)?;
        let lifetime = field("Expires")?.parse().ok().map(Duration::from_secs).filter(|it| *it <= LIFETIME_MAX);
        if lifetime.is_none() {
            return Err(s3_error!(AuthorizationQueryParametersError, "X-Amz-Expires is 0 to {LIFETIME_MAX:?}."));
        }
        let claim = Claim::new(&field("Credential")?, field("Date")?, &field("SignedHeaders")?, &field("Signature")?)?;
        Ok(Claim { lifetime, ..claim })
    }

    fn new(credential: &str, timestamp: String, signed_headers: &str, signature: &str) -> S3Result<Claim> {
        let (access_key, scope) = credential.split_once('/').unwrap_or_default();
        let region = match scope.split('/').collect::<Vec<_>>()[..] {
            [date, region, "s3", "aws4_request"] if timestamp.get(..8) == Some(date) => region,
            _ => return Err(malformed("a credential KEY/DATE/REGION/s3/aws4_request with the request's date")),
        };
        let mut signed_headers: Vec<_> = signed_headers.split(';').map(str::to_ascii_lowercase).collect();
        signed_headers.sort_unstable();
        signed_headers.dedup();
        let [access_key, region, scope, signature] = [access_key, region, scope, signature].map(str::to_owned);
        Ok(Claim { access_key, region, lifetime: None, scope, timestamp, signed_headers, signature })
    }

    /// Checks that it is valid now.
    ///
    /// # Errors
    /// RequestTimeTooSkewed; AccessDenied: the URL has expired; AuthorizationHeaderMalformed.
    pub fn check_time(&self, now: SystemTime) -> S3Result<()> {
        let signed = chrono::NaiveDateTime::parse_from_str(&self.timestamp, "%Y%m%dT%H%M%SZ");
        let signed = signed.map_err(|_| malformed("a date such as 20260131T235959Z"))?.and_utc();
        match (now.duration_since(signed.into()), self.lifetime) {
            (Ok(age), lifetime) if age <= lifetime.unwrap_or(SKEW_MAX) => Ok(()),
            (Err(early), _) if early.duration() <= SKEW_MAX => Ok(()),
            (Ok(_), Some(_)) => Err(s3_error!(AccessDenied, "The URL has expired.")),
            _ => Err(s3_error!(RequestTimeTooSkewed, "The clocks of client and gateway differ by over 15 minutes.")),
        }
    }

    /// Checks that it covers the host and the `x-amz-*` headers: else the holder of a presigned PUT could make a copy of it.
    ///
    /// # Errors
    /// AccessDenied.
    pub fn check_coverage(&self, headers: &HeaderMap, in_query: &[HeaderName]) -> S3Result<()> {
        let sent = headers.keys().filter(|name| !in_query.contains(name)).map(HeaderName::as_str);
        let needed =
            sent.filter(|name| name.starts_with("x-amz-") && !matches!(*name, CONTENT_SHA256 | "x-amz-user-agent"));
        match needed.chain(["host"]).find(|name| !self.signed_headers.iter().any(|signed| signed == name)) {
            Some(name) => Err(s3_error!(AccessDenied, "The header {name} isn't signed.")),
            None => Ok(()),
        }
    }

    /// Verifies it; what the signatures of chunks go on from.
    ///
    /// # Errors
    /// SignatureDoesNotMatch.
    pub fn verify(&self, request: &Parts, secret: &str) -> S3Result<Chain> {
        let query = canonical_query(parameters(&request.uri).filter(|(name, _)| name != "X-Amz-Signature"));
        let line = |name: &String| {
            let value = joined(&request.headers, name).unwrap_or_default();
            format!("{name}:{}\n", value.split_whitespace().collect::<Vec<_>>().join(" "))
        };
        let (lines, names) = (self.signed_headers.iter().map(line).collect::<String>(), self.signed_headers.join(";"));
        let payload = match self.lifetime {
            Some(_) => UNSIGNED.to_owned(),
            None => joined(&request.headers, CONTENT_SHA256).unwrap_or_else(|| EMPTY_SHA256.to_owned()),
        };
        let (method, sent) = (&request.method, request.uri.path());
        let encoded = urlencoding::encode_binary(&urlencoding::decode_binary(sent.as_bytes())).replace("%2F", "/");
        let mut chain = Chain::new(secret, &self.timestamp, &self.scope);
        let mut verify = |path: &str| {
            let canonical = format!("{method}\n{path}\n{query}\n{lines}\n{names}\n{payload}");
            chain.advance("", &sha256(&canonical), &self.signature)
        };
        // Some clients sign the path as they send it.
        verify(&encoded).or_else(|_| verify(sent))?;
        Ok(chain)
    }
}

/// A signing key, and the last signature that was verified with it.
pub struct Chain {
    key: hmac::Key,
    timestamp_and_scope: String,
    previous: String,
}

impl Chain {
    /// Derives the key of a scope.
    fn new(secret: &str, timestamp: &str, scope: &str) -> Chain {
        let key = |bytes: &[u8]| hmac::Key::new(hmac::HMAC_SHA256, bytes);
        let derive = |outer, part: &str| key(hmac::sign(&outer, part.as_bytes()).as_ref());
        let key = scope.split('/').fold(key(format!("AWS4{secret}").as_bytes()), derive);
        Chain { key, timestamp_and_scope: format!("{timestamp}\n{scope}"), previous: String::new() }
    }

    /// Verifies the next chunk.
    ///
    /// # Errors
    /// SignatureDoesNotMatch.
    pub fn verify_chunk(&mut self, data: digest::Digest, signature: &str) -> S3Result<()> {
        self.advance(
            "-PAYLOAD",
            &format!("{}\n{EMPTY_SHA256}\n{}", self.previous, hex::encode(data.as_ref())),
            signature,
        )
    }

    /// Verifies the lines of the trailer.
    ///
    /// # Errors
    /// SignatureDoesNotMatch.
    pub fn verify_trailer(&mut self, lines: &str, signature: &str) -> S3Result<()> {
        self.advance("-TRAILER", &format!("{}\n{}", self.previous, sha256(lines)), signature)
    }

    fn advance(&mut self, kind: &str, hashes: &str, signature: &str) -> S3Result<()> {
        let text = format!("{ALGORITHM}{kind}\n{}\n{hashes}", self.timestamp_and_scope);
        hmac::verify(&self.key, text.as_bytes(), &hex::decode(signature).unwrap_or_default())
            .map_err(|_| s3_error!(SignatureDoesNotMatch, "The secret key is wrong, or the request was changed."))?;
        signature.clone_into(&mut self.previous);
        Ok(())
    }
}

fn sha256(text: &str) -> String {
    hex::encode(digest::digest(&digest::SHA256, text.as_bytes()).as_ref())
}

fn check_algorithm(algorithm: &str) -> S3Result<()> {
    match algorithm {
        ALGORITHM => Ok(()),
        _ => Err(s3_error!(NotImplemented, "Sign with {ALGORITHM} (boto3: signature_version s3v4).")),
    }
}

fn malformed(missing: &str) -> S3Error {
    s3_error!(AuthorizationHeaderMalformed, "The signature needs {missing}.")
}
