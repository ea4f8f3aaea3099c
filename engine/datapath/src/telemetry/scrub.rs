//! Metrics of the scrubber of one pool on one target, under the names that the original gives them:
//! `pool/<UUID>/tgt_<n>/scrubber/…`; and those of repair.

use daos_metrics::{Counter, Metrics, Moment, Took};
use std::time::Duration;
use uuid::Uuid;

/// What a scrubber counts.
#[derive(Debug)]
pub struct Scrubs {
    completed: Counter,
    started_at: Moment,
    duration: Took,
    /// Checksums that were verified.
    pub checksums: Tally,
    /// Bytes that were verified.
    pub bytes: Tally,
    /// Damaged values and extents.
    pub damaged: Tally,
}

/// A number of the pass under way, of the one before, and of all since the engine started.
#[derive(Debug)]
pub struct Tally {
    current: Counter,
    previous: Counter,
    total: Counter,
}

impl Scrubs {
    /// Those of a pool's scrubber on a target.
    pub fn new(metrics: &Metrics, pool: Uuid, target: u32) -> Scrubs {
        let metrics = metrics.of_pool(pool);
        let path = |name: &str| format!("tgt_{target}/scrubber/{name}");
        let tally = |name: &str, text: &str, units: &str| {
            let counter = |which: &str, when: &str| {
                metrics.counter(&path(&format!("{name}/{which}")), &format!("{text} {when}"), units)
            };
            Tally {
                current: counter("current", "in this pass"),
                previous: counter("prev", "in the last pass"),
                total: counter("total", "since the engine started"),
            }
        };
        Scrubs {
            completed: metrics.counter(&path("scrubs_completed"), "Passes over all data", ""),
            started_at: metrics.moment(&path("scrubber_started"), "When this pass began"),
            duration: metrics.took(&path("prev_duration"), "How long the last pass took"),
            checksums: tally("csums", "Checksums verified", ""),
            bytes: tally("bytes_scrubbed", "Bytes verified", "bytes"),
            damaged: tally("corruption", "Damaged values and extents found", ""),
        }
    }

    /// A pass begins.
    pub fn begin(&self) {
        self.started_at.is_now();
        for tally in [&self.checksums, &self.bytes, &self.damaged] {
            tally.previous.swap(tally.current.swap(0));
        }
    }

    /// It went over everything.
    pub fn complete(&self, took: Duration) {
        self.completed.add(1);
        self.duration.set(took);
    }
}

impl Tally {
    /// Adds to the pass under way.
    pub fn add(&self, amount: u64) {
        self.current.add(amount);
        self.total.add(amount);
    }
}

/// What repair counts: `pool/<UUID>/tgt_<n>/repair/…`.
#[derive(Debug)]
pub struct RepairCounts {
    /// Chunks that were rewritten.
    pub repaired: Counter,
    /// Akeys with damage that could not be repaired.
    pub unrepairable: Counter,
}

impl RepairCounts {
    /// Those of a pool on a target.
    pub fn new(metrics: &Metrics, pool: Uuid, target: u32) -> RepairCounts {
        let metrics = metrics.of_pool(pool);
        let counter = |name: &str, text: &str| metrics.counter(&format!("tgt_{target}/repair/{name}"), text, "");
        RepairCounts {
            repaired: counter("repaired_total", "Damaged chunks that were rewritten from replicas or parity"),
            unrepairable: counter("unrepairable_total", "Akeys with damaged data that could not be repaired"),
        }
    }
}
