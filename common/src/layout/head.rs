//! Heads: a small file is stored in a replicated object of its own, on the targets of its directory entry.
//!
//! Only POSIX containers of the compact [`ObjectLayout`](super::placement::ObjectLayout) have heads. There, a byte array has one if its
//! ID says so. The 32 user bits of the ID's high half are:
//!
//! | bits | field |
//! |---|---|
//! | 31 | it has a head |
//! | 12 to 30 | the [`Seed`] that places the head |
//! | 0 to 11 | any |
//!
//! The head has one more replica than the file's class tolerates failures. It holds the whole file as long as that is one array within
//! [`HEAD_BYTES`] of the first chunk. Before any other write, a transaction *moves* the contents to the object itself, the *body*, and
//! leaves the dkey [`MOVED_DKEY`] in the head. So at each epoch the file is in one of the two, and a large file is laid out as its
//! class says. `daos_wire::place` has the states and invariants of this *promotion*.
//!
//! Only clients and engines see heads: every API takes and lists the file's ID.

use super::oclass::{ObjectClass, Redundancy};
use crate::types::hash::mix;
use crate::types::ids::{ObjectId, TYPE_BYTE_ARRAY};

/// Bytes that a head holds at most.
pub const HEAD_BYTES: u64 = 64 << 10;
/// The dkey of an array's first chunk.
pub const FIRST_DKEY: [u8; 8] = 1u64.to_le_bytes();
/// The akey of an array's cells.
pub const CELLS_AKEY: &[u8] = b"0";
/// A head that has this dkey has moved.
pub const MOVED_DKEY: [u8; 8] = 0u64.to_le_bytes();
/// Low bits of an ID's high half that say nothing about its head.
pub const FREE_BITS: u32 = 12;
const HAS_HEAD: u64 = 1 << 31;
const SEEDS: u64 = HAS_HEAD >> FREE_BITS;
/// Where a directory entry has the ID of its object: the low half, then the high one.
const ENTRY_ID_AT: usize = 4;

/// Objects of one class with the same seed are on the same targets.
#[derive(Clone, Copy, PartialEq, Eq, Hash, Debug)]
pub struct Seed(pub(super) u64);

impl Seed {
    /// That of a head, or of a directory with one redundancy group.
    pub fn of(oid: ObjectId) -> Option<Seed> {
        match oid.type_byte() {
            _ if oid.is_head() => Some(Seed((oid.hi >> FREE_BITS) % SEEDS)),
            0 if oid.groups() == 1 => Some(Seed::from_hash_of(oid)),
            _ => None,
        }
    }

    /// One that is as good as random.
    pub fn from_hash_of(oid: ObjectId) -> Seed {
        Seed(mix(oid.hi, oid.lo) % SEEDS)
    }

    /// The ID of a file whose head is placed by this seed. Of the high half's user bits, only the [`FREE_BITS`] are kept.
    pub fn give_to(self, file: ObjectId) -> ObjectId {
        ObjectId { hi: (file.hi & !((SEEDS - 1) << FREE_BITS)) | HAS_HEAD | (self.0 << FREE_BITS), ..file }
    }
}

/// The head of an object, if its container has heads.
pub fn of(file: ObjectId) -> Option<ObjectId> {
    if file.type_byte() != TYPE_BYTE_ARRAY || file.hi & HAS_HEAD == 0 {
        return None;
    }
    let replicas = ObjectClass::from_id(file.class()).ok()?.tolerated_failures().checked_add(1)?;
    let class = ObjectClass::new(Redundancy::Replicas(replicas.try_into().ok()?), 1).ok()?;
    file.head_of_ordinal((class.id() >> 24) as u8)
}

/// Whether each shard of a head is on the target of the same shard of a directory.
pub fn is_beside(head: ObjectId, directory: ObjectId) -> bool {
    head.class() == directory.class() && Seed::of(head) == Seed::of(directory)
}

/// An ID that stands for all heads of one class and seed, and is placed as they are. No file has it.
pub fn family(head: ObjectId) -> ObjectId {
    const TYPE_BYTE: u64 = 0xff << 56;
    ObjectId { lo: 0, hi: head.hi & (TYPE_BYTE | HAS_HEAD | ((SEEDS - 1) << FREE_BITS)) }
}

/// The [`family`] of the heads that are beside a directory, if any can be.
pub fn family_beside(directory: ObjectId) -> Option<ObjectId> {
    let head = Seed::of(directory)?.give_to(ObjectId::default()).head_of_ordinal(directory.redundancy())?;
    is_beside(head, directory).then(|| family(head))
}

/// The object that a directory entry of libdfs names, by the first bytes of its inode.
pub fn named_by(inode: &[u8]) -> Option<ObjectId> {
    let (lo, rest) = inode.get(ENTRY_ID_AT..)?.split_first_chunk()?;
    Some(ObjectId { lo: u64::from_le_bytes(*lo), hi: u64::from_le_bytes(*rest.first_chunk()?) })
}

#[cfg(test)]
mod tests {
    use super::*;

    fn id(type_byte: u8, class: &str) -> ObjectId {
        ObjectId { lo: 77, hi: 5 }.with_class(type_byte, ObjectClass::from_name(class).unwrap().id())
    }

    /// Aim: a head survives what its file's class does, leads back to the file, and is beside the directory whose seed it has.
    #[test]
    fn heads_of_classes() {
        for (of_file, of_head) in [("SX", "S1"), ("RP_2G7", "RP_2G1"), ("EC_4P1G9", "RP_2G1"), ("EC_8P2GX", "RP_3G1")] {
            let (plain, directory) = (id(TYPE_BYTE_ARRAY, of_file), id(0, of_head));
            let file = Seed::of(directory).unwrap().give_to(plain);
            let head = of(file).unwrap();
            assert_eq!((of(plain), of(head), head.file(), file.class()), (None, None, file, plain.class()));
            assert!(is_beside(head, directory) && !is_beside(head, ObjectId { lo: 78, ..directory }));
            assert_eq!(family_beside(directory), Some(family(head)));
        }
    }

    /// Aim: seeds and the IDs of heads are stored, so they never change.
    #[test]
    fn stored_ids() {
        let file = Seed::of(id(0, "RP_2G1")).unwrap().give_to(id(TYPE_BYTE_ARRAY, "EC_2P1G1"));
        assert_eq!(of(file).unwrap().hi, 0xe820_0001_f3a6_0005);
    }
}
