//! The state of an endpoint: its tables, and [`Core`], which holds them with the transport.
//!
//! Nothing here sends or receives; [`crate::rpc`] does.

pub(crate) mod auth;
pub(crate) mod calls;
pub(crate) mod offers;
pub(crate) mod peer;
pub(crate) mod peers;
pub(crate) mod transfers;

use crate::message::Message;
use crate::random::random_u64;
use crate::state::auth::Keys;
use crate::state::calls::Calls;
use crate::state::offers::Offers;
use crate::state::peer::{PeerEntry, Waiting};
use crate::state::peers::PeerTable;
use crate::state::transfers::RmaTable;
use crate::transport::{Event, Transport};
use crate::types::Statistics;
use crate::wire::{Header, MessageKind};
use daos_common::{Error, Result};
use daos_wire::{OLDEST, VERSION};
use rustc_hash::FxHashSet;
use std::cell::{Cell, RefCell};
use std::collections::VecDeque;
use std::rc::Rc;
use std::task::Waker;
use std::time::{Duration, Instant};

/// A provider may copy what is written while the call lasts. After so many bytes what has come is looked at before the next
/// request is begun: else a peer that asks for much gets all answers at once, and waits while it checks the data of all.
pub(crate) const WRITTEN_PER_TURN: usize = 256 << 10;

/// The state of an endpoint.
pub(crate) struct Core {
    // Offers are registrations of the transport.
    pub(crate) offers: RefCell<Offers>,
    pub(crate) calls: RefCell<Calls>,
    pub(crate) rma: RefCell<RmaTable>,
    pub(crate) incoming: RefCell<VecDeque<Queued>>,
    pub(crate) acceptors: RefCell<Vec<Waker>>,
    /// Requests are accepted here.
    pub(crate) accepts: Cell<bool>,
    /// Bytes written to peers' memory since the last look at what has come.
    pub(crate) written: Cell<usize>,
    /// Bytes opened for peers to read since then.
    pub(crate) offered: Cell<usize>,
    pub(crate) peers: PeerTable,
    /// Those that calls wait for, and maybe others.
    pub(crate) called: RefCell<Vec<Rc<PeerEntry>>>,
    /// Time in which calls waited and nobody looked at the endpoint, and when calls last began to wait.
    pub(crate) absence: Cell<Duration>,
    pub(crate) waiting_since: Cell<Instant>,
    /// More is about to be sent.
    pub(crate) gathers: Cell<bool>,
    /// Those with an open batch, and maybe others.
    pub(crate) outgoing: RefCell<Vec<Rc<PeerEntry>>>,
    pub(crate) stuck: RefCell<Vec<Rc<PeerEntry>>>,
    pub(crate) events: RefCell<Vec<Event>>,
    pub(crate) statistics: RefCell<Statistics>,
    /// Requests that have come and are not answered.
    pub(crate) owed: RefCell<FxHashSet<CallId>>,
    pub(crate) instance: u64,
    pub(crate) keys: Keys,
    pub(crate) next_check: RefCell<Instant>,
    /// When the last look at what has come ended: a turn reads the clock once.
    pub(crate) looked_at: Cell<Instant>,
    pub(crate) transport: Box<dyn Transport>,
}

/// A peer's call to this endpoint.
#[derive(Clone, Copy, PartialEq, Eq, Hash)]
pub(crate) struct CallId {
    /// The calling process.
    pub(crate) instance: u64,
    /// The call's id there.
    pub(crate) id: u64,
}

impl CallId {
    /// The call that a request or a probe is about.
    pub(crate) fn of(header: &Header) -> CallId {
        CallId { instance: header.from, id: header.id }
    }
}

/// A request that nobody has accepted yet.
pub(crate) struct Queued {
    pub(crate) opcode: u16,
    pub(crate) call: CallId,
    pub(crate) peer: Rc<PeerEntry>,
    pub(crate) message: Message,
    pub(crate) is_trusted: bool,
}

impl Core {
    pub(crate) fn new(transport: Box<dyn Transport>) -> Core {
        Core {
            offers: RefCell::new(Offers::new(random_u64())),
            calls: RefCell::new(Calls::new(random_u64())),
            rma: RefCell::default(),
            incoming: RefCell::default(),
            acceptors: RefCell::default(),
            accepts: Cell::new(false),
            written: Cell::new(0),
            offered: Cell::new(0),
            peers: PeerTable::default(),
            called: RefCell::default(),
            absence: Cell::default(),
            waiting_since: Cell::new(transport.now()),
            gathers: Cell::new(false),
            outgoing: RefCell::default(),
            stuck: RefCell::default(),
            events: RefCell::default(),
            statistics: RefCell::default(),
            owed: RefCell::default(),
            instance: random_u64().max(1),
            keys: Keys::default(),
            next_check: RefCell::new(transport.now()),
            looked_at: Cell::new(transport.now()),
            transport,
        }
    }

    pub(crate) fn now(&self) -> Instant {
        self.transport.now()
    }

    /// Bytes of this endpoint's address.
    pub(crate) fn address_len(&self) -> u16 {
        self.transport.address().len() as u16
    }

    pub(crate) fn header(&self, kind: MessageKind, id: u64, to: u64) -> Header {
        Header {
            kind,
            protocol: VERSION,
            oldest: OLDEST,
            opcode: 0,
            status: 0,
            pull: false,
            raw_key: false,
            address_len: 0,
            id,
            from: self.instance,
            to,
            body_len: 0,
            payload_len: 0,
        }
    }

    /// Whether requests wait to be accepted by somebody.
    pub(crate) fn has_incoming(&self) -> bool {
        self.accepts.get() && !self.incoming.borrow().is_empty()
    }

    /// The peer at an address.
    ///
    /// # Errors
    /// `INVAL`, `UNREACH`: the provider doesn't take the address.
    pub(crate) fn peer_at(&self, address: &[u8]) -> Result<Rc<PeerEntry>> {
        if let Some(peer) = self.peers.get(address) {
            return Ok(peer);
        }
        let route = self.transport.route(address)?;
        let (uri, now) = (self.transport.format_uri(address), self.now());
        let peer = Rc::new(PeerEntry::new(uri, address.to_vec(), route, now));
        self.peers.insert(peer.clone());
        // A pure client has no more peers than the system has targets.
        if self.accepts.get() {
            self.peers.schedule_expiry(now);
        }
        Ok(peer)
    }

    pub(crate) fn enqueue(&self, peer: &Rc<PeerEntry>, waiting: Waiting) {
        self.statistics.borrow_mut().delayed += 1;
        if !peer.is_stuck() {
            peer.stuck_since.set(Some(self.now()));
            peer.retry_at.set(None);
            peer.checked_at.set(None);
            self.stuck.borrow_mut().push(peer.clone());
        }
        peer.waiting.borrow_mut().push_back(waiting);
    }

    /// Ends a call that waits.
    pub(crate) fn end_call(&self, id: u64, error: Error) {
        let waker = self.calls.borrow_mut().finish(id, Err(error));
        if let Some(waker) = waker {
            waker.wake();
        }
    }

    /// All of them: one that is dropped while woken must not keep a request from the others.
    pub(crate) fn wake_acceptors(&self) {
        if self.acceptors.borrow().is_empty() {
            return;
        }
        let mut acceptors = self.acceptors.take();
        acceptors.drain(..).for_each(Waker::wake);
        let mut current = self.acceptors.borrow_mut();
        if current.is_empty() {
            // Its room is used again.
            *current = acceptors;
        }
    }

    /// Takes note of the first call that waits for a peer: its silence counts from now.
    pub(crate) fn begin_waiting(&self, peer: &Rc<PeerEntry>, now: Instant) {
        peer.heard_at.set(now);
        if !peer.is_called.replace(true) {
            self.called.borrow_mut().push(peer.clone());
        }
        if self.calls.borrow().waiting() == 1 {
            self.waiting_since.set(now);
        }
    }
}
