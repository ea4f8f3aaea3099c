//! Snapshot reads: one version of a file, whoever replaces or changes it meanwhile.
//!
//! All reads are at one epoch. When aggregation has passed that, after 20 seconds or more, reading goes on if the file is still the
//! same, and fails if it isn't. Cost of opening: a round trip for the entry and one for the size.

use crate::entry::Entry;
use crate::store::{ATTEMPTS_MAX, Store, locked};
use crate::transact::in_view;
use daos_api::{Array, AtSnapshot, ObjectMode};
use daos_common::Der;
use daos_dfs::View;
use daos_dfs::errno::{Errno, Result};
use daos_dfs::mount::dfs::Dfs;
use daos_dfs::mount::node::Node;
use daos_dfs::ops::attr::{self, Stat};
use std::sync::{Arc, Mutex};

/// Looks at a file that is being written before its state is taken as it comes.
const LOOKS_MAX: usize = 4;

/// A file at an epoch. Its object's ID and `stat.object_epoch` name these contents and no others.
pub struct Version {
    /// Inode and record.
    pub entry: Entry,
    /// Size and times.
    pub stat: Stat,
    epoch: u64,
}

/// The files with these names in a directory, all at one epoch; `None` for a name that is no file.
///
/// # Errors
/// As [`in_view`].
pub fn versions(store: &dyn Store, directory: &Node, names: &[impl AsRef<[u8]>]) -> Result<Vec<Option<Version>>> {
    let (dfs, mut looks) = (store.dfs(), 0);
    in_view(dfs, &mut View::open(dfs)?, |view| {
        let fetch = |name: &[u8]| Ok(Entry::fetch(store, view.tx(), directory, name)?.filter(Entry::is_file));
        let entries = names.iter().map(|name| fetch(name.as_ref())).collect::<Result<Vec<_>>>()?;
        let inodes: Vec<_> = entries.iter().flatten().map(|entry| entry.inode.clone()).collect();
        let (stats, epoch) = (attr::of_inodes(dfs, view.tx(), &inodes)?, view.epoch()?);
        // An object's newest epoch isn't versioned: it may tell of a write or a removal after the view's.
        looks += 1;
        if looks < LOOKS_MAX && stats.iter().any(|stat| stat.object_epoch > epoch) {
            return Errno::err(libc::ERESTART);
        }
        let mut stats = stats.into_iter().map(|stat| Stat { object_epoch: stat.object_epoch.min(epoch), ..stat });
        Ok(entries.into_iter().map(|entry| Some(Version { entry: entry?, stat: stats.next()?, epoch })).collect())
    })
}

/// A file that is open for reading.
pub struct Reader {
    /// What is read.
    pub version: Version,
    array: Array,
    /// Not a view, whose read set would grow with the file.
    snapshot: Mutex<Arc<AtSnapshot>>,
}

impl Reader {
    /// Opens the file with a name, if there is one.
    ///
    /// # Errors
    /// EACCES; as [`versions`].
    pub fn open(store: &dyn Store, directory: &Node, name: &[u8]) -> Result<Option<Reader>> {
        let Some(version) = versions(store, directory, &[name])?.pop().flatten() else { return Ok(None) };
        let (dfs, inode) = (store.dfs(), &version.entry.inode);
        if !store.may(libc::R_OK, &version.entry) {
            return Errno::err(libc::EACCES);
        }
        let array =
            Array::open_with_attr(dfs.cont, inode.oid, dfs.tx, ObjectMode::ReadOnly, 1, version.stat.block_bytes)?;
        let snapshot = Mutex::new(Arc::new(AtSnapshot::open(dfs.cont, version.epoch)?));
        Ok(Some(Reader { version, array, snapshot }))
    }

    /// Fills buffers, each from its offset on and all at the same time, with bytes that lie within the file.
    ///
    /// # Errors
    /// ESTALE: the file was changed so long ago that this version is gone.
    pub fn read(&self, dfs: &Dfs, parts: &mut [(u64, &mut [u8])]) -> Result<()> {
        let wanted = parts.iter().map(|(_, buffer)| buffer.len() as u64).sum::<u64>();
        for _ in 0..ATTEMPTS_MAX {
            let snapshot = locked(&self.snapshot).clone();
            match self.array.read_bytes(snapshot.tx(), parts) {
                Ok(read) if read == wanted => return Ok(()),
                Ok(_) => return Errno::err(libc::ESTALE),
                Err(error) if error.code() == Der::TX_RESTART => self.renew(dfs)?,
                Err(error) => return Err(error.into()),
            }
        }
        Errno::err(libc::EBUSY)
    }

    /// Goes on to the newest epoch, at which the file has to be what it was.
    fn renew(&self, dfs: &Dfs) -> Result<()> {
        let (now, epoch) =
            in_view(dfs, &mut View::open(dfs)?, |view| Ok((self.array.stat(view.tx())?, view.epoch()?)))?;
        if now.size != self.version.stat.size || now.max_epoch > self.version.stat.object_epoch {
            return Errno::err(libc::ESTALE);
        }
        *locked(&self.snapshot) = Arc::new(AtSnapshot::open(dfs.cont, epoch)?);
        Ok(())
    }
}
