//! New objects and directory markers, with their records and conditions.
//!
//! A small object takes two commits: one makes its draft with the data, and one renames that and adds the record, which names the
//! epoch of the first.
//!
//! A draft of a gateway that dies is removed by [`super::uploads::remove_abandoned`].

use super::bucket::{LAYOUT, Session};
use super::conditions::Conditions;
use super::key::{Key, STAGING};
use super::object::Info;
use super::record::{self, Attributes, Content, Record};
use crate::base::error::{Error, Result, custom, refuse};
use daos_api::{NO_TX, TxRef};
use daos_common::head::HEAD_BYTES;
use daos_dfs::errno::Errno;
use daos_dfs::mount::dfs::Ids;
use daos_dfs::ops::{attr, io};
use daos_dfs_objects::{self as objects, Directory, Entry, Store, Trail, in_directory, in_transaction};
use http::StatusCode;
use std::sync::OnceLock;
use uuid::Uuid;

/// What the names of drafts begin with.
pub const PREFIX: &str = "draft-";
/// The directory in [`STAGING`] that spreads drafts over the pool. Gateways of release 0.3 and older leave it alone.
pub const SHARDED: &str = "drafts";

/// A file that has no key yet. Dropped without one, it is removed.
pub struct Draft {
    /// Of a small one, from its write on.
    staged: OnceLock<objects::Draft>,
    /// The deepest directory of its key that exists.
    nearest: Directory,
    session: Session,
}

impl Draft {
    /// Makes an empty draft with the class, chunk size and group that its directory will hand down. What would refuse the rename
    /// already now is told before any data is sent.
    ///
    /// # Errors
    /// As [`Draft::publish`].
    pub fn new(session: &Session, key: &Key, conditions: &Conditions) -> Result<Draft> {
        let draft = Draft::unstaged(session, key, conditions)?;
        draft.stage(&[]).map(|()| draft)
    }

    /// As [`Draft::new`], for so many bytes. A few have to come in one write.
    ///
    /// # Errors
    /// As [`Draft::new`].
    pub fn of_size(session: &Session, key: &Key, conditions: &Conditions, size: u64) -> Result<Draft> {
        match size {
            1..=HEAD_BYTES => Draft::unstaged(session, key, conditions),
            _ => Draft::new(session, key, conditions),
        }
    }

    fn unstaged(session: &Session, key: &Key, conditions: &Conditions) -> Result<Draft> {
        let trail = Trail::follow(session, key.parent()).map_err(in_the_way)?;
        match trail.missing() {
            Some(_) => conditions.check(None)?,
            // Reads without a transaction can mix two versions, so only the rename may refuse an ETag.
            None if conditions.none_matches.as_deref() != Some("*") => {
                replaceable(session, NO_TX, &trail.last, key.name()).map(drop)?
            }
            None => check_replaced(session, NO_TX, &trail.last, key.name(), conditions)?,
        }
        Ok(Draft { staged: OnceLock::new(), nearest: trail.last, session: session.clone() })
    }

    /// Makes its file, with these first bytes.
    fn stage(&self, parts: &[&[u8]]) -> Result<()> {
        let session = &self.session;
        let staging = staging(session)?;
        let sharded = match staging.child(session, SHARDED.as_bytes()) {
            Err(Errno(libc::ENOENT)) => staging.make_sharded(session, SHARDED.as_bytes()),
            found => found,
        };
        let make_in =
            |directory| objects::Draft::with_data(session, &directory, new_name().as_bytes(), &self.nearest, parts);
        let staged = match sharded.and_then(make_in) {
            // Nearly any loss of data takes a part of that directory.
            Err(Errno(libc::EIO)) => make_in(staging)?,
            made => made?,
        };
        assert!(self.staged.set(staged).is_ok(), "a small draft is written once");
        Ok(())
    }

    fn staged(&self) -> &objects::Draft {
        self.staged.get().expect("a small draft is written before any other use")
    }

    /// Writes bytes that follow each other from an offset on.
    ///
    /// # Errors
    /// Those of a full pool or bucket.
    pub fn write(&self, offset: u64, parts: &[&[u8]]) -> Result<()> {
        if offset == 0 && self.staged.get().is_none() {
            return self.stage(parts);
        }
        Ok(io::write_parts_at(self.session.dfs(), &self.staged().file, offset, parts)?)
    }

    /// Gives it its record, after the last write.
    ///
    /// # Errors
    /// OperationAborted: somebody else has changed it.
    pub fn finish(&self, size: u64, attributes: Attributes, content: Content) -> Result<Info> {
        let stat = attr::stat_node(self.session.dfs(), &self.staged().file)?;
        if stat.size != size {
            return Err(Errno(libc::ESTALE).into());
        }
        let stamp = record::stamp(self.staged().file.oid, stat.object_epoch, size);
        let record = Record { attributes, stamp: stamp.clone(), content, ..Record::default() };
        self.staged().set_record(&self.session, record.pack()?)?;
        Ok(Info::new(&stat, &stamp, record))
    }

    /// Renames it to its key, if the conditions hold and `also` agrees in the same transaction.
    ///
    /// # Errors
    /// PreconditionFailed, NoSuchKey: by the conditions; KeyConflict: a file is above, or something else has the name; AccessDenied.
    pub fn publish(&self, key: &Key, conditions: &Conditions, also: impl Fn(TxRef) -> Result<()>) -> Result<()> {
        in_parent(&self.session, key, |parent| {
            self.rename(parent, key.name(), |tx| {
                also(tx)?;
                check_replaced(&self.session, tx, parent, key.name(), conditions)
            })
        })
    }

    /// Renames it, if `check` agrees in the same transaction.
    ///
    /// # Errors
    /// ENOENT: the directory was removed; what `check` says.
    pub fn rename(&self, directory: &Directory, name: &[u8], check: impl Fn(TxRef) -> Result<()>) -> Result<()> {
        self.staged().publish(self.session.dfs(), directory, name, |tx, _| check(tx))
    }
}

impl Drop for Draft {
    fn drop(&mut self) {
        if let Some(staged) = self.staged.take().filter(|staged| !staged.is_published()) {
            let session = self.session.clone();
            // Not every thread may wait for the engines.
            tokio::task::spawn_blocking(move || staged.discard(session.dfs()));
        }
    }
}

/// The directory of drafts and uploads, which is made if it isn't there. On a mount only the root's owner sees into it.
///
/// # Errors
/// InvalidBucketState: something else has its name.
pub fn staging(session: &Session) -> Result<Directory> {
    let root = Directory::root(session.dfs())?;
    match root.child(session, STAGING.as_bytes()) {
        Err(Errno(libc::ENOENT)) => {
            let owner = Ids { uid: root.entry.inode.uid, gid: root.entry.inode.gid };
            Ok(root.make_staging(session, STAGING.as_bytes(), (0o700, owner), Some(Record::default().pack()?))?)
        }
        Err(Errno(libc::ENOTDIR)) => refuse!(InvalidBucketState, "{STAGING} is no directory: remove it on a mount."),
        found => Ok(found?),
    }
}

/// A name for the staging directory that nothing has.
pub fn new_name() -> String {
    format!("{PREFIX}{}", Uuid::new_v4().simple())
}

/// Makes the directory of a key that ends in a slash an object, and makes it first if it isn't there.
///
/// # Errors
/// As [`Draft::publish`].
pub fn put_marker(session: &Session, key: &Key, attributes: &Attributes, conditions: &Conditions) -> Result<()> {
    let put = |tx, parent: &Directory| {
        let found = Entry::fetch(session, tx, &parent.node, key.name())?;
        if found.as_ref().is_some_and(|entry| !entry.is_directory()) {
            return Err(in_the_way(Errno(libc::ENOTDIR)));
        }
        conditions.check(found.as_ref().and_then(Info::of_marker).as_ref())?;
        let implicit = found.as_ref().is_none_or(|entry| Record::of(entry).implicit);
        let record = Record { attributes: attributes.clone(), marker: true, implicit, ..Record::default() };
        let (record, access) = (record.pack()?, (LAYOUT.directory_mode, parent.ids_for(session)));
        match found {
            Some(found) => parent.set_record(session, tx, key.name(), &found, &record)?,
            None => _ = parent.insert(session, tx, key.name(), access, Some(record))?,
        }
        Ok(())
    };
    in_parent(session, key, |parent| in_transaction(session.dfs(), |tx| put(tx, parent)))
}

fn in_parent(session: &Session, key: &Key, act: impl Fn(&Directory) -> Result<()>) -> Result<()> {
    in_directory(session, key.parent(), act).map_err(in_the_way)
}

fn check_replaced(session: &Session, tx: TxRef, parent: &Directory, name: &[u8], wanted: &Conditions) -> Result<()> {
    let found = replaceable(session, tx, parent, name)?.filter(|_| !wanted.is_empty());
    Ok(wanted.check(found.map(|entry| Info::read(session, tx, &entry)).transpose()?.as_ref())?)
}

/// The file that has a name, if anything has.
fn replaceable(session: &Session, tx: TxRef, parent: &Directory, name: &[u8]) -> Result<Option<Entry>> {
    match Entry::fetch(session, tx, &parent.node, name)? {
        Some(entry) if entry.is_directory() => Err(conflict("A directory has this name; its key ends in a slash.")),
        Some(entry) if !entry.is_file() => Err(conflict("A link or a special file has this name.")),
        found => Ok(found),
    }
}

fn in_the_way(error: impl Into<Error>) -> Error {
    match error.into() {
        Error::Storage(Errno(libc::ENOTDIR)) => {
            conflict("The key up to one of its slashes names a file or a link, which can't be a directory.")
        }
        error => error,
    }
}

fn conflict(message: &str) -> Error {
    custom(StatusCode::CONFLICT, "KeyConflict", message).into()
}
