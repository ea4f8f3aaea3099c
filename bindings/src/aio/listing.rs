//! Listings of keys, which objects and key-value objects have alike.

use super::Queue;
use super::operation::Pointing;
use crate::Anchor;
use crate::descriptors::{Listing, iov};
use daos_common::Keys;
use daos_common::Result;
use daos_sys as sys;

/// From where keys are listed, under which dkey if they are akeys, and where they go.
pub(super) struct List {
    pub(super) anchor: Anchor,
    pub(super) dkey: Vec<u8>,
    pub(super) pointing: Pointing<(sys::d_iov_t, Listing)>,
}

/// Lists keys by one call. The anchor moves on when that has ended well.
///
/// # Errors
/// What the call gives.
///
/// # Safety
/// As [`super::operation::launch`].
pub(super) async unsafe fn list(
    queue: &Queue,
    what: &'static str,
    dkey: Vec<u8>,
    anchor: &mut Anchor,
    (limit, longest): (usize, usize),
    call: impl FnOnce(&mut List, *mut sys::daos_event_t) -> i32,
) -> Result<Keys> {
    let list = List { anchor: *anchor, dkey, pointing: Pointing((iov(&[]), Listing::new(limit, longest)?)) };
    // SAFETY: the caller's promise.
    let mut listed = unsafe { queue.call(what, list, call) }.await?;
    let keys = listed.pointing.0.1.keys()?;
    *anchor = listed.anchor;
    Ok(keys)
}
