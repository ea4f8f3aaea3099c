//! Atomic publication: an object is written as a draft in a staging directory, and renamed to its key when it is whole.
//!
//! The rename is one transaction, which also reads the caller's conditions and the settings of the file that it replaces: of several
//! writers with the same condition one wins, and no `chmod` is lost. Cost: a round trip more than a rename where a file is replaced,
//! and one for each of its xattrs.

use crate::directory::Directory;
use crate::entry::{LINK_AKEY, system_time};
use crate::scan::entries;
use crate::store::{RGW_AKEY, S3_AKEY, Store, existing, locked};
use crate::transact::{Failure, rename_if};
use daos_api::{NO_TX, TxRef};
use daos_dfs::errno::{Errno, Result};
use daos_dfs::inode::links::{self, Home};
use daos_dfs::layout::entry::{self, Inode, Xattr};
use daos_dfs::mount::dfs::Dfs;
use daos_dfs::mount::node::Node;
use daos_dfs::ops::acl::{self, Which};
use daos_dfs::ops::open::{self, OpenRequest};
use daos_dfs::ops::{attr, names};
use std::sync::Mutex;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

/// Of a draft, which may be meant for a place that others can't read.
const DRAFT_MODE: u32 = libc::S_IFREG | 0o600;
/// Of an object that replaces none, in a directory without a default ACL.
const FILE_MODE: u32 = libc::S_IFREG | 0o644;
/// Xattrs that describe a file's contents or give them privileges, and so go with them.
const OF_CONTENTS: [&[u8]; 4] = [S3_AKEY, RGW_AKEY, LINK_AKEY, b"x:security.capability"];

/// A file that has no key yet. One that is neither published nor discarded is left to [`remove_abandoned`].
pub struct Draft {
    /// To be written by libdfs.
    pub file: Node,
    staging: Node,
    name: Vec<u8>,
    /// It is stored by the rename.
    record: Mutex<Option<Xattr>>,
    is_published: AtomicBool,
}

impl Draft {
    /// Makes an empty one in `staging`, with the class, chunk size and group that `nearest` hands down: the deepest directory of its
    /// key that exists.
    ///
    /// # Errors
    /// EPERM, ENOSPC, EDQUOT, EEXIST; ENOENT: `staging` was removed.
    pub fn new(store: &dyn Store, staging: &Directory, name: &[u8], nearest: &Directory) -> Result<Draft> {
        Draft::with_data(store, staging, name, nearest, &[])
    }

    /// As [`Draft::new`], with a few first bytes in the same commit.
    ///
    /// # Errors
    /// As [`Draft::new`].
    pub fn with_data(
        store: &dyn Store,
        staging: &Directory,
        name: &[u8],
        nearest: &Directory,
        parts: &[&[u8]],
    ) -> Result<Draft> {
        let (dfs, inherited, owner) = (store.dfs(), nearest.node.directory()?, nearest.ids_for(store));
        let (class, chunk_bytes, flags) =
            (inherited.class(), inherited.chunk_bytes(), libc::O_CREAT | libc::O_EXCL | libc::O_RDWR);
        let request = OpenRequest { mode: DRAFT_MODE, flags, class, chunk_bytes, target: None, owner };
        let staging = staging.node.duplicate(dfs, dfs.root.flags)?;
        let file = match parts {
            [] => open::open(dfs, &staging, name, request)?.0,
            _ => open::create_with_data(dfs, &staging, name, request, parts)?,
        };
        Ok(Draft { file, staging, name: name.to_vec(), record: Mutex::default(), is_published: AtomicBool::new(false) })
    }

    /// Has it get a record when it is published.
    ///
    /// # Errors
    /// EINVAL: that is empty or too long; ENOTSUP: the store has no records.
    pub fn set_record(&self, store: &dyn Store, record: Vec<u8>) -> Result<()> {
        let akey = store.layout().record_akey.ok_or(Errno(libc::ENOTSUP))?;
        if !(1..=entry::XATTR_MAX).contains(&record.len()) {
            return Errno::err(libc::EINVAL);
        }
        *locked(&self.record) = Some((akey.to_vec(), record));
        Ok(())
    }

    /// Gives it a name, if `check` agrees with the inode that has it.
    ///
    /// # Errors
    /// As [`rename_if`].
    pub fn publish<E: Failure>(
        &self,
        dfs: &Dfs,
        parent: &Directory,
        name: &[u8],
        check: impl Fn(TxRef, Option<&Inode>) -> Result<(), E>,
    ) -> Result<(), E> {
        rename_if::<E>(dfs, (&self.staging, &self.name), (&parent.node, name), |tx, inode, xattrs, replaced| {
            check(tx, replaced)?;
            inode.mode = FILE_MODE;
            xattrs.retain(|(akey, _)| *akey != Which::Access.akey());
            if let Some(record) = locked(&self.record).clone() {
                xattrs.retain(|(akey, _)| *akey != record.0);
                xattrs.push(record);
            }
            if let Some(replaced) = replaced.filter(|replaced| replaced.kind() == libc::S_IFREG) {
                let (old, mut kept) = settings(dfs, tx, parent, name, replaced)?;
                (inode.mode, inode.uid, inode.gid) = (old.mode & !(libc::S_ISUID | libc::S_ISGID), old.uid, old.gid);
                kept.retain(|(akey, _)| !OF_CONTENTS.contains(&&akey[..]) && xattrs.iter().all(|own| own.0 != *akey));
                xattrs.append(&mut kept);
            } else if acl::default_of(dfs, &parent.node)?.is_some() {
                inode.mode |= 0o666;
                xattrs.append(&mut acl::inherit(dfs, &parent.node, inode)?);
            }
            Ok(())
        })?;
        self.is_published.store(true, Ordering::Relaxed);
        Ok(())
    }

    /// Whether it has got its name.
    pub fn is_published(&self) -> bool {
        self.is_published.load(Ordering::Relaxed)
    }

    /// Removes it, unless it was published. After a failure it is an abandoned one.
    pub fn discard(&self, dfs: &Dfs) {
        if !self.is_published() {
            let _ = names::remove(dfs, &self.staging, &self.name, false);
        }
    }
}

/// Removes the entries of the staging directory at a path that weren't changed for as long as `lifetime` gives their names; how many.
///
/// # Errors
/// What listing and removing give.
pub fn remove_abandoned(
    store: &dyn Store,
    staging: &[u8],
    lifetime: impl Fn(&[u8], &Inode) -> Option<Duration>,
) -> Result<usize> {
    let (dfs, mut removed) = (store.dfs(), 0);
    let found =
        staging.split(|byte| *byte == b'/').try_fold(Directory::root(dfs)?, |above, name| above.child(store, name));
    let Some(staging) = existing(found)? else { return Ok(0) };
    for listed in entries(dfs, NO_TX, &staging.node) {
        let (name, inode) = listed?;
        let Some(lifetime) = lifetime(&name, &inode) else { continue };
        if system_time(attr::of_inode(dfs, &inode, None)?.mtime).elapsed().is_ok_and(|age| age >= lifetime) {
            removed += usize::from(existing(names::remove(dfs, &staging.node, &name, true))?.is_some());
        }
    }
    Ok(removed)
}

/// Inode and xattrs of a file, wherever they are stored.
fn settings(dfs: &Dfs, tx: TxRef, parent: &Directory, name: &[u8], file: &Inode) -> Result<(Inode, Vec<Xattr>)> {
    let xattrs = match Home::shared_by(dfs, file)? {
        Some(home) => entry::fetch_xattrs(home.object(), tx, home.dkey())?,
        None => entry::fetch_xattrs(&parent.node.directory()?.object, tx, name)?,
    };
    Ok((links::resolve(dfs, tx, file.clone())?.ok_or(Errno(libc::ENOENT))?, xattrs))
}
