//! The servers: their version, how fast their engines answer, and faults that tests have them make.

use crate::check;
use daos_common::Result;
use daos_sys as sys;
use std::ffi::CStr;
use std::ptr;
use std::time::Duration;

/// The version of the servers.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct ServerVersion {
    /// Major, minor and patch number.
    pub numbers: [u32; 3],
    /// Tag; may be empty.
    pub tag: String,
}

/// The version of the servers, as the agent knows it.
///
/// # Errors
/// `UNINIT`: it doesn't know it.
pub fn server_version() -> Result<ServerVersion> {
    let ([mut major, mut minor, mut patch], mut tag) = ([0; 3], ptr::null_mut());
    // SAFETY: the places live through the call.
    let rc = unsafe { sys::dc_mgmt_srv_version(&mut major, &mut minor, &mut patch, &mut tag) };
    check(rc, "dc_mgmt_srv_version")?;
    // SAFETY: text of the library that lasts as long as the process.
    let tag = unsafe { CStr::from_ptr(tag) }.to_string_lossy().into_owned();
    Ok(ServerVersion { numbers: [major, minor, patch], tag })
}

/// Sends `count` messages of `bytes` to one context of a rank (0: its services, `1 + i`: target `i`), `in_flight` at a time; how
/// long each took to come back, `None` for those that didn't.
///
/// # Errors
/// `OOG`: no such rank; `STALE`: no such context; `INVAL`: too many, or too large; `UNREACH`, `TIMEDOUT`: none is answered.
pub fn ping(rank: u32, context: u32, bytes: u64, count: u32, in_flight: u32) -> Result<Vec<Option<Duration>>> {
    let mut times = vec![u64::MAX; count as usize];
    // SAFETY: the array has `count` elements.
    let rc = unsafe { sys::daos_mgmt_ping(rank, context, bytes, count, in_flight, times.as_mut_ptr()) };
    check(rc, "daos_mgmt_ping")?;
    Ok(times.into_iter().map(|time| (time != u64::MAX).then(|| Duration::from_nanos(time))).collect())
}

/// A parameter of the faults that engines make (`DMG_KEY_FAIL_*`).
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Fault {
    /// Which fault, with the bits that say how often, and how many times if those don't.
    Place(u64, u64),
    /// What the fault does, if it can do several things.
    Value(u64),
}

/// Sets a parameter of the faults that a rank makes, or all (`None`).
///
/// # Errors
/// `NO_PERM`: an engine was not started to make faults; `OOG`: no such rank; `UNREACH`, `TIMEDOUT`.
pub fn set_fault(rank: Option<u32>, fault: Fault) -> Result<()> {
    let (key, value, times) = match fault {
        Fault::Place(place, times) => (0, place, times),
        Fault::Value(value) => (1, value, 0),
    };
    // SAFETY: NULL stands for the agent's system.
    let rc = unsafe {
        sys::daos_debug_set_params(ptr::null(), rank.unwrap_or(u32::MAX), key, value, times, ptr::null_mut())
    };
    check(rc, "daos_debug_set_params")
}
