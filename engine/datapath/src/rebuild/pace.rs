//! Throttle of a rebuild.

use crate::runtime::variables;
use crate::xstream::state::Target;
use std::cell::Cell;
use std::time::{Duration, Instant};

/// Percent of the time that rebuilding takes while clients are served, unless the environment says otherwise, and the longest rest.
const PART: u32 = 50;
const REST_MAX: Duration = Duration::from_secs(1);
/// How long it works at a stretch, at least: a sleep takes longer than it is told to.
const STINT: Duration = Duration::from_millis(1);
/// So long after a client's request the next one is expected.
const LINGERS: Duration = Duration::from_millis(100);

/// Leaves time to clients.
pub(super) struct Pace {
    /// Percent of the time that rebuilding may take while they are served (`DAOS_REBUILD_SHARE`).
    part: u32,
    /// Their requests when it was last looked, and until when more are expected.
    served: Cell<u64>,
    expected: Cell<Instant>,
    /// When the last rest ended, or ends.
    since: Cell<Instant>,
}

impl Pace {
    pub(super) fn new(target: &Target) -> Pace {
        let part = variables::number("DAOS_REBUILD_SHARE", 100).unwrap_or_else(|error| {
            tracing::warn!("{error}; {PART} is taken");
            None
        });
        let part = part.filter(|part| *part > 0).map_or(PART, |part| part as u32);
        let now = target.runtime.now();
        Pace { part, served: Cell::new(target.load.served.get()), expected: Cell::new(now), since: Cell::new(now) }
    }

    /// Rests for as long as what was done since the last time is worth, if clients are there; others get their turn
    /// anyway.
    pub(super) async fn keep(&self, target: &Target) {
        let (now, served) = (target.runtime.now(), target.load.served.get());
        if self.served.replace(served) != served {
            self.expected.set(now + LINGERS);
        }
        if self.since.get() <= now {
            let worked = now.duration_since(self.since.get());
            if worked < STINT {
                return;
            }
            let rest = worked * (100 - self.part) / self.part;
            self.since.set(now + if self.expected.get() <= now { Duration::ZERO } else { rest.min(REST_MAX) });
        }
        target.runtime.sleep(self.since.get().duration_since(now)).await;
    }
}
