//! Metrics of a process in shared memory: written by engines and clients at the cost of a few words, read by `d_tm_*` of `libgurt` and
//! by the daemons that tell Prometheus.
//!
//! | module | idea |
//! |---|---|
//! | `segment` | the memory, and the tree in it |
//! | this one | what is counted |
//! | `snapshot` | a copy of a segment, read without trust |
//! | `exposition` | Prometheus's text format, upstream's names |
//! | `http`, `scrape` | an endpoint for it, and reading one (feature `http`) |
//!
//! The layout is in [`daos_common::telemetry`]. Unsafe code is fenced in `segment`, in `Place` here, and in the one system call of
//! `snapshot` that needs it.

mod exposition;
#[cfg(feature = "http")]
pub mod http;
#[cfg(feature = "http")]
pub mod scrape;
mod segment;
mod snapshot;

pub use exposition::Exposition;
pub use segment::{Segment, given_to, remove, remove_engine};
pub use snapshot::{Snapshot, Summary, Value};

use daos_common::telemetry::{Metric, Stats, kind};
use segment::{Description, Pool};
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::{Duration, Instant, SystemTime, UNIX_EPOCH};
use uuid::Uuid;

/// Buckets of a distribution of latencies: the first up to 15 µs, each next one twice as wide.
const LATENCY_BUCKETS: usize = 20;
const LATENCY_WIDTH_US: u32 = 16;
/// Room for the metrics of one pool on one target, and more.
pub const POOL_BYTES: usize = 24 << 10;

/// Where metrics are added: a segment, or the folder of a pool in it, which goes when nothing of it is used any more. Cheap to clone.
#[derive(Clone, Debug)]
pub struct Metrics {
    segment: Arc<Segment>,
    pool: Option<Arc<Pool>>,
}

/// A metric in the segment.
#[derive(Debug)]
struct Place {
    metric: *mut Metric,
    /// Keeps the memory.
    _home: Metrics,
}

// SAFETY: what changes in a metric is atomic.
unsafe impl Send for Place {}
// SAFETY: as above.
unsafe impl Sync for Place {}

impl Place {
    fn word(&self, at: usize) -> &AtomicU64 {
        // SAFETY: a metric of the segment, which is kept; its words are atomic.
        unsafe { &(*self.metric).data[at] }
    }

    fn stats(&self) -> Option<&Stats> {
        // SAFETY: NULL or statistics of the segment, set before the metric was handed out.
        unsafe { (*self.metric).stats.as_ref() }
    }

    /// Counts a value in the statistics and the distribution. Of two threads that do at once, one may get lost.
    fn sample(&self, value: u64) {
        let Some(stats) = self.stats() else { return };
        let add = |word: &AtomicU64, amount: u64| {
            let sum = word.load(Ordering::Relaxed).wrapping_add(amount);
            word.store(sum, Ordering::Relaxed);
            sum
        };
        let squares = f64::from_bits(stats.sum_of_squares.load(Ordering::Relaxed)) + (value as f64).powi(2);
        stats.sum_of_squares.store(squares.to_bits(), Ordering::Relaxed);
        add(&stats.sum, value);
        let first = add(&stats.samples, 1) == 1;
        if first || value < stats.min.load(Ordering::Relaxed) {
            stats.min.store(value, Ordering::Relaxed);
        }
        if value > stats.max.load(Ordering::Relaxed) {
            stats.max.store(value, Ordering::Relaxed);
        }
        // SAFETY: NULL or a distribution of the segment, whole before the first value.
        unsafe {
            let Some(histogram) = (*self.metric).histogram.as_ref() else { return };
            for at in 0..histogram.count.max(0) as usize {
                let bucket = &*histogram.buckets.add(at);
                if value <= bucket.max {
                    let counter = (*bucket.node).metric.load(Ordering::Relaxed);
                    add(&(*counter).data[0], 1);
                    return;
                }
            }
        }
    }
}

/// A number that grows.
#[derive(Debug)]
pub struct Counter(Place);

impl Counter {
    /// Adds to it.
    pub fn add(&self, amount: u64) {
        self.0.word(0).fetch_add(amount, Ordering::Relaxed);
    }

    /// What it has come to.
    pub fn get(&self) -> u64 {
        self.0.word(0).load(Ordering::Relaxed)
    }

    /// Begins anew with this number; the one before.
    pub fn swap(&self, value: u64) -> u64 {
        self.0.word(0).swap(value, Ordering::Relaxed)
    }
}

/// A number that is set.
#[derive(Debug)]
pub struct Gauge(Place);

impl Gauge {
    /// Sets it.
    pub fn set(&self, value: u64) {
        self.0.word(0).store(value, Ordering::Relaxed);
    }
}

/// A moment, in seconds since 1970.
#[derive(Debug)]
pub struct Moment(Place);

impl Moment {
    /// It is now.
    pub fn is_now(&self) {
        let now = SystemTime::now().duration_since(UNIX_EPOCH).unwrap_or_default();
        self.0.word(0).store(now.as_secs(), Ordering::Relaxed);
    }
}

/// How long something took, the last time and in general.
#[derive(Debug)]
pub struct Took(Place);

impl Took {
    /// It took so long.
    pub fn set(&self, time: Duration) {
        self.0.word(0).store(time.as_secs(), Ordering::Relaxed);
        self.0.word(1).store(u64::from(time.subsec_nanos()), Ordering::Relaxed);
        self.0.sample(u64::try_from(time.as_micros()).unwrap_or(u64::MAX));
    }
}

/// Requests of one kind: how many are in progress, and how long each took.
#[derive(Debug)]
pub struct Requests {
    active: Place,
    latency: Place,
}

/// A request in progress; its time is recorded when this drops.
#[derive(Debug)]
pub struct InProgress<'a> {
    requests: &'a Requests,
    since: Instant,
}

impl Requests {
    /// A request begins.
    pub fn begin(&self) -> InProgress<'_> {
        self.begin_at(Instant::now())
    }

    /// A request begins that came at this time.
    pub fn begin_at(&self, since: Instant) -> InProgress<'_> {
        self.active.word(0).fetch_add(1, Ordering::Relaxed);
        InProgress { requests: self, since }
    }
}

impl Drop for InProgress<'_> {
    fn drop(&mut self) {
        let took_us = u64::try_from(self.since.elapsed().as_micros()).unwrap_or(u64::MAX);
        self.requests.active.word(0).fetch_sub(1, Ordering::Relaxed);
        self.requests.latency.word(0).store(took_us, Ordering::Relaxed);
        self.requests.latency.sample(took_us);
    }
}

impl Metrics {
    /// Over a segment of its own.
    pub fn new(segment: Segment) -> Metrics {
        Metrics { segment: Arc::new(segment), pool: None }
    }

    /// Nobody finds the segment any more. What still counts may go on.
    pub fn end(&self) {
        self.segment.end();
    }

    /// A counter at a path, with what it counts and its unit.
    pub fn counter(&self, path: &str, text: &str, units: &str) -> Counter {
        Counter(self.place(path, kind::COUNTER, text, units))
    }

    /// A gauge at a path.
    pub fn gauge(&self, path: &str, text: &str, units: &str) -> Gauge {
        Gauge(self.place(path, kind::GAUGE, text, units))
    }

    /// A moment at a path; 0 until it comes.
    pub fn moment(&self, path: &str, text: &str) -> Moment {
        Moment(self.place(path, kind::TIMESTAMP, text, ""))
    }

    /// A duration at a path.
    pub fn took(&self, path: &str, text: &str) -> Took {
        Took(self.place(path, kind::DURATION | kind::CLOCK_REALTIME, text, "us"))
    }

    /// Requests of a kind: `io/ops/<operation>/active` and `latency`, with `below` after each.
    pub fn requests(&self, operation: &str, below: &str) -> Requests {
        let path = |what: &str| format!("io/ops/{operation}/{what}{below}");
        let text = format!("number of active {operation} requests");
        let active = self.place(&path("active"), kind::GAUGE, &text, "ops");
        let text = format!("time that {operation} requests take");
        let latency = self.place(&path("latency"), kind::STATS_GAUGE, &text, "us");
        let distribution = (LATENCY_BUCKETS, LATENCY_WIDTH_US);
        if self.segment.add_histogram(latency.metric, &path("latency"), distribution, "us").is_none() {
            tracing::warn!("metrics: no room for the distribution of {}", path("latency"));
        }
        Requests { active, latency }
    }

    /// Where metrics of a pool are added, with paths below `pool/<UUID>`.
    pub fn of_pool(&self, pool: Uuid) -> Metrics {
        match segment::pool(&self.segment, pool) {
            Some(folder) => Metrics { segment: self.segment.clone(), pool: Some(folder) },
            None => {
                tracing::warn!("metrics: no room for pool {pool}");
                Metrics::new(Segment::private(POOL_BYTES))
            }
        }
    }

    fn place(&self, path: &str, kind: i32, text: &str, units: &str) -> Place {
        let what = Description { kind, text, units };
        if let Some(metric) = self.segment.add(self.pool.as_deref(), path, what) {
            return Place { metric, _home: self.clone() };
        }
        // The segment is full: the metric is still counted, and logged.
        tracing::warn!("metrics: no room for {path}");
        let alone = Metrics::new(Segment::private(4096));
        let metric = alone.segment.add(None, "alone", what).expect("an empty segment has room for one metric");
        Place { metric, _home: alone }
    }
}
