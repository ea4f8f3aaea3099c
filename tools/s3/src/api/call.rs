//! An authenticated request on its way through s3s.
//!
//! s3s refuses values that S3 takes, such as `Expires: 0` or an accent in a file name. So it gets the request without what the
//! gateway reads by itself, and the operation gets the whole.

use super::checksums;
use super::headers::STORED;
use crate::auth::payload::Trailer;
use crate::auth::{Signer, is_header_or_signature};
use crate::base::request::{canonical_query, header_value, joined, parameters};
use http::request::Parts;
use http::{Extensions, HeaderMap, HeaderName, Uri, header};
use s3s::dto::Range;
use s3s::{S3Request, S3Result, s3_error};
use std::sync::{Arc, OnceLock};

/// Headers that s3s doesn't get, beside those that are stored.
const WITHHELD: [&str; 4] = ["authorization", "if-match", "if-none-match", "if-modified-since"];

/// An extension of each request that s3s gets.
pub struct Call {
    /// Who asks.
    pub signer: Signer,
    /// As it was sent.
    pub uri: Uri,
    /// Each name once, in UTF-8.
    pub headers: HeaderMap,
    /// Its name, once s3s has routed the request.
    pub operation: OnceLock<String>,
    /// Once the body has ended.
    pub trailer: OnceLock<Trailer>,
}

impl Call {
    /// Prepares a request for s3s.
    ///
    /// # Errors
    /// InvalidURI: the query is too long.
    pub fn begin(request: &mut Parts, signer: Signer) -> S3Result<Arc<Call>> {
        let whole = |name: &HeaderName| {
            Ok((name.clone(), header_value(&joined(&request.headers, name.as_str()).unwrap_or_default())?))
        };
        request.headers = request.headers.keys().map(whole).collect::<S3Result<_>>()?;
        checksums::remove_placeholder(&request.uri, &mut request.headers);
        // Several ranges, or none that parses, get the whole object with status 200 (RFC 9110, section 14.2).
        if joined(&request.headers, "range").is_some_and(|range| Range::parse(&range).is_err()) {
            request.headers.remove(header::RANGE);
        }
        let (uri, headers) = (request.uri.clone(), request.headers.clone());
        for name in STORED.iter().chain(&WITHHELD) {
            request.headers.remove(*name);
        }
        let query = canonical_query(
            parameters(&uri).filter(|(name, _)| !is_header_or_signature(name) && !name.starts_with("response-")),
        );
        let target = [uri.path(), if query.is_empty() { "" } else { "?" }, &query].concat();
        request.uri = target.parse().map_err(|error| s3_error!(InvalidURI, "{error}"))?;
        let call = Arc::new(Call { signer, uri, headers, operation: OnceLock::new(), trailer: OnceLock::new() });
        request.extensions.insert(call.clone());
        Ok(call)
    }

    /// That of a request.
    ///
    /// # Errors
    /// AccessDenied: it wasn't authenticated.
    pub fn of(extensions: &Extensions) -> S3Result<&Arc<Call>> {
        extensions.get().ok_or_else(|| s3_error!(AccessDenied, "The request has no signature."))
    }

    /// A request that s3s has parsed, with all of its parameters and headers.
    ///
    /// # Errors
    /// As [`Call::of`].
    pub fn restore<T>(mut request: S3Request<T>) -> S3Result<S3Request<T>> {
        let call = Call::of(&request.extensions)?;
        (request.uri, request.headers) = (call.uri.clone(), call.headers.clone());
        Ok(request)
    }
}
