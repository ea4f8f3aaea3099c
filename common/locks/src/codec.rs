//! Encoding of pages, and of what passes between libdfs and libdaos: a version byte, then postcard.

use daos_common::{Der, Result};
use serde::Serialize;
use serde::de::DeserializeOwned;

pub(crate) const VERSION: u8 = 1;

/// Encodes a value of this crate.
///
/// # Panics
/// If postcard can't encode its type.
pub fn encode(value: &impl Serialize) -> Vec<u8> {
    postcard::to_vec(&(VERSION, value)).expect("every value of this crate is encodable")
}

/// Decodes it.
///
/// # Errors
/// `IO`: it is damaged, or of another version.
pub fn decode<T: DeserializeOwned>(bytes: &[u8]) -> Result<T> {
    match bytes.strip_prefix(&[VERSION]).map(postcard::take_from_bytes) {
        Some(Ok((value, []))) => Ok(value),
        _ => Err(Der::IO.err("a record of file locks is damaged, or of a later release")),
    }
}
