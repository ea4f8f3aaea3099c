//! Open files that another client has removed or replaced.
//!
//! The removal punches the file's object, which then looks like an empty file. So an answer that an empty file would give is checked
//! against the entry, and becomes ESTALE if that is gone. Writes carry a condition that fails on a punched object; since aggregation
//! drops the punch after some 20 seconds, they also check the entry when the last check is older than [`CHECKED_FOR`].
//!
//! A file whose name now belongs to another one was *replaced*. Readers that opened it before get its last contents, at the epoch
//! before the punch, for as long as the engines keep that version; then ESTALE. dfuse has the engines keep it (`daos_wire::claims`), and
//! reads removed files in the same way ([`Dfs::reads_removed_files`]).
//!
//! Cost: one more round trip for a read that gives no bytes, and for the first write in [`CHECKED_FOR`].

use super::attr;
use super::attr::Stat;
use crate::errno::{Errno, Result};
use crate::inode::links::Home;
use crate::layout::entry;
use crate::layout::location::Location;
use crate::mount::dfs::Dfs;
use crate::mount::liveness::{CHECKED_FOR, Past, clock_ms};
use crate::mount::node::{Node, Tracked};
use daos_api::{Array, ArrayStat, AtSnapshot, NO_TX, Object, ObjectMode, TxRef};
use daos_common::Der;
use std::sync::atomic::Ordering;
use std::time::Instant;

/// Notes that a file was opened from a description of unknown age, so that its first write checks it.
pub fn doubt(node: &Node) {
    node.tracked.liveness.checked_ms.store(0, Ordering::Relaxed);
}

/// Checks a file that has answered as an empty one does. `Some`: it was replaced, and can be read in this transaction.
///
/// # Errors
/// ESTALE: it was removed.
pub(crate) fn check_empty(dfs: &Dfs, file: &Tracked, chunk_bytes: u64) -> Result<Option<TxRef>> {
    if daos_api::is_transaction(dfs.tx) {
        return Ok(None);
    }
    if let past @ Some(_) = file.liveness.past() {
        return Ok(past);
    }
    let asked = clock_ms();
    match Home::find_tracked(dfs, NO_TX, file, ObjectMode::ReadOnly) {
        Err(Errno(libc::ENOENT)) => {}
        found => return found.map(|_| file.liveness.checked_ms.store(asked, Ordering::Relaxed)).map(|()| None),
    }
    let array = Array::open_file(dfs.cont, file.oid, ObjectMode::ReadOnly, chunk_bytes)?;
    let told = array.stat(NO_TX)?;
    if told.size > 0 {
        // Renamed by a client of a version that leaves no location record.
        file.liveness.checked_ms.store(asked, Ordering::Relaxed);
        return Ok(None);
    }
    if told.max_epoch == 0 {
        return Errno::err(libc::ESTALE);
    }
    let reader = AtSnapshot::open(dfs.cont, told.max_epoch - 1)?;
    // This follows a rename that came after the file was last seen: its last name tells whether it was replaced.
    let before = has_name(dfs, &reader, file)?;
    // Where the entries of that time are gone, the engines serve the file only if that was its removal.
    let is_readable = dfs.reads_removed_files
        && before != Some(false)
        && has_name(dfs, &AtSnapshot::open(dfs.cont, told.max_epoch)?, file)? != Some(true);
    let Location { parent, name } = file.location().clone();
    if !is_readable && entry::fetch(&Object::open(dfs.cont, parent, ObjectMode::ReadOnly)?, NO_TX, &name)?.is_none() {
        return Errno::err(libc::ESTALE);
    }
    let stat = match array.stat(reader.tx()) {
        // A restored container has the times in a table, which isn't kept.
        Err(error) if error.code() == Der::TX_RESTART => {
            array.size(reader.tx()).map(|size| ArrayStat { size, stored: size, ..told })
        }
        stat => stat,
    };
    let stat = stat.map_err(|error| stale(error.into()))?;
    Ok(Some(file.liveness.past.get_or_init(|| Past { reader, stat }).reader.tx()))
}

/// Whether a file had a name at an epoch; `None` if that is no longer kept.
fn has_name(dfs: &Dfs, at: &AtSnapshot, file: &Tracked) -> Result<Option<bool>> {
    match Home::find_tracked(dfs, at.tx(), file, ObjectMode::ReadOnly) {
        Err(Errno(libc::ERESTART)) => Ok(None),
        Err(Errno(libc::ENOENT)) => Ok(Some(false)),
        found => found.map(|_| Some(true)),
    }
}

/// Checks that an open file has been neither removed nor replaced by another client.
///
/// # Errors
/// ESTALE: it has.
pub fn check_exists(dfs: &Dfs, node: &Node) -> Result<()> {
    check_not_revived(node)?;
    match check_empty(dfs, &node.tracked, node.file()?.chunk_cells()?)? {
        None => Ok(()),
        Some(_) => Errno::err(libc::ESTALE),
    }
}

/// As [`check_exists`], if the condition of a write isn't enough.
///
/// # Errors
/// ESTALE.
pub fn check_before_write(dfs: &Dfs, node: &Node) -> Result<()> {
    if is_check_due(node) { check_exists(dfs, node) } else { check_not_revived(node) }
}

/// Whether [`check_before_write`] asks the engines.
pub fn is_check_due(node: &Node) -> bool {
    let checked_ms = node.tracked.liveness.checked_ms.load(Ordering::Relaxed);
    clock_ms().saturating_sub(checked_ms) >= CHECKED_FOR.as_millis() as u64
}

/// Checks the entry again after a write that was delayed, as by an outage: the punch may have come and been dropped meanwhile.
///
/// # Errors
/// ESTALE, as for all further reads and writes.
pub(crate) fn check_after_write(dfs: &Dfs, node: &Node, began: Instant) -> Result<()> {
    if began.elapsed() < CHECKED_FOR {
        return Ok(());
    }
    let found = Home::find_tracked(dfs, NO_TX, &node.tracked, ObjectMode::ReadOnly).map(drop);
    node.tracked.liveness.is_revived.fetch_or(found == Errno::err(libc::ENOENT), Ordering::Relaxed);
    found.map_err(stale)
}

/// # Errors
/// ESTALE: [`check_after_write`] has found it removed.
pub(crate) fn check_not_revived(node: &Node) -> Result<()> {
    if node.tracked.liveness.is_revived.load(Ordering::Relaxed) { Errno::err(libc::ESTALE) } else { Ok(()) }
}

/// The last attributes of a file that another client has replaced, with no links.
///
/// # Errors
/// ESTALE: it was removed, or that is too long ago; EINVAL: no file.
pub fn stat_replaced(dfs: &Dfs, node: &Node) -> Result<Stat> {
    let past = past_of(dfs, node)?;
    let (_, inode) = Home::find(dfs, past.reader.tx(), node, ObjectMode::ReadOnly).map_err(stale)?;
    Ok(Stat { links: 0, ..attr::complete(dfs, &inode, past.stat)? })
}

/// As [`stat_replaced`]. Once its entry is no longer kept, the attributes that were `last` seen stand for that.
///
/// # Errors
/// As [`stat_replaced`].
pub fn stat_kept(dfs: &Dfs, node: &Node, last: Stat) -> Result<Stat> {
    let stored = past_of(dfs, node)?.stat;
    match stat_replaced(dfs, node) {
        Err(Errno(libc::ESTALE)) => Ok(Stat {
            links: 0,
            size: stored.size,
            blocks: stored.stored.div_ceil(512),
            object_epoch: stored.max_epoch,
            ..last
        }),
        stat => stat,
    }
}

/// Whether these are the last attributes of a file that is known to be removed. They never change.
pub fn is_final(node: &Node, stat: &Stat) -> bool {
    node.tracked
        .liveness
        .past
        .get()
        .is_some_and(|past| stat.links == 0 && (stat.size, stat.object_epoch) == (past.stat.size, past.stat.max_epoch))
}

fn past_of<'a>(dfs: &Dfs, node: &'a Node) -> Result<&'a Past> {
    check_empty(dfs, &node.tracked, node.file()?.chunk_cells()?)?;
    node.tracked.liveness.past.get().ok_or(Errno(libc::ESTALE))
}

/// ESTALE for the errors by which a removed file shows: a failed condition, and a version that is no longer kept.
pub fn stale(error: Errno) -> Errno {
    if matches!(error.0, libc::ENOENT | libc::ERESTART) { Errno(libc::ESTALE) } else { error }
}
