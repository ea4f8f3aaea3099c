//! Operations on buckets. The gateway has one location, which goes by whatever region a request is signed for.

use super::call::Call;
use super::gateway::Gateway;
use crate::store::bucket::Right;
use s3s::dto::*;
use s3s::{S3ErrorCode, S3Request, S3Result, s3_error};
use std::sync::Arc;

/// The region that has no location constraint, and where making one's own bucket again succeeds.
const FIRST_REGION: &str = "us-east-1";
const LISTED_MAX: i32 = 10_000;

/// A user as the owner of something.
pub fn owner(name: &str) -> Owner {
    Owner { id: Some(name.to_owned()), display_name: Some(name.to_owned()) }
}

fn region<T>(request: &S3Request<T>) -> &str {
    let signed = Call::of(&request.extensions).ok().map(|call| call.signer.region.as_str());
    // `US` is its former name.
    signed.filter(|region| !matches!(*region, "" | "US")).unwrap_or(FIRST_REGION)
}

/// ListBuckets.
pub async fn list(gateway: &Arc<Gateway>, request: S3Request<ListBucketsInput>) -> S3Result<ListBucketsOutput> {
    let ListBucketsInput { prefix, continuation_token: after, max_buckets, .. } = request.input;
    let limit = match max_buckets {
        None => usize::MAX,
        Some(limit @ 1..=LISTED_MAX) => limit as usize,
        Some(_) => return Err(s3_error!(InvalidArgument, "max-buckets is 1 to {LISTED_MAX}.")),
    };
    let list = move |gateway: &Gateway, user| {
        let (stem, after) = (prefix.as_deref().unwrap_or_default(), after.as_deref().unwrap_or_default());
        let wanted = |name: &str| name.starts_with(stem) && name > after;
        let mut found = gateway.buckets.list(&user, wanted, limit.saturating_add(1))?;
        let continuation_token = (found.len() > limit).then(|| found[limit - 1].0.clone());
        found.truncate(limit);
        let bucket = |(name, made): (_, std::time::SystemTime)| Bucket {
            name: Some(name),
            creation_date: Some(made.into()),
            ..Bucket::default()
        };
        let buckets = Some(found.into_iter().map(bucket).collect());
        Ok(ListBucketsOutput { buckets, continuation_token, owner: Some(owner(&user.name)), prefix })
    };
    gateway.for_user(&request.extensions, list).await
}

/// CreateBucket.
pub async fn create(gateway: &Arc<Gateway>, request: S3Request<CreateBucketInput>) -> S3Result<CreateBucketOutput> {
    let (name, wanted) = (request.input.bucket.clone(), request.input.create_bucket_configuration.as_ref());
    if wanted.is_some_and(|wanted| wanted.bucket.is_some() || wanted.location.is_some()) {
        return Err(s3_error!(NotImplemented, "Directory buckets aren't implemented."));
    }
    let location = wanted.and_then(|wanted| wanted.location_constraint.as_ref()).map_or("", |it| it.as_str());
    if !location.is_empty() && location != region(&request) {
        return Err(s3_error!(InvalidLocationConstraint, "The only location is the region of the request."));
    }
    let output = CreateBucketOutput { location: Some(format!("/{name}")), bucket_arn: None };
    match gateway.for_user(&request.extensions, move |gateway, user| gateway.buckets.create(&name, &user)).await {
        Err(error) if *error.code() == S3ErrorCode::BucketAlreadyOwnedByYou && region(&request) == FIRST_REGION => {}
        made => made?,
    }
    Ok(output)
}

/// DeleteBucket.
pub async fn delete(gateway: &Arc<Gateway>, request: S3Request<DeleteBucketInput>) -> S3Result<DeleteBucketOutput> {
    let name = request.input.bucket;
    gateway.for_user(&request.extensions, move |gateway, user| gateway.buckets.destroy(&name, &user)).await?;
    Ok(DeleteBucketOutput {})
}

/// HeadBucket.
pub async fn head(gateway: &Arc<Gateway>, request: S3Request<HeadBucketInput>) -> S3Result<HeadBucketOutput> {
    gateway.in_bucket(&request.extensions, (&request.input.bucket, Right::Either), |_| Ok(())).await?;
    Ok(HeadBucketOutput { bucket_region: Some(region(&request).to_owned()), ..Default::default() })
}

/// GetBucketLocation.
pub async fn location(
    gateway: &Arc<Gateway>,
    request: S3Request<GetBucketLocationInput>,
) -> S3Result<GetBucketLocationOutput> {
    gateway.in_bucket(&request.extensions, (&request.input.bucket, Right::Either), |_| Ok(())).await?;
    let region = Some(region(&request)).filter(|region| *region != FIRST_REGION);
    Ok(GetBucketLocationOutput { location_constraint: region.map(|region| region.to_owned().into()) })
}
