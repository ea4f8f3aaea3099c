//! Objects as readers see them: whole, as they were when they were opened, whoever replaces or removes them meanwhile.
//!
//! All reads of an object are of one moment ([`View`]). When the engines have merged the versions of that moment, reading goes on
//! if the object is still the same, and fails if it isn't.
//!
//! Cost of opening: a round trip for the folder, one for the entry and one for size and version. A read is one more, of as many
//! ranges as are wanted.

use crate::error;
use crate::session::Session;
use daos_api::{Array, ObjectMode};
use daos_common::{Der, ObjectId};
use daos_dfs::View;
use daos_dfs::errno::{Errno, Result};
use daos_dfs::inode::links;
use daos_dfs::layout::entry;
use daos_dfs::layout::entry::{Inode, Time};
use daos_dfs::ops::attr;
use daos_dfs::ops::attr::Stat;
use object_store::ObjectMeta;
use object_store::path::Path;
use std::ops::Range;
use std::sync::{Arc, Mutex, PoisonError};
use std::time::{Duration, SystemTime, UNIX_EPOCH};

/// How often reads of one moment are begun anew, which a change of the pool map can make necessary.
const VIEWS_MAX: usize = 32;

/// An object open for reading.
pub struct Object {
    array: Array,
    /// Where, size and version.
    pub meta: ObjectMeta,
    epoch: u64,
    view: Mutex<Arc<View>>,
    session: Arc<Session>,
}

impl Object {
    /// Opens what is at a location.
    ///
    /// # Errors
    /// ENOENT, ENOTDIR: no object is there.
    pub fn open(session: &Arc<Session>, location: &Path) -> Result<Object> {
        let (dfs, path) = (session.dfs(), session.path_to_find(location)?);
        let (folder, name) = session.fs.parent(&path)?;
        let name = name.ok_or(Errno(libc::ENOENT))?;
        let mut view = View::open(dfs)?;
        let (inode, stat) = at_one_moment(session, &mut view, |view| {
            let inode = entry::fetch(&folder.directory()?.object, view.tx(), &name)?.filter(is_object);
            let inode = links::resolve(dfs, view.tx(), inode.ok_or(Errno(libc::ENOENT))?)?;
            let inode = inode.ok_or(Errno(libc::ENOENT))?;
            let stat = attr::of_inodes(dfs, view.tx(), std::slice::from_ref(&inode))?.pop();
            Ok((inode, stat.ok_or(Errno(libc::EIO))?))
        })?;
        let array = Array::open_with_attr(dfs.cont, inode.oid, dfs.tx, ObjectMode::ReadOnly, 1, stat.block_bytes)?;
        let (location, moment) = (location.clone(), view.epoch()?);
        let (meta, epoch) = (describe(location, inode.oid, &stat, moment), stat.object_epoch.min(moment));
        Ok(Object { array, meta, epoch, view: Mutex::new(Arc::new(view)), session: session.clone() })
    }

    /// Reads ranges that lie within the object, at the same time.
    ///
    /// # Errors
    /// ESTALE: it was replaced so long ago that this version is gone.
    pub fn read(&self, ranges: &[Range<u64>]) -> Result<Vec<Vec<u8>>> {
        let room = |range: &Range<u64>| usize::try_from(range.end - range.start).map_err(|_| Errno(libc::ENOMEM));
        let mut rooms = Vec::with_capacity(ranges.len());
        for range in ranges {
            rooms.push(vec![0; room(range)?]);
        }
        let wanted = rooms.iter().map(|room| room.len() as u64).sum::<u64>();
        for _ in 0..VIEWS_MAX {
            let view = self.view.lock().unwrap_or_else(PoisonError::into_inner).clone();
            let mut parts: Vec<(u64, &mut [u8])> =
                ranges.iter().zip(&mut rooms).map(|(range, room)| (range.start, &mut room[..])).collect();
            match self.array.read_bytes(view.tx(), &mut parts) {
                Ok(read) if read == wanted => return Ok(rooms),
                Ok(_) => return Errno::err(libc::EIO),
                Err(error) if error.code() == Der::TX_RESTART => self.look_again()?,
                Err(error) => return Err(error.into()),
            }
        }
        Errno::err(libc::EBUSY)
    }

    /// Goes on to the newest moment, at which the object has to be what it was.
    fn look_again(&self) -> Result<()> {
        let view = View::open(self.session.dfs())?;
        let now = self.array.stat(view.tx())?;
        if (now.size, now.max_epoch) != (self.meta.size, self.epoch) {
            return Errno::err(libc::ESTALE);
        }
        *self.view.lock().unwrap_or_else(PoisonError::into_inner) = Arc::new(view);
        Ok(())
    }

    /// The error of a read.
    pub fn failed(&self, errno: Errno) -> object_store::Error {
        let path = self.meta.location.as_ref();
        match errno {
            Errno(libc::ESTALE) => {
                error::of(path, Der::STALE.err(format!("{path}: it was replaced or removed while it was read")))
            }
            errno => error::of_errno(path, errno),
        }
    }
}

/// Reads at the view's moment, or at a newer one where that can't be read any more.
///
/// # Errors
/// What `read` says.
pub fn at_one_moment<T>(session: &Session, view: &mut View, read: impl Fn(&View) -> Result<T>) -> Result<T> {
    for _ in 0..VIEWS_MAX {
        match read(view) {
            Err(Errno(libc::ERESTART)) => *view = View::open(session.dfs())?,
            done => return done,
        }
    }
    Errno::err(libc::EBUSY)
}

/// Objects are regular files; symbolic links and what else a mount can make are none.
pub fn is_object(inode: &Inode) -> bool {
    inode.kind() == libc::S_IFREG
}

/// The tag of the contents that a file has at an epoch: no other contents ever have it.
pub fn tag(oid: ObjectId, epoch: u64) -> String {
    format!("{:x}.{:x}-{epoch:x}", oid.hi, oid.lo)
}

/// What is told of an object as it is at an epoch. Its file may have been changed or removed since, and know that already.
pub fn describe(location: Path, oid: ObjectId, stat: &Stat, epoch: u64) -> ObjectMeta {
    let (last_modified, e_tag) = (time(stat.mtime).into(), Some(tag(oid, stat.object_epoch.min(epoch))));
    ObjectMeta { location, last_modified, size: stat.size, e_tag, version: None }
}

/// The system's form of a time.
pub fn time(time: Time) -> SystemTime {
    UNIX_EPOCH + Duration::new(time.seconds, u32::try_from(time.nanos).unwrap_or(0))
}
