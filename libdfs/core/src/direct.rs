//! Direct I/O: the ioctls by which the interception libraries read and write a file of a dfuse mount without the kernel.
//!
//! [`DESCRIBE`] tells which array a descriptor stands for, [`HANDLES`] lends dfuse's own connection. Reading needs nothing more.
//! Writing needs a *lease* ([`LEASE`]): dfuse grants one when the kernel caches no page of the file, and holds back the kernel's own
//! reads, writes and opens of that file until it ends. So whatever uses the file through the kernel sees every write that has returned.
//!
//! Both sides are on one machine and of one [`VERSION`], so structures are in its byte order.
//!
//! | offset | type | field of a [`Description`] |
//! |---|---|---|
//! | 0 | u64 | [`VERSION`] |
//! | 8 | u64 | connection |
//! | 16 | u64 | snapshot epoch |
//! | 24 | u64 ×2 | object, low then high |
//! | 40 | u64 | chunk size in bytes |
//! | 48 | 16 B ×2 | pool, container |
//! | 80 | 64 B | name of the system, padded with NULs |

use daos_api::dfuse::{READ, WRITE, number};
use daos_common::ObjectId;
use std::time::Duration;
use uuid::Uuid;

/// Version of these ioctls.
pub const VERSION: u64 = 1;

/// Bytes of a [`Description`].
pub const DESCRIPTION_BYTES: usize = 144;
/// Asks for the [`Description`] of a regular file. EIO: the descriptor has lost a lock.
pub const DESCRIBE: u32 = number(READ, 0xe0, DESCRIPTION_BYTES);
/// How long a descriptor may be read before [`DESCRIBE`] is asked again, to learn of a lost lock.
pub const DESCRIPTION_TIME: Duration = Duration::from_secs(1);

/// Bytes of a question and an answer of [`HANDLES`].
pub const HANDLES_BYTES: usize = 8192;
/// Asks for a part of the global handles of pool and container, from the u64 offset that the question begins with. The result is the
/// length of the part. Together they are the u64 length of the pool's handle, that handle and the container's. Only for dfuse's user.
pub const HANDLES: u32 = number(READ | WRITE, 0xe1, HANDLES_BYTES);

/// Asks for a lease of [`LEASE_TIME`]; the result is a [`Lease`].
pub const LEASE: u32 = number(0, 0xe2, 0);
/// As [`LEASE`] after a write that outlasted its lease: what the kernel has cached meanwhile is dropped, also if none is granted.
pub const LEASE_AFTER_WRITE: u32 = number(0, 0xe3, 0);
/// Says that the descriptor is being mapped into memory: it gets no more leases.
pub const MAPPED: u32 = number(0, 0xe4, 0);
/// How long a lease lasts, from before it was asked for.
pub const LEASE_TIME: Duration = Duration::from_millis(5);

/// The answer to [`LEASE`].
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
#[repr(i32)]
pub enum Lease {
    /// Writes have to go through the kernel.
    Refused = 0,
    /// Only holders of leases have the file open.
    Granted = 1,
    /// Others have it open, too. The kernel has to be asked for the size after a write that extends it, since it doesn't ask by
    /// itself for a page fault or a splice.
    Watched = 2,
}

impl Lease {
    /// By the result of the ioctl.
    pub fn of_result(result: i64) -> Lease {
        [Lease::Granted, Lease::Watched].into_iter().find(|lease| *lease as i64 == result).unwrap_or(Lease::Refused)
    }
}

/// Where a file's data is.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct Description {
    /// Tells dfuse's connection to the container from all its others, past ones included.
    pub connection: u64,
    /// Epoch of the snapshot that is mounted, or the largest.
    pub epoch: u64,
    /// The file's array.
    pub oid: ObjectId,
    /// Its chunk size.
    pub chunk_bytes: u64,
    /// The pool.
    pub pool: Uuid,
    /// The container.
    pub container: Uuid,
    /// Name of the system; empty for the agent's.
    pub system: String,
}

impl Description {
    /// The structure.
    pub fn to_bytes(&self) -> [u8; DESCRIPTION_BYTES] {
        let words = [VERSION, self.connection, self.epoch, self.oid.lo, self.oid.hi, self.chunk_bytes];
        let uuids = [self.pool.into_bytes(), self.container.into_bytes()];
        let mut bytes = words.into_iter().flat_map(u64::to_ne_bytes).chain(uuids.concat()).chain(self.system.bytes());
        std::array::from_fn(|_| bytes.next().unwrap_or(0))
    }

    /// What a structure says; `None` for another version.
    pub fn from_bytes(bytes: &[u8; DESCRIPTION_BYTES]) -> Option<Description> {
        let word = |at: usize| u64::from_ne_bytes(std::array::from_fn(|byte| bytes[at * 8 + byte]));
        let uuid = |at: usize| Uuid::from_bytes(std::array::from_fn(|byte| bytes[at + byte]));
        let [version, connection, epoch, lo, hi, chunk_bytes] = std::array::from_fn(word);
        let system = std::str::from_utf8(bytes[80..].split(|byte| *byte == 0).next()?).ok()?.to_owned();
        let (oid, pool, container) = (ObjectId { lo, hi }, uuid(48), uuid(64));
        (version == VERSION).then_some(Description { connection, epoch, oid, chunk_bytes, pool, container, system })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Aim: a description reads back as it was, and one of another version not at all.
    #[test]
    fn descriptions() {
        let (oid, pool, container) = (ObjectId { lo: 3, hi: 4 }, Uuid::from_u128(6), Uuid::from_u128(7));
        let sent = Description { connection: 1, epoch: 2, oid, chunk_bytes: 5, pool, container, system: "site".into() };
        let mut bytes = sent.to_bytes();
        assert_eq!(Description::from_bytes(&bytes), Some(sent));
        bytes[0] ^= 2;
        assert_eq!(Description::from_bytes(&bytes), None);
    }
}
