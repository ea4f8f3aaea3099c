//! Identifiers: objects, shards, ranks, targets, epochs.

use serde::{Deserialize, Serialize};
use std::fmt;

/// Version of data: an HLC timestamp (see [`crate::types::hlc`]). A read at epoch `e` sees the newest version at or below `e`.
pub type Epoch = u64;

/// The epoch that sees everything (`DAOS_EPOCH_MAX`).
pub const EPOCH_MAX: Epoch = u64::MAX;

/// Number of an engine in its system (`d_rank_t`).
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
#[serde(transparent)]
pub struct Rank(pub u32);

impl Rank {
    /// "No rank yet" (`CRT_NO_RANK`).
    pub const NONE: Rank = Rank(u32::MAX);
}

impl fmt::Debug for Rank {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "rank {}", self.0)
    }
}

impl fmt::Display for Rank {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.0.fmt(f)
    }
}

/// Number of a target within its engine, from 0.
pub type TargetIndex = u32;

/// `daos_obj_id_t`: 128 bits. `hi` holds, from the top: type (8 bits), redundancy ordinal (8), number of
/// groups (16), user bits (32); `lo` holds 64 user bits. Printed `hi.lo` in decimal, as upstream does.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Default, Serialize, Deserialize)]
pub struct ObjectId {
    /// The low 64 bits.
    pub lo: u64,
    /// The high 64 bits.
    pub hi: u64,
}

/// Type of objects that list the objects of a snapshot (`DAOS_OT_OIT_V2`).
pub const OTYPE_OIT: u8 = 14;
/// Type of the files of libdfs (`DAOS_OT_ARRAY_BYTE`).
pub const TYPE_BYTE_ARRAY: u8 = 13;
/// The high four bits of a head's type byte. The low ones are its redundancy ordinal, and the rest of its ID is its file's.
const HEAD: u8 = 0xe0;

impl ObjectId {
    /// The object type byte (`enum daos_otype_t`).
    pub fn type_byte(self) -> u8 {
        (self.hi >> 56) as u8
    }

    /// Whether it lists the objects of a snapshot (`DAOS_OT_OIT_V2`); its low 64 bits are the snapshot's epoch then.
    pub fn is_oit(self) -> bool {
        self.type_byte() == OTYPE_OIT
    }

    /// Whether it is the [head](crate::head) of a file.
    #[inline]
    pub fn is_head(self) -> bool {
        (HEAD + 1..HEAD + 16).contains(&self.type_byte())
    }

    /// The file that it is the head of; otherwise itself.
    #[inline]
    pub fn file(self) -> ObjectId {
        if self.is_head() { self.with_type(TYPE_BYTE_ARRAY) } else { self }
    }

    /// The head of a file that has this redundancy ordinal, if that is one of replicas.
    pub fn head_of_ordinal(self, ordinal: u8) -> Option<ObjectId> {
        (1..16).contains(&ordinal).then(|| self.with_type(HEAD | ordinal))
    }

    fn with_type(self, type_byte: u8) -> ObjectId {
        ObjectId { hi: (self.hi << 8 >> 8) | (u64::from(type_byte) << 56), ..self }
    }

    /// The redundancy ordinal (`OR_*`): 0 while the class is unresolved.
    pub fn redundancy(self) -> u8 {
        if self.is_head() { self.type_byte() & !HEAD } else { (self.hi >> 48) as u8 }
    }

    /// Number of redundancy groups; `u16::MAX` for "as many as fit".
    pub fn groups(self) -> u16 {
        if self.is_head() { 1 } else { (self.hi >> 32) as u16 }
    }

    /// The class id: ordinal in bits 24..32, group count below.
    pub fn class(self) -> u32 {
        (u32::from(self.redundancy()) << 24) | u32::from(self.groups())
    }

    /// The same user bits under another type and class.
    pub fn with_class(self, type_byte: u8, class: u32) -> ObjectId {
        let user = self.hi & 0xffff_ffff;
        let redundancy = u64::from(class >> 24);
        let groups = u64::from(class & 0xffff);
        ObjectId { lo: self.lo, hi: (u64::from(type_byte) << 56) | (redundancy << 48) | (groups << 32) | user }
    }
}

impl fmt::Debug for ObjectId {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}.{}", self.hi, self.lo)
    }
}

impl fmt::Display for ObjectId {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}.{}", self.hi, self.lo)
    }
}

/// One shard of an object: what a target's VOS stores objects by.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Debug, Serialize, Deserialize)]
pub struct UnitOid {
    /// The object.
    pub oid: ObjectId,
    /// Number of the shard in the object's layout, from 0.
    pub shard: u32,
    /// Version of the layout algorithm that placed it.
    pub layout: u16,
}

impl UnitOid {
    /// Set in the number of a shard: its parity, which is stored as an object of its own.
    const PARITY: u32 = 1 << 31;

    /// What a shard of an erasure-coded object keeps of the others: an object beside it, with the same keys.
    pub fn parity(self) -> UnitOid {
        UnitOid { shard: self.shard | UnitOid::PARITY, ..self }
    }

    /// Its place in the order in which targets keep shards. A head follows the shards of its file.
    #[inline]
    pub fn sort_key(self) -> [u64; 3] {
        let head = if self.oid.is_head() { u64::from(self.oid.redundancy()) } else { 0 };
        [self.oid.file().hi, self.oid.lo, head << 48 | u64::from(self.shard) << 16 | u64::from(self.layout)]
    }

    /// The inverse of [`UnitOid::sort_key`].
    #[inline]
    pub fn from_sort_key([hi, lo, rest]: [u64; 3]) -> UnitOid {
        let file = ObjectId { lo, hi };
        UnitOid {
            oid: file.head_of_ordinal((rest >> 48) as u8).unwrap_or(file),
            shard: (rest >> 16) as u32,
            layout: rest as u16,
        }
    }

    /// Whether it is the parity of a shard.
    pub fn is_parity(self) -> bool {
        self.shard & UnitOid::PARITY != 0
    }

    /// Number of the shard that it is, or is the parity of.
    pub fn place(self) -> u32 {
        self.shard & !UnitOid::PARITY
    }
}

/// Identity of an operation that its client may send more than once: a slot of the client's session, in which one operation
/// stands at a time, and a sequence that grows from one to the next.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Debug, Default, Serialize, Deserialize)]
pub struct OperationId {
    /// A random number of the client's own; 0: the operation has no identity, and a resend is another one.
    pub session: u64,
    /// The slot.
    pub slot: u32,
    /// The sequence.
    pub sequence: u32,
}

impl OperationId {
    /// Of an operation that nobody will send again.
    pub const NONE: OperationId = OperationId { session: 0, slot: 0, sequence: 0 };

    /// Whether it is no identity.
    pub fn is_none(self) -> bool {
        self.session == 0
    }
}

/// How a kind of key is ordered and stored; follows from the object type.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub enum KeyOrder {
    /// By a 128-bit hash of the key.
    Hashed,
    /// By the key as a native 64-bit integer; the key is 8 bytes.
    Integer,
    /// By the key's bytes.
    Lexical,
}

impl ObjectId {
    /// Order of this object's dkeys (`daos_otype_t`: types 2, 4, 9, 11, 12, 13 are integer; 5, 7, 10 lexical).
    pub fn dkey_order(self) -> KeyOrder {
        match self.file().type_byte() {
            2 | 4 | 9 | 11 | 12 | 13 => KeyOrder::Integer,
            5 | 7 | 10 => KeyOrder::Lexical,
            _ => KeyOrder::Hashed,
        }
    }

    /// Order of this object's akeys (types 3, 4 are integer; 6, 7 lexical).
    pub fn akey_order(self) -> KeyOrder {
        match self.type_byte() {
            3 | 4 => KeyOrder::Integer,
            6 | 7 => KeyOrder::Lexical,
            _ => KeyOrder::Hashed,
        }
    }
}
