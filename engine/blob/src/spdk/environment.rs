//! Starting SPDK: memory, the layers below the drives, their options, and the log.

use super::sys::{self, Outcome, Thread, check};
use super::{bus_errors, dma};
use crate::SpdkSettings;
use daos_common::{Der, Result};
use rustix::process::{Resource, getrlimit};
use rustix::thread::{CapabilitySet, capabilities};
use std::ffi::{CStr, CString, c_char, c_int};
use std::time::Duration;

const MIB: u64 = 1 << 20;
/// SPDK's fixed number of messages that each of its threads keeps.
const MESSAGES_OF_A_THREAD: u64 = 1024;
/// Requests of all channels; one that finds none waits in its lane.
const REQUESTS: u32 = 8191;

/// What SPDK was started for. It can be started only once in a process.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Mode {
    /// With huge pages.
    Controllers,
    /// Without huge pages, and without a look at the PCI bus.
    Files,
}

/// The memory that SPDK is going to take.
///
/// # Errors
/// `NOMEM`: too few huge pages, or too low a limit of locked memory. That can be tried again, unlike a failure of [`start`].
pub(super) fn plan_memory(mode: Mode) -> Result<u64> {
    let (settings, _) = SpdkSettings::current();
    let wanted = settings.wanted_bytes().next_multiple_of(2 * MIB).min(settings.share_bytes.unwrap_or(u64::MAX));
    if mode == Mode::Files {
        return Ok(wanted.max(settings.least_bytes()).next_multiple_of(2 * MIB));
    }
    let pages = daos_os::huge_pages::HugePages::of_host()?;
    let available = (pages.free * pages.page_bytes).min(settings.share_bytes.unwrap_or(u64::MAX));
    let bytes = wanted.next_multiple_of(pages.page_bytes).min(available / pages.page_bytes * pages.page_bytes);
    let count = |bytes: u64| bytes.div_ceil(pages.page_bytes);
    let state = format!(
        "{} huge pages are there for this engine, which wants {}",
        count(bytes),
        count(settings.wanted_bytes())
    );
    let remedy = "raise nr_hugepages, and run `daos_server nvme prepare` as root";
    if bytes < settings.least_bytes() {
        return Err(Der::NOMEM.err(format!("SPDK: {state} and needs {}; {remedy}", count(settings.least_bytes()))));
    }
    check_locked_memory(bytes)?;
    if bytes < settings.wanted_bytes() {
        tracing::warn!("SPDK: {state}, so bursts are copied; {remedy}");
    }
    Ok(bytes)
}

/// VFIO counts the memory that controllers can reach as locked.
fn check_locked_memory(bytes: u64) -> Result<()> {
    let is_exempt = capabilities(None).is_ok_and(|sets| sets.effective.contains(CapabilitySet::IPC_LOCK));
    match getrlimit(Resource::Memlock).current.filter(|limit| *limit < bytes && !is_exempt) {
        None => Ok(()),
        Some(limit) => Err(Der::NOMEM.err(format!(
            "SPDK has to lock {} MiB, and `ulimit -l` allows {} KiB; start daos_server with `ulimit -l unlimited`",
            bytes / MIB,
            limit >> 10
        ))),
    }
}

/// Starts SPDK, whose first thread then belongs to the calling one. `first` is the only controller that it may look at by itself.
pub(super) fn start(first: Option<sys::spdk_pci_addr>, memory_bytes: u64) -> Result<Thread> {
    let (settings, timeout) = SpdkSettings::current();
    bus_errors::guard_bus_errors();
    // SAFETY: the callback has SPDK's signature.
    unsafe { sys::spdk_log_open(Some(log)) };
    start_dpdk(first, memory_bytes)?;
    let messages = (threads_max() + 8) * MESSAGES_OF_A_THREAD;
    // SAFETY: no scheduler and no context of threads.
    check(unsafe { sys::spdk_thread_lib_init_ext(None, None, 0, messages as usize) }, "memory for messages")?;
    let thread = Thread::new(c"admin").ok_or_else(|| Der::NOMEM.err("SPDK: no memory for a thread"))?;
    thread.enter();
    set_buffer_options(settings)?;
    set_nvme_options(timeout)?;
    let outcome = Outcome::default();
    // SAFETY: each layer once, on the first thread, and in SPDK's order.
    unsafe {
        check(sys::spdk_iobuf_initialize(), "memory for the pools of spdk_iobuf")?;
        check(sys::spdk_accel_initialize(), "starting the accel layer")?;
        sys::spdk_bdev_initialize(Some(Outcome::set), outcome.context());
        check(thread.wait(&outcome), "starting the bdev layer")?;
        sys::spdk_rpc_set_state(sys::SPDK_RPC_RUNTIME);
    }
    dma::start(memory_bytes.saturating_sub(settings.least_bytes()) as usize)?;
    Ok(thread)
}

/// For so many threads there are messages. Channels that are ending count too.
pub(super) fn threads_max() -> u64 {
    SpdkSettings::current().0.channels() + 32
}

fn start_dpdk(mut first: Option<sys::spdk_pci_addr>, memory_bytes: u64) -> Result<()> {
    // DPDK pins the calling thread and its own, by default to core 0.
    let allowed = rustix::thread::sched_getaffinity(Some(rustix::process::getpid())).map_err(std::io::Error::from)?;
    let cores = (0..rustix::thread::CpuSet::MAX_CPU).filter(|core| allowed.is_set(*core)).map(|core| core.to_string());
    let map = CString::new(format!("0@({})", Vec::from_iter(cores).join(","))).expect("numbers have no NUL");
    // SAFETY: plain data, which the first call fills in; the strings and the address outlive the second.
    let rc = unsafe {
        let mut options: sys::spdk_env_opts = std::mem::zeroed();
        options.opts_size = size_of_val(&options);
        sys::spdk_env_opts_init(&mut options);
        options.name = c"daos_engine".as_ptr();
        (options.core_mask, options.lcore_map) = (std::ptr::null(), map.as_ptr());
        options.mem_size = c_int::try_from(memory_bytes / MIB).unwrap_or(c_int::MAX);
        match &mut first {
            Some(address) => {
                (options.pci_allowed, options.num_pci_addr) = (address, 1);
                // Needs no hugetlbfs, and leaves no files behind. Without single segments SPDK adds an option that DPDK refuses with it.
                options.hugepage_single_segments = true;
                options.env_context = c"--in-memory --log-level=lib.eal:error".as_ptr().cast_mut().cast();
            }
            None => (options.no_pci, options.no_huge) = (true, true),
        }
        sys::spdk_env_init(&options)
    };
    let remedy = "the engine's output has DPDK's reason; check huge pages and `ulimit -l`, and restart the engine";
    check(rc, "starting").map_err(|error| error.with_message(format!("{}; {remedy}", error.message())))
}

/// By default each channel hoards buffers from the pools of `spdk_iobuf`, which then limit the number of channels.
fn set_buffer_options(settings: SpdkSettings) -> Result<()> {
    // SAFETY: plain data, which SPDK fills in before it is changed and given back.
    unsafe {
        let mut iobuf: sys::spdk_iobuf_opts = std::mem::zeroed();
        sys::spdk_iobuf_get_opts(&mut iobuf, size_of::<sys::spdk_iobuf_opts>());
        (iobuf.small_pool_count, iobuf.large_pool_count) = (settings.iobuf.small.into(), settings.iobuf.large.into());
        check(sys::spdk_iobuf_set_opts(&iobuf), "spdk_iobuf")?;

        let mut accel: sys::spdk_accel_opts = std::mem::zeroed();
        sys::spdk_accel_get_opts(&mut accel, size_of::<sys::spdk_accel_opts>());
        (accel.small_cache_size, accel.large_cache_size) = (0, 0);
        (accel.task_count, accel.sequence_count, accel.buf_count) = (16, 16, 16);
        check(sys::spdk_accel_set_opts(&accel), "options of the accel layer")?;

        let mut bdev: sys::spdk_bdev_opts = std::mem::zeroed();
        sys::spdk_bdev_get_opts(&mut bdev, size_of::<sys::spdk_bdev_opts>());
        (bdev.iobuf_small_cache_size, bdev.iobuf_large_cache_size) = (0, 0);
        (bdev.bdev_io_pool_size, bdev.bdev_io_cache_size) = (REQUESTS, 4);
        bdev.bdev_auto_examine = false;
        check(sys::spdk_bdev_set_opts(&mut bdev), "options of the bdev layer")
    }
}

fn set_nvme_options(timeout: Duration) -> Result<()> {
    // SAFETY: as in `set_buffer_options`.
    let stored = unsafe {
        let mut options: sys::spdk_bdev_nvme_opts = std::mem::zeroed();
        sys::spdk_bdev_nvme_get_opts(&mut options, size_of::<sys::spdk_bdev_nvme_opts>());
        options.enable_flush = true;
        options.action_on_timeout = sys::SPDK_BDEV_NVME_TIMEOUT_ACTION_RESET;
        (options.timeout_us, options.timeout_admin_us) = (timeout.as_micros() as u64, timeout.as_micros() as u64);
        // Rings retry, and know when a request must not be repeated.
        options.bdev_retry_count = 0;
        options.delay_cmd_submit = false;
        check(sys::spdk_bdev_nvme_set_opts(&options), "options of the NVMe driver")?;
        options.enable_flush = false;
        sys::spdk_bdev_nvme_get_opts(&mut options, size_of::<sys::spdk_bdev_nvme_opts>());
        options
    };
    // Without it, flushes succeed and aren't sent.
    if stored.enable_flush {
        Ok(())
    } else {
        Err(Der::NOTSUPPORTED.err("this SPDK ignores enable_flush; take another"))
    }
}

#[cfg(target_arch = "x86_64")]
type Arguments = *mut sys::__va_list_tag;
#[cfg(not(target_arch = "x86_64"))]
type Arguments = sys::va_list;

unsafe extern "C" fn log(
    level: c_int,
    file: *const c_char,
    _line: c_int,
    _function: *const c_char,
    format: *const c_char,
    arguments: Arguments,
) {
    let mut bytes = [0u8; 1024];
    // SAFETY: SPDK's format and arguments; the text is cut at the buffer's end.
    unsafe { sys::vsnprintf(bytes.as_mut_ptr().cast(), bytes.len() as _, format, arguments) };
    let text = CStr::from_bytes_until_nul(&bytes).unwrap_or_default().to_string_lossy();
    // SAFETY: null or a string.
    let file = if file.is_null() { &[] } else { unsafe { CStr::from_ptr(file) }.to_bytes() };
    match level {
        // Sockets are for NVMe over TCP, and uevents for UIO: VFIO reports removals itself.
        _ if file.ends_with(b"sock.c") || file.ends_with(b"pci_event.c") => {
            tracing::debug!("SPDK: {}", text.trim_end())
        }
        ..=sys::SPDK_LOG_WARN => tracing::warn!("SPDK: {}", text.trim_end()),
        sys::SPDK_LOG_NOTICE => tracing::info!("SPDK: {}", text.trim_end()),
        _ => tracing::debug!("SPDK: {}", text.trim_end()),
    }
}
