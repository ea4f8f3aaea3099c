//! Permissions, as Linux checks them for a process without other capabilities than root's.
//!
//! They keep programs right, and protect nothing: the container's ACL does that. A directory's permissions are remembered for
//! [`REMEMBERED_FOR`], as dfuse's are, or until a process of the session changes any. A refusal never rests on what is
//! remembered: the directory is read again.

use super::connection::Connection;
use super::open_file::OpenFile;
use super::session;
use crate::hook::raw;
use crate::process::locked;
use daos_api::ObjectMode;
use daos_common::ObjectId;
use daos_dfs::errno::{Errno, Result};
use daos_dfs::inode::links::Home;
use daos_dfs::layout::acl::Acl;
use daos_dfs::layout::entry::{Inode, Time};
use daos_dfs::mount::dfs::{Dfs, Ids};
use daos_dfs::mount::node::{DefaultAcl, Node};
use daos_dfs::ops::acl::{self, Which};
use rustc_hash::FxHashMap;
use std::sync::atomic::Ordering::SeqCst;
use std::sync::{LazyLock, Mutex};
use std::time::{Duration, Instant};

const REMEMBERED_FOR: Duration = Duration::from_secs(1);
/// Directories that are remembered; with one more, none.
const REMEMBERED_MAX: usize = 256;

/// An inode, when it was read, and [`session::Tables::permission_changes`] before that.
type Remembered = (Inode, Instant, u32);

static DIRECTORIES: LazyLock<Mutex<FxHashMap<ObjectId, Remembered>>> = LazyLock::new(Mutex::default);
/// By object, and whether it is the access ACL; with the ctime that it was read at.
type Acls = FxHashMap<(ObjectId, bool), (Time, Option<Acl>)>;
static ACLS: LazyLock<Mutex<Acls>> = LazyLock::new(Mutex::default);

/// The inode of a directory that a path starts at.
///
/// # Errors
/// ENOENT: it was removed.
pub fn inode_of(connection: &Connection, directory: &Node) -> Result<Inode> {
    let changes = session::tables().permission_changes.load(SeqCst);
    let is_good = |(_, since, before): &&(Inode, Instant, u32)| *before == changes && since.elapsed() < REMEMBERED_FOR;
    if let Some((inode, ..)) = locked(&DIRECTORIES).get(&directory.oid).filter(is_good) {
        return Ok(inode.clone());
    }
    read_again(&connection.dfs, directory)
}

fn read_again(dfs: &Dfs, directory: &Node) -> Result<Inode> {
    let changes = session::tables().permission_changes.load(SeqCst);
    let (_, inode) = Home::find(dfs, dfs.tx, directory, ObjectMode::ReadOnly)?;
    remember(&inode, changes);
    Ok(inode)
}

/// Checks an inode. If a directory's is refused, it checks the present one, since another client may have changed it.
fn with_second_look(dfs: &Dfs, node: &Node, inode: &Inode, check: impl Fn(&Inode) -> Result<()>) -> Result<()> {
    match check(inode) {
        Err(refusal @ Errno(libc::EACCES | libc::EPERM)) if inode.kind() == libc::S_IFDIR => {
            match read_again(dfs, node) {
                Err(Errno(libc::ENOENT)) => Err(refusal),
                present => check(&present?),
            }
        }
        checked => checked,
    }
}

/// Remembers a directory's inode, which was read after the session's count of `changes`.
pub fn remember(inode: &Inode, changes: u32) {
    let mut directories = locked(&DIRECTORIES);
    if directories.len() >= REMEMBERED_MAX {
        directories.clear();
    }
    directories.insert(inode.oid, (inode.clone(), Instant::now(), changes));
}

/// An ACL of a node with this inode. It is remembered for as long as the inode's ctime stays.
fn acl_of(dfs: &Dfs, node: &Node, inode: &Inode, which: Which) -> Result<Option<Acl>> {
    let key = (inode.oid, which == Which::Access);
    if let Some((_, acl)) = locked(&ACLS).get(&key).filter(|(ctime, _)| *ctime == inode.ctime) {
        return Ok(acl.clone());
    }
    let acl = match inode.may_have_xattrs().then(|| acl::get(dfs, node, which)) {
        None | Some(Err(Errno(libc::ENOENT))) => return Ok(None),
        Some(acl) => acl?,
    };
    let mut acls = locked(&ACLS);
    if acls.len() >= REMEMBERED_MAX {
        acls.clear();
    }
    acls.insert(key, (inode.ctime, acl.clone()));
    Ok(acl)
}

/// The umask for a new entry of a directory, which is told its default ACL.
///
/// # Errors
/// ENOTDIR; what reading the ACL gives.
pub fn umask_in(dfs: &Dfs, node: &Node, directory: &Inode) -> Result<u32> {
    let default = acl_of(dfs, node, directory, Which::Default)?;
    let umask = if default.is_some() { 0 } else { crate::process::with(|process| process.umask) };
    node.directory().map(|it| it.note_default_acl(DefaultAcl::Known(default))).map(|()| umask)
}

/// Has every process of the session read the permissions of directories again.
pub fn note_change() {
    session::tables().permission_changes.fetch_add(1, SeqCst);
}

/// Who calls.
#[derive(Clone, Copy, Debug)]
pub struct User(pub Ids);

impl User {
    /// By the effective ids.
    pub fn effective() -> User {
        User(Ids::of_process())
    }

    /// By the real ids, for `access`.
    pub fn real() -> User {
        let id = |number| raw::numbers(number, 0, 0, 0) as u32;
        User(Ids { uid: id(libc::SYS_getuid), gid: id(libc::SYS_getgid) })
    }

    /// Whether it may do everything.
    pub fn is_root(self) -> bool {
        self.0.uid == 0
    }

    /// Whether it may do what an inode's owner may.
    pub fn owns(self, inode: &Inode) -> bool {
        self.is_root() || self.0.uid == inode.uid
    }

    /// Whether it is in a group, or root.
    pub fn is_in(self, gid: u32) -> bool {
        if self.is_root() || self.0.gid == gid {
            return true;
        }
        let mut groups = vec![0u32; raw::numbers(libc::SYS_getgroups, 0, 0, 0).max(0) as usize];
        // SAFETY: there is space for as many groups as said.
        let found = unsafe {
            raw::call(libc::SYS_getgroups, [groups.len() as u64, raw::address(groups.as_mut_ptr()), 0, 0, 0, 0])
        };
        groups.iter().take(found.max(0) as usize).any(|group| *group == gid)
    }

    /// Checks `R_OK`, `W_OK` and `X_OK`. Root may all but run what nobody may run.
    ///
    /// # Errors
    /// EACCES.
    pub fn check(self, dfs: &Dfs, node: &Node, inode: &Inode, wanted: i32) -> Result<()> {
        with_second_look(dfs, node, inode, |inode| self.check_inode(dfs, node, inode, wanted))
    }

    fn check_inode(self, dfs: &Dfs, node: &Node, inode: &Inode, wanted: i32) -> Result<()> {
        let is_allowed = match self.is_root() {
            true => wanted & libc::X_OK == 0 || inode.mode & 0o111 != 0 || inode.kind() == libc::S_IFDIR,
            false => acl::permits(
                inode,
                wanted,
                self.0.uid,
                |gid| self.is_in(gid),
                || acl_of(dfs, node, inode, Which::Access),
            )?,
        };
        if is_allowed { Ok(()) } else { Errno::err(libc::EACCES) }
    }

    /// As [`User::check`], of an open file.
    ///
    /// # Errors
    /// EACCES.
    pub fn check_file(self, file: &OpenFile, wanted: i32) -> Result<()> {
        self.check(&file.connection.dfs, &file.node, &file.inode, wanted)
    }

    /// Checks that an entry may be taken out of a directory.
    ///
    /// # Errors
    /// EACCES; EPERM: the directory is sticky.
    pub fn check_removal(self, dfs: &Dfs, node: &Node, directory: &Inode, entry: &Inode) -> Result<()> {
        with_second_look(dfs, node, directory, |directory| {
            self.check_inode(dfs, node, directory, libc::W_OK | libc::X_OK)?;
            let is_allowed = directory.mode & libc::S_ISVTX == 0 || self.owns(directory) || self.owns(entry);
            if is_allowed { Ok(()) } else { Errno::err(libc::EPERM) }
        })
    }

    /// Mode and owner of a new entry of a directory, with `umask` applied.
    pub fn new_entry(self, directory: &Inode, mut mode: u32, umask: u32) -> (u32, Ids) {
        let mut owner = self.0;
        if directory.mode & libc::S_ISGID != 0 {
            owner.gid = directory.gid;
            if mode & libc::S_IFMT == libc::S_IFDIR {
                mode |= libc::S_ISGID;
            } else if mode & libc::S_IXGRP != 0 && !self.is_in(owner.gid) {
                mode &= !libc::S_ISGID;
            }
        }
        (mode & !umask, owner)
    }

    /// A file's mode without the set-id bits that a write or a change of owner by this user takes away.
    pub fn without_set_id(self, inode: &Inode) -> u32 {
        let drops_group = inode.mode & libc::S_IXGRP != 0 || !self.is_in(inode.gid);
        inode.mode & !(libc::S_ISUID | if drops_group { libc::S_ISGID } else { 0 })
    }
}
