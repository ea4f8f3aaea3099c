//! Metrics of this host's engines for Prometheus: `http://HOST:telemetry_port/metrics`.
//!
//! Engines keep their metrics in shared memory ([`daos_metrics`]). A request copies the segment of each engine that runs and writes
//! it as text; nothing is asked of the engines.

use super::instance::Instance;
use daos_metrics::{Exposition, Snapshot};
use std::sync::Arc;

/// The metrics of engines of this host as text.
pub fn text(engines: &[Arc<Instance>]) -> String {
    let mut exposition = Exposition::default();
    for instance in engines {
        let (status, index) = (instance.status(), u32::try_from(instance.index).unwrap_or(u32::MAX));
        if let Some(snapshot) = status.pid.and_then(|pid| Snapshot::of_engine(index, pid)) {
            exposition.add(&snapshot, "engine", &[("rank", status.rank.unwrap_or(u32::MAX).to_string())]);
        }
    }
    exposition.to_text()
}
