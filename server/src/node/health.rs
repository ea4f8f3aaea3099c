//! What a server remembers of the system's health: the last conditions that it has found, for their ages and for the metrics.

use daos_proto::health::Condition;
use std::sync::{Arc, Mutex, PoisonError};
use std::time::{Duration, Instant};

/// After this, findings say nothing of the present.
const EXPIRY: Duration = Duration::from_secs(60);

/// See the module.
#[derive(Default)]
pub(crate) struct Health {
    last: Mutex<Option<(Instant, Vec<Condition>)>>,
    /// Held while the host's files are looked at: a hung disk keeps one thread, and not one for each request.
    pub(crate) probing: Arc<tokio::sync::Mutex<()>>,
}

impl Health {
    pub(crate) fn record(&self, conditions: Vec<Condition>) {
        *self.last.lock().unwrap_or_else(PoisonError::into_inner) = Some((Instant::now(), conditions));
    }

    /// The last findings, with their ages as of now.
    pub(crate) fn last(&self) -> Option<Vec<Condition>> {
        let (at, mut conditions) = self.last.lock().unwrap_or_else(PoisonError::into_inner).clone()?;
        conditions.iter_mut().for_each(|it| it.age_ms = it.age_ms.saturating_add(at.elapsed().as_millis() as u64));
        (at.elapsed() < EXPIRY).then_some(conditions)
    }
}
