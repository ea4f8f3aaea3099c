//! Errors as answers to the kernel.

/// The value, or the error as the answer.
macro_rules! answered {
    ($reply:ident, $result:expr) => {
        match $result {
            Ok(value) => value,
            // An epoch that the engines no longer keep: that of a destroyed snapshot.
            Err(daos_dfs::errno::Errno(libc::ERESTART)) => return $reply.error(fuser::Errno::ESTALE),
            Err(daos_dfs::errno::Errno(number)) => return $reply.error(fuser::Errno::from_i32(number)),
        }
    };
}

pub(crate) use answered;
