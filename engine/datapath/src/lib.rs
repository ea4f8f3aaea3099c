//! The engine's data path: all that runs on a target's thread. `engine/README.md` has its design and layers.
//!
//! `daos-engine` starts the targets and adds the service thread. This crate never imports it: what a target needs of that thread is
//! the trait [`xstream::service_link::ServiceLink`]. It is a crate of its own so that it can be optimised without the Raft, SWIM and
//! management code, which is the larger part of the engine.

pub mod background;
pub mod dispatch;
pub mod dtx;
mod files;
pub mod io;
pub mod object;
pub mod rebuild;
mod repair;
pub mod runtime;
pub mod shard;
pub mod storage;
pub mod telemetry;
pub mod xstream;
