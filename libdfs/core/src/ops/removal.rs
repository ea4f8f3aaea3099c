//! The transactions that remove entries: one entry, or all that is below a directory.
//!
//! A directory that is moved out of the tree meanwhile loses nothing that is put into it afterwards: each listing is followed by a look at
//! the entries that lead to it, as far down as [`WATCHED_DEPTH`].
//!
//! Cost of a tree: a listing, those lookups and a commit for up to [`BATCH`] entries. Directories and hard links take a commit each.

use crate::errno::{Errno, Result};
use crate::inode::links::{self, Released};
use crate::layout::entry::{self, INODE, Inode};
use crate::layout::filter::{EVERYTHING, list};
use crate::mount::dfs::Dfs;
use crate::mount::transact::{in_transaction, presuming};
use daos_api::{Anchor, NO_TX, Object, ObjectMode, Presumed, TxRef};
use daos_common::ObjectId;

/// Entries that are listed, and removed, at once.
const BATCH: usize = 64;
/// Levels from the top in which a move is noticed. Without a limit, a deep tree would cost the square of its depth.
const WATCHED_DEPTH: usize = 32;

/// How far a removal came.
pub(super) enum Removed {
    Whole(ObjectId),
    /// The directory is not empty.
    Not(ObjectId),
}

/// Removes an entry, and its object with the last name, unless it is a directory with something in it. `seen` is what it is
/// presumed to hold at first.
pub(super) fn remove_entry(
    dfs: &Dfs,
    directory: &Object,
    name: &[u8],
    seen: Option<Inode>,
    check: impl Fn(&Inode) -> Result<()>,
) -> Result<Removed> {
    let remove = |tx, inode: &Inode, release: links::Release| -> Result<Option<Released>> {
        check(inode)?;
        if inode.kind() == libc::S_IFDIR {
            let object = Object::open(dfs.cont, inode.oid, ObjectMode::ReadWrite)?;
            if !entry::is_empty(&object, tx)? {
                return Ok(None);
            }
        }
        // What was read or presumed needs no condition: the commit checks it.
        directory.punch_dkey(tx, 0, name)?;
        release(dfs, tx, (directory, name), inode).map(Some)
    };
    if let Some(inode) = seen {
        let presume = |tx, inode: &Inode| {
            directory.presume(tx, name, Presumed::Has(INODE, &inode.pack()))?;
            Ok((inode.oid, remove(tx, inode, links::release_presuming)?.ok_or(Errno(libc::ENOTEMPTY))?))
        };
        let correct = |tx, inode: &Inode| entry::found_instead(directory, tx, name).unwrap_or_else(|| inode.clone());
        if let Some((oid, released)) = presuming(dfs, inode, presume, correct)? {
            released.settle(dfs);
            return Ok(Removed::Whole(oid));
        }
    }
    let (oid, released) = in_transaction(dfs, |tx| {
        let inode = entry::fetch(directory, tx, name)?.ok_or(Errno(libc::ENOENT))?;
        Ok((inode.oid, remove(tx, &inode, links::release)?))
    })?;
    let Some(released) = released else { return Ok(Removed::Not(oid)) };
    released.settle(dfs);
    Ok(Removed::Whole(oid))
}

/// A name, with the inode that a listing gave.
type Listed = (Vec<u8>, Inode);

/// A directory that [`remove_contents`] has entered.
struct Emptying {
    /// Its name in the directory above.
    name: Vec<u8>,
    oid: ObjectId,
    object: Object,
    anchor: Anchor,
    /// Listed, and not removed yet.
    entries: Vec<Listed>,
}

/// Removes what is below a directory, deepest first, with a stack of our own: depth is the user's choice. Each directory is listed once,
/// unless others add to it.
pub(super) fn remove_contents(dfs: &Dfs, (parent, name): (&Object, &[u8]), top: ObjectId) -> Result<()> {
    let enter = |name: &[u8], oid| {
        let opened = Object::open(dfs.cont, oid, ObjectMode::ReadWrite);
        opened.map(|object| Emptying {
            name: name.to_vec(),
            oid,
            object,
            anchor: Anchor::default(),
            entries: Vec::new(),
        })
    };
    let mut path = vec![enter(name, top)?];
    while let Some(Emptying { object, anchor, entries, .. }) = path.last_mut() {
        let Some((name, inode)) = entries.last() else {
            if anchor.is_eof() {
                path.pop();
            } else {
                let listed = list(dfs.cont, NO_TX, object, &EVERYTHING, anchor, BATCH, &mut 0)?;
                if !listed.is_empty()
                    && let Some(level) = first_moved(parent, &path)?
                {
                    path.truncate(level);
                } else if let Some(Emptying { object, entries, .. }) = path.last_mut() {
                    *entries = remove_batch(dfs, object, listed)?;
                }
            }
            continue;
        };
        // Directories are seldom empty.
        let seen = (inode.kind() != libc::S_IFDIR).then(|| inode.clone());
        // What has taken the name since is left to the next listing.
        let is_listed = |now: &Inode| if now.oid == inode.oid { Ok(()) } else { Errno::err(libc::ENOENT) };
        match remove_entry(dfs, object, name, seen, is_listed) {
            Ok(Removed::Whole(_)) | Err(Errno(libc::ENOENT)) => drop(entries.pop()),
            Ok(Removed::Not(oid)) => {
                let entered = enter(name, oid)?;
                path.push(entered);
            }
            Err(error) => return Err(error),
        }
    }
    Ok(())
}

/// The level of the first directory of a path that no longer has the name by which it was entered.
fn first_moved(parent: &Object, path: &[Emptying]) -> Result<Option<usize>> {
    let parents = std::iter::once(parent).chain(path.iter().map(|it| &it.object));
    let names = Vec::from_iter(parents.zip(path).map(|(parent, it)| (parent, &it.name[..])).take(WATCHED_DEPTH));
    let found = entry::fetch_each(&names, NO_TX)?;
    Ok(found.iter().zip(path).position(|(found, it)| found.as_ref().is_none_or(|inode| inode.oid != it.oid)))
}

/// Removes files and symlinks with one name in one transaction, if all are as they were listed. Gives the entries that are left.
fn remove_batch(dfs: &Dfs, directory: &Object, listed: Vec<Listed>) -> Result<Vec<Listed>> {
    // A transaction doesn't see its own changes, so it would count two names of one file as one.
    let (batch, mut left): (Vec<_>, Vec<_>) =
        listed.into_iter().partition(|(_, inode)| inode.kind() != libc::S_IFDIR && inode.shared().is_none());
    if batch.len() > 1 {
        let remove = |tx: TxRef, (name, inode): &Listed| -> Result<Released> {
            directory.presume(tx, name, Presumed::Has(INODE, &inode.pack()))?;
            directory.punch_dkey(tx, 0, name)?;
            links::release(dfs, tx, (directory, name), inode)
        };
        let remove_all = |tx, (): &()| batch.iter().map(|listed| remove(tx, listed)).collect::<Result<Vec<_>>>();
        match presuming(dfs, (), remove_all, |_, ()| ()) {
            Ok(Some(released)) => {
                released.into_iter().for_each(|released| released.settle(dfs));
                return Ok(left);
            }
            // A group that has lost too many shards gives EIO, also after a timeout.
            Err(error) if error.is_outage() || error == Errno(libc::EIO) => return Err(error),
            // One has changed, or wide files make the transaction too large.
            Ok(None) | Err(_) => {}
        }
    }
    left.extend(batch);
    Ok(left)
}
