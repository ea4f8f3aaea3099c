//! RPC and bulk transfer over libfabric, and the single-threaded runtime that drives them.
//!
//! Called by `daos_engine` (one [`Runtime`] per target thread) and the client library (one per progress context).
//! Knows nothing of pools or objects: a request is a number, a body and a payload.
//!
//! `README.md` beside this crate has its design.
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
mod batching;
pub mod bench;
mod buffer;
mod calls;
mod endpoint;
mod launched;
mod liveness;
mod long;
mod memory;
mod message;
mod ofi;
mod peer;
mod peers;
mod rma;
mod runtime;
mod timers;
mod transport;
mod types;
mod wake;
mod wire;

pub use async_executor::Task;
pub use auth::Trust;
pub use endpoint::Endpoint;
pub use memory::{MemoryConfig, MemoryNetwork, Traffic};
pub use message::Message;
pub use ofi::names::canonical_provider;
pub use ofi::provider::{Offer, offers};
pub use peer::Peer;
pub use runtime::Runtime;
pub use types::{Access, Exposed, FabricConfig, Incoming, Poller, Reply, Request, Statistics};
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
