//! `daos_engine`: the process that stores. Targets, each a thread with its own fabric context, store and shard of every
//! pool; one service thread for pools, containers and management; dRPC to daos_server.
//!
//! | thread | does |
//! |---|---|
//! | `main` | starts the others, waits for signals and ends |
//! | `service` | [`dispatch`]: context 0; [`pool`] services; calls of daos_server |
//! | `service-io` | [`node::service_disk`]: file I/O of the service thread; one for each replica of a pool service |
//! | `target-<i>` | [`daos_datapath`]: context 1 + i; object requests, transactions |
//! | `drpc-listen` | [`crate::mgmt::listener`]: the socket that daos_server calls |
//! | `drpc-call-<i>` | [`crate::node::server_client`]: calls to daos_server |
//! | `watch` | [`process::watch`]: signals, and the parent's end |
//!
//! Threads share nothing on the data path; they talk by posted jobs ([`daos_datapath::runtime::mailbox`]). A panic in any of them ends the
//! process: half an engine is worse than none, and recovery is the same as after a kill.
//!
//! `README.md` beside this crate has its design and layers. It never calls the client library. A request comes to the target that the client
//! has computed; only background work, such as a rebuild, computes placement here.

pub mod container;
pub mod dispatch;
pub mod engine;
pub mod membership;
pub mod mgmt;
pub mod node;
pub mod pool;
pub mod pool_db;
pub mod pool_map;
pub mod process;
pub mod rsvc;
pub mod service;
pub mod shards;
