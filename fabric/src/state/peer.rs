//! Peers: who they are, how they are reached, and what waits to be sent to them.

use crate::buffer::Buffer;
use crate::state::auth::Session;
use crate::transport::Route;
use std::cell::{Cell, RefCell};
use std::collections::VecDeque;
use std::fmt;
use std::rc::Rc;
use std::time::{Duration, Instant};

/// A peer's address, resolved. Cheap to clone; belongs to the endpoint that made it.
#[derive(Clone)]
pub struct Peer {
    pub(crate) entry: Rc<PeerEntry>,
}

impl Peer {
    /// The peer's URI.
    pub fn uri(&self) -> &str {
        &self.entry.uri
    }

    /// Tells it from the other peers of its endpoint, as long as it is held.
    pub fn id(&self) -> usize {
        Rc::as_ptr(&self.entry) as usize
    }

    /// How long reads and writes of its memory have been under way without any progress; 0 if there are none. Over TCP they move only
    /// while the peer polls.
    pub fn stall(&self, now: Instant) -> Duration {
        match self.entry.transfers.get() {
            0 => Duration::ZERO,
            _ => now.saturating_duration_since(self.entry.moved_at.get()),
        }
    }

    /// The version of the protocol that it spoke when it was heard last; 0 before that.
    pub fn protocol(&self) -> u16 {
        self.entry.protocol.get()
    }
}

impl fmt::Debug for Peer {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "Peer({})", self.entry.uri)
    }
}

/// Messages, one behind the other.
pub(crate) struct Batch {
    pub(crate) buffer: Buffer,
    pub(crate) messages: u32,
    /// There are requests among them: who waits for an answer must hear that they didn't go out.
    pub(crate) has_requests: bool,
}

/// Something that waits for room or a connection.
#[derive(Default)]
pub(crate) enum Waiting {
    /// The place of what is being tried.
    #[default]
    Nothing,
    /// Messages.
    Batch(Batch),
    /// A read or write that has more segments to post: its number.
    Rma(usize),
}

/// The state of one peer.
pub(crate) struct PeerEntry {
    pub(crate) uri: String,
    pub(crate) address: Vec<u8>,
    pub(crate) route: Route,
    /// Its instance as last heard; 0: not known.
    pub(crate) instance: Cell<u64>,
    /// The version of the protocol that it speaks, as last heard; 0: not known.
    pub(crate) protocol: Cell<u16>,
    pub(crate) session: Session,
    /// Messages that go out with the next ones.
    pub(crate) open: RefCell<Option<Batch>>,
    /// In order; not empty exactly when the peer is in the endpoint's list of stuck peers.
    pub(crate) waiting: RefCell<VecDeque<Waiting>>,
    pub(crate) stuck_since: Cell<Option<Instant>>,
    pub(crate) retry_at: Cell<Option<Instant>>,
    pub(crate) checked_at: Cell<Option<Instant>>,
    /// Calls of ours that it has not answered.
    pub(crate) calls: Cell<u32>,
    /// It is in the endpoint's list of peers with calls.
    pub(crate) is_called: Cell<bool>,
    pub(crate) heard_at: Cell<Instant>,
    /// Reads and writes of its memory that are under way, and when the first began or a segment last ended.
    pub(crate) transfers: Cell<u32>,
    pub(crate) moved_at: Cell<Instant>,
    /// Nothing is sent to it until something is found at its address.
    pub(crate) held: Cell<bool>,
    /// When that was found last.
    pub(crate) found_at: Cell<Instant>,
}

impl PeerEntry {
    pub(crate) fn new(uri: String, address: Vec<u8>, route: Route, now: Instant) -> PeerEntry {
        PeerEntry {
            uri,
            address,
            route,
            instance: Cell::new(0),
            protocol: Cell::new(0),
            session: Session::default(),
            open: RefCell::default(),
            waiting: RefCell::default(),
            stuck_since: Cell::new(None),
            retry_at: Cell::new(None),
            checked_at: Cell::new(None),
            calls: Cell::new(0),
            is_called: Cell::new(false),
            heard_at: Cell::new(now),
            transfers: Cell::new(0),
            moved_at: Cell::new(now),
            held: Cell::new(false),
            found_at: Cell::new(now),
        }
    }

    /// Whether what is to be sent to it has to wait.
    pub(crate) fn is_stuck(&self) -> bool {
        !self.waiting.borrow().is_empty()
    }

    /// How long it has owed an answer without a word; 0 if it owes none.
    pub(crate) fn silence(&self, now: Instant) -> Duration {
        match self.calls.get() {
            0 => Duration::ZERO,
            _ => now.saturating_duration_since(self.heard_at.get()),
        }
    }
}
