//! Removing objects, and telling whether a bucket has any.

use super::bucket::Session;
use super::conditions::Conditions;
use super::directory::{Directory, Entry, Trail};
use super::draft::{new_name, set_record};
use super::key::{Key, STAGING};
use super::object::Info;
use super::record::Record;
use super::sorted::for_each_entry;
use super::transact::{in_transaction, rename_if};
use crate::base::error::{Error, Result, refuse};
use daos_api::NO_TX;
use daos_dfs::errno::Errno;
use daos_dfs::layout::entry::Inode;
use daos_dfs::mount::dfs::Dfs;
use daos_dfs::ops::names;

/// Removes an object, and the implicit directories that held nothing else. A key without an object is no error, as in S3.
///
/// # Errors
/// PreconditionFailed, AccessDenied.
pub fn remove(session: &Session, key: &str, conditions: &Conditions) -> Result<()> {
    let Ok(key) = Key::parse(key) else { return Ok(()) };
    let Some(trail) = Trail::whole(session, key.parents())? else { return Ok(()) };
    let removed = match key.is_directory() {
        true => remove_marker(session, &trail.last, key.name(), conditions),
        false => remove_file(session, &trail.last, key.name(), conditions),
    };
    match removed {
        Ok(()) | Err(Error::Storage(Errno(libc::ENOENT))) => trail.prune(),
        Err(error) => return Err(error),
    }
    Ok(())
}

fn remove_file(session: &Session, parent: &Directory, name: &str, conditions: &Conditions) -> Result<()> {
    let dfs = session.dfs();
    let file = |tx| Entry::fetch(dfs, tx, &parent.node, name)?.filter(Entry::is_file).ok_or(Errno(libc::ENOENT));
    file(NO_TX)?;
    if conditions.is_empty() {
        let only_file = |inode: &Inode| if inode.kind() == libc::S_IFREG { Ok(()) } else { Errno::err(libc::ENOENT) };
        return Ok(names::remove_if(dfs, &parent.node, name.as_bytes(), false, only_file).map(drop)?);
    }
    // Only a rename lets the ETag be read in its transaction.
    let (staging, aside) = (Directory::staging(dfs)?, new_name());
    let check = |tx| Ok(conditions.check(Some(&Info::read(session, tx, &file(tx)?)?))?);
    rename_if(dfs, (&parent.node, name), (&staging.node, &aside), check)?;
    Ok(names::remove(dfs, &staging.node, aside.as_bytes(), false).map(drop)?)
}

/// Makes a directory no object, and removes it if it is empty, whoever has made it.
fn remove_marker(session: &Session, parent: &Directory, name: &str, conditions: &Conditions) -> Result<()> {
    let dfs = session.dfs();
    let fetch = |tx| Entry::fetch(dfs, tx, &parent.node, name)?.filter(Entry::is_directory).ok_or(Errno(libc::ENOENT));
    let unmark = |tx| {
        let entry = fetch(tx)?;
        let Some(info) = Info::of_marker(&entry) else { return Ok(()) };
        conditions.check(Some(&info))?;
        set_record(tx, parent, name, &Record { implicit: entry.record.implicit, ..Record::default() })
    };
    in_transaction(dfs, unmark)?;
    let entry = fetch(NO_TX)?;
    if !entry.record.marker {
        parent.remove_unchanged(dfs, name, &entry)?;
    }
    Ok(())
}

/// Checks that a container has nothing but uploads, and directories that are no objects.
///
/// # Errors
/// BucketNotEmpty.
pub fn check_empty(dfs: &Dfs) -> Result<()> {
    let mut pending = vec![Directory::root(dfs)?];
    while let Some(directory) = pending.pop() {
        for_each_entry(dfs, &directory.node, |name, _| {
            if directory.node.oid == dfs.root.oid && name == STAGING.as_bytes() {
                return Ok(());
            }
            match str::from_utf8(name).map_or(Errno::err(libc::ENOTDIR), |name| directory.child(dfs, name)) {
                Ok(child) if !child.entry.record.marker => pending.push(child),
                Err(Errno(libc::ENOENT)) => {}
                Ok(_) | Err(Errno(libc::ENOTDIR)) => {
                    refuse!(BucketNotEmpty, "The container has objects, or entries that only a mount shows.")
                }
                Err(errno) => return Err(Error::Storage(errno)),
            }
            Ok(())
        })?;
    }
    Ok(())
}
