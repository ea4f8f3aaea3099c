//! The gateway as the traits of s3s.

use super::call::Call;
use super::gateway::Gateway;
use super::{buckets, completion, guard, list, multipart, read, settings, write};
use crate::base::request::bucket_of_host;
use async_trait::async_trait;
use s3s::access::{S3Access, S3AccessContext};
use s3s::auth::SimpleAuth;
use s3s::config::{S3Config, StaticConfigProvider};
use s3s::dto::*;
use s3s::host::{S3Host, VirtualHost};
use s3s::service::{S3Service, S3ServiceBuilder};
use s3s::{S3, S3Request, S3Response, S3Result};
use std::sync::Arc;

/// Of a request's XML: enough for 10,000 parts with their checksums, or 1,000 keys.
const XML_BYTES_MAX: usize = 4 << 20;

/// What answers requests.
pub fn new(gateway: &Arc<Gateway>) -> S3Service {
    let (handler, mut config) = (Handler(gateway.clone()), S3Config::default());
    config.xml_max_body_size = XML_BYTES_MAX;
    // The gateway checks lengths itself, with its own messages.
    config.put_object_max_size = None;
    config.normalize_content_length = false;
    // As in S3, the parameter `x-id` decides nothing.
    config.operation_id_routing = false;
    let mut builder = S3ServiceBuilder::new(handler.clone());
    builder.set_config(Arc::new(StaticConfigProvider::new(Arc::new(config))));
    // It sees no signature, but calls `S3Access` only if it has this.
    builder.set_auth(SimpleAuth::new());
    builder.set_access(handler);
    if let Some(domain) = &gateway.config.domain {
        builder.set_host(Domain(domain.clone()));
    }
    builder.build()
}

/// The domain below which host names are buckets. Under any other name the bucket is in the path.
struct Domain(String);

impl S3Host for Domain {
    fn parse_host_header<'a>(&'a self, host: &'a str) -> S3Result<VirtualHost<'a>> {
        Ok(match bucket_of_host(host, &self.0) {
            Some(bucket) => VirtualHost::new(host).with_bucket(bucket),
            None => VirtualHost::new(host),
        })
    }
}

#[derive(Clone)]
struct Handler(Arc<Gateway>);

#[async_trait]
impl S3Access for Handler {
    async fn check(&self, request: &mut S3AccessContext<'_>) -> S3Result<()> {
        let call = Call::of(request.extensions_mut())?.clone();
        let operation = call.operation.get_or_init(|| request.s3_op().name().to_owned());
        guard::check_features(operation, request.method(), &call.uri, &call.headers)
    }
}

/// Implements the methods of [`S3`] by functions of the gateway and the request, which give an output or a whole response.
macro_rules! operations {
    ($($method:ident($input:ty) -> $output:ty = $function:path $(, $respond:path)?;)*) => {
        #[async_trait]
        impl S3 for Handler {
            $(async fn $method(&self, request: S3Request<$input>) -> S3Result<S3Response<$output>> {
                $function(&self.0, Call::restore(request)?).await$(.map($respond))?
            })*
        }
    };
}

operations! {
    list_buckets(ListBucketsInput) -> ListBucketsOutput = buckets::list, S3Response::new;
    create_bucket(CreateBucketInput) -> CreateBucketOutput = buckets::create, S3Response::new;
    head_bucket(HeadBucketInput) -> HeadBucketOutput = buckets::head, S3Response::new;
    delete_bucket(DeleteBucketInput) -> DeleteBucketOutput = buckets::delete, S3Response::new;
    get_bucket_location(GetBucketLocationInput) -> GetBucketLocationOutput = buckets::location, S3Response::new;
    get_bucket_acl(GetBucketAclInput) -> GetBucketAclOutput = settings::bucket_acl, S3Response::new;
    get_bucket_cors(GetBucketCorsInput) -> GetBucketCorsOutput = settings::cors, S3Response::new;
    get_bucket_encryption(GetBucketEncryptionInput) -> GetBucketEncryptionOutput = settings::encryption, S3Response::new;
    get_bucket_lifecycle_configuration(GetBucketLifecycleConfigurationInput) -> GetBucketLifecycleConfigurationOutput =
        settings::lifecycle, S3Response::new;
    get_bucket_policy(GetBucketPolicyInput) -> GetBucketPolicyOutput = settings::policy, S3Response::new;
    get_bucket_replication(GetBucketReplicationInput) -> GetBucketReplicationOutput = settings::replication, S3Response::new;
    get_bucket_request_payment(GetBucketRequestPaymentInput) -> GetBucketRequestPaymentOutput = settings::payment, S3Response::new;
    get_bucket_tagging(GetBucketTaggingInput) -> GetBucketTaggingOutput = settings::tags, S3Response::new;
    get_bucket_versioning(GetBucketVersioningInput) -> GetBucketVersioningOutput = settings::versioning, S3Response::new;
    get_object_acl(GetObjectAclInput) -> GetObjectAclOutput = settings::object_acl, S3Response::new;
    get_object_lock_configuration(GetObjectLockConfigurationInput) -> GetObjectLockConfigurationOutput =
        settings::object_lock, S3Response::new;
    list_objects(ListObjectsInput) -> ListObjectsOutput = list::objects, S3Response::new;
    list_objects_v2(ListObjectsV2Input) -> ListObjectsV2Output = list::objects_v2, S3Response::new;
    list_object_versions(ListObjectVersionsInput) -> ListObjectVersionsOutput = list::versions, S3Response::new;
    get_object(GetObjectInput) -> GetObjectOutput = read::get;
    head_object(HeadObjectInput) -> HeadObjectOutput = read::head;
    get_object_tagging(GetObjectTaggingInput) -> GetObjectTaggingOutput = read::tags, S3Response::new;
    put_object(PutObjectInput) -> PutObjectOutput = write::put;
    copy_object(CopyObjectInput) -> CopyObjectOutput = write::copy, S3Response::new;
    delete_object(DeleteObjectInput) -> DeleteObjectOutput = write::delete, S3Response::new;
    delete_objects(DeleteObjectsInput) -> DeleteObjectsOutput = write::delete_many, S3Response::new;
    create_multipart_upload(CreateMultipartUploadInput) -> CreateMultipartUploadOutput = multipart::create, S3Response::new;
    upload_part(UploadPartInput) -> UploadPartOutput = multipart::put_part, S3Response::new;
    upload_part_copy(UploadPartCopyInput) -> UploadPartCopyOutput = multipart::copy_part, S3Response::new;
    complete_multipart_upload(CompleteMultipartUploadInput) -> CompleteMultipartUploadOutput = completion::complete, S3Response::new;
    abort_multipart_upload(AbortMultipartUploadInput) -> AbortMultipartUploadOutput = multipart::abort, S3Response::new;
    list_parts(ListPartsInput) -> ListPartsOutput = multipart::list_parts, S3Response::new;
    list_multipart_uploads(ListMultipartUploadsInput) -> ListMultipartUploadsOutput = list::uploads, S3Response::new;
}
