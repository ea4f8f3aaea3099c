//! Removing objects, and telling whether a bucket has any.

use super::bucket::{Bucket, Session};
use super::conditions::Conditions;
use super::draft::{new_name, staging};
use super::key::{Key, STAGING};
use super::object::Info;
use super::record::Record;
use crate::base::error::{Error, Result, refuse};
use daos_api::NO_TX;
use daos_dfs::errno::Errno;
use daos_dfs_objects::{self as objects, Directory, Entry, Store, Trail, Visit, in_transaction, rename_if};

/// Removes an object, and the implicit directories that held nothing else. A key without an object is no error, as in S3.
///
/// # Errors
/// PreconditionFailed, AccessDenied.
pub fn remove(session: &Session, key: &str, conditions: &Conditions) -> Result<()> {
    let Ok(key) = Key::parse(key) else { return Ok(()) };
    let Some(trail) = Trail::whole(session, key.parent())? else { return Ok(()) };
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

fn remove_file(session: &Session, parent: &Directory, name: &[u8], conditions: &Conditions) -> Result<()> {
    let file = |tx| Entry::fetch(session, tx, &parent.node, name)?.filter(Entry::is_file).ok_or(Errno(libc::ENOENT));
    file(NO_TX)?;
    if conditions.is_empty() {
        return Ok(objects::remove_file(session, parent, name)?);
    }
    // Only a rename lets the ETag be read in its transaction.
    let (staging, aside) = (staging(session)?, new_name());
    let check = |tx| Ok(conditions.check(Some(&Info::read(session, tx, &file(tx)?)?))?);
    match rename_if(session.dfs(), (&parent.node, name), (&staging.node, aside.as_bytes()), |tx, _, _, _| check(tx)) {
        Ok(()) => Ok(objects::remove_file(session, &staging, aside.as_bytes())?),
        // Another request was quicker.
        Err(Error::Storage(Errno(libc::ESTALE))) if file(NO_TX).is_err_and(|errno| errno.0 == libc::ENOENT) => Ok(()),
        failed => failed,
    }
}

/// Makes a directory no object, and removes it if it is empty and has no settings, whoever has made it.
fn remove_marker(session: &Session, parent: &Directory, name: &[u8], conditions: &Conditions) -> Result<()> {
    let fetch =
        |tx| Entry::fetch(session, tx, &parent.node, name)?.filter(Entry::is_directory).ok_or(Errno(libc::ENOENT));
    let unmark = |tx| {
        let entry = fetch(tx)?;
        let Some(info) = Info::of_marker(&entry) else { return Ok(()) };
        conditions.check(Some(&info))?;
        let record = Record { implicit: Record::of(&entry).implicit, ..Record::default() };
        Ok(parent.reset_record(session, tx, name, &entry, &record.pack()?)?)
    };
    in_transaction::<Error>(session.dfs(), unmark)?;
    let entry = fetch(NO_TX)?;
    if !Record::of(&entry).marker {
        objects::remove_directory(session, parent, name, &entry)?;
    }
    Ok(())
}

/// Checks that a container has nothing but uploads, and directories that are no objects.
///
/// # Errors
/// BucketNotEmpty.
pub fn check_empty(bucket: &Bucket) -> Result<()> {
    let root = &bucket.dfs.root;
    let holds_something = objects::search(&bucket.dfs, NO_TX, root, |parent, name, _| {
        let is_staging = parent.oid == root.oid && name == STAGING.as_bytes();
        let Some(entry) = Entry::fetch(bucket, NO_TX, parent, name)?.filter(|_| !is_staging) else {
            return Ok(Visit::Skip);
        };
        Ok(Visit::found_if(!entry.is_directory() || Record::of(&entry).marker || str::from_utf8(name).is_err()))
    })?;
    if holds_something {
        refuse!(BucketNotEmpty, "The container has objects, or entries that only a mount shows.");
    }
    Ok(())
}
