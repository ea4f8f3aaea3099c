//! The file system by absolute paths.
//!
//! Every call reads all entries on its way, so none acts in a directory that was removed, renamed or replaced before it began.
//!
//! Cost of [`PathFs::parent`]: nothing for an entry of the root; else that of a [`lookup`].

use super::attr::Stat;
use super::lookup::Found;
use super::{lookup, names};
use crate::errno::{Errno, Result};
use crate::layout::entry::{Inode, PATH_MAX};
use crate::mount::dfs::{Dfs, Ids};
use crate::mount::node::Node;
use std::sync::Arc;

/// A mounted file system whose calls name their objects by absolute paths. Any number of threads may use it at a time.
pub struct PathFs {
    dfs: Box<Dfs>,
    root: Arc<Node>,
}

impl PathFs {
    /// Takes over a mount.
    ///
    /// # Errors
    /// What opening the root a second time gives.
    pub fn new(dfs: Box<Dfs>) -> Result<PathFs> {
        let root = Arc::new(dfs.root.duplicate(&dfs, dfs.root.flags)?);
        Ok(PathFs { dfs, root })
    }

    /// The mount, for calls that don't go by paths.
    pub fn dfs(&self) -> &Dfs {
        &self.dfs
    }

    /// Gives the mount back, to be unmounted or disconnected.
    pub fn into_dfs(self) -> Box<Dfs> {
        self.dfs
    }

    /// The directory that holds the entry of `path`, and the entry's name there; no name for the root. Whether there is such
    /// an entry is not looked at.
    ///
    /// # Errors
    /// EINVAL: not absolute, or outside the mount's prefix; ENAMETOOLONG; ENOENT, ENOTDIR, ELOOP: of the directories above.
    pub fn parent(&self, path: &[u8]) -> Result<(Arc<Node>, Option<Vec<u8>>)> {
        check_path(path)?;
        let path = lookup::without_prefix(&self.dfs, path)?;
        let (above, name) = split(&path);
        match name {
            None => Ok((self.root.clone(), None)),
            Some(b"..") => {
                let node = self.directory(&[&above[..], b"/.."].concat())?;
                if node.oid == self.root.oid {
                    return Ok((self.root.clone(), None));
                }
                Ok((self.directory(&[&above[..], b"/../.."].concat())?, Some(node.location().name)))
            }
            Some(name) => Ok((self.directory(&above)?, Some(name.to_vec()))),
        }
    }

    /// Looks up what is at `path`; a symlink is followed unless O_NOFOLLOW.
    ///
    /// # Errors
    /// As [`PathFs::parent`] and [`crate::ops::lookup::lookup`].
    pub fn lookup(&self, path: &[u8], flags: i32) -> Result<Found> {
        check_path(path)?;
        lookup::lookup(&self.dfs, path, flags)
    }

    /// The attributes of what is at `path`; a symlink is followed unless O_NOFOLLOW.
    ///
    /// # Errors
    /// As [`PathFs::lookup`].
    pub fn stat(&self, path: &[u8], flags: i32) -> Result<Stat> {
        check_path(path)?;
        Ok(lookup::lookup_with_stat(&self.dfs, path, libc::O_RDONLY | (flags & libc::O_NOFOLLOW))?.1)
    }

    /// Does something to the entry of `path` that follows a symlink there by itself ([`crate::ops::setattr::chmod`] and its like).
    /// They can't follow one that leads above its own directory, and say ENOTSUP: then they get the entry that it leads to.
    ///
    /// # Errors
    /// As [`PathFs::parent`], and what `act` says.
    pub fn at_target<T>(&self, path: &[u8], act: impl Fn(&Node, Option<&[u8]>) -> Result<T>) -> Result<T> {
        let (parent, name) = self.parent(path)?;
        match act(&parent, name.as_deref()) {
            Err(Errno(libc::ENOTSUP)) => {
                let target = lookup::lookup(&self.dfs, path, self.root.flags)?.node;
                if target.oid == self.root.oid {
                    return act(&self.root, None);
                }
                let target = target.location();
                let above = Inode { mode: libc::S_IFDIR, oid: target.parent, ..Inode::default() };
                let above = Node::from_inode(&self.dfs, above.oid, b"", &above, Vec::new(), self.root.flags)?;
                act(&above, Some(&target.name))
            }
            done => done,
        }
    }

    /// Makes a directory.
    ///
    /// # Errors
    /// As [`PathFs::parent`] and [`crate::ops::names::mkdir`]; EEXIST also for the root.
    pub fn mkdir(&self, path: &[u8], mode: u32, class: u32, owner: Ids) -> Result<()> {
        let (parent, name) = self.parent(path)?;
        names::mkdir(&self.dfs, &parent, &name.ok_or(Errno(libc::EEXIST))?, mode, class, owner)
    }

    /// Makes a directory and those above it that are missing; one that is there already is fine.
    ///
    /// # Errors
    /// As [`PathFs::mkdir`]; EEXIST: something else is there; ENOTDIR: something else is above.
    pub fn mkdir_all(&self, path: &[u8], mode: u32, class: u32, owner: Ids) -> Result<()> {
        let mut missing = Vec::new();
        let mut at = path.to_vec();
        loop {
            match self.mkdir(&at, mode, class, owner) {
                Ok(()) => break,
                Err(Errno(libc::EEXIST)) => match self.lookup(&at, libc::O_RDONLY)?.node.directory() {
                    Ok(_) => break,
                    Err(_) => return Errno::err(if missing.is_empty() { libc::EEXIST } else { libc::ENOTDIR }),
                },
                Err(Errno(libc::ENOENT)) if at.len() > 1 => {
                    let above = [&split(&at).0[..], b"/"].concat();
                    missing.push(std::mem::replace(&mut at, above));
                }
                Err(error) => return Err(error),
            }
        }
        for path in missing.iter().rev() {
            match self.mkdir(path, mode, class, owner) {
                // Somebody else was quicker; if it is no directory, the next one below says so.
                Ok(()) | Err(Errno(libc::EEXIST)) => {}
                Err(error) => return Err(error),
            }
        }
        Ok(())
    }

    /// The open directory at a path as [`split`] gives it.
    fn directory(&self, path: &[u8]) -> Result<Arc<Node>> {
        if path.is_empty() {
            return Ok(self.root.clone());
        }
        let node = lookup::lookup_from_root(&self.dfs, path, self.root.flags)?.node;
        node.directory()?;
        Ok(Arc::new(node))
    }
}

fn check_path(path: &[u8]) -> Result<()> {
    match path {
        [b'/', ..] if path.len() >= PATH_MAX => Errno::err(libc::ENAMETOOLONG),
        [b'/', ..] => Ok(()),
        _ => Errno::err(libc::EINVAL),
    }
}

/// Cuts a path into the directory above (empty for the root, else `/a/b`) and the last name (`None` for the root itself).
fn split(path: &[u8]) -> (Vec<u8>, Option<&[u8]>) {
    let mut names: Vec<&[u8]> =
        path.split(|byte| *byte == b'/').filter(|name| !name.is_empty() && *name != b".").collect();
    let last = names.pop();
    (names.iter().flat_map(|name| [b"/", *name].concat()).collect(), last)
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Aim: slashes and dots that mean nothing are dropped; `..` stays, since a symlink may stand before it.
    #[test]
    fn splits() {
        assert_eq!(split(b"/"), (b"".to_vec(), None));
        assert_eq!(split(b"/./"), (b"".to_vec(), None));
        assert_eq!(split(b"/a//"), (b"".to_vec(), Some(&b"a"[..])));
        assert_eq!(split(b"//a/./b/../c/."), (b"/a/b/..".to_vec(), Some(&b"c"[..])));
    }
}
