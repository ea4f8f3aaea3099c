//! The containers behind the files of mounts. dfuse lends its own handles to its own user, which costs the pool service nothing; anybody
//! else connects with their own rights, or is left to the kernel.

use crate::hook::raw;
use crate::process::{self, locked};
use crate::transfer::Transfer;
use crate::{report, settings};
use daos_api::NO_TX;
use daos_api::{Array, Container, ObjectMode, Pool};
use daos_common::flags;
use daos_common::ids::EPOCH_MAX;
use daos_dfs::direct::{self, Description};
use daos_dfs::errno::{Errno, Result};
use daos_dfs::uns::mount_system;
use daos_sys as sys;
use std::ptr::null_mut;
use std::sync::Mutex;
use std::sync::atomic::{AtomicUsize, Ordering};

/// An open container of this process. It is never freed: a parent's is its own.
pub struct Connection {
    container: Container,
    pool: Pool,
    /// Reads see a snapshot, or the present.
    tx: sys::daos_handle_t,
    /// The event queues that threads share, each made when it is first used; none if every thread has its own endpoint.
    queues: Vec<Mutex<Option<sys::daos_handle_t>>>,
}

/// By dfuse's number for the connection and [`process::generation`]; `None` where none could be had.
type Known = ((u64, u32), Option<&'static Connection>);

static CONNECTIONS: Mutex<Vec<Known>> = Mutex::new(Vec::new());

/// Asks dfuse about a descriptor.
///
/// # Errors
/// ENOTTY: a dfuse of another version; EIO: the descriptor has lost a lock.
pub fn describe(fd: i32) -> Result<Description> {
    let mut bytes = [0; direct::DESCRIPTION_BYTES];
    ioctl(fd, direct::DESCRIBE, &mut bytes)?;
    Description::from_bytes(&bytes).ok_or(Errno(libc::ENOTTY))
}

/// Opens the array behind a descriptor.
///
/// # Errors
/// ENOTTY: a dfuse of another version; ENOTCONN: its container can't be opened.
pub fn open(fd: i32) -> Result<(&'static Connection, Array)> {
    let description = describe(fd)?;
    let (key, mut connections) = ((description.connection, process::generation()), locked(&CONNECTIONS));
    let connection = connections.iter().find(|(known, _)| *known == key).map(|(_, connection)| *connection);
    let connection = connection.unwrap_or_else(|| {
        let made = connect(fd, &description).inspect_err(|errno| {
            let container = description.container;
            let plain = || std::io::Error::from_raw_os_error(errno.0).to_string();
            let error = errno.cause().map_or_else(plain, |cause| cause.message().to_owned());
            report::say_once(format!("container {container} can't be opened ({error}): its files are left to dfuse"));
        });
        connections.push((key, made.ok().map(|made| &*Box::leak(Box::new(made)))));
        connections[connections.len() - 1].1
    });
    let connection = connection.ok_or(Errno(libc::ENOTCONN))?;
    let (container, Description { oid, chunk_bytes, .. }) = (connection.container.as_ref(), description);
    let open = |mode| Array::open_file(container, oid, mode, chunk_bytes);
    Ok((connection, open(ObjectMode::ReadWrite).or_else(|_| open(ObjectMode::ReadOnly))?))
}

/// Closes what this process has opened; called at its end.
pub fn close_all() {
    let own = |((_, generation), connection): Known| connection.filter(|_| generation == process::generation());
    // A child of a fork that didn't wait for us may find the lock taken.
    let all = CONNECTIONS.try_lock().map(|mut all| std::mem::take(&mut *all)).unwrap_or_default();
    for connection in all.into_iter().filter_map(own) {
        // SAFETY: open handles, which are never closed otherwise. A thread that still uses them gets an error.
        unsafe {
            sys::daos_cont_close(connection.container.as_ref().raw(), null_mut());
            sys::daos_pool_disconnect(connection.pool.as_ref().raw(), null_mut());
        }
    }
}

fn connect(fd: i32, description: &Description) -> Result<Connection> {
    check_system(fd)?;
    let system = Some(&description.system[..]).filter(|name| !name.is_empty());
    let with_own_rights = |bits: u64| -> Result<_> {
        let pool = Pool::connect(&description.pool.to_string(), system, false)?;
        Ok((Container::open(pool.as_ref(), &description.container.to_string(), bits as u32)?, pool))
    };
    let (container, pool) = match borrow(fd) {
        Err(Errno(libc::EPERM)) => with_own_rights(flags::OPEN_RW).or_else(|_| with_own_rights(flags::OPEN_RO))?,
        borrowed => borrowed?,
    };
    let mut tx = NO_TX;
    if description.epoch != EPOCH_MAX {
        // SAFETY: `tx` is live.
        let rc = unsafe { sys::daos_tx_open_snap(container.as_ref().raw(), description.epoch, &mut tx, null_mut()) };
        daos_api::check(rc, "daos_tx_open_snap")?;
    }
    let queues = std::iter::repeat_with(Mutex::default).take(settings::get().queues.unwrap_or(0)).collect();
    Ok(Connection { container, pool, tx, queues })
}

/// A copy of the mount's system would accept its UUIDs, and the handles that were open when it was made.
fn check_system(fd: i32) -> Result<()> {
    let mut value = vec![0; mount_system::VALUE_MAX_BYTES];
    let name = raw::address(mount_system::XATTR.as_ptr());
    let arguments = [fd as u64, name, raw::address(value.as_mut_ptr()), value.len() as u64, 0, 0];
    // SAFETY: the name ends with a NUL, and the kernel writes no more than the buffer's length.
    let result = unsafe { raw::call(libc::SYS_fgetxattr, arguments) };
    raw::checked(result).map_or(Ok(()), |length| mount_system::check(&value[..length as usize]))
}

/// Takes over dfuse's handles.
fn borrow(fd: i32) -> Result<(Container, Pool)> {
    let (mut all, mut part) = (Vec::new(), vec![0; direct::HANDLES_BYTES]);
    loop {
        part[..8].copy_from_slice(&(all.len() as u64).to_ne_bytes());
        let length = ioctl(fd, direct::HANDLES, &mut part)?;
        all.extend(part.iter().take(length));
        if length < part.len() {
            break;
        }
    }
    let (length, both) = all.split_first_chunk().ok_or(Errno(libc::EPROTO))?;
    let (pool, container) = both.split_at_checked(u64::from_ne_bytes(*length) as usize).ok_or(Errno(libc::EPROTO))?;
    let pool = Pool::from_global(pool)?;
    Ok((Container::from_global(pool.as_ref(), container)?, pool))
}

fn ioctl(fd: i32, command: u32, bytes: &mut [u8]) -> Result<usize> {
    assert_eq!(command as usize >> 16 & 0x3fff, bytes.len(), "the command says how long its data is");
    // SAFETY: the kernel reads and writes no more than that.
    let result =
        unsafe { raw::call(libc::SYS_ioctl, [fd as u64, command.into(), raw::address(bytes.as_mut_ptr()), 0, 0, 0]) };
    raw::checked(result).map(|length| length as usize)
}

impl Connection {
    /// Reads or writes at an offset; how many bytes.
    ///
    /// # Errors
    /// What the array gives.
    pub fn transfer(&self, array: &Array, transfer: &Transfer, offset: u64) -> Result<usize> {
        let mut range = sys::daos_range_t { rg_idx: offset, rg_len: transfer.bytes as u64 };
        let mut iod = sys::daos_array_iod_t { arr_nr: 1, arr_rgs: &mut range, arr_nr_short_read: 0, arr_nr_read: 0 };
        let rc = transfer.with_list(|list| {
            // SAFETY: the descriptor, the list and the program's buffers live until the call has ended.
            self.wait_for(|event| unsafe {
                match transfer.is_write {
                    true => sys::daos_array_write(array.raw(), self.tx, &raw mut iod, list, event),
                    false => sys::daos_array_read(array.raw(), self.tx, &raw mut iod, list, event),
                }
            })
        });
        daos_api::check(rc, "direct transfer")?;
        Ok(if transfer.is_write { transfer.bytes } else { iod.arr_nr_read as usize })
    }

    /// Runs a call of libdaos to its end, on this thread's endpoint or on the next of the shared queues; its result.
    fn wait_for(&self, call: impl FnOnce(*mut sys::daos_event_t) -> i32) -> i32 {
        static TURN: AtomicUsize = AtomicUsize::new(0);
        if self.queues.is_empty() {
            return call(null_mut());
        }
        let free = self.queues.iter().find_map(|queue| queue.try_lock().ok());
        let mut queue =
            free.unwrap_or_else(|| locked(&self.queues[TURN.fetch_add(1, Ordering::Relaxed) % self.queues.len()]));
        let (mut handle, mut event, mut is_done) = (queue.unwrap_or(NO_TX), sys::daos_event_t::default(), false);
        // SAFETY: the queue is this thread's while it holds the lock, and the event has completed before it is dropped.
        unsafe {
            let mut rc = if queue.is_none() { sys::daos_eq_create(&mut handle) } else { 0 };
            if rc == 0 {
                *queue = Some(handle);
                rc = sys::daos_event_init(&mut event, handle, null_mut());
            }
            if rc != 0 {
                return rc;
            }
            rc = call(&mut event);
            while rc == 0 && !is_done {
                rc = sys::daos_event_test(&mut event, sys::DAOS_EQ_WAIT.into(), &mut is_done);
            }
            let result = if rc == 0 { event.ev_error } else { rc };
            sys::daos_event_fini(&mut event);
            result
        }
    }
}
