//! What the RPC layer needs of a fabric: the seam between `Endpoint` and libfabric or the in-memory network.
//!
//! A transport moves unordered buffers of at most [`crate::buffer::BUFFER_BYTES`] and reads and writes exposed memory
//! of peers. It never blocks and never calls back: what happened is in the events of [`Transport::poll`].

use crate::buffer::Buffer;
use crate::types::Access;
use daos_common::{Error, Result};
use daos_wire::object::BulkDesc;
use std::os::fd::RawFd;
use std::time::Instant;

/// A peer as the transport addresses it.
pub(crate) type Route = u64;

/// What became of an attempt to post an operation.
pub(crate) enum Post<T> {
    /// Under way; an event will tell its end.
    Posted,
    /// No room or no connection yet: try again later.
    Again(T),
    /// It cannot be done.
    Failed(T, Error),
}

/// What happened.
pub(crate) enum Event {
    /// A buffer with messages came in.
    Received(Buffer),
    /// A buffer that was to be sent with `told` went out wrong.
    SendFailed(Buffer, Error),
    /// A read or write ended; its token.
    RmaDone(u64, Result<()>),
}

/// One read or write of contiguous memory on both sides.
pub(crate) struct Segment<'a> {
    pub(crate) write: bool,
    pub(crate) local: *mut u8,
    pub(crate) len: usize,
    /// The peer's region, and where in it.
    pub(crate) region: &'a BulkDesc,
    pub(crate) offset: u64,
    /// The descriptors that follow it: they may hold its raw key.
    pub(crate) behind: &'a [BulkDesc],
}

/// Memory that is open to peers.
pub(crate) struct Exposure {
    /// What peers reach it by, as one byte string.
    pub(crate) descriptors: Vec<BulkDesc>,
    pub(crate) held: Box<dyn Held>,
}

/// Keeps memory open to peers until it is dropped.
pub(crate) trait Held {
    /// The peer has finished: puts what it has written in place, if it isn't there yet.
    fn complete(&mut self) {}
}

/// What is known about a peer that cannot be reached over the fabric.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(crate) enum Reach {
    /// Something listens at its address.
    Listening,
    /// Nothing does.
    Refused,
    /// There is no way to its host.
    NoRoute,
    /// Not known (yet).
    Unknown,
}

/// A fabric.
pub(crate) trait Transport {
    /// This endpoint's URI.
    fn uri(&self) -> &str;
    /// This endpoint's address, of a length that [`crate::wire::padded_address_len`] gives.
    fn address(&self) -> &[u8];
    /// The address in a URI.
    fn parse_uri(&self, uri: &str) -> Result<Vec<u8>>;
    /// A URI for an address.
    fn format_uri(&self, address: &[u8]) -> String;
    /// The route to an address.
    fn route(&self, address: &[u8]) -> Result<Route>;
    /// Frees a route that isn't used any more.
    fn forget(&self, _route: Route, _address: &[u8]) {}
    /// An empty buffer.
    fn buffer(&self) -> Buffer;
    /// Buffers in use by messages and operations.
    fn buffers_in_use(&self) -> usize;
    /// Sends a buffer of messages. With `told` it comes back if that fails later; else it may be sent without a
    /// completion.
    fn send(&self, route: Route, buffer: Buffer, told: bool) -> Post<Buffer>;
    /// Reads or writes; the memory stays valid until the event.
    ///
    /// # Safety
    /// `segment.local..+len` is valid, and unaliased for a read, until [`Event::RmaDone`].
    unsafe fn rma(&self, route: Route, segment: &Segment<'_>, token: u64) -> Post<()>;
    /// The longest segment.
    fn max_segment(&self) -> usize;
    /// Opens memory to peers until the returned value is dropped.
    ///
    /// # Safety
    /// The memory stays valid, and unaliased for remote writes, until then.
    unsafe fn expose(&self, regions: &[(*mut u8, usize)], access: Access) -> Result<Exposure>;
    /// Moves things on and adds what happened to `events`; how many operations ended, without events too.
    fn poll(&self, events: &mut Vec<Event>) -> usize;
    /// Descriptors that become readable when `poll` has something to do.
    fn fds(&self) -> Vec<RawFd>;
    /// Whether `poll` may have something to do though no descriptor says so: the provider has none.
    fn must_be_polled(&self) -> bool {
        false
    }
    /// Whether the descriptors can be trusted right now: nothing is left to poll.
    fn may_sleep(&self) -> bool;
    /// Whether anything is at a peer's address, asked by another way than the fabric.
    fn reach(&self, address: &[u8]) -> Reach;
    /// Whether there is such a way.
    fn can_reach(&self) -> bool {
        true
    }
    /// Has connections to a host that nothing is heard of come back soon after it does.
    fn hurry(&self, _address: &[u8]) {}
    /// Does a bounded step of what [`Transport::hurry`] has begun.
    fn check_liveness(&self) {}
    /// Ends connections to a peer at once.
    fn hang_up(&self, _address: &[u8]) {}
    /// Ends those of them that were begun here.
    fn disconnect(&self, _address: &[u8]) {}
    /// The time by which timeouts run.
    fn now(&self) -> Instant;
    /// In a simulated network: lets time pass to the next delivery, at most to `limit`; whether it did.
    fn pass_time(&self, _limit: Option<Instant>) -> bool {
        false
    }
}
