//! Placeholders: the kernel's descriptors that stand for open files of the container.
//!
//! Each is an unconnected Unix socket, bound to an abstract name that says which [`Slot`] of the session it stands for. So
//! - it is numbered, duplicated, inherited, sent and closed as any descriptor, and any process of the session can ask what it is;
//! - whoever doesn't know that gets errors: from reading, writing, seeking, mapping, `openat`, and reopening it through `/proc`;
//! - the name is free again exactly when the last descriptor has been closed, however its process ended.
//!
//! A slot's state is its serial number times four, plus [`FREE`], [`CLAIMED`] or [`OPEN`].

use super::session::{self, SLOTS, Slot};
use crate::hook::filter::FOREIGN;
use crate::hook::raw;
use crate::report;
use daos_common::ObjectId;
use daos_dfs::errno::{Errno, Result};
use std::sync::atomic::Ordering::{Relaxed, SeqCst};

const FREE: u64 = 0;
const CLAIMED: u64 = 1;
const OPEN: u64 = 2;
/// `AF_UNIX`, the NUL of an abstract name, and a text for those who list sockets. Session, slot and state follow.
const PREFIX: &[u8; 16] = b"\x01\0\0daos-pil4dfs:";
const ADDRESS_BYTES: usize = 40;

/// One use of a slot.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct Name {
    /// The slot's number.
    pub index: usize,
    /// Its state during this use.
    state: u64,
}

/// What a descriptor stands for, if it is a placeholder of this session. Takes no lock and no memory.
pub fn name_of(fd: i32) -> Option<Name> {
    let id = session::get()?.tables.id.load(Relaxed);
    let (mut address, mut length) = ([0u8; ADDRESS_BYTES], ADDRESS_BYTES as u32);
    // SAFETY: the buffer has the length given.
    let rc = unsafe {
        raw::call(
            libc::SYS_getsockname,
            [fd as u64, raw::address(&raw mut address), raw::address(&raw mut length), 0, 0, 0],
        )
    };
    let word = |at: usize| u64::from_ne_bytes(std::array::from_fn(|byte| address[PREFIX.len() + 8 * at + byte]));
    let is_ours = rc == 0 && address.starts_with(PREFIX) && word(0) == id && word(1) < SLOTS as u64;
    is_ours.then(|| Name { index: word(1) as usize, state: word(2) })
}

/// A placeholder for a file that was opened with `O_*` flags.
///
/// # Errors
/// EMFILE; ENFILE: the session has no slot left.
pub fn open(oid: ObjectId, description: &[u8], flags: i32) -> Result<(i32, Name)> {
    let fd = socket(if flags & libc::O_CLOEXEC != 0 { libc::SOCK_CLOEXEC } else { 0 })?;
    let name = claim().inspect_err(|_| _ = raw::close(fd))?;
    let slot = &session::tables().slots[name.index];
    slot.file.set(oid, flags & libc::O_TMPFILE == libc::O_TMPFILE);
    slot.offset.store(0, Relaxed);
    slot.flags.store(flags, Relaxed);
    session::tables().slot_files[name.index].store(description);
    let bound = name.bind(fd);
    slot.state.store(name.state, SeqCst);
    bound.inspect_err(|_| _ = raw::close(fd))?;
    FOREIGN.remove(fd);
    Ok((fd, name))
}

/// The slots that were open when they were last looked at.
pub fn all() -> impl Iterator<Item = (Name, &'static Slot)> {
    let tables = session::tables();
    let slots = tables.slots.iter().take(tables.slots_used.load(SeqCst) as usize).enumerate();
    slots
        .map(|(index, slot)| (Name { index, state: slot.state.load(SeqCst) }, slot))
        .filter(|(name, _)| name.state & 3 == OPEN)
}

fn claim() -> Result<Name> {
    let tables = session::tables();
    let take = |(index, slot): (usize, &Slot)| {
        let next = |state: u64| (state & 3 == FREE).then_some(state + 4 + CLAIMED);
        slot.state.try_update(SeqCst, SeqCst, next).ok().map(|before| Name { index, state: before + 4 + OPEN })
    };
    loop {
        let used = tables.slots_used.load(SeqCst);
        if let Some(name) = tables.slots.iter().take(used as usize).enumerate().find_map(take) {
            return Ok(name);
        }
        if used >= tables.sweep_at.load(Relaxed) {
            // Processes that ended have closed theirs without a word.
            let is_freed =
                |(name, slot): &(Name, &Slot)| !slot.file.may_be_orphan.load(SeqCst) && name.free_if_closed();
            let open = used - all().filter(is_freed).count() as u32;
            tables.sweep_at.store((2 * open + 64).min(SLOTS as u32), Relaxed);
            if open < used {
                continue;
            }
        }
        if used as usize == SLOTS {
            return report::refuse(libc::ENFILE, &format!("keeping more than {SLOTS} files open in one process tree"));
        }
        let _ = tables.slots_used.compare_exchange(used, used + 1, SeqCst, SeqCst);
    }
}

fn socket(flags: i32) -> Result<i32> {
    raw::checked(raw::numbers(libc::SYS_socket, libc::AF_UNIX as u64, (libc::SOCK_STREAM | flags) as u64, 0))
        .map(|fd| fd as i32)
}

impl Name {
    /// Its slot.
    ///
    /// # Errors
    /// EBADF: a process in another network namespace has taken it for closed.
    pub fn slot(self) -> Result<&'static Slot> {
        Some(&session::tables().slots[self.index])
            .filter(|slot| slot.state.load(SeqCst) == self.state)
            .ok_or(Errno(libc::EBADF))
    }

    /// Whether any process has it open; yes if that can't be found out.
    pub fn is_open(self) -> bool {
        let Ok(probe) = socket(libc::SOCK_CLOEXEC) else { return true };
        let is_taken = self.bind(probe).is_err();
        raw::close(probe);
        is_taken
    }

    /// Frees its slot if no process has it open; whether this call did.
    pub fn free_if_closed(self) -> bool {
        let state = &session::tables().slots[self.index].state;
        !self.is_open() && state.compare_exchange(self.state, self.state - OPEN + FREE, SeqCst, SeqCst).is_ok()
    }

    fn bind(self, fd: i32) -> Result<()> {
        let words = [session::tables().id.load(Relaxed), self.index as u64, self.state].map(u64::to_ne_bytes);
        let address = [&PREFIX[..], words.as_flattened()].concat();
        // SAFETY: the address has the length given.
        raw::checked(unsafe {
            raw::call(libc::SYS_bind, [fd as u64, raw::address(address.as_ptr()), ADDRESS_BYTES as u64, 0, 0, 0])
        })
        .map(drop)
    }
}
