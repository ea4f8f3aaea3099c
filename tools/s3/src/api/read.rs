//! GetObject, HeadObject and GetObjectTagging.

use super::gateway::Gateway;
use super::{checksums, headers, transfer};
use crate::base::request::{header_value, parameter, text};
use crate::store::bucket::Right;
use crate::store::conditions::last_modified;
use crate::store::object::{Info, Object};
use futures_util::TryStreamExt;
use http::{HeaderMap, HeaderName, HeaderValue, header};
use s3s::dto::{self, *};
use s3s::{S3Error, S3Request, S3Response, S3Result, s3_error};
use std::ops::Range;
use std::sync::Arc;

/// What S3 tells of an object that was put without a type.
const DEFAULT_TYPE: &str = "binary/octet-stream";

/// GetObject.
pub async fn get(gateway: &Arc<Gateway>, request: S3Request<GetObjectInput>) -> S3Result<S3Response<GetObjectOutput>> {
    let GetObjectInput { bucket, key, version_id, range, part_number, .. } = &request.input;
    let object = open(gateway, &request, (bucket, key), version_id.as_deref()).await?;
    let (bytes, headers) = select(&request, &object.info, *range, *part_number)?;
    let content_range = headers.get(header::CONTENT_RANGE).map(|range| text(range).into_owned());
    let (metadata, admitted) = (metadata(&object.info), transfer::admit(bytes.end - bytes.start).await?);
    let path = request.uri.path().to_owned();
    // The status is sent by now: the client notices by the missing bytes.
    let body = transfer::download(Arc::new(object), bytes).inspect_err(move |error| {
        let _until_the_body_ends = &admitted;
        tracing::warn!("GET {} is cut short: {}", path.escape_debug(), error.message().unwrap_or_default());
    });
    let output =
        GetObjectOutput { body: Some(StreamingBlob::wrap(body)), content_range, metadata, ..Default::default() };
    Ok(S3Response::with_headers(output, headers))
}

/// HeadObject.
pub async fn head(
    gateway: &Arc<Gateway>,
    request: S3Request<HeadObjectInput>,
) -> S3Result<S3Response<HeadObjectOutput>> {
    let HeadObjectInput { bucket, key, version_id, range, part_number, .. } = &request.input;
    let object = open(gateway, &request, (bucket, key), version_id.as_deref()).await?;
    let (_, headers) = select(&request, &object.info, *range, *part_number)?;
    Ok(S3Response::with_headers(HeadObjectOutput { metadata: metadata(&object.info), ..Default::default() }, headers))
}

/// GetObjectTagging, which clients call before a copy: no object has tags, since they can't be set.
pub async fn tags(
    gateway: &Arc<Gateway>,
    request: S3Request<GetObjectTaggingInput>,
) -> S3Result<GetObjectTaggingOutput> {
    let GetObjectTaggingInput { bucket, key, version_id, .. } = &request.input;
    open(gateway, &request, (bucket, key), version_id.as_deref()).await.map(|_| Default::default())
}

/// Opens the object that a copy reads, and checks the conditions on it.
///
/// # Errors
/// Those of GetObject; PreconditionFailed.
pub async fn source<T>(gateway: &Arc<Gateway>, request: &S3Request<T>, source: &CopySource) -> S3Result<Arc<Object>> {
    let CopySource::Bucket { bucket, key, version_id } = source else {
        return Err(s3_error!(NotImplemented, "Access points aren't implemented."));
    };
    let object = open(gateway, request, (bucket, key), version_id.as_deref()).await?;
    headers::conditions(&request.headers, "x-amz-copy-source-").check(Some(&object.info))?;
    Ok(Arc::new(object))
}

/// Opens an object for the user of a request.
///
/// # Errors
/// NoSuchBucket, NoSuchKey, AccessDenied; InvalidArgument: a version.
pub async fn open<T>(
    gateway: &Arc<Gateway>,
    request: &S3Request<T>,
    (bucket, key): (&str, &str),
    version: Option<&str>,
) -> S3Result<Object> {
    headers::check_version(version)?;
    let key = key.to_owned();
    gateway.in_bucket(&request.extensions, (bucket, Right::Read), move |session| Object::open(session, &key)).await
}

fn metadata(info: &Info) -> Option<Metadata> {
    Some(info.attributes.metadata.clone().into_iter().collect())
}

/// Evaluates conditions and range: the bytes to send, and the headers that go with them.
fn select<T>(
    request: &S3Request<T>,
    info: &Info,
    range: Option<dto::Range>,
    part: Option<i32>,
) -> S3Result<(Range<u64>, HeaderMap)> {
    let (conditions, mut told) = (headers::conditions(&request.headers, ""), validators(info)?);
    if !conditions.is_expected(info) {
        return Err(s3_error!(PreconditionFailed));
    }
    if !conditions.is_new(info) {
        let mut error = s3_error!(NotModified);
        error.set_headers(told);
        return Err(error);
    }
    let is_same = |known: &HeaderValue| told.values().any(|validator| validator == known);
    let bytes = match (range.filter(|_| request.headers.get(header::IF_RANGE).is_none_or(is_same)), part) {
        (Some(_), Some(_)) => return Err(s3_error!(InvalidRequest, "Range and partNumber exclude each other.")),
        (Some(range), None) => Some(range.check(info.size)?),
        (None, Some(number)) => Some(part_range(info, number, &mut told)?),
        (None, None) => None,
    };
    let bytes = match bytes.filter(|bytes| !bytes.is_empty()) {
        Some(bytes) => {
            let range = format!("bytes {}-{}/{}", bytes.start, bytes.end - 1, info.size);
            told.insert(header::CONTENT_RANGE, header_value(&range)?);
            bytes
        }
        None if part.is_some() => 0..0,
        None => 0..info.size,
    };
    told.insert(header::CONTENT_LENGTH, (bytes.end - bytes.start).into());
    told.insert(header::ACCEPT_RANGES, HeaderValue::from_static("bytes"));
    told.insert(header::CONTENT_TYPE, HeaderValue::from_static(DEFAULT_TYPE));
    for name in headers::STORED {
        let asked = parameter(&request.uri, &format!("response-{name}"));
        if let Some(text) = asked.as_ref().or(info.attributes.headers.get(name)) {
            told.insert(HeaderName::from_static(name), header_value(text)?);
        }
    }
    if request.headers.contains_key("x-amz-checksum-mode") && bytes == (0..info.size) {
        info.content.checksum.iter().for_each(|checksum| checksums::tell(checksum, &mut told));
    }
    Ok((bytes, told))
}

/// ETag and Last-Modified.
fn validators(info: &Info) -> S3Result<HeaderMap> {
    let mut date = Vec::new();
    last_modified(info).format(TimestampFormat::HttpDate, &mut date).map_err(S3Error::internal_error)?;
    let (etag, date) = (header_value(&format!("\"{}\"", info.etag))?, header_value(&String::from_utf8_lossy(&date))?);
    Ok(HeaderMap::from_iter([(header::ETAG, etag), (header::LAST_MODIFIED, date)]))
}

/// Where a part of an object is. One that no multipart upload has made is its own first part.
fn part_range(info: &Info, number: i32, told: &mut HeaderMap) -> S3Result<Range<u64>> {
    let whole = [(info.size, 1)];
    let runs = match (&info.content.upload_id, &info.content.parts[..]) {
        (None, _) => &whole[..],
        (Some(_), []) => return Err(s3_error!(NotImplemented, "The parts had too many sizes to be kept; use Range.")),
        (Some(_), runs) => {
            told.insert("x-amz-mp-parts-count", runs.iter().map(|run| u64::from(run.1)).sum::<u64>().into());
            runs
        }
    };
    let (mut first, mut start) = (1, 0u64);
    for (size, count) in runs.iter().map(|(size, count)| (*size, u64::from(*count))) {
        let before = u64::try_from(number).ok().and_then(|number| number.checked_sub(first));
        // A mount can have written anything into the record.
        let offset = |parts: u64| start.saturating_add(size.saturating_mul(parts)).min(info.size);
        if let Some(before) = before.filter(|before| *before < count) {
            return Ok(offset(before)..offset(before + 1));
        }
        (first, start) = (first + count, offset(count));
    }
    Err(s3_error!(InvalidPart, "The object has no part {number}."))
}
