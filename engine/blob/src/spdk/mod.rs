//! Drives that SPDK's bdev layer drives (feature `spdk`).
//!
//! An address is a PCI address, or `aio:FILE` for tests without a controller.
//!
//! | part | what |
//! |---|---|
//! | [`Disk`] | an open drive, and its blocking operations |
//! | [`Lane`] | one thread's requests to one drive |
//! | `channel` | the SPDK thread and I/O channel behind a lane |
//! | `admin` | the thread that attaches and detaches drives, and ends channels |
//! | `dma` | memory that controllers can reach |
//!
//! # Threads
//!
//! Each lane has an SPDK thread of its own, so a drive that hangs or goes involves no other. The lane's owner polls that while it has
//! requests. Resets and removals need all SPDK threads of a drive to answer, so the admin thread polls the idle ones; neither ever waits for
//! the other.
//!
//! # Durability
//!
//! No write carries Force Unit Access. A drive with a volatile cache says so ([`Disk::has_cache`]), and its durable writes are followed by a
//! flush. A controller that SPDK resets may lose its cache, so it is fenced and attached anew.
//!
//! # Cost
//!
//! A request makes no system call, and its data isn't copied unless huge pages are short.

mod admin;
mod attach;
mod bdev;
mod bus_errors;
mod channel;
mod disk;
pub(crate) mod dma;
mod environment;
mod lane;
mod smart;
mod sys;

pub(crate) use admin::start_for;
pub(crate) use bus_errors::guard_bus_errors;
pub(crate) use channel::Operation;
pub(crate) use disk::Disk;
pub(crate) use lane::{Lane, Request};
