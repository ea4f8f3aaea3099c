//! From a path, as a program writes it, to a directory and a name in it.
//!
//! Two steps. [`concerns_us`] is for every path of every program: it compares names, takes no lock, allocates nothing, and
//! errs on the side of yes. [`find`] then goes name by name, through symlinks, into our folders and out again. Symlinks
//! of other file systems are not seen: a path is ours by its text.

use crate::connection::{self, Connection};
use crate::process;
use crate::raw;
use crate::settings;
use daos_dfs::attr::Stat;
use daos_dfs::entry::{Inode, NAME_MAX, PATH_MAX};
use daos_dfs::errno::{Errno, Result};
use daos_dfs::links;
use daos_dfs::node::Node;
use daos_dfs::reader::{Entry, Reader};
use std::collections::VecDeque;
use std::sync::Arc;

/// Symlinks followed in one path.
const LINKS_MAX: usize = 40;

/// Where a path leads.
#[expect(clippy::large_enum_variant, reason = "there is one for a call, on the stack")]
pub enum Place {
    /// To another file system; the path there, from the root.
    Elsewhere(Vec<u8>),
    /// To us.
    Here(Spot),
}

/// A name in a directory of ours, taken or not.
pub struct Spot {
    /// Number of the mount.
    pub mount: usize,
    /// The container.
    pub connection: &'static Connection,
    /// The path, from the root, without links and dots.
    pub path: Vec<u8>,
    /// The directory; itself for the container's root.
    pub parent: Arc<Node>,
    /// The name in it; `None` for the container's root.
    pub name: Option<Vec<u8>>,
    /// The path ended in a slash.
    pub directory_wanted: bool,
    /// The path ended in `.` or `..`: 1 or 2 dots. Such a name is there, but can't be moved or removed.
    pub dots: usize,
    /// What stands there, as far as known.
    entry: Option<Entry>,
    /// [`Spot::entry`] has the inode that counts.
    resolved: bool,
    reader: Reader,
}

impl Spot {
    /// The entry with a symlink's target; looked up at most once.
    ///
    /// # Errors
    /// ENOENT; ENOTDIR: a directory is wanted.
    pub fn entry(&mut self) -> Result<(Inode, Vec<u8>)> {
        let dfs = &self.connection.dfs;
        let mut entry = match self.entry.take() {
            Some(entry) => entry,
            None => match &self.name {
                Some(name) => self.reader.entry(dfs, &self.parent, name, std::iter::empty())?,
                None => Some((daos_dfs::attr::root_inode(dfs)?, Vec::new())),
            },
        };
        if !std::mem::replace(&mut self.resolved, true)
            && let Some((inode, target)) = entry
        {
            entry = links::resolve(dfs, dfs.tx, inode)?.map(|inode| (inode, target));
        }
        self.entry = Some(entry.clone());
        let entry = entry.ok_or(Errno(libc::ENOENT))?;
        if self.directory_wanted && entry.0.kind() != libc::S_IFDIR {
            return Errno::err(libc::ENOTDIR);
        }
        Ok(entry)
    }

    /// Whether the way here has shown that the name is taken.
    pub fn is_taken(&self) -> bool {
        matches!(self.entry, Some(Some(_)))
    }

    /// Has the entry looked up again if there was none.
    pub fn doubt_absence(&mut self) {
        if !self.is_taken() {
            (self.entry, self.resolved) = (None, false);
        }
    }

    /// The entry's inode and attributes.
    ///
    /// # Errors
    /// As [`Spot::entry`].
    pub fn stat(&mut self) -> Result<(Inode, Stat)> {
        let (inode, _) = self.entry()?;
        let stat = self.reader.stat(&self.connection.dfs, &inode, None)?;
        Ok((inode, stat))
    }

    /// The name; the root has none that could be moved or removed, nor have `.` and `..`.
    ///
    /// # Errors
    /// EBUSY.
    pub fn changeable_name(&self) -> Result<&[u8]> {
        self.name.as_deref().filter(|_| self.dots == 0).ok_or(Errno(libc::EBUSY))
    }

    /// Opens the entry for whatever the mount allows.
    ///
    /// # Errors
    /// As [`Spot::entry`].
    pub fn open(&mut self) -> Result<Node> {
        let (inode, target) = self.entry()?;
        let dfs = &self.connection.dfs;
        let flags = if dfs.writable { libc::O_RDWR } else { libc::O_RDONLY };
        match &self.name {
            Some(name) => Node::from_inode(dfs, self.parent.oid, name, &inode, target, flags),
            None => dfs.root.duplicate(dfs, flags),
        }
    }
}

/// Whether a path may lead to us. `from` is the directory that a relative one starts at, or AT_FDCWD.
pub fn concerns_us(from: i32, path: &[u8]) -> bool {
    let mounts = &settings::get().mounts;
    if path.first() == Some(&b'/') {
        return mounts.iter().any(|mount| passes(path, &mount.point)) || descriptor_in(path).is_some();
    }
    let starts_here = if from == libc::AT_FDCWD { process::folder_may_be_ours() } else { process::is_ours(from) };
    if starts_here {
        return true;
    }
    // To come to a mount from above it, a path must begin with a name on the way there, or go up.
    let first = path.split(|byte| *byte == b'/').find(|name| !name.is_empty() && *name != b".").unwrap_or_default();
    first == b".." || mounts.iter().any(|mount| mount.point.iter().any(|name| name == first))
}

/// Whether an absolute path touches a folder on its way.
fn passes(path: &[u8], point: &[Vec<u8>]) -> bool {
    let (mut depth, mut same) = (0usize, 0usize);
    for name in path.split(|byte| *byte == b'/').filter(|name| !name.is_empty() && *name != b".") {
        if name == b".." {
            depth = depth.saturating_sub(1);
            same = same.min(depth);
            continue;
        }
        if same == depth && point[same] == name {
            same += 1;
            if same == point.len() {
                return true;
            }
        }
        depth += 1;
    }
    false
}

/// The descriptor that a path like `/proc/self/fd/3` names, if it is ours.
pub fn descriptor_in(path: &[u8]) -> Option<i32> {
    let number = match path {
        b"/dev/stdin" => 0,
        b"/dev/stdout" => 1,
        b"/dev/stderr" => 2,
        _ => {
            let digits = path.strip_prefix(b"/proc/self/fd/").or_else(|| path.strip_prefix(b"/dev/fd/"))?;
            std::str::from_utf8(digits).ok()?.parse().ok()?
        }
    };
    process::is_ours(number).then_some(number)
}

/// A name on the way, and the directory behind it once it is open.
struct Step {
    name: Vec<u8>,
    node: Option<Arc<Node>>,
}

/// Follows a path. `follow`: also when its last name is a symlink. Each name below us costs a message, but not those of the
/// working directory, or of an open directory that the path starts at: these are what they are, wherever they went.
///
/// # Errors
/// ENOENT, ENOTDIR, ELOOP, ENAMETOOLONG on the way; whether the last name exists is not asked.
pub fn find(from: i32, path: &[u8], follow: bool) -> Result<Place> {
    find_with(Reader::default(), from, path, follow)
}

/// As [`find`], with a certain reader.
///
/// # Errors
/// As [`find`].
pub fn find_with(mut reader: Reader, from: i32, path: &[u8], follow: bool) -> Result<Place> {
    if path.len() >= PATH_MAX {
        return Errno::err(libc::ENAMETOOLONG);
    }
    let mut way = if path.first() == Some(&b'/') { Vec::new() } else { start_of(from)? };
    let mut ahead: VecDeque<Vec<u8>> = settings::names(path).into();
    if let Some(file) = descriptor_in(path).and_then(process::file) {
        ahead = settings::names(&file.path).into();
    }
    let dots = dots_at_end(path);
    let directory_wanted = path.ends_with(b"/") || dots > 0;
    let follow = follow || directory_wanted;
    let reads_last = follow || reader.wants_stat();
    let (mut links, mut entry) = (0, None);
    while let Some(name) = ahead.pop_front() {
        entry = None;
        if name == b".." {
            way.pop();
            continue;
        }
        let mount = mount_at(&way);
        if mount.is_some() && name.len() > NAME_MAX {
            return Errno::err(libc::ENAMETOOLONG);
        }
        way.push(Step { name, node: None });
        let last = ahead.is_empty();
        let Some(mount) = mount.filter(|mount| mount_at(&way) == Some(*mount) && (!last || reads_last)) else {
            continue;
        };
        let connection = connection::of(mount)?;
        let above = way.len() - 1;
        let parent = directory_at(connection, mount, &mut way[..above])?;
        let behind = ahead.iter().take(ahead.len() - usize::from(!reads_last)).map(Vec::as_slice);
        let found = reader.entry(&connection.dfs, &parent, &way[above].name, behind)?;
        match &found {
            Some((inode, target)) if inode.kind() == libc::S_IFLNK && (!last || follow) => {
                links += 1;
                if links > LINKS_MAX {
                    return Errno::err(libc::ELOOP);
                }
                way.pop();
                if target.first() == Some(&b'/') {
                    way.clear();
                }
                for name in settings::names(target).into_iter().rev() {
                    ahead.push_front(name);
                }
                continue;
            }
            Some((inode, _)) if inode.kind() == libc::S_IFDIR => {
                way[above].node = Some(open_directory(connection, &parent, &way[above].name, inode)?);
            }
            Some(_) if !last => return Errno::err(libc::ENOTDIR),
            None if !last => return Errno::err(libc::ENOENT),
            _ => {}
        }
        entry = Some(found);
    }
    let text = joined(way.iter().map(|step| &step.name[..]));
    let Some(mount) = mount_at(&way) else { return Ok(Place::Elsewhere(text)) };
    let connection = connection::of(mount)?;
    let at_root = way.len() == settings::get().mounts[mount].point.len();
    let name = if at_root { None } else { way.pop().map(|step| step.name) };
    let parent = directory_at(connection, mount, &mut way)?;
    let entry = if at_root { None } else { entry };
    Ok(Place::Here(Spot {
        mount,
        connection,
        path: text,
        parent,
        name,
        directory_wanted,
        dots,
        entry,
        resolved: false,
        reader,
    }))
}

/// 1 for a path that ends in `.`, 2 for one that ends in `..`, 0 for others.
fn dots_at_end(path: &[u8]) -> usize {
    match path.split(|byte| *byte == b'/').rfind(|name| !name.is_empty()) {
        Some(b".") => 1,
        Some(b"..") => 2,
        _ => 0,
    }
}

/// The names down to where a relative path starts, the last one open if it is ours.
fn start_of(from: i32) -> Result<Vec<Step>> {
    let ours = if from == libc::AT_FDCWD { process::folder() } else { process::file(from) };
    let text = match &ours {
        Some(folder) if !folder.is_directory() => return Errno::err(libc::ENOTDIR),
        Some(folder) => folder.path.clone(),
        None if from == libc::AT_FDCWD => kernel_text(|room| {
            // SAFETY: the room has the length given.
            unsafe { raw::call(libc::SYS_getcwd, [room.as_mut_ptr().addr() as u64, room.len() as u64, 0, 0, 0, 0]) }
        })?,
        None => {
            let link = format!("/proc/self/fd/{from}\0");
            kernel_text(|room| {
                let (link, room, bytes) = (link.as_ptr().addr(), room.as_mut_ptr().addr(), room.len());
                // SAFETY: a C string, and room with the length given.
                unsafe { raw::call(libc::SYS_readlink, [link as u64, room as u64, bytes as u64, 0, 0, 0]) }
            })?
        }
    };
    let mut way: Vec<Step> = settings::names(&text).into_iter().map(|name| Step { name, node: None }).collect();
    if let (Some(folder), Some(last)) = (ours, way.last_mut()) {
        last.node = Some(folder.open_node()?.1);
    }
    Ok(way)
}

fn kernel_text(ask: impl FnOnce(&mut [u8]) -> i64) -> Result<Vec<u8>> {
    let mut room = vec![0; PATH_MAX];
    let bytes = ask(&mut room);
    let bytes = usize::try_from(bytes).map_err(|_| Errno(-bytes as i32))?;
    room.truncate(bytes);
    if room.last() == Some(&0) {
        room.pop();
    }
    Ok(room)
}

/// The mount that these names are in or at; the deepest.
fn mount_at(way: &[Step]) -> Option<usize> {
    let holds =
        |point: &[Vec<u8>]| point.len() <= way.len() && point.iter().zip(way).all(|(name, step)| *name == step.name);
    let mounts = settings::get().mounts.iter().enumerate();
    mounts.filter(|(_, mount)| holds(&mount.point)).max_by_key(|(_, mount)| mount.point.len()).map(|(at, _)| at)
}

/// `/a/b`; `/` for no name at all.
pub fn joined<'a>(names: impl Iterator<Item = &'a [u8]>) -> Vec<u8> {
    let text: Vec<u8> = names.flat_map(|name| [b"/", name].concat()).collect();
    if text.is_empty() { b"/".to_vec() } else { text }
}

fn open_directory(connection: &Connection, parent: &Node, name: &[u8], inode: &Inode) -> Result<Arc<Node>> {
    let flags = connection.dfs.root.flags;
    Ok(Arc::new(Node::from_inode(&connection.dfs, parent.oid, name, inode, Vec::new(), flags)?))
}

/// The open directory at the end of these names, which hold no symlink: from the deepest that is open, down.
fn directory_at(connection: &'static Connection, mount: usize, way: &mut [Step]) -> Result<Arc<Node>> {
    let depth = settings::get().mounts[mount].point.len();
    let open = way[depth..].iter().rposition(|step| step.node.is_some()).map(|at| depth + at);
    let mut node = open.and_then(|at| way[at].node.clone()).unwrap_or_else(|| connection.root.clone());
    let (mut reader, mut ahead) = (Reader::default(), &mut way[open.map_or(depth, |at| at + 1)..]);
    while let Some(step) = ahead.split_off_first_mut() {
        let behind = ahead.iter().map(|step| &step.name[..]);
        let (inode, _) = reader.entry(&connection.dfs, &node, &step.name, behind)?.ok_or(Errno(libc::ENOENT))?;
        if inode.kind() != libc::S_IFDIR {
            return Errno::err(libc::ENOTDIR);
        }
        node = open_directory(connection, &node, &step.name, &inode)?;
        step.node = Some(node.clone());
    }
    Ok(node)
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Aim: paths that touch the folder are told from those that only look like it.
    #[test]
    fn paths_that_pass() {
        let point = settings::names(b"/mnt/daos");
        for yes in
            ["/mnt/daos", "/mnt/daos/", "//mnt/./daos/a", "/mnt/x/../daos/a", "/../mnt/daos/..", "/mnt/daos/../x"]
        {
            assert!(passes(yes.as_bytes(), &point), "{yes}");
        }
        for no in ["/", "/mnt", "/mnt/daos2", "/x/mnt/daos", "/mnt/x/daos", "/daos/mnt", "/mnt/../daos"] {
            assert!(!passes(no.as_bytes(), &point), "{no}");
        }
    }
}
