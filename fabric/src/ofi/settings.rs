//! Settings that libfabric takes only from the environment, once, when it is initialised. A variable that is set already stays.

use super::names::VERBS;
use crate::types::FabricConfig;
use std::ffi::{CString, c_int, c_void};

/// Turns the registration cache off when it is 0. The cache keeps a closed region open to peers.
pub(crate) const CACHE_COUNT: &str = "FI_MR_CACHE_MAX_COUNT";
/// The most peers that `ofi_rxm` sizes its completion queue for, as upstream sets it.
const UNIVERSE_MAX: i64 = 2048;
/// Entries of that queue: for each peer 128 sends and, without a shared receive context, 128 receives; with one, 4,096 in all.
const ENTRIES_PER_PEER: i64 = 256;
const ENTRIES_SHARED: i64 = 4096;

/// Sets what every provider needs.
pub(crate) fn for_all() {
    // Buffers for tagged messages that nobody waits for: endpoints here get none, but each would begin by touching 17 MB of them.
    set("FI_TCP_MAX_RX_SIZE", "512");
    // libinfinipath, which Debian's needs, would take SIGINT, SIGTERM and the signals of crashes from the program.
    set("IPATH_NO_BACKTRACE", "1");
}

/// Sets what one libfabric provider needs.
pub(crate) fn for_provider(provider: &str, config: &FabricConfig) {
    if let Some(shared) = config.shared_receives.filter(|_| provider.ends_with(";ofi_rxm")) {
        // Both ends of a connection must agree, so the servers' choice counts.
        set_variable("FI_OFI_RXM_USE_SRX", if shared { "1" } else { "0" }, true);
    }
    if provider == VERBS {
        set(CACHE_COUNT, "0");
        if let Some(entries) = smallest_completion_queue() {
            set("FI_UNIVERSE_SIZE", &universe(entries).to_string());
        }
    }
    if let Some(transports) = config.provider.strip_prefix("ucx+") {
        set("UCX_TLS", transports);
        set("UCX_RCACHE_ENABLE", "n");
        // With a device named, the provider doesn't insist on NVIDIA's.
        set("FI_UCX_DEVICES", config.domain.as_deref().or(config.interface.as_deref()).unwrap_or("all"));
    }
}

/// The number of peers for which a completion queue of so many entries is large enough.
fn universe(entries: i64) -> i64 {
    ((entries - ENTRIES_SHARED) / ENTRIES_PER_PEER).clamp(1, UNIVERSE_MAX)
}

fn set(name: &str, value: &str) {
    set_variable(name, value, false);
}

fn set_variable(name: &str, value: &str, overwrite: bool) {
    // A process that has the value already changes nothing while its other threads run.
    if std::env::var_os(name).is_some_and(|old| !overwrite || old == value) {
        return;
    }
    if let (Ok(name), Ok(value)) = (CString::new(name), CString::new(value)) {
        // SAFETY: two strings.
        unsafe { libc::setenv(name.as_ptr(), value.as_ptr(), 1) };
    }
}

/// `struct ibv_device_attr`, as far as it is read, with room for the rest.
#[repr(C, align(8))]
struct DeviceAttributes {
    _before: [u8; 132],
    max_cqe: c_int,
    _behind: [u8; 376],
}

/// The least `max_cqe` of this host's RDMA devices; `None` without any, or without libibverbs.
fn smallest_completion_queue() -> Option<i64> {
    type Handle = *mut c_void;
    // SAFETY: libibverbs, called as its header says; the list ends with a null pointer, and all that is opened is closed.
    unsafe {
        // It stays loaded: libfabric needs it, too.
        let verbs = std::mem::ManuallyDrop::new(libloading::Library::new("libibverbs.so.1").ok()?);
        let list = verbs.get::<unsafe extern "C" fn(*mut c_int) -> *mut Handle>(b"ibv_get_device_list").ok()?;
        let free = verbs.get::<unsafe extern "C" fn(*mut Handle)>(b"ibv_free_device_list").ok()?;
        let open = verbs.get::<unsafe extern "C" fn(Handle) -> Handle>(b"ibv_open_device").ok()?;
        let close = verbs.get::<unsafe extern "C" fn(Handle) -> c_int>(b"ibv_close_device").ok()?;
        let query =
            verbs.get::<unsafe extern "C" fn(Handle, *mut DeviceAttributes) -> c_int>(b"ibv_query_device").ok()?;
        let mut count = 0;
        let devices = std::ptr::NonNull::new(list(&mut count))?.as_ptr();
        let entries = |index: isize| {
            let context = std::ptr::NonNull::new(open(*devices.offset(index)))?.as_ptr();
            let mut attributes: DeviceAttributes = std::mem::zeroed();
            let rc = query(context, &mut attributes);
            close(context);
            (rc == 0).then_some(i64::from(attributes.max_cqe))
        };
        let least = (0..count as isize).filter_map(entries).min();
        free(devices);
        least
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Aim: the queue fits software RDMA's limit, and real adapters get upstream's size.
    #[test]
    fn queue_fits_the_device() {
        assert!(universe(32_767) * ENTRIES_PER_PEER + ENTRIES_SHARED <= 32_767 && universe(32_767) > 100);
        assert_eq!((universe(4_194_303), universe(100)), (UNIVERSE_MAX, 1));
    }
}
