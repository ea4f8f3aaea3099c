//! The table of an endpoint's peers: one is added when it is named or heard, and forgotten when it has been idle and nobody holds it.
//!
//! Every request has its sender's address in it, so a client that was forgotten loses nothing. The table is walked only every
//! [`FORGET_EVERY`], a slice at a time, and not at all while every peer is held.

use crate::state::peer::PeerEntry;
use crate::transport::Transport;
use std::cell::{Cell, RefCell};
use std::collections::BTreeMap;
use std::ops::Bound;
use std::rc::Rc;
use std::time::{Duration, Instant};

/// Silence after which a peer that nobody holds is forgotten.
const IDLE: Duration = Duration::from_secs(10);
/// Between walks over the table.
const FORGET_EVERY: Duration = Duration::from_secs(5);
/// Peers of one slice, and the time between two.
const SLICE: usize = 32;
const SLICE_EVERY: Duration = Duration::from_millis(2);

/// The peers of an endpoint, by address.
#[derive(Default)]
pub(crate) struct PeerTable {
    // Ordered, so that what is done for each peer is done in the same order in every run.
    by_address: RefCell<BTreeMap<Vec<u8>, Rc<PeerEntry>>>,
    /// When to look next for peers to forget; `None` while all are held by somebody.
    next_expiry: Cell<Option<Instant>>,
    walk: RefCell<Walk>,
}

/// How far a walk over the table is.
#[derive(Default)]
struct Walk {
    /// The last address that was looked at.
    after: Option<Vec<u8>>,
    /// Some peer may have to be forgotten by the next walk.
    has_candidates: bool,
}

impl PeerTable {
    pub(crate) fn get(&self, address: &[u8]) -> Option<Rc<PeerEntry>> {
        self.by_address.borrow().get(address).cloned()
    }

    pub(crate) fn insert(&self, peer: Rc<PeerEntry>) {
        self.by_address.borrow_mut().insert(peer.address.clone(), peer);
    }

    pub(crate) fn len(&self) -> usize {
        self.by_address.borrow().len()
    }

    /// Makes sure that a walk follows, since a peer may become idle.
    pub(crate) fn schedule_expiry(&self, now: Instant) {
        self.walk.borrow_mut().has_candidates = true;
        self.next_expiry.set(self.next_expiry.get().or(Some(now + FORGET_EVERY)));
    }

    /// When [`PeerTable::expire`] is due.
    pub(crate) fn next_expiry(&self) -> Option<Instant> {
        self.next_expiry.get()
    }

    /// Forgets the idle peers of the next slice of the table, and frees their routes.
    pub(crate) fn expire(&self, transport: &dyn Transport, now: Instant) {
        let (mut walk, mut peers) = (self.walk.borrow_mut(), self.by_address.borrow_mut());
        let from = walk.after.take().map_or(Bound::Unbounded, Bound::Excluded);
        let slice: Vec<_> = peers.range((from, Bound::Unbounded)).take(SLICE).map(|(_, peer)| peer.clone()).collect();
        for peer in &slice {
            let is_idle = now.saturating_duration_since(peer.heard_at.get()) >= IDLE;
            // The table and the slice.
            if is_idle && Rc::strong_count(peer) == 2 {
                peers.remove(&peer.address);
                transport.forget(peer.route, &peer.address);
            } else {
                walk.has_candidates |= !is_idle || peer.transfers.get() > 0 || peer.is_stuck();
            }
        }
        walk.after = slice.last().filter(|_| slice.len() == SLICE).map(|peer| peer.address.clone());
        self.next_expiry.set(match walk.after {
            Some(_) => Some(now + SLICE_EVERY),
            None => std::mem::take(&mut walk.has_candidates).then_some(now + FORGET_EVERY),
        });
    }
}
