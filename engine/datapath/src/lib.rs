//! The engine's data path: all that runs on a target's thread. Object requests ([`object`]), transactions ([`dtx`]), pool shards
//! with their rebuild, aggregation and scrubbing ([`target`]), and the storage below them ([`storage`], [`tier`]).
//!
//! `daos-engine` starts the targets and adds the service thread. This crate never imports it: what a target needs of that thread is
//! the trait [`service_link::ServiceLink`]. It is a crate of its own so that it can be optimised without the Raft, SWIM and
//! management code, which is the larger part of the engine.

pub mod access;
pub mod admission;
pub mod budget;
pub mod clock;
pub mod contact;
pub mod dtx;
pub mod faults;
pub mod mailbox;
pub mod object;
pub mod service_link;
pub mod storage;
pub mod target;
pub mod telemetry;
pub mod tier;
pub mod variables;
