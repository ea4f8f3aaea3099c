//! What every part of the system agrees on and none of it does I/O for: error codes, identifiers, epochs, object
//! classes, the pool map and placement, access control, properties, and the messages of the data plane.
//!
//! Called by everything; imports nothing of ours; opens no file, socket or clock of its own except the wall clock
//! read in [`hlc`].
#![forbid(unsafe_code)]

pub mod acl;
pub mod checksum;
pub mod error;
pub mod flags;
pub mod hash;
pub mod health;
pub mod hlc;
pub mod ids;
pub mod iod;
pub mod key;
pub mod label;
pub mod moments;
pub mod oclass;
pub mod oclass_registered;
pub mod pipeline;
pub mod placement;
pub mod planted;
pub mod pool_map;
pub mod props;
pub mod size;
pub mod stored;
pub mod telemetry;
pub mod uns;
pub mod wire;

/// MiB of a pool service's store where the engine's environment variable `DAOS_MD_CAP` says nothing.
pub const POOL_SERVICE_MIB: u64 = 128;

pub use error::{Der, Error, Result};
pub use ids::{Epoch, ObjectId, OperationId, Rank, TargetIndex, UnitOid};
pub use iod::{Iod, IodKind, Iods, Recx};
pub use key::Key;
