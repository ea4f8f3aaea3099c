//! ListObjects, ListObjectsV2, ListObjectVersions and ListMultipartUploads.

use super::buckets::owner;
use super::gateway::Gateway;
use super::headers;
use crate::store::bucket::Right;
use crate::store::listing::{self, Query};
use crate::store::uploads;
use base64::Engine;
use base64::prelude::BASE64_URL_SAFE_NO_PAD;
use http::Extensions;
use s3s::dto::*;
use s3s::{S3Request, S3Result, s3_error};
use std::collections::HashMap;
use std::sync::Arc;
use std::time::{Duration, Instant};

/// Items of a page, as in S3.
const PAGE_MAX: i32 = 1000;

/// How many items a page has when a client asks for so many.
///
/// # Errors
/// InvalidArgument.
pub fn page_limit(asked: Option<i32>) -> S3Result<usize> {
    usize::try_from(asked.unwrap_or(PAGE_MAX).min(PAGE_MAX))
        .map_err(|_| s3_error!(InvalidArgument, "A negative limit."))
}

/// How keys are written in an answer: XML can't hold every character.
#[derive(Clone, Copy)]
enum Encoding {
    Plain,
    Url,
}

impl Encoding {
    fn of(asked: &Option<EncodingType>) -> S3Result<Encoding> {
        match asked.as_ref().map(EncodingType::as_str) {
            None => Ok(Encoding::Plain),
            Some(EncodingType::URL) => Ok(Encoding::Url),
            Some(_) => Err(s3_error!(InvalidArgument, "The only encoding-type is url.")),
        }
    }

    fn apply(self, text: &str) -> String {
        match self {
            Encoding::Plain => text.to_owned(),
            Encoding::Url => urlencoding::encode(text).replace("%2F", "/"),
        }
    }

    /// Of what is left out of the answer when it is empty.
    fn unless_empty(self, text: &Option<String>) -> Option<String> {
        text.as_deref().filter(|text| !text.is_empty()).map(|text| self.apply(text))
    }

    /// Of what is always in the answer.
    fn or_empty(self, text: &Option<String>) -> Option<String> {
        Some(self.apply(text.as_deref().unwrap_or_default()))
    }
}

/// A page in the types of s3s.
struct Page {
    objects: Vec<Object>,
    prefixes: Vec<CommonPrefix>,
    /// The last key or common prefix, not encoded, if more follows.
    next: Option<String>,
}

fn query(prefix: &Option<String>, delimiter: &Option<String>, after: &Option<String>, limit: usize) -> Query {
    let [prefix, delimiter, after] = [prefix, delimiter, after].map(|text| text.clone().unwrap_or_default());
    Query { prefix, delimiter, after, limit, begun: Instant::now() }
}

async fn page(
    gateway: &Arc<Gateway>,
    extensions: &Extensions,
    bucket: &str,
    query: Query,
    encoding: Encoding,
) -> S3Result<Page> {
    let shared = gateway.clone();
    let list = move |session: &_| {
        let listing::Page { items, is_truncated } = listing::list(session, &shared.windows, &query)?;
        let next = items.last().filter(|_| is_truncated).map(|(key, _)| key.clone());
        let (mut page, mut names) = (Page { objects: Vec::new(), prefixes: Vec::new(), next }, HashMap::new());
        for (key, info) in items {
            let key = Some(encoding.apply(&key));
            let Some(info) = info else {
                page.prefixes.push(CommonPrefix { prefix: key });
                continue;
            };
            let find = |uid: &u32| daos_os::users::user_name(*uid).ok().flatten().unwrap_or_else(|| uid.to_string());
            page.objects.push(Object {
                key,
                size: Some(info.size.cast_signed()),
                last_modified: Some(info.modified.into()),
                e_tag: Some(ETag::Strong(info.etag)),
                owner: Some(owner(names.entry(info.uid).or_insert_with_key(find))),
                storage_class: Some(ObjectStorageClass::from_static(ObjectStorageClass::STANDARD)),
                ..Default::default()
            });
        }
        Ok(page)
    };
    gateway.in_bucket(extensions, (bucket, Right::Read), list).await
}

/// ListObjects.
pub async fn objects(gateway: &Arc<Gateway>, request: S3Request<ListObjectsInput>) -> S3Result<ListObjectsOutput> {
    let ListObjectsInput { bucket, prefix, delimiter, marker, max_keys, encoding_type, .. } = request.input;
    let (limit, encoding) = (page_limit(max_keys)?, Encoding::of(&encoding_type)?);
    let page =
        page(gateway, &request.extensions, &bucket, query(&prefix, &delimiter, &marker, limit), encoding).await?;
    Ok(ListObjectsOutput {
        name: Some(bucket),
        prefix: encoding.or_empty(&prefix),
        delimiter: encoding.unless_empty(&delimiter),
        marker: encoding.or_empty(&marker),
        max_keys: max_keys.or(Some(PAGE_MAX)),
        is_truncated: Some(page.next.is_some()),
        next_marker: encoding.unless_empty(&page.next),
        contents: Some(page.objects),
        common_prefixes: Some(page.prefixes),
        encoding_type,
        ..Default::default()
    })
}

/// ListObjectsV2. A token has the last key, and when the listing began on which gateway.
pub async fn objects_v2(
    gateway: &Arc<Gateway>,
    request: S3Request<ListObjectsV2Input>,
) -> S3Result<ListObjectsV2Output> {
    let input = request.input;
    let (limit, encoding) = (page_limit(input.max_keys)?, Encoding::of(&input.encoding_type)?);
    let mut query = query(&input.prefix, &input.delimiter, &input.start_after, limit);
    let (instance, started) = (gateway.instance.0.simple().to_string(), gateway.instance.1);
    if let Some(token) = input.continuation_token.as_ref().filter(|token| !token.is_empty()) {
        let wrong = || s3_error!(InvalidArgument, "The continuation token is none of this gateway's.");
        let text = BASE64_URL_SAFE_NO_PAD.decode(token).ok().and_then(|it| String::from_utf8(it).ok());
        let text = text.ok_or_else(wrong)?;
        let [issuer, nanos, after] = text.splitn(3, ' ').collect::<Vec<_>>()[..] else { return Err(wrong()) };
        query.after = after.to_owned();
        if issuer == instance {
            query.begun = query.begun.min(started + Duration::from_nanos(nanos.parse().map_err(|_| wrong())?));
        }
    }
    let nanos = (query.begun - started).as_nanos();
    let mut page = page(gateway, &request.extensions, &input.bucket, query, encoding).await?;
    if input.fetch_owner != Some(true) {
        page.objects.iter_mut().for_each(|object| object.owner = None);
    }
    Ok(ListObjectsV2Output {
        name: Some(input.bucket),
        prefix: encoding.or_empty(&input.prefix),
        delimiter: encoding.unless_empty(&input.delimiter),
        start_after: encoding.unless_empty(&input.start_after),
        max_keys: input.max_keys.or(Some(PAGE_MAX)),
        key_count: Some((page.objects.len() + page.prefixes.len()) as i32),
        is_truncated: Some(page.next.is_some()),
        continuation_token: input.continuation_token,
        next_continuation_token: page
            .next
            .map(|key| BASE64_URL_SAFE_NO_PAD.encode(format!("{instance} {nanos} {key}"))),
        contents: Some(page.objects),
        common_prefixes: Some(page.prefixes),
        encoding_type: input.encoding_type,
        ..Default::default()
    })
}

/// ListObjectVersions, as of a bucket without versioning.
pub async fn versions(
    gateway: &Arc<Gateway>,
    request: S3Request<ListObjectVersionsInput>,
) -> S3Result<ListObjectVersionsOutput> {
    let input = request.input;
    headers::check_version(input.version_id_marker.as_deref().filter(|marker| !marker.is_empty()))?;
    let (limit, encoding) = (page_limit(input.max_keys)?, Encoding::of(&input.encoding_type)?);
    let query = query(&input.prefix, &input.delimiter, &input.key_marker, limit);
    let page = page(gateway, &request.extensions, &input.bucket, query, encoding).await?;
    let version = |Object { key, size, last_modified, e_tag, owner, .. }| ObjectVersion {
        key,
        size,
        last_modified,
        e_tag,
        owner,
        version_id: Some("null".to_owned()),
        is_latest: Some(true),
        storage_class: Some(ObjectVersionStorageClass::from_static(ObjectVersionStorageClass::STANDARD)),
        ..Default::default()
    };
    Ok(ListObjectVersionsOutput {
        name: Some(input.bucket),
        prefix: encoding.or_empty(&input.prefix),
        delimiter: encoding.unless_empty(&input.delimiter),
        key_marker: encoding.or_empty(&input.key_marker),
        version_id_marker: input.version_id_marker.or(Some(String::new())),
        max_keys: input.max_keys.or(Some(PAGE_MAX)),
        is_truncated: Some(page.next.is_some()),
        next_key_marker: encoding.unless_empty(&page.next),
        next_version_id_marker: page.next.map(|_| "null".to_owned()),
        versions: Some(page.objects.into_iter().map(version).collect()),
        common_prefixes: Some(page.prefixes),
        encoding_type: input.encoding_type,
        ..Default::default()
    })
}

/// ListMultipartUploads.
pub async fn uploads(
    gateway: &Arc<Gateway>,
    request: S3Request<ListMultipartUploadsInput>,
) -> S3Result<ListMultipartUploadsOutput> {
    let input = request.input;
    let (limit, encoding) = (page_limit(input.max_uploads)?, Encoding::of(&input.encoding_type)?);
    let query = query(&input.prefix, &input.delimiter, &input.key_marker, limit);
    let all = gateway.in_bucket(&request.extensions, (&input.bucket, Right::Write), uploads::list).await?;
    let after_id = input.upload_id_marker.as_ref().filter(|id| !id.is_empty());
    let mut items: Vec<(&str, Option<&uploads::Listed>)> = Vec::new();
    for upload in all.iter().filter(|upload| upload.intent.key.starts_with(&query.prefix)) {
        let (key, after) = (upload.intent.key.as_str(), query.after.as_str());
        match query.common_prefix(key) {
            Some(common) if common > after && items.last().is_none_or(|last| last.0 != common) => {
                items.push((common, None))
            }
            None if key > after || (key == after && after_id.is_some_and(|id| upload.id > *id)) => {
                items.push((key, Some(upload)))
            }
            _ => {}
        }
    }
    let last = items[..limit.min(items.len())].last().filter(|_| items.len() > limit).copied();
    items.truncate(limit);
    let prefix = |(key, _): &(&str, _)| CommonPrefix { prefix: Some(encoding.apply(key)) };
    let describe = |upload: &uploads::Listed| MultipartUpload {
        key: Some(encoding.apply(&upload.intent.key)),
        upload_id: Some(upload.id.clone()),
        initiated: Some(upload.begun.into()),
        initiator: Some(Initiator {
            id: Some(upload.intent.user.clone()),
            display_name: Some(upload.intent.user.clone()),
        }),
        owner: Some(owner(&upload.intent.user)),
        storage_class: Some(StorageClass::from_static(StorageClass::STANDARD)),
        ..Default::default()
    };
    Ok(ListMultipartUploadsOutput {
        prefix: encoding.or_empty(&input.prefix),
        delimiter: encoding.unless_empty(&input.delimiter),
        key_marker: encoding.or_empty(&input.key_marker),
        max_uploads: Some(limit as i32),
        is_truncated: Some(last.is_some()),
        next_key_marker: last.map(|(key, _)| encoding.apply(key)),
        next_upload_id_marker: last.and_then(|(_, upload)| Some(upload?.id.clone())),
        common_prefixes: Some(items.iter().filter(|(_, upload)| upload.is_none()).map(prefix).collect()),
        uploads: Some(items.iter().filter_map(|(_, upload)| *upload).map(describe).collect()),
        bucket: Some(input.bucket),
        upload_id_marker: input.upload_id_marker,
        encoding_type: input.encoding_type,
        ..Default::default()
    })
}
