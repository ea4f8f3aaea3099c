//! `daos_engine`: the process that stores. Targets, each a thread with its own fabric context, store and share of every
//! pool; one service thread for pools, containers and management; dRPC to daos_server.
//!
//! | thread | does |
//! |---|---|
//! | `main` | starts the others, waits for signals and ends |
//! | `service` | [`service`]: context 0; [`pool`] services; calls of daos_server |
//! | `target-<i>` | [`daos_datapath`]: context 1 + i; object requests, transactions |
//! | `drpc-listen` | [`drpc::listener`]: the socket that daos_server calls |
//! | `drpc-call-<i>` | [`drpc::client`]: calls to daos_server |
//! | `watch` | [`watch`]: signals, and the parent's end |
//!
//! Threads share nothing on the data path; they talk by posted jobs ([`daos_datapath::mailbox`]). A panic in any of them ends the
//! process: half an engine is worse than none, and recovery is the same as after a kill.
//!
//! It never calls the client library, and does no placement: a shard comes to the target that the client computed.

pub mod cli;
mod cores;
pub mod drpc;
pub mod engine;
pub mod environment;
pub mod logging;
pub mod pool;
pub mod service;
pub mod watch;
