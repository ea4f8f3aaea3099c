//! One turn of an endpoint: flush, poll the transport, handle its events, then retries and timeouts.

use crate::rpc::liveness::{ABSENCE_COUNTS, RETRY_EVERY};
use crate::state::{Core, WRITTEN_PER_TURN};
use crate::timers::earlier;
use crate::transport::Event;
use std::rc::Rc;
use std::time::Instant;

impl Core {
    pub(crate) fn progress(self: &Rc<Core>) -> usize {
        self.flush();
        self.offered.set(0);
        let mut events = self.events.take();
        let ended = self.transport.poll(&mut events);
        // That a message has gone out gives nobody anything to do.
        let mut happened = events.len();
        let now = self.now();
        let before = self.looked_at.replace(now);
        if now > before + ABSENCE_COUNTS {
            self.excuse_absence(before, now);
        }
        if !events.is_empty() {
            events.drain(..).for_each(|event| match event {
                Event::Received(buffer) => self.received(buffer),
                Event::SendFailed(buffer, error) => self.not_sent(&buffer, &error),
                Event::RmaDone(token, result) => self.segment_done(token as usize, result),
            });
        }
        self.events.replace(events);
        if self.written.replace(0) >= WRITTEN_PER_TURN && self.has_incoming() {
            self.wake_acceptors();
        }
        if !self.stuck.borrow().is_empty() {
            happened += self.retry_stuck(ended > 0);
        }
        if self.next_deadline().is_some_and(|deadline| deadline <= now) {
            happened += self.check_liveness();
        }
        happened
    }

    /// When `progress` has something to do even if nothing arrives.
    pub(crate) fn next_deadline(&self) -> Option<Instant> {
        let (sweep, waiting) = {
            let calls = self.calls.borrow();
            (calls.next_sweep(), calls.waiting())
        };
        let check_liveness = *self.next_check.borrow();
        let stuck = !self.stuck.borrow().is_empty();
        let busy = waiting > 0 || stuck || !self.offers.borrow().is_empty();
        let retry = stuck.then(|| self.now() + RETRY_EVERY);
        earlier(earlier(sweep, busy.then_some(check_liveness)), earlier(retry, self.peers.next_expiry()))
    }
}
