//! Peer liveness: detects peers that can't be reached, or are silent.
//!
//! What waits in a peer's queue is tried again each turn, in order. Peers that refuse connections are found ([`Core::check_liveness`]) and
//! their calls fail with UNREACH; a call that takes long is asked about (a probe), so that the death of a peer that owes an
//! answer is noticed too, and what was lost with a connection.
//!
//! A peer that is silent for [`HOLD_AFTER`] is *held*: nothing more is sent to it until its address is found to be there. A new
//! connection that is begun before that would be tried ever more seldom.

use crate::state::Core;
use crate::state::calls::Overdue;
use crate::state::peer::{PeerEntry, Waiting};
use crate::transport::Reach;
use daos_common::{Der, Error};
use std::rc::Rc;
use std::task::Waker;
use std::time::{Duration, Instant};

/// How often sending to a stuck peer is tried.
pub(crate) const RETRY_EVERY: Duration = Duration::from_millis(1);
/// A peer that owes an answer, has been asked about it and has been silent for this long may be cut off.
const HOLD_AFTER: Duration = Duration::from_secs(1);
/// So much of a time in which nobody looked at the endpoint counts as silence of its peers.
pub(crate) const ABSENCE_COUNTS: Duration = Duration::from_millis(250);
/// After this long without getting anything out to a peer, its address is checked.
const CHECK_AFTER: Duration = Duration::from_millis(20);
/// How often a stuck peer's address is checked again.
const CHECK_EVERY: Duration = Duration::from_millis(250);
/// How long nothing may get out to a peer before it counts as unreachable, whatever its address says.
const STUCK_LIMIT: Duration = Duration::from_secs(30);
/// The same for a server whose address can't be checked in another way.
const CONNECT_LIMIT: Duration = Duration::from_secs(5);

impl Core {
    /// Tries again what waits, whatever its time when there is new `room`; how much went out.
    pub(crate) fn retry_stuck(self: &Rc<Core>, room: bool) -> usize {
        let now = self.now();
        let mut went_out = 0;
        let stuck = self.stuck.take();
        let mut still = Vec::with_capacity(stuck.len());
        for peer in stuck {
            if room || peer.retry_at.get().is_none_or(|at| at <= now) {
                let some = self.retry_peer(&peer);
                went_out += some;
                if some > 0 {
                    peer.stuck_since.set(Some(now));
                    peer.checked_at.set(None);
                }
                // A connection that comes up is awaited eagerly, one that doesn't with patience.
                let since = peer.stuck_since.get().unwrap_or(now);
                let eager = now.saturating_duration_since(since) < 2 * RETRY_EVERY;
                peer.retry_at.set(if eager { None } else { Some(now + RETRY_EVERY) });
            }
            if peer.is_stuck() {
                still.push(peer);
            } else {
                peer.stuck_since.set(None);
            }
        }
        // Sending may have made others stuck in the meantime.
        self.stuck.borrow_mut().append(&mut still);
        went_out
    }

    fn retry_peer(self: &Rc<Core>, peer: &Rc<PeerEntry>) -> usize {
        if peer.held.get() {
            return 0;
        }
        let mut went_out = 0;
        loop {
            // The queue keeps its head while it is tried, so that the peer counts as stuck.
            let Some(head) = peer.waiting.borrow_mut().front_mut().map(std::mem::take) else { return went_out };
            let again = match head {
                Waiting::Batch(batch) => self.try_send(peer, batch).map(Waiting::Batch),
                Waiting::Rma(index) => (!self.post_segments_now(index)).then_some(Waiting::Rma(index)),
                Waiting::Nothing => None,
            };
            let mut waiting = peer.waiting.borrow_mut();
            match (again, waiting.front_mut()) {
                (Some(head), Some(front)) => {
                    *front = head;
                    return went_out;
                }
                (Some(head), None) => {
                    waiting.push_front(head);
                    return went_out;
                }
                (None, _) => {
                    waiting.pop_front();
                    went_out += 1;
                }
            }
        }
    }

    /// Timeouts, probes, checks of stuck peers.
    pub(crate) fn check_liveness(self: &Rc<Core>) -> usize {
        let now = self.now();
        let late = self.calls.borrow_mut().sweep(now);
        let mut happened = late.len();
        late.into_iter().for_each(Waker::wake);
        if *self.next_check.borrow() <= now {
            happened += self.check_peers(now);
            self.offers.borrow_mut().expire(now);
            self.transport.check_liveness();
            *self.next_check.borrow_mut() = now + CHECK_AFTER;
        }
        if self.peers.next_expiry().is_some_and(|at| at <= now) {
            self.peers.expire(&*self.transport, now);
        }
        happened
    }

    /// A program may compute for long while its operations are under way. Nobody asks about them then, and their data may not move: so
    /// that time counts neither as silence of peers nor towards timeouts.
    pub(crate) fn excuse_absence(&self, before: Instant, now: Instant) {
        let absence = now.saturating_duration_since(before.max(self.waiting_since.get()) + ABSENCE_COUNTS);
        if self.calls.borrow().waiting() == 0 || absence.is_zero() {
            return;
        }
        self.absence.set(self.absence.get() + absence);
        self.calls.borrow_mut().extend(absence, now);
        self.offers.borrow_mut().extend(absence);
        for peer in self.called.borrow().iter() {
            peer.heard_at.set(now.min(peer.heard_at.get() + absence));
            peer.stuck_since.set(peer.stuck_since.get().map(|since| now.min(since + absence)));
        }
    }

    /// Checks stuck peers, asks about calls that take long, and holds silent peers; how many were given up.
    fn check_peers(self: &Rc<Core>, now: Instant) -> usize {
        let mut gone = 0;
        let stuck: Vec<Rc<PeerEntry>> = self.stuck.borrow().clone();
        for peer in stuck {
            gone += usize::from(self.check_stuck(&peer, now));
        }
        self.called.borrow_mut().retain(|peer| {
            peer.is_called.set(peer.calls.get() > 0);
            peer.is_called.get()
        });
        if self.calls.borrow().waiting() == 0 {
            return gone;
        }
        for peer in self.called.borrow().iter() {
            let silence = peer.silence(now).min(now.saturating_duration_since(peer.found_at.get()));
            if silence >= HOLD_AFTER && self.transport.can_reach() && !peer.held.replace(true) {
                self.transport.hurry(&peer.address);
            }
        }
        let late = self.calls.borrow_mut().overdue(now);
        for Overdue { ask, peer, waker } in late {
            if let Some(id) = ask {
                self.send_probe(&peer, id);
            }
            waker.into_iter().for_each(Waker::wake);
        }
        gone
    }

    /// Looks whether anything is at the address of a peer that nothing goes out to; whether it was given up.
    fn check_stuck(self: &Rc<Core>, peer: &Rc<PeerEntry>, now: Instant) -> bool {
        let Some(since) = peer.stuck_since.get() else { return false };
        let stuck_for = now.saturating_duration_since(since);
        // A peer that is called is a server, which always polls: if nothing gets out to it, it is gone or has another address.
        let is_blind = peer.calls.get() > 0 && !self.transport.can_reach();
        if stuck_for >= if is_blind { CONNECT_LIMIT } else { STUCK_LIMIT } && !peer.held.get() {
            self.peer_gone(peer, "nothing can be sent to it");
            return true;
        }
        let due = peer.checked_at.get().is_none_or(|at| now.saturating_duration_since(at) >= CHECK_EVERY);
        if stuck_for < CHECK_AFTER || !due {
            return false;
        }
        match self.transport.reach(&peer.address) {
            Reach::Listening => {
                peer.checked_at.set(Some(now));
                peer.found_at.set(now);
                if peer.held.replace(false) {
                    // What waited for it has only now a way to go.
                    peer.stuck_since.set(Some(now));
                }
            }
            // One that is only cut off comes back.
            Reach::NoRoute if peer.held.get() => {}
            Reach::Refused | Reach::NoRoute => {
                self.peer_gone(peer, "it refuses connections");
                return true;
            }
            Reach::Unknown => {}
        }
        false
    }

    /// Fails all that waits for a peer.
    pub(crate) fn peer_gone(self: &Rc<Core>, peer: &Rc<PeerEntry>, why: &str) {
        let error = Error::new(Der::UNREACH, format!("{} cannot be reached: {why}", peer.uri));
        drop(peer.open.take());
        let waiting = peer.waiting.take();
        for waiting in waiting {
            match waiting {
                // The calls among them end below.
                Waiting::Batch(_) => {}
                Waiting::Rma(index) => self.fail_rma(index, &error),
                Waiting::Nothing => {}
            }
        }
        peer.stuck_since.set(None);
        peer.held.set(false);
        self.stuck.borrow_mut().retain(|other| !Rc::ptr_eq(other, peer));
        let wakers = self.calls.borrow_mut().fail_peer(peer, &error);
        wakers.into_iter().for_each(Waker::wake);
    }
}
