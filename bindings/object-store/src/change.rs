//! Giving objects their names and taking them away, each in one transaction: whoever looks sees the state before or after.
//!
//! A folder is there because something is in it. One that became empty is removed, and whoever wants to put something there at that
//! moment is told by the commit that it is gone, and makes it anew.

use crate::object::{is_object, tag};
use crate::session::Session;
use daos_dfs::errno::{Errno, Result};
use daos_dfs::layout::entry;
use daos_dfs::layout::entry::Inode;
use daos_dfs::mount::dfs::Ids;
use daos_dfs::mount::node::Node;
use daos_dfs::ops::attr;
use daos_dfs::ops::dir;
use daos_dfs::ops::lookup;
use daos_dfs::ops::names;
use daos_dfs::ops::tree::BATCH;
use std::cell::Cell;
use std::sync::Arc;

/// Permissions of new folders.
const FOLDER_MODE: u32 = 0o755;
/// How often a folder may vanish before an object is in it.
const ATTEMPTS_MAX: usize = 1000;

/// What has to be at a location for something to be put there.
#[derive(Clone, PartialEq, Eq, Debug)]
pub enum Condition {
    /// Anything.
    None,
    /// Nothing.
    Vacant,
    /// The object with this tag.
    Tag(String),
}

/// Does something in the folder of an entry `path`, which is made if it isn't there, and again whenever it vanishes before `act` is
/// done: that says ENOENT then, and nothing else by it.
///
/// # Errors
/// ENOTDIR: there is an object above; EISDIR: the path is the root's; what `act` says.
pub fn in_folder<T>(session: &Session, path: &[u8], act: impl Fn(&Arc<Node>, &[u8]) -> Result<T>) -> Result<T> {
    let mut made = false;
    for _ in 0..ATTEMPTS_MAX {
        let (done, found) = match session.fs.parent(path) {
            Ok((folder, name)) => (act(&folder, &name.ok_or(Errno(libc::EISDIR))?), true),
            Err(error) => (Err(error), false),
        };
        match done {
            Err(Errno(libc::ENOENT)) => {
                make_folder(session, above(path))?;
                made = true;
            }
            Err(_) if made && found => {
                remove_empty(session, above(path));
                return done;
            }
            done => return done,
        }
    }
    Errno::err(libc::EBUSY)
}

/// Gives an object the name `path`, with the folders above it.
///
/// # Errors
/// ESTALE: it isn't there; EEXIST, ECANCELED: the condition doesn't hold; EISDIR: there is a folder with objects in it; as
/// [`in_folder`].
pub fn place(session: &Session, (folder, name): (&Node, &[u8]), path: &[u8], condition: &Condition) -> Result<()> {
    let dfs = session.dfs();
    in_folder(session, path, |new_folder, new_name| {
        let found = Cell::new(false);
        let renamed = names::rename_if(dfs, (folder, name), (new_folder, new_name), |tx, moved, replaced| {
            found.set(is_object(moved));
            if !found.get() {
                return Errno::err(libc::ESTALE);
            }
            match (replaced, condition) {
                (None, Condition::Tag(_)) => Errno::err(libc::ECANCELED),
                (None, _) => Ok(()),
                (Some(replaced), _) if replaced.kind() == libc::S_IFDIR => Errno::err(libc::EISDIR),
                (Some(_), Condition::None) => Ok(()),
                (Some(_), Condition::Vacant) => Errno::err(libc::EEXIST),
                (Some(replaced), Condition::Tag(wanted)) => {
                    let stat = attr::of_inodes(dfs, tx, std::slice::from_ref(replaced))?.pop();
                    let same = stat.is_some_and(|stat| tag(replaced.oid, stat.object_epoch) == *wanted);
                    if same { Ok(()) } else { Errno::err(libc::ECANCELED) }
                }
            }
        });
        match renamed {
            Err(Errno(libc::ENOENT)) if !found.get() => Errno::err(libc::ESTALE),
            Err(Errno(libc::EISDIR)) => {
                remove_hollow(session, new_folder, new_name)?;
                // Once more.
                Errno::err(libc::ENOENT)
            }
            renamed => renamed.map(drop),
        }
    })
}

/// Removes an object, and the folders above that have nothing else in them.
///
/// # Errors
/// ENOENT, ENOTDIR: it isn't there.
pub fn remove(session: &Session, path: &[u8]) -> Result<()> {
    let (folder, name) = session.fs.parent(path)?;
    let only_object = |inode: &Inode| if is_object(inode) { Ok(()) } else { Errno::err(libc::ENOENT) };
    names::remove_if(session.dfs(), &folder, &name.ok_or(Errno(libc::ENOENT))?, false, only_object)?;
    leave(session, &folder, path);
    Ok(())
}

/// Removes the folder that an object was in at `path`, and those above, if nothing is left in them.
pub fn leave(session: &Session, folder: &Node, path: &[u8]) {
    let is_empty = folder.directory().and_then(|folder| entry::is_empty(&folder.object, session.dfs().tx));
    if is_empty == Ok(true) {
        remove_empty(session, above(path));
    }
}

/// Removes a folder if it is empty, and then the one above, up to where the store begins. Nobody misses it if that fails: empty
/// folders aren't seen.
fn remove_empty(session: &Session, folder: &[u8]) {
    let mut path = folder;
    while path.len() > session.prefix.as_ref().len() + 1 {
        let Ok((folder, Some(name))) = session.fs.parent(path) else { return };
        if names::remove_if(session.dfs(), &folder, &name, false, only_folder).is_err() {
            return;
        }
        path = above(path);
    }
}

/// Removes a folder that has nothing but folders below it.
///
/// # Errors
/// EISDIR: it has something else.
fn remove_hollow(session: &Session, parent: &Node, name: &[u8]) -> Result<()> {
    let dfs = session.dfs();
    match names::remove_if(dfs, parent, name, false, only_folder) {
        Err(Errno(libc::ENOTEMPTY)) => {}
        Ok(_) | Err(Errno(libc::ENOENT | libc::ENOTDIR)) => return Ok(()),
        Err(error) => return Err(error),
    }
    let folder = match lookup::lookup_in(dfs, parent, name, libc::O_RDWR | libc::O_NOFOLLOW) {
        Err(Errno(libc::ENOENT)) => return Ok(()),
        found => found?.node,
    };
    let mut anchor = daos_api::Anchor::default();
    while !anchor.is_eof() {
        for below in dir::read(dfs, &folder, &mut anchor, BATCH)?.iter() {
            remove_hollow(session, &folder, below)?;
        }
    }
    match names::remove_if(dfs, parent, name, false, only_folder) {
        Err(Errno(libc::ENOTEMPTY)) => Errno::err(libc::EISDIR),
        removed => removed.map(drop),
    }
}

fn only_folder(inode: &Inode) -> Result<()> {
    if inode.kind() == libc::S_IFDIR { Ok(()) } else { Errno::err(libc::ENOTDIR) }
}

/// Makes a folder and those above it. One that vanishes meanwhile is the caller's to notice.
///
/// # Errors
/// ENOTDIR: there is an object.
fn make_folder(session: &Session, path: &[u8]) -> Result<()> {
    match session.fs.mkdir_all(path, FOLDER_MODE, 0, Ids::of_process()) {
        Ok(()) | Err(Errno(libc::ENOENT)) => Ok(()),
        Err(Errno(libc::EEXIST)) => Errno::err(libc::ENOTDIR),
        Err(error) => Err(error),
    }
}

/// The folder that a path is in; `/` for the root's entries, and for itself.
pub fn above(path: &[u8]) -> &[u8] {
    match path.iter().rposition(|byte| *byte == b'/') {
        Some(at) if at > 0 => &path[..at],
        _ => b"/",
    }
}
