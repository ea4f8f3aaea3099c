//! The S3 operations, behind s3s, which parses requests and writes answers.

mod buckets;
pub mod call;
pub mod checksums;
mod completion;
pub mod gateway;
pub mod guard;
mod headers;
mod list;
mod multipart;
mod read;
pub mod service;
mod settings;
mod transfer;
mod write;
