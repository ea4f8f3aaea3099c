//! Basic types: errors, ids, epochs, keys and I/O descriptors, and their encodings.

pub mod error;
pub mod flags;
pub mod hash;
pub mod hex;
pub mod hlc;
pub mod ids;
pub mod iod;
pub mod key;
pub(crate) mod keys;
pub mod label;
pub(crate) mod planted;
pub mod size;
pub mod stored;
