//! Objects as readers see them: what is told of one version, and its bytes.

use super::bucket::Session;
use super::key::Key;
use super::record::{self, Attributes, Content, Record};
use crate::base::error::{self, refuse};
use daos_api::TxRef;
use daos_dfs::errno::{Errno, Result};
use daos_dfs::mount::node::Node;
use daos_dfs::ops::attr::{self, Stat};
use daos_dfs_objects::{Entry, Reader, Store, Trail, system_time, versions};
use std::time::SystemTime;

/// The MD5 of no bytes, which directories have.
pub const EMPTY_ETAG: &str = "d41d8cd98f00b204e9800998ecf8427e";
/// Files that are read at one epoch.
const BATCH: usize = 64;

/// What is told of an object.
#[derive(Clone, Debug)]
pub struct Info {
    /// Bytes.
    pub size: u64,
    /// The file's mtime.
    pub modified: SystemTime,
    /// Without quotes.
    pub etag: String,
    /// The file's owner.
    pub uid: u32,
    /// What it was put with.
    pub attributes: Attributes,
    /// What is known of these bytes.
    pub content: Content,
}

impl Info {
    /// Of a file. Its sums and metadata are only for those who may read it.
    pub fn of_file(session: &Session, entry: &Entry, stat: &Stat) -> Info {
        let stamp = record::stamp(entry.inode.oid, stat.object_epoch, stat.size);
        let record = session.user.may(libc::R_OK, entry).then(|| Record::of(entry).valid_for(&stamp));
        Info::new(stat, &stamp, record.unwrap_or_default())
    }

    /// Of a file with this stamp, and a record that is valid for it.
    pub fn new(stat: &Stat, stamp: &str, record: Record) -> Info {
        let etag = record.content.etag.clone().unwrap_or_else(|| record::opaque_etag(stamp));
        let (attributes, content) = (record.attributes, record.content);
        Info { size: stat.size, modified: system_time(stat.mtime), etag, uid: stat.uid, attributes, content }
    }

    /// Of a directory, if it is an object.
    pub fn of_marker(entry: &Entry) -> Option<Info> {
        let record = Record::of(entry);
        (entry.is_directory() && record.marker).then(|| Info {
            size: 0,
            modified: system_time(entry.inode.ctime),
            etag: EMPTY_ETAG.to_owned(),
            uid: entry.inode.uid,
            attributes: record.attributes,
            content: Content::default(),
        })
    }

    /// Of a file as a transaction reads it.
    ///
    /// # Errors
    /// What the query gives.
    pub fn read(session: &Session, tx: TxRef, entry: &Entry) -> Result<Info> {
        let stat = attr::of_inodes(session.dfs(), tx, std::slice::from_ref(&entry.inode))?.pop();
        Ok(Info::of_file(session, entry, &stat.ok_or(Errno(libc::EIO))?))
    }

    /// Of the files with these names in a directory; `None` for a name that is no file.
    ///
    /// # Errors
    /// As [`versions`].
    pub fn read_each(session: &Session, directory: &Node, names: &[impl AsRef<[u8]>]) -> Result<Vec<Option<Info>>> {
        let batches =
            names.chunks(BATCH).map(|batch| versions(session, directory, batch)).collect::<Result<Vec<_>>>()?;
        Ok(batches
            .into_iter()
            .flatten()
            .map(|file| file.map(|it| Info::of_file(session, &it.entry, &it.stat)))
            .collect())
    }
}

/// An object that is open for reading.
pub struct Object {
    /// Of the version that is read.
    pub info: Info,
    /// `None` for a directory.
    data: Option<Reader>,
    session: Session,
}

impl Object {
    /// Opens the object with a key.
    ///
    /// # Errors
    /// NoSuchKey, AccessDenied.
    pub fn open(session: &Session, key: &str) -> error::Result<Object> {
        let Ok(key) = Key::parse(key) else { refuse!(NoSuchKey) };
        let Some(trail) = Trail::whole(session, key.parent())? else { refuse!(NoSuchKey) };
        let found = if key.is_directory() {
            let entry = Entry::fetch(session, daos_api::NO_TX, &trail.last.node, key.name())?;
            entry.as_ref().and_then(Info::of_marker).map(|info| Object { info, data: None, session: session.clone() })
        } else {
            Object::open_file(session, &trail.last.node, key.name())?
        };
        found.ok_or_else(|| s3s::s3_error!(NoSuchKey).into())
    }

    /// Opens a file of a directory.
    ///
    /// # Errors
    /// EACCES.
    pub fn open_file(session: &Session, directory: &Node, name: &[u8]) -> Result<Option<Object>> {
        let Some(reader) = Reader::open(session, directory, name)? else { return Ok(None) };
        let info = Info::of_file(session, &reader.version.entry, &reader.version.stat);
        Ok(Some(Object { info, data: Some(reader), session: session.clone() }))
    }

    /// Fills a buffer with bytes that lie within the object.
    ///
    /// # Errors
    /// ESTALE: the file was changed so long ago that this version is gone.
    pub fn read(&self, offset: u64, buffer: &mut [u8]) -> Result<()> {
        self.data.as_ref().ok_or(Errno(libc::EISDIR))?.read(self.session.dfs(), &mut [(offset, buffer)])
    }
}
