//! What every part of the system agrees on, without any I/O. It imports nothing of ours, and reads no clock but the wall clock in [`hlc`].
//!
//! | layer | what |
//! |---|---|
//! | `types` | error codes, ids, epochs, keys, I/O descriptors, the encoding of stored records |
//! | `security` | access control lists |
//! | `data_format`, `props`, `checksum`, `pipeline` | properties of pools and containers; checksums; filters and aggregations |
//! | `layout` | pool map, object classes, placement, health |
//! | `uns`, `telemetry`, `wire` | `daos://` paths; the layout of metrics in shared memory; paths of the first release |
#![deny(unsafe_code)] // one fence: `crc32c`

pub mod checksum;
#[allow(unsafe_code)]
mod crc32c;
pub mod data_format;
mod layout;
pub mod pipeline;
pub mod props;
mod security;
pub mod telemetry;
mod types;
pub mod uns;
pub mod wire;

pub use layout::{head, health, lost, oclass, oclass_registered, placement, pool_map, reach};
pub use security::acl;
pub use types::{error, flags, hash, hex, hlc, ids, iod, key, label, size, stored};

/// MiB of a pool service's store where the engine's environment variable `DAOS_MD_CAP` says nothing.
pub const POOL_SERVICE_MIB: u64 = 128;

pub use types::error::{Cause, Der, Error, Result};
pub use types::ids::{Epoch, ObjectId, OperationId, Rank, TargetIndex, UnitOid};
pub use types::iod::{Iod, IodKind, Iods, Recx};
pub use types::key::Key;
pub use types::keys::Keys;
#[cfg(feature = "planted")]
#[doc(hidden)]
pub use types::planted::PLANTED;
