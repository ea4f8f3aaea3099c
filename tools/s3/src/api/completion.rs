//! CompleteMultipartUpload: the parts are copied into one file, since a mount has to see one.
//!
//! Cost: the object is read and written once more, and takes twice its space until the parts are removed. The copy goes on when the
//! client goes away, and a repeated request finds the object.

use super::checksums::{self, Claims, Hasher, field, with_checksum};
use super::gateway::Gateway;
use super::{headers, multipart, transfer};
use crate::base::error::{Error, Result, blocking, refuse};
use crate::store::bucket::{Right, Session};
use crate::store::conditions::Conditions;
use crate::store::draft::Draft;
use crate::store::object::{Info, Object};
use crate::store::record::{Checksum, Content};
use crate::store::uploads::Upload;
use futures_util::{FutureExt, StreamExt, TryStreamExt, stream};
use s3s::dto::{CompleteMultipartUploadInput, CompleteMultipartUploadOutput, CompletedPart, ETag};
use s3s::{S3Error, S3ErrorCode, S3Request, S3Result, s3_error};
use std::sync::Arc;
use std::time::Duration;

/// Of each part but the last, as in S3.
const PART_BYTES_MIN: u64 = 5 << 20;
/// Of an object, as in S3.
const OBJECT_BYTES_MAX: u64 = 5 << 40;
/// Runs of parts of one size that a record keeps.
const RUNS_MAX: usize = 256;
/// After this time the status 200 is sent, and white space until the result or the error, as S3 does against timeouts.
const SILENCE_LIMIT: Duration = Duration::from_secs(5);

/// A completion whose list of parts has been checked.
struct Plan {
    upload: Arc<Upload>,
    draft: Arc<Draft>,
    parts: Vec<(u32, Info)>,
    size: u64,
    conditions: Conditions,
}

enum Begun {
    Planned(Plan),
    /// By an earlier request.
    Done(Info),
}

/// CompleteMultipartUpload.
pub async fn complete(
    gateway: &Arc<Gateway>,
    request: S3Request<CompleteMultipartUploadInput>,
) -> S3Result<CompleteMultipartUploadOutput> {
    let (conditions, claims) = (headers::conditions(&request.headers, ""), Claims::of(&request.headers)?);
    let (bucket, key, id) = (request.input.bucket.clone(), request.input.key.clone(), request.input.upload_id.clone());
    let begin = move |session: &Session| {
        let input = request.input;
        let begun = match plan(session, &input, conditions) {
            Err(error) => Begun::Done(completed_before(session, &input.key, &input.upload_id, error)?),
            Ok(plan) => Begun::Planned(plan),
        };
        Ok((begun, session.clone()))
    };
    let (begun, session) = gateway.in_bucket(&request.extensions, (&bucket, Right::Write), begin).await?;
    let mut task = tokio::spawn(async move {
        let done = match begun {
            Begun::Planned(plan) => assemble(plan, claims).await,
            Begun::Done(info) => Ok(info),
        };
        let sought = key.clone();
        let info = match done {
            Ok(info) => info,
            Err(error) => blocking(move || completed_before(&session, &sought, &id, error.into())).await?,
        };
        let output = CompleteMultipartUploadOutput {
            location: Some(format!("/{bucket}/{}", urlencoding::encode(&key))),
            bucket: Some(bucket),
            key: Some(key),
            e_tag: Some(ETag::Strong(info.etag)),
            checksum_type: info.content.checksum.as_ref().map(|it| checksums::kind(it.value.contains('-'))),
            ..Default::default()
        };
        Ok(with_checksum!(output, info.content.checksum))
    })
    .map(|joined| joined.map_err(S3Error::internal_error)?);
    match tokio::time::timeout(SILENCE_LIMIT, &mut task).await {
        Ok(result) => result,
        Err(_) => Ok(CompleteMultipartUploadOutput { future: Some(task.boxed()), ..Default::default() }),
    }
}

/// The object, if a completion has failed only because another has made it of the same upload.
fn completed_before(session: &Session, key: &str, id: &str, error: Error) -> Result<Info> {
    use S3ErrorCode::{InvalidPart, NoSuchUpload, OperationAborted, PreconditionFailed};
    let error = S3Error::from(error);
    let may_be = matches!(error.code(), NoSuchUpload | InvalidPart | OperationAborted | PreconditionFailed);
    let found = may_be.then(|| Object::open(session, key).ok()).flatten();
    found.map(|object| object.info).filter(|info| info.content.upload_id.as_deref() == Some(id)).ok_or(error.into())
}

fn plan(session: &Session, input: &CompleteMultipartUploadInput, conditions: Conditions) -> Result<Plan> {
    let upload = Upload::open(session, &input.key, &input.upload_id)?;
    let listed = input.multipart_upload.as_ref().and_then(|list| list.parts.as_deref()).unwrap_or_default();
    if listed.is_empty() {
        refuse!(MalformedXML, "The list of parts is empty.");
    }
    let numbers = listed.iter().map(|part| multipart::part_number(part.part_number.unwrap_or(0)));
    let numbers = numbers.collect::<S3Result<Vec<u32>>>()?;
    if !numbers.is_sorted_by(|one, next| one < next) {
        refuse!(InvalidPartOrder, "The numbers of the parts have to ascend.");
    }
    let mut parts = Vec::with_capacity(numbers.len());
    for ((number, listed), stored) in numbers.iter().zip(listed).zip(upload.parts(&numbers)?) {
        let Some(stored) = stored.filter(|stored| is_same(listed.clone(), stored)) else {
            refuse!(InvalidPart, "No part {number} with this ETag and checksum was uploaded.")
        };
        parts.push((*number, stored));
    }
    if let Some((number, _)) = parts.iter().rev().skip(1).find(|(_, part)| part.size < PART_BYTES_MIN) {
        refuse!(EntityTooSmall, "Part {number} has less than 5 MiB, and isn't the last.");
    }
    let size = parts.iter().fold(0, |sum: u64, (_, part)| sum.saturating_add(part.size));
    if size > OBJECT_BYTES_MAX {
        refuse!(EntityTooLarge, "An upload has at most 5 TiB.");
    }
    if input.mpu_object_size.is_some_and(|claimed| claimed != size.cast_signed()) {
        refuse!(InvalidRequest, "The parts have {size} bytes, not those of x-amz-mp-object-size.");
    }
    if input.checksum_type.as_ref().is_some_and(|kind| *kind != checksums::kind(upload.intent.composite)) {
        refuse!(BadDigest, "The upload was begun with another checksum type.");
    }
    let draft = Arc::new(upload.draft(&conditions)?);
    Ok(Plan { upload: Arc::new(upload), draft, parts, size, conditions })
}

fn is_same(mut listed: CompletedPart, stored: &Info) -> bool {
    let claim = |algorithm| Some(Checksum { algorithm, value: field!(listed, algorithm).take()? });
    checksums::algorithms().filter_map(claim).all(|claimed| Some(claimed) == stored.content.checksum)
        && listed.e_tag.is_some_and(|etag| etag.value() == stored.etag)
}

async fn assemble(Plan { upload, draft, parts, size, conditions }: Plan, mut claims: Claims) -> S3Result<Info> {
    upload.intent.algorithm.map(|algorithm| claims.want(algorithm)).transpose()?;
    let composite = claims.algorithm.filter(|_| upload.intent.composite);
    let wanted: Vec<_> = parts.iter().map(|(number, part)| (upload.clone(), *number, part.etag.clone())).collect();
    let open = |(upload, number, etag): (Arc<Upload>, u32, String)| blocking(move || upload.open_part(number, &etag));
    let read = |part: Object| {
        let size = part.info.size;
        transfer::download(Arc::new(part), 0..size)
    };
    let data = stream::iter(wanted).then(open).map_ok(read).try_flatten().boxed();
    let hasher = Hasher::of(claims.algorithm.filter(|_| composite.is_none()));
    let whole = transfer::upload(&draft, size, data, hasher).await?.checksum;
    let contents: Vec<&Content> = parts.iter().map(|(_, part)| &part.content).collect();
    let checksum = whole.or_else(|| checksums::composite(composite?, &contents));
    // Clients send a composite checksum with its count or without.
    let is_claimed = |claimed: &str| {
        checksum
            .as_ref()
            .is_some_and(|it| [&it.value, it.value.split('-').next().unwrap_or_default()].contains(&claimed))
    };
    if !claims.value.as_deref().is_none_or(is_claimed) {
        return Err(s3_error!(BadDigest, "The parts don't have the checksum that was sent."));
    }
    let runs: Vec<_> =
        parts.chunk_by(|one, next| one.1.size == next.1.size).map(|run| (run[0].1.size, run.len() as u32)).collect();
    let (etag, parts) = (checksums::multipart_etag(&contents), if runs.len() > RUNS_MAX { Vec::new() } else { runs });
    let content = Content { etag, checksum, upload_id: Some(upload.id.clone()), parts };
    blocking(move || {
        let info = draft.finish(size, upload.attributes(), content)?;
        upload.complete(&draft, &conditions).map(|()| info)
    })
    .await
}
