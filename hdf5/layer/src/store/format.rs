//! The stored format of connector 1.2, as far as it is used here. An HDF5 object is a DAOS object, whose ID is its token. Numbers have
//! 8 bytes and are little-endian.
//!
//! | dkey | akey | value |
//! |---|---|---|
//! | `/Internal Metadata` | `Ref Count` | the number of hard links; 1 if it is missing |
//! | | `Creation Property List`, `Dataspace` | in HDF5's encodings |
//! | | `Fill Value` | if the program has set one |
//! | a link's name | `Link` | 0 and a token, or 1 and a path |
//! | | `/Link Creation Order` | its creation number |
//! | `/Link Creation Order` | `Num Links`, `Max Link Creation Order` | the length of the index; the next creation number |
//! | | a position; a position and 0 | the link's name; its `Link` |
//! | `/Attribute` | `T-`, `S-`, `P-`, `C-` and a name | datatype, dataspace, creation properties and creation number |
//! | | `V-` and a name | an array of the values |
//! | | `Num Attributes`, `Max Attribute Creation Order` | as for links |
//! | | 0 and a position | the attribute's name |
//! | 0 and the indexes of a chunk's first element | 0 | an array of its values, in row-major order |
//! | a blob's ID, in the object before the root group | `Blob` | a value of variable length |
//!
//! Three keys are this library's own. They may be missing, and the connector passes over them:
//!
//! | dkey | akey | value |
//! |---|---|---|
//! | `/Attribute` | `I-` and a name | a random number that tells it from earlier attributes of that name; 1 once it is complete, else 0 |
//! | `/Internal Metadata` | `Erasing` | a random number, and the shape before a shrinking whose values aren't all punched yet |
//! | `/Unlinked Objects`, in the root group | a token | 1: the object has lost its last link, and isn't freed yet |

use crate::errors::{Failure, Kind, Outcome};
use crate::types::Token;
use std::ffi::{CString, c_int};

pub const METADATA: &[u8] = b"/Internal Metadata";
pub const LINK_COUNT: &[u8] = b"Ref Count";
pub const CREATION_PROPERTIES: &[u8] = b"Creation Property List";
pub const DATASPACE: &[u8] = b"Dataspace";
pub const FILL_VALUE: &[u8] = b"Fill Value";
pub const ERASING: &[u8] = b"Erasing";
pub const CHUNK: &[u8] = &[0];
pub const LINK: &[u8] = b"Link";
pub const LINK_ORDER: &[u8] = b"/Link Creation Order";
pub const ATTRIBUTES: &[u8] = b"/Attribute";
pub const BLOB: &[u8] = b"Blob";
pub const UNLINKED: &[u8] = b"/Unlinked Objects";

/// `H5O_type_t`, which the connector keeps in two bits of an object's ID.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum ObjectKind {
    Group = 0,
    Dataset = 1,
    Datatype = 2,
    Map = 3,
}

impl ObjectKind {
    pub fn of([_, high]: Token) -> ObjectKind {
        match (high >> 30) & 3 {
            0 => ObjectKind::Group,
            1 => ObjectKind::Dataset,
            2 => ObjectKind::Datatype,
            _ => ObjectKind::Map,
        }
    }

    /// Its `H5I_type_t`.
    pub fn id_type(self) -> c_int {
        use crate::types::id_type::{DATASET, DATATYPE, GROUP, MAP};
        [GROUP, DATASET, DATATYPE, MAP][self as usize]
    }
}

/// What a link leads to.
#[derive(Clone)]
pub enum Target {
    Hard(Token),
    Soft(CString),
}

impl Target {
    pub fn encode(&self) -> Vec<u8> {
        match self {
            Target::Hard(token) => [&[0], encode_token(*token).as_slice()].concat(),
            Target::Soft(path) => [&[1], path.to_bytes()].concat(),
        }
    }

    pub fn decode(value: &[u8]) -> Outcome<Target> {
        match value {
            [0, token @ ..] => decode_token(token).map(Target::Hard),
            [1, path @ ..] => decode_name(path).map(Target::Soft),
            _ => Err(damaged("link")),
        }
    }
}

/// The object that has a file's blobs.
pub fn blob_object([_, high]: Token) -> Token {
    [0, high]
}

pub fn encode_token(token: Token) -> Vec<u8> {
    token.map(u64::to_le_bytes).concat()
}

pub fn decode_token(bytes: &[u8]) -> Outcome<Token> {
    let (low, high) = bytes.split_at_checked(size_of::<u64>()).ok_or_else(|| damaged("token"))?;
    Ok([decode_number(low)?, decode_number(high)?])
}

pub fn decode_number(bytes: &[u8]) -> Outcome<u64> {
    bytes.try_into().map(u64::from_le_bytes).map_err(|_| damaged("number"))
}

pub fn decode_numbers(bytes: &[u8]) -> Outcome<Vec<u64>> {
    bytes.chunks(size_of::<u64>()).map(decode_number).collect()
}

pub fn chunk_key(start: &[u64]) -> Vec<u8> {
    std::iter::once(0).chain(start.iter().flat_map(|index| index.to_le_bytes())).collect()
}

/// `None` if the dkey is no chunk's.
pub fn chunk_start(dkey: &[u8], rank: usize) -> Option<Vec<u64>> {
    decode_numbers(dkey.strip_prefix(&[0])?).ok().filter(|start| start.len() == rank)
}

pub fn decode_name(bytes: &[u8]) -> Outcome<CString> {
    CString::new(bytes).map_err(|_| damaged("name"))
}

pub fn damaged(what: &str) -> Failure {
    Failure::new(
        Kind::Connector,
        format!("a stored {what} is damaged or missing: restore the file from a snapshot or backup"),
    )
}
