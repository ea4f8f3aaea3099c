//! Objects as readers see them: whole, as they were when they were opened, whoever replaces or removes them meanwhile.
//!
//! Cost of opening: a round trip for the folder, one for the entry and one for size and version. A read is one more, of as many
//! ranges as are wanted.

use crate::error;
use crate::session::Session;
use daos_common::{Der, ObjectId};
use daos_dfs::errno::{Errno, Result};
use daos_dfs::ops::attr::Stat;
use daos_dfs_objects::{Reader, Store, Version, system_time};
use object_store::ObjectMeta;
use object_store::path::Path;
use std::ops::Range;
use std::sync::Arc;

/// An object open for reading.
pub struct Object {
    reader: Reader,
    /// Where, size and version.
    pub meta: ObjectMeta,
    session: Arc<Session>,
}

impl Object {
    /// Opens what is at a location.
    ///
    /// # Errors
    /// ENOENT, ENOTDIR: no object is there.
    pub fn open(session: &Arc<Session>, location: &Path) -> Result<Object> {
        let (folder, name) = session.fs.parent(&session.path_to_find(location)?)?;
        let reader =
            Reader::open(&**session, &folder, &name.ok_or(Errno(libc::ENOENT))?)?.ok_or(Errno(libc::ENOENT))?;
        let Version { entry, stat, .. } = &reader.version;
        let meta = describe(location.clone(), entry.inode.oid, stat, stat.object_epoch);
        Ok(Object { reader, meta, session: session.clone() })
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
        let mut parts: Vec<_> =
            ranges.iter().zip(&mut rooms).map(|(range, room)| (range.start, &mut room[..])).collect();
        self.reader.read(self.session.dfs(), &mut parts).map(|()| rooms)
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

/// The tag of the contents that a file has at an epoch: no other contents ever have it.
pub fn tag(oid: ObjectId, epoch: u64) -> String {
    format!("{:x}.{:x}-{epoch:x}", oid.hi, oid.lo)
}

/// What is told of an object as it is at an epoch. Its file may have been changed or removed since, and know that already.
pub fn describe(location: Path, oid: ObjectId, stat: &Stat, epoch: u64) -> ObjectMeta {
    let (last_modified, e_tag) = (system_time(stat.mtime).into(), Some(tag(oid, stat.object_epoch.min(epoch))));
    ObjectMeta { location, last_modified, size: stat.size, e_tag, version: None }
}
