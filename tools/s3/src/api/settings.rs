//! Settings that clients ask for on their own and that can't be made here. The answers are S3's for a new bucket.

use super::buckets::owner;
use super::gateway::Gateway;
use super::read;
use crate::store::bucket::Right;
use http::Extensions;
use s3s::dto::*;
use s3s::{S3Request, S3Result, s3_error};
use std::sync::Arc;

/// Defines operations that have one answer for every bucket that the user may use.
macro_rules! constant {
    ($($name:ident($input:ty) -> $output:ty = $answer:expr;)*) => {
        $(pub async fn $name(gateway: &Arc<Gateway>, request: S3Request<$input>) -> S3Result<$output> {
            gateway.in_bucket(&request.extensions, (&request.input.bucket, Right::Either), |_| Ok(())).await?;
            $answer
        })*
    };
}

constant! {
    cors(GetBucketCorsInput) -> GetBucketCorsOutput = Err(s3_error!(NoSuchCORSConfiguration));
    encryption(GetBucketEncryptionInput) -> GetBucketEncryptionOutput =
        Err(s3_error!(ServerSideEncryptionConfigurationNotFoundError));
    lifecycle(GetBucketLifecycleConfigurationInput) -> GetBucketLifecycleConfigurationOutput =
        Err(s3_error!(NoSuchLifecycleConfiguration));
    object_lock(GetObjectLockConfigurationInput) -> GetObjectLockConfigurationOutput =
        Err(s3_error!(ObjectLockConfigurationNotFoundError));
    payment(GetBucketRequestPaymentInput) -> GetBucketRequestPaymentOutput =
        Ok(GetBucketRequestPaymentOutput { payer: Some(Payer::from_static(Payer::BUCKET_OWNER)) });
    policy(GetBucketPolicyInput) -> GetBucketPolicyOutput = Err(s3_error!(NoSuchBucketPolicy));
    replication(GetBucketReplicationInput) -> GetBucketReplicationOutput =
        Err(s3_error!(ReplicationConfigurationNotFoundError));
    tags(GetBucketTaggingInput) -> GetBucketTaggingOutput = Err(s3_error!(NoSuchTagSet));
    versioning(GetBucketVersioningInput) -> GetBucketVersioningOutput = Ok(Default::default());
}

/// GetBucketAcl.
pub async fn bucket_acl(gateway: &Arc<Gateway>, request: S3Request<GetBucketAclInput>) -> S3Result<GetBucketAclOutput> {
    acl(gateway, &request.extensions, &request.input.bucket).await
}

/// GetObjectAcl.
pub async fn object_acl(gateway: &Arc<Gateway>, request: S3Request<GetObjectAclInput>) -> S3Result<GetObjectAclOutput> {
    let GetObjectAclInput { bucket, key, version_id, .. } = &request.input;
    read::open(gateway, &request, (bucket, key), version_id.as_deref()).await?;
    let GetBucketAclOutput { grants, owner } = acl(gateway, &request.extensions, bucket).await?;
    Ok(GetObjectAclOutput { grants, owner, request_charged: None })
}

/// What S3 tells where its ACLs are disabled and rights are given otherwise: the bucket's owner has full control.
async fn acl(gateway: &Arc<Gateway>, extensions: &Extensions, bucket: &str) -> S3Result<GetBucketAclOutput> {
    let owner =
        gateway.in_bucket(extensions, (bucket, Right::Either), |session| Ok(owner(session.owner_name()))).await?;
    let (Owner { id, display_name }, type_) = (owner.clone(), Type::from_static(Type::CANONICAL_USER));
    let grantee = Some(Grantee { id, display_name, type_, email_address: None, uri: None });
    let grant = Grant { grantee, permission: Some(Permission::from_static(Permission::FULL_CONTROL)) };
    Ok(GetBucketAclOutput { grants: Some(vec![grant]), owner: Some(owner) })
}
