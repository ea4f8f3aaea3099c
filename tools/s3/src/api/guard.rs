//! Refuses the requests whose success would break a promise to the sender. Whatever else a request has is ignored, as S3 does.
//!
//! A header may ask for a feature that isn't built, or set a condition or a checksum that wouldn't be checked. And s3s takes a request
//! for the nearest operation that it knows: `DELETE /bucket?somethingNew` would destroy the bucket.

use crate::auth::is_header_or_signature;
use crate::base::request::{parameters, text};
use http::{HeaderMap, Method, Uri, header};
use s3s::{S3Result, s3_error};

const CONDITIONS: &str = "if-match if-none-match";
const SOURCE: &str = "x-amz-copy-source x-amz-copy-source-if-match x-amz-copy-source-if-none-match \
    x-amz-copy-source-if-modified-since x-amz-copy-source-if-unmodified-since";

/// The operations that are built, with their query parameters, and those of the [`BINDING`] headers that they honour.
const OPERATIONS: &[(&str, &str, &[&str])] = &[
    ("ListBuckets", "prefix max-buckets continuation-token", &[]),
    ("CreateBucket", "", &[]),
    ("HeadBucket", "", &[]),
    ("DeleteBucket", "", &[]),
    ("GetBucketAcl", "acl", &[]),
    ("GetBucketCors", "cors", &[]),
    ("GetBucketEncryption", "encryption", &[]),
    ("GetBucketLifecycleConfiguration", "lifecycle", &[]),
    ("GetBucketLocation", "location", &[]),
    ("GetBucketPolicy", "policy", &[]),
    ("GetBucketReplication", "replication", &[]),
    ("GetBucketRequestPayment", "requestPayment", &[]),
    ("GetBucketTagging", "tagging", &[]),
    ("GetBucketVersioning", "versioning", &[]),
    ("GetObjectLockConfiguration", "object-lock", &[]),
    ("ListObjects", "prefix delimiter encoding-type max-keys marker", &[]),
    (
        "ListObjectsV2",
        "list-type prefix delimiter encoding-type max-keys start-after continuation-token fetch-owner",
        &[],
    ),
    ("ListObjectVersions", "versions prefix delimiter encoding-type max-keys key-marker version-id-marker", &[]),
    ("GetObject", "versionId partNumber response-*", &[]),
    ("HeadObject", "versionId partNumber response-*", &[]),
    ("GetObjectAcl", "acl versionId", &[]),
    ("GetObjectTagging", "tagging versionId", &[]),
    ("PutObject", "", &[CONDITIONS]),
    ("CopyObject", "", &[CONDITIONS, SOURCE]),
    ("DeleteObject", "versionId", &["if-match"]),
    ("DeleteObjects", "delete", &[]),
    // s3fs-fuse names the source of a multipart copy here, and again for each part.
    ("CreateMultipartUpload", "uploads", &["x-amz-copy-source"]),
    ("UploadPart", "uploadId partNumber", &[]),
    ("UploadPartCopy", "uploadId partNumber", &[SOURCE, "x-amz-copy-source-range"]),
    ("CompleteMultipartUpload", "uploadId", &[CONDITIONS]),
    ("AbortMultipartUpload", "uploadId", &[]),
    ("ListParts", "uploadId max-parts part-number-marker", &[]),
    ("ListMultipartUploads", "uploads prefix delimiter encoding-type max-uploads key-marker upload-id-marker", &[]),
];

/// Headers that say whether a change is made, or of which bytes.
const BINDING: &str = "if-match if-none-match if-unmodified-since content-range x-amz-if-* x-amz-copy-source* \
    x-amz-rename-* x-amz-write-offset-bytes x-amz-checksum-*";
/// Those of them that are honoured wherever there is data.
const CHECKSUMS: &str = "x-amz-checksum-crc32 x-amz-checksum-crc32c x-amz-checksum-crc64nvme x-amz-checksum-sha1 \
    x-amz-checksum-sha256 x-amz-checksum-algorithm x-amz-checksum-type x-amz-checksum-mode";
/// Headers of features that aren't built, with the values that ask for no more than is so anyway. The first row that fits counts.
const FEATURES: &[(&str, &str)] = &[
    ("x-amz-acl", "private bucket-owner-read bucket-owner-full-control"),
    ("x-amz-storage-class", "STANDARD REDUCED_REDUNDANCY"),
    ("x-amz-bucket-object-lock-enabled", "false False"),
    ("x-amz-object-ownership", "BucketOwnerEnforced"),
    ("x-amz-object-lock-legal-hold", "OFF"),
    ("x-amz-object-lock-* x-amz-grant-* x-amz-tagging x-amz-website-redirect-location", ""),
    ("x-amz-server-side-encryption* x-amz-source-expected-bucket-owner", ""),
];
/// What a read can't ignore either.
const READ_FEATURES: &str = "x-amz-expected-bucket-owner x-amz-server-side-encryption-customer-*";

/// Refuses uploads from HTML forms, which have their signature in the body.
///
/// # Errors
/// NotImplemented.
pub fn check_no_form(method: &Method, uri: &Uri, headers: &HeaderMap) -> S3Result<()> {
    let is_form = |value| text(value).trim_start().to_ascii_lowercase().starts_with("multipart/form-data");
    if method == Method::POST && uri.query().is_none() && headers.get_all(header::CONTENT_TYPE).iter().any(is_form) {
        return Err(s3_error!(NotImplemented, "Uploads from HTML forms aren't implemented; use a presigned PUT."));
    }
    Ok(())
}

/// Checks that an operation is built, and does all that the sender relies on.
///
/// # Errors
/// NotImplemented.
pub fn check_features(operation: &str, method: &Method, uri: &Uri, headers: &HeaderMap) -> S3Result<()> {
    let Some((_, known, honoured)) = OPERATIONS.iter().find(|(name, ..)| *name == operation) else {
        return Err(s3_error!(NotImplemented, "{operation} isn't implemented."));
    };
    for (name, value) in parameters(uri) {
        // S3 leaves names with `x-` to its users. A parameter without a value names a subresource, and so another operation.
        let is_harmless = name.starts_with("x-") || (method.is_safe() && !value.is_empty());
        if !is_harmless && !lists(known, &name) && !is_header_or_signature(&name) {
            return Err(s3_error!(NotImplemented, "The parameter {name:?} of {operation} isn't implemented."));
        }
    }
    for (name, value) in headers.iter().map(|(name, value)| (name.as_str(), text(value))) {
        let is_broken = match FEATURES.iter().find(|(names, _)| lists(names, name)) {
            _ if value.is_empty() => false,
            _ if lists(READ_FEATURES, name) => true,
            _ if method.is_safe() => false,
            Some((_, values)) => !lists(values, &value),
            None => lists(BINDING, name) && !honoured.iter().chain([&CHECKSUMS]).any(|list| lists(list, name)),
        };
        if is_broken {
            return Err(s3_error!(
                NotImplemented,
                "{operation} can't do what the header {name} asks for; leave it out."
            ));
        }
    }
    Ok(())
}

/// Whether a list with spaces has a word; one of its words may end in `*`.
fn lists(list: &str, word: &str) -> bool {
    list.split_whitespace().any(|known| known.strip_suffix('*').map_or(known == word, |stem| word.starts_with(stem)))
}
