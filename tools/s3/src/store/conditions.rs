//! Conditional requests (RFC 9110, section 13), as S3 evaluates them.

use super::object::Info;
use s3s::dto::Timestamp;
use s3s::{S3Result, s3_error};
use std::time::{Duration, UNIX_EPOCH};

/// The conditions of a request. The first two are lists of ETags as in a header, or `*`.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct Conditions {
    /// `If-Match`.
    pub matches: Option<String>,
    /// `If-None-Match`.
    pub none_matches: Option<String>,
    /// `If-Modified-Since`.
    pub modified_since: Option<Timestamp>,
    /// `If-Unmodified-Since`.
    pub unmodified_since: Option<Timestamp>,
}

impl Conditions {
    /// Whether there are none.
    pub fn is_empty(&self) -> bool {
        *self == Conditions::default()
    }

    /// Whether the object is the one that the client expects. An ETag takes precedence over a date.
    pub fn is_expected(&self, info: &Info) -> bool {
        match (&self.matches, &self.unmodified_since) {
            (Some(list), _) => tags(list).any(|tag| tag == "*" || tag.trim_matches('"') == info.etag),
            (None, since) => since.as_ref().is_none_or(|since| last_modified(info) <= *since),
        }
    }

    /// Whether the object is another than the client has.
    pub fn is_new(&self, info: &Info) -> bool {
        let is_known = |tag: &str| tag == "*" || tag.trim_start_matches("W/").trim_matches('"') == info.etag;
        match (&self.none_matches, &self.modified_since) {
            (Some(list), _) => !tags(list).any(is_known),
            (None, since) => since.as_ref().is_none_or(|since| last_modified(info) > *since),
        }
    }

    /// Checks what a write replaces, or what a copy reads.
    ///
    /// # Errors
    /// PreconditionFailed; NoSuchKey: `If-Match` finds no object.
    pub fn check(&self, found: Option<&Info>) -> S3Result<()> {
        match found {
            None if self.matches.is_some() => Err(s3_error!(NoSuchKey)),
            Some(info) if !self.is_expected(info) || !self.is_new(info) => Err(s3_error!(PreconditionFailed)),
            _ => Ok(()),
        }
    }
}

fn tags(list: &str) -> impl Iterator<Item = &str> {
    list.split(',').map(str::trim)
}

/// The time of an object in whole seconds, as headers have it.
pub fn last_modified(info: &Info) -> Timestamp {
    let seconds = info.modified.duration_since(UNIX_EPOCH).unwrap_or_default().as_secs();
    (UNIX_EPOCH + Duration::from_secs(seconds)).into()
}
