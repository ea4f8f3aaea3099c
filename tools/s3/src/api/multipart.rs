//! Multipart uploads, up to their completion ([`super::completion`]).

use super::buckets::owner;
use super::call::Call;
use super::checksums::{self, Claims, with_checksum};
use super::gateway::Gateway;
use super::{headers, list, read, transfer};
use crate::base::error::{blocking, refuse};
use crate::store::bucket::{Right, Session};
use crate::store::conditions::Conditions;
use crate::store::draft::Draft;
use crate::store::key::Key;
use crate::store::object::Info;
use crate::store::record::{Algorithm, Attributes, Intent};
use crate::store::uploads::Upload;
use bytes::Bytes;
use futures_util::Stream;
use s3s::dto::*;
use s3s::{S3Request, S3Result, s3_error};
use std::sync::Arc;

/// Highest number of a part, as in S3.
const PARTS_MAX: i32 = 10_000;

/// Checks the number of a part.
///
/// # Errors
/// InvalidArgument.
pub fn part_number(number: i32) -> S3Result<u32> {
    match number {
        1..=PARTS_MAX => Ok(number as u32),
        _ => Err(s3_error!(InvalidArgument, "Parts have the numbers 1 to {PARTS_MAX}.")),
    }
}

/// CreateMultipartUpload.
pub async fn create(
    gateway: &Arc<Gateway>,
    request: S3Request<CreateMultipartUploadInput>,
) -> S3Result<CreateMultipartUploadOutput> {
    let CreateMultipartUploadInput { bucket, key, metadata, checksum_type, .. } = request.input;
    let (parsed, algorithm) = (Key::parse(&key)?, Claims::of(&request.headers)?.algorithm);
    let attributes = headers::attributes(&request.headers, metadata)?;
    let composite = match (checksum_type.as_ref().map(ChecksumType::as_str), algorithm) {
        (None, None | Some(Algorithm::Crc64Nvme)) | (Some(ChecksumType::FULL_OBJECT), Some(_)) => false,
        (None | Some(ChecksumType::COMPOSITE), Some(_)) => true,
        _ => {
            return Err(s3_error!(
                InvalidRequest,
                "A checksum type is COMPOSITE or FULL_OBJECT, and needs an algorithm."
            ));
        }
    };
    let begin = move |session: &Session| {
        if parsed.is_directory() {
            refuse!(InvalidArgument, "A key that ends in a slash is a directory, which holds no data.");
        }
        // What would refuse the object is told now.
        drop(Draft::new(session, &parsed, &Conditions::default())?);
        let intent = Intent { key: parsed.as_str().to_owned(), user: session.user.name.clone(), algorithm, composite };
        Upload::begin(session, intent, attributes)
    };
    Ok(CreateMultipartUploadOutput {
        upload_id: Some(gateway.in_bucket(&request.extensions, (&bucket, Right::Write), begin).await?),
        bucket: Some(bucket),
        key: Some(key),
        checksum_algorithm: algorithm.map(|algorithm| ChecksumAlgorithm::from_static(checksums::name(algorithm))),
        checksum_type: algorithm.map(|_| checksums::kind(composite)),
        ..Default::default()
    })
}

/// UploadPart.
pub async fn put_part(gateway: &Arc<Gateway>, mut request: S3Request<UploadPartInput>) -> S3Result<UploadPartOutput> {
    let data = (headers::payload_bytes(&request.headers)?, transfer::payload(request.input.body.take()));
    let UploadPartInput { bucket, key, upload_id, part_number, .. } = &request.input;
    let info = store_part(gateway, &request, [bucket, key, upload_id], *part_number, data).await?;
    let output = UploadPartOutput { e_tag: Some(ETag::Strong(info.etag)), ..Default::default() };
    Ok(with_checksum!(output, info.content.checksum))
}

/// UploadPartCopy.
pub async fn copy_part(
    gateway: &Arc<Gateway>,
    request: S3Request<UploadPartCopyInput>,
) -> S3Result<UploadPartCopyOutput> {
    let UploadPartCopyInput { bucket, key, upload_id, part_number, copy_source, copy_source_range, .. } =
        &request.input;
    let source = read::source(gateway, &request, copy_source).await?;
    let bytes = match copy_source_range.as_deref().map(Range::parse) {
        None => 0..source.info.size,
        Some(Ok(Range::Int { first, last: Some(last) })) if last < source.info.size => first..last + 1,
        Some(Ok(Range::Int { last: Some(_), .. })) => {
            return Err(s3_error!(InvalidRange, "The source has {} bytes.", source.info.size));
        }
        Some(_) => return Err(s3_error!(InvalidArgument, "x-amz-copy-source-range has the form bytes=FIRST-LAST.")),
    };
    let data = (headers::check_size(bytes.end - bytes.start)?, transfer::download(source, bytes));
    let info = store_part(gateway, &request, [bucket, key, upload_id], *part_number, data).await?;
    let (e_tag, last_modified) = (Some(ETag::Strong(info.etag)), Some(info.modified.into()));
    let result = with_checksum!(CopyPartResult { e_tag, last_modified, ..Default::default() }, info.content.checksum);
    Ok(UploadPartCopyOutput { copy_part_result: Some(result), ..Default::default() })
}

async fn store_part<T>(
    gateway: &Arc<Gateway>,
    request: &S3Request<T>,
    [bucket, key, id]: [&String; 3],
    number: i32,
    (size, data): (u64, impl Stream<Item = S3Result<Bytes>>),
) -> S3Result<Info> {
    let (number, mut claims, key, id) = (part_number(number)?, Claims::of(&request.headers)?, key.clone(), id.clone());
    let begin = move |session: &_| {
        let upload = Upload::open(session, &key, &id)?;
        Ok((Arc::new(upload.draft(&Conditions::default())?), upload))
    };
    let (draft, upload) = gateway.in_bucket(&request.extensions, (bucket, Right::Write), begin).await?;
    upload.intent.algorithm.map(|algorithm| claims.want(algorithm)).transpose()?;
    let content = transfer::upload(&draft, size, data, claims.hasher(gateway.config.md5_etags)).await?;
    claims.verify(&content, Call::of(&request.extensions)?.trailer.get())?;
    blocking(move || {
        let info = draft.finish(size, Attributes::default(), content)?;
        upload.add_part(number, &draft).map(|()| info)
    })
    .await
}

/// AbortMultipartUpload.
pub async fn abort(
    gateway: &Arc<Gateway>,
    request: S3Request<AbortMultipartUploadInput>,
) -> S3Result<AbortMultipartUploadOutput> {
    let AbortMultipartUploadInput { bucket, key, upload_id, .. } = request.input;
    let abort = move |session: &_| Upload::open(session, &key, &upload_id)?.abort();
    gateway.in_bucket(&request.extensions, (&bucket, Right::Write), abort).await.map(|()| Default::default())
}

/// ListParts.
pub async fn list_parts(gateway: &Arc<Gateway>, request: S3Request<ListPartsInput>) -> S3Result<ListPartsOutput> {
    let ListPartsInput { bucket, key, upload_id, max_parts, part_number_marker, .. } = request.input;
    let (limit, name) = (list::page_limit(max_parts)?, bucket.clone());
    let list = move |session: &_| {
        let upload = Upload::open(session, &key, &upload_id)?;
        let mut numbers = upload.numbers()?;
        numbers.retain(|number| i64::from(*number) > part_number_marker.unwrap_or(0).into());
        let is_truncated = numbers.len() > limit;
        numbers.truncate(limit);
        let describe = |(number, info): (&u32, Option<Info>)| {
            let Info { size, modified, etag, content, .. } = info?;
            let (e_tag, last_modified) = (Some(ETag::Strong(etag)), Some(modified.into()));
            let (part_number, size) = (Some(number.cast_signed()), Some(size.cast_signed()));
            Some(with_checksum!(
                Part { part_number, size, e_tag, last_modified, ..Default::default() },
                content.checksum
            ))
        };
        let Intent { user, algorithm, composite, .. } = &upload.intent;
        Ok(ListPartsOutput {
            parts: Some(numbers.iter().zip(upload.parts(&numbers)?).filter_map(describe).collect()),
            bucket: Some(name),
            key: Some(key),
            upload_id: Some(upload_id),
            max_parts: Some(limit as i32),
            is_truncated: Some(is_truncated),
            part_number_marker: part_number_marker.or(Some(0)),
            next_part_number_marker: numbers.last().map(|number| number.cast_signed()),
            initiator: Some(Initiator { id: Some(user.clone()), display_name: Some(user.clone()) }),
            owner: Some(owner(user)),
            storage_class: Some(StorageClass::from_static(StorageClass::STANDARD)),
            checksum_algorithm: algorithm.map(|algorithm| ChecksumAlgorithm::from_static(checksums::name(algorithm))),
            checksum_type: algorithm.map(|_| checksums::kind(*composite)),
            ..Default::default()
        })
    };
    gateway.in_bucket(&request.extensions, (&bucket, Right::Write), list).await
}
