//! Transactions whose work may refuse with an error of the caller's type.

use crate::store::ATTEMPTS_MAX;
use daos_api::TxRef;
use daos_dfs::View;
use daos_dfs::errno::{Errno, Result};
use daos_dfs::layout::entry::{Inode, Xattr};
use daos_dfs::mount::dfs::Dfs;
use daos_dfs::mount::node::Node;
use daos_dfs::ops::names;
use std::cell::Cell;

/// An error of a store: an errno value, or a refusal of its own.
pub trait Failure: From<Errno> {
    /// `None` for a refusal.
    fn errno(&self) -> Option<Errno>;
}

impl Failure for Errno {
    fn errno(&self) -> Option<Errno> {
        Some(*self)
    }
}

/// Runs `work` in a transaction, again and again while it meets others.
///
/// # Errors
/// What `work` says; then nothing of it has happened. What the commit says.
pub fn in_transaction<E: Failure>(dfs: &Dfs, work: impl Fn(TxRef) -> Result<(), E>) -> Result<(), E> {
    dfs.check_writable()?;
    through_libdfs(|convert| daos_dfs::in_transaction(dfs, |tx| work(tx).map_err(convert)))
}

/// Renames a regular file, if `check` agrees in the same transaction. That gets the file's inode and xattrs, which it may change, and
/// the inode under the new name.
///
/// # Errors
/// ESTALE: no file has the old name; ENOENT: the new directory is gone; what `check` says.
pub fn rename_if<E: Failure>(
    dfs: &Dfs,
    from: (&Node, &[u8]),
    to: (&Node, &[u8]),
    check: impl Fn(TxRef, &mut Inode, &mut Vec<Xattr>, Option<&Inode>) -> Result<(), E>,
) -> Result<(), E> {
    let is_file = Cell::new(false);
    through_libdfs(|convert| {
        let renamed = names::rename_changing(dfs, from, to, |tx, moved, xattrs, replaced| {
            is_file.set(moved.kind() == libc::S_IFREG);
            if is_file.get() { check(tx, moved, xattrs, replaced).map_err(convert) } else { Errno::err(libc::ESTALE) }
        });
        match renamed {
            Err(Errno(libc::ENOENT)) if !is_file.get() => Errno::err(libc::ESTALE),
            renamed => renamed.map(drop),
        }
    })
}

/// Reads at the view's epoch, or at a newer one where that can't be read any more.
///
/// # Errors
/// What `read` says; EBUSY: the pool map keeps changing.
pub fn in_view<T>(dfs: &Dfs, view: &mut View, mut read: impl FnMut(&View) -> Result<T>) -> Result<T> {
    for _ in 0..ATTEMPTS_MAX {
        match read(view) {
            Err(Errno(libc::ERESTART)) => *view = View::open(dfs)?,
            done => return done,
        }
    }
    Errno::err(libc::EBUSY)
}

/// Carries a refusal through a call of libdfs, which knows errno values only.
fn through_libdfs<E: Failure>(call: impl FnOnce(&dyn Fn(E) -> Errno) -> Result<()>) -> Result<(), E> {
    let refusal = Cell::new(None);
    let convert = |error: E| {
        let errno = error.errno().unwrap_or(Errno(libc::ECANCELED));
        refusal.set(Some(error));
        errno
    };
    call(&convert).map_err(|errno| refusal.take().filter(|_| errno.0 == libc::ECANCELED).unwrap_or(errno.into()))
}
