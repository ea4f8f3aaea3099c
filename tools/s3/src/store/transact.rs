//! Transactions whose work may refuse with an S3 error.

use crate::base::error::{Error, Result};
use daos_api::{Transaction, TxMode, TxRef};
use daos_dfs::errno::Errno;
use daos_dfs::mount::dfs::Dfs;
use daos_dfs::mount::node::Node;
use daos_dfs::ops::names;
use std::cell::Cell;

/// Runs `work` in a transaction, again and again while it meets others.
///
/// # Errors
/// What `work` says; then nothing of it has happened. What the commit says.
pub fn in_transaction(dfs: &Dfs, work: impl Fn(TxRef) -> Result<()>) -> Result<()> {
    dfs.check_writable()?;
    let open = Transaction::open(dfs.cont, TxMode::ReadWrite)?;
    loop {
        match work(open.tx()).and_then(|()| Ok(open.commit()?)) {
            Err(Error::Storage(Errno(libc::ERESTART))) => open.restart()?,
            done => return done,
        }
    }
}

/// Renames, if `check` agrees in the same transaction.
///
/// # Errors
/// ENOENT: the entry or the new directory is gone; what `check` says.
pub fn rename_if(dfs: &Dfs, from: (&Node, &str), to: (&Node, &str), check: impl Fn(TxRef) -> Result<()>) -> Result<()> {
    // libdfs knows errno values only.
    let refusal = Cell::new(None);
    let for_libdfs = |error| match error {
        Error::Storage(errno) => errno,
        refused => {
            refusal.set(Some(refused));
            Errno(libc::ECANCELED)
        }
    };
    let (from, to) = ((from.0, from.1.as_bytes()), (to.0, to.1.as_bytes()));
    match names::rename_if(dfs, from, to, |tx, _, _| check(tx).map_err(for_libdfs)) {
        Ok(_) => Ok(()),
        Err(errno) => Err(refusal.take().filter(|_| errno.0 == libc::ECANCELED).unwrap_or(errno.into())),
    }
}
