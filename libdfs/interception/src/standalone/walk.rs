//! From a path, as a program writes it, to a directory of the container and a name in it.
//!
//! It goes name by name, through symlinks, out of the container and in again ([`super::outside`]). A directory that the path starts at
//! is what it is, wherever it has been moved to.
//!
//! Cost: a message for each name, and one round trip for all that this process has seen ([`daos_dfs::ops::walk`]).

use super::connection::{self, Connection, served};
use super::open_file::{Descriptor, OpenFile};
use super::outside::{self, LINKS_MAX, Start};
use super::permissions::{self, User};
use super::{cwd, removed_directories};
use daos_api::ObjectMode;
use daos_dfs::errno::{Errno, Result};
use daos_dfs::inode::links;
use daos_dfs::inode::links::Home;
use daos_dfs::layout::entry::{Inode, NAME_MAX};
use daos_dfs::mount::node::{Node, NodeKind};
use daos_dfs::ops::attr;
use daos_dfs::ops::attr::Stat;
use daos_dfs::ops::walk::{Entry, Reader};
use daos_dfs::ops::{ancestry, removed};
use std::collections::VecDeque;
use std::sync::Arc;

/// Where a path leads.
#[expect(clippy::large_enum_variant, reason = "there is one for a call, on the stack")]
pub enum Place {
    /// To another file system: the path there from the root, or `None` if the kernel finds it as it was given.
    Elsewhere(Option<Vec<u8>>),
    /// Into the container.
    Here(Spot),
}

/// What is to be done with a path's last name.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Last {
    /// It is to be made, removed or renamed: a slash behind it doesn't follow a symlink.
    Changed,
    /// What it names is meant, a symlink itself too.
    Itself,
    /// Symlinks are followed.
    Followed,
    /// It is to be a file, made if it is missing: symlinks are followed, but none that has a slash behind it.
    Created,
}

impl Last {
    /// Whether a symlink there is followed, if there is no slash behind it.
    pub fn follows(self) -> bool {
        matches!(self, Last::Followed | Last::Created)
    }
}

/// A node on the way.
#[derive(Clone)]
struct Step {
    node: Arc<Node>,
    /// Its inode, if this walk has read it.
    inode: Option<Inode>,
}

/// A name in a directory, taken or not; or an open node itself.
pub struct Spot {
    /// The container.
    pub connection: &'static Connection,
    /// The directory; without a name, the node itself.
    base: Step,
    /// The name in it.
    pub name: Option<Vec<u8>>,
    /// The path ended in a slash.
    pub wants_directory: bool,
    /// The path ended in `.` or `..`: 1 or 2 dots. Such a name is there, but can't be moved or removed.
    pub dots: usize,
    /// The descriptor or working directory that is meant, with the former's flags.
    pub open: Option<(Arc<OpenFile>, i32)>,
    /// The descriptor or working directory that the path began at.
    start: Option<Arc<OpenFile>>,
    /// What stands there, as far as known; with the inode that counts.
    entry: Option<Entry>,
    reader: Reader,
}

/// Follows a path from where it enters the container.
///
/// # Errors
/// ENOENT, ENOTDIR, EACCES, ELOOP, ENAMETOOLONG on the way; whether the last name exists is not asked.
pub fn find(mut reader: Reader, mut start: Start, path: &[u8], last: Last) -> Result<Place> {
    let (mut path, mut links, mut outside_path) = (path.to_vec(), 0, None);
    loop {
        let (open, connection) = match start {
            Start::WorkingDirectory => match cwd::open()? {
                Some(directory) => (Some((directory, libc::O_PATH)), connection::get()?),
                None => return Ok(Place::Elsewhere(outside_path)),
            },
            Start::Descriptor(name) => {
                (Descriptor::of(name).map(|it| Some((it.file.clone(), it.flags())))?, connection::get()?)
            }
            Start::Root => (None, connection::get()?),
        };
        let node = open.as_ref().map_or_else(|| connection.root.clone(), |(file, _)| file.node.clone());
        let (trail, began_at) = (vec![Step { node, inode: None }], open.as_ref().map(|(file, _)| file.clone()));
        let mut walk = Walk { connection, start: began_at, trail, reader, links, user: User::effective() };
        let left = match walk.follow(&path, last)? {
            Ok(ending) => return Ok(Place::Here(walk.into_spot(ending, open.filter(|_| path.is_empty())))),
            Err(left) => left,
        };
        (reader, links) = (walk.reader, walk.links + 1);
        if links > LINKS_MAX {
            return Errno::err(libc::ELOOP);
        }
        match outside::leads_in(libc::AT_FDCWD, &left, last.follows(), |start, rest| (start, rest.to_vec())) {
            Some(entered) => ((start, path), outside_path) = (entered, Some(left)),
            None => return Ok(Place::Elsewhere(Some(left))),
        }
    }
}

/// As [`find`] for any path of a call.
///
/// # Errors
/// As [`find`].
pub fn find_given(from: i32, path: &[u8], last: Last) -> Result<Place> {
    let enter = |start, rest: &[u8]| find(Reader::default(), start, rest, last);
    outside::leads_in(from, path, last.follows(), enter).unwrap_or(Ok(Place::Elsewhere(None)))
}

/// One stretch of a path inside the container.
struct Walk {
    connection: &'static Connection,
    /// The descriptor or working directory that it began at.
    start: Option<Arc<OpenFile>>,
    /// The directories from where it began down to where it is.
    trail: Vec<Step>,
    reader: Reader,
    links: usize,
    user: User,
}

/// How a path ends.
struct Ending {
    name: Option<Vec<u8>>,
    entry: Option<Entry>,
    wants_directory: bool,
    dots: usize,
}

impl Walk {
    /// Goes along a path to its end; or to where it leaves the container, and gives the absolute path that is left.
    fn follow(&mut self, path: &[u8], last: Last) -> Result<std::result::Result<Ending, Vec<u8>>> {
        let (dfs, mut ahead) = (&self.connection.dfs, names(path));
        let mut ending = Ending { name: None, entry: None, wants_directory: path.ends_with(b"/"), dots: 0 };
        while let Some(name) = ahead.pop_front() {
            self.check_search()?;
            ending.dots = [&b"."[..], b".."].iter().position(|dots| *dots == name).map_or(0, |at| at + 1);
            let outside = |first: &[u8], ahead: &VecDeque<Vec<u8>>, wants_directory: bool| {
                let rest = ahead.iter().flat_map(|name| [b"/", &name[..]].concat());
                Ok(Err(first.iter().copied().chain(rest).chain(wants_directory.then_some(b'/')).collect()))
            };
            match ending.dots {
                1 => continue,
                2 if self.go_up()? => continue,
                2 => return outside(&[above(&served().point), b"/."].concat(), &ahead, ending.wants_directory),
                _ if name.len() > NAME_MAX => return Errno::err(libc::ENAMETOOLONG),
                _ => {}
            }
            let is_last = ahead.is_empty();
            let follows_last =
                if ending.wants_directory { matches!(last, Last::Itself | Last::Followed) } else { last.follows() };
            let follows = !is_last || follows_last;
            if !follows && !self.reader.wants_stat() {
                return Ok(Ok(Ending { name: Some(name), ..ending }));
            }
            let read_ahead = ahead.len().saturating_sub(usize::from(!last.follows() && !self.reader.wants_stat()));
            let behind = ahead.iter().take(read_ahead).map(Vec::as_slice).take_while(|name| *name != b".");
            let here = self.trail[self.trail.len() - 1].node.clone();
            match self.reader.entry(dfs, &here, &name, behind)? {
                Some((inode, target)) if inode.kind() == libc::S_IFLNK && follows => {
                    self.links += 1;
                    if self.links > LINKS_MAX {
                        return Errno::err(libc::ELOOP);
                    } else if target.first() == Some(&b'/') {
                        return outside(&target, &ahead, ending.wants_directory);
                    }
                    ending.wants_directory |= is_last && target.ends_with(b"/");
                    names(&target).into_iter().rev().for_each(|name| ahead.push_front(name));
                }
                found if is_last => return Ok(Ok(Ending { name: Some(name), entry: Some(found), ..ending })),
                Some((inode, _)) if inode.kind() == libc::S_IFDIR => {
                    let node =
                        Node::from_inode(dfs, here.oid, &name, &inode, Vec::new(), self.connection.open_flags())?;
                    self.trail.push(Step { node: Arc::new(node), inode: Some(inode) });
                }
                found => return Errno::err(if found.is_some() { libc::ENOTDIR } else { libc::ENOENT }),
            }
        }
        Ok(Ok(ending))
    }

    fn check_search(&self) -> Result<()> {
        let here = &self.trail[self.trail.len() - 1];
        here.node.directory()?;
        match if self.user.is_root() { return Ok(()) } else { here.inode(self.connection) } {
            // A removed directory has nothing but its dots, and its last permissions.
            Err(Errno(libc::ENOENT)) => {
                let open = self.start.as_ref().filter(|file| file.node.oid == here.node.oid);
                let check = |inode| self.user.check(&self.connection.dfs, &here.node, &inode, libc::X_OK);
                open.map(|file| removed_directories::last_inode(file)).map_or(Ok(()), check)
            }
            inode => self.user.check(&self.connection.dfs, &here.node, &inode?, libc::X_OK),
        }
    }

    /// Goes to the directory above; `false` at the root.
    fn go_up(&mut self) -> Result<bool> {
        if self.trail.len() > 1 {
            self.trail.pop();
            return Ok(true);
        }
        let Some((node, inode)) = ancestry::parent_of(&self.connection.dfs, &self.trail[0].node)? else {
            return Ok(false);
        };
        self.trail[0] = Step { node: Arc::new(node), inode: Some(inode) };
        Ok(true)
    }

    fn into_spot(mut self, ending: Ending, open: Option<(Arc<OpenFile>, i32)>) -> Spot {
        let Ending { name, entry, wants_directory, dots } = ending;
        let (connection, base) = (self.connection, self.trail.swap_remove(self.trail.len() - 1));
        // A shared inode is yet to be read.
        let entry = entry.filter(|entry| entry.as_ref().is_none_or(|(inode, _)| inode.shared().is_none()));
        Spot { connection, base, name, wants_directory, dots, open, start: self.start, entry, reader: self.reader }
    }
}

impl Step {
    fn inode(&self, connection: &Connection) -> Result<Inode> {
        self.inode.clone().map_or_else(|| permissions::inode_of(connection, &self.node), Ok)
    }
}

impl Spot {
    /// An open file itself.
    pub fn of_descriptor(descriptor: &Descriptor) -> Spot {
        let (connection, base) = (descriptor.file.connection, Step { node: descriptor.file.node.clone(), inode: None });
        let open = Some((descriptor.file.clone(), descriptor.flags()));
        Spot {
            connection,
            base,
            name: None,
            wants_directory: false,
            dots: 0,
            open,
            start: Some(descriptor.file.clone()),
            entry: None,
            reader: Reader::default(),
        }
    }

    /// The directory that the name is in.
    pub fn parent(&self) -> &Node {
        &self.base.node
    }

    /// That directory's inode.
    ///
    /// # Errors
    /// ENOENT: it was removed.
    pub fn parent_inode(&self) -> Result<Inode> {
        self.base.inode(self.connection)
    }

    /// The inode, with a symlink's target; looked up at most once.
    ///
    /// # Errors
    /// ENOENT; ENOTDIR: a directory is wanted; ESTALE: an open file that another client has removed.
    pub fn entry(&mut self) -> Result<(Inode, Vec<u8>)> {
        let entry = self.entry.take().map_or_else(|| self.read_entry(), Ok)?;
        let entry = self.entry.insert(entry).clone().ok_or(Errno(libc::ENOENT))?;
        if self.wants_directory && entry.0.kind() != libc::S_IFDIR { Errno::err(libc::ENOTDIR) } else { Ok(entry) }
    }

    fn read_entry(&mut self) -> Result<Entry> {
        let (dfs, node) = (&self.connection.dfs, &self.base.node);
        let Some(name) = &self.name else {
            let inode = match self
                .base
                .inode
                .clone()
                .map_or_else(|| Ok(Home::find(dfs, dfs.tx, node, ObjectMode::ReadOnly)?.1), Ok)
            {
                Err(Errno(libc::ENOENT)) => self.last_inode()?,
                inode => inode?,
            };
            return Ok(Some((
                inode,
                if let NodeKind::Symlink(target) = &node.kind { target.clone() } else { Vec::new() },
            )));
        };
        let Some((inode, target)) = self.reader.entry(dfs, node, name, std::iter::empty())? else { return Ok(None) };
        Ok(links::resolve(dfs, dfs.tx, inode)?.map(|inode| (inode, target)))
    }

    /// What is left of an open node that was removed: of a file nothing, since its own client would have kept it.
    fn last_inode(&self) -> Result<Inode> {
        let (node, User(own)) = (&self.base.node, User::effective());
        let unknown = || Inode { mode: node.mode, oid: node.oid, uid: own.uid, gid: own.gid, ..Inode::default() };
        match node.kind {
            NodeKind::File(_) => Errno::err(libc::ESTALE),
            _ => Ok(self
                .start
                .as_ref()
                .filter(|file| file.node.oid == node.oid)
                .map_or_else(unknown, |file| removed_directories::last_inode(file))),
        }
    }

    /// Whether the way here has shown that the name is taken.
    pub fn is_taken(&self) -> bool {
        self.name.is_none() || matches!(self.entry, Some(Some(_)))
    }

    /// Has the entry looked up again.
    pub fn doubt(&mut self) {
        self.entry = None;
    }

    /// The inode and the attributes.
    ///
    /// # Errors
    /// As [`Spot::entry`].
    pub fn stat(&mut self) -> Result<(daos_common::ObjectId, Stat)> {
        let (dfs, node) = (&self.connection.dfs, self.base.node.clone());
        if self.name.is_some() {
            let look = || {
                let (inode, _) = self.entry()?;
                self.doubt();
                Ok((inode.oid, self.reader.stat(dfs, &inode, None)?))
            };
            return attr::confirmed(look, |oid| *oid);
        }
        if self.wants_directory {
            node.directory()?;
        }
        let stat = match attr::stat_node(dfs, &node) {
            Err(Errno(libc::ENOENT)) if matches!(node.kind, NodeKind::File(_)) => removed::stat_replaced(dfs, &node)?,
            Err(Errno(libc::ENOENT)) => Stat { links: 0, ..attr::of_new(dfs, &self.last_inode()?) },
            stat => stat?,
        };
        Ok((node.oid, stat))
    }

    /// Opens what stands there, for whatever the container allows.
    ///
    /// # Errors
    /// As [`Spot::entry`].
    pub fn open_file(&mut self) -> Result<OpenFile> {
        let ((inode, target), connection) = (self.entry()?, self.connection);
        let node = match &self.name {
            Some(name) => Arc::new(Node::from_inode(
                &connection.dfs,
                self.base.node.oid,
                name,
                &inode,
                target,
                connection.open_flags(),
            )?),
            None => self.base.node.clone(),
        };
        Ok(OpenFile::new(connection, node, inode))
    }
}

/// The names in a path, dots too.
fn names(path: &[u8]) -> VecDeque<Vec<u8>> {
    path.split(|byte| *byte == b'/').filter(|name| !name.is_empty()).map(<[u8]>::to_vec).collect()
}

/// An absolute path without its last name.
fn above(path: &[u8]) -> &[u8] {
    &path[..path.iter().rposition(|byte| *byte == b'/').unwrap_or(0)]
}
