//! The way from a bucket's root to a key, name by name.
//!
//! No path goes to libdfs, so nothing resolves `..` or a symlink. Symlinks, container links and special files are neither objects nor
//! directories here. The modes' read and search bits count as on a mount; whether a user may write is the ACL's business alone.
//!
//! Cost: a round trip for the root and for each name, which brings the inode and the record.

use super::bucket::Session;
use super::key::STAGING;
use super::record::{AKEY, Record};
use crate::base::error::{self, refuse};
use daos_api::{FetchValue, NO_TX, Object, TxRef};
use daos_common::flags;
use daos_dfs::errno::{Errno, Result};
use daos_dfs::inode::links::Home;
use daos_dfs::layout::entry::{self, Inode, Time, XATTR_MAX};
use daos_dfs::mount::dfs::{Dfs, Ids};
use daos_dfs::mount::node::Node;
use daos_dfs::ops::{attr, names, open};
use std::time::{Duration, SystemTime, UNIX_EPOCH};

/// Akey of the attribute that makes an entry a container link.
const LINK_AKEY: &[u8] = b"x:user.daos";
/// Buffer for a record at the first try: nearly all fit, and the reply needs no bulk transfer.
const RECORD_BYTES_USUAL: usize = 4096;
/// The end of the year 9999, the last that HTTP can write.
const SECONDS_MAX: u64 = 253_402_300_799;
/// How often something is begun anew because another client has changed what it was based on.
pub const ATTEMPTS_MAX: usize = 100;

/// An entry of a directory.
#[derive(Clone, Debug)]
pub struct Entry {
    /// Of a file with several names, the shared one.
    pub inode: Inode,
    /// The empty record if it has none.
    pub record: Record,
    is_container_link: bool,
}

impl Entry {
    /// Reads an entry.
    ///
    /// # Errors
    /// What the fetch gives.
    pub fn fetch(dfs: &Dfs, tx: TxRef, directory: &Node, name: &str) -> Result<Option<Entry>> {
        let Some(found) = Entry::fetch_at(&directory.directory()?.object, tx, name.as_bytes())? else {
            return Ok(None);
        };
        match Home::shared_by(dfs, &found.inode)? {
            Some(home) => Entry::fetch_at(home.object(), tx, home.dkey()),
            None => Ok(Some(found)),
        }
    }

    fn fetch_at(object: &Object, tx: TxRef, dkey: &[u8]) -> Result<Option<Entry>> {
        let fetch = |bytes: usize| {
            let (mut record, mut link) = (vec![0; bytes], vec![0; bytes]);
            let mut more = [(AKEY, &mut record), (LINK_AKEY, &mut link)]
                .map(|(akey, room)| (akey, FetchValue::Single { room, size: 0 }));
            let inode = entry::fetch_with(object, tx, dkey, &mut more)?;
            let [record_bytes, link_bytes] = more.map(|(_, value)| match value {
                FetchValue::Single { size, .. } => size,
                FetchValue::Bytes { .. } => 0,
            });
            record.truncate(record_bytes);
            Ok(inode.map(|inode| Entry { inode, record: Record::unpack(&record), is_container_link: link_bytes > 0 }))
        };
        match fetch(RECORD_BYTES_USUAL) {
            Err(Errno(libc::E2BIG)) => fetch(XATTR_MAX),
            fetched => fetched,
        }
    }

    /// Whether it is a regular file.
    pub fn is_file(&self) -> bool {
        self.inode.kind() == libc::S_IFREG && !self.is_container_link
    }

    /// Whether it is a directory of this container.
    pub fn is_directory(&self) -> bool {
        self.inode.kind() == libc::S_IFDIR && !self.is_container_link
    }
}

/// An open directory.
pub struct Directory {
    /// For libdfs.
    pub node: Node,
    /// As it was at the opening.
    pub entry: Entry,
}

impl Directory {
    /// The root.
    ///
    /// # Errors
    /// What the fetch gives.
    pub fn root(dfs: &Dfs) -> Result<Directory> {
        let (inode, node) = (attr::root_inode(dfs)?, dfs.root.duplicate(dfs, dfs.root.flags)?);
        node.directory()?.inherit(Some(inode.class), Some(inode.chunk_bytes));
        Ok(Directory { node, entry: Entry { inode, record: Record::default(), is_container_link: false } })
    }

    /// The directory of drafts and uploads, which is made if it isn't there. On a mount only the root's owner sees into it.
    ///
    /// # Errors
    /// InvalidBucketState: something else has its name.
    pub fn staging(dfs: &Dfs) -> error::Result<Directory> {
        let root = Directory::root(dfs)?;
        match root.child(dfs, STAGING) {
            Err(Errno(libc::ENOENT)) => {
                let owner = Ids { uid: root.entry.inode.uid, gid: root.entry.inode.gid };
                Ok(root.make(dfs, STAGING, (0o700, owner), &Record::default())?)
            }
            Err(Errno(libc::ENOTDIR)) => {
                refuse!(InvalidBucketState, "{STAGING} is no directory: remove it on a mount.")
            }
            found => Ok(found?),
        }
    }

    /// A directory in this one.
    ///
    /// # Errors
    /// ENOENT; ENOTDIR: something else has the name.
    pub fn child(&self, dfs: &Dfs, name: &str) -> Result<Directory> {
        self.open(dfs, name, Entry::fetch(dfs, NO_TX, &self.node, name)?.ok_or(Errno(libc::ENOENT))?)
    }

    /// Makes a directory with its record in one step, or opens the one that another was quicker to make.
    ///
    /// # Errors
    /// ENOENT: this one was removed; ENOTDIR: something else has the name.
    pub fn make(&self, dfs: &Dfs, name: &str, access: (u32, Ids), record: &Record) -> Result<Directory> {
        match self.insert(dfs, NO_TX, name, access, record) {
            Err(Errno(libc::EEXIST)) => self.child(dfs, name),
            made => self.open(dfs, name, made?),
        }
    }

    /// Writes the entry of a new directory, with these permissions and owners.
    ///
    /// # Errors
    /// EEXIST, ENOENT; EPERM: the bucket is open for reading.
    pub fn insert(&self, dfs: &Dfs, tx: TxRef, name: &str, access: (u32, Ids), record: &Record) -> Result<Entry> {
        dfs.check_writable()?;
        let (directory, mode) = (self.node.directory()?, access.0 | self.entry.inode.mode & libc::S_ISGID);
        let inode = open::new_directory_inode(dfs, directory, libc::S_IFDIR | mode, 0, access.1)?;
        let xattrs = [(AKEY.to_vec(), record.pack()?)];
        entry::insert(&directory.object, tx, name.as_bytes(), flags::COND_DKEY_INSERT, &inode, b"", &xattrs)?;
        Ok(Entry { inode, record: record.clone(), is_container_link: false })
    }

    /// Who owns what a user makes here: a set-group-ID directory hands its group down.
    pub fn ids_for(&self, session: &Session) -> Ids {
        let inherits = self.entry.inode.mode & libc::S_ISGID != 0;
        Ids { gid: if inherits { self.entry.inode.gid } else { session.user.ids.gid }, ..session.user.ids }
    }

    /// Removes a directory in this one if it is empty and its inode is as in `entry`; whether it is gone.
    ///
    /// # Errors
    /// What the transaction gives.
    pub fn remove_unchanged(&self, dfs: &Dfs, name: &str, entry: &Entry) -> Result<bool> {
        let unchanged = |inode: &Inode| if *inode == entry.inode { Ok(()) } else { Errno::err(libc::ENOTEMPTY) };
        match names::remove_if(dfs, &self.node, name.as_bytes(), false, unchanged) {
            Ok(_) | Err(Errno(libc::ENOENT)) => Ok(true),
            Err(Errno(libc::ENOTEMPTY)) => Ok(false),
            Err(errno) => Err(errno),
        }
    }

    fn open(&self, dfs: &Dfs, name: &str, entry: Entry) -> Result<Directory> {
        if !entry.is_directory() {
            return Errno::err(libc::ENOTDIR);
        }
        let node = Node::from_inode(dfs, self.node.oid, name.as_bytes(), &entry.inode, Vec::new(), dfs.root.flags)?;
        Ok(Directory { node, entry })
    }
}

/// The directories from the root down to a key, as far as they are there. The user may search each.
pub struct Trail<'a> {
    session: &'a Session,
    names: Vec<&'a str>,
    /// Each but the last has the next under the name of its index.
    above: Vec<Directory>,
    /// The deepest.
    pub last: Directory,
}

impl<'a> Trail<'a> {
    /// Follows names until one is missing.
    ///
    /// # Errors
    /// ENOTDIR: one is no directory; EACCES.
    pub fn follow(session: &'a Session, names: impl Iterator<Item = &'a str>) -> Result<Trail<'a>> {
        let last = searchable(session, Directory::root(session.dfs())?)?;
        let mut trail = Trail { session, names: names.collect(), above: Vec::new(), last };
        while let Some(name) = trail.missing() {
            match trail.last.child(session.dfs(), name) {
                Err(Errno(libc::ENOENT)) => break,
                found => trail.descend(found?)?,
            }
        }
        Ok(trail)
    }

    /// As [`Trail::follow`]; `None` unless all are there.
    ///
    /// # Errors
    /// EACCES.
    pub fn whole(session: &'a Session, names: impl Iterator<Item = &'a str>) -> Result<Option<Trail<'a>>> {
        match Trail::follow(session, names) {
            Err(Errno(libc::ENOTDIR)) => Ok(None),
            trail => Ok(Some(trail?).filter(|trail| trail.missing().is_none())),
        }
    }

    /// The first name that isn't there.
    pub fn missing(&self) -> Option<&'a str> {
        self.names.get(self.above.len()).copied()
    }

    /// Makes the missing directories, as implicit ones.
    ///
    /// # Errors
    /// ENOENT: one was removed meanwhile; ENOTDIR, EACCES.
    pub fn complete(&mut self) -> Result<()> {
        let record = Record { implicit: true, ..Record::default() };
        while let Some(name) = self.missing() {
            let access = (0o755, self.last.ids_for(self.session));
            self.descend(self.last.make(self.session.dfs(), name, access, &record)?)?;
        }
        Ok(())
    }

    /// Removes the implicit directories at its end that are empty. A writer who wanted one gets ENOENT, and makes it again. One that
    /// stays by a failure shows as a common prefix without keys.
    pub fn prune(mut self) {
        while let Some(parent) = self.above.pop() {
            let Directory { node, entry } = &self.last;
            let is_empty = || node.directory().and_then(|it| entry::is_empty(&it.object, NO_TX)) == Ok(true);
            let remove = || parent.remove_unchanged(self.session.dfs(), self.names[self.above.len()], entry);
            if !entry.record.implicit || entry.record.marker || !is_empty() || remove() != Ok(true) {
                return;
            }
            self.last = parent;
        }
    }

    fn descend(&mut self, next: Directory) -> Result<()> {
        self.above.push(std::mem::replace(&mut self.last, searchable(self.session, next)?));
        Ok(())
    }
}

fn searchable(session: &Session, directory: Directory) -> Result<Directory> {
    if session.user.may(libc::X_OK, &directory.entry.inode) { Ok(directory) } else { Errno::err(libc::EACCES) }
}

/// A time of an inode, brought into the years that HTTP can write.
pub fn system_time(time: Time) -> SystemTime {
    let seconds = if time.seconds.cast_signed() < 0 { 0 } else { time.seconds.min(SECONDS_MAX) };
    UNIX_EPOCH + Duration::new(seconds, time.nanos.min(999_999_999) as u32)
}
