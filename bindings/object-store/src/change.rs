//! Giving objects their names and taking them away, each in one transaction: whoever looks sees the state before or after.

use crate::object::tag;
use crate::session::Session;
use daos_api::TxRef;
use daos_dfs::errno::{Errno, Result};
use daos_dfs::layout::entry::Inode;
use daos_dfs::mount::dfs::Dfs;
use daos_dfs::ops::attr;
use daos_dfs_objects::{Directory, Store, Trail, in_directory, remove_empty_tree, remove_file, rename_if};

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

impl Condition {
    /// Checks what a rename replaces, in its transaction.
    ///
    /// # Errors
    /// EEXIST, ECANCELED: it doesn't hold; EISDIR: there is a directory.
    pub fn check(&self, dfs: &Dfs, tx: TxRef, replaced: Option<&Inode>) -> Result<()> {
        match (replaced.map(|inode| (inode, inode.kind() == libc::S_IFDIR)), self) {
            (None | Some((_, true)), Condition::Tag(_)) => Errno::err(libc::ECANCELED),
            (Some((_, true)), _) => Errno::err(libc::EISDIR),
            (None, _) | (_, Condition::None) => Ok(()),
            (Some(_), Condition::Vacant) => Errno::err(libc::EEXIST),
            (Some((replaced, _)), Condition::Tag(wanted)) => {
                let stat = attr::of_inodes(dfs, tx, std::slice::from_ref(replaced))?.pop();
                let same = stat.is_some_and(|stat| tag(replaced.oid, stat.object_epoch) == *wanted);
                if same { Ok(()) } else { Errno::err(libc::ECANCELED) }
            }
        }
    }
}

/// Has `rename` give an object the name `path`. The directories above are made, and empty ones with that name removed.
///
/// # Errors
/// EISDIR: a directory with objects or settings has the name; as [`in_directory`].
pub fn place(session: &Session, path: &[u8], rename: impl Fn(&Directory, &[u8]) -> Result<()>) -> Result<()> {
    let (above, name) = split(path).ok_or(Errno(libc::EISDIR))?;
    in_directory(session, above, |parent| match rename(parent, name) {
        // Once more.
        Err(Errno(libc::EISDIR)) if remove_empty_tree(session, parent, name)? => Errno::err(libc::ENOENT),
        renamed => renamed,
    })
}

/// Moves an object, and prunes the directories that it was in.
///
/// # Errors
/// ESTALE: it isn't there; as [`place`] and [`Condition::check`].
pub fn rename(session: &Session, from: &[u8], to: &[u8], condition: &Condition) -> Result<()> {
    let (dfs, (trail, name)) = (session.dfs(), find(session, from)?.ok_or(Errno(libc::ESTALE))?);
    place(session, to, |parent, new_name| {
        rename_if(dfs, (&trail.last.node, name), (&parent.node, new_name), |tx, _, _, old| {
            condition.check(dfs, tx, old)
        })
    })
    .map(|()| trail.prune())
}

/// Removes an object, and prunes the directories that it was in.
///
/// # Errors
/// ENOENT: it isn't there.
pub fn remove(session: &Session, path: &[u8]) -> Result<()> {
    let (trail, name) = find(session, path)?.ok_or(Errno(libc::ENOENT))?;
    remove_file(session, &trail.last, name).map(|()| trail.prune())
}

/// The directory of a path, and the name in it; `None` for the root.
pub fn split(path: &[u8]) -> Option<(&[u8], &[u8])> {
    Some(path.split_at(path.iter().rposition(|byte| *byte == b'/')? + 1)).filter(|(_, name)| !name.is_empty())
}

fn find<'a>(session: &'a Session, path: &'a [u8]) -> Result<Option<(Trail<'a>, &'a [u8])>> {
    let Some((above, name)) = split(path) else { return Ok(None) };
    Ok(Trail::whole(session, above)?.map(|trail| (trail, name)))
}
