//! Damaged files and directories, by their paths: a walk that goes on behind errors.
//!
//! Cost: a message for every few hundred entries, and one for each group of every object that is asked whether it has lost data.

use crate::errno::{Errno, Result};
use crate::layout::entry::Inode;
use crate::layout::filter::{EVERYTHING, list};
use crate::layout::ids::prop;
use crate::mount::dfs::{Dfs, roots};
use crate::ops::tree::BATCH;
use daos_api::{Anchor, ContRef, Object, PoolRef, PropList, TxRef};
use daos_common::{Der, Error, ObjectId};
use std::collections::{HashMap, HashSet};
use std::fmt;

/// What stands for the path of the superblock's object.
pub(super) const SUPERBLOCK: &[u8] = b"(superblock)";

/// A damaged object.
#[derive(Clone, Debug)]
pub struct Finding {
    /// The object.
    pub oid: ObjectId,
    /// A path that leads to it, with a slash behind a directory's; empty if none is known.
    pub path: Vec<u8>,
    /// What is wrong.
    pub error: Error,
}

impl Finding {
    /// Asks whether an object has lost data.
    ///
    /// # Errors
    /// As [`Finding::of`].
    pub fn probe(cont: ContRef, oid: ObjectId, tx: TxRef, path: &[u8]) -> daos_common::Result<Option<Finding>> {
        match cont.has_lost(oid, tx) {
            Ok(false) => Ok(None),
            Ok(true) => Finding::of(oid, path, Der::DATA_LOSS.err("has lost data")).map(Some),
            Err(error) => Finding::of(oid, path, error).map(Some),
        }
    }

    /// Of an error that a check of an object has met.
    ///
    /// # Errors
    /// That error, if every other object would give it too.
    pub fn of(oid: ObjectId, path: &[u8], error: Error) -> daos_common::Result<Finding> {
        match error.code() {
            Der::NO_HDL | Der::NO_PERM | Der::RF => Err(error),
            _ => Ok(Finding { oid, path: path.to_vec(), error }),
        }
    }

    /// Compares the shards of an object at an epoch.
    ///
    /// # Errors
    /// As [`Finding::of`].
    pub fn verify(cont: ContRef, oid: ObjectId, epoch: u64, path: &[u8]) -> daos_common::Result<Option<Finding>> {
        match cont.verify(oid, epoch) {
            Ok(true) => Ok(None),
            Ok(false) => Finding::of(oid, path, Der::MISMATCH.err("failed data consistency check!")).map(Some),
            Err(error) => Finding::of(oid, path, error).map(Some),
        }
    }
}

impl fmt::Display for Finding {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{} {}", self.oid, self.error.message())?;
        if self.path.is_empty() {
            return Ok(());
        }
        write!(f, ": {}", String::from_utf8_lossy(&self.path).replace(char::is_control, "?"))
    }
}

/// The files and directories that have lost data at an epoch ([`u64::MAX`]: now), and the directories that can't be listed. Needs no
/// superblock, and others may use the container meanwhile.
///
/// # Errors
/// EINVAL: no POSIX container; as [`Finding::of`].
pub fn list_lost(pool: PoolRef, cont: ContRef, epoch: u64) -> Result<Vec<Finding>> {
    let (info, super_oid, root) = roots(cont, &mut PropList::query(&[prop::LAYOUT_TYPE, prop::ROOTS]))?;
    let dfs = &Dfs::assemble(pool, cont, info.uuid, libc::O_RDONLY, epoch, super_oid, root)?;
    let mut found = Vec::from_iter(Finding::probe(cont, super_oid, dfs.tx, SUPERBLOCK)?);
    found.extend(Finding::probe(cont, root, dfs.tx, b"/")?);
    let unlisted = walk_paths(dfs, root, b"/", Depth::Tree, &mut |_, path, inode| {
        for oid in inode.shared().into_iter().chain(own_object(inode)) {
            found.extend(Finding::probe(cont, oid, dfs.tx, path)?);
        }
        Ok(())
    })?;
    found.extend(unlisted);
    found.sort_by(|a, b| a.path.cmp(&b.path));
    Ok(found)
}

/// Gives findings without a path one that led to their object at an epoch.
///
/// # Errors
/// As [`list_lost`].
pub fn add_paths(pool: PoolRef, cont: ContRef, epoch: u64, findings: &mut [Finding]) -> Result<()> {
    let mut unnamed: HashMap<_, _> =
        findings.iter_mut().filter(|it| it.path.is_empty()).map(|it| (it.oid, it)).collect();
    if unnamed.is_empty() {
        return Ok(());
    }
    let mut name = |oid, path: &[u8]| unnamed.remove(&oid).into_iter().for_each(|finding| finding.path = path.to_vec());
    let (info, super_oid, root) = roots(cont, &mut PropList::query(&[prop::LAYOUT_TYPE, prop::ROOTS]))?;
    name(super_oid, SUPERBLOCK);
    name(root, b"/");
    let dfs = &Dfs::assemble(pool, cont, info.uuid, libc::O_RDONLY, epoch, super_oid, root)?;
    walk_paths(dfs, root, b"/", Depth::Tree, &mut |_, path, inode| {
        inode.shared().into_iter().chain(own_object(inode)).for_each(|oid| name(oid, path));
        Ok(())
    })
    .map(drop)
}

/// The object of an entry, unless it never holds anything.
pub(super) fn own_object(inode: &Inode) -> Option<ObjectId> {
    (inode.kind() != libc::S_IFLNK && !inode.is_special()).then_some(inode.oid)
}

/// What a failed call of this crate says about an object.
pub(super) fn finding_of(oid: ObjectId, path: &[u8], errno: Errno) -> Result<Finding> {
    let error = errno.cause().unwrap_or_else(|| std::io::Error::from_raw_os_error(errno.0).into());
    Ok(Finding::of(oid, path, error)?)
}

/// Directories that a walk remembers after it has left them.
const REMEMBERED_MAX: usize = 1 << 19;

/// How far down a walk goes.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Depth {
    Entries,
    Tree,
}

/// A directory that a walk is in.
struct Entered {
    oid: ObjectId,
    path_bytes: usize,
    anchor: Anchor,
    entries: std::vec::IntoIter<(Vec<u8>, Inode)>,
}

/// Visits the entries that are left below a directory, with their parents and paths; the directories that couldn't be listed to their end.
///
/// It keeps a page of entries for each level. Damage can give a directory several names: it is never entered below itself, and only once
/// if it is among the first [`REMEMBERED_MAX`].
pub(super) fn walk_paths(
    dfs: &Dfs,
    top: ObjectId,
    top_path: &[u8],
    depth: Depth,
    visit: &mut impl FnMut(ObjectId, &[u8], &Inode) -> Result<()>,
) -> Result<Vec<Finding>> {
    let enter = |oid, path: &[u8]| Entered {
        oid,
        path_bytes: path.len(),
        anchor: Anchor::default(),
        entries: Vec::new().into_iter(),
    };
    let (mut stack, mut entered) = (vec![enter(top, top_path)], HashSet::from([top]));
    let (mut path, mut unlisted) = (top_path.to_vec(), Vec::new());
    while let Some(Entered { oid, path_bytes, anchor, entries }) = stack.last_mut() {
        path.truncate(*path_bytes);
        if let Some((name, inode)) = entries.next() {
            let is_directory = inode.kind() == libc::S_IFDIR;
            path.extend(name.into_iter().chain(is_directory.then_some(b'/')));
            visit(*oid, &path, &inode)?;
            if is_directory && depth == Depth::Tree && entered.insert(inode.oid) {
                stack.push(enter(inode.oid, &path));
            }
            continue;
        }
        if !anchor.is_eof() {
            let object = Object::open_salvaging(dfs.cont, *oid).map_err(Errno::from);
            match object.and_then(|object| list(dfs.cont, dfs.tx, &object, &EVERYTHING, anchor, BATCH, &mut 0)) {
                Ok(page) => {
                    *entries = page.into_iter();
                    continue;
                }
                Err(errno) => unlisted.push(finding_of(*oid, &path, errno)?),
            }
        }
        if entered.len() > REMEMBERED_MAX {
            entered.remove(oid);
        }
        stack.pop();
    }
    Ok(unlisted)
}
