//! Flag bits shared by the C ABI and the wire. Numbers from `daos_obj.h`, `daos_pool.h` and `daos_cont.h`.

/// Fail with NONEXIST unless the dkey exists, on punch (`DAOS_COND_PUNCH`).
pub const COND_PUNCH: u64 = 1 << 0;
/// Insert the dkey if it does not exist, else EXIST (`DAOS_COND_DKEY_INSERT`).
pub const COND_DKEY_INSERT: u64 = 1 << 1;
/// Update the dkey if it exists, else NONEXIST (`DAOS_COND_DKEY_UPDATE`).
pub const COND_DKEY_UPDATE: u64 = 1 << 2;
/// Fetch the dkey if it exists, else NONEXIST (`DAOS_COND_DKEY_FETCH`).
pub const COND_DKEY_FETCH: u64 = 1 << 3;
/// Insert each akey if it does not exist, else EXIST (`DAOS_COND_AKEY_INSERT`).
pub const COND_AKEY_INSERT: u64 = 1 << 4;
/// Update each akey if it exists, else NONEXIST (`DAOS_COND_AKEY_UPDATE`).
pub const COND_AKEY_UPDATE: u64 = 1 << 5;
/// Fetch each akey if it exists, else NONEXIST (`DAOS_COND_AKEY_FETCH`).
pub const COND_AKEY_FETCH: u64 = 1 << 6;
/// The akey conditions stand in each iod's `flags` (`DAOS_COND_PER_AKEY`).
pub const COND_PER_AKEY: u64 = 1 << 7;
/// Update unless the object was ever punched, else NONEXIST. Not in the C API: libdfs has it so that nothing is written
/// to a file or directory that was removed. It holds until aggregation drops the punch.
pub const COND_NEVER_PUNCHED: u64 = 1 << 8;
/// Every conditional bit.
pub const COND_MASK: u64 = (1 << 9) - 1;
/// The conditions about a dkey or its akeys, which make updates of one dkey depend on each other.
pub const COND_ON_KEYS: u64 = COND_MASK & !COND_NEVER_PUNCHED;

/// On the wire only: a read of a transaction. No change gets its epoch or an earlier one afterwards, whatever crashes.
pub const IN_TRANSACTION: u64 = 1 << 32;
/// A fetch is about records whose data the shard has; others are holes. Between our clients and engines only.
pub const HERE: u64 = 1 << 33;
/// An update that is cleanup: part of a removal, rename, truncate or repair. It may use the bounded reserves of a quota and of a full
/// target. Not in the C API: libdfs sets it, and so does the client for small updates that go with a punch.
pub const WITH_PUNCH: u64 = 1 << 34;

/// On the wire only: a read of a transaction that is refused if what it reads has a version in the uncertainty window after its epoch.
pub const UNCERTAIN: u64 = 1 << 35;
/// On the wire only: a read of what is left of lost data ([`crate::lost`]), in the place of DATA_LOSS.
pub const SALVAGE: u64 = 1 << 36;
/// Of a fetch inside an engine: records of another size than the one asked for count as absent.
pub const OF_RECORD_SIZE: u64 = 1 << 37;
/// On the wire only, as the next five: a request for a [head](crate::head) that is refused with TGT_RETRY if that has moved.
pub const IN_HEAD: u64 = 1 << 40;
/// An update of a file's first chunk that is refused with UPDATE_AGAIN unless it begins where the shard's array ends.
pub const AT_END: u64 = 1 << 41;
/// Those two, and the bits of [`crate::reach::Reach::condition`].
pub const LAYOUT_CONDITIONS: u64 = IN_HEAD | AT_END | 3 << 38;
/// The insertion of a directory entry that is refused with UPDATE_AGAIN if no more heads fit beside the directory.
pub const NOT_CROWDED: u64 = 1 << 42;
/// A fetch of a file's cells whose answer may tell the end of the shard's array, if the data ends early.
pub const WITH_END: u64 = 1 << 43;
/// A fetch of a directory entry whose answer may tell size and time of its file, if the head is on the same target.
pub const WITH_HEAD: u64 = 1 << 44;

/// Pool or container opened for reading (`DAOS_PC_RO`, `DAOS_COO_RO`).
pub const OPEN_RO: u64 = 1 << 0;
/// Opened for reading and writing (`DAOS_PC_RW`, `DAOS_COO_RW`).
pub const OPEN_RW: u64 = 1 << 1;
/// Opened exclusively (`DAOS_PC_EX`, `DAOS_COO_EX`).
pub const OPEN_EX: u64 = 1 << 2;
/// Container opened although it is unclean (`DAOS_COO_FORCE`).
pub const OPEN_FORCE: u64 = 1 << 3;
/// Container opened for its values as they are stored: encrypted and compressed ones stay so, and need no key. For backups; in no
/// header, and not on the wire.
pub const OPEN_STORED: u64 = 1 << 16;
