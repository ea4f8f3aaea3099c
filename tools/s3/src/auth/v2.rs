//! Signature Version 2 in presigned URLs, which `s3cmd signurl` makes, and boto3 for Amazon's older regions.
//!
//! S3 lets such a signature cover a fixed list of parameters. Here it has to cover all, so that none can be added to a URL; those of
//! objects and parts are in that list.

use super::presigned::{LIFETIME_MAX, is_header_or_signature, required};
use crate::base::request::{bucket_of_host, joined, parameters};
use base64::Engine;
use base64::prelude::BASE64_STANDARD;
use http::request::Parts;
use ring::hmac;
use s3s::{S3Result, s3_error};
use std::collections::BTreeSet;
use std::time::{Duration, SystemTime, UNIX_EPOCH};

/// Verifies a request whose headers were restored from its query.
///
/// # Errors
/// SignatureDoesNotMatch; AccessDenied: it has expired; AuthorizationQueryParametersError: it lasts too long.
pub fn verify(request: &Parts, secret: &str, domain: Option<&str>, now: SystemTime) -> S3Result<()> {
    let (expires, now) = (required(&request.uri, "Expires")?, now.duration_since(UNIX_EPOCH).unwrap_or_default());
    match expires.parse().map(|seconds| Duration::from_secs(seconds).checked_sub(now)) {
        Ok(None) => return Err(s3_error!(AccessDenied, "The URL has expired.")),
        Ok(Some(left)) if left <= LIFETIME_MAX => {}
        _ => return Err(s3_error!(AuthorizationQueryParametersError, "Expires is a time within the next 7 days.")),
    }
    let header = |name: &str| joined(&request.headers, name).unwrap_or_default().trim().to_owned();
    let mut text = format!("{}\n{}\n{}\n{expires}\n", request.method, header("content-md5"), header("content-type"));
    let names: BTreeSet<_> = request.headers.keys().map(|name| name.as_str()).collect();
    text.extend(
        names.iter().filter(|name| name.starts_with("x-amz-")).map(|name| format!("{name}:{}\n", header(name))),
    );
    if let Some(bucket) = domain.and_then(|domain| bucket_of_host(&header("host"), domain)) {
        text.extend(["/", &bucket]);
    }
    text.push_str(request.uri.path());
    let mut query: Vec<_> = parameters(&request.uri).filter(|(name, _)| !is_header_or_signature(name)).collect();
    query.sort_unstable();
    for (index, (name, value)) in query.iter().enumerate() {
        // The name is encoded so that it can't pass for several parameters.
        let (separator, equals) = (if index == 0 { "?" } else { "&" }, if value.is_empty() { "" } else { "=" });
        text.extend([separator, &urlencoding::encode(name), equals, value]);
    }
    let signature = BASE64_STANDARD.decode(required(&request.uri, "Signature")?).unwrap_or_default();
    let key = hmac::Key::new(hmac::HMAC_SHA1_FOR_LEGACY_USE_ONLY, secret.as_bytes());
    hmac::verify(&key, text.as_bytes(), &signature).map_err(|_| {
        s3_error!(
            SignatureDoesNotMatch,
            "The signature is wrong. Version 2 covers Content-Type, and serves no listings."
        )
    })
}
