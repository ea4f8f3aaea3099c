//! Pools.

use crate::check;
use daos_common::{Der, Result, flags};
use daos_sys as sys;
use std::ffi::CString;
use std::ptr;

/// A pool handle that somebody else owns.
#[derive(Clone, Copy)]
pub struct PoolRef(sys::daos_handle_t);

/// A connected pool; disconnected on drop.
pub struct Pool(PoolRef);

impl PoolRef {
    /// A handle from C. A stale one gives `NO_HDL` in the calls.
    pub fn from_raw(handle: sys::daos_handle_t) -> PoolRef {
        PoolRef(handle)
    }

    /// The C handle.
    pub fn raw(self) -> sys::daos_handle_t {
        self.0
    }

    /// Fills the properties that `props` asks for.
    ///
    /// # Errors
    /// `NO_HDL`, `NO_PERM`.
    pub fn query_props(self, props: &mut crate::PropList) -> Result<()> {
        // SAFETY: `props` is live; NULL stands for what isn't asked for.
        let rc =
            unsafe { sys::daos_pool_query(self.0, ptr::null_mut(), ptr::null_mut(), props.raw(), ptr::null_mut()) };
        check(rc, "daos_pool_query")
    }
}

impl PoolRef {
    /// The handle as bytes that [`Pool::from_global`] takes in another process.
    ///
    /// # Errors
    /// `NO_HDL`.
    pub fn to_global(self) -> Result<Vec<u8>> {
        // SAFETY: the function only looks at the handle and at the iov, which `global_bytes` makes.
        global_bytes("daos_pool_local2global", |iov| unsafe { sys::daos_pool_local2global(self.0, iov) })
    }
}

/// The bytes that a `*_local2global` function gives: it tells the size first.
pub(crate) fn global_bytes(what: &str, call: impl Fn(*mut sys::d_iov_t) -> i32) -> Result<Vec<u8>> {
    let mut iov = sys::d_iov_t { iov_buf: ptr::null_mut(), iov_buf_len: 0, iov_len: 0 };
    check(call(&mut iov), what)?;
    let mut bytes = vec![0u8; iov.iov_buf_len];
    (iov.iov_buf, iov.iov_len) = (bytes.as_mut_ptr().cast(), bytes.len());
    check(call(&mut iov), what)?;
    bytes.truncate(iov.iov_len);
    Ok(bytes)
}

impl Pool {
    /// A handle from the bytes that another process made of its own. Closing it leaves the other open.
    ///
    /// # Errors
    /// `INVAL`: not such bytes; what the agent gives.
    pub fn from_global(bytes: &[u8]) -> Result<Pool> {
        let mut handle = sys::daos_handle_t { cookie: 0 };
        // SAFETY: the bytes are only read, and `handle` is live.
        let rc = unsafe { sys::daos_pool_global2local(crate::descriptors::iov(bytes), &mut handle) };
        check(rc, "daos_pool_global2local")?;
        Ok(Pool(PoolRef(handle)))
    }

    /// Connects by label or UUID; `write` asks for read and write.
    ///
    /// # Errors
    /// `NONEXIST`, `NO_PERM`, `AGENT_COMM`, `TIMEDOUT`.
    pub fn connect(pool: &str, system: Option<&str>, write: bool) -> Result<Pool> {
        Pool::open(pool, system, if write { flags::OPEN_RW } else { flags::OPEN_RO })
    }

    /// Connects for writing if the pool's ACL allows that, and otherwise for reading. The latter is enough to write into a container
    /// whose own ACL allows it.
    ///
    /// # Errors
    /// As [`Pool::connect`].
    pub fn connect_as_permitted(pool: &str, system: Option<&str>) -> Result<Pool> {
        match Pool::connect(pool, system, true) {
            Err(error) if error.code() == Der::NO_PERM => Pool::connect(pool, system, false),
            connected => connected,
        }
    }

    /// Connects for reading and writing to a pool that nobody else is connected to, and keeps it so.
    ///
    /// # Errors
    /// As [`Pool::connect`]; `BUSY`: somebody is.
    pub fn connect_exclusively(pool: &str, system: Option<&str>) -> Result<Pool> {
        Pool::open(pool, system, flags::OPEN_EX)
    }

    fn open(pool: &str, system: Option<&str>, mode: u64) -> Result<Pool> {
        let pool = CString::new(pool).map_err(|_| Der::INVAL.err("pool name has a NUL byte"))?;
        let system = system.map(CString::new).transpose().map_err(|_| Der::INVAL.err("system name has a NUL byte"))?;
        let mut handle = sys::daos_handle_t { cookie: 0 };
        // SAFETY: the strings and the handle are live.
        let rc = unsafe {
            sys::daos_pool_connect2(
                pool.as_ptr(),
                system.as_ref().map_or(ptr::null(), |s| s.as_ptr()),
                mode as u32,
                &mut handle,
                ptr::null_mut(),
                ptr::null_mut(),
            )
        };
        check(rc, "daos_pool_connect")?;
        Ok(Pool(PoolRef(handle)))
    }

    /// The handle, valid while this lives.
    pub fn as_ref(&self) -> PoolRef {
        self.0
    }

    /// Gives the handle away; it is no longer disconnected on drop.
    pub fn into_raw(self) -> sys::daos_handle_t {
        let handle = self.0.0;
        std::mem::forget(self);
        handle
    }
}

impl Drop for Pool {
    fn drop(&mut self) {
        // SAFETY: the handle is ours.
        unsafe { sys::daos_pool_disconnect(self.0.0, ptr::null_mut()) };
    }
}
