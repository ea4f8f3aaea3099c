//! The shortcuts that libdfs has for small files (`daos_common::head`).

use crate::descriptors::{iov, iov_mut, sgl};
use crate::{ArrayStat, ContRef, Object, ObjectMode, Presumed, TxRef, check};
use daos_common::{ObjectId, Result};
use daos_sys as sys;

/// The inodes that [`Object::unlink`] takes.
#[derive(Clone, Copy, Debug)]
pub struct InodePattern<'a> {
    /// The akey of inodes.
    pub akey: &'a [u8],
    /// The bits that are compared.
    pub mask: &'a [u8],
    /// What they have to be. No inode equals this.
    pub bits: &'a [u8],
    /// Files that it doesn't take.
    pub except: &'a [ObjectId],
}

impl ContRef {
    /// Whether its files can have heads; no message is sent.
    ///
    /// # Errors
    /// `NO_HDL`.
    pub fn has_heads(self) -> Result<bool> {
        let mut has_heads = false;
        // SAFETY: the place lives through the call.
        check(unsafe { sys::daos_cont_has_heads(self.raw(), &mut has_heads) }, "daos_cont_has_heads")?;
        Ok(has_heads)
    }

    /// Has files stay readable if they are removed, and no longer the others of the last call. For dfuse only.
    ///
    /// # Errors
    /// `UNREG`: the pool service is of release 0.3 or older; `OVERFLOW`: they are too many; what reaching the service gives.
    #[doc(hidden)]
    pub fn claim_files(self, files: &[ObjectId]) -> Result<()> {
        let files: Vec<_> = files.iter().map(|oid| sys::daos_obj_id_t { lo: oid.lo, hi: oid.hi }).collect();
        // SAFETY: they live through the call, which blocks.
        check(unsafe { sys::daos_cont_claim_files(self.raw(), files.len(), files.as_ptr()) }, "daos_cont_claim_files")
    }
}

impl Object {
    /// Has the leader of the lock table in it apply a request; the length of the reply, or `None` if the leader can't. For libdfs only.
    ///
    /// # Errors
    /// `INVAL`: no such request, or too little room; as [`Object::update`].
    #[doc(hidden)]
    pub fn change_locks(&self, request: &[u8], reply: &mut [u8]) -> Result<Option<usize>> {
        let mut size = reply.len();
        // SAFETY: all lives through the call, which blocks; the request is only read, and `reply` has `size` bytes.
        let rc = unsafe { sys::daos_obj_change_locks(self.raw(), &iov(request), reply.as_mut_ptr(), &mut size) };
        check(rc, "daos_obj_change_locks").map(|()| (size > 0).then_some(size))
    }

    /// Opens a file that is never written after its punch. In a transaction, that goes only to the targets that have something of it.
    ///
    /// # Errors
    /// As [`Object::open`].
    pub fn open_file(cont: ContRef, oid: ObjectId, mode: ObjectMode) -> Result<Object> {
        Object::open_with(cont, oid, mode.bits() | sys::DAOS_OO_NEVER_PUNCHED)
    }

    /// Fills `inode` from the newest state of a directory entry. Gives the stat of its file, if the same message tells that.
    ///
    /// # Errors
    /// `NONEXIST`: there is no such entry; `TRUNC`: it has no whole inode; what the engines say.
    pub fn fetch_entry(&self, name: &[u8], akey: &[u8], inode: &mut [u8]) -> Result<Option<ArrayStat>> {
        let (mut has_stat, mut stat, mut stored) = (false, sys::daos_array_stbuf_t { st_size: 0, st_max_epoch: 0 }, 0);
        let mut memory = [iov_mut(inode)];
        // SAFETY: all lives through the call, which blocks; the keys are only read.
        let rc = unsafe {
            sys::daos_obj_fetch_entry(
                self.raw(),
                &iov(name),
                &iov(akey),
                &mut sgl(&mut memory),
                &mut has_stat,
                &mut stat,
                &mut stored,
            )
        };
        check(rc, "daos_obj_fetch_entry")?;
        Ok(has_stat.then_some(ArrayStat { size: stat.st_size, max_epoch: stat.st_max_epoch, stored }))
    }

    /// Has a new transaction punch a directory entry that it hasn't read, and its file; no message is sent. Unless the inode matches, and
    /// the file is in a head beside the entry, the commit answers `TX_RESTART` as for [`Object::presume`].
    ///
    /// # Errors
    /// As [`Object::presume`]; `NOTSUPPORTED`: the container has no heads.
    pub fn unlink(&self, tx: TxRef, name: &[u8], pattern: InodePattern<'_>) -> Result<()> {
        self.presume(tx, name, Presumed::Has(pattern.akey, pattern.bits))?;
        self.punch_dkey(tx, 0, name)?;
        let except: Vec<_> = pattern.except.iter().map(|oid| sys::daos_obj_id_t { lo: oid.lo, hi: oid.hi }).collect();
        // SAFETY: all is live and only read.
        check(
            unsafe { sys::daos_tx_unlink(tx, &iov(pattern.mask), except.len() as u32, except.as_ptr()) },
            "daos_tx_unlink",
        )
    }
}
