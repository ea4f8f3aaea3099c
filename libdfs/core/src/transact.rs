//! Changes of several entries as one, and reads of one moment.

use crate::errno::{Errno, Result};
use crate::mount::Dfs;
use crate::superblock::NO_TX;
use daos_api::ContRef;
use daos_sys as sys;
use std::ptr::null_mut;

/// Buffers of writes are read at the commit, not at the call (`DAOS_TF_ZERO_COPY`).
pub const ZERO_COPY: u64 = 1 << 1;

/// Nothing is changed (`DAOS_TF_RDONLY`).
const READ_ONLY: u64 = 1 << 0;

/// The file system as it is at one moment, that of the first read: what others change afterwards is not seen, and files that they
/// remove or replace can still be read. That holds for as long as the engines keep versions, 20 seconds and more; later reads fail
/// with ERESTART, as they do when the pool map changes.
pub struct View(Open);

impl View {
    /// Opens a view; sends nothing.
    ///
    /// # Errors
    /// EINVAL: the container was closed.
    pub fn open(dfs: &Dfs) -> Result<View> {
        Ok(View(Open::new(dfs.cont, READ_ONLY)?))
    }

    /// The transaction to read in.
    pub fn tx(&self) -> sys::daos_handle_t {
        self.0.0
    }

    /// The epoch of its moment.
    ///
    /// # Errors
    /// EINVAL: nothing was read yet.
    pub fn epoch(&self) -> Result<u64> {
        let mut epoch = 0;
        // SAFETY: `epoch` is live, and the handle is ours.
        daos_api::check(unsafe { sys::daos_tx_hdl2epoch(self.tx(), &mut epoch) }, "daos_tx_hdl2epoch")?;
        Ok(epoch)
    }
}

/// A transaction, closed when dropped.
struct Open(sys::daos_handle_t);

impl Open {
    fn new(cont: ContRef, tx_flags: u64) -> Result<Open> {
        let mut handle = NO_TX;
        // SAFETY: `handle` is live.
        let rc = unsafe { sys::daos_tx_open(cont.raw(), &mut handle, tx_flags, null_mut()) };
        daos_api::check(rc, "daos_tx_open")?;
        Ok(Open(handle))
    }

    fn commit(&self) -> Result<()> {
        // SAFETY: the handle is ours.
        Ok(daos_api::check(unsafe { sys::daos_tx_commit(self.0, null_mut()) }, "daos_tx_commit")?)
    }
}

impl Drop for Open {
    fn drop(&mut self) {
        // SAFETY: the handle is ours; what is not committed is dropped.
        unsafe { sys::daos_tx_close(self.0, null_mut()) };
    }
}

/// Runs `work` in a transaction, again and again while it meets others. `tx_flags`: 0 or [`ZERO_COPY`]. `work` does not see its own
/// changes.
///
/// # Errors
/// What `work` says; then nothing of it has happened. What the commit says.
pub fn in_transaction<T>(dfs: &Dfs, tx_flags: u64, work: impl FnMut(sys::daos_handle_t) -> Result<T>) -> Result<T> {
    in_container(dfs.cont, tx_flags, work)
}

/// Runs `work`, which only reads, on the state of one moment; in `tx` if that is a transaction or snapshot.
///
/// # Errors
/// What `work` says.
pub fn at_one_moment<T>(
    dfs: &Dfs,
    tx: sys::daos_handle_t,
    mut work: impl FnMut(sys::daos_handle_t) -> Result<T>,
) -> Result<T> {
    if tx.cookie != NO_TX.cookie {
        return work(tx);
    }
    loop {
        match work(View::open(dfs)?.tx()) {
            Err(Errno(libc::ERESTART)) => {}
            done => return done,
        }
    }
}

/// As [`in_transaction`], without a mount.
///
/// # Errors
/// As [`in_transaction`].
pub fn in_container<T>(
    cont: ContRef,
    tx_flags: u64,
    mut work: impl FnMut(sys::daos_handle_t) -> Result<T>,
) -> Result<T> {
    let open = Open::new(cont, tx_flags)?;
    loop {
        match work(open.0).and_then(|result| open.commit().map(|()| result)) {
            Err(Errno(libc::ERESTART)) => {
                // SAFETY: the handle is ours.
                daos_api::check(unsafe { sys::daos_tx_restart(open.0, null_mut()) }, "daos_tx_restart")?;
            }
            done => return done,
        }
    }
}

/// As [`in_transaction`], for work that begins with several reads beside each other, so that they take one round trip. Why it gives
/// up may never have been so at any one moment: then it is done once more, with reads that are of one.
///
/// # Errors
/// As [`in_transaction`].
pub fn in_transaction_beside<T>(dfs: &Dfs, mut work: impl FnMut(sys::daos_handle_t) -> Result<T>) -> Result<T> {
    let mut gave_up = false;
    let tried = in_transaction(dfs, daos_sys::DAOS_TF_READS_APART, |tx| {
        let done = work(tx);
        gave_up = done.is_err();
        done
    });
    if gave_up { in_transaction(dfs, 0, work) } else { tried }
}

/// Runs `work` in a transaction that presumes instead of reading; after a refusal once more, if what `correct` makes of that transaction
/// is something else. `None`: nothing has happened, since it was not so, or since `work` gave up for a reason that nobody has checked.
///
/// # Errors
/// What the commit says.
pub fn presuming<P: PartialEq, T>(
    dfs: &Dfs,
    presumed: P,
    work: impl Fn(sys::daos_handle_t, &P) -> Result<T>,
    correct: impl FnOnce(sys::daos_handle_t, &P) -> P,
) -> Result<Option<T>> {
    let (mut presumed, mut correct) = (presumed, Some(correct));
    loop {
        let open = Open::new(dfs.cont, 0)?;
        let Ok(result) = work(open.0, &presumed) else { return Ok(None) };
        match open.commit() {
            Err(Errno(libc::ERESTART)) => {}
            committed => return committed.map(|()| Some(result)),
        }
        match correct.take().map(|correct| correct(open.0, &presumed)) {
            Some(corrected) if corrected != presumed => presumed = corrected,
            _ => return Ok(None),
        }
    }
}
