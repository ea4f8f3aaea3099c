//! Write priorities: which writes go on when a target is full or a container is above its quota.
//!
//! Each priority may use more of the reserves than the one below it, so no amount of writes of one kind stops those of a higher kind.
//! Clients can claim any priority: the reserves are bounded, not trusted.

use daos_common::flags::WITH_PUNCH;
use daos_common::{Iod, ObjectId};
use daos_wire::tx::TxWrite;

/// Object type (`DAOS_OT_MULTI_LEXICAL`) and dkeys of libdfs's lock tables and heartbeats.
const LOCK_TYPE: u8 = 7;
const LOCK_DKEYS: [&[u8]; 2] = [b"locks", b"session"];

/// Whether a dkey is a lock table or location record of libdfs. Its clients never punch their objects, and never read their times.
pub(crate) fn is_bookkeeping(oid: ObjectId, dkey: &[u8]) -> bool {
    oid.type_byte() == LOCK_TYPE && [LOCK_DKEYS[0], b"location"].contains(&dkey)
}

/// What a write is for, lowest priority first.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug)]
pub enum Priority {
    /// New data. It uses no reserve.
    Data,
    /// The object ID table of a snapshot.
    ObjectTable,
    /// What a removal, rename, truncate or repair has to write ([`WITH_PUNCH`]).
    Cleanup,
    /// A lock table or a lock holder's heartbeat.
    Lock,
    /// A punch of keys or extents.
    Punch,
}

impl Priority {
    /// That of an update.
    #[inline]
    pub fn of_update(oid: ObjectId, dkey: &[u8], flags: u64, iods: &[Iod]) -> Priority {
        if iods.iter().all(|iod| iod.size == 0) {
            Priority::Punch
        } else if oid.type_byte() == LOCK_TYPE && LOCK_DKEYS.contains(&dkey) {
            Priority::Lock
        } else if flags & WITH_PUNCH != 0 {
            Priority::Cleanup
        } else if oid.is_oit() {
            Priority::ObjectTable
        } else {
            Priority::Data
        }
    }

    /// The lowest among a transaction's writes. A part that only reads may belong to a removal, and has the highest.
    pub fn of_writes(writes: &[TxWrite]) -> Priority {
        let updates = writes.iter().filter_map(|write| match write {
            TxWrite::Update { oid, dkey, flags, iods, .. } => Some(Priority::of_update(oid.oid, dkey, *flags, iods)),
            _ => None,
        });
        updates.min().unwrap_or(Priority::Punch)
    }
}
