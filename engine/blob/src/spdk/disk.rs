//! An open drive, and its blocking operations. Each caller polls for itself, so a drive that hangs holds up no other.

use super::admin::Drive;
use super::attach::Address;
use super::channel::Operation;
use super::lane::{Lane, Request};
use crate::Identity;
use crate::command::Completion;
use crate::ioctl::SMART_BYTES;
use daos_common::{Der, Result};
use std::io;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, Mutex, PoisonError};
use std::time::Duration;

/// The first and the longest pause between two polls.
const PAUSE_FIRST: Duration = Duration::from_micros(20);
const PAUSE_LONGEST: Duration = Duration::from_millis(2);
const STEP_BYTES_MAX: u64 = 1 << 30;

pub(crate) struct Disk {
    drive: Arc<Drive>,
    has_lock: AtomicBool,
    blocking: Mutex<Blocking>,
}

/// The lane of all blocking callers.
struct Blocking {
    lane: Lane,
    next_slot: u32,
    /// Until their callers take them.
    completions: Vec<Completion>,
}

impl Drop for Disk {
    fn drop(&mut self) {
        self.unlock();
    }
}

impl Disk {
    /// # Errors
    /// `NONEXIST`; `NOTSUPPORTED`: another driver has it; `NO_PERM`; `NOMEM`: too few huge pages; `INVAL`: its blocks don't suit; `IO`.
    pub(crate) fn open(address: &str) -> Result<Disk> {
        let drive = Drive::open(Address::find(address)?)?;
        let blocking = Blocking { lane: Lane::new(drive.clone()), next_slot: 0, completions: Vec::new() };
        Ok(Disk { drive, has_lock: false.into(), blocking: Mutex::new(blocking) })
    }

    pub(crate) fn new_lane(&self) -> Lane {
        Lane::new(self.drive.clone())
    }

    /// Its size.
    ///
    /// # Errors
    /// `IO`: it was removed.
    pub(crate) fn bytes(&self) -> Result<u64> {
        if let Address::File(path) = &self.drive.address
            && path.metadata().is_ok_and(|about| about.len() / crate::BLOCK > self.drive.bdev.bytes() / crate::BLOCK)
        {
            self.drive.rescan();
        }
        if self.is_attached() { Ok(self.drive.bdev.bytes()) } else { Err(Der::IO.err("the drive was removed")) }
    }

    /// Otherwise all its requests fail, and its address may have another drive.
    pub(crate) fn is_attached(&self) -> bool {
        !self.drive.bdev.is_closing()
    }

    /// Whether writes are durable only after a flush.
    pub(crate) fn has_cache(&self) -> bool {
        self.drive.bdev.has_cache
    }

    pub(crate) fn can_discard(&self) -> bool {
        self.drive.bdev.can_discard
    }

    pub(crate) fn identity(&self) -> Option<&Identity> {
        self.drive.bdev.identity.as_ref()
    }

    /// Keeps other devices of this process out; VFIO does so for other processes.
    pub(crate) fn try_lock(&self) -> bool {
        let has_lock = self.has_lock() || !self.drive.is_locked.swap(true, Ordering::AcqRel);
        self.has_lock.store(has_lock, Ordering::Release);
        has_lock
    }

    pub(crate) fn has_lock(&self) -> bool {
        self.has_lock.load(Ordering::Acquire)
    }

    /// A drive that has failed a request is detached then.
    pub(crate) fn unlock(&self) {
        if self.has_lock.swap(false, Ordering::AcqRel) {
            if self.drive.bdev.has_failed.load(Ordering::Relaxed) {
                self.drive.bdev.begin_closing();
            }
            self.drive.is_locked.store(false, Ordering::Release);
        }
    }

    /// Reads up to the end of the drive; how much.
    pub(crate) fn read(&self, bytes: &mut [u8], offset: u64) -> io::Result<usize> {
        let len = self.drive.bdev.bytes().saturating_sub(offset).min(bytes.len() as u64);
        // SAFETY: the slice has that many bytes.
        unsafe { self.run(Operation::Read, offset, bytes.as_mut_ptr(), len) }.map(|()| len as usize)
    }

    pub(crate) fn write(&self, bytes: &[u8], offset: u64) -> io::Result<()> {
        // SAFETY: the slice is only read.
        unsafe { self.run(Operation::Write, offset, bytes.as_ptr().cast_mut(), bytes.len() as u64) }
    }

    pub(crate) fn flush(&self) -> io::Result<()> {
        // SAFETY: no memory.
        unsafe { self.step(Operation::Flush, 0, std::ptr::null_mut(), 0) }.map(drop)
    }

    pub(crate) fn discard(&self, offset: u64, len: u64) -> io::Result<()> {
        // SAFETY: no memory.
        unsafe { self.run(Operation::Discard, offset, std::ptr::null_mut(), len) }
    }

    pub(crate) fn smart_log(&self) -> io::Result<[u8; SMART_BYTES]> {
        self.identity().ok_or(io::ErrorKind::Unsupported)?;
        self.drive.smart_log().ok_or_else(|| io::Error::other("the controller gives no SMART log"))
    }

    /// # Safety
    /// An operation that moves data may use `len` bytes at `address`.
    unsafe fn run(&self, operation: Operation, offset: u64, address: *mut u8, len: u64) -> io::Result<()> {
        let mut done = 0;
        while done < len {
            let (address, part) = (address.wrapping_add(done as usize), (len - done).min(STEP_BYTES_MAX) as u32);
            // SAFETY: the rest of the caller's memory.
            done += unsafe { self.step(operation, offset + done, address, part) }?;
        }
        Ok(())
    }

    /// One request; how many of its bytes are done.
    ///
    /// # Safety
    /// As [`Disk::run`].
    unsafe fn step(&self, operation: Operation, offset: u64, address: *mut u8, len: u32) -> io::Result<u64> {
        let lock = || self.blocking.lock().unwrap_or_else(PoisonError::into_inner);
        let mut blocking = lock();
        blocking.next_slot = blocking.next_slot.wrapping_add(1);
        let (slot, mut pause) = (blocking.next_slot as usize, PAUSE_FIRST);
        // SAFETY: this returns only after the completion.
        unsafe { blocking.lane.submit(Request { slot, operation, offset, address, len, is_dma: false }) };
        loop {
            let Blocking { lane, completions, .. } = &mut *blocking;
            lane.poll(completions);
            if let Some(index) = completions.iter().position(|completion| completion.slot == slot) {
                let result = completions.swap_remove(index).result;
                return u64::try_from(result).map_err(|_| io::Error::from_raw_os_error(-result));
            }
            drop(blocking);
            std::thread::sleep(pause);
            pause = PAUSE_LONGEST.min(pause * 3 / 2);
            blocking = lock();
        }
    }
}
