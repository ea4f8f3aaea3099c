//! Errors with the path in the tree that they are about.

use std::io::Error;

/// An error, and its path from the top of the copy.
#[derive(Debug)]
pub struct Placed {
    /// For messages.
    pub path: String,
    /// What went wrong there.
    pub error: Error,
}

impl std::fmt::Display for Placed {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        write!(f, "{}: {}", self.path, self.error)
    }
}

impl std::error::Error for Placed {}

/// An error with the path that it is about, unless it has one.
pub(super) fn placed(error: Error, path: &[u8]) -> Error {
    if path.is_empty() || error.get_ref().is_some_and(|inner| inner.is::<Placed>()) {
        return error;
    }
    Error::new(error.kind(), Placed { path: String::from_utf8_lossy(path).into_owned(), error })
}
