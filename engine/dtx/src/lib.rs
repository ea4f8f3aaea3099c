//! The decisions of distributed transactions (DTX), as pure functions. `daos_wire::tx` describes the protocol.
//!
//! The data path gathers the facts, calls these functions and carries out what they return. Nothing here sends, stores, waits or reads
//! a clock, so a model checker can call them too.
//!
//! | module | decides |
//! |---|---|
//! | [`leader`] | the commit protocol, the leader's states, what is durable in each, and the outcome of the votes |
//! | [`participant`] | what a second prepare, or an outcome, does to a prepared part |
//! | [`fence`] | which prepares are late, and when the refusal of a resend may be reported |
//! | [`status`] | the answer to a question about a transaction |
//! | [`resume`] | the outcome of a parallel commit whose leader has restarted |
//! | [`resync`] | the outcome of a transaction whose leader is lost |
#![forbid(unsafe_code)]

pub mod fence;
pub mod leader;
mod map;
pub mod participant;
mod promise;
pub mod resume;
pub mod resync;
pub mod status;

pub use map::{MapView, Standing};
pub use promise::Promise;
