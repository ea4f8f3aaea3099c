//! The table of an endpoint's peers: one is added when it is named or heard, and forgotten when it has been idle and nobody holds it.
//!
//! Every request has its sender's address in it, so a client that was forgotten loses nothing. The table is walked only every
//! [`FORGET_EVERY`], a slice at a time, and not at all while every peer is held.

use crate::endpoint::Core;
use crate::peer::PeerEntry;
use daos_common::Result;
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

/// How far a walk over the table is.
#[derive(Default)]
pub(crate) struct Walk {
    /// The last address that was looked at.
    after: Option<Vec<u8>>,
    /// Some peer may have to be forgotten by the next walk.
    has_candidates: bool,
}

impl Core {
    /// The peer at an address.
    ///
    /// # Errors
    /// `INVAL`, `UNREACH`: the provider doesn't take the address.
    pub(crate) fn peer_at(&self, address: &[u8]) -> Result<Rc<PeerEntry>> {
        if let Some(entry) = self.peers.borrow().get(address) {
            return Ok(entry.clone());
        }
        let route = self.transport.route(address)?;
        let (uri, now) = (self.transport.format_uri(address), self.now());
        let entry = Rc::new(PeerEntry::new(uri, address.to_vec(), route, now));
        self.peers.borrow_mut().insert(address.to_vec(), entry.clone());
        // Who only asks has no more peers than the system has targets.
        if self.accepts.get() {
            self.walk.borrow_mut().has_candidates = true;
            self.next_forgetting.set(self.next_forgetting.get().or(Some(now + FORGET_EVERY)));
        }
        Ok(entry)
    }

    /// Forgets the idle peers of the next slice of the table.
    pub(crate) fn forget_peers(&self, now: Instant) {
        let (mut walk, mut peers) = (self.walk.borrow_mut(), self.peers.borrow_mut());
        let from = walk.after.take().map_or(Bound::Unbounded, Bound::Excluded);
        let slice: Vec<_> = peers.range((from, Bound::Unbounded)).take(SLICE).map(|(_, peer)| peer.clone()).collect();
        for peer in &slice {
            let is_idle = now.saturating_duration_since(peer.heard_at.get()) >= IDLE;
            // The table and the slice.
            if is_idle && Rc::strong_count(peer) == 2 {
                peers.remove(&peer.address);
                self.transport.forget(peer.route, &peer.address);
            } else {
                walk.has_candidates |= !is_idle || peer.transfers.get() > 0 || peer.is_stuck();
            }
        }
        walk.after = slice.last().filter(|_| slice.len() == SLICE).map(|peer| peer.address.clone());
        self.next_forgetting.set(match walk.after {
            Some(_) => Some(now + SLICE_EVERY),
            None => std::mem::take(&mut walk.has_candidates).then_some(now + FORGET_EVERY),
        });
    }
}
