//! Object keys that are paths: names between slashes. A key that ends in a slash names a directory.

use crate::base::error::{Result, refuse};
use daos_dfs::layout::entry::NAME_MAX;

/// Longest key, as in S3.
const KEY_BYTES_MAX: usize = 1024;
/// Directory in a bucket's root that has the drafts and the multipart uploads.
pub const STAGING: &str = ".s3-uploads";
/// Names in the root that are no objects: ours, that of the `object_store` crate, and the snapshots of mounts.
const RESERVED: [&str; 3] = [STAGING, ".object-store-uploads", ".snap"];

/// A key that stays inside its bucket, and that no other key is another spelling of.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct Key(String);

impl Key {
    /// Checks a key.
    ///
    /// # Errors
    /// KeyTooLongError, InvalidArgument: no file can have it.
    pub fn parse(text: &str) -> Result<Key> {
        let key = Key(text.to_owned());
        if text.len() > KEY_BYTES_MAX || key.names().any(|name| name.len() > NAME_MAX) {
            refuse!(KeyTooLongError, "A key has at most {KEY_BYTES_MAX} bytes, and {NAME_MAX} between two slashes.");
        }
        if key.names().any(|name| matches!(name, "" | "." | "..") || name.contains('\0')) {
            refuse!(InvalidArgument, "A key is a path: no part between slashes may be empty, . or .., or hold a NUL.");
        }
        if let Some(name) = key.names().next().filter(|name| RESERVED.contains(name)) {
            refuse!(InvalidArgument, "The name {name} is reserved at the top of a bucket.");
        }
        Ok(key)
    }

    /// As it was given.
    pub fn as_str(&self) -> &str {
        &self.0
    }

    /// Whether it ends in a slash.
    pub fn is_directory(&self) -> bool {
        self.0.ends_with('/')
    }

    /// Its names, from the root down.
    fn names(&self) -> impl DoubleEndedIterator<Item = &str> {
        self.0.strip_suffix('/').unwrap_or(&self.0).split('/')
    }

    /// The path of the directory above it.
    pub fn parent(&self) -> &[u8] {
        &self.0.as_bytes()[..self.0.len() - self.name().len() - usize::from(self.is_directory())]
    }

    /// Its last name.
    pub fn name(&self) -> &[u8] {
        self.names().next_back().unwrap_or_default().as_bytes()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Aim: what a path would read as something else is refused, and what only looks like that is not.
    #[test]
    fn keys_are_plain_paths() {
        let long = "x".repeat(NAME_MAX + 1);
        for text in ["", "/", "/a", "a//b", "a//", ".", "..", "a/../b", "a/./", "a\0", ".s3-uploads/x", &long] {
            assert!(Key::parse(text).is_err(), "{text:?}");
        }
        for text in ["a", "a/", "...", "..a/b..", "a/.s3-uploads", "a\\..\\b", "%2e%2e/x", &long[1..]] {
            assert_eq!(Key::parse(text).unwrap().as_str(), text);
        }
        let key = Key::parse("a/b/c/").unwrap();
        assert_eq!((key.parent(), key.name(), key.is_directory()), (&b"a/b/"[..], &b"c"[..], true));
    }
}
