//! Figures of a store's WAL and checkpoints, for the metrics.

use std::time::Duration;

/// One piece of work.
#[derive(Clone, Copy, Debug, Default)]
pub struct Work {
    /// Records of the WAL, or pages of a checkpoint.
    pub count: u64,
    /// Bytes of the WAL that it has written, freed or read.
    pub bytes: u64,
    /// Its duration.
    pub took: Duration,
}

/// The last of each kind.
#[derive(Clone, Copy, Debug, Default)]
#[allow(missing_docs)]
pub struct Stats {
    pub group: Work,
    pub checkpoint: Work,
    pub replay: Work,
}
