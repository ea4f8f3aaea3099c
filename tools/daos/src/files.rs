//! A POSIX container as a tree that can be copied.

use daos_api::Anchor;
use daos_common::Der;
use daos_dfs::errno::Errno;
use daos_dfs::inode::links;
use daos_dfs::layout::entry;
use daos_dfs::mount::dfs::Ids;
use daos_dfs::mount::node::{Node, NodeKind};
use daos_dfs::ops::attr;
use daos_dfs::ops::attr::Stat;
use daos_dfs::ops::deferred::{self, NewFile};
use daos_dfs::ops::open;
use daos_dfs::ops::open::OpenRequest;
use daos_dfs::ops::paths::PathFs;
use daos_dfs::ops::setattr;
use daos_dfs::ops::setattr::Change;
use daos_dfs::ops::{dir, io, lookup, names, size, xattr};
use daos_tool::copy::tree::{Attributes, Directory, Entry, File, Importer, Kind, SmallFile, Time};
use std::any::Any;
use std::io::{Error, ErrorKind, Result};
use std::sync::Arc;

/// Entries listed at a time.
const BATCH: usize = 256;

/// An open file, directory or symlink.
pub struct Open {
    fs: Arc<PathFs>,
    node: Arc<Node>,
}

impl Open {
    /// A directory that a lookup gave.
    pub fn directory(fs: Arc<PathFs>, node: Arc<Node>) -> Arc<dyn Directory> {
        Arc::new(Open { fs, node })
    }

    fn open(&self, name: &[u8], kind: u32, flags: i32, target: Option<&[u8]>) -> Result<Open> {
        let mode = if kind == libc::S_IFDIR { 0o700 } else { 0o600 };
        let request =
            OpenRequest { mode: kind | mode, flags, class: 0, chunk_bytes: 0, target, owner: Ids::of_process() };
        let (node, _) = open::open(self.fs.dfs(), &self.node, name, request).map_err(failure)?;
        Ok(Open { fs: self.fs.clone(), node: Arc::new(node) })
    }
}

const CREATE: i32 = libc::O_RDWR | libc::O_CREAT;

/// The error of an errno value.
pub fn failure(errno: Errno) -> Error {
    let plain = Error::from_raw_os_error(errno.0);
    errno.cause().map_or(plain, |cause| Error::new(Error::from_raw_os_error(errno.0).kind(), cause))
}

/// As [`failure`], as the tool tells it.
pub fn error(errno: Errno) -> daos_common::Error {
    if let Some(cause) = errno.cause() {
        return cause;
    }
    let told = failure(errno);
    match errno {
        Errno(libc::ENODATA) => Der::NONEXIST.err("it stands for no container, and lies in none; name the pool and the container, or use `daos container link`"),
        Errno(libc::ENOENT | libc::ENOTDIR) => daos_common::Error::from(told).or_remedy("check the path"),
        Errno(libc::EEXIST) => daos_common::Error::from(told).or_remedy("choose another path"),
        Errno(libc::EINVAL) => Der::INVAL.err(told.to_string()),
        Errno(libc::ENOTSUP) => Der::NOTSUPPORTED.err(told.to_string()),
        _ => told.into(),
    }
}

/// What a stat says, as an entry.
pub fn entry_of(stat: &Stat) -> Entry {
    let kind = match stat.mode & libc::S_IFMT {
        libc::S_IFDIR => Kind::Directory,
        libc::S_IFREG => Kind::File,
        libc::S_IFLNK => Kind::Symlink,
        kind => Kind::Special(kind, stat.device),
    };
    let mtime = Time { seconds: stat.mtime.seconds as i64, nanos: stat.mtime.nanos as u32 };
    let (owner, links, bytes) = ((stat.uid, stat.gid), stat.links.into(), stat.size);
    Entry { kind, mode: stat.mode & 0o7777, owner, links, bytes, is_sparse: stat.blocks * 512 < bytes, mtime }
}

impl Directory for Open {
    fn own(&self) -> Result<Entry> {
        Ok(entry_of(&attr::stat_node(self.fs.dfs(), &self.node).map_err(failure)?))
    }

    fn entry(&self, name: &[u8]) -> Result<Option<Entry>> {
        match attr::stat(self.fs.dfs(), &self.node, Some(name)) {
            Ok(stat) => Ok(Some(entry_of(&stat))),
            Err(Errno(libc::ENOENT)) => Ok(None),
            Err(error) => Err(failure(error)),
        }
    }

    fn each(&self, visit: &mut dyn FnMut(Vec<u8>, Entry) -> Result<()>) -> Result<()> {
        let mut anchor = Anchor::default();
        while !anchor.is_eof() {
            for (name, stat) in dir::read_with_stats(self.fs.dfs(), &self.node, &mut anchor, BATCH).map_err(failure)? {
                visit(name, entry_of(&stat))?;
            }
        }
        Ok(())
    }

    fn directory(&self, name: &[u8]) -> Result<Arc<dyn Directory>> {
        Ok(Arc::new(self.open(name, libc::S_IFDIR, self.node.flags & libc::O_ACCMODE, None)?))
    }

    fn make_directory(&self, name: &[u8]) -> Result<Arc<dyn Directory>> {
        Ok(Arc::new(self.open(name, libc::S_IFDIR, CREATE | libc::O_EXCL, None)?))
    }

    fn open(&self, name: &[u8]) -> Result<Box<dyn File>> {
        Ok(Box::new(Open::open(self, name, libc::S_IFREG, libc::O_RDONLY, None)?))
    }

    fn create(&self, name: &[u8]) -> Result<Box<dyn File>> {
        Ok(Box::new(Open::open(self, name, libc::S_IFREG, CREATE | libc::O_TRUNC, None)?))
    }

    fn importer(&self) -> Option<&dyn Importer> {
        Some(self)
    }

    fn target(&self, name: &[u8]) -> Result<Vec<u8>> {
        match self.look_up(name)?.kind {
            NodeKind::Symlink(target) => Ok(target),
            _ => Err(failure(Errno(libc::EINVAL))),
        }
    }

    fn symlink(&self, name: &[u8], target: &[u8], entry: &Entry) -> Result<()> {
        let made = Open::open(self, name, libc::S_IFLNK, CREATE | libc::O_EXCL, Some(target))?;
        made.set_like(entry)
    }

    fn make_special(&self, name: &[u8], entry: &Entry) -> Result<()> {
        let Kind::Special(kind, device) = entry.kind else { return Err(ErrorKind::InvalidInput.into()) };
        if matches!(kind, libc::S_IFCHR | libc::S_IFBLK) && !rustix::process::geteuid().is_root() {
            return Err(failure(Errno(libc::EPERM)));
        }
        let made = open::make_special(self.fs.dfs(), &self.node, name, kind, device, Ids::of_process());
        Open { fs: self.fs.clone(), node: Arc::new(made.map_err(failure)?.0) }.set_like(entry)
    }

    fn identity(&self, name: &[u8]) -> Result<(u64, u64)> {
        self.look_up(name).map(|node| (node.oid.hi, node.oid.lo))
    }

    fn hard_link(&self, name: &[u8], (directory, first): (&dyn Directory, &[u8])) -> Result<()> {
        let directory: &Open = (directory as &dyn Any).downcast_ref().ok_or(ErrorKind::CrossesDevices)?;
        links::link(self.fs.dfs(), &directory.look_up(first)?, &self.node, name).map_err(failure)
    }

    fn remove(&self, name: &[u8]) -> Result<()> {
        names::remove(self.fs.dfs(), &self.node, name, false).map(drop).map_err(failure)
    }
}

impl Importer for Open {
    fn import(&self, files: &[SmallFile]) -> Result<bool> {
        let files = files.iter().map(|SmallFile { name, entry, data }| {
            let (uid, gid) = allowed_owner(entry.owner)?;
            Ok(NewFile {
                name,
                data,
                mode: entry.mode_for((uid, gid)),
                owner: Ids { uid, gid },
                mtime: stored(entry.mtime),
            })
        });
        deferred::import(self.fs.dfs(), &self.node, &files.collect::<Result<Vec<_>>>()?).map_err(failure)
    }
}

/// Seconds before 1970 are stored in two's complement.
fn stored(time: Time) -> entry::Time {
    entry::Time { seconds: time.seconds as u64, nanos: time.nanos.into() }
}

impl File for Open {
    fn read_at(&self, offset: u64, room: &mut [u8]) -> Result<usize> {
        io::read_at(self.fs.dfs(), &self.node, offset, room).map_err(failure)
    }

    fn next_data(&self, offset: u64) -> Result<Option<u64>> {
        match size::seek(self.fs.dfs(), &self.node, offset, libc::SEEK_DATA) {
            Err(Errno(libc::ENXIO)) => Ok(None),
            found => found.map(Some).map_err(failure),
        }
    }

    fn write_at(&self, offset: u64, bytes: &[u8]) -> Result<()> {
        io::write_at(self.fs.dfs(), &self.node, offset, bytes).map_err(failure)
    }

    fn set_bytes(&self, bytes: u64) -> Result<()> {
        self.set(Change { size: Some(bytes), ..Change::default() })
    }
}

impl Open {
    fn set(&self, change: Change) -> Result<()> {
        setattr::change_only(self.fs.dfs(), &self.node, change).map_err(failure)
    }

    fn look_up(&self, name: &[u8]) -> Result<Node> {
        let found = lookup::lookup_in(self.fs.dfs(), &self.node, name, libc::O_RDONLY | libc::O_NOFOLLOW);
        Ok(found.map_err(failure)?.node)
    }
}

impl Attributes for Open {
    fn xattrs(&self) -> Result<Vec<(Vec<u8>, Vec<u8>)>> {
        let names = xattr::list(self.fs.dfs(), &self.node).map_err(failure)?;
        let mut found = Vec::new();
        for name in names.split(|byte| *byte == 0).filter(|name| !name.is_empty()) {
            let mut value = vec![0; entry::XATTR_MAX];
            match xattr::get(self.fs.dfs(), &self.node, name, &mut value) {
                Ok(bytes) => value.truncate(bytes),
                Err(Errno(libc::ENODATA)) => continue,
                Err(error) => return Err(failure(error)),
            }
            found.push((name.to_vec(), value));
        }
        Ok(found)
    }

    fn set_xattr(&self, name: &[u8], value: &[u8]) -> Result<()> {
        xattr::set(self.fs.dfs(), &self.node, name, value, 0).map_err(failure)
    }

    fn remove_xattr(&self, name: &[u8]) -> Result<()> {
        xattr::remove(self.fs.dfs(), &self.node, name).map_err(failure)
    }

    fn set_like(&self, entry: &Entry) -> Result<()> {
        let owner = allowed_owner(entry.owner)?;
        let mode = Some(self.node.mode & libc::S_IFMT | entry.mode_for(owner));
        let mtime = Some(stored(entry.mtime));
        self.set(Change { mode, mtime, uid: Some(owner.0), gid: Some(owner.1), ..Change::default() })
    }
}

/// The user and group that chown(2) would let this process give to its file, as close to the wanted ones as it can.
fn allowed_owner(wanted: (u32, u32)) -> Result<(u32, u32)> {
    let (user, group) = (rustix::process::geteuid().as_raw(), rustix::process::getegid().as_raw());
    if user == 0 || wanted == (user, group) {
        return Ok(wanted);
    }
    let is_member = rustix::process::getgroups()?.iter().any(|group| group.as_raw() == wanted.1);
    Ok((user, if is_member { wanted.1 } else { group }))
}
