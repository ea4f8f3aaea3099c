//! What is checked of every request beside its signature.
//!
//! s3s takes a request for the nearest operation that it knows: `DELETE /bucket?somethingNew` would destroy the bucket, and a PUT
//! that asks for encryption would be stored without. So each operation lists the parameters and headers that it honours, and any other
//! of S3's is refused. Nor does s3s demand that `x-amz-*` headers are signed: whoever has a presigned PUT could make a copy of it.

use http::{HeaderMap, Uri, header};
use s3s::{S3Result, s3_error};
use std::borrow::Cow;

/// Longest life of a presigned URL, as in S3.
const EXPIRES_SECONDS_MAX: u64 = 7 * 24 * 3600;

/// Query parameters of presigned URLs.
const SIGNATURE: &str = "X-Amz-Algorithm X-Amz-Content-Sha256 X-Amz-Credential X-Amz-Date X-Amz-Expires \
    X-Amz-Signature X-Amz-SignedHeaders";
const ALWAYS: &str = "x-amz-content-sha256 x-amz-date x-amz-user-agent x-amz-api-version x-amz-te";
const CHECKSUMS: &str = "x-amz-checksum-crc32 x-amz-checksum-crc32c x-amz-checksum-crc64nvme x-amz-checksum-sha1 \
    x-amz-checksum-sha256 x-amz-sdk-checksum-algorithm x-amz-checksum-algorithm";
const PAYLOAD: &str = "x-amz-decoded-content-length x-amz-trailer";
const NEW_OBJECT: &str = "x-amz-acl x-amz-storage-class x-amz-meta-* x-amz-checksum-algorithm";
const WRITE_CONDITIONS: &str = "if-match if-none-match";
const SOURCE: &str = "x-amz-copy-source x-amz-copy-source-if-match x-amz-copy-source-if-none-match \
    x-amz-copy-source-if-modified-since x-amz-copy-source-if-unmodified-since";
/// No object is under retention, so there is nothing to bypass.
const RETENTION: &str = "x-amz-bypass-governance-retention";
const READ_PARAMETERS: &str = "versionId partNumber x-amz-checksum-mode response-cache-control response-content-type \
    response-content-disposition response-content-encoding response-content-language response-expires";
const READ_HEADERS: &str = "if-match if-none-match if-modified-since if-unmodified-since if-range x-amz-checksum-mode";

/// The operations that are built, with their query parameters and their headers.
const OPERATIONS: &[(&str, &str, &[&str])] = &[
    ("ListBuckets", "prefix max-buckets continuation-token", &[]),
    ("CreateBucket", "", &["x-amz-acl x-amz-bucket-object-lock-enabled x-amz-object-ownership"]),
    ("HeadBucket", "", &[]),
    ("DeleteBucket", "", &[]),
    ("GetBucketLocation", "location", &[]),
    ("GetBucketVersioning", "versioning", &[]),
    ("ListObjects", "prefix delimiter encoding-type max-keys marker", &[]),
    (
        "ListObjectsV2",
        "list-type prefix delimiter encoding-type max-keys start-after continuation-token fetch-owner",
        &[],
    ),
    ("ListObjectVersions", "versions prefix delimiter encoding-type max-keys key-marker version-id-marker", &[]),
    ("GetObject", READ_PARAMETERS, &[READ_HEADERS]),
    ("HeadObject", READ_PARAMETERS, &[READ_HEADERS]),
    ("GetObjectTagging", "tagging versionId", &[]),
    ("PutObject", "", &[NEW_OBJECT, WRITE_CONDITIONS, CHECKSUMS, PAYLOAD]),
    ("CopyObject", "", &[NEW_OBJECT, WRITE_CONDITIONS, SOURCE, "x-amz-metadata-directive x-amz-tagging-directive"]),
    ("DeleteObject", "versionId", &["if-match", RETENTION]),
    ("DeleteObjects", "delete", &[CHECKSUMS, RETENTION]),
    ("CreateMultipartUpload", "uploads", &[NEW_OBJECT, "x-amz-checksum-type"]),
    ("UploadPart", "uploadId partNumber", &[CHECKSUMS, PAYLOAD]),
    ("UploadPartCopy", "uploadId partNumber", &[SOURCE, "x-amz-copy-source-range"]),
    ("CompleteMultipartUpload", "uploadId", &[WRITE_CONDITIONS, CHECKSUMS, "x-amz-checksum-type x-amz-mp-object-size"]),
    ("AbortMultipartUpload", "uploadId", &[]),
    ("ListParts", "uploadId max-parts part-number-marker", &[]),
    ("ListMultipartUploads", "uploads prefix delimiter encoding-type max-uploads key-marker upload-id-marker", &[]),
];

/// Headers of features that aren't built, with the values that ask for what is so anyway.
const DEFAULTS: &[(&str, &str)] = &[
    ("x-amz-acl", "private bucket-owner-full-control"),
    ("x-amz-storage-class", "STANDARD"),
    ("x-amz-bucket-object-lock-enabled", "false False"),
    ("x-amz-object-ownership", "BucketOwnerEnforced"),
];

/// The decoded parameters of a query.
pub fn parameters(uri: &Uri) -> impl Iterator<Item = (String, String)> {
    let decode = |text: &str| {
        let text = text.replace('+', " ");
        String::from_utf8_lossy(&urlencoding::decode_binary(text.as_bytes())).into_owned()
    };
    let pairs = uri.query().unwrap_or_default().split('&').filter(|pair| !pair.is_empty());
    pairs.map(move |pair| pair.split_once('=').map_or((decode(pair), String::new()), |(k, v)| (decode(k), decode(v))))
}

/// The value of a query parameter.
pub fn parameter(uri: &Uri, name: &str) -> Option<String> {
    parameters(uri).find(|(found, _)| found == name).map(|(_, value)| value)
}

/// Before s3s sees a request: refuses the ways of signing that aren't offered. It would read a form's file into memory.
///
/// # Errors
/// NotImplemented; InvalidArgument: two signatures.
pub fn check_scheme(method: &http::Method, uri: &Uri, headers: &HeaderMap) -> S3Result<()> {
    let is_form = |value| text(value).trim_start().to_ascii_lowercase().starts_with("multipart/form-data");
    if method == http::Method::POST && headers.get_all(header::CONTENT_TYPE).iter().any(is_form) {
        return Err(s3_error!(NotImplemented, "Uploads from HTML forms aren't implemented; use a presigned PUT."));
    }
    let signed: Vec<_> = headers.get_all(header::AUTHORIZATION).iter().map(text).collect();
    if parameter(uri, "Signature").is_some() || signed.iter().any(|value| !value.starts_with("AWS4-HMAC-SHA256 ")) {
        return Err(s3_error!(
            NotImplemented,
            "Only Signature Version 4 is implemented (boto3: signature_version s3v4)."
        ));
    }
    if signed.len() + usize::from(parameter(uri, "X-Amz-Signature").is_some()) > 1 {
        return Err(s3_error!(InvalidArgument, "The request has more than one signature."));
    }
    Ok(())
}

/// Checks that a valid signature covers all that matters.
///
/// # Errors
/// AccessDenied; AuthorizationQueryParametersError: the URL lasts too long.
pub fn check_coverage(uri: &Uri, headers: &HeaderMap) -> S3Result<()> {
    let signed = match headers.get(header::AUTHORIZATION) {
        Some(value) => {
            text(value).split("SignedHeaders=").nth(1).and_then(|it| it.split(',').next()).map(str::to_owned)
        }
        None => parameter(uri, "X-Amz-SignedHeaders"),
    };
    let signed = signed.unwrap_or_default();
    let ours = headers.keys().map(|name| name.as_str()).filter(|name| name.starts_with("x-amz-"));
    let mut needed = ours.filter(|name| *name != "x-amz-content-sha256").chain(["host"]);
    if let Some(name) = needed.find(|name| !signed.split(';').any(|covered| covered == *name)) {
        return Err(s3_error!(AccessDenied, "The header {name} isn't signed."));
    }
    if parameter(uri, "X-Amz-Expires").is_some_and(|it| !it.parse().is_ok_and(|it: u64| it <= EXPIRES_SECONDS_MAX)) {
        return Err(s3_error!(AuthorizationQueryParametersError, "X-Amz-Expires is at most {EXPIRES_SECONDS_MAX}."));
    }
    Ok(())
}

/// Checks that an operation is built, and honours all that the request asks for.
///
/// # Errors
/// NotImplemented.
pub fn check_features(operation: &str, uri: &Uri, headers: &HeaderMap) -> S3Result<()> {
    let Some((_, known_parameters, known_headers)) = OPERATIONS.iter().find(|(name, ..)| *name == operation) else {
        return Err(s3_error!(NotImplemented, "{operation} isn't implemented."));
    };
    for (name, _) in parameters(uri) {
        // S3 leaves other names with `x-` to its users.
        let is_free = name.starts_with("x-") && !name.starts_with("x-amz-");
        if !is_free && !lists(known_parameters, &name) && !lists(SIGNATURE, &name) {
            return Err(s3_error!(NotImplemented, "The parameter {name:?} of {operation} isn't implemented."));
        }
    }
    for (name, value) in headers.iter().map(|(name, value)| (name.as_str(), text(value))) {
        let matters = name.starts_with("x-amz-") || name.starts_with("if-") || name == "content-range";
        if matters && !known_headers.iter().chain([&ALWAYS]).any(|list| lists(list, name)) {
            return Err(s3_error!(NotImplemented, "The header {name} of {operation} isn't implemented."));
        }
        if let Some((_, values)) = DEFAULTS.iter().find(|(limited, values)| *limited == name && !lists(values, &value))
        {
            return Err(s3_error!(NotImplemented, "{name}: {value:?} isn't implemented, only: {values}."));
        }
    }
    Ok(())
}

/// Whether a list with spaces has a word; one of its words may end in `*`.
fn lists(list: &str, word: &str) -> bool {
    list.split_whitespace().any(|known| known.strip_suffix('*').map_or(known == word, |stem| word.starts_with(stem)))
}

/// The value of a header.
pub fn text(value: &http::HeaderValue) -> Cow<'_, str> {
    String::from_utf8_lossy(value.as_bytes())
}
