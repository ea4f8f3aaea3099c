//! Background work on a target's thread: aggregation, garbage collection, scrubbing and TRIM.

pub mod aggregation;
pub mod gc;
pub mod scrub;
pub(crate) mod trim;
