//! Objects as readers see them: one version, whoever replaces or changes the file meanwhile.
//!
//! All reads of an object are at one epoch. When aggregation has passed that, after 20 seconds or more, reading goes on if the file is
//! still the same, and fails if it isn't.

use super::bucket::Session;
use super::directory::{ATTEMPTS_MAX, Entry, Trail, system_time};
use super::key::Key;
use super::record::{self, Attributes, Content};
use crate::base::error::{self, refuse};
use crate::base::locked;
use daos_api::{Array, AtSnapshot, ObjectMode, TxRef};
use daos_common::Der;
use daos_dfs::View;
use daos_dfs::errno::{Errno, Result};
use daos_dfs::mount::node::Node;
use daos_dfs::ops::attr::{self, Stat};
use std::sync::{Arc, Mutex};
use std::time::SystemTime;

/// The MD5 of no bytes, which directories have.
pub const EMPTY_ETAG: &str = "d41d8cd98f00b204e9800998ecf8427e";
/// Looks at a file that is being written before its state is taken as it comes.
const LOOKS_MAX: usize = 4;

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
        let record = session.user.may(libc::R_OK, &entry.inode).then(|| entry.record.clone().valid_for(&stamp));
        Info::new(stat, &stamp, record.unwrap_or_default())
    }

    /// Of a file with this stamp, and a record that is valid for it.
    pub fn new(stat: &Stat, stamp: &str, record: record::Record) -> Info {
        let etag = record.content.etag.clone().unwrap_or_else(|| record::opaque_etag(stamp));
        let (attributes, content) = (record.attributes, record.content);
        Info { size: stat.size, modified: system_time(stat.mtime), etag, uid: stat.uid, attributes, content }
    }

    /// Of a directory, if it is an object.
    pub fn of_marker(entry: &Entry) -> Option<Info> {
        (entry.is_directory() && entry.record.marker).then(|| Info {
            size: 0,
            modified: system_time(entry.inode.ctime),
            etag: EMPTY_ETAG.to_owned(),
            uid: entry.inode.uid,
            attributes: entry.record.attributes.clone(),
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
}

/// A file with its attributes.
type File = (Entry, Stat);

/// The files with these names in a directory, all at one epoch; `None` for a name that is no file.
///
/// # Errors
/// EBUSY: the pool map keeps changing.
pub fn stat_files(session: &Session, directory: &Node, names: &[&str]) -> Result<(Vec<Option<File>>, u64)> {
    let dfs = session.dfs();
    let look = || {
        let view = View::open(dfs)?;
        let fetch = |name: &&str| Ok(Entry::fetch(dfs, view.tx(), directory, name)?.filter(Entry::is_file));
        let entries = names.iter().map(fetch).collect::<Result<Vec<_>>>()?;
        let inodes: Vec<_> = entries.iter().flatten().map(|entry| entry.inode.clone()).collect();
        let mut stats = attr::of_inodes(dfs, view.tx(), &inodes)?.into_iter();
        let files: Vec<_> = entries.into_iter().map(|entry| Some((entry?, stats.next()?))).collect();
        Ok((files, view.epoch()?))
    };
    for attempt in 1..=ATTEMPTS_MAX {
        let (mut files, epoch) = match look() {
            Err(Errno(libc::ERESTART)) => continue,
            looked => looked?,
        };
        // An object's newest epoch isn't versioned: it may tell of a write or a removal after the view's.
        let mut newer = files.iter_mut().flatten().filter(|(_, stat)| stat.object_epoch > epoch).peekable();
        if newer.peek().is_none() || attempt >= LOOKS_MAX {
            newer.for_each(|(_, stat)| stat.object_epoch = epoch);
            return Ok((files, epoch));
        }
    }
    Errno::err(libc::EBUSY)
}

/// An object that is open for reading.
pub struct Object {
    /// Of the version that is read.
    pub info: Info,
    /// `None` for a directory.
    data: Option<Data>,
    session: Session,
}

struct Data {
    array: Array,
    /// Epoch of the last write.
    written: u64,
    snapshot: Mutex<Arc<AtSnapshot>>,
}

impl Object {
    /// Opens the object with a key.
    ///
    /// # Errors
    /// NoSuchKey, AccessDenied.
    pub fn open(session: &Session, key: &str) -> error::Result<Object> {
        let Ok(key) = Key::parse(key) else { refuse!(NoSuchKey) };
        let Some(trail) = Trail::whole(session, key.parents())? else { refuse!(NoSuchKey) };
        let found = if key.is_directory() {
            let entry = Entry::fetch(session.dfs(), daos_api::NO_TX, &trail.last.node, key.name())?;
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
    pub fn open_file(session: &Session, directory: &Node, name: &str) -> Result<Option<Object>> {
        let (mut files, epoch) = stat_files(session, directory, &[name])?;
        let Some((entry, stat)) = files.pop().flatten() else { return Ok(None) };
        if !session.user.may(libc::R_OK, &entry.inode) {
            return Errno::err(libc::EACCES);
        }
        let dfs = session.dfs();
        let array =
            Array::open_with_attr(dfs.cont, entry.inode.oid, dfs.tx, ObjectMode::ReadOnly, 1, stat.block_bytes)?;
        // Not the view itself, whose read set would grow with the object.
        let snapshot = Mutex::new(Arc::new(AtSnapshot::open(dfs.cont, epoch)?));
        let data = Some(Data { array, written: stat.object_epoch, snapshot });
        Ok(Some(Object { info: Info::of_file(session, &entry, &stat), data, session: session.clone() }))
    }

    /// Fills a buffer with bytes that lie within the object.
    ///
    /// # Errors
    /// ESTALE: the file was changed so long ago that this version is gone.
    pub fn read(&self, offset: u64, buffer: &mut [u8]) -> Result<()> {
        let (data, wanted) = (self.data.as_ref().ok_or(Errno(libc::EISDIR))?, buffer.len() as u64);
        for _ in 0..ATTEMPTS_MAX {
            let snapshot = locked(&data.snapshot).clone();
            match data.array.read_bytes(snapshot.tx(), &mut [(offset, &mut *buffer)]) {
                Ok(read) if read == wanted => return Ok(()),
                Ok(_) => return Errno::err(libc::ESTALE),
                Err(error) if error.code() == Der::TX_RESTART => match self.renew(data) {
                    Err(Errno(libc::ERESTART)) => {}
                    renewed => renewed?,
                },
                Err(error) => return Err(error.into()),
            }
        }
        Errno::err(libc::EBUSY)
    }

    /// Goes on to the newest epoch, at which the file has to be what it was.
    fn renew(&self, data: &Data) -> Result<()> {
        let view = View::open(self.session.dfs())?;
        let now = data.array.stat(view.tx())?;
        if now.size != self.info.size || now.max_epoch > data.written {
            return Errno::err(libc::ESTALE);
        }
        *locked(&data.snapshot) = Arc::new(AtSnapshot::open(self.session.dfs().cont, view.epoch()?)?);
        Ok(())
    }
}
