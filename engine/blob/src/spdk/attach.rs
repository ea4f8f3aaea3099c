//! Addresses, and making SPDK's bdevs for them and removing those. All calls into SPDK are for the admin thread.

use super::environment::Mode;
use super::sys::{self, Outcome, Thread, check};
use daos_common::{Der, Error, Result};
use std::ffi::{CStr, CString, c_char, c_int, c_void};
use std::io::ErrorKind;
use std::path::{Path, PathBuf};

/// Namespaces of a controller that SPDK may report. Only the first is used.
const NAMESPACES_MAX: usize = 1024;

#[derive(Clone, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Address {
    /// In the kernel's spelling.
    Pci(String),
    File(PathBuf),
}

impl Address {
    /// Checks what can be told without SPDK, whose own errors don't say why.
    ///
    /// # Errors
    /// `NONEXIST`; `NOTSUPPORTED`: another driver has it; `NO_PERM`.
    pub(super) fn find(text: &str) -> Result<Address> {
        if let Some(file) = text.strip_prefix("aio:") {
            return Ok(Address::File(std::fs::canonicalize(file)?));
        }
        let address = text.to_ascii_lowercase();
        let device = Path::new("/sys/bus/pci/devices").join(&address);
        if !device.exists() {
            return Err(Der::NONEXIST.err("there is no PCI device at this address"));
        }
        let link = |name: &str| Some(std::fs::read_link(device.join(name)).ok()?.file_name()?.to_str()?.to_owned());
        let remedy = format!("run `daos_server nvme prepare {address}{}` as root", target_user());
        let driver = link("driver").unwrap_or_else(|| "no driver".to_owned());
        if driver != "vfio-pci" {
            return Err(Der::NOTSUPPORTED.err(format!("it is bound to {driver}, not to vfio-pci; {remedy}")));
        }
        for name in link("iommu_group").into_iter().chain(["vfio".to_owned()]) {
            let node = format!("/dev/vfio/{name}");
            let access = rustix::fs::access(&node, rustix::fs::Access::READ_OK | rustix::fs::Access::WRITE_OK);
            if access.is_err_and(|error| error.kind() == ErrorKind::PermissionDenied) {
                return Err(Der::NO_PERM.err(format!("this user may not open {node}; {remedy}")));
            }
        }
        Ok(Address::Pci(address))
    }

    pub(super) fn mode(&self) -> Mode {
        match self {
            Address::Pci(_) => Mode::Controllers,
            Address::File(_) => Mode::Files,
        }
    }

    /// `None` for a file.
    pub(super) fn pci(&self) -> Result<Option<sys::spdk_pci_addr>> {
        let Address::Pci(text) = self else { return Ok(None) };
        let (text, mut address) = (c_string(text)?, sys::spdk_pci_addr { domain: 0, bus: 0, dev: 0, func: 0 });
        // SAFETY: a string, and a place for the result.
        check(unsafe { sys::spdk_pci_addr_parse(&mut address, text.as_ptr()) }, "the PCI address")?;
        Ok(Some(address))
    }
}

/// A controller or file that SPDK has, or is getting.
pub(super) struct Attachment {
    address: Address,
    /// Never used twice: SPDK may keep an old one for a while.
    name: CString,
    /// SPDK puts the names of the bdevs here, before the outcome.
    names: Box<[*const c_char]>,
    outcome: Outcome,
}

impl Attachment {
    pub(super) fn begin(thread: &Thread, address: &Address, number: u64) -> Result<Attachment> {
        let name = c_string(&format!("drive{number}"))?;
        let mut names = vec![std::ptr::null(); NAMESPACES_MAX].into_boxed_slice();
        let outcome = match address {
            Address::Pci(text) => {
                attach_controller(&c_string(&format!("trtype:PCIe traddr:{text}"))?, &name, &mut names)
            }
            Address::File(path) => {
                names[0] = name.as_ptr();
                let file = serde_json::to_string(&path.to_string_lossy()).expect("text is JSON");
                let parameters = format!(r#","filename":{file},"block_size":{},"fallocate":true"#, crate::BLOCK);
                call(thread, "bdev_aio_create", &name, &parameters)
            }
        };
        Ok(Attachment { address: address.clone(), name, names, outcome })
    }

    /// The name of its first bdev, once that is known. SPDK may free that when it is polled again.
    pub(super) fn bdev(&self) -> Option<Result<&CStr>> {
        let remedy = "another process may have it or its IOMMU group, or it doesn't answer";
        let explain = |error: Error| Der::IO.err(format!("{}; {remedy}", error.message()));
        Some(check(self.outcome.get()?, "attaching").map_err(explain).and_then(|()| match self.names[0].is_null() {
            true => Err(Der::NONEXIST.err("it has no namespace; make one with `nvme create-ns`")),
            // SAFETY: SPDK's string, or `self.name`.
            false => Ok(unsafe { CStr::from_ptr(self.names[0]) }),
        }))
    }

    /// Has SPDK look at the size of a file again. A controller reports changes by itself.
    pub(super) fn rescan(&self, thread: &Thread) {
        if let Address::File(_) = self.address {
            call(thread, "bdev_aio_rescan", &self.name, "");
        }
    }

    /// A controller is shut down, and released for other processes.
    pub(super) fn detach(self, thread: &Thread) -> Outcome {
        /// SPDK's struct is private, and matches any path if it is all zeros.
        static ANY_PATH: [u64; 512] = [0; 512];
        match self.address {
            _ if self.outcome.get() != Some(0) => self.outcome,
            // SAFETY: both arguments are only read; the callback gets the context.
            Address::Pci(_) => unsafe {
                Outcome::of(|context| {
                    sys::spdk_bdev_nvme_delete(
                        self.name.as_ptr(),
                        ANY_PATH.as_ptr().cast(),
                        Some(Outcome::set),
                        context,
                    )
                })
            },
            Address::File(_) => call(thread, "bdev_aio_delete", &self.name, ""),
        }
    }
}

/// The option that gives a controller to this process's user.
fn target_user() -> String {
    let uid = rustix::process::geteuid().as_raw();
    match daos_os::users::user_name(uid) {
        _ if uid == 0 => String::new(),
        Ok(Some(name)) => format!(" --target-user {name}"),
        _ => " --target-user USER".to_owned(),
    }
}

fn c_string(text: &str) -> Result<CString> {
    CString::new(text).map_err(|_| Der::INVAL.err("the address has a NUL"))
}

fn attach_controller(transport: &CStr, name: &CStr, names: &mut [*const c_char]) -> Outcome {
    unsafe extern "C" fn attached(context: *mut c_void, _count: usize, rc: c_int) {
        // SAFETY: the context below.
        unsafe { Outcome::set(context, rc) };
    }
    // SAFETY: plain data, which SPDK fills in and copies. The attachment keeps `names` until the callback.
    unsafe {
        let (mut id, mut driver) = (std::mem::zeroed(), std::mem::zeroed());
        let mut bdev: sys::spdk_bdev_nvme_ctrlr_opts = std::mem::zeroed();
        sys::spdk_nvme_ctrlr_get_default_ctrlr_opts(&mut driver, size_of::<sys::spdk_nvme_ctrlr_opts>());
        sys::spdk_bdev_nvme_get_default_ctrlr_opts(&mut bdev);
        // A controller whose reset fails counts as removed. By default SPDK tries for ever, and keeps the requests.
        (bdev.ctrlr_loss_timeout_sec, bdev.reconnect_delay_sec) = (1, 1);
        let (count, names) = (names.len() as u32, names.as_mut_ptr());
        Outcome::of(|context| match sys::spdk_nvme_transport_id_parse(&mut id, transport.as_ptr()) {
            0 => sys::spdk_bdev_nvme_create(
                &mut id,
                name.as_ptr(),
                names,
                count,
                Some(attached),
                context,
                &mut driver,
                &mut bdev,
            ),
            rc => rc,
        })
    }
}

/// Calls a configuration method, and waits for it: the aio module has no other interface.
fn call(thread: &Thread, method: &str, name: &CStr, more_parameters: &str) -> Outcome {
    unsafe extern "C" fn loaded(rc: c_int, context: *mut c_void) {
        // SAFETY: the context below.
        unsafe { Outcome::set(context, rc) };
    }
    let call = format!(r#"{{"method":"{method}","params":{{"name":{name:?}{more_parameters}}}}}"#);
    let text = format!(r#"{{"subsystems":[{{"subsystem":"bdev","config":[{call}]}}]}}"#);
    let (json, outcome) = (text.as_ptr().cast_mut().cast(), Outcome::default());
    // SAFETY: the text is copied.
    unsafe { sys::spdk_subsystem_load_config(json, text.len() as isize, Some(loaded), outcome.context(), true) };
    thread.wait(&outcome);
    outcome
}
