//! Verifies and decodes the body of a request as it arrives. Its data is authentic only once [`Payload::finish`] has succeeded.

use super::chunks::Chunks;
use super::presigned::UNSIGNED;
use super::v4::{CONTENT_SHA256, Chain, EMPTY_SHA256};
use crate::base::error::custom;
use crate::base::request::joined;
use base64::Engine;
use base64::prelude::BASE64_STANDARD;
use bytes::Bytes;
use daos_common::hex;
use http::{HeaderMap, StatusCode, header};
use ring::digest;
use s3s::{S3Result, s3_error};
use std::collections::VecDeque;

pub use super::chunks::Trailer;

/// How a body is signed.
pub enum Payload {
    /// Not at all.
    Unsigned,
    /// By its SHA-256: the one so far, and the one that was sent.
    Hashed(Box<digest::Context>, Vec<u8>),
    /// In the `aws-chunked` encoding.
    Chunked(Box<Chunks>),
}

impl Payload {
    /// Of a request with a presigned URL.
    ///
    /// # Errors
    /// InvalidArgument: the payload hash is none.
    pub(super) fn of_presigned(headers: &HeaderMap) -> S3Result<Payload> {
        Payload::plain(joined(headers, CONTENT_SHA256).as_deref().unwrap_or(UNSIGNED))
    }

    /// Of a request with an `Authorization` header. Its `Content-Length` becomes that of the decoded body.
    ///
    /// # Errors
    /// InvalidArgument: the payload hash is none; MissingContentLength.
    pub(super) fn of_signed(headers: &mut HeaderMap, chain: Chain) -> S3Result<Payload> {
        let chain = match joined(headers, CONTENT_SHA256).as_deref().unwrap_or(EMPTY_SHA256) {
            "STREAMING-AWS4-HMAC-SHA256-PAYLOAD" | "STREAMING-AWS4-HMAC-SHA256-PAYLOAD-TRAILER" => Some(chain),
            "STREAMING-UNSIGNED-PAYLOAD-TRAILER" => None,
            hash => return Payload::plain(hash),
        };
        let name = "x-amz-decoded-content-length";
        let length =
            headers.remove(name).ok_or_else(|| s3_error!(MissingContentLength, "The header {name} is missing."))?;
        headers.insert(header::CONTENT_LENGTH, length);
        Ok(Payload::Chunked(Box::new(Chunks::new(chain))))
    }

    fn plain(hash: &str) -> S3Result<Payload> {
        match hex::decode(hash).or_else(|| BASE64_STANDARD.decode(hash).ok()) {
            _ if hash == UNSIGNED => Ok(Payload::Unsigned),
            Some(sent) if sent.len() == digest::SHA256_OUTPUT_LEN => {
                Ok(Payload::Hashed(Box::new(digest::Context::new(&digest::SHA256)), sent))
            }
            _ => Err(s3_error!(InvalidArgument, "{CONTENT_SHA256} has to be a SHA-256 or {UNSIGNED}.")),
        }
    }

    /// Takes the next bytes of the body, and adds their data to `out`.
    ///
    /// # Errors
    /// IncompleteBody, SignatureDoesNotMatch: of a chunk.
    pub fn push(&mut self, bytes: Bytes, out: &mut VecDeque<Bytes>) -> S3Result<()> {
        match self {
            Payload::Unsigned => {}
            Payload::Hashed(hash, _) => hash.update(&bytes),
            Payload::Chunked(chunks) => return chunks.push(bytes, out),
        }
        out.push_back(bytes);
        Ok(())
    }

    /// The body has ended.
    ///
    /// # Errors
    /// XAmzContentSHA256Mismatch, IncompleteBody, SignatureDoesNotMatch.
    pub fn finish(self) -> S3Result<Trailer> {
        match self {
            Payload::Chunked(chunks) => chunks.finish(),
            Payload::Hashed(hash, sent) if hash.clone().finish().as_ref() != sent => {
                let message =
                    format!("The data doesn't have the signed SHA-256; send that or {UNSIGNED} in {CONTENT_SHA256}.");
                Err(custom(StatusCode::BAD_REQUEST, "XAmzContentSHA256Mismatch", message))
            }
            _ => Ok(Trailer::new()),
        }
    }
}
