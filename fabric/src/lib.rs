//! RPC and bulk transfer over libfabric, and the single-threaded runtime that drives them.
//!
//! Called by `daos_engine` (one [`Runtime`] per target thread) and the client library (one per progress context).
//! Knows nothing of pools or objects: a request is a number, a body and a payload.
//!
//! # Rooms
//! | file | what |
//! |---|---|
//! | `endpoint.rs`, `calls.rs`, `peer.rs`, `rma.rs` | calls and answers, bulk transfer |
//! | `auth.rs` | requests that prove a shared secret |
//! | `tending.rs` | peers that nothing gets out to, or that are silent |
//! | `wire.rs` | the header of a message, as a table |
//! | `packs.rs` | messages that go out together |
//! | `transport.rs` | the seam below: what the layers above need of a fabric |
//! | `ofi/` | libfabric as a transport; `ofi/names.rs` says which provider a name means, `ofi/library.rs` from which libfabric |
//! | `memory.rs` | a network in memory as a transport, with virtual time: [`MemoryNetwork`] |
//! | `runtime.rs`, `timers.rs`, `wake.rs` | executor, timers, when to spin and when to sleep |
//! | [`bench`] | what the fabric itself can do, to hold others against |
//!
//! # Size of messages
//! Up to 36 KiB (with the header) a message is one send. A longer one, up to 256 MiB, is sent as a note, and its
//! receiver reads it by RMA; callers see no difference. Large data is better moved by [`Endpoint::expose`] and
//! [`Endpoint::rma_read`], without a copy.
//!
//! # Dead peers
//! Over TCP, a peer whose address refuses connections is UNREACH within about 20 ms of the first failed send; over other providers, after 5 s.
//! A peer is asked about every
//! call that takes longer than half a second: so its death is noticed, that another process has taken its address, and that the
//! request or its answer was lost with a connection (NOREPLY). One that is merely silent runs into the call's timeout; who
//! calls can look at [`Endpoint::silence`] and give it up before.
//!
//! # Limits
//! libfabric's messages about what goes wrong go to stderr only if `FI_LOG_LEVEL` is set (to `warn`, `info` or
//! `debug`; it knows no `none`).

mod auth;
pub mod bench;
mod buffer;
mod calls;
mod endpoint;
mod face;
mod launched;
mod long;
mod memory;
mod message;
mod ofi;
mod packs;
mod peer;
mod peers;
mod rma;
mod runtime;
mod tending;
mod timers;
mod transport;
mod wake;
mod wire;

pub use async_executor::Task;
pub use auth::Trust;
pub use endpoint::Endpoint;
pub use face::{Access, Exposed, FabricConfig, Incoming, Poller, Reply, Request, Statistics};
pub use memory::{MemoryConfig, MemoryNetwork, Traffic};
pub use message::Message;
pub use ofi::{Offer, canonical_provider, offers};
pub use peer::Peer;
pub use runtime::Runtime;
pub use wake::RemoteWaker;

/// Random bits from the kernel: new in a forked process too.
pub(crate) fn random_u64() -> u64 {
    let mut bytes = [0u8; 8];
    // SAFETY: room for 8 bytes; so few are never delivered in part once the kernel's pool is up.
    let got = unsafe { libc::getrandom(bytes.as_mut_ptr().cast(), bytes.len(), 0) };
    if got == 8 {
        return u64::from_ne_bytes(bytes);
    }
    // No entropy call (a seccomp filter): time and process tell processes apart.
    let since = std::time::SystemTime::now().duration_since(std::time::UNIX_EPOCH).unwrap_or_default();
    (since.as_nanos() as u64) ^ (u64::from(std::process::id()) << 40)
}
