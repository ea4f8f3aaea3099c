//! Failures of the storage, as S3 errors.

use daos_dfs::errno::Errno;
use http::StatusCode;
use s3s::{S3Error, S3ErrorCode, S3Result, s3_error};

/// Why work on a bucket has failed.
#[derive(Debug)]
pub enum Error {
    /// What libdfs or libdaos has said.
    Storage(Errno),
    /// The answer for the client.
    Refused(S3Error),
}

/// Result of work on a bucket.
pub type Result<T, E = Error> = std::result::Result<T, E>;

/// Returns with an S3 error: its code, and a message as for `format!`.
macro_rules! refuse {
    ($($error:tt)+) => {
        return Err(s3s::s3_error!($($error)+).into())
    };
}
pub(crate) use refuse;

impl From<Errno> for Error {
    fn from(errno: Errno) -> Error {
        Error::Storage(errno)
    }
}

impl daos_dfs_objects::Failure for Error {
    fn errno(&self) -> Option<Errno> {
        if let Error::Storage(errno) = self { Some(*errno) } else { None }
    }
}

impl From<daos_common::Error> for Error {
    fn from(error: daos_common::Error) -> Error {
        Error::Storage(error.into())
    }
}

impl From<S3Error> for Error {
    fn from(error: S3Error) -> Error {
        Error::Refused(error)
    }
}

impl From<Error> for S3Error {
    /// On the thread that has failed, which alone knows the cause of an errno value.
    fn from(error: Error) -> S3Error {
        let errno = match error {
            Error::Refused(error) => return error,
            Error::Storage(errno) => errno,
        };
        let cause = errno.cause().map(|cause| cause.message().to_owned());
        let cause = cause.unwrap_or_else(|| std::io::Error::from_raw_os_error(errno.0).to_string());
        match errno.0 {
            libc::EACCES => s3_error!(AccessDenied, "The mode of the file, or of a directory above it, hides it."),
            libc::EPERM => s3_error!(AccessDenied, "The gateway's own user may not do that: {cause}"),
            libc::EDQUOT => custom(StatusCode::FORBIDDEN, "QuotaExceeded", format!("The bucket is full: {cause}")),
            libc::ENOSPC => {
                custom(StatusCode::INSUFFICIENT_STORAGE, "InsufficientStorage", format!("No space is left: {cause}"))
            }
            libc::ESTALE => s3_error!(OperationAborted, "The object was changed or removed meanwhile; try again."),
            libc::EBUSY | libc::EAGAIN | libc::ERESTART | libc::ETIMEDOUT | libc::EHOSTUNREACH => {
                tracing::warn!("{}", cause.escape_debug());
                s3_error!(ServiceUnavailable, "{cause}")
            }
            _ => {
                tracing::error!("{}", cause.escape_debug());
                s3_error!(InternalError, "{cause}")
            }
        }
    }
}

/// An error whose code s3s doesn't know.
pub fn custom(status: StatusCode, code: &'static str, message: impl Into<String>) -> S3Error {
    let mut error = S3Error::with_message(S3ErrorCode::Custom(code.into()), message.into());
    error.set_status_code(status);
    error
}

/// Starts work that waits for DAOS, or computes for long, on a thread that may. It goes on if the future is dropped.
pub fn blocking<T: Send + 'static>(
    work: impl FnOnce() -> Result<T> + Send + 'static,
) -> impl Future<Output = S3Result<T>> + Send + Sync + 'static {
    let task = tokio::task::spawn_blocking(move || work().map_err(S3Error::from));
    async { task.await.map_err(S3Error::internal_error)? }
}

#[cfg(test)]
mod tests {
    use super::*;
    use daos_common::Der;

    /// Aim: a full bucket or pool is no error that clients retry, and the engine's reason reaches them.
    #[test]
    fn no_space() {
        let quota = S3Error::from(Error::from(Errno(libc::EDQUOT)));
        assert_eq!((quota.code().as_str(), quota.status_code()), ("QuotaExceeded", Some(StatusCode::FORBIDDEN)));
        let full = S3Error::from(Error::from(Der::NOSPACE.err("target 3 is full")));
        assert_eq!(full.status_code(), Some(StatusCode::INSUFFICIENT_STORAGE));
        assert!(full.message().unwrap().contains("target 3 is full"));
    }
}
