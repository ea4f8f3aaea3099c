//! API types: what is configured, sent and received.

use crate::message::Message;
use std::os::fd::RawFd;
use std::time::Duration;

/// Which fabric to open.
#[derive(Clone, Debug, Default)]
pub struct FabricConfig {
    /// `ofi+tcp`, `ofi+verbs;ofi_rxm`, `ofi+shm`, ... ; see the crate's documentation for what `ofi+tcp` picks.
    pub provider: String,
    /// Network interface (`lo`, `eth0`); `None` lets the provider choose.
    pub interface: Option<String>,
    /// Fabric domain; `None` for the interface's.
    pub domain: Option<String>,
    /// Port to listen on; `None` for any.
    pub port: Option<u16>,
    /// Authorization key of `ofi+cxi`: `SVC_ID:VNI[:INDEX]`.
    pub auth_key: Option<String>,
    /// Whether `ofi_rxm` uses a shared receive context; `None` leaves that to the environment.
    pub shared_receives: Option<bool>,
    /// Nobody is trusted until [`crate::Endpoint::set_trust`] says whom; else everybody is.
    pub starts_closed: bool,
}

/// A request to send.
pub struct Request<'a> {
    /// Number of the operation (`daos_wire::Opcode`).
    pub opcode: u16,
    /// Encoded body.
    pub body: Vec<u8>,
    /// Raw bytes behind it, gathered in order; copied into the send buffer.
    pub payload: &'a [&'a [u8]],
    /// After this the call fails with TIMEDOUT.
    pub timeout: Duration,
}

/// A successful reply.
pub struct Reply {
    /// The body; decode it with `daos_wire::decode(reply.body())`.
    pub message: Message,
}

impl Reply {
    /// The encoded body.
    pub fn body(&self) -> &[u8] {
        self.message.body()
    }

    /// The bytes behind it.
    pub fn payload(&self) -> &[u8] {
        self.message.payload()
    }
}

/// Access of an exposed region.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Access {
    /// Peers may read it (update).
    RemoteRead,
    /// Peers may write it (fetch).
    RemoteWrite,
}

/// A source of completions beside the endpoint (io_uring), driven by the runtime.
pub trait Poller {
    /// Takes completions without blocking; how many it took.
    fn poll(&self) -> usize;
    /// Readable when `poll` would find something; `None`: must be polled.
    fn fd(&self) -> Option<RawFd>;
    /// Whether a completion is due soon, so that the runtime spins as for an answer.
    fn is_awaited(&self) -> bool {
        false
    }
    /// Whether one is due that won't make `fd` readable, so that the runtime sleeps only briefly.
    fn must_be_polled(&self) -> bool {
        false
    }
}

/// What an endpoint has counted since it was opened.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Default)]
pub struct Statistics {
    /// Messages sent (accepted by the provider), of every kind.
    pub sent: u64,
    /// Messages received and understood, of every kind.
    pub received: u64,
    /// Messages dropped because they were malformed or of an unknown version.
    pub malformed: u64,
    /// Well-formed messages dropped because nobody waits for them any more, or they were meant for a former holder of
    /// this address.
    pub stale: u64,
    /// Messages and RMA operations that had to wait for room or a connection.
    pub delayed: u64,
    /// Bytes read and written by RMA that this endpoint started.
    pub rma_bytes: u64,
}
