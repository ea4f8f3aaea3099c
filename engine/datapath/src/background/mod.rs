//! Background work on a target's thread: aggregation, garbage collection, quotas, scrubbing and TRIM.

pub mod aggregation;
pub mod gc;
pub mod ownership;
pub mod quota;
pub mod scrub;
pub(crate) mod trim;
pub mod watermark;
