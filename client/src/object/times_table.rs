//! Where the table of original times has an object's row. [`crate::api::times`] has the format.

use super::handle::Object;
use crate::container::handle::Container;
use daos_common::hash::murmur64;
use daos_common::ids::OTYPE_OIT;
use daos_common::{ObjectId, Result};
use std::sync::Arc;

/// A punch of this dkey only makes an object count as changed. It is a valid key in every order, and no file name or chunk number.
pub(crate) const TOUCHED_DKEY: [u8; 8] = *b"/\0time\xfe\xff";

/// The dkey and akey of an object's row.
pub(crate) fn keys_of(oid: ObjectId) -> ([u8; 1], Vec<u8>) {
    let akey = [oid.lo.to_le_bytes(), oid.hi.to_le_bytes()].concat();
    ([murmur64(&akey, 0) as u8], akey)
}

pub(crate) fn open_table(container: &Arc<Container>, class: u32, mode: u32) -> Result<Arc<Object>> {
    Object::open(container, ObjectId { lo: u64::MAX, hi: 0 }.with_class(OTYPE_OIT, class), mode)
}
