//! Frames: the stored form of values in encrypted and compressed containers. No I/O here.
//!
//! A single value is one frame ([`format`]). An array is cut into blocks, each of which is one frame in a slot of the stored array
//! ([`block`]). Engines see ordinary values, so checksums, replication, erasure coding, rebuild and aggregation need no key.

pub(crate) mod block;
pub(crate) mod buffer;
pub(crate) mod codec;
pub(crate) mod format;
