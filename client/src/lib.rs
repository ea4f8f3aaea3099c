//! What libdaos exposes, in safe Rust: attaching to a system, pools, containers, objects, arrays, events' contexts.
//!
//! One operation is one future. It runs on a [`crate::runtime::context::Context`] (one fabric endpoint, one executor) that the calling
//! thread drives: a blocking call drives its thread's own, an event queue has one that whoever polls drives. There are
//! no hidden threads. Pools, containers and objects belong to the process and serve every context; they cache nothing
//! but the pool map and what follows from it, unless a container handle asks for a [`cache`].
//!
//! Called by libdaos (the C ABI). Never imports the engine, never sees a C type.
//!
//! Unsafe code stands in these fenced places: `memory` (the caller's buffers), `confined` with its uses in `context` and `endpoint_pool`
//! (a context that several threads use under one lock), and `fork` (noticing a forked child).
#![deny(unsafe_code)]

pub mod api;
pub mod cache;
pub mod commit;
pub mod container;
mod frame;
mod lease;
pub mod object;
pub mod pool;
pub mod read;
pub mod rpc;
pub mod runtime;
#[cfg(test)]
mod tests;
pub mod tx;
pub mod write;

pub use api::array::Array;
pub use container::handle::Container;
pub use object::handle::Object;
pub use pool::handle::Pool;
pub use runtime::blocking::block_on;
pub use runtime::context::{Context, SharedContext};
pub use runtime::memory::UserMemory;
pub use tx::transaction::Transaction;
pub use tx::view::View;
