//! Metrics of this process: operations of the program, not the messages that they take. Off unless `D_CLIENT_METRICS_REGISTER` is set, which
//! daos_agent has its clients do where `telemetry_enabled` says so. Their shared memory is the agent's then: it tells them to Prometheus, and
//! removes them some time after the process is gone.
//!
//! | path | what |
//! |---|---|
//! | `started_at` | when the process attached |
//! | `io/ops/update/latency`, `io/ops/fetch/latency`, and `active` | time of the last operation, µs, with a distribution; how many are under way |
//! | `pool/<UUID>/ops/update`, `…/fetch` | operations |
//! | `pool/<UUID>/xferred/update`, `…/fetch` | bytes of data written, and of room for data to be read |

use super::agent::{Agent, job};
use super::fork::Shared;
use daos_common::{Error, Result};
use daos_metrics::{Counter, InProgress, Metrics, Requests, Segment};
use std::collections::HashMap;
use std::sync::Arc;
use uuid::Uuid;

/// Room for the metrics of a few dozen pools. What isn't used costs no memory.
const SEGMENT_BYTES: usize = 256 << 10;
const REGISTER: &str = "D_CLIENT_METRICS_REGISTER";

/// What a program does with data.
#[derive(Clone, Copy)]
pub(crate) enum Operation {
    Update,
    Fetch,
}

/// The metrics of an attached process.
pub(crate) struct ClientMetrics {
    metrics: Metrics,
    /// By [`Operation`].
    requests: [Requests; 2],
    pools: Shared<HashMap<Uuid, Arc<Traffic>>>,
}

/// Operations and bytes, by [`Operation`].
struct Traffic([(Counter, Counter); 2]);

impl ClientMetrics {
    /// Metrics of this process if it is to have some; a program runs without them, too.
    pub(crate) fn start(agent: &Agent, system: &str) -> Option<ClientMetrics> {
        let value = std::env::var(REGISTER).unwrap_or_default();
        if !matches!(value.to_ascii_lowercase().as_str(), "1" | "true" | "yes" | "on") {
            return None;
        }
        match ClientMetrics::register(agent, system) {
            Ok(metrics) => Some(metrics),
            Err(error) => {
                tracing::warn!("no metrics of this process: {error}");
                None
            }
        }
    }

    fn register(agent: &Agent, system: &str) -> Result<ClientMetrics> {
        let pid = std::process::id();
        // As d_tm_cli_pid_key() has it.
        let key = pid as i32;
        let segment = Segment::shared(key, &job(), SEGMENT_BYTES)?;
        let uid = agent.register_metrics(system, key)?;
        segment.give(uid).map_err(|error| Error::from(error).at(format!("giving metrics to user {uid}")))?;
        let metrics = Metrics::new(segment);
        metrics.moment("started_at", "Timestamp of client startup").is_now();
        let requests = ["update", "fetch"].map(|operation| metrics.requests(operation, ""));
        Ok(ClientMetrics { metrics, requests, pools: Shared::new(HashMap::new()) })
    }

    /// An operation on so many bytes of a pool begins; it ends when the answer is dropped.
    pub(crate) fn begin(&self, operation: Operation, pool: Uuid, bytes: u64) -> InProgress<'_> {
        let known = self.pools.read().get(&pool).cloned();
        let traffic = known.unwrap_or_else(|| {
            let fresh = Arc::new(Traffic::new(&self.metrics, pool));
            self.pools.write().entry(pool).or_insert(fresh).clone()
        });
        let (operations, transferred) = &traffic.0[operation as usize];
        operations.add(1);
        transferred.add(bytes);
        self.requests[operation as usize].begin()
    }
}

impl Drop for ClientMetrics {
    fn drop(&mut self) {
        // Before its parts go: the agent still reads them.
        self.metrics.end();
    }
}

impl Traffic {
    fn new(metrics: &Metrics, pool: Uuid) -> Traffic {
        let metrics = metrics.of_pool(pool);
        Traffic(["update", "fetch"].map(|operation| {
            let operations = metrics.counter(&format!("ops/{operation}"), "operations of the program", "ops");
            (operations, metrics.counter(&format!("xferred/{operation}"), "bytes of their data", "bytes"))
        }))
    }
}
