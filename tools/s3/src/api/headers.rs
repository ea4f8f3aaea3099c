//! Headers that several operations read alike.

use crate::base::request::joined;
use crate::store::conditions::Conditions;
use crate::store::record::Attributes;
use http::HeaderMap;
use s3s::dto::{Metadata, Timestamp, TimestampFormat};
use s3s::{S3Result, s3_error};

/// Headers that are stored with an object.
pub const STORED: [&str; 6] =
    ["cache-control", "content-disposition", "content-encoding", "content-language", "content-type", "expires"];
/// Of the names and values of user metadata, as in S3.
const METADATA_BYTES_MAX: usize = 2048;
/// Of the values of the stored headers.
const STORED_BYTES_MAX: usize = 8192;
/// Largest PUT, part or copy, as in S3.
const PUT_BYTES_MAX: u64 = 5 << 30;

/// The conditions in the headers whose names have this before `if-`.
pub fn conditions(headers: &HeaderMap, prefix: &str) -> Conditions {
    let get = |name: &str| joined(headers, &format!("{prefix}if-{name}"));
    // An `If-Modified-Since` that doesn't parse counts as none; s3s has refused the other dates.
    let date = |name: &str| Timestamp::parse(TimestampFormat::HttpDate, &get(name)?).ok();
    Conditions {
        matches: get("match"),
        none_matches: get("none-match"),
        modified_since: date("modified-since"),
        unmodified_since: date("unmodified-since"),
    }
}

/// What a new object is to have.
///
/// # Errors
/// MetadataTooLarge.
pub fn attributes(headers: &HeaderMap, metadata: Option<Metadata>) -> S3Result<Attributes> {
    let mut attributes = Attributes { metadata: metadata.into_iter().flatten().collect(), ..Attributes::default() };
    for name in STORED {
        let mut value = joined(headers, name).unwrap_or_default();
        if name == "content-encoding" {
            // That one is the request's, not the object's.
            let kept: Vec<_> = value.split(',').filter(|coding| coding.trim() != "aws-chunked").collect();
            value = kept.join(",").trim().to_owned();
        }
        attributes.headers.extend(Some((name.to_owned(), value)).filter(|(_, value)| !value.is_empty()));
    }
    if attributes.metadata.iter().map(|(name, value)| name.len() + value.len()).sum::<usize>() > METADATA_BYTES_MAX {
        return Err(s3_error!(MetadataTooLarge, "User metadata has at most {METADATA_BYTES_MAX} bytes."));
    }
    if attributes.headers.values().map(String::len).sum::<usize>() > STORED_BYTES_MAX {
        return Err(s3_error!(MetadataTooLarge, "An object's headers have at most {STORED_BYTES_MAX} bytes."));
    }
    Ok(attributes)
}

/// The bytes of the data that a request brings.
///
/// # Errors
/// MissingContentLength, EntityTooLarge.
pub fn payload_bytes(headers: &HeaderMap) -> S3Result<u64> {
    let bytes = joined(headers, "content-length").and_then(|value| value.parse().ok());
    check_size(bytes.ok_or_else(|| s3_error!(MissingContentLength, "The header Content-Length is missing."))?)
}

/// Checks the size of what one request stores.
///
/// # Errors
/// EntityTooLarge.
pub fn check_size(bytes: u64) -> S3Result<u64> {
    match bytes {
        ..=PUT_BYTES_MAX => Ok(bytes),
        _ => Err(s3_error!(EntityTooLarge, "One request stores at most 5 GiB; use a multipart upload.")),
    }
}

/// Checks a version ID: without versioning, each object has the one version `null`.
///
/// # Errors
/// InvalidArgument.
pub fn check_version(version: Option<&str>) -> S3Result<()> {
    match version {
        None | Some("null") => Ok(()),
        Some(_) => Err(s3_error!(InvalidArgument, "Buckets have no versioning: the only version ID is null.")),
    }
}
