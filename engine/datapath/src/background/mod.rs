//! Background work on a target's thread: aggregation, garbage collection, quotas, scrubbing, TRIM and prefill.

pub mod aggregation;
pub(crate) mod claims;
pub(crate) mod during_rebuild;
pub mod gc;
pub mod history;
pub mod ownership;
pub(crate) mod prefill;
pub mod quota;
pub(crate) mod relief;
mod rewrite;
pub mod scrub;
pub(crate) mod trim;
pub mod upgrade;
pub mod watermark;
