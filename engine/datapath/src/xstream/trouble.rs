//! Failures of requests that go on, for the health of a target.

use std::time::{Duration, Instant};

/// A streak is over when nothing has failed for so long.
const GAP: Duration = Duration::from_secs(15);

/// Failures of one kind that follow each other closely.
#[derive(Clone, Copy, Debug)]
pub struct Streak {
    first: Instant,
    last: Instant,
    /// How many.
    pub count: u64,
}

impl Streak {
    /// After another failure.
    pub(crate) fn extend(streak: Option<Streak>, now: Instant) -> Streak {
        let going_on = streak.filter(|it| it.length(now).is_some());
        going_on.map_or(Streak { first: now, last: now, count: 1 }, |it| Streak {
            last: now,
            count: it.count + 1,
            ..it
        })
    }

    /// From its first failure to its last; `None` if it is over.
    pub fn length(&self, now: Instant) -> Option<Duration> {
        (now - self.last < GAP).then(|| self.last - self.first)
    }
}
