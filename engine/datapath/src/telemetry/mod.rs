//! Metrics of each thread, written by it, read by other programs through `d_tm_*` and logged at SIGUSR1.
//!
//! The paths below the root `ID: <number of the engine>`; those that upstream has too are called as there:
//!
//! | path | kind | what |
//! |---|---|---|
//! | `started_at`, `servicing_at` | timestamp | when the engine started, and when it served |
//! | `startup` | duration | how long starting took |
//! | `pid` | gauge | its process |
//! | `rank` | gauge | its rank, once it has one |
//! | `events/dead_ranks`, `events/last_event_ts` | counter, timestamp | ranks that it found dead |
//! | `io/<counter>/tgt_<n>` | counter | those of [`Counters`] on target n |
//! | `io/ops/update/latency/tgt_<n>`, `io/ops/fetch/latency/tgt_<n>` | gauge with statistics | time of the last request in the engine, µs; a distribution below it |
//! | `io/ops/update/active/tgt_<n>`, `io/ops/fetch/active/tgt_<n>` | gauge | requests in progress |
//! | `service/<counter>` | counter | those of the service thread |
//! | `pool/<UUID>/…` | | of a pool's pool shards ([`Traffic`], [`Scrubs`]) and of its service where it leads ([`ServiceOps`]) |
//! | `nvme/<UUID>/…` | | see [`DeviceMetrics`] |
//!
//! Cost of a request: two readings of the clock and a dozen words written, no lock.

pub(crate) mod devices;
pub(crate) mod pools;
pub(crate) mod scrub;
pub mod store;

pub use daos_metrics::{Gauge, Metrics, Requests};
pub use devices::DeviceMetrics;
pub use pools::{ServiceOps, Traffic};
pub use scrub::Scrubs;

use daos_metrics::{Counter, Moment, Segment};
use std::fmt;
use std::time::Instant;

/// Room for what isn't of a target.
const BASE_BYTES: usize = 256 << 10;
/// Room per target: counters, two distributions, and pools, of which some dozens fit. What isn't used costs no memory.
const TARGET_BYTES: usize = 512 << 10;

/// The metrics of an engine.
#[derive(Debug)]
pub struct Telemetry {
    metrics: Metrics,
    started: Instant,
}

/// Ranks that were found dead.
#[derive(Debug)]
pub struct Deaths {
    count: Counter,
    last: Moment,
}

impl Deaths {
    /// One more.
    pub fn add(&self) {
        self.count.add(1);
        self.last.is_now();
    }
}

impl Drop for Telemetry {
    fn drop(&mut self) {
        // Threads that don't end in time keep the memory.
        self.metrics.end();
    }
}

impl Telemetry {
    /// Metrics of the engine with this number on its host; where there is no shared memory, private ones.
    pub fn new(instance: u32, targets: u32) -> Telemetry {
        let bytes = BASE_BYTES + TARGET_BYTES * targets as usize;
        let segment = match Segment::of_engine(instance, bytes) {
            Ok((segment, id)) => {
                if id != instance {
                    tracing::warn!(
                        "metrics: id {instance} is another engine's on this host; d_tm_open({id}) opens ours"
                    );
                }
                segment
            }
            Err(error) => {
                tracing::warn!("{error}; the metrics of this engine can't be read by other programs");
                Segment::private(bytes)
            }
        };
        Telemetry::over(segment)
    }

    /// Metrics that no other program reads.
    pub fn private(targets: u32) -> Telemetry {
        Telemetry::over(Segment::private(BASE_BYTES + TARGET_BYTES * targets as usize))
    }

    fn over(segment: Segment) -> Telemetry {
        let metrics = Metrics::new(segment);
        metrics.moment("started_at", "Timestamp of last engine startup").is_now();
        metrics.gauge("pid", "Process id of the engine", "").set(u64::from(std::process::id()));
        Telemetry { metrics, started: Instant::now() }
    }

    /// Where metrics of pools are added.
    pub fn pools(&self) -> Metrics {
        self.metrics.clone()
    }

    /// The gauge of the engine's rank.
    pub fn rank(&self) -> Gauge {
        self.metrics.gauge("rank", "Rank ID of this engine", "")
    }

    /// What counts ranks that are found dead.
    pub fn deaths(&self) -> Deaths {
        Deaths {
            count: self.metrics.counter("events/dead_ranks", "Ranks that this engine found dead", "events"),
            last: self.metrics.moment("events/last_event_ts", "When it last did"),
        }
    }

    /// Counters of a thread: of the target with this number, or of the service.
    pub fn counters(&self, target: Option<u32>) -> Counters {
        Counters::new(|name, text| {
            let path = match target {
                Some(number) => format!("io/{name}_total/tgt_{number}"),
                None => format!("service/{name}_total"),
            };
            self.metrics.counter(&path, text, if name.starts_with("bytes") { "bytes" } else { "ops" })
        })
    }

    /// Requests of a kind (`update`, `fetch`) on a target.
    pub fn requests(&self, operation: &str, target: u32) -> Requests {
        self.metrics.requests(operation, &format!("/tgt_{target}"))
    }

    /// The engine serves: records when, and how long that took.
    pub fn serving(&self) {
        self.metrics.moment("servicing_at", "Timestamp when the engine became ready").is_now();
        self.metrics.took("startup", "Time the engine took to start").set(self.started.elapsed());
    }
}

macro_rules! counters {
    ($($(#[doc = $doc:literal])* $name:ident,)*) => {
        /// Counters of one thread. Relaxed: a reader may see them a moment apart.
        #[derive(Debug)]
        pub struct Counters { $($(#[doc = $doc])* pub $name: Counter,)* }

        impl Counters {
            fn new(mut make: impl FnMut(&str, &str) -> Counter) -> Counters {
                Counters { $($name: make(stringify!($name), concat!($($doc),*).trim()),)* }
            }
        }

        impl fmt::Display for Counters {
            fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
                let mut space = "";
                $(
                    write!(f, "{space}{}={}", stringify!($name), self.$name.get())?;
                    space = " ";
                )*
                let _ = space;
                Ok(())
            }
        }
    };
}

counters! {
    /// Updates that were committed.
    updates,
    /// Fetches that were answered.
    fetches,
    /// Punches that were committed.
    punches,
    /// Lists and key queries that were answered.
    lists,
    /// Service requests that were answered (context 0).
    service_requests,
    /// Bytes written by clients.
    bytes_written,
    /// Bytes read by clients.
    bytes_read,
    /// Bytes of them that went through the data tier.
    bytes_blob,
    /// Requests answered with an error.
    errors,
    /// Requests that could not be understood: unknown operation or malformed body.
    malformed,
    /// Updates, punches and commits recognised as resends.
    resends,
    /// Stored chunks that were found damaged.
    checksum_mismatch,
    /// Updates refused because their data came damaged.
    damaged_updates,
    /// Transactions that were committed by this target.
    committed,
    /// Parts of transactions that were prepared for other leaders.
    prepared,
    /// Requests that ask for, watch or release leases.
    lease_requests,
    /// Times that the thread served nothing for two seconds or more.
    stalls,
}
