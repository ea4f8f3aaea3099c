//! An open bdev: what it is, and the flags by which its users and the admin thread agree on its end.

use super::sys::{self, check};
use crate::{BLOCK, Identity, SpdkSettings};
use daos_common::{Der, Result};
use std::ffi::{CStr, c_void};
use std::ptr::null_mut;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicPtr, AtomicU64, AtomicUsize, Ordering};

/// The command register of a PCI device, and its bit that allows DMA.
const PCI_COMMAND: u32 = 4;
const BUS_MASTER: u16 = 4;

pub(super) struct Bdev {
    /// Open until the admin thread has seen `is_closing`, and has ended all channels.
    pub(super) descriptor: *mut sys::spdk_bdev_desc,
    pub(super) events: Arc<Events>,
    pub(super) has_cache: bool,
    pub(super) can_discard: bool,
    /// `None` for a file.
    pub(super) identity: Option<Identity>,
    /// A request has failed, so the drive is attached anew for its next user.
    pub(super) has_failed: AtomicBool,
    /// Bounce buffers that its requests have.
    pub(super) bounces: AtomicUsize,
}

// SAFETY: SPDK lets any of its threads use a descriptor.
unsafe impl Send for Bdev {}
// SAFETY: as above.
unsafe impl Sync for Bdev {}

/// What SPDK's events change.
#[derive(Default)]
pub(super) struct Events {
    pub(super) bytes: AtomicU64,
    /// It takes no more requests.
    pub(super) is_closing: AtomicBool,
    /// Its controller can answer nothing any more.
    is_fenced: AtomicBool,
    /// Null for a file.
    controller: AtomicPtr<sys::spdk_nvme_ctrlr>,
}

impl Events {
    /// If SPDK is resetting the controller or has given it up, closes the drive and takes the controller's right to DMA, until it is attached
    /// anew.
    ///
    /// A reset may empty the cache, so no later flush or read may succeed. And SPDK aborts requests even if it couldn't disable the
    /// controller, which might still move their data after their memory is in use again.
    ///
    /// # Safety
    /// The bdev is open.
    pub(super) unsafe fn fence_if_broken(&self) {
        let controller = self.controller.load(Ordering::Relaxed);
        // SAFETY: a controller lives as long as its open bdevs. Both calls only read a field.
        let is_broken = !controller.is_null()
            && unsafe {
                sys::spdk_nvme_ctrlr_is_failed(controller)
                    || sys::spdk_nvme_ctrlr_get_admin_qp_failure_reason(controller) != sys::SPDK_NVME_QPAIR_FAILURE_NONE
            };
        if is_broken {
            // SAFETY: the caller's promise.
            unsafe { self.fence(controller) };
        }
    }

    /// # Safety
    /// The bdev is open, and that is its controller.
    unsafe fn fence(&self, controller: *mut sys::spdk_nvme_ctrlr) {
        self.is_closing.store(true, Ordering::SeqCst);
        self.is_fenced.store(true, Ordering::SeqCst);
        let mut command = 0;
        // SAFETY: the caller's promise; all our controllers are PCI devices. The calls fail only for one that is gone.
        unsafe {
            let device = sys::spdk_nvme_ctrlr_get_pci_device(controller);
            if !device.is_null()
                && sys::spdk_pci_device_cfg_read16(device, &mut command, PCI_COMMAND) == 0
                && command & BUS_MASTER != 0
            {
                sys::spdk_pci_device_cfg_write16(device, command & !BUS_MASTER, PCI_COMMAND);
            }
        }
    }
}

impl Bdev {
    /// On the admin thread.
    ///
    /// # Errors
    /// `INVAL`: its format doesn't suit, or it has too few queues.
    pub(super) fn open(name: &CStr) -> Result<Bdev> {
        let (events, mut descriptor) = (Arc::<Events>::default(), null_mut());
        let context = Arc::as_ptr(&events).cast_mut().cast();
        // SAFETY: `events` outlives the descriptor, which is open for all calls after the first.
        unsafe {
            check(sys::spdk_bdev_open_ext(name.as_ptr(), true, Some(happened), context, &mut descriptor), "opening")?;
            let bdev = sys::spdk_bdev_desc_get_bdev(descriptor);
            if let Err(error) = check_format(bdev).and_then(|()| check_queues(descriptor)) {
                sys::spdk_bdev_close(descriptor);
                return Err(error);
            }
            events.bytes.store(size(bdev), Ordering::Relaxed);
            events.controller.store(controller(descriptor).unwrap_or_default(), Ordering::Relaxed);
            Ok(Bdev {
                has_cache: sys::spdk_bdev_has_write_cache(bdev),
                can_discard: sys::spdk_bdev_io_type_supported(bdev, sys::SPDK_BDEV_IO_TYPE_UNMAP),
                identity: identity(descriptor),
                has_failed: AtomicBool::new(false),
                bounces: AtomicUsize::new(0),
                descriptor,
                events,
            })
        }
    }

    pub(super) fn bytes(&self) -> u64 {
        self.events.bytes.load(Ordering::Relaxed)
    }

    pub(super) fn is_closing(&self) -> bool {
        self.events.is_closing.load(Ordering::SeqCst)
    }

    pub(super) fn begin_closing(&self) {
        self.events.is_closing.store(true, Ordering::SeqCst);
    }

    /// Gives up a controller that doesn't answer.
    ///
    /// # Safety
    /// While it is open.
    pub(super) unsafe fn fence(&self) {
        if let Some(controller) = self.controller() {
            // SAFETY: the caller's promise.
            unsafe { self.events.fence(controller) };
        }
    }

    /// It lives while the bdev is open.
    pub(super) fn controller(&self) -> Option<*mut sys::spdk_nvme_ctrlr> {
        Some(self.events.controller.load(Ordering::Relaxed)).filter(|controller| !controller.is_null())
    }

    /// Fences a controller that is being reset, and keeps SPDK from waiting for the answers of a fenced one: it has no timeout for a queue
    /// that is being made. A reset takes several polls of the admin thread, so none passes unseen.
    ///
    /// # Safety
    /// On the admin thread, after each of its polls, while it is open.
    pub(super) unsafe fn watch_controller(&self) {
        // SAFETY: the caller's promise.
        unsafe {
            let Some(controller) = self.controller() else { return };
            self.events.fence_if_broken();
            // Again and again, since SPDK answers with another reset.
            if self.events.is_fenced.load(Ordering::SeqCst) && !sys::spdk_nvme_ctrlr_is_failed(controller) {
                sys::spdk_nvme_ctrlr_fail(controller);
            }
        }
    }

    /// # Safety
    /// On the admin thread, once, when it is closing and has no channels.
    pub(super) unsafe fn close(&self) {
        // SAFETY: the caller's promise. No event comes afterwards.
        unsafe { sys::spdk_bdev_close(self.descriptor) };
    }
}

/// # Safety
/// The bdev is open.
unsafe fn size(bdev: *mut sys::spdk_bdev) -> u64 {
    // SAFETY: the caller's promise.
    unsafe { sys::spdk_bdev_get_num_blocks(bdev) * u64::from(sys::spdk_bdev_get_block_size(bdev)) }
}

/// # Safety
/// The bdev is open.
unsafe fn check_format(bdev: *mut sys::spdk_bdev) -> Result<()> {
    // SAFETY: the caller's promise.
    let (block, metadata, is_zoned) = unsafe {
        (sys::spdk_bdev_get_block_size(bdev), sys::spdk_bdev_get_md_size(bdev), sys::spdk_bdev_is_zoned(bdev))
    };
    if is_zoned {
        return Err(Der::INVAL.err("its namespace is zoned; take a drive with an ordinary one"));
    }
    if metadata > 0 || !BLOCK.is_multiple_of(block.into()) {
        return Err(Der::INVAL.err(format!(
            "it has blocks of {block} bytes with {metadata} of metadata; `nvme format` can give it 512 or {BLOCK} with none"
        )));
    }
    Ok(())
}

/// Refuses a controller that can't have a queue for each target even if the targets are spread evenly over the devices.
///
/// # Safety
/// As [`controller`].
unsafe fn check_queues(descriptor: *mut sys::spdk_bdev_desc) -> Result<()> {
    // SAFETY: the caller's promise.
    let Some(controller) = (unsafe { controller(descriptor) }) else { return Ok(()) };
    // SAFETY: its options begin with the number of I/O queues that it has granted.
    let queues = unsafe { sys::spdk_nvme_ctrlr_get_opts(controller).cast::<u32>().read_unaligned() };
    let SpdkSettings { targets, devices, .. } = SpdkSettings::current().0;
    let needed = (targets / devices.max(1)).max(1) + 1;
    if queues < needed {
        return Err(Der::INVAL.err(format!(
            "it has {queues} I/O queue(s) and needs {needed}; give it back to the kernel with `daos_server nvme reset`, or lower `targets`"
        )));
    }
    Ok(())
}

/// # Safety
/// On the admin thread, with an open descriptor of an NVMe or aio bdev.
unsafe fn controller(descriptor: *mut sys::spdk_bdev_desc) -> Option<*mut sys::spdk_nvme_ctrlr> {
    // SAFETY: only the NVMe module has a context, which is the namespace.
    unsafe {
        let namespace = sys::spdk_bdev_get_module_ctx(descriptor);
        (!namespace.is_null()).then(|| sys::spdk_nvme_ns_get_ctrlr(namespace.cast()))
    }
}

/// # Safety
/// As [`controller`].
unsafe fn identity(descriptor: *mut sys::spdk_bdev_desc) -> Option<Identity> {
    // SAFETY: the controller's Identify data has 4096 bytes.
    let data = unsafe { sys::spdk_nvme_ctrlr_get_data(controller(descriptor)?).cast::<[u8; 72]>().read() };
    let text = |bytes: &[u8]| String::from_utf8_lossy(bytes).trim_matches([' ', '\0']).to_owned();
    Some(Identity { serial: text(&data[4..24]), model: text(&data[24..64]), firmware: text(&data[64..72]) })
}

unsafe extern "C" fn happened(event: sys::spdk_bdev_event_type, bdev: *mut sys::spdk_bdev, context: *mut c_void) {
    // SAFETY: the context of `Bdev::open`.
    let events = unsafe { &*context.cast::<Events>() };
    match event {
        sys::SPDK_BDEV_EVENT_REMOVE => events.is_closing.store(true, Ordering::SeqCst),
        // SAFETY: events come only while it is open.
        sys::SPDK_BDEV_EVENT_RESIZE => events.bytes.store(unsafe { size(bdev) }, Ordering::Relaxed),
        _ => {}
    }
}
