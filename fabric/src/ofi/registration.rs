//! Memory registration in a libfabric domain, under whichever `FI_MR_*` rules the provider has.
//!
//! Where we choose keys they are random, so that a peer can reach only the regions that it was told of. A raw key (`FI_MR_RAW`) is
//! too long for a [`BulkDesc`]: the region's descriptor has its length as key, and four empty descriptors behind it have its bytes.

use super::provider::Info;
use super::{Opened, rc_error};
use crate::random::random_u64;
use crate::wire::{RAW_KEY_BYTES, raw_key_descriptors, raw_key_of};
use daos_common::{Der, Result};
use daos_wire::object::BulkDesc;
use libfabric_sys as lf;
use rand::rngs::StdRng;
use rand::{Rng, SeedableRng};
use std::cell::{Cell, RefCell};
use std::ffi::c_void;
use std::rc::Rc;

/// A domain. Shared by whatever holds a registration.
pub(crate) struct Domain {
    mr_mode: i32,
    key_mask: u64,
    keys: RefCell<StdRng>,
    /// The endpoint that regions are bound to, from when it is enabled. Nothing is registered after it is closed.
    pub(crate) endpoint: Cell<*mut lf::fid_ep>,
    // Closed in this order.
    pub(crate) domain: Opened<lf::fid_domain>,
    pub(crate) fabric: Opened<lf::fid_fabric>,
}

impl Domain {
    /// # Errors
    /// `HG`: libfabric can't open it.
    pub(crate) fn open(info: &Info) -> Result<Rc<Domain>> {
        let fabric = Opened::new("the fabric", |fabric| {
            // SAFETY: the attributes are libfabric's own.
            unsafe { info.library().fi_fabric(info.get().fabric_attr, fabric, std::ptr::null_mut()) }
        })?;
        let domain = Opened::new("the domain", |domain| {
            // SAFETY: an open fabric, libfabric's own description.
            unsafe { lf::lf_domain(fabric.as_ptr(), info.as_ptr(), domain) }
        })?;
        let key_bits = (info.domain().mr_key_size.min(8) * 8) as u32;
        let seed = [(); 4].map(|()| random_u64().to_ne_bytes());
        Ok(Rc::new(Domain {
            mr_mode: info.domain().mr_mode,
            key_mask: 1u64.checked_shl(key_bits).map_or(u64::MAX, |keys| keys - 1),
            keys: RefCell::new(StdRng::from_seed(std::array::from_fn(|at| seed[at / 8][at % 8]))),
            endpoint: Cell::new(std::ptr::null_mut()),
            domain,
            fabric,
        }))
    }

    /// Whether the provider has one of these rules.
    pub(crate) fn wants(&self, mode: i32) -> bool {
        self.mr_mode & mode != 0
    }

    /// Registers memory for `access`.
    ///
    /// # Errors
    /// `NOMEM`, `HG`: with the reason and the usual remedy.
    pub(crate) fn register(self: &Rc<Domain>, memory: *const u8, len: usize, access: u64) -> Result<Registration> {
        let (mut mr, mut rc) = (std::ptr::null_mut(), -(lf::FI_ENOKEY as i32));
        // Short keys may be in use.
        for _ in 0..8 {
            let key = self.keys.borrow_mut().next_u64() & self.key_mask;
            // SAFETY: the domain is open; the memory is the caller's to register.
            rc = unsafe { lf::lf_mr_reg(self.domain.as_ptr(), memory.cast(), len, access, key, &mut mr) };
            if rc != -(lf::FI_ENOKEY as i32) {
                break;
            }
        }
        if rc != 0 {
            let error = rc_error(Der::HG, rc.into(), &format!("{len} bytes can't be registered with the fabric"));
            let remedy = "if the limit of locked memory is the cause, raise it (ulimit -l, LimitMEMLOCK)";
            return Err(error.code().err(format!("{}; {remedy}", error.message())));
        }
        let mr = Opened::new("a memory region", |place| {
            *place = mr;
            0
        })?;
        if self.wants(lf::LF_MR_ENDPOINT) {
            // SAFETY: both objects are open; an endpoint starts with its fid.
            let rc = unsafe {
                match lf::lf_mr_bind(mr.as_ptr(), self.endpoint.get().cast()) {
                    0 => lf::lf_mr_enable(mr.as_ptr()),
                    rc => rc,
                }
            };
            if rc != 0 {
                return Err(rc_error(Der::HG, rc.into(), "memory region not bound to its endpoint"));
            }
        }
        Ok(Registration { mr, domain: self.clone() })
    }

    /// Makes a peer's raw key usable; `behind` is what follows the region's descriptor.
    ///
    /// # Errors
    /// `INVAL`: there is no such key.
    pub(crate) fn map_key(self: &Rc<Domain>, region: &BulkDesc, behind: &[BulkDesc]) -> Result<MappedKey> {
        let raw = raw_key_of(behind).filter(|_| region.key <= RAW_KEY_BYTES as u64);
        let mut raw = raw.ok_or_else(|| Der::INVAL.err("a peer's memory region has no raw key"))?;
        let mut key = 0;
        // SAFETY: an open domain; `raw` has at least that many bytes.
        let rc = unsafe {
            lf::lf_mr_map_raw(self.domain.as_ptr(), region.addr, raw.as_mut_ptr(), region.key as usize, &mut key)
        };
        match rc {
            0 => Ok(MappedKey { key, domain: self.clone() }),
            rc => Err(rc_error(Der::INVAL, rc.into(), "a peer's raw key is refused")),
        }
    }
}

/// Registered memory; deregistered on drop.
pub(crate) struct Registration {
    mr: Opened<lf::fid_mr>,
    domain: Rc<Domain>,
}

impl Registration {
    /// What local operations on the memory pass to the provider.
    pub(crate) fn desc(&self) -> *mut c_void {
        // SAFETY: an open memory region.
        unsafe { lf::lf_mr_desc(self.mr.as_ptr()) }
    }

    /// Adds what a peer needs to reach the first `len` bytes of the region, which begins at `memory`.
    ///
    /// # Errors
    /// `HG`: its raw key can't be had.
    pub(crate) fn describe(&self, memory: *const u8, len: usize, descriptors: &mut Vec<BulkDesc>) -> Result<()> {
        let (addr, len) = (if self.domain.wants(lf::LF_MR_VIRT_ADDR) { memory as u64 } else { 0 }, len as u64);
        if !self.domain.wants(lf::LF_MR_RAW) {
            // SAFETY: an open memory region.
            descriptors.push(BulkDesc { addr, len, key: unsafe { lf::lf_mr_key(self.mr.as_ptr()) } });
            return Ok(());
        }
        let (mut base, mut raw, mut raw_len) = (0, [0; RAW_KEY_BYTES], RAW_KEY_BYTES);
        // SAFETY: an open memory region, room for `raw_len` bytes.
        let rc = unsafe { lf::lf_mr_raw_attr(self.mr.as_ptr(), &mut base, raw.as_mut_ptr(), &mut raw_len) };
        if rc != 0 {
            return Err(rc_error(Der::HG, rc.into(), "the raw key of a memory region"));
        }
        descriptors.push(BulkDesc { addr, len, key: raw_len as u64 });
        descriptors.extend(raw_key_descriptors(&raw));
        Ok(())
    }
}

/// A peer's raw key as operations take it, until it is dropped.
pub(crate) struct MappedKey {
    pub(crate) key: u64,
    domain: Rc<Domain>,
}

impl Drop for MappedKey {
    fn drop(&mut self) {
        // SAFETY: mapped in this domain, which is open, and not used any more.
        unsafe { lf::lf_mr_unmap_key(self.domain.domain.as_ptr(), self.key) };
    }
}
