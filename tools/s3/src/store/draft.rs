//! New objects: written as drafts in the staging directory, and renamed to their keys when they are whole.
//!
//! The rename is one transaction, which also reads what the conditions are about: of several writers with the same condition, on any
//! gateways, one wins. A draft of a gateway that dies is removed by [`super::uploads::remove_abandoned`].

use super::bucket::Session;
use super::conditions::Conditions;
use super::directory::{ATTEMPTS_MAX, Directory, Entry, Trail};
use super::key::Key;
use super::object::Info;
use super::record::{self, AKEY, Attributes, Content, Record, XATTR};
use super::transact::{in_transaction, rename_if};
use crate::base::error::{Error, Result, custom};
use daos_api::{NO_TX, TxRef, UpdateValue};
use daos_dfs::errno::Errno;
use daos_dfs::layout::entry::{self, Time, offset};
use daos_dfs::mount::node::Node;
use daos_dfs::ops::open::{self, OpenRequest};
use daos_dfs::ops::{attr, io, names, xattr};
use http::StatusCode;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use uuid::Uuid;

/// What the names of drafts begin with.
pub const PREFIX: &str = "draft-";

/// A file that has no key yet. Dropped without one, it is removed.
pub struct Draft {
    file: Node,
    name: String,
    staging: Arc<Directory>,
    placed: AtomicBool,
    session: Session,
}

impl Draft {
    /// Makes an empty draft with the class, chunk size and group that its directory will hand down. What would refuse the rename
    /// already now is told before any data is sent.
    ///
    /// # Errors
    /// As [`Draft::publish`].
    pub fn new(session: &Session, key: &Key, conditions: &Conditions) -> Result<Draft> {
        let (dfs, trail) = (session.dfs(), Trail::follow(session, key.parents()).map_err(in_the_way)?);
        match trail.missing() {
            Some(_) => conditions.check(None)?,
            // Reads without a transaction can mix two versions, so only the rename may refuse an ETag.
            None if conditions.none_matches.as_deref() != Some("*") => {
                replaceable(session, NO_TX, &trail.last, key.name()).map(drop)?
            }
            None => check_replaced(session, NO_TX, &trail.last, key.name(), conditions)?,
        }
        let (nearest, owner) = (trail.last.node.directory()?, trail.last.ids_for(session));
        let (mode, flags) = (libc::S_IFREG | 0o644, libc::O_CREAT | libc::O_EXCL | libc::O_RDWR);
        let (class, chunk_bytes) = (nearest.class(), nearest.chunk_bytes());
        let request = OpenRequest { mode, flags, class, chunk_bytes, target: None, owner };
        let (staging, name) = (Arc::new(Directory::staging(dfs)?), new_name());
        let (file, _) = open::open(dfs, &staging.node, name.as_bytes(), request)?;
        Ok(Draft { file, name, staging, placed: AtomicBool::new(false), session: session.clone() })
    }

    /// Writes bytes that follow each other from an offset on.
    ///
    /// # Errors
    /// Those of a full pool or bucket.
    pub fn write(&self, offset: u64, parts: &[&[u8]]) -> Result<()> {
        Ok(io::write_parts_at(self.session.dfs(), &self.file, offset, parts)?)
    }

    /// Gives it its record, after the last write.
    ///
    /// # Errors
    /// OperationAborted: somebody else has changed it.
    pub fn finish(&self, size: u64, attributes: Attributes, content: Content) -> Result<Info> {
        let stat = attr::stat_node(self.session.dfs(), &self.file)?;
        if stat.size != size {
            return Err(Errno(libc::ESTALE).into());
        }
        let stamp = record::stamp(self.file.oid, stat.object_epoch, size);
        let record = Record { attributes, stamp: stamp.clone(), content, ..Record::default() };
        xattr::set(self.session.dfs(), &self.file, XATTR, &record.pack()?, 0)?;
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
    pub fn rename(&self, directory: &Directory, name: &str, check: impl Fn(TxRef) -> Result<()>) -> Result<()> {
        rename_if(self.session.dfs(), (&self.staging.node, &self.name), (&directory.node, name), check)?;
        self.placed.store(true, Ordering::Relaxed);
        Ok(())
    }
}

impl Drop for Draft {
    fn drop(&mut self) {
        if *self.placed.get_mut() {
            return;
        }
        let (staging, name, session) = (self.staging.clone(), std::mem::take(&mut self.name), self.session.clone());
        // Not every thread may wait for the engines. What stays is found as abandoned.
        tokio::task::spawn_blocking(move || _ = names::remove(session.dfs(), &staging.node, name.as_bytes(), false));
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
    let dfs = session.dfs();
    let put = |tx, parent: &Directory| {
        let found = Entry::fetch(dfs, tx, &parent.node, key.name())?;
        if found.as_ref().is_some_and(|entry| !entry.is_directory()) {
            return Err(in_the_way(Errno(libc::ENOTDIR)));
        }
        conditions.check(found.as_ref().and_then(Info::of_marker).as_ref())?;
        let implicit = found.as_ref().is_none_or(|entry| entry.record.implicit);
        let record = Record { attributes: attributes.clone(), marker: true, implicit, ..Record::default() };
        match found {
            Some(_) => set_record(tx, parent, key.name(), &record)?,
            None => _ = parent.insert(dfs, tx, key.name(), (0o755, parent.ids_for(session)), &record)?,
        }
        Ok(())
    };
    in_parent(session, key, |parent| in_transaction(dfs, |tx| put(tx, parent)))
}

/// Replaces the record of a directory. Its ctime changes too, by which [`Trail::prune`] notices.
///
/// # Errors
/// What the updates give.
pub fn set_record(tx: TxRef, parent: &Directory, name: &str, record: &Record) -> Result<()> {
    let (object, now) = (&parent.node.directory()?.object, Time::now());
    object.update(tx, 0, name.as_bytes(), &[(AKEY, UpdateValue::Single(&record.pack()?))])?;
    let ctime = [(offset::CTIME, &now.seconds.to_ne_bytes()[..]), (offset::CTIME_NS, &now.nanos.to_ne_bytes()[..])];
    Ok(entry::update_fields(object, tx, name.as_bytes(), &ctime)?)
}

/// Does something in the directory of a key, which is made if it isn't there, and again if it is pruned before `act` is done.
fn in_parent(session: &Session, key: &Key, act: impl Fn(&Directory) -> Result<()>) -> Result<()> {
    for _ in 0..ATTEMPTS_MAX {
        let mut trail = Trail::follow(session, key.parents()).map_err(in_the_way)?;
        match trail.complete().map_err(in_the_way).and_then(|()| act(&trail.last)) {
            Ok(()) => return Ok(()),
            Err(Error::Storage(Errno(libc::ENOENT))) => {}
            Err(error) => {
                trail.prune();
                return Err(error);
            }
        }
    }
    Err(Errno(libc::ESTALE).into())
}

fn check_replaced(session: &Session, tx: TxRef, parent: &Directory, name: &str, wanted: &Conditions) -> Result<()> {
    let found = replaceable(session, tx, parent, name)?.filter(|_| !wanted.is_empty());
    Ok(wanted.check(found.map(|entry| Info::read(session, tx, &entry)).transpose()?.as_ref())?)
}

/// The file that has a name, if anything has.
fn replaceable(session: &Session, tx: TxRef, parent: &Directory, name: &str) -> Result<Option<Entry>> {
    match Entry::fetch(session.dfs(), tx, &parent.node, name)? {
        Some(entry) if entry.is_directory() => Err(conflict("A directory has this name; its key ends in a slash.")),
        Some(entry) if !entry.is_file() => Err(conflict("A link or a special file has this name.")),
        found => Ok(found),
    }
}

fn in_the_way(errno: Errno) -> Error {
    match errno.0 {
        libc::ENOTDIR => {
            conflict("The key up to one of its slashes names a file or a link, which can't be a directory.")
        }
        _ => errno.into(),
    }
}

fn conflict(message: &str) -> Error {
    custom(StatusCode::CONFLICT, "KeyConflict", message).into()
}
