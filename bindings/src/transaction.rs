//! Transactions over one container.

use crate::{ContRef, check};
use daos_common::Result;
use daos_sys as sys;
use std::ptr::null_mut;

/// What an operation runs in: a [`Transaction`], an [`crate::AtSnapshot`], or [`NO_TX`]. Valid while its owner lives; after that
/// operations fail with `NO_HDL`.
pub type TxRef = sys::daos_handle_t;

/// No transaction: reads see the newest state, and changes take effect at once.
pub const NO_TX: TxRef = sys::daos_handle_t { cookie: 0 };

/// Whether operations in `tx` run in a transaction or at a snapshot.
pub fn is_transaction(tx: TxRef) -> bool {
    tx.cookie != NO_TX.cookie
}

/// The epoch that a transaction reads at.
///
/// # Errors
/// `UNINIT`: it has read nothing yet; `NO_HDL`.
pub fn read_epoch(tx: TxRef) -> Result<u64> {
    let mut epoch = 0;
    // SAFETY: `epoch` is live.
    check(unsafe { sys::daos_tx_hdl2epoch(tx, &mut epoch) }, "daos_tx_hdl2epoch")?;
    Ok(epoch)
}

/// What a transaction may do.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum TxMode {
    /// Read and write.
    ReadWrite,
    /// Only read.
    ReadOnly,
    /// As `ReadWrite`, but parallel first reads may see different epochs: only the commit validates them.
    ReadsApart,
}

/// A transaction. Dropping it closes it, and aborts what isn't committed.
#[derive(Debug)]
pub struct Transaction(TxRef);

impl Transaction {
    /// Opens one; sends nothing.
    ///
    /// # Errors
    /// `NO_HDL`.
    pub fn open(cont: ContRef, mode: TxMode) -> Result<Transaction> {
        match mode {
            TxMode::ReadWrite => Transaction::with_flags(cont, 0),
            TxMode::ReadOnly => Transaction::with_flags(cont, sys::DAOS_TF_RDONLY.into()),
            TxMode::ReadsApart => Transaction::with_flags(cont, sys::DAOS_TF_READS_APART),
        }
    }

    /// Opens one that writes only to files that have never been written, which saves a request for each. Its commit answers
    /// `UPDATE_AGAIN` if their directory's targets hold enough of its files.
    ///
    /// # Errors
    /// `NO_HDL`.
    pub fn open_for_new_files(cont: ContRef) -> Result<Transaction> {
        Transaction::with_flags(cont, sys::DAOS_TF_NEW_FILES | sys::DAOS_TF_ADDS)
    }

    /// Opens one that is no removal, even if it punches something: quotas apply, and it gets no space that is kept for removals.
    ///
    /// # Errors
    /// `NO_HDL`.
    pub fn open_for_additions(cont: ContRef) -> Result<Transaction> {
        Transaction::with_flags(cont, sys::DAOS_TF_ADDS)
    }

    pub(crate) fn with_flags(cont: ContRef, flags: u64) -> Result<Transaction> {
        let mut tx = NO_TX;
        // SAFETY: `tx` is live.
        check(unsafe { sys::daos_tx_open(cont.raw(), &mut tx, flags, null_mut()) }, "daos_tx_open")?;
        Ok(Transaction(tx))
    }

    /// What to give to operations.
    pub fn tx(&self) -> TxRef {
        self.0
    }

    /// Commits it.
    ///
    /// # Errors
    /// `TX_RESTART`: it conflicts with another one; what the engines say.
    pub fn commit(&self) -> Result<()> {
        // SAFETY: the handle is ours.
        check(unsafe { sys::daos_tx_commit(self.0, null_mut()) }, "daos_tx_commit")
    }

    /// Begins anew after `TX_RESTART`, after a pause that grows with each time.
    ///
    /// # Errors
    /// `NO_PERM`: there was no conflict.
    pub fn restart(&self) -> Result<()> {
        // SAFETY: the handle is ours.
        check(unsafe { sys::daos_tx_restart(self.0, null_mut()) }, "daos_tx_restart")
    }
}

impl Drop for Transaction {
    fn drop(&mut self) {
        // SAFETY: the handle is ours.
        unsafe { sys::daos_tx_close(self.0, null_mut()) };
    }
}
