//! Metrics of requests, in Prometheus's text format. No label has a value that a client chooses, so the series are bounded.

use super::locked;
use std::collections::BTreeMap;
use std::fmt;
use std::sync::Mutex;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

/// Upper bounds of the buckets of the latency histogram.
const BOUNDS_SECONDS: [f64; 12] = [0.001, 0.0025, 0.005, 0.01, 0.025, 0.05, 0.1, 0.25, 1.0, 5.0, 30.0, 300.0];

/// What a gateway has counted since its start.
#[derive(Default)]
pub struct Metrics {
    /// Of the bodies of requests.
    pub received_bytes: AtomicU64,
    /// Of the bodies of responses.
    pub sent_bytes: AtomicU64,
    /// Responses whose body failed after the status was sent.
    pub truncated_responses: AtomicU64,
    active: AtomicU64,
    operations: Mutex<BTreeMap<String, Operation>>,
}

#[derive(Default)]
struct Operation {
    statuses: BTreeMap<u16, u64>,
    /// Cumulative.
    buckets: [u64; BOUNDS_SECONDS.len()],
    total_seconds: f64,
}

/// Counts a request as active until it is dropped.
pub struct Active<'a>(&'a Metrics);

impl Drop for Active<'_> {
    fn drop(&mut self) {
        self.0.active.fetch_sub(1, Ordering::Relaxed);
    }
}

impl Metrics {
    /// A request has arrived.
    pub fn begin(&self) -> Active<'_> {
        self.active.fetch_add(1, Ordering::Relaxed);
        Active(self)
    }

    /// A request has got its status.
    pub fn record(&self, operation: &str, status: u16, latency: Duration) {
        let (mut operations, seconds) = (locked(&self.operations), latency.as_secs_f64());
        let counts = operations.entry(operation.to_owned()).or_default();
        *counts.statuses.entry(status).or_default() += 1;
        counts.total_seconds += seconds;
        for (count, bound) in counts.buckets.iter_mut().zip(BOUNDS_SECONDS) {
            *count += u64::from(seconds <= bound);
        }
    }
}

impl fmt::Display for Metrics {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        for (name, kind, help, value) in [
            ("s3_requests_active", "gauge", "requests that have no status yet", &self.active),
            ("s3_received_bytes_total", "counter", "bytes of request bodies", &self.received_bytes),
            ("s3_sent_bytes_total", "counter", "bytes of response bodies", &self.sent_bytes),
            ("s3_truncated_responses_total", "counter", "responses that were cut short", &self.truncated_responses),
        ] {
            writeln!(f, "# HELP {name} {help}\n# TYPE {name} {kind}\n{name} {}", value.load(Ordering::Relaxed))?;
        }
        let (operations, name) = (locked(&self.operations), "s3_requests_total");
        writeln!(f, "# HELP {name} answered requests\n# TYPE {name} counter")?;
        for (operation, counts) in operations.iter() {
            for (status, count) in &counts.statuses {
                writeln!(f, "{name}{{operation=\"{operation}\",status=\"{status}\"}} {count}")?;
            }
        }
        let name = "s3_request_duration_seconds";
        writeln!(f, "# HELP {name} time until the status is sent\n# TYPE {name} histogram")?;
        for (operation, counts) in operations.iter() {
            let (label, all) = (format!("operation=\"{operation}\""), counts.statuses.values().sum::<u64>());
            for (count, bound) in counts.buckets.iter().zip(BOUNDS_SECONDS) {
                writeln!(f, "{name}_bucket{{{label},le=\"{bound}\"}} {count}")?;
            }
            writeln!(f, "{name}_bucket{{{label},le=\"+Inf\"}} {all}")?;
            writeln!(f, "{name}_sum{{{label}}} {}\n{name}_count{{{label}}} {all}", counts.total_seconds)?;
        }
        Ok(())
    }
}
