//! PutObject, CopyObject, DeleteObject and DeleteObjects.

use super::call::Call;
use super::checksums::{self, Claims, with_checksum};
use super::gateway::Gateway;
use super::{headers, read, transfer};
use crate::base::error::blocking;
use crate::store::bucket::Right;
use crate::store::conditions::Conditions;
use crate::store::draft::{self, Draft};
use crate::store::key::Key;
use crate::store::object::{EMPTY_ETAG, Info};
use crate::store::record::{Attributes, Content};
use crate::store::removal;
use bytes::Bytes;
use futures_util::{Stream, TryStreamExt};
use http::HeaderMap;
use s3s::dto::*;
use s3s::{S3Error, S3Request, S3Response, S3Result, s3_error};
use std::sync::Arc;
use std::time::SystemTime;

/// Keys of one DeleteObjects, as in S3.
const DELETED_MAX: usize = 1000;

/// An object that is to be stored.
struct NewObject {
    bucket: String,
    key: Key,
    size: u64,
    attributes: Attributes,
    claims: Claims,
}

/// PutObject.
pub async fn put(
    gateway: &Arc<Gateway>,
    mut request: S3Request<PutObjectInput>,
) -> S3Result<S3Response<PutObjectOutput>> {
    let new = NewObject {
        bucket: request.input.bucket.clone(),
        key: Key::parse(&request.input.key)?,
        size: headers::payload_bytes(&request.headers)?,
        attributes: headers::attributes(&request.headers, request.input.metadata.take())?,
        claims: Claims::of(&request.headers)?,
    };
    let body = transfer::payload(request.input.body.take());
    let (info, mut told) = (store(gateway, &request, new, body).await?, HeaderMap::new());
    info.content.checksum.iter().for_each(|checksum| checksums::tell(checksum, &mut told));
    Ok(S3Response::with_headers(PutObjectOutput { e_tag: Some(ETag::Strong(info.etag)), ..Default::default() }, told))
}

/// CopyObject. The bytes go through the gateway.
pub async fn copy(gateway: &Arc<Gateway>, request: S3Request<CopyObjectInput>) -> S3Result<CopyObjectOutput> {
    let CopyObjectInput { bucket, key, copy_source, metadata, metadata_directive, .. } = &request.input;
    let source = read::source(gateway, &request, copy_source).await?;
    let mut claims = Claims::of(&request.headers)?;
    let is_itself =
        matches!(copy_source, CopySource::Bucket { bucket: from, key: of, .. } if **from == **bucket && **of == **key);
    let attributes = match metadata_directive.as_ref().map_or(MetadataDirective::COPY, |it| it.as_str()) {
        MetadataDirective::REPLACE => headers::attributes(&request.headers, metadata.clone())?,
        MetadataDirective::COPY if is_itself && claims.algorithm.is_none() => {
            return Err(s3_error!(InvalidRequest, "A copy of an object to itself has to replace its metadata."));
        }
        MetadataDirective::COPY => source.info.attributes.clone(),
        _ => return Err(s3_error!(InvalidArgument, "x-amz-metadata-directive is COPY or REPLACE.")),
    };
    claims.algorithm = claims.algorithm.or(source.info.content.checksum.as_ref().map(|it| it.algorithm));
    let size = headers::check_size(source.info.size)?;
    let new = NewObject { bucket: bucket.clone(), key: Key::parse(key)?, size, attributes, claims };
    let info = store(gateway, &request, new, transfer::download(source, 0..size)).await?;
    let (e_tag, last_modified) = (Some(ETag::Strong(info.etag)), Some(info.modified.into()));
    let result = with_checksum!(CopyObjectResult { e_tag, last_modified, ..Default::default() }, info.content.checksum);
    Ok(CopyObjectOutput { copy_object_result: Some(result), ..Default::default() })
}

/// Stores a stream under a key, whole or not at all.
async fn store<T>(
    gateway: &Arc<Gateway>,
    request: &S3Request<T>,
    NewObject { bucket, key, size, attributes, claims }: NewObject,
    data: impl Stream<Item = S3Result<Bytes>>,
) -> S3Result<Info> {
    let (conditions, trailer) = (headers::conditions(&request.headers, ""), &Call::of(&request.extensions)?.trailer);
    let (hasher, place) = (claims.hasher(gateway.config.md5_etags), (bucket.as_str(), Right::Write));
    if key.is_directory() {
        if size > 0
            || std::pin::pin!(data.try_filter(|it| std::future::ready(!it.is_empty()))).try_next().await?.is_some()
        {
            return Err(s3_error!(InvalidArgument, "A key that ends in a slash is a directory, which holds no data."));
        }
        claims.verify(&hasher.finish(), trailer.get())?;
        let put = move |session: &_| {
            draft::put_marker(session, &key, &attributes, &conditions)?;
            let (etag, uid, content) = (EMPTY_ETAG.to_owned(), session.user.ids.uid, Content::default());
            Ok(Info { size, modified: SystemTime::now(), etag, uid, attributes, content })
        };
        return gateway.in_bucket(&request.extensions, place, put).await;
    }
    let begin = move |session: &_| Ok((Arc::new(Draft::of_size(session, &key, &conditions, size)?), key, conditions));
    let (draft, key, conditions) = gateway.in_bucket(&request.extensions, place, begin).await?;
    let content = transfer::upload(&draft, size, data, hasher).await?;
    claims.verify(&content, trailer.get())?;
    blocking(move || {
        let info = draft.finish(size, attributes, content)?;
        draft.publish(&key, &conditions, |_| Ok(())).map(|()| info)
    })
    .await
}

/// DeleteObject.
pub async fn delete(gateway: &Arc<Gateway>, request: S3Request<DeleteObjectInput>) -> S3Result<DeleteObjectOutput> {
    let DeleteObjectInput { bucket, key, version_id, .. } = request.input;
    headers::check_version(version_id.as_deref())?;
    let conditions = headers::conditions(&request.headers, "");
    let remove = move |session: &_| removal::remove(session, &key, &conditions);
    gateway.in_bucket(&request.extensions, (&bucket, Right::Write), remove).await.map(|()| Default::default())
}

/// DeleteObjects.
pub async fn delete_many(
    gateway: &Arc<Gateway>,
    request: S3Request<DeleteObjectsInput>,
) -> S3Result<DeleteObjectsOutput> {
    let DeleteObjectsInput { bucket, delete: Delete { objects, quiet }, .. } = request.input;
    if objects.len() > DELETED_MAX {
        return Err(s3_error!(MalformedXML, "One request deletes at most {DELETED_MAX} objects."));
    }
    let remove_all = move |session: &_| {
        let remove = |object: &ObjectIdentifier| {
            headers::check_version(object.version_id.as_deref())?;
            if object.size.is_some() || object.last_modified_time.is_some() {
                return Err(s3_error!(NotImplemented, "Of the conditions, only ETag is implemented."));
            }
            let matches = object.e_tag.as_ref().map(|etag| etag.value().to_owned());
            removal::remove(session, &object.key, &Conditions { matches, ..Default::default() }).map_err(S3Error::from)
        };
        let (mut deleted, mut errors) = (Vec::new(), Vec::new());
        for object in objects {
            let (removed, key, version_id) = (remove(&object), Some(object.key), object.version_id);
            match removed {
                Ok(()) if quiet == Some(true) => {}
                Ok(()) => deleted.push(DeletedObject { key, version_id, ..Default::default() }),
                Err(error) => {
                    let (code, message) = (Some(error.code().as_str().to_owned()), error.message().map(str::to_owned));
                    errors.push(Error { code, key, message, version_id });
                }
            }
        }
        Ok(DeleteObjectsOutput { deleted: Some(deleted), errors: Some(errors), ..Default::default() })
    };
    gateway.in_bucket(&request.extensions, (&bucket, Right::Write), remove_all).await
}
