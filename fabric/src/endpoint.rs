//! The endpoint: calls and answers, matched by id, over a [`Transport`].
//!
//! Sending tries at once; what the provider refuses for lack of room or connection waits in its peer's queue ([`crate::liveness`]).

use crate::auth::{AUTHENTICATED, Keys};
use crate::buffer::{BUFFER_BYTES, Buffer};
use crate::calls::{Call, Calls};
use crate::liveness::ABSENCE_COUNTS;
use crate::long::{Offered, check_length};
use crate::message::{Content, Message};
use crate::ofi::transport::OfiTransport;
use crate::peer::{Peer, PeerEntry, Waiting};
use crate::rma::{AtEnd, Direction, Rma, RmaTable};
use crate::timers::earlier;
use crate::transport::{Event, Transport};
use crate::types::{Access, Answer, Exposed, FabricConfig, Incoming, Reply, Request, Statistics};
use crate::wire::{HEADER_BYTES, Header, MessageKind, UNKNOWN_CALL};
use daos_common::{Der, Error, Result};
use daos_wire::object::BulkDesc;
use daos_wire::{OLDEST, VERSION};
use rustc_hash::FxHashSet;
use std::cell::{Cell, RefCell};
use std::collections::{BTreeMap, HashMap, VecDeque};
use std::future::Future;
use std::os::fd::RawFd;
use std::pin::Pin;
use std::rc::Rc;
use std::task::{Context, Poll, Waker};
use std::time::{Duration, Instant};

/// How often sending to a stuck peer is tried.
pub(crate) const RETRY_EVERY: Duration = Duration::from_millis(1);
/// With more buffers than this in use, received messages are copied out so that few small ones don't pin much memory.
const COPY_OUT_ABOVE: usize = 1024;
/// A provider may copy what is written while the call lasts. After so many bytes what has come is looked at before the next
/// request is begun: else a peer that asks for much gets all answers at once, and waits while it checks the data of all.
pub(crate) const WRITTEN_PER_TURN: usize = 256 << 10;
/// A provider may serve peers' reads only while it is polled. So it is polled after requests that offer so many bytes: else the data of
/// a row of writes waits until the checksums of all are made, while the peer is idle and the data leaves the cache.
const OFFERED_PER_LOOK: usize = 1 << 20;

/// One endpoint: sends and receives requests, moves memory. Cheap to clone; not `Send`.
#[derive(Clone)]
pub struct Endpoint {
    pub(crate) core: Rc<Core>,
}

/// The state of an endpoint.
pub(crate) struct Core {
    // Offers are registrations of the transport.
    pub(crate) offers: RefCell<HashMap<u64, Offered>>,
    pub(crate) next_offer: Cell<u64>,
    pub(crate) calls: RefCell<Calls>,
    pub(crate) rma: RefCell<RmaTable>,
    incoming: RefCell<VecDeque<Queued>>,
    acceptors: RefCell<Vec<Waker>>,
    /// Requests are accepted here.
    pub(crate) accepts: Cell<bool>,
    /// Bytes written to peers' memory since the last look at what has come.
    pub(crate) written: Cell<usize>,
    /// Bytes opened for peers to read since then.
    offered: Cell<usize>,
    // Ordered, so that what is done for each peer is done in the same order in every run.
    pub(crate) peers: RefCell<BTreeMap<Vec<u8>, Rc<PeerEntry>>>,
    /// Those that calls wait for, and maybe others.
    pub(crate) called: RefCell<Vec<Rc<PeerEntry>>>,
    /// When to look next for peers to forget; `None` while all are held by somebody.
    pub(crate) next_forgetting: Cell<Option<Instant>>,
    pub(crate) walk: RefCell<crate::peers::Walk>,
    /// Time in which calls waited and nobody looked at the endpoint, and when calls last began to wait.
    pub(crate) absence: Cell<Duration>,
    pub(crate) waiting_since: Cell<Instant>,
    /// More is about to be sent.
    pub(crate) gathers: Cell<bool>,
    /// Those with an open batch, and maybe others.
    pub(crate) outgoing: RefCell<Vec<Rc<PeerEntry>>>,
    pub(crate) stuck: RefCell<Vec<Rc<PeerEntry>>>,
    events: RefCell<Vec<Event>>,
    pub(crate) statistics: RefCell<Statistics>,
    /// Requests that have come and are not answered: the asker's instance, the call.
    pub(crate) owed: RefCell<FxHashSet<(u64, u64)>>,
    instance: u64,
    pub(crate) keys: Keys,
    pub(crate) next_check: RefCell<Instant>,
    /// When the last look at what has come ended: a turn reads the clock once.
    pub(crate) looked_at: Cell<Instant>,
    pub(crate) transport: Box<dyn Transport>,
}

/// A request that nobody has accepted yet.
struct Queued {
    opcode: u16,
    id: u64,
    instance: u64,
    peer: Rc<PeerEntry>,
    message: Message,
    is_trusted: bool,
}

impl Endpoint {
    /// Opens an endpoint.
    ///
    /// # Errors
    /// `INVAL`: unknown provider or interface; `BUSY`: the port is taken; `NOMEM`; `HG`: libfabric cannot.
    pub fn open(config: &FabricConfig) -> Result<Endpoint> {
        let endpoint = Endpoint::over(Box::new(OfiTransport::open(config)?));
        endpoint.core.keys.is_enforced.set(config.starts_closed);
        Ok(endpoint)
    }

    pub(crate) fn over(transport: Box<dyn Transport>) -> Endpoint {
        let core = Core {
            offers: RefCell::default(),
            next_offer: Cell::new(crate::random_u64()),
            calls: RefCell::new(Calls::new(crate::random_u64())),
            rma: RefCell::default(),
            incoming: RefCell::default(),
            acceptors: RefCell::default(),
            accepts: Cell::new(false),
            written: Cell::new(0),
            offered: Cell::new(0),
            peers: RefCell::default(),
            called: RefCell::default(),
            next_forgetting: Cell::new(None),
            walk: RefCell::default(),
            absence: Cell::default(),
            waiting_since: Cell::new(transport.now()),
            gathers: Cell::new(false),
            outgoing: RefCell::default(),
            stuck: RefCell::default(),
            events: RefCell::default(),
            statistics: RefCell::default(),
            owed: RefCell::default(),
            instance: crate::random_u64().max(1),
            keys: Keys::default(),
            next_check: RefCell::new(transport.now()),
            looked_at: Cell::new(transport.now()),
            transport,
        };
        Endpoint { core: Rc::new(core) }
    }

    /// `provider://host:port`, to give to peers.
    pub fn uri(&self) -> String {
        self.core.transport.uri().to_owned()
    }

    /// Resolves a peer's URI; cached.
    ///
    /// # Errors
    /// `INVAL`: not a URI of this provider; `UNREACH`.
    pub fn peer(&self, uri: &str) -> Result<Peer> {
        let address = self.core.transport.parse_uri(uri)?;
        Ok(Peer { entry: self.core.peer_at(&address)? })
    }

    /// Takes note that the process at a URI has been replaced: otherwise the first call to the new one would only find that
    /// out, and fail.
    pub fn expect_another(&self, uri: &str) {
        let address = self.core.transport.parse_uri(uri);
        let known = address.ok().and_then(|address| self.core.peers.borrow().get(&address).cloned());
        match known {
            // Its answer ends the calls to the former one.
            Some(peer) if peer.calls.get() > 0 => self.core.send_bare(&peer, MessageKind::Probe, (0, 0)),
            Some(peer) => peer.instance.set(0),
            None => {}
        }
    }

    /// Sends a request and waits for its reply. Dropping the future forgets the reply. While it waits long its task is woken now
    /// and then. After much memory was opened for reading, this also does what [`Endpoint::progress`] does.
    ///
    /// # Errors
    /// The status the peer answered with its message; `TIMEDOUT`; `UNREACH`: the peer is gone; `OVERFLOW`: the message
    /// is longer than 256 MiB.
    pub fn call(&self, peer: &Peer, request: Request<'_>) -> impl Future<Output = Result<Reply>> + use<> {
        Call::new(self.core.clone(), self.core.start_call(&peer.entry, &request))
    }

    /// The next request, in order of arrival.
    pub fn accept(&self) -> impl Future<Output = Incoming> + 'static {
        Accept { core: self.core.clone() }
    }

    /// Opens `regions` of this process's memory to peers, as one byte string. What a peer writes may be there only after
    /// [`Exposed::complete`].
    ///
    /// # Errors
    /// `NOMEM`, `HG`: the provider cannot register the memory.
    ///
    /// # Safety
    /// The regions stay valid, and for `RemoteWrite` unaliased, until the `Exposed` is dropped.
    pub unsafe fn expose(&self, regions: &[(*mut u8, usize)], access: Access) -> Result<Exposed> {
        let offered = if access == Access::RemoteRead { regions.iter().map(|(_, len)| len).sum() } else { 0 };
        self.core.offered.set(self.core.offered.get().saturating_add(offered));
        if offered >= WRITTEN_PER_TURN {
            // The next request's checksums take longer to make than this one takes to go alone, and the peer can begin meanwhile.
            self.core.gathers.set(false);
        }
        // SAFETY: the caller's promise.
        let exposure = unsafe { self.core.transport.expose(regions, access) }?;
        Ok(Exposed { exposure, _core: self.core.clone() })
    }

    /// Reads `len` bytes of a peer's regions (as one byte string, from `offset`) to `local`.
    ///
    /// # Errors
    /// `INVAL`: outside the regions; `UNREACH`; `IO`.
    ///
    /// # Safety
    /// `local..local+len` stays valid and unaliased until the future completes; the future is not dropped before.
    pub unsafe fn rma_read(
        &self,
        peer: &Peer,
        remote: &[BulkDesc],
        offset: u64,
        local: *mut u8,
        len: usize,
    ) -> impl Future<Output = Result<()>> + 'static {
        // SAFETY: the caller's promise.
        let started = unsafe {
            let (memory, at_end) = ((local, len), AtEnd::Wake(None));
            self.core.start_rma(&peer.entry, remote, offset, memory, Direction::Read, at_end)
        };
        Rma::new(self.core.clone(), started)
    }

    /// Writes `len` bytes at `local` to a peer's regions.
    ///
    /// # Errors
    /// As `rma_read`.
    ///
    /// # Safety
    /// As `rma_read`, but `local` may be shared for reading.
    pub unsafe fn rma_write(
        &self,
        peer: &Peer,
        remote: &[BulkDesc],
        offset: u64,
        local: *const u8,
        len: usize,
    ) -> impl Future<Output = Result<()>> + 'static {
        // SAFETY: the caller's promise; a write only reads `local`.
        let started = unsafe {
            let (memory, at_end) = ((local.cast_mut(), len), AtEnd::Wake(None));
            self.core.start_rma(&peer.entry, remote, offset, memory, Direction::Write, at_end)
        };
        Rma::new(self.core.clone(), started)
    }

    /// How long a peer has owed an answer without a word, though it was asked; 0 if it owes none.
    pub fn silence(&self, peer: &Peer) -> Duration {
        peer.entry.silence(self.core.now())
    }

    /// How long in all calls have waited while nobody looked at this endpoint. That time doesn't count towards their timeouts.
    pub fn absence(&self) -> Duration {
        self.core.absence.get()
    }

    /// Number of peers that it knows.
    pub fn peers(&self) -> usize {
        self.core.peers.borrow().len()
    }

    /// Ends the connections to a peer that has been given up, so that it writes no more to memory that was open to it. The
    /// provider needs a moment to notice. Others on its host may lose messages, too: their calls fail or are sent again.
    pub fn hang_up(&self, peer: &Peer) {
        self.core.transport.hang_up(&peer.entry.address);
    }

    /// What this endpoint has counted.
    pub fn statistics(&self) -> Statistics {
        *self.core.statistics.borrow()
    }

    /// Has messages wait for those that follow, or sends what waits.
    pub(crate) fn gather(&self, more: bool) {
        self.core.gathers.set(more);
        if !more {
            self.core.flush();
        }
    }

    /// Moves things on without blocking: messages, completions, retries, timeouts. How much happened; 0 when idle. A
    /// [`crate::Runtime`] does this for its endpoint.
    pub fn progress(&self) -> usize {
        self.core.progress()
    }

    pub(crate) fn now(&self) -> Instant {
        self.core.now()
    }

    /// When it last looked at what has come.
    pub fn looked_at(&self) -> Instant {
        self.core.looked_at.get()
    }

    pub(crate) fn fds(&self) -> Vec<RawFd> {
        self.core.transport.fds()
    }

    pub(crate) fn must_be_polled(&self) -> bool {
        self.core.transport.must_be_polled()
    }

    /// Whether a call or a transfer is under way.
    pub(crate) fn awaits_answer(&self) -> bool {
        self.core.calls.borrow().waiting() > 0 || !self.core.rma.borrow().is_empty()
    }

    pub(crate) fn may_sleep(&self) -> bool {
        self.core.transport.may_sleep()
    }

    pub(crate) fn next_deadline(&self) -> Option<Instant> {
        self.core.next_deadline()
    }

    pub(crate) fn pass_time(&self, limit: Option<Instant>) -> bool {
        self.core.transport.pass_time(limit)
    }
}

/// Waits for a request.
struct Accept {
    core: Rc<Core>,
}

impl Future for Accept {
    type Output = Incoming;

    fn poll(self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<Incoming> {
        self.core.accepts.set(true);
        let next = (self.core.written.get() < WRITTEN_PER_TURN).then(|| self.core.incoming.borrow_mut().pop_front());
        let Some(queued) = next.flatten() else {
            let mut acceptors = self.core.acceptors.borrow_mut();
            if !acceptors.iter().any(|waker| waker.will_wake(context.waker())) {
                acceptors.push(context.waker().clone());
            }
            return Poll::Pending;
        };
        let Queued { opcode, id, instance, peer, message, is_trusted } = queued;
        let answer = Answer { core: self.core.clone(), peer: Peer { entry: peer }, id, instance, answered: false };
        Poll::Ready(Incoming { opcode, message, is_trusted, answer })
    }
}

impl Core {
    pub(crate) fn now(&self) -> Instant {
        self.transport.now()
    }

    /// Bytes of this endpoint's address.
    pub(crate) fn address_len(&self) -> u16 {
        self.transport.address().len() as u16
    }

    /// Whether requests wait to be accepted by somebody.
    pub(crate) fn has_incoming(&self) -> bool {
        self.accepts.get() && !self.incoming.borrow().is_empty()
    }

    fn start_call(self: &Rc<Core>, peer: &Rc<PeerEntry>, request: &Request<'_>) -> Result<u64> {
        let now = self.now();
        let deadline = now.checked_add(request.timeout).unwrap_or(now + Duration::from_secs(86_400));
        let id = self.calls.borrow_mut().start(peer, request.opcode, now, deadline);
        if peer.calls.get() == 1 {
            self.begin_waiting(peer, now);
        }
        let (opcode, address_len) = (request.opcode, self.address_len());
        let header = Header { opcode, address_len, ..self.header(MessageKind::Request, id, peer.instance.get()) };
        if let Err(error) = self.send(peer, header, &request.body, request.payload) {
            // The call's future finds the error.
            self.end_call(id, error);
        }
        if self.offered.get() >= OFFERED_PER_LOOK {
            self.progress();
        }
        Ok(id)
    }

    pub(crate) fn send_reply(
        self: &Rc<Core>,
        peer: &Peer,
        id: u64,
        instance: u64,
        status: i32,
        body: &[u8],
        payload: &[&[u8]],
    ) {
        let header = Header { status, ..self.header(MessageKind::Reply, id, instance) };
        let sent = self.send(&peer.entry, header, body, payload);
        self.check_reply(peer, (id, instance, status), sent);
    }

    /// Replies with a body and the payload behind it in one piece.
    pub(crate) fn send_reply_whole(
        self: &Rc<Core>,
        peer: &Peer,
        id: u64,
        instance: u64,
        content: Vec<u8>,
        body_len: usize,
    ) {
        if HEADER_BYTES + content.len() <= BUFFER_BYTES {
            let (body, payload) = content.split_at(body_len);
            return self.send_reply(peer, id, instance, 0, body, &[payload]);
        }
        let header = self.header(MessageKind::Reply, id, instance);
        let sent = self.send_offer(&peer.entry, header, content, body_len);
        self.check_reply(peer, (id, instance, 0), sent);
    }

    /// Who asked hears of it when the reply itself can't be sent.
    fn check_reply(self: &Rc<Core>, peer: &Peer, (id, instance, status): (u64, u64, i32), sent: Result<()>) {
        match sent {
            Ok(()) => {}
            Err(error) if status == 0 => {
                // This reply is short.
                self.send_reply(peer, id, instance, error.rc(), &daos_wire::encode_error(&error), &[]);
            }
            Err(error) => tracing::warn!(%error, "reply not sent"),
        }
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

    /// Sends a message with the next ones; a long one is offered to be pulled.
    fn send(self: &Rc<Core>, peer: &Rc<PeerEntry>, header: Header, body: &[u8], payload: &[&[u8]]) -> Result<()> {
        let payload_len: usize = payload.iter().map(|part| part.len()).sum();
        let content = body.len() + payload_len;
        if header.content_start() + content <= BUFFER_BYTES {
            let header = Header { body_len: body.len() as u32, payload_len: payload_len as u32, ..header };
            self.post(peer, &header, body, payload);
            return Ok(());
        }
        check_length(content)?;
        let mut whole = Vec::new();
        whole
            .try_reserve_exact(content)
            .map_err(|_| Error::new(Der::NOMEM, format!("no memory for a message of {content} bytes")))?;
        whole.extend_from_slice(body);
        payload.iter().for_each(|part| whole.extend_from_slice(part));
        self.send_offer(peer, header, whole, body.len())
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

    /// All of them: one that is dropped while woken must not keep a request from the others.
    fn wake_acceptors(&self) {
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

    /// When `progress` has something to do even if nothing arrives.
    fn next_deadline(&self) -> Option<Instant> {
        let (sweep, waiting) = {
            let calls = self.calls.borrow();
            (calls.next_sweep(), calls.waiting())
        };
        let check_liveness = *self.next_check.borrow();
        let stuck = !self.stuck.borrow().is_empty();
        let busy = waiting > 0 || stuck || !self.offers.borrow().is_empty();
        let retry = stuck.then(|| self.now() + RETRY_EVERY);
        earlier(earlier(sweep, busy.then_some(check_liveness)), earlier(retry, self.next_forgetting.get()))
    }

    fn received(self: &Rc<Core>, buffer: Buffer) {
        let len = buffer.bytes().len();
        match Header::first(buffer.bytes()) {
            Some(header) if header.message_len() == len => self.received_one(header, Content::Pooled(buffer), 0),
            Some(_) => {
                // What follows from each of them goes out together, too.
                self.gathers.set(true);
                let (buffer, mut at) = (Rc::new(buffer), 0);
                while at < len {
                    let Some(header) = Header::first(&buffer.bytes()[at..]) else { return self.malformed(len - at) };
                    let next = at + header.message_len();
                    self.received_one(header, Content::Shared(buffer.clone()), at);
                    at = next;
                }
            }
            None => self.malformed(len),
        }
    }

    fn malformed(&self, bytes: usize) {
        self.statistics.borrow_mut().malformed += 1;
        tracing::debug!(bytes, "malformed message dropped");
    }

    /// Acts on the message that begins at `at`.
    fn received_one(self: &Rc<Core>, header: Header, content: Content, at: usize) {
        self.statistics.borrow_mut().received += 1;
        let message = &content.bytes()[at..at + header.message_len()];
        let sender = match self.sender_of(&header, message) {
            Ok(sender) => sender,
            Err(counted) => {
                let mut statistics = self.statistics.borrow_mut();
                match counted {
                    Dropped::Malformed => statistics.malformed += 1,
                    Dropped::Stale => statistics.stale += 1,
                }
                return;
            }
        };
        sender.heard_at.set(self.looked_at.get());
        sender.protocol.set(header.protocol);
        match header.kind {
            MessageKind::Request => drop(self.owed.borrow_mut().insert((header.from, header.id))),
            MessageKind::Reply => self.calls.borrow_mut().answer_comes(header.id),
            _ => {}
        }
        if header.pull {
            return self.start_pull(sender, header.clone(), &message[header.content_start()..]);
        }
        let (body, payload) = (header.body_len as usize, header.payload_len as usize);
        let message = if self.transport.buffers_in_use() > COPY_OUT_ABOVE {
            Message::owned(message[header.content_start()..].to_vec(), body)
        } else {
            Message::received(content, at + header.content_start(), body, payload)
        };
        self.deliver(sender, header, message);
    }

    /// Who sent a message, if it is for us to act on.
    fn sender_of(self: &Rc<Core>, header: &Header, message: &[u8]) -> Result<Rc<PeerEntry>, Dropped> {
        match header.kind {
            MessageKind::Reply => {
                if header.to != self.instance {
                    return Err(Dropped::Stale);
                }
                let peer = self.calls.borrow_mut().waits_for(header.id, header.from).ok_or(Dropped::Stale)?;
                peer.instance.set(header.from);
                Ok(peer)
            }
            _ => self.addressed(header, message),
        }
    }

    /// The peer whose address is in a message. A new instance at a known address ends the calls to the former one.
    fn addressed(self: &Rc<Core>, header: &Header, message: &[u8]) -> Result<Rc<PeerEntry>, Dropped> {
        let address = message.get(HEADER_BYTES..header.content_start()).ok_or(Dropped::Malformed)?;
        if address.is_empty() {
            return Err(Dropped::Malformed);
        }
        let peer = self.peer_at(address).map_err(|_| Dropped::Malformed)?;
        let known = peer.instance.replace(header.from);
        if known != 0 && known != header.from {
            self.peer_gone(&peer, "it was restarted");
        }
        if header.to != 0 && header.to != self.instance && header.kind != MessageKind::Alive {
            // Meant for a former holder of this address: tell who is here now.
            self.send_bare(&peer, MessageKind::Alive, (0, 0));
            return Err(Dropped::Stale);
        }
        Ok(peer)
    }

    /// Sends a message without content, with our address.
    pub(crate) fn send_bare(self: &Rc<Core>, peer: &Rc<PeerEntry>, kind: MessageKind, (id, status): (u64, i32)) {
        let address_len = self.address_len();
        let header = Header { address_len, status, ..self.header(kind, id, peer.instance.get()) };
        self.post(peer, &header, &[], &[]);
    }

    pub(crate) fn deliver(self: &Rc<Core>, sender: Rc<PeerEntry>, header: Header, message: Message) {
        match header.kind {
            MessageKind::Reply => {
                let result = match header.status {
                    0 => Ok(Reply { message }),
                    status => Err(reply_error(status, &message, &sender.uri)),
                };
                let waker = self.calls.borrow_mut().finish(header.id, result);
                if let Some(waker) = waker {
                    waker.wake();
                }
            }
            MessageKind::Request if header.protocol < OLDEST || header.oldest > VERSION => {
                let what = format!(
                    "{} speaks versions {OLDEST} to {VERSION} of the protocol, the request is of versions {} to {}: \
                     upgrade the older side",
                    self.transport.uri(),
                    header.oldest,
                    header.protocol
                );
                let error = Error::new(Der::PROTO, what);
                let peer = Peer { entry: sender };
                Answer { core: self.clone(), peer, id: header.id, instance: header.from, answered: false }.fail(&error);
            }
            MessageKind::Request if header.opcode & AUTHENTICATED != 0 => {
                self.deliver_authenticated(sender, &header, message)
            }
            MessageKind::Request => self.queue(sender, &header, message, !self.keys.is_enforced.get()),
            MessageKind::Probe => {
                let is_known = header.id == 0 || self.owed.borrow().contains(&(header.from, header.id));
                self.send_bare(&sender, MessageKind::Alive, (header.id, if is_known { 0 } else { UNKNOWN_CALL }));
            }
            MessageKind::Release => drop(self.offers.borrow_mut().remove(&header.id)),
            MessageKind::Alive if header.status == UNKNOWN_CALL => {
                let waker = self.calls.borrow_mut().doubt(header.id);
                if let Some(waker) = waker {
                    waker.wake();
                }
            }
            MessageKind::Alive => {}
        }
    }

    fn deliver_authenticated(self: &Rc<Core>, sender: Rc<PeerEntry>, header: &Header, mut message: Message) {
        let answer = || {
            let peer = Peer { entry: sender.clone() };
            Answer { core: self.clone(), peer, id: header.id, instance: header.from, answered: false }
        };
        if header.opcode == AUTHENTICATED {
            return answer().send(0, &self.challenge(&sender), &[]);
        }
        match self.verify(&sender, header.opcode, &mut message) {
            Ok(is_trusted) => self.queue(sender, header, message, is_trusted),
            Err(error) => answer().fail(&error),
        }
    }

    #[inline]
    fn queue(&self, peer: Rc<PeerEntry>, header: &Header, message: Message, is_trusted: bool) {
        let (opcode, id, instance) = (header.opcode & !AUTHENTICATED, header.id, header.from);
        self.incoming.borrow_mut().push_back(Queued { opcode, id, instance, peer, message, is_trusted });
        self.wake_acceptors();
    }
}

/// Why a message is dropped.
enum Dropped {
    Malformed,
    Stale,
}

/// The error in a failed reply.
fn reply_error(status: i32, message: &Message, uri: &str) -> Error {
    let code = Der::from_number(status).unwrap_or(Der::MISC);
    daos_wire::decode_error(code, message.body()).unwrap_or_else(|| code.err(format!("{uri} answered {status}")))
}
