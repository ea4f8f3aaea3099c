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

pub mod bench;
mod buffer;
mod endpoint;
mod launched;
mod memory;
mod message;
mod ofi;
mod random;
mod rpc;
mod runtime;
mod spin;
mod state;
mod timers;
mod transport;
mod types;
mod wake;
mod wire;

pub use async_executor::Task;
pub use endpoint::{Endpoint, Exposed};
pub use memory::{MemoryConfig, MemoryNetwork, Traffic};
pub use message::Message;
pub use ofi::names::canonical_provider;
pub use ofi::provider::{Offer, offers};
pub use rpc::incoming::Incoming;
pub use runtime::Runtime;
pub use state::auth::Trust;
pub use state::peer::Peer;
pub use types::{Access, FabricConfig, Poller, Reply, Request, Statistics};
pub use wake::RemoteWaker;
