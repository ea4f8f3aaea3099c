//! What went wrong, as users of `object_store` tell it apart.

use daos_common::{Der, Error};
use daos_dfs::errno::Errno;
use object_store::Error as StoreError;

/// Name of this store in errors.
const STORE: &str = "DAOS";

/// The error of an operation on `path`; its source has the DER_ code.
pub fn of(path: &str, error: Error) -> StoreError {
    let (path, code, source) = (path.to_owned(), error.code(), Box::new(error));
    match code {
        Der::NONEXIST | Der::NOTDIR => StoreError::NotFound { path, source },
        Der::EXIST => StoreError::AlreadyExists { path, source },
        Der::CANCELED => StoreError::Precondition { path, source },
        Der::NO_PERM => StoreError::PermissionDenied { path, source },
        Der::NOTSUPPORTED => StoreError::NotSupported { source },
        _ => StoreError::Generic { store: STORE, source },
    }
}

/// As [`of`], of what the file system answered.
pub fn of_errno(path: &str, Errno(number): Errno) -> StoreError {
    let error = match number {
        libc::ENOTDIR => Der::NOTDIR.err("what stands above it is an object"),
        libc::EISDIR => Der::EXIST.err("a folder with objects in it, or with settings of its own, has this name"),
        libc::ECANCELED => Der::CANCELED.err("it isn't the version that was expected"),
        _ => Error::from(std::io::Error::from_raw_os_error(number)),
    };
    of(path, error.at(path))
}

/// An option that this store has nothing for.
pub fn not_implemented(operation: &str) -> StoreError {
    StoreError::NotImplemented { operation: operation.to_owned(), implementer: STORE.to_owned() }
}
