//! Transactions of a mount: retried on conflict, read-only, or with preconditions in place of reads.

use super::dfs::Dfs;
use crate::errno::{Errno, Result};
use daos_api::{ContRef, Transaction, TxMode, TxRef};

/// The file system as it is at one moment, that of the first read: what others change afterwards is not seen, and files that they
/// remove or replace can still be read. That holds for as long as the engines keep versions, 20 seconds and more; later reads fail
/// with ERESTART, as they do when the pool map changes.
pub struct View(Transaction);

impl View {
    /// Opens a view; sends nothing.
    ///
    /// # Errors
    /// EINVAL: the container was closed.
    pub fn open(dfs: &Dfs) -> Result<View> {
        Ok(View(Transaction::open(dfs.cont, TxMode::ReadOnly)?))
    }

    /// The transaction to read in.
    pub fn tx(&self) -> TxRef {
        self.0.tx()
    }

    /// The epoch of its moment.
    ///
    /// # Errors
    /// EINVAL: nothing was read yet.
    pub fn epoch(&self) -> Result<u64> {
        Ok(daos_api::read_epoch(self.tx())?)
    }
}

/// Runs `work` in a transaction, again and again while it meets others. `work` does not see its own changes.
///
/// # Errors
/// What `work` says; then nothing of it has happened. What the commit says.
pub fn in_transaction<T>(dfs: &Dfs, work: impl FnMut(TxRef) -> Result<T>) -> Result<T> {
    in_container(dfs.cont, TxMode::ReadWrite, work)
}

/// Runs `work`, which only reads, on the state of one moment; in `tx` if that is a transaction or snapshot.
///
/// # Errors
/// What `work` says.
pub fn at_one_epoch<T>(dfs: &Dfs, tx: TxRef, mut work: impl FnMut(TxRef) -> Result<T>) -> Result<T> {
    if daos_api::is_transaction(tx) {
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
pub fn in_container<T>(cont: ContRef, mode: TxMode, work: impl FnMut(TxRef) -> Result<T>) -> Result<T> {
    until_committed(&Transaction::open(cont, mode)?, work)
}

/// As [`in_transaction`], for work that adds names and also punches something. It would otherwise pass quotas, as a removal does.
///
/// # Errors
/// As [`in_transaction`].
pub fn in_adding_transaction<T>(dfs: &Dfs, work: impl FnMut(TxRef) -> Result<T>) -> Result<T> {
    until_committed(&Transaction::open_for_additions(dfs.cont)?, work)
}

fn until_committed<T>(open: &Transaction, mut work: impl FnMut(TxRef) -> Result<T>) -> Result<T> {
    loop {
        match work(open.tx()).and_then(|result| Ok(open.commit().map(|()| result)?)) {
            Err(Errno(libc::ERESTART)) => open.restart()?,
            done => return done,
        }
    }
}

/// As [`in_transaction`], for work that begins with several reads beside each other, so that they take one round trip. Parallel reads
/// may see different epochs, so an error may be spurious: it is then retried at one epoch.
///
/// # Errors
/// As [`in_transaction`].
pub fn in_transaction_beside<T>(dfs: &Dfs, mut work: impl FnMut(TxRef) -> Result<T>) -> Result<T> {
    let mut gave_up = false;
    let tried = in_container(dfs.cont, TxMode::ReadsApart, |tx| {
        let done = work(tx);
        gave_up = done.is_err();
        done
    });
    if gave_up { in_transaction(dfs, work) } else { tried }
}

/// Runs `work` in a transaction that presumes instead of reading; after a refusal once more, if what `correct` makes of that transaction
/// is something else. `None`: nothing has happened, since it was not so, or since `work` gave up for a reason that nobody has checked.
///
/// # Errors
/// What the commit says.
pub fn presuming<P: PartialEq, T>(
    dfs: &Dfs,
    presumed: P,
    work: impl Fn(TxRef, &P) -> Result<T>,
    correct: impl FnOnce(TxRef, &P) -> P,
) -> Result<Option<T>> {
    let (mut presumed, mut correct) = (presumed, Some(correct));
    loop {
        let open = Transaction::open(dfs.cont, TxMode::ReadWrite)?;
        let Ok(result) = work(open.tx(), &presumed) else { return Ok(None) };
        match open.commit().map_err(Errno::from) {
            Err(Errno(libc::ERESTART)) => {}
            committed => return committed.map(|()| Some(result)),
        }
        match correct.take().map(|correct| correct(open.tx(), &presumed)) {
            Some(corrected) if corrected != presumed => presumed = corrected,
            _ => return Ok(None),
        }
    }
}
