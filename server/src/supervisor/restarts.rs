//! Restart policy of an engine that has ended unasked: a least delay, and exponential backoff in a crash loop.
//!
//! An engine that crashes soon after each start answers its peers often enough to stay a member, but serves nothing. Its clients would
//! wait for ever. The backoff keeps it down until it is excluded.

use std::time::{Duration, Instant};

/// Least time between two starts, whatever the configuration says.
pub(super) const RESTART_FLOOR: Duration = Duration::from_millis(100);
/// An engine that ends sooner after it has joined has done little for its clients.
const SHORT_SERVICE: Duration = Duration::from_secs(2);
/// So many short services in a row are a crash loop.
const CRASH_LOOP: u32 = 8;
/// The first delay in a crash loop. Exclusion takes 6 s by default.
const FIRST_BACKOFF: Duration = Duration::from_secs(15);
const LAST_BACKOFF: Duration = Duration::from_secs(300);

/// The restarts of one engine so far.
pub(super) struct Restarts {
    /// `engine_auto_restart_min_delay`.
    min_interval: Duration,
    last: Option<Instant>,
    short_services_in_a_row: u32,
}

impl Restarts {
    pub(super) fn new(min_interval: Duration) -> Restarts {
        Restarts { min_interval, last: None, short_services_in_a_row: 0 }
    }

    /// Counts a crash, and returns the delay of the next start. `service` is the time since the engine joined. One that didn't join has
    /// answered no peer, so it is excluded without a backoff.
    pub(super) fn delay_after_crash(&mut self, service: Option<Duration>) -> Duration {
        match service {
            Some(service) if service < SHORT_SERVICE => self.short_services_in_a_row += 1,
            Some(_) => self.short_services_in_a_row = 0,
            None => {}
        }
        let configured = self.last.map_or(Duration::ZERO, |last| self.min_interval.saturating_sub(last.elapsed()));
        configured.max(self.backoff()).max(RESTART_FLOOR)
    }

    /// Notes that the engine is started again now.
    pub(super) fn restart(&mut self) {
        self.last = Some(Instant::now());
    }

    fn backoff(&self) -> Duration {
        let Some(doublings) = self.short_services_in_a_row.checked_sub(CRASH_LOOP) else { return Duration::ZERO };
        FIRST_BACKOFF.saturating_mul(2u32.saturating_pow(doublings)).min(LAST_BACKOFF)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Aim: the backoff begins with a crash loop, doubles up to its limit, and ends once the engine has served.
    #[test]
    fn backoff_in_a_crash_loop() {
        let mut restarts = Restarts::new(Duration::ZERO);
        let mut crash = |service| {
            let delay = restarts.delay_after_crash(service);
            restarts.restart();
            delay
        };
        let short = Some(Duration::from_millis(300));
        for _ in 1..CRASH_LOOP {
            assert_eq!([crash(short), crash(None)], [RESTART_FLOOR; 2]);
        }
        let delays: Vec<u64> = (0..40).map(|_| crash(short).as_secs()).collect();
        assert_eq!(delays[..6], [15, 30, 60, 120, 240, 300]);
        assert_eq!(delays[39], 300);
        assert_eq!(crash(Some(SHORT_SERVICE)), RESTART_FLOOR);
    }
}
