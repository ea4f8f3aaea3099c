//! Snapshots of containers.

use crate::{ContRef, check};
use daos_common::{Der, Result};
use daos_sys as sys;
use std::ffi::{CString, c_char};
use std::ptr;

/// Room for the name of a snapshot, with its NUL.
const NAME_BYTES: usize = sys::DAOS_SNAPSHOT_MAX_LEN as usize;

/// A snapshot.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct Snapshot {
    /// Its epoch, by which it is known.
    pub epoch: u64,
    /// Its name; empty for none.
    pub name: String,
}

impl ContRef {
    /// The snapshots, oldest first.
    ///
    /// # Errors
    /// `NO_HDL`, `UNREACH`.
    pub fn snapshots(self) -> Result<Vec<Snapshot>> {
        let mut room = 0;
        loop {
            let (mut epochs, mut texts) = (vec![0u64; room], vec![[0u8; NAME_BYTES]; room]);
            let mut names: Vec<*mut c_char> = texts.iter_mut().map(|text| text.as_mut_ptr().cast()).collect();
            let (mut count, mut anchor) = (room as i32, sys::daos_anchor_t::default());
            let (to_epochs, to_names) = (epochs.as_mut_ptr(), names.as_mut_ptr());
            // SAFETY: both arrays have room for `count` elements, and each name for the longest one.
            let rc = unsafe {
                sys::daos_cont_list_snap(self.raw(), &mut count, to_epochs, to_names, &mut anchor, ptr::null_mut())
            };
            check(rc, "daos_cont_list_snap")?;
            let found = usize::try_from(count).unwrap_or(0);
            if found <= room {
                let text = |text: &[u8; NAME_BYTES]| {
                    String::from_utf8_lossy(text.split(|byte| *byte == 0).next().unwrap_or_default()).into_owned()
                };
                let named = epochs.iter().zip(&texts).take(found);
                return Ok(named.map(|(epoch, name)| Snapshot { epoch: *epoch, name: text(name) }).collect());
            }
            room = found;
        }
    }

    /// Makes a snapshot; its epoch.
    ///
    /// # Errors
    /// `EXIST`: the name is taken; `INVAL`: it is too long; `NO_PERM`, `NOSPACE`, `BUSY`, `UNREACH`.
    pub fn create_snapshot(self, name: Option<&str>) -> Result<u64> {
        let name = name.map(CString::new).transpose().map_err(|_| Der::INVAL.err("snapshot name has a NUL byte"))?;
        let text = name.as_ref().map_or(ptr::null_mut(), |name| name.as_ptr().cast_mut());
        let mut epoch = 0;
        // SAFETY: `epoch` and the name are live; the name is only read.
        let rc = unsafe { sys::daos_cont_create_snap(self.raw(), &mut epoch, text, ptr::null_mut()) };
        check(rc, "daos_cont_create_snap")?;
        Ok(epoch)
    }

    /// Removes the snapshots of these epochs, both included.
    ///
    /// # Errors
    /// `NONEXIST`: there are none; `NO_PERM`, `UNREACH`.
    pub fn destroy_snapshots(self, first: u64, last: u64) -> Result<()> {
        let range = sys::daos_epoch_range_t { epr_lo: first, epr_hi: last };
        // SAFETY: plain values.
        check(unsafe { sys::daos_cont_destroy_snap(self.raw(), range, ptr::null_mut()) }, "daos_cont_destroy_snap")
    }

    /// Merges the versions up to now that nobody needs any more, instead of waiting until the servers do it.
    ///
    /// # Errors
    /// `NO_PERM`, `UNREACH`.
    pub fn aggregate(self) -> Result<()> {
        // SAFETY: plain values.
        check(unsafe { sys::daos_cont_aggregate(self.raw(), 0, ptr::null_mut()) }, "daos_cont_aggregate")
    }

    /// Goes back to a snapshot: what was written since is gone.
    ///
    /// # Errors
    /// `NONEXIST`: no snapshot has this epoch; `NO_PERM`, `BUSY`, `UNREACH`.
    pub fn roll_back(self, epoch: u64) -> Result<()> {
        // SAFETY: plain values.
        check(unsafe { sys::daos_cont_rollback(self.raw(), epoch, ptr::null_mut()) }, "daos_cont_rollback")
    }
}

/// Reads what a snapshot has: a transaction to give to reads; closed on drop.
#[derive(Debug)]
pub struct AtSnapshot(sys::daos_handle_t);

impl AtSnapshot {
    /// The transaction for reads at the snapshot of this epoch; no message is sent.
    ///
    /// # Errors
    /// `NO_HDL`.
    pub fn open(cont: ContRef, epoch: u64) -> Result<AtSnapshot> {
        let mut tx = sys::daos_handle_t { cookie: 0 };
        // SAFETY: `tx` is live.
        check(unsafe { sys::daos_tx_open_snap(cont.raw(), epoch, &mut tx, ptr::null_mut()) }, "daos_tx_open_snap")?;
        Ok(AtSnapshot(tx))
    }

    /// The transaction, valid while this lives.
    pub fn tx(&self) -> sys::daos_handle_t {
        self.0
    }
}

impl Drop for AtSnapshot {
    fn drop(&mut self) {
        // SAFETY: the handle is ours.
        unsafe { sys::daos_tx_close(self.0, ptr::null_mut()) };
    }
}
