//! The commit of a batch, in up to three attempts: with preconditions; with reads; and entry by entry, so that only what fails is lost.

use super::change::{Action, Deferred, Loss};
use crate::errno::{Errno, Result};
use crate::inode::links::{Home, Released};
use crate::mount::dfs::Dfs;
use crate::mount::liveness::CHECKED_FOR;
use crate::mount::transact::{in_adding_transaction, in_transaction};
use crate::ops::attr;
use daos_api::{NO_TX, ObjectMode, Transaction, TxRef};
use daos_common::Der;
use std::time::Duration;

/// A lease lasts at least so long after it has allowed a change.
pub(super) const LEASE_LEFT: Duration = Duration::from_millis(250);

/// Commits without reading the entries, together with what `more` adds. `false`: nothing has happened.
///
/// # Errors
/// Those after which it may have taken effect.
pub(super) fn with_preconditions(
    dfs: &Dfs,
    batch: &[Deferred],
    more: impl FnOnce(TxRef) -> Result<()>,
) -> Result<bool> {
    let Ok(open) = Transaction::open_for_new_files(dfs.cont) else { return Ok(false) };
    let written = write_all(dfs, open.tx(), batch, Deferred::write_unread);
    let Ok(released) = written.and_then(|released| more(open.tx()).map(|()| released)) else { return Ok(false) };
    match open.commit() {
        Ok(()) => {
            finish(dfs, batch, released);
            return Ok(true);
        }
        // These files have their IDs already. The next ones are spread.
        Err(error) if error.code() == Der::UPDATE_AGAIN => {
            batch.iter().filter(|it| it.data().is_some()).for_each(|it| dfs.crowded.note_refusal(it.location.parent));
        }
        Err(error) if Errno(error.errno()).is_outage() => return Err(error.into()),
        Err(_) => {}
    }
    Ok(false)
}

/// Commits what can be, and reports the rest; whether nothing was lost.
pub(super) fn with_reads(dfs: &Dfs, batch: &[Deferred]) -> bool {
    let write = |tx| write_all(dfs, tx, batch, Deferred::read_and_write);
    let has_new_files = batch.iter().any(|change| change.data().is_some());
    let together = if has_new_files { in_adding_transaction(dfs, write) } else { in_transaction(dfs, write) };
    let mut last_error = match together {
        Ok(released) => {
            finish(dfs, batch, released);
            return true;
        }
        Err(error) => error,
    };
    let mut is_whole = true;
    for change in batch {
        // Each attempt would wait for its timeout.
        let outcome = if last_error.is_outage() {
            change.report_lost(last_error);
            Err(last_error)
        } else {
            alone(dfs, change)
        };
        is_whole &= outcome.is_ok();
        last_error = outcome.err().unwrap_or(last_error);
    }
    is_whole
}

fn alone(dfs: &Dfs, change: &Deferred) -> Result<()> {
    let released = in_transaction(dfs, |tx| {
        check_unwritten(dfs, tx, std::slice::from_ref(change))?;
        change.read_and_write(dfs, tx)
    })
    .inspect_err(|error| change.report_lost(*error))?;
    finish(dfs, std::slice::from_ref(change), vec![released]);
    change.write_data(dfs, NO_TX).inspect_err(|error| (change.report)(Loss::Data, *error))
}

fn write_all(
    dfs: &Dfs,
    tx: TxRef,
    batch: &[Deferred],
    write_entry: fn(&Deferred, &Dfs, TxRef) -> Result<Released>,
) -> Result<Vec<Released>> {
    check_unwritten(dfs, tx, batch)?;
    // The target of the first write leads, and checks by its last write whether a directory is crowded.
    batch.iter().try_for_each(|change| change.write_data(dfs, tx))?;
    let (new, existing): (Vec<_>, Vec<_>) = batch.iter().partition(|change| change.data().is_some());
    existing.into_iter().chain(new).map(|change| write_entry(change, dfs, tx)).collect()
}

/// Reads the files that are to be removed, so that the commit fails if one is written, however late it arrives.
///
/// # Errors
/// EIO: one was written, perhaps by a client that found its name after the end of the lease.
fn check_unwritten(dfs: &Dfs, tx: TxRef, batch: &[Deferred]) -> Result<()> {
    let guarded = Vec::from_iter(batch.iter().filter_map(|change| match &change.action {
        Action::Remove(guard) if guard.last_write().is_some() => Some((change, guard)),
        _ => None,
    }));
    if guarded.is_empty() {
        return Ok(());
    }
    let stats = attr::of_inodes(dfs, tx, &Vec::from_iter(guarded.iter().map(|(change, _)| change.inode.clone())))?;
    for ((change, guard), stat) in guarded.into_iter().zip(stats) {
        let mut last_write = guard.last_write();
        // The lease isn't returned before this commit, so it is still the same one.
        let is_leased = || dfs.cont.hold_exclusively(change.location.parent, &change.location.name).unwrap_or(false);
        match *last_write >= Some(stat.object_epoch) {
            true => {}
            // Its writer had it open before the unlink, and may go on for ever.
            false if change.since.elapsed() < LEASE_LEFT || is_leased() => *last_write = None,
            false => return Errno::err(libc::EIO),
        }
    }
    Ok(())
}

fn finish(dfs: &Dfs, batch: &[Deferred], released: Vec<Released>) {
    released.into_iter().for_each(|released| released.settle(dfs));
    for change in batch {
        match change.outcome() {
            Some(inode) => dfs.dentries.note(change.location.parent, &change.location.name, &inode),
            None => dfs.dentries.forget(change.location.parent, &change.location.name),
        }
        if let Action::Create { parent, .. } = &change.action {
            dfs.note_made(change.inode.oid);
            // A removed directory refuses entries only until aggregation drops its punch.
            if change.since.elapsed() >= CHECKED_FOR
                && Home::find_tracked(dfs, NO_TX, parent, ObjectMode::ReadOnly).err() == Some(Errno(libc::ENOENT))
            {
                change.report_lost(Errno(libc::ENOENT));
            }
        }
    }
}
