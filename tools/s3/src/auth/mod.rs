//! Authentication: Signature V4 in a header or a presigned URL, and V2 in a presigned URL.
//!
//! It isn't left to s3s, which refuses regions such as s3cmd's `US`, accepts unsigned `x-amz-*` headers, and has no step between
//! verifying a request and parsing it.

mod chunks;
pub mod payload;
mod presigned;
mod v2;
mod v4;

pub use presigned::is_header_or_signature;

use crate::base::keys::{Grant, Keys};
use crate::base::request::{joined, parameter};
use http::request::Parts;
use payload::Payload;
use s3s::{S3Result, s3_error};
use std::time::SystemTime;

/// Who has signed a request.
pub struct Signer {
    /// Login name.
    pub user: String,
    /// What the request was signed for; may be empty.
    pub region: String,
}

/// Verifies the signature of a request, and adds the headers that it has in its query. The body is still to be verified.
///
/// # Errors
/// AccessDenied: no signature, an expired one, or an unsigned header; InvalidAccessKeyId, SignatureDoesNotMatch,
/// RequestTimeTooSkewed; NotImplemented: another scheme; those of status 400 for a malformed one.
pub fn authenticate(
    request: &mut Parts,
    keys: &Keys,
    domain: Option<&str>,
    now: SystemTime,
) -> S3Result<(Signer, Payload)> {
    let has = |name| parameter(&request.uri, name).is_some();
    let claim = match (joined(&request.headers, "authorization"), has("X-Amz-Signature"), has("Signature")) {
        (Some(header), false, false) => v4::Claim::of_header(&header, &request.headers)?,
        (None, true, false) => v4::Claim::of_query(&request.uri)?,
        (None, false, true) => {
            let grant = find(keys, &presigned::required(&request.uri, "AWSAccessKeyId")?)?;
            presigned::restore_headers(request)?;
            v2::verify(request, grant.secret.expose(), domain, now)?;
            return Ok((
                Signer { user: grant.user.clone(), region: String::new() },
                Payload::of_presigned(&request.headers)?,
            ));
        }
        (None, false, false) => return Err(s3_error!(AccessDenied, "The request has no signature.")),
        _ => return Err(s3_error!(InvalidArgument, "The request has more than one signature.")),
    };
    let grant = find(keys, &claim.access_key)?;
    let in_query = presigned::restore_headers(request)?;
    claim.check_time(now)?;
    let chain = claim.verify(request, grant.secret.expose())?;
    claim.check_coverage(&request.headers, &in_query)?;
    let payload = match claim.lifetime {
        Some(_) => Payload::of_presigned(&request.headers)?,
        None => Payload::of_signed(&mut request.headers, chain)?,
    };
    Ok((Signer { user: grant.user.clone(), region: claim.region }, payload))
}

fn find<'a>(keys: &'a Keys, access_key: &str) -> S3Result<&'a Grant> {
    keys.get(access_key).ok_or_else(|| s3_error!(InvalidAccessKeyId, "The gateway has no such access key."))
}
