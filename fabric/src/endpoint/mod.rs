//! The endpoint: the API for calls, requests and RMA over a [`Transport`].

mod futures;
mod handshake;

use crate::ofi::transport::OfiTransport;
use crate::rpc::incoming::Incoming;
use crate::state::peer::Peer;
use crate::state::transfers::{AtEnd, Direction, RmaRequest};
use crate::state::{Core, WRITTEN_PER_TURN};
use crate::transport::{Exposure, Transport};
use crate::types::{Access, FabricConfig, Reply, Request, Statistics};
use daos_common::Result;
use daos_wire::object::BulkDesc;
use futures::{Accept, Call, Rma};
use std::future::Future;
use std::os::fd::RawFd;
use std::rc::Rc;
use std::time::{Duration, Instant};

/// A provider may serve peers' reads only while it is polled. So it is polled after requests that offer so many bytes: else the data of
/// a row of writes waits until the checksums of all are made, while the peer is idle and the data leaves the cache.
const OFFERED_PER_LOOK: usize = 1 << 20;

/// One endpoint: sends and receives requests, moves memory. Cheap to clone; not `Send`.
#[derive(Clone)]
pub struct Endpoint {
    core: Rc<Core>,
}

/// Memory open to peers. Dropping it gives the transfer up: the memory may hold a part of what the peer has written, and gets no more
/// of it (over TCP: once the peer is [hung up](crate::Endpoint::hang_up) on).
pub struct Exposed {
    // Closed before the endpoint that it may be bound to.
    exposure: Exposure,
    _core: Rc<Core>,
}

impl Exposed {
    /// What the peer needs to reach the regions, in their order.
    pub fn descriptors(&self) -> Vec<BulkDesc> {
        self.exposure.descriptors.clone()
    }

    /// Closes it after the peer has answered: the memory then holds what the peer has written.
    pub fn complete(mut self) {
        self.exposure.held.complete();
    }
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
        Endpoint { core: Rc::new(Core::new(transport)) }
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
        let known = address.ok().and_then(|address| self.core.peers.get(&address));
        match known {
            // Its answer ends the calls to the former one.
            Some(peer) if peer.calls.get() > 0 => self.core.send_probe(&peer, 0),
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
        let id = self.core.start_call(&peer.entry, &request);
        if self.core.offered.get() >= OFFERED_PER_LOOK {
            self.core.progress();
        }
        Call::new(self.core.clone(), id)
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
        let request = RmaRequest { direction: Direction::Read, remote, offset, local, len };
        // SAFETY: the caller's promise.
        let started = unsafe { self.core.start_rma(&peer.entry, request, AtEnd::Wake(None)) };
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
        let request = RmaRequest { direction: Direction::Write, remote, offset, local: local.cast_mut(), len };
        // SAFETY: the caller's promise; a write only reads `local`.
        let started = unsafe { self.core.start_rma(&peer.entry, request, AtEnd::Wake(None)) };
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
        self.core.peers.len()
    }

    /// Ends the connections to a peer that has been given up, so that it writes no more to memory that was open to it. The
    /// provider needs a moment to notice. Others on its host may lose messages, too: their calls fail or are sent again.
    pub fn hang_up(&self, peer: &Peer) {
        self.core.transport.hang_up(&peer.entry.address);
    }

    /// Ends the connections that this process began to a peer; the next call makes a new one. No other peer is affected.
    pub fn disconnect(&self, peer: &Peer) {
        self.core.transport.disconnect(&peer.entry.address);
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
