//! The gateway as the traits of s3s.

use super::gateway::Gateway;
use super::{buckets, completion, guard, list, multipart, read, write};
use async_trait::async_trait;
use s3s::access::{S3Access, S3AccessContext};
use s3s::auth::{S3Auth, SecretKey};
use s3s::config::{S3Config, StaticConfigProvider};
use s3s::dto::*;
use s3s::host::{S3Host, VirtualHost};
use s3s::service::{S3Service, S3ServiceBuilder};
use s3s::{S3, S3Request, S3Response, S3Result, s3_error};
use std::sync::{Arc, OnceLock};

/// Of a request's XML: enough for 10,000 parts with their checksums, or 1,000 keys.
const XML_BYTES_MAX: usize = 4 << 20;

/// An extension of a request, in which its user's name is left for the log.
#[derive(Clone, Default)]
pub struct Signer(pub Arc<OnceLock<String>>);

/// What answers requests.
pub fn new(gateway: &Arc<Gateway>) -> S3Service {
    let (handler, mut config) = (Handler(gateway.clone()), S3Config::default());
    config.xml_max_body_size = XML_BYTES_MAX;
    let mut builder = S3ServiceBuilder::new(handler.clone());
    builder.set_config(Arc::new(StaticConfigProvider::new(Arc::new(config))));
    builder.set_auth(handler.clone());
    builder.set_access(handler);
    if let Some(domain) = &gateway.config.domain {
        builder.set_host(Domain(format!(".{domain}")));
    }
    builder.build()
}

/// The domain below which host names are buckets, with a dot before it. Under any other name the bucket is in the path.
struct Domain(String);

impl S3Host for Domain {
    fn parse_host_header<'a>(&'a self, host: &'a str) -> S3Result<VirtualHost<'a>> {
        let name = host.rsplit_once(':').map_or(host, |(name, _)| name).to_ascii_lowercase();
        Ok(match name.strip_suffix(&self.0) {
            Some(bucket) => VirtualHost::new(host).with_bucket(bucket.to_owned()),
            None => VirtualHost::new(host),
        })
    }
}

#[derive(Clone)]
struct Handler(Arc<Gateway>);

#[async_trait]
impl S3Auth for Handler {
    async fn get_secret_key(&self, access_key: &str) -> S3Result<SecretKey> {
        let secret = self.0.keys.get().get(access_key).map(|grant| grant.secret.clone());
        secret.ok_or_else(|| s3_error!(InvalidAccessKeyId, "The gateway has no such access key."))
    }
}

#[async_trait]
impl S3Access for Handler {
    async fn check(&self, request: &mut S3AccessContext<'_>) -> S3Result<()> {
        let user = self.0.user_name(request.credentials())?;
        request.extensions_mut().get::<Signer>().map(|signer| signer.0.set(user));
        guard::check_coverage(request.uri(), request.headers())?;
        guard::check_features(request.s3_op().name(), request.uri(), request.headers())
    }
}

/// Implements the methods of [`S3`] by functions of the gateway and the request, which give an output or a whole response.
macro_rules! operations {
    ($($method:ident($input:ty) -> $output:ty = $function:path $(, $respond:path)?;)*) => {
        #[async_trait]
        impl S3 for Handler {
            $(async fn $method(&self, request: S3Request<$input>) -> S3Result<S3Response<$output>> {
                $function(&self.0, request).await$(.map($respond))?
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
    get_bucket_versioning(GetBucketVersioningInput) -> GetBucketVersioningOutput = buckets::versioning, S3Response::new;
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
