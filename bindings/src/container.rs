//! Containers.

use crate::{PoolRef, PropList, check};
use daos_common::{Der, Result};
use daos_sys as sys;
use std::ffi::CString;
use std::ptr;
use uuid::Uuid;

/// A container handle that somebody else owns.
#[derive(Clone, Copy, Debug)]
pub struct ContRef(sys::daos_handle_t);

/// An open container; closed on drop.
pub struct Container(ContRef);

/// What a query tells.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct ContInfo {
    /// UUID.
    pub uuid: Uuid,
    /// Epoch of the last snapshot; 0 for none.
    pub last_snapshot: u64,
    /// Open handles.
    pub handles: u32,
    /// Snapshots.
    pub snapshots: u32,
    /// When it was last opened (HLC).
    pub open_time: u64,
    /// When it was last changed (HLC).
    pub modify_time: u64,
}

/// A container's quota of bytes or of objects.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct Quota {
    /// What it has; this may be somewhat above the limit.
    pub used: u64,
    /// What it may have.
    pub limit: u64,
}

impl ContRef {
    /// A handle from C. A stale one gives `NO_HDL` in the calls.
    pub fn from_raw(handle: sys::daos_handle_t) -> ContRef {
        ContRef(handle)
    }

    /// The C handle.
    pub fn raw(self) -> sys::daos_handle_t {
        self.0
    }

    /// Asks for the container's state and fills the properties that `props` asks for.
    ///
    /// # Errors
    /// `NO_HDL`, `NO_PERM`.
    pub fn query(self, props: &mut PropList) -> Result<ContInfo> {
        // SAFETY: plain data.
        let mut info: sys::daos_cont_info_t = unsafe { std::mem::zeroed() };
        // SAFETY: `info` and `props` are live.
        check(unsafe { sys::daos_cont_query(self.0, &mut info, props.raw(), ptr::null_mut()) }, "daos_cont_query")?;
        Ok(ContInfo {
            uuid: Uuid::from_bytes(info.ci_uuid),
            last_snapshot: info.ci_lsnapshot,
            handles: info.ci_nhandles,
            snapshots: info.ci_nsnapshots,
            open_time: info.ci_md_otime,
            modify_time: info.ci_md_mtime,
        })
    }

    /// Changes properties.
    ///
    /// # Errors
    /// `NO_PERM`, `INVAL`.
    pub fn set_props(self, props: &mut PropList) -> Result<()> {
        // SAFETY: `props` is live.
        check(unsafe { sys::daos_cont_set_prop(self.0, props.raw(), ptr::null_mut()) }, "daos_cont_set_prop")
    }

    /// Wraps its data key with the agent's newest master key.
    ///
    /// # Errors
    /// `INVAL`: it isn't encrypted; `NO_PERM`: the handle, or the agent lacks the old key.
    pub fn rekey(self) -> Result<()> {
        // SAFETY: a plain call.
        check(unsafe { sys::daos_cont_rekey(self.0, ptr::null_mut()) }, "daos_cont_rekey")
    }

    /// Its quotas of bytes and of objects. Unless it has none, all engines of the pool are asked.
    ///
    /// # Errors
    /// `NO_HDL`, `NO_PERM`.
    pub fn quotas(self) -> Result<[Option<Quota>; 2]> {
        let (mut used, mut limit) = ([0; 2], [0; 2]);
        // SAFETY: each has room for two numbers.
        let rc = unsafe { sys::daos_cont_usage(self.0, used.as_mut_ptr(), limit.as_mut_ptr(), ptr::null_mut()) };
        check(rc, "daos_cont_usage")?;
        Ok([0, 1].map(|kind| (limit[kind] != 0).then_some(Quota { used: used[kind], limit: limit[kind] })))
    }

    /// The bytes that it takes on all targets, as a quota counts them. All engines of the pool are asked.
    ///
    /// # Errors
    /// `NO_HDL`, `NO_PERM`.
    pub fn used_bytes(self) -> Result<u64> {
        let mut used = [0; 2];
        // SAFETY: it has room for two numbers.
        let rc = unsafe { sys::daos_cont_usage(self.0, used.as_mut_ptr(), ptr::null_mut(), ptr::null_mut()) };
        check(rc, "daos_cont_usage").map(|_| used[0])
    }

    /// The handle as bytes that [`Container::from_global`] takes in another process.
    ///
    /// # Errors
    /// `NO_HDL`.
    pub fn to_global(self) -> Result<Vec<u8>> {
        // SAFETY: the function only looks at the handle and at the iov, which `global_bytes` makes.
        crate::pool::global_bytes("daos_cont_local2global", |iov| unsafe { sys::daos_cont_local2global(self.0, iov) })
    }

    /// Reserves `count` object numbers; the first of them.
    ///
    /// # Errors
    /// `NO_PERM`.
    pub fn alloc_oids(self, count: u64) -> Result<u64> {
        let mut first = 0;
        // SAFETY: `first` is live.
        let rc = unsafe { sys::daos_cont_alloc_oids(self.0, count, &mut first, ptr::null_mut()) };
        check(rc, "daos_cont_alloc_oids")?;
        Ok(first)
    }
}

impl Container {
    /// A handle from the bytes that another process made of its own. Closing it leaves the other open.
    ///
    /// # Errors
    /// `INVAL`: not such bytes, or another pool's.
    pub fn from_global(pool: PoolRef, bytes: &[u8]) -> Result<Container> {
        let mut handle = sys::daos_handle_t { cookie: 0 };
        // SAFETY: the bytes are only read, and `handle` is live.
        let rc = unsafe { sys::daos_cont_global2local(pool.raw(), crate::descriptors::iov(bytes), &mut handle) };
        check(rc, "daos_cont_global2local")?;
        Ok(Container(ContRef(handle)))
    }

    /// Creates a container; its UUID.
    ///
    /// # Errors
    /// `EXIST`: the label is taken; `INVAL`, `NO_PERM`.
    pub fn create(pool: PoolRef, props: &mut PropList) -> Result<Uuid> {
        let mut uuid: sys::uuid_t = [0; 16];
        // SAFETY: `uuid` and `props` are live.
        let rc = unsafe { sys::daos_cont_create2(pool.raw(), &mut uuid, props.raw(), ptr::null_mut()) };
        check(rc, "daos_cont_create")?;
        Ok(Uuid::from_bytes(uuid))
    }

    /// Checks that a pool can have a container with these properties, without creating one.
    ///
    /// # Errors
    /// `INVAL`: a value, or too few fault domains for `rd_fac`; `NOTSUPPORTED`: an unsafe cipher.
    pub fn check_props(pool: PoolRef, props: &mut PropList) -> Result<()> {
        // SAFETY: `props` is live.
        check(unsafe { sys::daos_cont_check_props(pool.raw(), props.raw()) }, "daos_cont_check_props")
    }

    /// Opens by label or UUID with `DAOS_COO_*` flags.
    ///
    /// # Errors
    /// `NONEXIST`, `NO_PERM`, `BUSY`.
    pub fn open(pool: PoolRef, cont: &str, flags: u32) -> Result<Container> {
        let cont = CString::new(cont).map_err(|_| Der::INVAL.err("container name has a NUL byte"))?;
        let mut handle = sys::daos_handle_t { cookie: 0 };
        // SAFETY: the string and the handle are live.
        let rc = unsafe {
            sys::daos_cont_open2(pool.raw(), cont.as_ptr(), flags, &mut handle, ptr::null_mut(), ptr::null_mut())
        };
        check(rc, "daos_cont_open")?;
        Ok(Container(ContRef(handle)))
    }

    /// Destroys by label or UUID; `force` although it is open.
    ///
    /// # Errors
    /// `NONEXIST`, `BUSY`, `NO_PERM`.
    pub fn destroy(pool: PoolRef, cont: &str, force: bool) -> Result<()> {
        let cont = CString::new(cont).map_err(|_| Der::INVAL.err("container name has a NUL byte"))?;
        // SAFETY: the string is live.
        let rc = unsafe { sys::daos_cont_destroy2(pool.raw(), cont.as_ptr(), force.into(), ptr::null_mut()) };
        check(rc, "daos_cont_destroy")
    }

    /// The handle, valid while this lives.
    pub fn as_ref(&self) -> ContRef {
        self.0
    }

    /// Gives the handle away; it is no longer closed on drop.
    pub fn into_raw(self) -> sys::daos_handle_t {
        let handle = self.0.0;
        std::mem::forget(self);
        handle
    }
}

impl Drop for Container {
    fn drop(&mut self) {
        // SAFETY: the handle is ours.
        unsafe { sys::daos_cont_close(self.0.0, ptr::null_mut()) };
    }
}
