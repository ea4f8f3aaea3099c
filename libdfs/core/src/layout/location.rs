//! Location records: how an open file or directory finds its entry after another client has renamed it.
//!
//! Attributes are stored in the entry, so a handle has to know the parent directory and the name. A rename writes the new location
//! to the dkey `location` of the file's side object (the one with its locks), in the same transaction. A handle that misses its entry
//! reads the record. The entry is marked ([`crate::layout::entry::Inode::has_location_record`]), so that its removal punches the record too.
//! Files with several names have no need of one: their shared inode never moves.
//!
//! The value is a chain of locations: the entry's own, then, for a directory, those of its ancestors as far as the renaming client
//! knew them. Each is only a hint, and is checked against the entry before it is used.
//!
//! | offset | type | field of one location, little endian |
//! |---|---|---|
//! | 0 | u64 ×2 | parent directory, low then high |
//! | 16 | u8 | length of the name |
//! | 17 | bytes | name |
//!
//! Cost: one more write in a rename and in the removal of what was renamed, and no more messages from the client.

use daos_common::ObjectId;

pub(crate) const DKEY: &[u8] = b"location";
pub(crate) const AKEY: &[u8] = b"chain";
/// Longest stored chain; the ancestors beyond are left out.
pub const CHAIN_MAX_BYTES: usize = 3072;
const HEAD_BYTES: usize = 17;

/// Where an entry is.
#[derive(Clone, PartialEq, Eq, Debug, Default)]
pub struct Location {
    /// The directory.
    pub parent: ObjectId,
    /// The name in it.
    pub name: Vec<u8>,
}

impl Location {
    /// The entry `name` of a directory.
    pub fn new(parent: ObjectId, name: &[u8]) -> Location {
        Location { parent, name: name.to_vec() }
    }
}

/// The stored form of a chain, cut at [`CHAIN_MAX_BYTES`].
pub fn pack(chain: &[Location]) -> Vec<u8> {
    let mut bytes = Vec::new();
    for Location { parent, name } in chain {
        let Ok(length) = u8::try_from(name.len()) else { break };
        if bytes.len() + HEAD_BYTES + name.len() > CHAIN_MAX_BYTES {
            break;
        }
        bytes.extend(parent.lo.to_le_bytes().into_iter().chain(parent.hi.to_le_bytes()).chain([length]));
        bytes.extend(name);
    }
    bytes
}

/// The chain in some bytes, up to the first location that isn't whole.
pub fn unpack(mut bytes: &[u8]) -> Vec<Location> {
    let next = || {
        let (lo, rest) = bytes.split_first_chunk()?;
        let (hi, rest) = rest.split_first_chunk()?;
        let (length, rest) = rest.split_first().filter(|(length, _)| **length > 0)?;
        let (name, rest) = rest.split_at_checked((*length).into())?;
        bytes = rest;
        Some(Location::new(ObjectId { lo: u64::from_le_bytes(*lo), hi: u64::from_le_bytes(*hi) }, name))
    };
    std::iter::from_fn(next).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Aim: a chain reads back as it was, a long one is cut between locations, and any cut of the bytes gives a prefix of it.
    #[test]
    fn chains() {
        let location =
            |number: u64| Location::new(ObjectId { lo: number, hi: !number }, &[b'n'; 255][..=number as usize]);
        let chain: Vec<Location> = (0..255).map(location).collect();
        assert_eq!(unpack(&pack(&chain[250..])), chain[250..]);
        let bytes = pack(&chain);
        assert!(bytes.len() <= CHAIN_MAX_BYTES && unpack(&bytes).len() > 40);
        assert!((0..=bytes.len()).all(|length| chain.starts_with(&unpack(&bytes[..length]))));
    }
}
