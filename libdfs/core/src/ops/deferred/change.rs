//! A deferred change of one directory entry, and its writes in a transaction.

use crate::errno::{Errno, Result};
use crate::inode::links::{self, Released};
use crate::layout::entry::{self, INODE, Inode, Time};
use crate::layout::location::Location;
use crate::mount::dfs::Dfs;
use crate::mount::node::Tracked;
use daos_api::{Array, Buffers, Extent, Object, ObjectMode, Presumed, Transfer, TxRef, UpdateValue};
use daos_common::{Epoch, flags, head};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::Instant;

/// What couldn't be stored.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Loss {
    /// A new file.
    File,
    /// The contents of a new file, which itself exists.
    Data,
    /// A change of attributes.
    Attributes,
    /// An unlink.
    Removal,
}

/// Hears of a loss, before those who wait for the commit go on. It must not wait for any of them.
pub type Report = Box<dyn Fn(Loss, Errno) + Send + Sync>;

pub(super) struct Deferred {
    pub location: Location,
    /// What the entry holds, or will hold if it is new.
    pub inode: Inode,
    pub action: Action,
    pub report: Report,
    /// Before its lease was checked.
    pub since: Instant,
}

pub(super) enum Action {
    Create { data: Vec<u8>, parent: Arc<Tracked> },
    Set(Fields),
    Remove(Guard),
}

/// The epoch of the last write to a file that is to be removed. `None`: its contents don't matter.
#[derive(Default)]
pub(super) struct Guard(Mutex<Option<Epoch>>);

impl Guard {
    pub fn new(last_write: Epoch) -> Guard {
        Guard(Mutex::new(Some(last_write)))
    }

    pub fn last_write(&self) -> MutexGuard<'_, Option<Epoch>> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

/// The attributes that have changed.
#[derive(Clone, Copy)]
pub(super) struct Fields {
    pub mode: Option<u32>,
    pub uid: Option<u32>,
    pub gid: Option<u32>,
    /// With the epoch of the object's last change.
    pub mtime: Option<(Time, Epoch)>,
    pub ctime: Time,
}

impl Fields {
    pub fn after(self, earlier: Fields) -> Fields {
        Fields {
            mode: self.mode.or(earlier.mode),
            uid: self.uid.or(earlier.uid),
            gid: self.gid.or(earlier.gid),
            mtime: self.mtime.or(earlier.mtime),
            ctime: self.ctime,
        }
    }

    pub fn applied_to(self, inode: &Inode) -> Inode {
        let (mtime, object_hlc) = self.mtime.unwrap_or((inode.mtime, inode.object_hlc));
        Inode {
            mode: self.mode.unwrap_or(inode.mode),
            uid: self.uid.unwrap_or(inode.uid),
            gid: self.gid.unwrap_or(inode.gid),
            mtime,
            object_hlc,
            ctime: self.ctime,
            ..inode.clone()
        }
    }
}

impl Deferred {
    /// The contents, if it is a new file.
    pub fn data(&self) -> Option<&[u8]> {
        if let Action::Create { data, .. } = &self.action { Some(data) } else { None }
    }

    /// What the entry holds afterwards.
    pub fn outcome(&self) -> Option<Inode> {
        match self.action {
            Action::Create { .. } => Some(self.inode.clone()),
            Action::Set(fields) => Some(fields.applied_to(&self.inode)),
            Action::Remove(_) => None,
        }
    }

    pub fn report_lost(&self, cause: Errno) {
        let loss = match self.action {
            Action::Create { .. } => Loss::File,
            Action::Set(_) => Loss::Attributes,
            Action::Remove(_) => Loss::Removal,
        };
        (self.report)(loss, cause);
    }

    pub fn write_data(&self, dfs: &Dfs, tx: TxRef) -> Result<()> {
        let Some(data) = self.data().filter(|data| !data.is_empty()) else { return Ok(()) };
        let file = Array::open_file(dfs.cont, self.inode.oid, ObjectMode::ReadWrite, self.inode.chunk_bytes)?;
        Ok(Transfer::at(0, Buffers::of_parts(&[data]))?.write(&file, tx)?)
    }

    /// Changes the entry on the precondition that it is as this mount has seen it. Sends nothing.
    pub fn write_unread(&self, dfs: &Dfs, tx: TxRef) -> Result<Released> {
        let directory = Object::open(dfs.cont, self.location.parent, ObjectMode::ReadWrite)?;
        let seen = self.inode.pack();
        let precondition = if self.data().is_some() { Presumed::Absent } else { Presumed::Has(INODE, &seen) };
        directory.presume(tx, &self.location.name, precondition)?;
        let is_beside = head::of(self.inode.oid).is_some_and(|head| head::is_beside(head, self.location.parent));
        self.write(dfs, tx, &directory, if dfs.has_heads && is_beside { flags::NOT_CROWDED } else { 0 })
    }

    /// Reads the entry, and changes it.
    ///
    /// # Errors
    /// EIO: another client has changed the entry.
    pub fn read_and_write(&self, dfs: &Dfs, tx: TxRef) -> Result<Released> {
        let directory = Object::open(dfs.cont, self.location.parent, ObjectMode::ReadWrite)?;
        let expected = self.data().is_none().then_some(&self.inode);
        if entry::fetch(&directory, tx, &self.location.name)?.as_ref() != expected {
            return Errno::err(libc::EIO);
        }
        self.write(dfs, tx, &directory, 0)
    }

    fn write(&self, dfs: &Dfs, tx: TxRef, directory: &Object, insert_flags: u64) -> Result<Released> {
        let name = &self.location.name[..];
        let inode = &self.inode;
        match self.action {
            Action::Create { .. } => entry::insert(directory, tx, name, insert_flags, inode, b"", &[])?,
            Action::Set(fields) => {
                // The ID stays as it was written: its epoch says when the entry was made.
                let bytes = fields.applied_to(inode).pack();
                let around_id = [
                    Extent { index: entry::offset::MODE, bytes: &bytes[..entry::offset::OID as usize] },
                    Extent { index: entry::offset::MTIME, bytes: &bytes[entry::offset::MTIME as usize..] },
                ];
                directory.update(tx, flags::WITH_PUNCH, name, &[(INODE, UpdateValue::Bytes(&around_id))])?;
            }
            Action::Remove(_) => {
                directory.punch_dkey(tx, 0, name)?;
                return links::release(dfs, tx, (directory, name), inode);
            }
        }
        Ok(Released::default())
    }
}
