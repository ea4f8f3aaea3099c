//! Raft for the pool service and the system database: openraft, with the policy that both add to it.
//!
//! - **Pre-vote** ([`Node::start`]): a rejoining replica must not raise the term and depose a healthy leader.
//! - **Guarded proposals** ([`Applied::advance`]): a proposal takes effect only on the version that it was derived from.
//! - **Membership change** ([`Node::change_voters`]): by joint consensus, which a new leader finishes before it starts another.
//! - **Write-behind** ([`Flushes`]): heartbeats don't wait for a slow disk, and a leader whose disk hangs gives way.
//! - **Bounded appends** ([`MESSAGE_BYTES`]), whose late answers still count.
//!
//! Storage ([`LogStore`], [`StateMachine`]), transport ([`Transport`]), tasks and time ([`Executor`]) are traits, so the same code runs
//! in an engine, in `daos_server` and in the simulator. This crate does no I/O and defines no encoding.

mod flushes;
mod log;
mod machine;
mod message;
mod network;
mod node;
mod runtime;
mod types;
mod watch;

pub use flushes::{Flushes, Ticket};
pub use log::{LogContent, LogStore, MESSAGE_BYTES};
pub use machine::{Applied, AsyncStateMachine, StateMachine};
pub use message::{AppendRequest, Message, Reply, SnapshotReply, VoteRequest};
pub use network::Transport;
pub use node::{Node, Settings};
pub use runtime::Executor;
pub use types::{Entry, Guarded, Leader, LogId, Members, Payload, Snapshot, SnapshotMeta, Types, Vote};
