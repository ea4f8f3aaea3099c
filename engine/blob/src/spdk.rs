//! Disks that SPDK drives (feature `spdk`): a disk for whole-device work, and a lane for each ring.
//!
//! SPDK knows threads of its own. The first, on which disks are attached and closed, lives on a system thread made here when
//! the first disk is opened; every ring that uses a disk has another, polled with the ring. Nothing blocks in either: completions
//! come when they are polled.
//!
//! A write counts as durable when it has completed and, where the disk has a volatile cache, a flush after it. SPDK's NVMe driver
//! sends flushes only with its option `enable_flush` (26.01 and later); without it a disk with a volatile cache is refused.
//!
//! An address is a PCI address; or, for tests without such a disk, `aio:FILE` (blocks of a file) or `malloc:MIB` (memory).

#[allow(missing_docs, non_camel_case_types, non_upper_case_globals, dead_code, clippy::all)]
#[allow(clippy::undocumented_unsafe_blocks, unsafe_op_in_unsafe_fn)]
mod sys {
    include!(concat!(env!("OUT_DIR"), "/spdk.rs"));
}

use crate::BLOCK;
use crate::command::{Action, Command};
use daos_common::{Der, Error, Result};
use std::cell::{Cell, RefCell};
use std::ffi::{CString, c_int, c_void};
use std::ptr::{NonNull, null, null_mut};
use std::rc::Rc;
use std::sync::atomic::{AtomicBool, AtomicI32, Ordering};
use std::sync::mpsc::{Receiver, RecvTimeoutError, Sender, channel};
use std::sync::{Mutex, OnceLock, PoisonError};
use std::time::Duration;

/// How long SPDK's first thread waits for work before it polls again.
const TICK: Duration = Duration::from_millis(1);
/// Memory without huge pages, for disks that are none.
const PLAIN_MEMORY_MIB: c_int = 512;

type Job = Box<dyn FnOnce(&Admin) + Send>;

static JOBS: OnceLock<Result<Mutex<Sender<Job>>>> = OnceLock::new();
static IS_ACTIVE: AtomicBool = AtomicBool::new(false);

/// SPDK's first thread, on its system thread.
struct Admin {
    thread: *mut sys::spdk_thread,
    /// Flushes reach NVMe disks.
    sends_flushes: bool,
}

impl Admin {
    /// Calls one of SPDK's configuration methods; its result.
    fn call(&self, call: &str) -> c_int {
        let text = format!(r#"{{"subsystems":[{{"subsystem":"bdev","config":[{call}]}}]}}"#);
        let outcome = AtomicI32::new(PENDING);
        let context = (&raw const outcome).cast_mut().cast();
        // SAFETY: the text is copied; `outcome` lives until it is called back.
        unsafe {
            sys::spdk_subsystem_load_config(
                text.as_ptr().cast_mut().cast(),
                text.len() as isize,
                Some(configured),
                context,
                true,
            )
        };
        self.wait(&outcome)
    }

    fn poll(&self) {
        // SAFETY: the thread lives as long as the process, and this is the system thread that polls it.
        unsafe { sys::spdk_thread_poll(self.thread, 0, 0) };
    }

    /// Polls until something has been called back; what it said.
    fn wait(&self, outcome: &AtomicI32) -> c_int {
        loop {
            match outcome.load(Ordering::Acquire) {
                PENDING => self.poll(),
                result => return result,
            }
        }
    }
}

/// Not yet called back.
const PENDING: c_int = c_int::MIN;

/// Called back with a result, at the end of starting or configuring.
unsafe extern "C" fn configured(rc: c_int, outcome: *mut c_void) {
    // SAFETY: whoever waits in `Admin::wait` keeps it.
    unsafe { &*outcome.cast::<AtomicI32>() }.store(rc, Ordering::Release);
}

/// Called back at the end of a blocking transfer.
unsafe extern "C" fn transferred(io: *mut sys::spdk_bdev_io, success: bool, outcome: *mut c_void) {
    // SAFETY: SPDK hands the request over to be freed here; `outcome` as above.
    unsafe {
        sys::spdk_bdev_free_io(io);
        (*outcome.cast::<AtomicI32>()).store(if success { 0 } else { -libc_eio() }, Ordering::Release);
    }
}

fn libc_eio() -> c_int {
    rustix::io::Errno::IO.raw_os_error()
}

/// What a negative result means.
fn check(rc: c_int, what: &str) -> Result<()> {
    match rc {
        0 => Ok(()),
        rc => Err(Error::from(std::io::Error::from_raw_os_error(rc.saturating_neg())).at(format!("SPDK: {what}"))),
    }
}

/// Starts SPDK and its first thread.
fn start(plain: bool) -> Result<Mutex<Sender<Job>>> {
    let (sender, jobs) = channel();
    let (tell, ready) = channel();
    let run = move || match begin(plain) {
        Ok(admin) => {
            let _ = tell.send(Ok(()));
            serve(&admin, &jobs);
        }
        Err(error) => drop(tell.send(Err(error))),
    };
    std::thread::Builder::new().name("spdk".into()).spawn(run)?;
    ready.recv().map_err(|_| Der::MISC.err("SPDK's thread has ended"))??;
    IS_ACTIVE.store(true, Ordering::Release);
    Ok(Mutex::new(sender))
}

fn serve(admin: &Admin, jobs: &Receiver<Job>) {
    loop {
        match jobs.recv_timeout(TICK) {
            Ok(job) => job(admin),
            Err(RecvTimeoutError::Timeout) => {}
            Err(RecvTimeoutError::Disconnected) => return,
        }
        admin.poll();
    }
}

fn begin(plain: bool) -> Result<Admin> {
    // SAFETY: plain data, filled in by the next call, which looks at `opts_size` alone.
    let mut options: sys::spdk_env_opts = unsafe { std::mem::zeroed() };
    options.opts_size = size_of::<sys::spdk_env_opts>();
    // SAFETY: live options; the strings are static; this is the first and only start in the process.
    unsafe {
        sys::spdk_env_opts_init(&mut options);
        options.name = c"daos_engine".as_ptr();
        if plain {
            options.no_pci = true;
            options.no_huge = true;
            options.mem_size = PLAIN_MEMORY_MIB;
            options.iova_mode = c"va".as_ptr();
        }
        let help = "starting; are huge pages there (nr_hugepages), and may this user use the disks (VFIO)?";
        check(sys::spdk_env_init(&options), help)?;
        check(sys::spdk_thread_lib_init(None, 0), "threads")?;
        let thread = sys::spdk_thread_create(c"admin".as_ptr(), null());
        if thread.is_null() {
            return Err(Der::NOMEM.err("SPDK: a thread"));
        }
        sys::spdk_set_thread(thread);
        let (mut admin, outcome) = (Admin { thread, sends_flushes: false }, AtomicI32::new(PENDING));
        sys::spdk_subsystem_init(Some(configured), (&raw const outcome).cast_mut().cast());
        check(admin.wait(&outcome), "starting its parts")?;
        // Else disks can't be attached any more, only configured.
        sys::spdk_rpc_set_state(sys::SPDK_RPC_RUNTIME);
        admin.sends_flushes = admin.call(r#"{"method":"bdev_nvme_set_options","params":{"enable_flush":true}}"#) == 0;
        Ok(admin)
    }
}

/// Runs a job on SPDK's first thread.
fn on_admin<T: Send + 'static>(plain: bool, job: impl FnOnce(&Admin) -> T + Send + 'static) -> Result<T> {
    let jobs = JOBS.get_or_init(|| start(plain)).as_ref().map_err(Error::clone)?;
    let (sender, answer) = channel();
    let job: Job = Box::new(move |admin| drop(sender.send(job(admin))));
    let ended = || Der::SHUTDOWN.err("SPDK's thread has ended");
    jobs.lock().unwrap_or_else(PoisonError::into_inner).send(job).map_err(|_| ended())?;
    answer.recv().map_err(|_| ended())
}

/// A pointer that SPDK lets other threads use.
struct Shared<T>(*mut T);

impl<T> Clone for Shared<T> {
    fn clone(&self) -> Self {
        *self
    }
}

impl<T> Copy for Shared<T> {}

// SAFETY: what is behind is used under SPDK's rules: descriptors from any thread, channels on the thread that got them.
unsafe impl<T> Send for Shared<T> {}
// SAFETY: as above.
unsafe impl<T> Sync for Shared<T> {}

/// An open disk.
pub(crate) struct Disk {
    desc: Shared<sys::spdk_bdev_desc>,
    /// Of the first thread.
    channel: Shared<sys::spdk_io_channel>,
    bytes: u64,
    has_cache: bool,
}

unsafe extern "C" fn happened(_: sys::spdk_bdev_event_type, _: *mut sys::spdk_bdev, _: *mut c_void) {
    tracing::error!("a disk that SPDK drives was removed or has changed its size");
}

/// What has SPDK make a disk known under a name, and the name that it then has.
fn configuration(address: &str) -> Result<(String, String)> {
    let own: String = address.chars().map(|c| if c.is_ascii_alphanumeric() { c } else { '_' }).collect();
    let quoted = format!("{address:?}");
    let (method, parameters, name) = match address.split_once(':') {
        Some(("aio", file)) => {
            ("bdev_aio_create", format!(r#""filename":{file:?},"name":"{own}","block_size":{BLOCK}"#), own)
        }
        Some(("malloc", mib)) => {
            let blocks = mib.parse::<u64>().ok().and_then(|mib| mib.checked_mul((1 << 20) / BLOCK));
            let blocks = blocks.ok_or_else(|| Der::INVAL.err(format!("{mib:?} is no number of MiB")))?;
            ("bdev_malloc_create", format!(r#""name":"{own}","num_blocks":{blocks},"block_size":{BLOCK}"#), own)
        }
        _ => {
            let parameters = format!(r#""name":"{own}","trtype":"PCIe","traddr":{quoted}"#);
            ("bdev_nvme_attach_controller", parameters, format!("{own}n1"))
        }
    };
    Ok((format!(r#"{{"method":"{method}","params":{{{parameters}}}}}"#), name))
}

impl Disk {
    /// Attaches a disk, unless that is done, and opens it.
    ///
    /// # Errors
    /// `NONEXIST`: there is no such disk; `INVAL`: its blocks are larger than 4096 bytes; `NOTSUPPORTED`: its cache can't be flushed;
    /// what starting SPDK says.
    pub(crate) fn open(address: &str) -> Result<Disk> {
        let (configuration, name) = configuration(address)?;
        let plain = address.starts_with("aio:") || address.starts_with("malloc:");
        let open = move |admin: &Admin| (Disk::open_here(admin, &configuration, &name), admin.sends_flushes);
        let (disk, sends_flushes) = on_admin(plain, open)?;
        match disk? {
            disk if disk.has_cache && !plain && !sends_flushes => Err(Der::NOTSUPPORTED.err(
                "the disk has a volatile write cache, which this SPDK never flushes; build with SPDK 26.01 or later, or bind the \
                 disk to the kernel's driver nvme",
            )),
            disk => Ok(disk),
        }
    }

    fn open_here(admin: &Admin, configuration: &str, name: &str) -> Result<Disk> {
        let c_name = CString::new(name).map_err(|_| Der::INVAL.err("a NUL in a disk's address"))?;
        let mut desc = null_mut();
        // SAFETY: live strings and places; `happened` needs no context. On the thread of `admin`, as all of this.
        let mut open =
            || unsafe { sys::spdk_bdev_open_ext(c_name.as_ptr(), true, Some(happened), null_mut(), &mut desc) };
        if open() != 0 {
            check(admin.call(configuration), "attaching the disk; is it bound to vfio-pci?")?;
            check(open(), "opening the disk")?;
        }
        // SAFETY: an open descriptor.
        unsafe {
            let bdev = sys::spdk_bdev_desc_get_bdev(desc);
            let block = u64::from(sys::spdk_bdev_get_block_size(bdev));
            let channel = sys::spdk_bdev_get_io_channel(desc);
            let disk = Disk {
                desc: Shared(desc),
                channel: Shared(channel),
                bytes: sys::spdk_bdev_get_num_blocks(bdev) * block,
                has_cache: sys::spdk_bdev_has_write_cache(bdev),
            };
            match BLOCK.is_multiple_of(block) && !channel.is_null() {
                true => Ok(disk),
                false => {
                    Err(Der::INVAL
                        .err(format!("a disk with blocks of {block} bytes; {BLOCK} or a part of it is needed")))
                }
            }
        }
    }

    /// Its size.
    pub(crate) fn bytes(&self) -> u64 {
        self.bytes
    }

    /// Moves bytes through memory that the disk can reach, and waits.
    fn transfer(&self, mut data: Vec<u8>, offset: u64, action: Action) -> Result<Vec<u8>> {
        let (desc, channel, bytes) = (self.desc, self.channel, self.bytes);
        on_admin(true, move |admin| {
            let (Shared(desc), Shared(channel), len) = (desc, channel, data.len());
            let outcome = AtomicI32::new(PENDING);
            let context = (&raw const outcome).cast_mut().cast();
            // SAFETY: the memory is `len` bytes and lives, like `outcome`, until the transfer has been called back.
            unsafe {
                let memory = sys::spdk_dma_zmalloc(len.max(1), BLOCK as usize, null_mut());
                let Some(memory) = NonNull::new(memory.cast::<u8>()) else {
                    return Err(Der::NOMEM.err("SPDK: memory"));
                };
                let (at, size) = (memory.as_ptr().cast(), len as u64);
                memory.copy_from_nonoverlapping(NonNull::from(data.as_mut_slice()).cast(), len);
                let begun = match action {
                    Action::Read => sys::spdk_bdev_read(desc, channel, at, offset, size, Some(transferred), context),
                    Action::Flush => sys::spdk_bdev_flush(desc, channel, 0, bytes, Some(transferred), context),
                    _ => sys::spdk_bdev_write(desc, channel, at, offset, size, Some(transferred), context),
                };
                let rc = if begun == 0 { admin.wait(&outcome) } else { begun };
                memory.copy_to_nonoverlapping(NonNull::from(data.as_mut_slice()).cast(), len);
                sys::spdk_dma_free(at);
                check(rc, "a transfer").map(|()| data)
            }
        })?
    }

    /// Reads up to the end of the disk; how much.
    ///
    /// # Errors
    /// `IO`.
    pub(crate) fn read(&self, bytes: &mut [u8], offset: u64) -> Result<usize> {
        let len = bytes.len().min(self.bytes.saturating_sub(offset) as usize);
        bytes[..len].copy_from_slice(&self.transfer(vec![0; len], offset, Action::Read)?);
        Ok(len)
    }

    /// Writes.
    ///
    /// # Errors
    /// `IO`.
    pub(crate) fn write(&self, bytes: &[u8], offset: u64) -> Result<()> {
        self.transfer(bytes.to_vec(), offset, Action::Write).map(drop)
    }

    /// Empties the disk's cache, if it has one.
    ///
    /// # Errors
    /// `IO`.
    pub(crate) fn flush(&self) -> Result<()> {
        if self.has_cache { self.transfer(Vec::new(), 0, Action::Flush).map(drop) } else { Ok(()) }
    }
}

impl Drop for Disk {
    fn drop(&mut self) {
        let (desc, channel) = (self.desc, self.channel);
        let close = move |_: &Admin| {
            let (Shared(desc), Shared(channel)) = (desc, channel);
            // SAFETY: opened on this thread; rings that used the disk hold it, so none does any more.
            unsafe {
                if !channel.is_null() {
                    sys::spdk_put_io_channel(channel);
                }
                sys::spdk_bdev_close(desc);
            }
        };
        if let Err(error) = on_admin(true, close) {
            tracing::error!("a disk stays open: {error}");
        }
    }
}

/// Memory that disks can reach, if SPDK runs; zeros.
pub(crate) fn memory(bytes: usize) -> Option<NonNull<u8>> {
    if !IS_ACTIVE.load(Ordering::Acquire) {
        return None;
    }
    // SAFETY: a size and an alignment.
    NonNull::new(unsafe { sys::spdk_dma_zmalloc(bytes, BLOCK as usize, null_mut()) }.cast())
}

/// Gives memory back.
///
/// # Safety
/// It came from [`memory`], and nobody uses it.
pub(crate) unsafe fn free(memory: NonNull<u8>) {
    // SAFETY: the caller's promise.
    unsafe { sys::spdk_dma_free(memory.as_ptr().cast()) }
}

/// Requests of one ring to disks.
#[derive(Default)]
pub(crate) struct Lane {
    thread: Cell<Option<NonNull<sys::spdk_thread>>>,
    /// Of the disks by their descriptors.
    channels: RefCell<Vec<(*mut sys::spdk_bdev_desc, *mut sys::spdk_io_channel)>>,
    done: Rc<Done>,
}

/// What has completed: slot and result.
#[derive(Default)]
struct Done {
    results: RefCell<Vec<(usize, i32)>>,
    under_way: Cell<usize>,
}

/// A request that SPDK has.
struct Request {
    done: Rc<Done>,
    slot: usize,
    len: i32,
    /// Descriptor and channel for the flush that makes a write durable.
    flush: Option<(*mut sys::spdk_bdev_desc, *mut sys::spdk_io_channel, u64)>,
}

unsafe extern "C" fn completed(io: *mut sys::spdk_bdev_io, success: bool, request: *mut c_void) {
    // SAFETY: the request was leaked when it was begun, and comes back here once for each step of it.
    let mut request = unsafe {
        sys::spdk_bdev_free_io(io);
        Box::from_raw(request.cast::<Request>())
    };
    if let Some((desc, channel, bytes)) = request.flush.take().filter(|_| success) {
        let context = Box::into_raw(request);
        // SAFETY: on the lane's thread, which is being polled; the channel lives until the lane ends, which waits for us.
        if unsafe { sys::spdk_bdev_flush(desc, channel, 0, bytes, Some(completed), context.cast()) } == 0 {
            return;
        }
        // SAFETY: not taken over, so still ours.
        request = unsafe { Box::from_raw(context) };
        request.finish(-libc_eio());
        return;
    }
    let result = if success { request.len } else { -libc_eio() };
    request.finish(result);
}

impl Request {
    fn finish(&self, result: i32) {
        self.done.results.borrow_mut().push((self.slot, result));
        self.done.under_way.set(self.done.under_way.get() - 1);
    }
}

impl Lane {
    /// Makes this lane's SPDK thread the current one; it is made when it is needed first.
    fn enter(&self) -> Option<NonNull<sys::spdk_thread>> {
        if self.thread.get().is_none() {
            // SAFETY: SPDK runs, since there is a disk.
            self.thread.set(NonNull::new(unsafe { sys::spdk_thread_create(c"ring".as_ptr(), null()) }));
        }
        let thread = self.thread.get()?;
        // SAFETY: a live thread, used on this system thread only.
        unsafe { sys::spdk_set_thread(thread.as_ptr()) };
        Some(thread)
    }

    /// Begins what is left of a transfer; `false` if SPDK has no room for it now.
    pub(crate) fn submit(&self, disk: &Disk, command: &Command) -> bool {
        let Command { slot, action, offset, address, len, .. } = *command;
        if action == Action::Flush && !disk.has_cache {
            self.done.results.borrow_mut().push((slot, 0));
            return true;
        }
        let Shared(desc) = disk.desc;
        if self.enter().is_none() {
            return false;
        }
        let known = self.channels.borrow().iter().find(|(known, _)| *known == desc).map(|(_, channel)| *channel);
        let channel = known.unwrap_or_else(|| {
            // SAFETY: an open descriptor, and this lane's thread is the current one.
            let channel = unsafe { sys::spdk_bdev_get_io_channel(desc) };
            self.channels.borrow_mut().push((desc, channel));
            channel
        });
        let flush = (action == Action::Write && disk.has_cache).then_some((desc, channel, disk.bytes));
        let request = Box::new(Request { done: self.done.clone(), slot, len: len as i32, flush });
        let context = Box::into_raw(request).cast();
        let (memory, size) = (address.cast(), u64::from(len));
        // SAFETY: the slot keeps the buffer, the file and the blob until the completion; the channel is of this thread.
        let rc = unsafe {
            match action {
                Action::Read => sys::spdk_bdev_read(desc, channel, memory, offset, size, Some(completed), context),
                Action::Write | Action::WriteBehind => {
                    sys::spdk_bdev_write(desc, channel, memory, offset, size, Some(completed), context)
                }
                Action::Flush => sys::spdk_bdev_flush(desc, channel, 0, disk.bytes, Some(completed), context),
            }
        };
        if rc != 0 {
            // SAFETY: not taken over.
            drop(unsafe { Box::from_raw(context.cast::<Request>()) });
            return false;
        }
        self.done.under_way.set(self.done.under_way.get() + 1);
        true
    }

    /// Takes completions: slot, and bytes or a negative errno.
    pub(crate) fn poll(&self) -> Vec<(usize, i32)> {
        if self.is_busy()
            && let Some(thread) = self.enter()
        {
            // SAFETY: as `enter`.
            unsafe { sys::spdk_thread_poll(thread.as_ptr(), 0, 0) };
        }
        self.done.results.take()
    }

    /// Whether SPDK has requests.
    pub(crate) fn is_busy(&self) -> bool {
        self.done.under_way.get() > 0 || !self.done.results.borrow().is_empty()
    }
}

impl Drop for Lane {
    fn drop(&mut self) {
        if self.thread.get().is_none() {
            return;
        }
        let Some(thread) = self.enter() else { return };
        // SAFETY: the ring has waited for its requests; channels and thread are this lane's, and end here.
        unsafe {
            self.channels.take().into_iter().for_each(|(_, channel)| sys::spdk_put_io_channel(channel));
            sys::spdk_thread_exit(thread.as_ptr());
            while !sys::spdk_thread_is_exited(thread.as_ptr()) {
                sys::spdk_thread_poll(thread.as_ptr(), 0, 0);
            }
            sys::spdk_thread_destroy(thread.as_ptr());
        }
    }
}
