//! Calls as futures: the names of [`crate::Object`], [`crate::Array`] and [`crate::KeyValue`], with memory that each call takes and gives back.
//!
//! A [`Queue`] is an event queue of the library with a thread. A call is made when its future is first polled, by whoever polls it: its
//! messages leave at once. The thread waits in `daos_eq_poll` for the answers, receives them, and wakes the futures; with nothing under
//! way it sleeps. Futures need no certain executor, and can go from thread to thread.
//!
//! # What it costs
//! - A single call takes a wake-up of the executor longer than one that blocks. With many under way no thread waits for each, and their
//!   messages share the way.
//! - The queue has one endpoint, with one lock. The thread holds it while it waits, and a call that is made meanwhile has to get it out
//!   first: some microseconds, more when all cores are busy. It lets those it has woken go first, so this is rare in a program that
//!   answers each end with the next call.
//! - All that a queue receives is copied and verified by its thread. Who needs more than one core for that makes several queues.
//!
//! # Futures that are dropped
//! DAOS can't take a request back. The call goes on, and what it reads or fills stays until it has ended, with the operation
//! (`operation.rs`); dropping the future doesn't wait. A write may therefore still take effect.
//!
//! A forked child has no thread, so it needs queues of its own: calls on its parent's fail with `UNINIT`.

mod array;
mod cache;
mod kv;
mod listing;
mod object;
mod operation;
mod queue;

pub use array::Array;
pub use kv::KeyValue;
pub use object::{FetchValue, Object, UpdateValue};
pub use queue::Queue;
