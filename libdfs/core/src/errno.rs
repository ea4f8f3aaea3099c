//! Errors of libdfs: positive errno values, as every `dfs_*` function returns them.

use daos_common::{Der, Error};

/// A positive errno value.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct Errno(pub i32);

/// Result of everything in libdfs.
pub type Result<T, E = Errno> = std::result::Result<T, E>;

thread_local! {
    /// The error that this thread has last made an errno value of.
    static CAUSE: std::cell::Cell<Option<Error>> = const { std::cell::Cell::new(None) };
}

/// What a C function answers for its outcome. The cause of a failure goes to libdaos, for its log and for the tools.
pub fn answer(outcome: Result<()>) -> i32 {
    let errno = outcome.err().unwrap_or(Errno(0));
    if let Some(cause) = errno.cause() {
        daos_api::note_error(errno.0, &cause);
    }
    errno.0
}

impl From<Error> for Errno {
    fn from(error: Error) -> Errno {
        // A missing key is how a missing file shows: its message would only confuse.
        if error.code().is_routine() { Errno(error.errno()) } else { Errno::explained(error) }
    }
}

impl From<Der> for Errno {
    fn from(code: Der) -> Errno {
        Errno(code.errno())
    }
}

impl From<std::io::Error> for Errno {
    fn from(error: std::io::Error) -> Errno {
        Errno(error.raw_os_error().unwrap_or(libc::EIO))
    }
}

impl Errno {
    /// The errno value of an error whose message is for the user, even if its code is routine.
    pub fn explained(error: Error) -> Errno {
        let errno = Errno(error.errno());
        // A thread that is ending has nobody to tell.
        let _ = CAUSE.try_with(|cause| cause.set(Some(error)));
        errno
    }

    /// The error that it was made of, if it is this thread's last; told once.
    pub fn cause(self) -> Option<Error> {
        CAUSE.try_with(std::cell::Cell::take).ok().flatten().filter(|error| error.errno() == self.0)
    }

    /// Whether engines didn't answer. A commit may then have taken effect, and another attempt would wait for its own timeout.
    pub(crate) fn is_outage(self) -> bool {
        [Der::TIMEDOUT, Der::UNREACH].map(Errno::from).contains(&self)
    }

    /// Shorthand for `Err(Errno(number))`.
    pub fn err<T>(number: i32) -> Result<T> {
        Err(Errno(number))
    }
}
