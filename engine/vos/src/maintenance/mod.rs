//! Work beside the data path: aggregation, garbage collection, discard, rebuild, scrubbing and checking.

pub(crate) mod aggregation;
pub(crate) mod check;
pub(crate) mod diff;
pub(crate) mod discard;
pub(crate) mod gc;
pub(crate) mod inspect;
pub(crate) mod outline;
pub(crate) mod rebuild_log;
pub(crate) mod repair;
pub(crate) mod scrub;
pub(crate) mod trim;
pub(crate) mod upgrade;
pub(crate) mod usage;
pub(crate) mod versions;
pub(crate) mod walk;
