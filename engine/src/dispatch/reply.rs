//! Encoding of replies.

use daos_common::{Error, Result};
use daos_wire as wire;
use serde::Serialize;

/// Encodes an outcome.
///
/// # Errors
/// The outcome's error.
pub fn encode<T: Serialize>(outcome: Result<T, Error>) -> Result<Vec<u8>> {
    wire::encode(&outcome?)
}
