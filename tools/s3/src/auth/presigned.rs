//! Presigned URLs: their parameters, and the headers that SDKs move into their query.

use crate::base::request::{header_value, joined, parameter, parameters};
use http::request::Parts;
use http::{HeaderName, Uri};
use s3s::{S3Result, s3_error};
use std::time::Duration;

/// The payload hash of a request whose signature doesn't cover its body.
pub const UNSIGNED: &str = "UNSIGNED-PAYLOAD";
/// Longest life of a URL, as in S3.
pub const LIFETIME_MAX: Duration = Duration::from_secs(7 * 24 * 3600);
/// Headers of one query, as many as hyper takes of a request.
const HEADERS_MAX: usize = 100;
const SIGNATURE: [&str; 9] = [
    "X-Amz-Algorithm",
    "X-Amz-Credential",
    "X-Amz-Date",
    "X-Amz-Expires",
    "X-Amz-Signature",
    "X-Amz-SignedHeaders",
    "AWSAccessKeyId",
    "Expires",
    "Signature",
];

/// Whether a query parameter stands for a header or belongs to a signature, and so is none of the operation's.
pub fn is_header_or_signature(name: &str) -> bool {
    SIGNATURE.contains(&name)
        || name.to_ascii_lowercase().starts_with("x-amz-")
        || matches!(name, "content-type" | "content-md5")
}

/// A parameter of a signature.
///
/// # Errors
/// AuthorizationQueryParametersError: it is missing.
pub fn required(uri: &Uri, name: &str) -> S3Result<String> {
    parameter(uri, name).ok_or_else(|| s3_error!(AuthorizationQueryParametersError, "The parameter {name} is missing."))
}

/// Adds the headers that are in the query; their names.
///
/// # Errors
/// InvalidArgument: one can't be a header, or they are too many; AccessDenied: the request has it with another value.
pub fn restore_headers(request: &mut Parts) -> S3Result<Vec<HeaderName>> {
    let mut names = Vec::new();
    for (name, text) in parameters(&request.uri) {
        // Whoever uses such a URL may still send the hash of the body.
        let is_unsigned = name == "X-Amz-Content-Sha256" && text == UNSIGNED;
        if !is_header_or_signature(&name) || SIGNATURE.contains(&name.as_str()) || is_unsigned {
            continue;
        }
        if names.len() == HEADERS_MAX {
            return Err(s3_error!(InvalidArgument, "A query has at most {HEADERS_MAX} headers."));
        }
        let (Ok(name), Ok(value)) = (HeaderName::try_from(&name), header_value(&text)) else {
            return Err(s3_error!(InvalidArgument, "The parameter {name:?} has characters that a header can't have."));
        };
        if joined(&request.headers, name.as_str()).is_some_and(|sent| sent != text) {
            return Err(s3_error!(AccessDenied, "The header {name} differs from the one in the URL."));
        }
        request.headers.insert(&name, value);
        names.push(name);
    }
    Ok(names)
}
