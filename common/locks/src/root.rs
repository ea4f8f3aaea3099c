//! The root of a table, which is all that releases up to 0.3 know of it. Little endian:
//!
//! | offset | type | field |
//! |---|---|---|
//! | 0 | u32 | version 1 |
//! | 4 | u32 | number of entries |
//! | 8 + 48 i | u64 ×2 | session: low, high |
//! | 24 + 48 i | u64 | tag |
//! | 32 + 48 i | u64 ×2 | first and last byte |
//! | 48 + 48 i | u32 | 1 shared, 2 exclusive |
//! | 52 + 48 i | u32 | process ID |

use crate::entry::{Entry, Range};
use daos_common::ObjectId;

pub(crate) const VERSION: u32 = 1;
const ENTRY_BYTES: usize = 48;
const SHARED: u32 = 1;
const EXCLUSIVE: u32 = 2;

pub(crate) fn pack(entries: &[Entry]) -> Vec<u8> {
    let mut bytes = [VERSION, entries.len() as u32].map(u32::to_le_bytes).concat();
    for &Entry { range, session, tag, pid } in entries {
        let mode = if range.exclusive { EXCLUSIVE } else { SHARED };
        bytes.extend([session.lo, session.hi, tag, range.first, range.last].map(u64::to_le_bytes).as_flattened());
        bytes.extend([mode, pid].map(u32::to_le_bytes).as_flattened());
    }
    bytes
}

/// `None`: damaged, or of another version.
pub(crate) fn unpack(bytes: &[u8]) -> Option<Vec<Entry>> {
    if bytes.is_empty() {
        return Some(Vec::new());
    }
    let (count, rest) = bytes.strip_prefix(&VERSION.to_le_bytes())?.split_first_chunk()?;
    let (entries, []) = rest.as_chunks::<ENTRY_BYTES>() else { return None };
    let entry = |bytes: &[u8; ENTRY_BYTES]| {
        let [lo, hi, tag, first, last, tail] = std::array::from_fn(|at| u64::from_le_bytes(bytes.as_chunks().0[at]));
        let range = Range { first, last, exclusive: tail as u32 == EXCLUSIVE };
        Entry { range, session: ObjectId { lo, hi }, tag, pid: (tail >> 32) as u32 }
    };
    (entries.len() == u32::from_le_bytes(*count) as usize).then(|| entries.iter().map(entry).collect())
}
